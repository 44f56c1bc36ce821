/* Adds replicas and tombstones to the key of resolve_fixture.h, on volumes that a test names. */
#pragma once

#include "tests/unit/tool/resolve_fixture.h"

enum volume { VOLUME_A, VOLUME_B, VOLUME_C, VOLUME_D }; /* Positions in `volumes`. */

struct replica {
    enum volume volume;
    uint64_t generation;
    const char *md5; /* "" if the file has no MD5. */
    uint64_t created, modified;
    bool unlinked;
};

/* Adds an intact replica of 10 bytes to the files that the scan has found. */
static inline struct scan_file *add_replica(struct replica replica)
{
    struct scan_file *file = add_copy(replica.volume, replica.generation, replica.md5);
    file->created = replica.created;
    file->modified = replica.modified;
    file->unlinked = replica.unlinked;
    return file;
}
#define ADD_REPLICA(...) add_replica((struct replica){__VA_ARGS__})

static inline void add_tombstone(enum volume volume, uint64_t generation)
{
    add_mark(&group.tombstones, volume, generation);
}
