/* The edits that store a delete marker. A marker is a PUT of an empty object, which ends up under a
 * version key. */
#include <inttypes.h>

#include "common/format/objects/modified_time.h"
#include "master/config.h"
#include "master/context.h"
#include "master/objects/put/put_state.h"

/* Checks whether the marker may be stored. The object of an unlinked key can be deleted, but cannot
 * be unlinked again. --protect refuses only a marker that would destroy the current object, which
 * happens if both are null versions. */
static enum status marker_check(struct put *put)
{
    const struct edit *edit = &put->edit;
    bool live = edit->rec.state == KEY_LIVE;
    bool exists = live || (edit->rec.state == KEY_UNLINKED && put->stores == DELETE_MARKER);

    put->op.overwrite = true;
    if (edit->op.marker_kept_ms) {
        buf_clear(&put->headers);
        buf_addf(&put->headers, STORED_MODIFIED ": %" PRIu64 "\n", edit->op.marker_kept_ms);
        put->op.headers = put->headers.data;
    }

    enum status st = history_mode(&put->edit, &put->mode);
    if (!st && !exists && edit->op.must_exist)
        st = ST_NOT_FOUND;
    if (!st && live && edit->worker->master->config->protect && naming_is_null(edit->rec.naming) &&
        naming_is_null(put_versioned_naming(put)))
        st = ST_PROTECTED;
    return st;
}

static enum status delete_marker_check(void *arg)
{
    struct put *put = arg;
    put->stores = DELETE_MARKER;
    return marker_check(put);
}

static enum status unlink_marker_check(void *arg)
{
    struct put *put = arg;
    put->stores = UNLINK_MARKER;
    return marker_check(put);
}

const struct edit_flow delete_marker_flow = {
    .size = sizeof(struct put), .check = delete_marker_check, .begin = put_begin, .free = put_free};
const struct edit_flow unlink_marker_flow = {
    .size = sizeof(struct put), .check = unlink_marker_check, .begin = put_begin, .free = put_free};
