/*
 * Starts and stops a volume server, with its event loops, thread pools and disks. service.h has the
 * part of it that requests can access.
 */
#pragma once

#include <stdint.h>

#include "common/base/status.h"

struct config;
struct disk;
struct server;

/* Opens the directory, starts listening and starts all threads. `config` and `disk` must outlive
 * the server. After a failure, the reason has been printed to standard error. */
[[nodiscard]] enum status server_start(struct server **server, const struct config *config,
                                       const struct disk *disk);

/* Lets the masters send their clients elsewhere, and keeps serving. Blocks for up to a second. */
void server_announce_stop(struct server *server);

/* Stops accepting connections, waits up to `timeout_ms` for the requests in progress, and stops the
 * event loops. Returns true if everything has finished, and server_free() may then be called.
 * Otherwise, threads may be stuck in disk I/O, and the process should exit without freeing
 * anything. */
[[nodiscard]] bool server_stop(struct server *server, unsigned timeout_ms);
void server_free(struct server *server);

uint16_t server_port(const struct server *server);
