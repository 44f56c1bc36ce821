/* Registers this volume with the masters in --master, and renews the registrations periodically. */
#pragma once

#include <stdint.h>

struct access_list;
struct config;
struct loop;
struct registrar;

/*
 * Starts posting the volume's address and its identity `id` to each master's /admin/add-volume. A
 * success is renewed every minute. A failure is retried after 1 to 30 seconds, or sooner if the
 * masters' health checks have stopped (see register.c). While no master in --master accepts the
 * volume, the masters of the shards are tried one after another.
 *
 * Everything runs on `loop`. `masters` must outlive the result. `port` is the port that the server
 * is listening on. Returns NULL if file descriptors run out.
 */
[[nodiscard]] struct registrar *registrar_new(struct loop *loop, const struct config *config,
                                              struct access_list *masters, const char *id,
                                              uint16_t port);
/* Stops registering. Call it on the event loop's thread, or after that thread has ended. NULL is
 * allowed. */
void registrar_free(struct registrar *registrar);
