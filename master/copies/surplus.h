/*
 * This module applies the removal rule (larder-design(7), 'Invariants'). A *surplus file* belongs
 * to the live or unlinked version of a record, but is not among its replicas. It may be garbage or
 * an orphan. The recorded replicas may have been lost since it became surplus, so nothing may
 * remove it without this check.
 */
#ifndef LARDER_MASTER_SURPLUS_H
#define LARDER_MASTER_SURPLUS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/record.h"

struct worker;

enum { SURPLUS_FILES_MAX = 64 };

/* Returns true if a file of this generation belongs to the record's live or unlinked version. */
static inline bool surplus_applies(const struct record *rec, uint64_t generation)
{
    return (rec->state == KEY_LIVE || rec->state == KEY_UNLINKED) && rec->generation == generation;
}

struct replica_file {
    char location[VOLUME_NAME_MAX + 16];
    uint64_t generation;
    enum naming naming;
};

/* Returns true if the record lists the file as garbage, under any naming. */
bool surplus_is_garbage(const struct record *rec, const struct replica_file *file) MUST_CHECK;

/* Bit N of `removable` is set if file N may be removed now, while the key is still locked. */
typedef void surplus_done(void *arg, uint64_t removable);

/*
 * Asks the volumes for the recorded replicas, and decides about the files:
 *
 * - If --replicas volumes confirm a replica, the files may be removed.
 * - If fewer do, the files stay until a repair has made up the number. A fresh copy is verified,
 *   whereas a file may have become surplus because it is corrupt.
 * - If none does, the files that hold the object are *taken back*: they become replicas again.
 *
 * The key becomes suspect if a replica is missing or a file is taken back. The caller holds the
 * key's lock, and commits `rec` afterwards. All arguments must stay valid until `done` is called.
 * If this function returns an error, `done` is not called.
 */
enum status surplus_check(struct worker *worker, const char *request, const struct key *key,
                          struct record *rec, const struct replica_file *files, size_t count,
                          surplus_done *done, void *arg) MUST_CHECK;

#endif
