/* The background job that delivers notifications. It runs on every master, but only the leader's
 * sends anything. */
#pragma once

struct sender;
struct worker;

/* These are the functions of a background job in master/server.c. */
[[nodiscard]] struct sender *webhook_sender_new(struct worker *worker);
void webhook_sender_stop(void *arg);
[[nodiscard]] bool webhook_sender_idle(const void *arg);
void webhook_sender_free(void *arg);
