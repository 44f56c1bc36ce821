/* Finds the access key that a request claims, for logs. Unlike signature.h, it proves nothing, and
 * also reads a request whose signature is malformed or has expired. */
#ifndef LARDER_COMMON_CLAIM_H
#define LARDER_COMMON_CLAIM_H

struct http_head;

enum { CLAIM_SIZE = 256 };

/* Copies the access key, or "" if the request names none. */
void claim_read(const struct http_head *head, char claim[CLAIM_SIZE]);
/* Shortens an unknown access key to four characters and "...", because it may be a secret key. */
void claim_conceal(char claim[CLAIM_SIZE]);

#endif
