/* Reports the store's key ring, and adds the keys that a machine's disks or a backup have. */
#include "master/admin/key_ring_route.h"

#include <stdlib.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/http/server/http_request.h"
#include "common/protocol/key_ring_report.h"
#include "common/store_key/key_ring.h"
#include "master/buckets/stored_key_ring.h"
#include "master/context.h"
#include "master/http/request_log.h"
#include "master/objects/encryption/key_ring_change.h"
#include "master/volumes/store_key.h"

void key_ring_route_show(struct worker *worker, struct http_request *req,
                         key_ring_responder *respond)
{
    const struct master *master = worker->master;
    SCOPED_BUF out = {}, ids = {}, obstacle = {};
    (void)store_key_examine(master, &obstacle);
    key_ring_list_ids(key_ring_of_process(), &ids);
    key_ring_report_write(&out, (struct key_ring_report){.wrapped = stored_key_ring_text(master),
                                                         .usable_ids = buf_text(&ids),
                                                         .obstacle = buf_text(&obstacle)});
    respond(req, &out);
}

struct merge {
    struct worker *worker;
    struct http_request *req;
    key_ring_responder *respond;
};

static void merged(void *arg, enum status st, const char *why)
{
    struct merge *merge = arg;
    if (st) {
        http_reply_status(merge->req, st, why);
    } else {
        request_log_note_change(merge->req, "key-ring-merged", "");
        key_ring_route_show(merge->worker, merge->req, merge->respond);
    }
    free(merge);
}

void key_ring_route_merge(struct worker *worker, struct http_request *req, const struct buf *body,
                          key_ring_responder *respond)
{
    if (!secret_is_set()) {
        http_reply_status(req, ST_NOT_IMPLEMENTED, "a key ring needs a master with --secret FILE");
        return;
    }
    if (!key_ring_parse(key_ring_of_process(), buf_text(body))) {
        http_reply_status(req, ST_BAD_REQUEST,
                          "the body is not a key ring, or the store's ring has no space for it");
        return;
    }

    struct merge *merge = xmalloc(sizeof *merge);
    *merge = (struct merge){worker, req, respond};
    key_ring_change(worker, http_request_id(req), merged, merge);
}
