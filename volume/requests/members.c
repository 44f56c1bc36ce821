/*
 * Handles /admin/members, the list of all volume servers in the store. The master saves the list
 * here. The volume server stores it in DIR/.larder/members, and takes its peers from it.
 */
#include <pthread.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/lock.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "volume/disk/owner.h"
#include "volume/disk/subvolumes.h"
#include "volume/gather/peers.h"
#include "volume/requests/flow.h"
#include "volume/service.h"

enum { LIST_MAX = 512 * 1024 }; /* The largest list, in bytes. */

static void read_file(void *arg)
{
    struct flow *flow = arg;
    flow->result = durable_read(subvolumes_meta_fd(flow->service->disks), PEERS_FILE, &flow->body);
}

static void write_file(void *arg)
{
    /* Only one thread at a time may write the list, because all writers use the same temporary
     * file. */
    static pthread_mutex_t writing = PTHREAD_MUTEX_INITIALIZER;
    struct flow *flow = arg;

    SCOPED_LOCK(&writing);
    /* The peers come first, so that a full or read-only disk can still gather. */
    peers_set(flow->service->peers, &flow->body);
    flow->result = durable_write(subvolumes_meta_fd(flow->service->disks), PEERS_FILE,
                                 buf_text(&flow->body), flow->body.len);
}

static void respond(void *arg)
{
    struct flow *flow = arg;
    if (flow->result)
        http_reply_status(flow->req, flow->result, NULL);
    else if (http_request_method(flow->req) == HTTP_PUT)
        http_reply(flow->req, 204, NULL, 0);
    else
        http_text_reply(flow->req, 200, HTTP_TEXT_JSON, &flow->body);
    flow_free(flow);
}

static void body_ended(void *arg, enum status st)
{
    struct flow *flow = arg;

    /* Only a master may replace the list, so the request needs an epoch that may change DIR. */
    if (!st && !flow->op.epoch.id[0])
        st = ST_FORBIDDEN;
    if (!st && !owners_note_request(flow->service->disks, 0, &flow->op.epoch))
        st = ST_NOT_LEADER;
    flow_run(flow, st, write_file, respond);
}

void admin_members_start(struct service *service, struct http_request *req)
{
    struct flow *flow = flow_new(sizeof *flow, service, req, NULL);
    if (http_request_method(req) == HTTP_PUT)
        flow_read_body(flow, LIST_MAX, body_ended);
    else
        flow_run(flow, ST_OK, read_file, respond);
}
