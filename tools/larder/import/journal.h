/*
 * The *journal* of a bucket has a digest of each of the source's objects that has arrived in it. A
 * deletion in larder may leave no trace, so only the journal can tell a deleted object from one
 * that has never arrived.
 *
 * The journal only grows. An import *announces* each object before it uploads it. It later confirms
 * the arrival, or withdraws the announcement. If the import is killed in between, the object counts
 * as one that may have arrived.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct buf;
struct client;

enum arrival {
    ARRIVAL_NEVER,
    ARRIVAL_UNSURE, /* An import that was killed, or kept no record, may have copied the object. */
    ARRIVAL_SURE
};

/* Blocks, and returns NULL after printing an error. `bucket` must outlive the journal. */
[[nodiscard]] struct journal *journal_load(struct client *client, const char *bucket);
void journal_free(struct journal *journal); /* Accepts NULL. */

/* Returns the digest of one of the source's objects, which is never 0. */
[[nodiscard]] uint64_t journal_digest(const char *key, const char *etag, uint64_t modified_ms);

/* Any thread may call these four, and all but journal_find() may block. journal_find() knows only
 * the entries that were loaded. */
[[nodiscard]] enum arrival journal_find(const struct journal *journal, uint64_t digest);
void journal_add(struct journal *journal, uint64_t digest, enum arrival arrival);
/* Saves up to NUMBER_LIST_MAX announcements at once. After a failure, it appends the reason to
 * `why`, as client_why() does. */
[[nodiscard]] bool journal_announce(struct journal *journal, const uint64_t *digests, size_t count,
                                    struct buf *why);
/* Cancels one announcement of this run, whose object is known not to have arrived. */
void journal_withdraw(struct journal *journal, uint64_t digest);

/* Saves the remaining entries after the workers have ended. Prints an error if it fails. */
[[nodiscard]] bool journal_save(struct journal *journal);
