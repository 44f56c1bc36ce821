/* Copies the index to another disk, in the way that a master loads a checkpoint. */
#include "tools/larder/server/disks/index_move.h"

#include <assert.h>
#include <stdio.h>

#include "common/checkpoint/checkpoint_load.h"
#include "common/format/leveldb/ldb.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/index_state.h"
#include "tools/larder/server/files.h"
#include "tools/larder/terminal/output.h"

/* Returns the disk that gets the index, or NULL. It cannot be a new disk, because that must stay
 * empty until it has its record. */
static struct disk *find_target(struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (members->disks[i].initialized && directories_uses(&members->disks[i]))
            return &members->disks[i];
    return NULL;
}

/* Copies all entries of the index at `from` into `load`. Returns the status of the writing, and
 * sets `*reading` to that of the reading, because an unreadable index is not fatal. */
static enum status copy_entries(const char *from, struct checkpoint_load *load,
                                enum status *reading)
{
    struct ldb *db = NULL;
    *reading = ldb_open(&db, from, &(struct ldb_options){}, NULL);
    if (*reading)
        return ST_OK;

    struct ldb_iter *iter = ldb_iter_new(db);
    enum status st = ST_OK;
    for (ldb_iter_seek(iter, "", 0); !st && ldb_iter_valid(iter); ldb_iter_next(iter)) {
        size_t key_len, value_len;
        const char *key = ldb_iter_key(iter, &key_len), *value = ldb_iter_value(iter, &value_len);
        st = checkpoint_load_sink.entry(load, key, key_len, value, value_len);
    }
    *reading = ldb_iter_status(iter);

    ldb_iter_free(iter);
    ldb_close(db);
    return st;
}

static void report_failure(const char *path, enum status st, const struct buf *why)
{
    output_error("cannot move the index to %s: %s. Keep the old disk, correct that, and try again",
                 path, why->len ? buf_text(why) : status_text(st));
}

bool index_move_copy(struct machine *machine)
{
    assert(machine->phase == PHASE_WRITE);
    struct disk *target = find_target(machine->members);
    if (!target || !machine->old_index[0] || index_state_of(machine->members) != INDEX_STATE_LOST) {
        machine->old_index[0] = 0;
        return true;
    }

    /* A disk that --without has once left out may still have an index. It is out of
     * date, so it must not be there if the move is interrupted. */
    if (!files_set_aside(target, "index"))
        return false;

    char path[FILE_PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/index", target->path);
    output_note("Moving the index off the disk that is given up.");

    SCOPED_BUF why = {};
    struct checkpoint_load *load = NULL;
    enum status reading = ST_OK;
    enum status st = checkpoint_load_begin(&load, path, CHECKPOINT_LOAD_COPY, &why);
    if (!st)
        st = copy_entries(machine->old_index, load, &reading);
    if (!st && !reading)
        st = checkpoint_load_finish(load, &why);
    checkpoint_load_free(load);

    if (st) {
        report_failure(path, st, &why);
        return false;
    }
    if (reading) {
        output_error("warning: cannot read the index in %s: %s. It will be rebuilt instead",
                     machine->old_index, status_text(reading));
        machine->old_index[0] = 0;
    }
    target->has_index = true;
    return true;
}

bool index_move_finish(struct machine *machine)
{
    if (!machine->old_index[0])
        return true;
    if (!directories_save(machine))
        return false;

    SCOPED_BUF why = {};
    char path[FILE_PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/index", directories_home(machine)->path);
    enum status st = checkpoint_load_swap(path, &why);
    if (st) {
        report_failure(path, st, &why);
        return false;
    }

    index_state_set_lost(machine->members, false);
    return directories_save(machine);
}
