/*
 * Keeps a queue (queue.h) for each target that is configured, or that has had events in the index.
 *
 * A survey looks up the oldest event of every target. It finds the events of targets that are no
 * longer configured, lets a follower report a delay, and shows when no event is left. A store that
 * has no events makes no survey after the first.
 */
#include "master/webhooks/sender.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/idle.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/index/index_notifications.h"
#include "master/timed_job.h"
#include "master/webhooks/queue.h"
#include "master/webhooks/scan.h"

enum {
    SURVEY_MS = 1000,
    IDLE_CONNECTIONS = WEBHOOK_TARGETS_MAX * PACE_MAX,
};

struct named_queue {
    struct named_queue *next;
    struct queue *queue;
    char name[WEBHOOK_NAME_MAX + 1];
    uint64_t oldest_ms; /* the time of its oldest event in the last survey, or 0 */
};

struct sender {
    struct timed_job timed; /* It is `running` during a survey. */
    /* The targets have connections of their own, so that they cannot displace those to volumes. */
    struct http_client *client;
    struct named_queue *queues; /* sorted by name */
    uint64_t version;           /* the webhooks_version() that the queues have */
    uint64_t survey_due_ms;
    struct {
        struct pool_job job;
        uint64_t revision; /* the index_notifications_revision() before the scan */
        struct buf heads;  /* an array of struct scan_head */
        enum status st;
    } survey;
};

/* Returns NULL if the HTTP client cannot be created. */
static struct named_queue *find_or_add(struct sender *sender, const char *name)
{
    struct named_queue **link = &sender->queues;
    while (*link && strcmp((*link)->name, name) < 0)
        link = &(*link)->next;
    if (*link && !strcmp((*link)->name, name))
        return *link;

    struct worker *worker = sender->timed.worker;
    if (!sender->client)
        sender->client = http_client_new(worker->loop, IDLE_CONNECTIONS);
    if (!sender->client)
        return NULL;

    struct named_queue *named = xcalloc(1, sizeof *named);
    named->queue = queue_new(worker, sender->client, name);
    (void)snprintf(named->name, sizeof named->name, "%s", name);
    named->next = *link;
    *link = named;
    return named;
}

/* Passes the targets to the queues if they have been loaded again. If a queue cannot be created,
 * the old version is kept, so that the next tick tries again. */
static void update_targets(struct sender *sender)
{
    struct webhooks *webhooks = sender->timed.worker->master->webhooks;
    uint64_t version = webhooks_version(webhooks);
    if (version == sender->version)
        return;

    struct webhook_targets *targets = xmalloc(sizeof *targets);
    webhooks_copy_targets(webhooks, targets);
    for (size_t i = 0; i < targets->count; i++)
        if (!find_or_add(sender, targets->list[i].name))
            version = sender->version;
    for (struct named_queue *named = sender->queues; named; named = named->next)
        queue_set_target(named->queue, webhook_targets_find(targets, named->name));
    sender->version = version;
    free(targets);
}

/* --- The survey --- */

static void run_survey(void *arg)
{
    struct sender *sender = arg;
    struct index *index = sender->timed.worker->master->index;
    sender->survey.revision = index_notifications_revision(index);
    buf_clear(&sender->survey.heads);
    sender->survey.st = scan_heads(index, &sender->survey.heads);
}

static void surveyed(void *arg)
{
    struct sender *sender = arg;
    const struct buf *heads = &sender->survey.heads;
    struct scan_head head;
    sender->timed.running = false;

    struct webhooks *webhooks = sender->timed.worker->master->webhooks;
    bool abandons = sender->survey.st == ST_CORRUPT && webhooks_has_given_up(webhooks);
    if (abandons)
        log_event(LOG_ERROR, "webhooks",
                  "event=dropped cause=\"the shard was removed with --force, and its index is too "
                  "corrupt to count the events\"");
    if (abandons || (!sender->survey.st && !heads->len))
        webhooks_note_empty(webhooks, sender->survey.revision);

    for (struct named_queue *named = sender->queues; named; named = named->next)
        named->oldest_ms = 0;
    for (size_t at = 0; at < heads->len && !sender->timed.stopped; at += sizeof head) {
        memcpy(&head, heads->data + at, sizeof head);
        struct named_queue *named = find_or_add(sender, head.target);
        if (named)
            named->oldest_ms = head.time_ms;
    }
}

static void begin_survey(struct sender *sender)
{
    struct worker *worker = sender->timed.worker;
    if (sender->timed.running || loop_now_ms() < sender->survey_due_ms ||
        !webhooks_may_have_events(worker->master))
        return;

    sender->survey_due_ms = loop_now_ms() + SURVEY_MS;
    sender->survey.job =
        (struct pool_job){.run = run_survey, .done = surveyed, .arg = sender, .loop = worker->loop};
    sender->timed.running = true;
    pool_continue(worker->master->pool, &sender->survey.job);
}

/* --- The job --- */

/* Publishes the queues' reports. A target that was removed is reported for as long as it has
 * events, or has lost some. */
static void publish(const struct sender *sender)
{
    struct master *master = sender->timed.worker->master;
    struct webhook_reports reports;
    uint64_t now = clock_latest_ms(master);
    reports.count = 0;
    for (const struct named_queue *named = sender->queues;
         named && reports.count < WEBHOOK_REPORTS_MAX; named = named->next) {
        struct webhook_report *report = &reports.list[reports.count];
        queue_report(named->queue, report);
        if (!report->is_sender && named->oldest_ms && now > named->oldest_ms)
            report->oldest_age_ms = now - named->oldest_ms;
        if (report->is_configured || report->backlog || report->oldest_age_ms || report->dropped)
            reports.count++;
    }
    webhooks_publish(master->webhooks, &reports);
}

static void tick(void *arg)
{
    struct sender *sender = arg;
    update_targets(sender);
    begin_survey(sender);
    for (struct named_queue *named = sender->queues; named; named = named->next)
        queue_tick(named->queue);
    publish(sender);
    loop_timer_set(sender->timed.timer,
                   sender->queues ? QUEUE_TICK_MS : idle_delay_ms(SURVEY_MS / 2));
}

struct sender *webhook_sender_new(struct worker *worker)
{
    return timed_job_new(sizeof(struct sender), worker, tick, 0);
}

void webhook_sender_stop(void *arg)
{
    struct sender *sender = arg;
    timed_job_stop(sender);
    for (struct named_queue *named = sender->queues; named; named = named->next)
        queue_stop(named->queue);
}

bool webhook_sender_idle(const void *arg)
{
    const struct sender *sender = arg;
    for (const struct named_queue *named = sender->queues; named; named = named->next)
        if (!queue_idle(named->queue))
            return false;
    return timed_job_idle(sender);
}

void webhook_sender_free(void *arg)
{
    struct sender *sender = arg;
    while (sender->queues) {
        struct named_queue *named = sender->queues;
        sender->queues = named->next;
        queue_free(named->queue);
        free(named);
    }
    http_client_free(sender->client);
    buf_free(&sender->survey.heads);
    timed_job_free(sender);
}
