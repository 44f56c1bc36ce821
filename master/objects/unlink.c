/*
 * The edit that unlinks a key, which hides the object but keeps its replicas. After edit.c has
 * locked the key, it has these steps:
 *
 * 1. unlink_begin() commits the record as unlinked.
 * 2. unlink_recorded() asks the volume servers to mark the replicas in their extended attributes,
 *    so that a rebuilt index also hides the key.
 * 3. unlink_marked() reports the result.
 *
 * Offline volumes and WebDAV volumes are skipped. One marked replica is enough for a rebuild.
 */
#include "common/base/log.h"
#include "master/context.h"
#include "master/copies/fanout.h"
#include "master/objects/edit.h"
#include "master/volumes/volumes.h"

enum { TIMEOUT_MS = 5000 };

static void unlink_recorded(void *arg, enum status st);
static void unlink_marked(void *arg, const struct fanout_response *responses, size_t count);

static enum status unlink_check(void *arg)
{
    const struct edit *edit = arg;
    return edit->rec.state == KEY_LIVE ? ST_OK : ST_NOT_FOUND;
}

static void unlink_begin(void *arg)
{
    struct edit *edit = arg;
    record_move(&edit->rec, KEY_UNLINKED);
    edit_publish(edit, CHANGES_UNLINK, NULL, unlink_recorded);
}

const struct edit_flow unlink_flow = {
    .size = sizeof(struct edit), .check = unlink_check, .begin = unlink_begin};

static void unlink_recorded(void *arg, enum status st)
{
    struct edit *edit = arg;
    const struct record *rec = &edit->rec;
    struct volumes *volumes = edit->worker->master->volumes;
    struct fanout_item items[RECORD_REPLICAS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < rec->place_count; i++)
        if (volume_erasable(volumes_state(volumes, rec->places[i])) &&
            volumes_kind(volumes, rec->places[i]) == VOLUME_LARDER)
            items[count++] =
                (struct fanout_item){rec->places[i], rec->generation, rec->naming, NULL};
    if (!st)
        st = fanout_start(edit->worker, edit->op.request_id, "UNLINK", &edit->key, items, count,
                          TIMEOUT_MS, unlink_marked, edit);
    if (st)
        edit_end(edit, st, NULL);
}

/* The edit succeeds even if no replica was marked. That case is logged, because only the index then
 * records that the key is hidden. */
static void unlink_marked(void *arg, const struct fanout_response *responses, size_t count)
{
    struct edit *edit = arg;
    size_t marked = 0;
    for (size_t i = 0; i < count; i++)
        marked += responses[i].st == ST_OK && responses[i].http == 204;
    if (marked == 0)
        log_event(LOG_WARN, "unlink",
                  "request=%s event=not-noted-on-volumes advice=\"a rebuild would show the key\"",
                  edit->op.request_id);
    edit_end(edit, ST_OK, NULL);
}
