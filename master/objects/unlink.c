/*
 * UNLINK /key (also DELETE /key?unlink): the key is hidden, its value kept. The path, behind
 * edit.c:
 *   unlink_begin
 *   unlink_recorded   the index says UNLINKED
 *   unlink_noted      the volumes have noted it in the files' attributes, for a rebuild
 *
 * Volumes that are away or not larder's do not note it: one note suffices for a rebuild.
 */
#include "common/base/log.h"
#include "master/context.h"
#include "master/copies/fanout.h"
#include "master/objects/edit.h"
#include "master/volumes/volumes.h"

enum { TIMEOUT_MS = 5000 };

static void unlink_recorded(void *arg, enum status st);
static void unlink_marked(void *arg, const struct fanout_answer *responses, size_t count);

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
    struct fanout_item items[RECORD_COPIES_MAX];
    size_t count = 0;
    for (size_t i = 0; i < rec->place_count; i++)
        if (volume_erasable(volumes_state(volumes, rec->places[i])) &&
            volumes_kind(volumes, rec->places[i]) == VOLUME_LARDER)
            items[count++] =
                (struct fanout_item){rec->places[i], rec->generation, rec->naming, NULL};
    if (!st)
        st = fanout_start(edit->worker, edit->op.request, "UNLINK", &edit->key, items, count,
                          TIMEOUT_MS, unlink_marked, edit);
    if (st)
        edit_end(edit, st, NULL);
}

/* Not one note is no failure of the request, but worth a line: the index is all that knows of it.
 */
static void unlink_marked(void *arg, const struct fanout_answer *responses, size_t count)
{
    struct edit *edit = arg;
    size_t marked = 0;
    for (size_t i = 0; i < count; i++)
        marked += responses[i].st == ST_OK && responses[i].http == 204;
    if (marked == 0)
        log_event(LOG_WARN, "unlink",
                  "request=%s event=not-noted-on-volumes advice=\"a rebuild would show the key\"",
                  edit->op.request);
    edit_end(edit, ST_OK, NULL);
}
