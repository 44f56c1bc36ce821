/*
 * Handles POST /admin/confirm-clock, with which an operator says that this master's system clock is
 * right (index/clock.h). Each master has its own clock, so the request is not passed to the leader.
 * The response is 204 once the new trusted time is durable.
 */
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/pool.h"
#include "common/http/server/http_server.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/repair/clock_job.h"

struct confirming {
    struct master *master;
    struct http_request *req;
    struct pool_job job;
    enum status st;
};

static void confirm(void *arg)
{
    struct confirming *confirming = arg;
    struct master *master = confirming->master;
    if (clock_confirm(master))
        confirming->st = clock_save(master, true);
    else
        confirming->st = ST_CONFLICT;
}

static void respond(void *arg)
{
    struct confirming *confirming = arg;
    if (confirming->st == ST_CONFLICT)
        http_reply_status(confirming->req, ST_CONFLICT,
                          "the master's clock shows a date before 2000. Set it first");
    else if (confirming->st)
        http_reply_status(confirming->req, confirming->st,
                          "the clock is confirmed only until the master restarts, because the "
                          "index cannot be written. See 'larder status'");
    else
        http_reply(confirming->req, 204, NULL, 0);
    free(confirming);
}

void admin_confirm_clock(struct worker *worker, struct http_request *req)
{
    struct confirming *confirming = xmalloc(sizeof *confirming);
    *confirming = (struct confirming){
        .master = worker->master,
        .req = req,
        .job = {.run = confirm, .done = respond, .arg = confirming, .loop = worker->loop}};
    if (!pool_submit(worker->master->pool, &confirming->job)) {
        http_reply_status(req, ST_BUSY, NULL);
        free(confirming);
    }
}
