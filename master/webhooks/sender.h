/* The background job that delivers notifications. It runs on every master, but only the leader's
 * sends anything. */
#pragma once

#include "common/base/attr.h"

struct sender;
struct worker;

/* These are the functions of a background job in master/server.c. */
struct sender *webhook_sender_new(struct worker *worker) MUST_CHECK;
void webhook_sender_stop(void *arg);
bool webhook_sender_idle(const void *arg) MUST_CHECK;
void webhook_sender_free(void *arg);
