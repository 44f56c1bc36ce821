/*
 * The edit that unlinks a key, which hides the object but keeps its replicas. After edit.c has
 * locked the key, it has these steps:
 *
 * 1. unlink_begin() deals with failed writes, which a rebuild would prefer to the hidden object.
 * 2. unlink_settled() commits the record as unlinked.
 * 3. unlink_recorded() asks the volume servers to mark the replicas in their extended attributes,
 *    so that a rebuilt index also hides the key.
 * 4. unlink_marked() reports the result.
 *
 * One marked replica is enough for a rebuild. If none is marked although one could be, the key
 * stays hidden, but the edit fails. The index does not record that, so an UNLINK of a hidden key
 * marks the replicas again before it reports that the key is missing.
 */
#include "common/base/log.h"
#include "master/context.h"
#include "master/objects/failed_write.h"
#include "master/replicas/fanout.h"
#include "master/volumes/volumes.h"

#define NOT_MARKED                                                                                 \
    "no volume could mark the object as unlinked, so a rebuild of the index would show it. Send "  \
    "the request again; 'larder status' shows which volumes are down"

enum { TIMEOUT_MS = 5000 };

static void unlink_recorded(void *arg, enum status st);
static void unlink_marked(void *arg, const struct fanout_response *responses, size_t count);

static enum status unlink_check(void *arg)
{
    const struct edit *edit = arg;
    return edit->rec.state == KEY_LIVE ? ST_OK : ST_NOT_FOUND;
}

static void unlink_settled(void *arg, enum status st, const char *why)
{
    struct edit *edit = arg;
    if (st) {
        edit_end(edit, st, why);
    } else if (edit->rec.state == KEY_UNLINKED) {
        unlink_recorded(edit, ST_OK);
    } else {
        record_move(&edit->rec, KEY_UNLINKED);
        edit->notification = NOTIFY_DELETE;
        edit_publish(edit, CHANGES_UNLINK, NULL, unlink_recorded);
    }
}

static void unlink_begin(void *edit)
{
    failed_write_settle_eager(edit, unlink_settled);
}

/* Handles a key without a visible object. If the key is already unlinked, its replicas are marked
 * again. Versioning may have replaced the flow, so only the struct edit is available. */
static void unlink_missing(void *arg)
{
    struct edit *edit = arg;
    edit->repeats = edit->rec.state == KEY_UNLINKED;
    if (edit->repeats)
        unlink_begin(edit);
    else
        failed_write_settle_and_end(edit);
}

const struct edit_flow unlink_flow = {.size = sizeof(struct edit),
                                      .check = unlink_check,
                                      .begin = unlink_begin,
                                      .missing = unlink_missing};

static void unlink_recorded(void *arg, enum status st)
{
    struct edit *edit = arg;
    const struct record *rec = &edit->rec;
    struct volumes *volumes = edit->worker->master->volumes;
    struct fanout_item items[RECORD_REPLICAS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < rec->location_count; i++)
        if (volume_erasable(volumes_state(volumes, rec->locations[i])) &&
            volumes_kind(volumes, rec->locations[i]) == VOLUME_LARDER)
            items[count++] = (struct fanout_item){rec->locations[i], rec->generation, rec->naming,
                                                  rec->labels[i], NULL};

    if (st)
        edit_end(edit, st, NULL);
    else
        fanout_start(edit->worker, edit->op.request_id, "UNLINK", &edit->key, items, count,
                     TIMEOUT_MS, unlink_marked, edit);
}

/* Ends the edit, which fails if no replica was marked although one could be. A replica cannot be
 * marked if it is on a WebDAV volume, if its file is gone (404), or if its disk has no extended
 * attributes (501). */
static void unlink_marked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct edit *edit = arg;
    size_t marked = 0, markable = 0;
    for (size_t i = 0; i < edit->rec.location_count; i++)
        markable +=
            volumes_kind(edit->worker->master->volumes, edit->rec.locations[i]) == VOLUME_LARDER;
    for (size_t i = 0; i < count; i++) {
        int http = responses[i].st ? 0 : responses[i].http;
        marked += http == 204;
        markable -= markable && (http == 404 || http == 501);
    }

    if (marked == 0)
        log_event(LOG_WARN, "unlink",
                  "request=%s event=not-noted-on-volumes advice=\"a rebuild would show the key\"",
                  edit->op.request_id);
    if (marked == 0 && markable)
        edit_end(edit, ST_UNAVAILABLE, NOT_MARKED);
    else
        edit_end(edit, edit->repeats ? ST_NOT_FOUND : ST_OK, NULL);
}
