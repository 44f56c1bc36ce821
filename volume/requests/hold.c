/* Keeps the holds in one list, because a release may arrive on any event loop (hold.h). */
#include "volume/requests/hold.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/http/server/http_request.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "volume/config.h"
#include "volume/requests/flow.h"
#include "volume/service.h"

enum { CHECK_MS = 500 }; /* How often a hold checks whether its gatherer has gone. */

struct hold {
    LIST_ENTRY(hold) entry;
    uint64_t number;
    struct service *service;
    const struct service_lane *lane;
    struct http_request *req;
    struct loop_timer *timer;
    struct loop_message message;
    void (*ended)(void *arg, bool alive);
    void *arg;
};

struct holds {
    pthread_mutex_t lock;
    LIST_HEAD(, hold) list;
    uint64_t last_number;
};

struct holds *holds_new(void)
{
    struct holds *holds = xmalloc(sizeof *holds);
    /* Start at random, so that a release from before a restart matches no hold. */
    *holds = (struct holds){.lock = PTHREAD_MUTEX_INITIALIZER, .last_number = hash_seed() / 4};
    return holds;
}

void holds_free(struct holds *holds)
{
    if (holds)
        (void)pthread_mutex_destroy(&holds->lock);
    free(holds);
}

/* Ends the hold with this number, unless it has already ended. */
static void release(struct holds *holds, uint64_t number)
{
    (void)pthread_mutex_lock(&holds->lock);
    struct hold *hold = LIST_FIRST(&holds->list);
    while (hold && hold->number != number)
        hold = LIST_NEXT(hold, entry);
    if (hold)
        LIST_REMOVE(hold, entry);
    (void)pthread_mutex_unlock(&holds->lock);

    if (hold)
        loop_post(hold->lane->loop, &hold->message);
}

static bool is_abandoned(const struct hold *hold)
{
    return http_request_has_hung_up(hold->req) ||
           loop_coarse_ms() - http_request_started_ms(hold->req) > CONFIG_PAUSE_MAX_MS;
}

static void end(void *arg)
{
    struct hold *hold = arg;
    hold->ended(hold->arg, !is_abandoned(hold));
    loop_timer_free(hold->timer);
    free(hold);
}

/* Ends the hold if its gatherer has gone, or if the server is stopping. A server that is stopping
 * accepts no more requests, so no release could arrive. */
static void check(void *arg)
{
    struct hold *hold = arg;
    if (is_abandoned(hold) || hold->lane->is_stopping)
        release(hold->service->holds, hold->number);
    else
        loop_timer_set(hold->timer, CHECK_MS);
}

void hold_begin(struct service *service, struct http_request *req,
                void (*ended)(void *arg, bool alive), void *arg)
{
    struct holds *holds = service->holds;
    struct hold *hold = xmalloc(sizeof *hold);
    *hold = (struct hold){.service = service,
                          .lane = flow_lane(service, req),
                          .req = req,
                          .timer = loop_timer_new(http_request_loop(req), check, hold),
                          .message = {.fn = end, .arg = hold},
                          .ended = ended,
                          .arg = arg};

    (void)pthread_mutex_lock(&holds->lock);
    hold->number = ++holds->last_number;
    LIST_INSERT_HEAD(&holds->list, hold, entry);
    (void)pthread_mutex_unlock(&holds->lock);

    http_reply_headerf(req, HEADER_HOLD, "%" PRIu64, hold->number);
    loop_timer_set(hold->timer, CHECK_MS);
}

void release_start(struct service *service, struct http_request *req, struct path *path)
{
    char text[sizeof "18446744073709551615"];
    uint64_t number;
    bool is_valid =
        flow_query(req, RELEASE_PARAMETER, text, sizeof text) > 0 && decimal_parse(text, &number);

    if (is_valid)
        release(service->holds, number);
    http_reply_outcome(req, is_valid ? ST_OK : ST_BAD_REQUEST);
    free(path);
}
