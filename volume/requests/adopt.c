/*
 * Handles the two requests that end a deposit (volume/objects/deposits.h).
 *
 * A POST with Larder-Adopt completes the write as a PUT would: it checks the block digest, stores
 * the request's headers and time, syncs the file, and renames it under the sender's epoch. The
 * responses are those of a PUT, or 404 if the disk has no such deposit.
 *
 * A POST with Larder-Discard drops the deposit if it exists, and gets 202.
 */
#include <stdlib.h>

#include "common/base/text.h"
#include "common/http/server/http_server.h"
#include "common/protocol/headers.h"
#include "volume/objects/deposits.h"
#include "volume/objects/early_join.h"
#include "volume/requests/flow.h"
#include "volume/service.h"

struct adoption {
    struct flow flow;
    const char *id;
    struct deposited upload;
    struct buf headers; /* The stored headers. */
    struct writing_end end;
};

static enum status check_headers(struct adoption *adoption)
{
    const struct flow *flow = &adoption->flow;
    const char *time = http_request_header(flow->req, HEADER_TIME);
    if (flow->path->directory || !flow->path->file[0])
        return ST_CONFLICT;
    if (http_request_has_body(flow->req) || (time && !decimal_parse(time, &adoption->end.time_ms)))
        return ST_BAD_REQUEST;

    enum status st = flow_headers(flow, &adoption->headers);
    adoption->id = http_request_header(flow->req, HEADER_ADOPT);
    adoption->end.type = http_request_header(flow->req, "Content-Type");
    adoption->end.headers = adoption->headers.len ? buf_text(&adoption->headers) : NULL;
    if (st)
        return st;

    /* Admit the request like a deletion, so that it works on a full disk. The deposit itself may
     * have filled the disk. */
    return flow_admit(flow, SUBVOLUME_DELETE, 0);
}

/* Runs on the pool. */
static void adopt(void *arg)
{
    struct adoption *adoption = arg;
    struct flow *flow = &adoption->flow;
    struct deposited *upload = &adoption->upload;
    if (!deposits_take(flow->service->deposits, adoption->id, &flow->op, upload)) {
        flow->result = ST_NOT_FOUND;
        return;
    }

    adoption->end.given_md5 = upload->trailer.md5;
    adoption->end.expected_digest = upload->trailer.digest;
    flow->result = writing_finish(upload->writing, &adoption->end);
}

static void respond(void *arg)
{
    struct adoption *adoption = arg;
    struct flow *flow = &adoption->flow;
    struct service *service = flow->service;
    if (flow->result) {
        flow_refuse(flow->req, flow->result);
    } else {
        atomic_fetch_add(&service->counters.bytes_written, adoption->upload.size);
        early_joins_note_put(service->early_joins, service->disks, flow->path,
                             adoption->upload.size, adoption->end.is_placed);
        http_reply_header(flow->req, "Content-MD5", adoption->end.md5);
        http_reply(flow->req, adoption->end.replaced ? 204 : 201, NULL, 0);
    }

    buf_free(&adoption->headers);
    flow_free(flow);
}

void adopt_start(struct service *service, struct http_request *req, struct path *path)
{
    struct adoption *adoption = flow_new(sizeof *adoption, service, req, path);
    flow_run(&adoption->flow, check_headers(adoption), adopt, respond);
}

void discard_start(struct service *service, struct http_request *req, struct path *path)
{
    deposits_discard(service->deposits, http_request_header(req, HEADER_DISCARD), path->subvolume);
    free(path);
    http_reply(req, 202, NULL, 0);
}
