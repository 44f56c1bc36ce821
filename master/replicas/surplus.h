/*
 * This module applies the removal rule (larder-design(7), 'Invariants'). A *surplus file* belongs
 * to the live or unlinked version of a record, but is not among the record's files. It may be
 * garbage or an orphan. Nothing may remove a surplus file without this check, because the recorded
 * files may have been lost in the meantime.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/record.h"

struct worker;

enum { SURPLUS_FILES_MAX = 64 };

/* Returns true if a file of this generation belongs to the record's live or unlinked version. */
static inline bool surplus_applies(const struct record *rec, uint64_t generation)
{
    return (rec->state == KEY_LIVE || rec->state == KEY_UNLINKED) && rec->generation == generation;
}

/* A replica or a fragment. */
struct replica_file {
    char location[VOLUME_NAME_MAX + 16];
    uint64_t generation;
    enum naming naming;
    struct label label;
};

static inline struct object_file surplus_file(const struct replica_file *file)
{
    return (struct object_file){file->location, file->label};
}

/* Returns true if the record lists the file as garbage, under any naming. */
[[nodiscard]] bool surplus_is_garbage(const struct record *rec, const struct replica_file *file);

/* Bit N of `removable` is set if file N may be removed now, while the key is still locked. */
typedef void surplus_done(void *arg, uint64_t removable);

/*
 * Asks the volumes whether the recorded files exist, and decides what happens to the surplus
 * `files`:
 *
 * - If a complete form (forms.h) is confirmed, the surplus files may be removed.
 * - Otherwise, surplus files that are replicas or sealed fragments of the object are *taken back*
 *   into the record. Other files may be removed if the object is readable without them.
 * - As an exception, if no fragment is involved and a replica is confirmed, a surplus file is
 *   neither removed nor taken back. It stays until a repair has restored the number of replicas. A
 *   repair verifies its new replica, whereas the file may have become surplus because it is
 *   corrupt.
 *
 * The key becomes suspect if a recorded file is missing or a file is taken back. The caller holds
 * the key's lock, and commits `rec` afterwards. All arguments must stay valid until `done` is
 * called.
 */
void surplus_check(struct worker *worker, const char *request, const struct key *key,
                   struct record *rec, const struct replica_file *files, size_t count,
                   surplus_done *done, void *arg);
