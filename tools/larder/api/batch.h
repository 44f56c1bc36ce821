/*
 * Runs a batch. In the CLI, that is a bulk operation on many files or objects, such as a recursive
 * upload. It is unrelated to the batches of HTTP requests that a master sends to a volume server.
 *
 * A command describes how to list the items and how to process one. This module provides the
 * threads, the progress indicator and the summary, and it stops on a signal or after repeated
 * failures. Items are processed while they are being listed, so memory use does not grow with their
 * number.
 */
#pragma once

#include "common/base/options/options.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/output.h"

struct batch;
struct http_fetcher;

enum { BATCH_JOBS = 32 };

/* The options that all commands with bulk operations share. */
struct batch_options {
    char *master;
    unsigned jobs; /* The number of worker threads, or 0 for at most BATCH_JOBS. */
    bool raw;
};

/* clang-format off */
#define BATCH_OPTIONS(options)                                                                     \
    MASTER_OPTION((options).master),                                                               \
    {"jobs", 0, OPTION_UNSIGNED, &(options).jobs, 1, 256, NULL, "N",                               \
     "objects to process at a time (default: 32)"},                                                \
    {"raw", 0, OPTION_FLAG, &(options).raw, 0, 0, NULL, NULL,                                      \
     "take keys literally, instead of decoding %XX as in a URL"}
/* clang-format on */

enum batch_result {
    BATCH_DONE,
    BATCH_SAME,    /* The destination already had the same content. */
    BATCH_SKIPPED, /* The item was skipped with a message. This is not a failure. */
    BATCH_FAILED,  /* The item failed for a reason specific to it. An error was printed. */
    /* The item failed for a reason that may affect other items too, such as an unreachable master.
     * An error was printed. Several of these in a row stop the batch. */
    BATCH_STORE_ERROR
};

/* The state of one worker thread, and the item that it is processing. */
struct batch_job {
    struct batch *batch;
    struct client *client;
    struct http_fetcher *fetcher; /* Used for requests to volume servers. */
    const struct listed_object *object;
    const char *path; /* The path of the item's local file, or "" if it has none. */
    struct progress_share share;
};

struct batch_plan {
    const struct batch_options *options;
    /* Words for the progress line and the summary, such as "storing", "stored" and "files". */
    const char *doing, *done, *unit;
    bool moves_bytes; /* Whether progress is measured in bytes instead of items. */
    bool tallies;     /* Whether the summary counts the calls of batch_tally() instead of items. */
    /* If `list` is NULL, the items are the objects with this prefix. It is an error if there are
     * none. */
    const struct buf *prefix;
    /* Calls batch_add() for each item. On a terminal it is called twice, first to compute the
     * total. */
    void (*list)(void *arg, struct batch *batch);
    /* If this is not NULL, it is asked about each item, in their order and by one thread. If it
     * returns false, it has printed why, and the item counts as failed. */
    bool (*admits)(void *arg, const struct listed_object *object);
    /* Processes one item. Many threads call it concurrently. */
    enum batch_result (*work)(void *arg, struct batch_job *job);
    void *arg;
};

/* Runs the batch, and returns the command's exit status. */
int batch_run(const struct batch_plan *plan);

/* Adds an item. Only the plan's `list` function may call this. Returns false if the listing should
 * stop. */
bool batch_add(struct batch *batch, const struct listed_object *object, const char *path);
/* Reports a file that the `list` function cannot add. `result` is BATCH_SKIPPED or BATCH_FAILED.
 * Returns false if the listing should stop. */
bool batch_omit(struct batch *batch, enum batch_result result, const char *path, const char *why);
/* Records that the `list` function has failed, and has printed an error. */
void batch_fail_listing(struct batch *batch);
/* Returns whether the `list` function was called only to compute the total. */
bool batch_is_counting(const struct batch *batch);
/* Returns the listing thread's client, for the `list` function. */
struct client *batch_client(const struct batch *batch);

/* --- Helpers for the plan's `work` function --- */

/* Prints "could not ACTION KEY: WHY" for the job's key, and returns BATCH_FAILED. */
enum batch_result batch_fail(const struct batch_job *job, const char *action, const char *why);
/* Prints "could not ACTION KEY" and a reason from client_why(), and returns a failure as
 * batch_explain() does. */
enum batch_result batch_fail_request(const struct batch_job *job, const char *action,
                                     const struct buf *why);
/* Prints why the last request of the job's client failed, unless the batch is already stopping.
 * Returns BATCH_STORE_ERROR if other items are likely to fail too, and BATCH_FAILED otherwise. */
enum batch_result batch_explain(const struct batch_job *job, enum status st, const char *action,
                                const struct key *key);
/*
 * Checks whether storing an object can be skipped. Call this when the index says that the key
 * already has the expected content. Returns one of these:
 *
 * - BATCH_SAME if the master reports a readable replica.
 * - BATCH_DONE if there is no readable replica. Here that means that the caller must store the
 *   object again.
 * - The result of batch_explain() if the request fails.
 */
enum batch_result batch_check_readable(const struct batch_job *job, const struct key *key);
/* Handles a PUT that did not return 201. Returns BATCH_SAME if the object exists with this MD5 and
 * is readable, which happens after an earlier run or a lost response. Otherwise, it prints an error
 * and returns a failure. */
enum batch_result batch_not_stored(const struct batch_job *job, enum status st,
                                   const struct key *key, const char *md5);
/* Counts one thing as done, in a plan that tallies. */
void batch_tally(const struct batch_job *job, uint64_t bytes);
/* Call this after a successful DELETE. If the object remains as a version, the summary says so. */
void batch_note_delete(const struct batch_job *job);
/* Prints the job's key as one line on standard output. */
void batch_print(const struct batch_job *job);
