/* Sets up the access key with which `larder` signs its requests. */
#pragma once

struct buf;
struct http_head;

/* Loads the access key from the file at `path`. If `path` is NULL, it uses LARDER_ACCESS_KEY and
 * LARDER_SECRET_KEY, if they are set. Call this before any thread starts. On failure, it prints an
 * error and returns false. */
[[nodiscard]] bool access_key_setup(const char *path);
/* Returns whether access_key_setup() has loaded an access key. */
bool access_key_is_set(void);
/* These return the two halves of the access key, or "" if there is none. */
const char *access_key_name(void);
const char *access_key_secret(void);

/* Appends the headers that sign a request with any access key. `token` is the session token of a
 * temporary access key, and otherwise NULL. Returns false if the request cannot be signed. */
[[nodiscard]] bool access_key_sign(const char *access_key, const char *secret_key,
                                   const char *token, struct buf *lines,
                                   const struct http_head *head);

/* Makes the calling thread sign its requests with the access key alone, and never with the cluster
 * secret. Without an access key, the requests are not signed. */
void access_key_drop_secret(void);
/* Does the same. If the user has given no access key, it first loads the admin's from the
 * credentials file of the local store, if that can be read. */
void access_key_use_alone(void);
