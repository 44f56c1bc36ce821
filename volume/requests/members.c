/* The volume does not interpret the list. It is the file .larder/members in its directory. */
#include "volume/requests/members.h"

#include <pthread.h>

#include "common/base/buf.h"
#include "common/base/durable.h"
#include "common/http/http_server.h"
#include "common/http/http_text.h"
#include "volume/disk/owner.h"
#include "volume/disk/subvolumes.h"
#include "volume/requests/flow.h"
#include "volume/service.h"

#define FILE_NAME "members"

enum { LIST_MAX = 512 * 1024 }; /* bytes */

struct members {
    struct flow flow;
    struct buf text;
};

static void read_file(void *arg)
{
    struct members *members = arg;
    members->flow.result =
        durable_read(subvolumes_own_fd(members->flow.service->all), FILE_NAME, &members->text);
}

static void write_file(void *arg)
{
    static pthread_mutex_t writing = PTHREAD_MUTEX_INITIALIZER; /* for the temporary file */
    struct members *members = arg;
    (void)pthread_mutex_lock(&writing);
    members->flow.result = durable_write(subvolumes_own_fd(members->flow.service->all), FILE_NAME,
                                         buf_text(&members->text), members->text.len);
    (void)pthread_mutex_unlock(&writing);
}

static void respond(void *arg)
{
    struct members *members = arg;
    struct flow *flow = &members->flow;
    if (flow->result)
        http_reply_status(flow->req, flow->result, NULL);
    else if (http_request_method(flow->req) == HTTP_PUT)
        http_reply(flow->req, 204, NULL, 0);
    else
        http_text_reply(flow->req, 200, HTTP_TEXT_JSON, &members->text);
    buf_free(&members->text);
    flow_free(flow);
}

static size_t body_data(void *arg, const char *data, size_t len)
{
    struct members *members = arg;
    if (members->text.len <= LIST_MAX)
        buf_add(&members->text, data, len);
    return len;
}

static void body_ended(void *arg, enum status st)
{
    struct members *members = arg;
    struct flow *flow = &members->flow;
    if (!st && !buf_ok(&members->text))
        st = ST_NO_MEMORY;
    if (!st && members->text.len > LIST_MAX)
        st = ST_TOO_LARGE;
    if (!st && !flow->at.by.id[0])
        st = ST_FORBIDDEN;
    if (!st && !owners_hear(flow->service->all, 0, &flow->at.by))
        st = ST_NOT_LEADER;
    flow_run(flow, st, write_file, respond);
}

void admin_members_start(struct service *service, struct http_request *req)
{
    static const struct http_body_sink sink = {body_data, body_ended};
    struct members *members = flow_new(sizeof *members, service, req, NULL);
    if (members && http_request_method(req) == HTTP_PUT)
        http_request_read_body(req, &sink, members);
    else if (members)
        flow_run(&members->flow, ST_OK, read_file, respond);
}
