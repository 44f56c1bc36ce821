/* Finds the access key that a request claims, for logs. Unlike signature.h, it proves nothing, and
 * also reads a request whose signature is malformed or has expired. */
#pragma once

struct http_head;

enum { CLAIMED_ACCESS_KEY_SIZE = 256 };

/* Copies the access key, or "" if the request names none. */
void claimed_access_key_read(const struct http_head *head, char claimed[CLAIMED_ACCESS_KEY_SIZE]);
/* Shortens an unknown access key to four characters and "...", because it may be a secret key. */
void claimed_access_key_conceal(char claimed[CLAIMED_ACCESS_KEY_SIZE]);
