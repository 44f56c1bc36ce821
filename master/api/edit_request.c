/* Handles the native DELETE, UNLINK and REBALANCE requests by submitting the corresponding edit. */
#include "master/api/edit_request.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/http/server/http_request.h"
#include "common/protocol/headers.h"
#include "master/api/api.h"
#include "master/api/pass_on.h"
#include "master/buckets/settings.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/shards/map/shards.h"

struct edit_request {
    struct worker *worker;
    struct http_request *req;
    struct key key;
    struct rebalance_result rebalance;
    struct version_result version;
};

struct edit_operation edit_operation_of(const struct http_request *req, edit_done *done, void *arg)
{
    return (struct edit_operation){.request_id = http_request_id(req),
                                   .match = http_request_header(req, "If-Match"),
                                   .none_match = http_request_header(req, "If-None-Match"),
                                   .unmodified = http_request_header(req, "If-Unmodified-Since"),
                                   .done = done,
                                   .arg = arg};
}

void edit_request_add_md5(struct http_request *req, const char *md5)
{
    if (!md5[0])
        return;

    http_reply_header(req, "Content-Md5", md5);
    http_reply_headerf(req, "ETag", "\"%s\"", md5);
}

void edit_request_add_version(struct http_request *req, struct version_result version)
{
    char id[VERSION_ID_TEXT];
    if (version.id.kind)
        http_reply_header(req, HEADER_VERSION, version_id_text(version.id, id));
    if (version.is_marker)
        http_reply_header(req, HEADER_DELETE_MARKER, "true");
}

void edit_request_reply(struct worker *worker, struct http_request *req, const struct key *key,
                        enum status st, const char *why, int success)
{
    if (st == ST_WRONG_SHARD)
        pass_on_to_shard(worker, req, shards_other(worker->master->shards, key));
    else if (st)
        http_reply_status(req, st, why);
    else
        http_reply(req, success, NULL, 0);
}

static void edited(void *arg, enum status st, const char *why, const char *)
{
    struct edit_request *request = arg;
    if (request->rebalance.committed) {
        http_reply_headerf(request->req, HEADER_MOVED, "%" PRIu64, request->rebalance.bytes);
        http_reply_headerf(request->req, HEADER_MOVED_REPLICAS, "%zu", request->rebalance.replicas);
    }
    if (request->rebalance.under_replicated)
        http_reply_header(request->req, HEADER_UNDER_REPLICATED, "1");
    if (request->rebalance.unconverted)
        http_reply_header(request->req, HEADER_UNCONVERTED, request->rebalance.unconverted);
    if (request->rebalance.may_retry)
        http_reply_header(request->req, "Retry-After", "1");
    edit_request_add_version(request->req, request->version);

    edit_request_reply(request->worker, request->req, &request->key, st, why, 204);
    free(request);
}

void edit_request_start(struct worker *worker, struct http_request *req, const struct key *key,
                        const struct edit_flow *flow)
{
    struct edit_request *request = xmalloc(sizeof *request);
    *request = (struct edit_request){.worker = worker, .req = req, .key = *key};

    struct edit_operation op = edit_operation_of(req, edited, request);
    op.exclusive = true;
    op.must_exist = true; /* A missing key gets 404, as it does without versioning. */
    op.result = &request->version;
    bool removes = flow == &delete_flow || flow == &unlink_flow;
    if (!removes)
        op.rebalance = &request->rebalance;

    /* supported.c has already refused a versionId that is invalid, or that this request cannot act
     * on. Only a deletion or an unlink passes it on to the edit. */
    bool is_valid = input_version(req, "versionId", &op.version);
    /* Without versioning, versionId=null merely names the current object. */
    bool unlinks_current =
        is_valid && op.version.kind == VERSION_NULL && flow == &unlink_flow &&
        bucket_settings_of(worker->master, key->bytes, key->len)->versioning == VERSIONING_NEVER;
    if (!is_valid || !removes || unlinks_current)
        op.version = (struct version_id){VERSION_NONE, 0};

    edit_submit_eager(worker, key, flow, &op);
}
