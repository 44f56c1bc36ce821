/*
 * Handles DELETE and UNLINK. DELETE removes an object. UNLINK only marks it as unlinked, so that a
 * rebuilt index can restore that state. Both are durable before they return 204. They return 404 if
 * there is no such object. Both also leave a mark if the object is in the quarantine.
 *
 * The Larder-Tombstone header changes what DELETE does:
 *
 * - With `Larder-Tombstone: GENERATION`, DELETE first writes a tombstone, so that a replica that
 *   turns up later cannot bring the key back. It then returns 204 even if there is no such object.
 * - With `Larder-Tombstone: drop`, DELETE removes only the tombstone.
 *
 * Two more headers undo the changes that the index does not know (volume/objects/set_aside.h):
 *
 * - With `Larder-Set-Aside: NUMBER`, DELETE moves the file instead of removing it.
 * - With `Larder-Unlinked: 0`, UNLINK removes its mark.
 *
 * A DELETE of a directory gets 409. Directories that become empty are removed only if the disk is
 * short of inodes (volume/disk/parents.h).
 */
#include <string.h>

#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/http/server/http_server.h"
#include "common/protocol/features.h"
#include "common/protocol/headers.h"
#include "volume/objects/early_join.h"
#include "volume/objects/set_aside.h"
#include "volume/objects/tombstone.h"
#include "volume/requests/flow.h"
#include "volume/scrub/quarantine.h"
#include "volume/service.h"

struct delete_request {
    struct flow flow;
    uint64_t generation; /* The generation and key of the tombstone. */
    struct key key;
    uint64_t aside_number; /* The value of Larder-Set-Aside. */
};

static void delete_finish(void *arg)
{
    struct delete_request *del = arg;
    struct http_request *req = del->flow.req;
    if (del->flow.result == ST_NOT_IMPLEMENTED)
        http_reply_status(req, ST_NOT_IMPLEMENTED, "UNLINK needs a file system with xattrs");
    else if (del->flow.result)
        flow_refuse(req, del->flow.result);
    else
        http_reply(req, 204, NULL, 0);
    flow_free(&del->flow);
}

/* Notes the deletion in the quarantine, which may hold a file from this path. `st` is the result of
 * the deletion, and is returned unless the note fails. */
static enum status tell_quarantine(const struct store_op *op, enum status st)
{
    if (st && st != ST_NOT_FOUND)
        return st;

    enum status noted = quarantine_note_delete(op);
    return noted ? noted : st;
}

static void delete_object(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result = tell_quarantine(&del->flow.op, store_delete(&del->flow.op));
}

/* Runs a batch of DELETEs. It lets the next batch start at once, because an unlink may have to wait
 * for the disk. */
static void delete_objects(void *const *requests, unsigned count, struct disk_queue *queue)
{
    static_assert((int)DISK_QUEUE_BATCH <= (int)STORE_DELETE_MANY, "a batch must fit in one call");
    const struct store_op *ops[DISK_QUEUE_BATCH] = {};
    enum status results[DISK_QUEUE_BATCH];
    disk_queue_yield(queue);

    for (unsigned i = 0; i < count; i++)
        ops[i] = &((struct delete_request *)requests[i])->flow.op;
    store_delete_many(ops, results, count);
    for (unsigned i = 0; i < count; i++)
        ((struct delete_request *)requests[i])->flow.result = tell_quarantine(ops[i], results[i]);
}

/* Writes the tombstone and then removes the file. In this order, a crash between the two steps
 * cannot lose the record of the deletion. A missing file is not an error, because the tombstone has
 * still been written. */
static void delete_with_tombstone(void *arg)
{
    struct delete_request *del = arg;
    enum status st = tombstone_put(&del->flow.op, &del->key, del->generation);
    /* Here ST_NOT_FOUND means that a temporary file or directory vanished, and no tombstone was
     * written. It must not be mistaken for a missing object below. */
    if (st == ST_NOT_FOUND)
        st = ST_IO;

    if (!st)
        st = tell_quarantine(&del->flow.op, store_delete(&del->flow.op));
    del->flow.result = st == ST_NOT_FOUND ? ST_OK : st;
}

static void delete_tombstone(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result = tombstone_drop(&del->flow.op, &del->key);
}

static void delete_by_moving(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result =
        tell_quarantine(&del->flow.op, set_aside_file(&del->flow.op, del->aside_number));
}

void delete_start(struct service *service, struct http_request *req, struct path *path)
{
    const char *tombstone = http_request_header(req, HEADER_TOMBSTONE);
    const char *aside = http_request_header(req, HEADER_SET_ASIDE);
    void (*run)(void *arg) = delete_object;
    enum status st = ST_OK;
    size_t prefix;
    struct delete_request *del = flow_new(sizeof *del, service, req, path);
    atomic_fetch_add(&service->counters.deletes, 1);

    bool drops_tombstone = tombstone && strcmp(tombstone, "drop") == 0;
    bool writes_tombstone = tombstone && !drops_tombstone;
    if (drops_tombstone)
        run = delete_tombstone;
    else if (writes_tombstone)
        run = delete_with_tombstone;
    else if (aside)
        run = delete_by_moving;

    if (path->directory || path->file[0] == '\0')
        st = ST_CONFLICT; /* A request cannot remove a directory. */
    else if (tombstone && path_key(path, &del->key, &prefix))
        st = ST_BAD_REQUEST; /* The file name must encode a key. */
    else if (writes_tombstone && !decimal_parse(tombstone, &del->generation))
        st = ST_BAD_REQUEST;
    else if (aside && (tombstone || !decimal_parse(aside, &del->aside_number)))
        st = ST_BAD_REQUEST;
    else
        st = flow_admit(&del->flow, SUBVOLUME_DELETE, 0);

    if (!st) {
        bool pulls_cancelled = pull_cancel(&del->flow);
        st = pulls_cancelled ? ST_OK : ST_BUSY;
    }
    if (!st)
        early_joins_note_delete(service->early_joins, path);

    if (tombstone || aside)
        flow_run(&del->flow, st, run, delete_finish);
    else
        flow_run_together(&del->flow, st, run, delete_objects, delete_finish);
}

static void unlink_object(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result = store_unlink(&del->flow.op);
    /* A quarantined file gets the mark too. The response stays 404, because the master must not
     * take that file for a replica. */
    if (del->flow.result == ST_NOT_FOUND)
        (void)quarantine_unlink(&del->flow.op);
}

static void undo_unlink(void *arg)
{
    struct delete_request *del = arg;
    del->flow.result = set_aside_unlink(&del->flow.op);
}

void unlink_start(struct service *service, struct http_request *req, struct path *path)
{
    struct delete_request *del = flow_new(sizeof *del, service, req, path);
    atomic_fetch_add(&service->counters.unlinks, 1);
    enum status st = path->directory ? ST_NOT_FOUND : flow_admit(&del->flow, SUBVOLUME_DELETE, 0);
    const char *mark = http_request_header(req, HEADER_UNLINKED);
    bool undoes = mark && strcmp(mark, "0") == 0;
    flow_run(&del->flow, st, undoes ? undo_unlink : unlink_object, delete_finish);
}
