/*
 * Delivers the events of one webhook target. An event takes these steps:
 *
 * 1. begin_scan() has the thread pool load it into the pending set (pending_events.h).
 * 2. send_due() posts it, until the target accepts it or a limit drops it.
 * 3. begin_removal() removes it from the index, together with others and without a sync. If that
 *    commit is lost, the event is sent again.
 *
 * The position in the index and the pending set are valid for one term, and until the index is
 * reopened. After that, the queue discards both, and starts again at its first entry.
 */
#include "master/webhooks/queue.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/index/index.h"
#include "master/index/index_notifications.h"
#include "master/index/trust.h"
#include "master/webhooks/hidden_etag.h"
#include "master/webhooks/scan.h"

enum {
    BATCH = PENDING_EVENTS / 4, /* Between ticks, fewer are not worth a scan or a commit. */
    INDEX_RETRY_MS = 1000,
    DROP_LOG_MS = 1000,     /* Drops are summed up for this long. */
    FAILURE_LOG_MS = 60000, /* the least time between two log lines about failures */
    STUCK_MS = 3000 /* A target is stuck if events fail, and it accepts none for this long. */
};

enum drop { DROP_BACKLOG, DROP_AGE, DROP_REFUSED, DROP_CORRUPT, DROP_FORCED, DROPS };
static const char *const drop_causes[DROPS] = {
    [DROP_BACKLOG] = "the backlog exceeded --webhook-backlog",
    [DROP_AGE] = "they were older than --webhook-max-age",
    [DROP_REFUSED] = "the target refused their key for an hour while it accepted others",
    [DROP_CORRUPT] = "they were corrupt in the index",
    [DROP_FORCED] = "the shard was removed with --force",
};

/* One call of scan_queue(). It belongs to the thread pool while `running` is set. */
struct scan {
    struct pool_job job;
    bool running;
    struct scan_position position;
    size_t room;
    struct pending_event_list loaded;
    enum status st;
};

/* A receiver with one thread may serve no other connection while one is kept alive. So after a
 * timeout, each POST closes its connection for this long. */
enum { CLOSING_MS = 60 * 60 * 1000 };

struct queue {
    struct worker *worker;
    struct http_client *client;
    struct webhook_target target; /* Its URL is "" if it is not configured. */
    char name[WEBHOOK_NAME_MAX + 1];
    bool is_active;            /* `position`, `pending` and `finished` are valid. */
    bool stopped, drops_all;   /* `drops_all` is set if it is stuck after webhooks_give_up(). */
    uint64_t term, reopenings; /* The index's values when the queue became active. */
    struct scan_position position;
    struct scan scan;
    struct pending_events pending;
    /* The numbers of the events that were delivered or dropped, but are still in the index. The
     * commit in progress removes the first `removing` of them. */
    uint64_t finished[PENDING_EVENTS_MAX];
    size_t finished_count, removing;
    struct index_change change;
    uint64_t index_retry_ms; /* After an error, the index is left alone until this time. */
    /* When the target last accepted an event, and when drops and failures may be logged again. */
    uint64_t accepted_ms, drop_log_ms, failure_log_ms;
    uint64_t closes_until_ms;          /* See CLOSING_MS. */
    uint64_t dropped, unlogged[DROPS]; /* All drops, and those that the log lacks so far. */
    char error[POST_ERROR];            /* The cause of the last failure. */
};

static void advance(struct queue *queue, size_t batch);

/* --- Ending events --- */

/* Removes an event from memory, but not from the index. */
static void forget(struct queue *queue, struct pending_event *event)
{
    if (event->call)
        http_call_cancel(event->call);
    pending_events_remove(&queue->pending, event);
}

/* Schedules the event's removal from the index. begin_scan() has left space for its number. */
static void mark_finished(struct queue *queue, const struct pending_event *event)
{
    assert(queue->is_active);
    assert(queue->finished_count < PENDING_EVENTS_MAX);
    queue->finished[queue->finished_count++] = event->number;
}

static void drop(struct queue *queue, struct pending_event *event, enum drop cause)
{
    mark_finished(queue, event);
    queue->dropped++;
    queue->unlogged[cause]++;
    forget(queue, event);
}

static void log_drops(struct queue *queue)
{
    for (enum drop cause = 0; cause < DROPS; cause++) {
        if (!queue->unlogged[cause])
            continue;
        log_event(LOG_ERROR, "webhooks", "target=%s event=dropped count=%" PRIu64 " cause=\"%s\"",
                  queue->name, queue->unlogged[cause], drop_causes[cause]);
        queue->unlogged[cause] = 0;
        queue->drop_log_ms = loop_now_ms() + DROP_LOG_MS;
    }
}

static bool is_stuck(const struct queue *queue)
{
    return !*queue->target.url ||
           (queue->pending.failing && loop_now_ms() - queue->accepted_ms >= STUCK_MS);
}

/* Drops the oldest events while the backlog is too long or they are too old. Events that are being
 * sent are spared. Otherwise a target that is merely too slow would have every POST cancelled. */
