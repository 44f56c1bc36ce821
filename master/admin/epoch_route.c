/*
 * Handles GET /admin/epoch?id=EPOCH&sequence=N, with which a returning machine asks whether the
 * store has its history. The response is 204 if this index has the changes of that epoch up to that
 * sequence number, and 409 if it does not. Only a leader has every change, so any other master
 * responds with 503. That includes a sole master, which may be from a snapshot.
 */
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/owner.h"
#include "common/http/server/http_server.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/index/index.h"

void epoch_route_start(struct worker *worker, struct http_request *req)
{
    struct index *index = worker->master->index;
    struct epoch asked, own;
    char number[24];
    size_t len;
    const char *query = http_request_query(req, &len);
    if (key_query(query, len, "id", asked.id, sizeof asked.id) != IDENTITY_SIZE ||
        key_query(query, len, "sequence", number, sizeof number) <= 0 ||
        !decimal_parse(number, &asked.number)) {
        http_reply_status(req, ST_BAD_REQUEST, "name an epoch: ?id=EPOCH&sequence=N");
        return;
    }

    if (!worker->master->cluster || !master_may_write(worker->master) ||
        !index_epoch(index, &own)) {
        http_reply_status(req, ST_UNAVAILABLE, "only the leader knows the store's whole history");
        return;
    }
    if (index_knows_epoch(index, &asked)) {
        http_reply(req, 204, NULL, 0);
        return;
    }

    /* Read the epoch's entry, so that a failure to read it is not reported as a conflict. */
    enum status st = index_epoch_last(index, asked.id, &own.number);
    if (st && st != ST_NOT_FOUND)
        http_reply_status(req, st, NULL);
    else
        http_reply_status(req, ST_CONFLICT, "the store's history does not have these changes");
}
