/* Delivers the events of one target. All functions run on the sender's event loop. */
#pragma once

#include "master/webhooks/webhooks.h"

struct queue;
struct worker;

/* Creates the queue of a target that is not configured yet. */
[[nodiscard]] struct queue *queue_new(struct worker *worker, struct http_client *client,
                                      const char *name);
/* The queue must be idle, or the thread pool and the index must have stopped. */
void queue_free(struct queue *queue);

/* Sets where the events are sent. If `target` is NULL, they wait. */
void queue_set_target(struct queue *queue, const struct webhook_target *target);
/* Starts whatever is due. Call it every QUEUE_TICK_MS, which is how long a new event may wait. */
enum { QUEUE_TICK_MS = 50 };
void queue_tick(struct queue *queue);
/* Ends the POSTs in progress, and starts nothing but the removal of delivered events. */
void queue_stop(struct queue *queue);
/* Returns true if no scan or commit is in progress. */
[[nodiscard]] bool queue_idle(const struct queue *queue);

void queue_report(const struct queue *queue, struct webhook_report *report);