static void apply_limits(struct queue *queue)
{
    const struct master *master = queue->worker->master;
    struct pending_events *pending = &queue->pending;
    uint64_t now = clock_earliest_ms(master);
    queue->drops_all |= webhooks_has_given_up(master->webhooks) && is_stuck(queue);

    for (struct pending_event *event = TAILQ_FIRST(&pending->events), *next; event; event = next) {
        uint64_t waiting = queue->position.unloaded + pending->count - pending->sending;
        next = TAILQ_NEXT(event, entry);
        if (queue->drops_all)
            drop(queue, event, DROP_FORCED);
        else if (event->is_sending)
            continue;
        else if (waiting > master->config->webhook_backlog)
            drop(queue, event, DROP_BACKLOG);
        else if (now > event->what.time_ms &&
                 now - event->what.time_ms > master->config->webhook_max_age_ms)
            drop(queue, event, DROP_AGE);
        else
            break;
    }
}

/* --- Sending --- */

static void log_failure(struct queue *queue)
{
    if (loop_now_ms() < queue->failure_log_ms)
        return;
    queue->failure_log_ms = loop_now_ms() + FAILURE_LOG_MS;
    log_event(LOG_WARN, "webhooks",
              "target=%s event=post-failed error=\"%s\" advice=\"check the receiver; the event "
              "will be sent again\"",
              queue->name, queue->error);
}

static void posted(void *arg, struct http_call *call, enum status st)
{
    struct pending_event *event = arg;
    struct queue *queue = event->owner;
    event->call = NULL;

    if (post_succeeded(call, st, queue->error)) {
        mark_finished(queue, event);
        queue->accepted_ms = loop_now_ms();
        pending_events_accepted(&queue->pending, event, queue->accepted_ms);
    } else {
        log_failure(queue);
        if (st == ST_PEER_TIMEOUT)
            queue->closes_until_ms = loop_now_ms() + CLOSING_MS;
        if (!pending_events_failed(&queue->pending, event, post_found_busy(call), loop_now_ms()))
            drop(queue, event, DROP_REFUSED);
    }

    advance(queue, BATCH);
}

static void send_due(struct queue *queue)
{
    uint64_t now = loop_now_ms();
    while (*queue->target.url) {
        struct pending_event *event = pending_events_take(&queue->pending, now);
        if (!event)
            break;

        SCOPED_BUF etag = {};
        struct notification_entry what = event->what;
        what.etag = hidden_etag_show(what.etag, &etag);
        notification_entry_json(&event->body, &what, event->number);
        event->call = post_start(queue->client, &queue->target, &event->body,
                                 now < queue->closes_until_ms, posted, event);
    }
}

/* --- Reading from the index, and removing from it --- */

static void index_failed(struct queue *queue, enum status st)
{
    queue->index_retry_ms = loop_now_ms() + INDEX_RETRY_MS;
    (void)snprintf(queue->error, sizeof queue->error, "the index failed: %s", status_text(st));
}

static void run_scan(void *arg)
{
    struct queue *queue = arg;
    struct scan *scan = &queue->scan;
    scan->st = scan_queue(queue->worker->master->index, queue->name, &scan->position, scan->room,
                          &scan->loaded);
}

/* Moves the events of the last scan into the pending set. An inactive queue only frees them. */
static void take_loaded(struct queue *queue)
{
    struct pending_event *event;
    while ((event = TAILQ_FIRST(&queue->scan.loaded))) {
        TAILQ_REMOVE(&queue->scan.loaded, event, entry);
        event->owner = queue;
        pending_events_add(&queue->pending, event);
        if (!queue->is_active)
            forget(queue, event);
        else if (!event->what.key)
            drop(queue, event, DROP_CORRUPT);
    }
}

static void scanned(void *arg)
{
    struct queue *queue = arg;
    assert(queue->scan.running);
    queue->scan.running = false;
    queue->position = queue->scan.position;
    take_loaded(queue);
    if (queue->scan.st)
        index_failed(queue, queue->scan.st);
    advance(queue, BATCH);
}

/* Starts a scan if at least `batch` events can be loaded, or if a tick (`batch` is 1) finds that
 * the index may have new events. New events are counted even if the pending set is full, so that
 * the limit on the backlog applies. */
static void begin_scan(struct queue *queue, size_t batch)
{
    struct master *master = queue->worker->master;
    struct scan *scan = &queue->scan;
    assert(queue->pending.count + queue->finished_count <= PENDING_EVENTS_MAX);
    size_t room = pending_events_room(&queue->pending);
    room -= room < queue->finished_count ? room : queue->finished_count;

    bool loads = queue->position.unloaded && room >= batch;
    bool counts =
        batch == 1 && queue->position.revision != index_notifications_revision(master->index);
    if (scan->running || !(loads || counts))
        return;

    scan->position = queue->position;
    scan->room = room;
    scan->job = (struct pool_job){
        .run = run_scan, .done = scanned, .arg = queue, .loop = queue->worker->loop};
    scan->running = true;
    pool_continue(master->pool, &scan->job);
}

