/*
 * Scans the directories of all volumes and removes orphans. An orphan is a replica or fragment that
 * no record refers to. Orphans are left by uploads that complete after the master has given up on
 * them, and by disks that were rolled back.
 *
 * An orphan may also be an acknowledged upload, because a copy of the index from just before a
 * crash can pass for the original (larder-protocol(7), 'Owners'). An orphan is therefore deleted
 * only if the index has its version or a later write. Any other is set aside on its disk.
 *
 * The scan keeps files that are younger than --orphan-after, files whose names do not belong to any
 * key, and files of objects that are short of replicas or unreadable. A file that its object needs
 * is taken back (unlisted.h). A file that a later write has replaced goes at any age
 * (superseded.h).
 *
 * The scan has ORPHANS_SLICES slices. Slice 0 consists of the directory 00/ of every disk, slice 1
 * of 01/, and so on. One number is therefore enough to resume it.
 */
#pragma once

#include <stdint.h>

struct json;
struct key;
struct orphans;
struct replica_file;
struct worker;

enum { ORPHANS_SLICES = 256 };

struct orphans_progress {
    uint64_t slice; /* The first slice that is not finished, or ORPHANS_SLICES at the end. */
    uint64_t files, orphans;
    uint64_t skipped; /* The directories and files that could not be checked. */
    /* The number of listings that all slices need if they have every possible directory. It is 0
     * until the disks are known. */
    uint64_t listings;
};

/* Starts a scan at `slice`, which lists nothing until orphans_allow() is called. `ended` is called
 * once, and the scan is freed afterwards. */
[[nodiscard]] struct orphans *orphans_start(struct worker *worker, uint64_t slice,
                                            void (*ended)(void *arg), void *arg);

/* Takes the place of the search for orphans. Both functions get the scan's `arg`. */
struct orphans_visitor {
    const char *volume; /* The only volume to scan. The name must outlive the scan. */
    /* Receives each disk as "/svXX", and the volume's top directory as "". */
    void (*disk)(void *arg, const char *disk);
    /* Receives each file of this shard, with its entry in the listing. If it returns true, the scan
     * waits for orphans_continue(), which this function must not call itself. */
    bool (*file)(void *arg, const struct key *key, const struct replica_file *file,
                 const struct json *entry);
};

/* Like orphans_start(), but scans one volume at full speed, and deletes nothing. A directory counts
 * as skipped even if its disk is known to be offline. */
[[nodiscard]] struct orphans *orphans_visit(struct worker *worker,
                                            const struct orphans_visitor *visitor,
                                            void (*ended)(void *arg), void *arg);
void orphans_continue(struct orphans *orphans);

/* Lets the scan list this many more directories, in place of what remains from earlier calls. */
void orphans_allow(struct orphans *orphans, uint64_t listings);
/* Reports the progress since orphans_start(). It may also be called from `ended`. */
[[nodiscard]] struct orphans_progress orphans_progress(const struct orphans *orphans);
/* Ends the scan early. `ended` is called as soon as no request is in progress. */
void orphans_stop(struct orphans *orphans);
