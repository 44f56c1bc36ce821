/*
 * Computes the MD5s that CompleteMultipartUpload leaves for later. Such an object's record has no
 * MD5, and its work says that the MD5 is pending (`md5_pending` in record.h). The janitor schedules
 * the computation, and a request that needs the MD5 starts it at once.
 *
 * If the MD5 cannot be computed now, for example because the volumes are down or the index cannot
 * be written, requests do not wait. They treat the object like one that was stored without an MD5.
 */
#pragma once

#include "common/base/status.h"
#include "common/format/objects/record.h"

struct buf;
struct key;
struct late_md5;
struct master;
struct worker;

enum {
    LATE_MD5_POLL_MS = 20,        /* How often a waiting request checks for the MD5. */
    LATE_MD5_WAIT_MS = 240 * 1000 /* How long it waits. The `larder` command waits longer. */
};

#define LATE_MD5_TIMEOUT "the MD5 of a multipart upload is still being computed. Try again later"

/* The computations run on the event loop of `worker`. `find_leader` appends the leader's address,
 * or returns false if no other master is known to be the leader. */
[[nodiscard]] struct late_md5 *late_md5_new(struct worker *worker,
                                            bool (*find_leader)(struct master *master,
                                                                struct buf *address));
/* These work like janitor_stop(), janitor_idle() and janitor_free(). */
void late_md5_stop(void *job);
bool late_md5_idle(const void *job);
void late_md5_free(void *job);

/* Starts the work on a key whose MD5 is pending, unless it must wait for a retry (md5_retries.h)
 * or too many others are in progress. More may be in progress if `urgent` is set. Returns true if
 * the work is in progress, or can start once the work on another key has ended. The end of any such
 * work wakes the janitor. */
bool late_md5_schedule(struct late_md5 *late, const struct key *key, bool urgent);

/* Returns true if the MD5 of a key of this shard is pending and worth waiting for, and makes sure
 * that it is being computed. Call it again after LATE_MD5_POLL_MS. Thread-safe. */
bool late_md5_demand(struct master *master, const struct key *key);

/* Calls `done` with ST_OK as soon as late_md5_demand() returns false, with ST_BUSY after
 * LATE_MD5_WAIT_MS. */
void late_md5_wait_eager(struct worker *worker, const struct key *key,
                         void (*done)(void *arg, enum status st), void *arg);