static void begin_removal(struct queue *queue, size_t batch);

static void removed(void *arg, enum status st)
{
    struct queue *queue = arg;
    assert(queue->removing > 0 && queue->removing <= queue->finished_count);
    if (st) {
        index_failed(queue, st);
    } else {
        queue->finished_count -= queue->removing;
        memmove(queue->finished, queue->finished + queue->removing,
                queue->finished_count * sizeof *queue->finished);
    }

    queue->removing = 0;
    if (!queue->stopped)
        advance(queue, BATCH);
    else if (!st)
        begin_removal(queue, 1);
}

static void begin_removal(struct queue *queue, size_t batch)
{
    if (queue->removing || queue->finished_count < batch)
        return;

    index_change_begin(&queue->change, queue->worker->loop, removed, queue);
    for (; queue->removing < queue->finished_count && queue->removing < PENDING_EVENTS;
         queue->removing++)
        index_change_remove_notification(&queue->change, queue->name,
                                         queue->finished[queue->removing]);

    queue->change.lazy = queue->change.uses_reserve = true;
    queue->change.term = queue->term;
    index_commit(queue->worker->master->index, &queue->change);
}

/* --- Starting over --- */

static void deactivate(struct queue *queue)
{
    queue->is_active = false;
    while (queue->pending.count)
        forget(queue, TAILQ_FIRST(&queue->pending.events));
}

/* Returns true if this master is to send the events now. It first deactivates the queue if its
 * state has become invalid, and starts it again from the first entry once it is idle. */
static bool activate(struct queue *queue)
{
    struct master *master = queue->worker->master;
    uint64_t term = index_reading_term(master->index);
    uint64_t reopenings = index_reopenings(master->index);
    bool may_send = !queue->stopped && term != INDEX_NO_TERM && master_may_write(master) &&
                    trust_may_maintain(master);

    if (!may_send || term != queue->term || reopenings != queue->reopenings)
        deactivate(queue);
    if (queue->is_active || !may_send || !queue_idle(queue))
        return queue->is_active;

    assert(queue->pending.count == 0); /* Otherwise its events would be loaded twice. */
    queue->term = term;
    queue->reopenings = reopenings;
    queue->position = (struct scan_position){};
    queue->finished_count = 0;
    queue->accepted_ms = loop_now_ms();
    queue->drops_all = false;
    queue->is_active = true;
    return true;
}

/* Starts whatever is due. A scan or a removal begins only if it concerns at least `batch` events.
 * That is 1 at a tick, and BATCH between ticks. */
static void advance(struct queue *queue, size_t batch)
{
    if (!activate(queue))
        return;

    apply_limits(queue);
    send_due(queue);
    if (loop_now_ms() < queue->index_retry_ms)
        return;
    begin_removal(queue, batch);
    begin_scan(queue, batch);
}

/* --- The interface --- */

struct queue *queue_new(struct worker *worker, struct http_client *client, const char *name)
{
    struct queue *queue = xcalloc(1, sizeof *queue);
    queue->worker = worker;
    queue->client = client;
    (void)snprintf(queue->name, sizeof queue->name, "%s", name);
    pending_events_init(&queue->pending);
    TAILQ_INIT(&queue->scan.loaded);
    return queue;
}

void queue_free(struct queue *queue)
{
    deactivate(queue);
    take_loaded(queue);
    log_drops(queue);
    index_change_free(&queue->change);
    free(queue);
}

/* An operator who has corrected a URL or a token need not wait for the next retry. */
void queue_set_target(struct queue *queue, const struct webhook_target *target)
{
    if (target && !strcmp(target->url, queue->target.url) &&
        !strcmp(target->token, queue->target.token))
        return;
    queue->target = target ? *target : (struct webhook_target){};
    pending_events_retry_now(&queue->pending);
}

void queue_tick(struct queue *queue)
{
    advance(queue, 1);
    if (loop_now_ms() >= queue->drop_log_ms)
        log_drops(queue);
}

void queue_stop(struct queue *queue)
{
    if (queue->is_active)
        begin_removal(queue, 1);
    queue->stopped = true;
    deactivate(queue);
}

bool queue_idle(const struct queue *queue)
{
    return !queue->scan.running && !queue->removing;
}

void queue_report(const struct queue *queue, struct webhook_report *report)
{
    const struct pending_event *oldest = TAILQ_FIRST(&queue->pending.events);
    uint64_t now = clock_latest_ms(queue->worker->master);
    *report = (struct webhook_report){.is_configured = *queue->target.url != '\0',
                                      .is_sender = queue->is_active,
                                      .delivered = queue->pending.accepted,
                                      .dropped = queue->dropped};
    memcpy(report->name, queue->name, sizeof report->name);
    if (!queue->is_active)
        return;

    report->backlog = queue->position.unloaded + queue->pending.count;
    if (oldest && now > oldest->what.time_ms)
        report->oldest_age_ms = now - oldest->what.time_ms;
    if (queue->pending.failing || loop_now_ms() < queue->index_retry_ms)
        memcpy(report->error, queue->error, sizeof report->error);
}
