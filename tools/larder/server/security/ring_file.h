/*
 * Once the store has a key ring (common/store_key/key_ring.h), each data disk keeps its wrapped
 * form in RING_FILE. Together with the disk's encrypted copy of the secrets (secrets_copy.h), the
 * root password then gives every key back, whatever happens to the index and the other disks.
 *
 * The machine and the store only ever add each other's keys.
 */
#pragma once

#include "common/base/buf.h"
#include "common/format/roster.h"

#define RING_FILE "key-ring"

struct child;
struct key_ring;
struct machine;

struct ring_file {
    struct key_ring *keys; /* The keys that the machine has opened, or NULL without a ring. */
    struct buf wrapped;    /* What the disks have, unless `retry_ms` is set. */
    bool was_found;        /* The disks had a ring when the machine started. */
    uint64_t retry_ms;     /* After a failed write, the time of the next attempt. */
};

/* Refuses the settings that would expose the key, once the disks have a ring. It writes nothing. */
[[nodiscard]] bool ring_file_check(const struct machine *machine);
/* Refuses a new machine whose disks would expose the key of the store that it joins. */
[[nodiscard]] bool ring_file_check_join(struct machine *machine);
/* Refuses a start that cannot open the disks' ring. It writes nothing. */
[[nodiscard]] bool ring_file_check_keys(const struct machine *machine);
/* Opens the disks' ring, and wraps it with the present cluster secret. `last_secret` is that of the
 * last start, or empty. Call it before anything forgets that secret. */
[[nodiscard]] bool ring_file_prepare(struct machine *machine, const struct buf *last_secret);
/* Gives the master the ring, so that it can decrypt while its index is outdated. */
void ring_file_add_options(const struct machine *machine, struct child *child);
/* Exchanges keys with the store. Call it every second or so. */
void ring_file_sync(struct machine *machine);
/* Forgets that the data disks have had the secrets, once those have been replaced. */
void ring_file_note_replacement(struct machine *machine);
/* Returns what the machine says about its secrets in the roster. */
enum roster_secrets ring_file_judge_secrets(const struct machine *machine);
void ring_file_free(struct ring_file *file);

/* Adds the keys that the root password opens in a data directory, without a store. On failure, it
 * prints an error and returns false. */
[[nodiscard]] bool ring_file_open_directory(const char *dir, const char *password,
                                            struct key_ring *ring);
