/*
 * The scrub reads every object in the background and compares it with its MD5. One pass over a disk
 * is called a round. Rounds repeat periodically, and an operator can force one at any time.
 *
 * The scrub also examines suspects, which are objects that failed verification during a request.
 * If a replica cannot be read or does not match its attributes, and a second read fails too, the
 * volume server takes these steps:
 *
 * 1. It writes a note to the disk's quarantine directory and syncs it.
 * 2. It renames the file into the quarantine, provided that it is still the file that was examined.
 * 3. If there was an I/O error, it marks the disk as failed. This step must follow the rename,
 *    because a failed disk is read-only.
 * 4. It reports the replica to a master, and retries until one responds.
 * 5. It marks the note as reported.
 *
 * After a crash before step 2, the replica is examined again at the next start. After a crash
 * before step 5, the report is sent again. If the disk accepts no writes, the replica stays where
 * it is, but it is still reported.
 *
 * Except for scrub_stop(), these functions do not wait for a disk and may be called on any thread.
 */
#pragma once

#include <stdint.h>

#include "common/format/wake_hours.h"
#include "common/protocol/reports/scrub_report.h"

struct access_list;
struct lookups;
struct scrub;
struct service_counters;
struct subvolumes;

struct scrub_options {
    struct subvolumes *disks; /* The disks, counters, masters and lookups must outlive the scrub. */
    struct service_counters *counters; /* The scrub slows down while these counters rise. */
    struct access_list *masters;       /* The masters to which corruption is reported. */
    struct lookups *lookups; /* If NULL, files without an MD5 are read but not verified. */
    char *base; /* This volume server's address. scrub_new() takes ownership, even if it fails. */
    /* The time between the starts of two rounds, or 0 for forced rounds only. */
    uint64_t period_ms;
    struct wake_hours hours; /* Periodic rounds run only in these hours of local time. */
};

/* Starts the scrub. A disk that subvolumes_check() has not seen yet is picked up by a later
 * scrub_update_disks(). Returns NULL if file descriptors or threads run out. */
[[nodiscard]] struct scrub *scrub_new(const struct scrub_options *options);

/* Stops all threads, and waits about `timeout_ms` in total for them. Each thread saves the progress
 * of its round (scrub_position.h). Returns false if a thread is still running, probably because its
 * disk hangs. Nothing may be freed in that case. Accepts NULL. */
[[nodiscard]] bool scrub_stop(struct scrub *scrub, unsigned timeout_ms);
/* Frees the scrub after scrub_stop() has returned true. Accepts NULL. */
void scrub_free(struct scrub *scrub);

/* Picks up disks that have come online or gone offline. Call this once per second. */
void scrub_update_disks(struct scrub *scrub);

/* Queues a suspect to be examined ahead of the disk's round. Duplicates are ignored. If 1024
 * suspects are already queued, the object is left to the next round. `path` is copied. */
void scrub_suspect(struct scrub *scrub, unsigned subvolume, const char *path);
/* Returns true if the object was passed to scrub_suspect() and has not been examined yet. */
[[nodiscard]] bool scrub_is_suspect(struct scrub *scrub, unsigned subvolume, const char *path);

/* Starts a round on every disk, at `rate` bytes per second each (UINT64_MAX for no limit). A forced
 * round that is already in progress continues at the new rate. */
void scrub_force(struct scrub *scrub, uint64_t rate);

/* Fills in the current state of the scrub. */
void scrub_report(struct scrub *scrub, struct scrub_report *report);
/* Returns the number of corrupt replicas found since startup, by rounds or among the suspects. */
uint64_t scrub_corrupt_total(struct scrub *scrub);
