/*
 * The secret of --secret, by which the programs of a store know each other. A process has one or
 * none. It signs their own requests, and tickets: the last parameter of a redirect, which allows
 * that one request to whoever has it. larder-security(7) has both forms. Any thread.
 */
#ifndef LARDER_COMMON_SECRET_H
#define LARDER_COMMON_SECRET_H

#include <stdbool.h>

#include "common/base/attr.h"

struct buf;
struct http_head;

enum { SECRET_WHY = 1024 };

/* Where a ticket is good: a path on a volume could be a key at a master, too. */
enum ticket_for { TICKET_FOR_VOLUME, TICKET_FOR_MASTER };

/* Reads the file, before there are threads; the HTTP client signs from then on. NULL: there is no
 * secret. False: `why` says what is wrong, for people. */
bool secret_setup(const char *path, char why[SECRET_WHY]) MUST_CHECK;
bool secret_is_set(void) MUST_CHECK;
/* For a reload, which cannot change the secret. If the file no longer holds the secret in use, this
 * logs why and appends it to `failures` as an indented line. `path` may be NULL. It blocks. */
void secret_check_file(const char *path, struct buf *failures);

/* Ends the URL to which the request `asked` is redirected with a ticket, where there is a secret.
 * It lasts no longer than one that came with the request. A failure is the buffer's. */
void secret_add_ticket(struct buf *url, enum ticket_for target, const struct http_head *request);

/* Whether the request has a signature or a ticket, good or bad. */
bool secret_is_claimed(const struct http_head *head) MUST_CHECK;
/* NULL where it has a good one; else what is wrong, for people. Needs a secret. */
const char *secret_refusal(const struct http_head *head, enum ticket_for server) MUST_CHECK;

#endif
