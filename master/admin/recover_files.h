/* Prepares a record for files from an old disk; see common/protocol/arrival.h. */
#pragma once

struct http_request;
struct key;
struct worker;

/* Responds with 204 if the files may be added now, and with 412 if they hold another object. */
void recover_files_start(struct worker *worker, struct http_request *req, const struct key *key);

/* Returns true if no key is locked for an arrival. Such a lock outlasts its request, and a master
 * that stops must wait for it. */
bool recover_files_idle(void);
