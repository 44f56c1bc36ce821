/*
 * Sends the requests of `larder server` to the store's master. Unlike api/client.h, this client
 * reports no failed request and never waits long, because the supervisor polls a master that may be
 * down.
 *
 * The response of a master with an old release (api/old_release.h) counts as none. The first such
 * response prints the upgrade step, and sets `machine->has_met_old_release`.
 */
#pragma once

#include "tools/larder/server/machine.h"

struct json;

enum { MASTER_GET_MS = 2000 }; /* The usual timeout of a GET. */

/* Prepares the client with the cluster secret and the CA certificates in the machine's token. Call
 * it again if the certificates change. On failure, it prints an error and returns false. */
[[nodiscard]] bool master_client_open(struct machine *machine);
/* Prepares the client for requests that need no cluster secret. `ca` may be empty. */
[[nodiscard]] bool master_client_open_without_secret(struct machine *machine, const struct buf *ca);
/* Gives the process a certificate and its private key, until the next master_client_open(). */
[[nodiscard]] bool master_client_load_certificate(const struct buf *pem);
void master_client_close(struct machine *machine);

/* Sends a request to the master at `address`, with `text` as its body, or with none if that is
 * NULL. It follows a redirect to the leader. Returns the HTTP status, or 0 if there is no
 * response. */
[[nodiscard]] int master_client_send(struct machine *machine, const char *address,
                                     const char *method, const char *path, const char *text,
                                     unsigned timeout_ms);
/* Returns the body of the last response. It is valid until the next request. */
const char *master_client_body(const struct machine *machine, size_t *len);

/* Returns the JSON response to a GET, or NULL. The caller calls json_free(). */
[[nodiscard]] struct json *master_client_get_from(struct machine *machine, const char *address,
                                                  const char *path, unsigned timeout_ms);

/* The next three functions send their request to `machine->master`. */

/* Works like master_client_get_from(). */
[[nodiscard]] struct json *master_client_get(struct machine *machine, const char *path);
/* Returns whether the master responds at once that it is idle (common/base/idle.h). */
[[nodiscard]] bool master_client_is_idle(struct machine *machine);
/* Sends a POST with `text` as its body, or with none if that is NULL. Returns whether the status
 * was 2xx. */
[[nodiscard]] bool master_client_post(struct machine *machine, const char *path, const char *text);
/* Returns the reason why the last request failed. It is valid until the next call. */
const char *master_client_why(const struct machine *machine);
