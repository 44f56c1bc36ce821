/*
 * Handles PUT /admin/roster, with which the machines of `larder server` announce their roster to
 * each other. The newest one is stored in DIR/.larder/roster, where this machine's supervisor finds
 * it. The volume server makes no use of it.
 */
#include "common/format/roster.h"

#include <inttypes.h>
#include <pthread.h>

#include "common/access/secret.h"
#include "common/base/files/durable.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/http/server/http_server.h"
#include "volume/disk/subvolumes.h"
#include "volume/requests/flow.h"
#include "volume/service.h"

static pthread_mutex_t writing = PTHREAD_MUTEX_INITIALIZER; /* Held during the disk I/O. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;    /* Protects `stored`. */
static struct roster stored; /* Only its `log` and `revision` are set. */

/* Returns true if the roster is newer than the one that this process has stored last. */
static bool is_news(const struct roster *roster)
{
    SCOPED_LOCK(&lock);
    return roster_is_newer(roster, &stored);
}

struct roster_request {
    struct flow flow;
    struct roster *roster;
};

/* Remembers the roster's version. If its `log` has changed, that is logged, which also wakes up the
 * supervisor, because the supervisor relays this server's log. */
static void note_stored(const struct roster *roster)
{
    (void)pthread_mutex_lock(&lock);
    bool is_new_log = roster->log != stored.log;
    stored.log = roster->log;
    stored.revision = roster->revision;
    (void)pthread_mutex_unlock(&lock);

    if (is_new_log)
        log_event(LOG_INFO, "roster", "event=received log=%" PRIu64, roster->log);
}

/* Stores the roster if it is still newer. A request does not wait for another one's write, because
 * the senders repeat it, and would use up the threads of a disk that hangs. */
static void write_file(void *arg)
{
    struct roster_request *request = arg;
    struct flow *flow = &request->flow;
    if (pthread_mutex_trylock(&writing)) {
        flow->result = ST_BUSY;
        return;
    }

    if (is_news(request->roster)) {
        flow->result = durable_write(subvolumes_meta_fd(flow->service->disks), ROSTER_FILE,
                                     flow->body.data, flow->body.len);
        if (!flow->result)
            note_stored(request->roster);
    }
    (void)pthread_mutex_unlock(&writing);
}

static void respond(void *arg)
{
    struct roster_request *request = arg;
    if (request->flow.result)
        http_reply_status(request->flow.req, request->flow.result, NULL);
    else
        http_reply(request->flow.req, 204, NULL, 0);
    roster_free(request->roster);
    flow_free(&request->flow);
}

static void body_ended(void *arg, enum status st)
{
    struct roster_request *request = arg;
    struct flow *flow = &request->flow;
    if (!st) {
        request->roster = roster_parse(flow->body.data, flow->body.len);
        if (!request->roster)
            st = ST_BAD_REQUEST;
    }

    if (st || is_news(request->roster))
        flow_run(flow, st, write_file, respond);
    else
        respond(request);
}

void admin_roster_start(struct service *service, struct http_request *req)
{
    if (!secret_has_signed(http_request_head(req))) {
        http_reply_status(req, ST_FORBIDDEN, "only the cluster secret may announce a roster");
        return;
    }

    struct roster_request *request = flow_new(sizeof *request, service, req, NULL);
    flow_read_body(&request->flow, ROSTER_TEXT_MAX, body_ended);
}
