/* Announces the roster with PUT /admin/roster. */
#include "tools/larder/server/failover/announcer.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/routes.h"

enum { TIMEOUT_MS = 2000, IDLE_CONNECTIONS = 256 };

/* A request in progress. There is at most one for each URL. */
struct delivery {
    struct announcer *announcer;
    struct delivery *next;
    struct buf url, text;
};

struct announcer {
    pthread_mutex_t lock; /* Protects `urls` and `text`. The thread owns the other members. */
    struct buf urls;      /* Each is followed by a NUL. */
    struct buf text;
    pthread_t thread;
    struct loop *loop;
    struct loop_timer *timer;
    struct http_client *client;
    struct delivery *deliveries;
};

/* --- The thread --- */

static void end_delivery(struct announcer *announcer, struct delivery *delivery)
{
    struct delivery **link = &announcer->deliveries;
    while (*link != delivery)
        link = &(*link)->next;
    *link = delivery->next;
    buf_free(&delivery->url);
    buf_free(&delivery->text);
    free(delivery);
}

/* The result does not matter, because the roster is sent again anyway. */
static void delivered(void *arg, struct http_call *, enum status)
{
    struct delivery *delivery = arg;
    end_delivery(delivery->announcer, delivery);
}

/*
 * Starts to send the roster to the URL, unless an earlier request to it is still in progress. The
 * caller holds the lock.
 */
static void deliver(struct announcer *announcer, const char *url)
{
    for (const struct delivery *other = announcer->deliveries; other; other = other->next)
        if (strcmp(buf_text(&other->url), url) == 0)
            return;

    struct delivery *delivery = xmalloc(sizeof *delivery);
    *delivery = (struct delivery){.announcer = announcer, .next = announcer->deliveries};
    announcer->deliveries = delivery;
    buf_adds(&delivery->url, url);
    buf_add(&delivery->text, announcer->text.data, announcer->text.len);

    const struct http_call_spec spec = {.method = "PUT",
                                        .url = url,
                                        .repeatable = true,
                                        .has_body = true,
                                        .body = delivery->text.data,
                                        .body_length = (int64_t)delivery->text.len,
                                        .done = delivered,
                                        .arg = delivery,
                                        .timeout_ms = TIMEOUT_MS};
    http_call_start(announcer->client, &spec);
}

static void announce(void *arg)
{
    struct announcer *announcer = arg;
    const struct buf *urls = &announcer->urls;

    (void)pthread_mutex_lock(&announcer->lock);
    for (size_t at = 0; at < urls->len; at += strlen(urls->data + at) + 1)
        deliver(announcer, urls->data + at);
    (void)pthread_mutex_unlock(&announcer->lock);

    loop_timer_set(announcer->timer, beat_delay_ms(ANNOUNCE_EVERY_MS));
}

static void *run(void *arg)
{
    struct announcer *announcer = arg;
    loop_run(announcer->loop);
    return NULL;
}

/* --- The supervisor's side --- */

static void release(struct announcer *announcer)
{
    http_client_free(announcer->client);
    while (announcer->deliveries)
        end_delivery(announcer, announcer->deliveries);
    loop_timer_free(announcer->timer);
    loop_free(announcer->loop);
    buf_free(&announcer->urls);
    buf_free(&announcer->text);
    (void)pthread_mutex_destroy(&announcer->lock);
    free(announcer);
}

static struct announcer *create(void)
{
    struct announcer *announcer = xcalloc(1, sizeof *announcer);

    (void)pthread_mutex_init(&announcer->lock, NULL);
    announcer->loop = loop_new();
    if (announcer->loop) {
        announcer->timer = loop_timer_new(announcer->loop, announce, announcer);
        announcer->client = http_client_new(announcer->loop, IDLE_CONNECTIONS);
    }

    if (!announcer->client) {
        release(announcer);
        return NULL;
    }

    loop_timer_set(announcer->timer, 0);
    return announcer;
}

static void add_url(struct buf *urls, const char *address)
{
    url_begin(urls, address, ROUTE_ROSTER);
    buf_addc(urls, '\0');
}

/* Adds the URL of one of the machine's volume servers. The address comes from the record. It is
 * guessed if the record lacks the machine's volumes, as it may on an outdated master. */
static void add_machine(struct buf *urls, const struct membership *members,
                        const struct roster_machine *machine)
{
    char address[VOLUME_NAME_MAX + 1];
    for (size_t i = 0; i < members->volumes.count; i++) {
        const struct member_volume *volume = &members->volumes.items[i];
        if (!volume->removed && roster_has_volume(machine, volume->name)) {
            add_url(urls, volume->address);
            return;
        }
    }

    if (roster_guess_volume(machine, address))
        add_url(urls, address);
}

void announcer_update(struct announcer **announcer, const struct membership *members, bool is_quiet)
{
    const struct roster *roster = is_quiet ? NULL : members->roster;
    struct buf urls = {};
    for (size_t i = 0; roster && i < roster->count; i++)
        if (strcmp(roster->machines[i].id, members->machine) != 0)
            add_machine(&urls, members, &roster->machines[i]);
    for (size_t i = 0; roster && i < roster->former_count; i++)
        add_url(&urls, roster->former[i]);

    bool is_new = !*announcer;
    if (is_new && urls.len)
        *announcer = create();
    if (!*announcer) {
        buf_free(&urls);
        return;
    }

    struct announcer *running = *announcer;
    (void)pthread_mutex_lock(&running->lock);
    buf_free(&running->urls);
    buf_free(&running->text);
    running->urls = urls;
    if (roster)
        roster_format(roster, NULL, &running->text);
    (void)pthread_mutex_unlock(&running->lock);

    if (is_new && !thread_start(&running->thread, run, running)) {
        release(running);
        *announcer = NULL;
    }
}

void announcer_free(struct announcer *announcer)
{
    if (!announcer)
        return;
    loop_stop(announcer->loop);
    (void)pthread_join(announcer->thread, NULL);
    release(announcer);
}
