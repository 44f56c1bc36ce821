/*
 * What the threads of a master share about webhooks (larder-notifications(7)): the targets, which
 * the main thread loads, and the state of their queues, which the sender publishes. The other
 * modules of this directory are:
 *
 *   enqueue.c         adds events to the commit of a change
 *   sender.c          the background job, which keeps one struct queue for each target
 *   queue.c           delivers one target's events, and removes them from the index
 *   pending_events.c  decides which event is sent next
 *   pace.c            decides how many are sent at once
 *   scan.c            reads events from the index
 *   post.c            sends one event
 *
 * All functions here are thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/webhook_targets.h"
#include "master/webhooks/post.h"

struct master;
struct webhooks;

[[nodiscard]] struct webhooks *webhooks_new(void);
void webhooks_free(struct webhooks *webhooks); /* Accepts NULL. */

/* --- The targets --- */

/* Replaces the targets with those in a file. On failure, it keeps the old ones, and appends the
 * cause to `why`. Blocks. */
[[nodiscard]] bool webhooks_load(struct webhooks *webhooks, const char *path, struct buf *why);
[[nodiscard]] bool webhooks_load_failed(struct webhooks *webhooks);
/* Returns a number that increases with every load. */
uint64_t webhooks_version(struct webhooks *webhooks);
void webhooks_copy_targets(struct webhooks *webhooks, struct webhook_targets *to);
[[nodiscard]] bool webhooks_has_target(struct webhooks *webhooks, const char *name);
/* Appends the targets' names in order, with `separator` between them. */
void webhooks_list_names(struct webhooks *webhooks, const char *separator, struct buf *out);

/* --- The queues --- */

struct webhook_report {
    char name[WEBHOOK_NAME_MAX + 1];
    bool is_configured; /* This master has a target of that name. */
    bool is_sender;     /* This master sends the events. If not, it knows only `oldest_age_ms`. */
    uint64_t backlog;   /* the events that wait */
    uint64_t oldest_age_ms;      /* the age of the oldest of them */
    uint64_t delivered, dropped; /* since this master started */
    char error[POST_ERROR];      /* the last error if a failed event waits, and otherwise "" */
};

/* Targets that were removed may still have events, so there can be more queues than targets. */
enum { WEBHOOK_REPORTS_MAX = 2 * WEBHOOK_TARGETS_MAX };

struct webhook_reports {
    size_t count;
    struct webhook_report list[WEBHOOK_REPORTS_MAX];
};

void webhooks_publish(struct webhooks *webhooks, const struct webhook_reports *reports);
void webhooks_get_reports(struct webhooks *webhooks, struct webhook_reports *reports);

/* Records that the index had no events at this index_notifications_revision(). */
void webhooks_note_empty(struct webhooks *webhooks, uint64_t revision);
/* Returns false only if the index certainly has no undelivered event. */
[[nodiscard]] bool webhooks_may_have_events(const struct master *master);

/* Makes the sender drop the events of targets that are stuck, until this master stops. This is for
 * a shard that is leaving the store. */
void webhooks_give_up(struct webhooks *webhooks);
[[nodiscard]] bool webhooks_has_given_up(struct webhooks *webhooks);
