/* Starts and stops the master as a whole. Call these functions on the main thread. */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct buf;
struct config;
struct server;

/* Opens the index, starts the event loops and threads, and listens for clients. Logs the reason for
 * any failure. */
[[nodiscard]] enum status server_start(struct server **to, struct config *config);
uint16_t server_port(const struct server *server);
/* Blocks until /admin/ready would return 200, or until the timeout expires. */
void server_wait_ready(struct server *server, unsigned timeout_ms);
/* Reloads the certificates and credentials, and logs the result. Each failure is also appended to
 * `failures` as an indented line. This function blocks. */
void server_reload(struct server *server, struct buf *failures);
/* Reloads the certificates or the credentials if their files have changed and then stopped
 * changing. Call it every FILE_WATCH_POLL_MS. This function blocks. */
void server_reload_if_changed(struct server *server);
/* Stops accepting connections, gives requests in progress 10 seconds to finish, commits all queued
 * changes and frees the server. Returns false if some requests did not finish. The server is then
 * not freed, and the process must exit immediately. */
bool server_stop(struct server *server);
