/* Applies the store's choice of encryption to a native request. */
#include "master/api/upload_key.h"

#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_request.h"
#include "master/buckets/encryption.h"
#include "master/buckets/stored_key_ring.h"
#include "master/context.h"
#include "master/objects/encryption/key_ring_change.h"
#include "master/volumes/store_key.h"

struct waiting_upload {
    struct worker *worker;
    struct http_request *req;
    struct key key;
    route_server *start_over;
};

static void key_saved(void *arg, enum status st, const char *why)
{
    struct waiting_upload *upload = arg;
    if (st)
        http_reply_status(upload->req, st, why);
    else
        upload->start_over(upload->worker, upload->req, &upload->key);
    free(upload);
}

bool upload_key_choose(struct worker *worker, struct http_request *req, const struct key *key,
                       bool insists, route_server *start_over, const struct client_key **store_key)
{
    SCOPED_BUF why = {};
    const char *algorithm = http_request_header(req, ENCRYPTION_HEADER);
    bool is_requested = insists || (algorithm && *algorithm);
    enum status st = store_key_choose(worker->master, key, is_requested, store_key, &why);
    if (st) {
        http_reply_status(req, st, why.data);
        return false;
    }
    if (!*store_key || stored_key_ring_has(worker->master, *store_key))
        return true;

    struct waiting_upload *upload = xmalloc(sizeof *upload);
    *upload = (struct waiting_upload){worker, req, *key, start_over};
    key_ring_change(worker, http_request_id(req), key_saved, upload);
    return false;
}

void upload_key_confirm(struct http_request *req, const struct client_key *store_key)
{
    if (store_key)
        http_reply_header(req, ENCRYPTION_HEADER, ENCRYPTION_ALGORITHM);
}
