/*
 * DELETE /path: removes a value, durably. UNLINK /path: marks it as unlinked, durably; what that
 * means is the master's to say, and lets a lost index be rebuilt. Both end with 204 or 404.
 *
 * With `Larder-Tombstone: GENERATION` the tombstone is on the disk before the file goes, so that
 * the deletion is never forgotten while a copy may still turn up; `drop` forgets a tombstone.
 */
#include <string.h>

#include "common/base/text.h"
#include "common/format/key.h"
#include "common/http/http_server.h"
#include "volume/objects/tombstone.h"
#include "volume/requests/flow.h"
#include "volume/service.h"

struct delete_request {
    struct flow flow;
    uint64_t generation; /* of the tombstone; so is the key */
    struct key key;
};

static void delete_finish(void *arg)
{
    struct delete_request *del = arg;
    struct http_request *req = del->flow.req;
    if (del->flow.result == ST_NOT_IMPLEMENTED)
        http_reply_status(
            req, ST_NOT_IMPLEMENTED,
            "UNLINK needs extended attributes, which this file system does not support");
    else if (del->flow.result)
        flow_refuse(req, del->flow.result);
    else
        http_reply(req, 204, NULL, 0);
    flow_free(&del->flow);
}

static void delete_object(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result = store_delete(&del->flow.at);
}

/* The tombstone first: a crash in between leaves a value that is known to be deleted, and not a
 * deletion that nobody knows of. That there is no file is fine, the tombstone is what was asked
 * for. */
static void delete_with_tombstone(void *arg)
{
    struct delete_request *del = arg;
    enum status st = tombstone_put(&del->flow.at, &del->key, del->generation);
    if (st == ST_NOT_FOUND) /* its temp file or a directory has vanished: there is no tombstone */
        st = ST_IO;
    if (!st)
        st = store_delete(&del->flow.at);
    del->flow.result = st == ST_NOT_FOUND ? ST_OK : st;
}

static void delete_tombstone(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result = tombstone_drop(&del->flow.at, &del->key);
}

void delete_start(struct service *service, struct http_request *req, struct path *path)
{
    const char *tombstone = http_request_header(req, "Larder-Tombstone");
    void (*run)(void *arg) = delete_object;
    enum status st = ST_OK;
    size_t prefix;
    struct delete_request *del = flow_new(sizeof *del, service, req, path);
    if (!del)
        return;
    atomic_fetch_add(&service->counters.deletes, 1);
    if (tombstone)
        run = strcmp(tombstone, "drop") == 0 ? delete_tombstone : delete_with_tombstone;
    if (path->directory || path->file[0] == '\0')
        st = ST_CONFLICT; /* nothing here removes directories */
    else if (tombstone &&
             (path_key(path, &del->key, &prefix) || /* the name tells no key */
              (run == delete_with_tombstone && !decimal_parse(tombstone, &del->generation))))
        st = ST_BAD_REQUEST;
    else
        st = flow_admit(&del->flow, SUBVOLUME_DELETE, 0);
    if (!st && !pull_cancel(&del->flow))
        st = ST_BUSY;
    flow_run(&del->flow, st, run, delete_finish);
}

static void unlink_object(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result = store_unlink(&del->flow.at);
}

void unlink_start(struct service *service, struct http_request *req, struct path *path)
{
    struct delete_request *del = flow_new(sizeof *del, service, req, path);
    if (!del)
        return;
    atomic_fetch_add(&service->counters.unlinks, 1);
    flow_run(&del->flow,
             path->directory ? ST_NOT_FOUND : flow_admit(&del->flow, SUBVOLUME_DELETE, 0),
             unlink_object, delete_finish);
}
