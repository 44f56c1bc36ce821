/*
 * One thing done to many files or keys. A command says how to list them, and what to do with one;
 * here are the threads, the progress, Ctrl-C, giving up, and the last word. Items are worked on
 * while they are listed, so memory does not grow with their number.
 */
#ifndef LARDER_TOOLS_BATCH_H
#define LARDER_TOOLS_BATCH_H

#include "common/base/options.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/terminal/output.h"

struct batch;
struct http_fetcher;

enum { BATCH_JOBS = 32 };

/* What all such commands take. */
struct batch_options {
    char *master;
    unsigned jobs; /* 0: BATCH_JOBS */
    bool raw;
};

/* clang-format off */
#define BATCH_OPTIONS(options)                                                                     \
    {"master", 'm', OPTION_TEXT, &(options).master, 0, 0, NULL, "URL", "address of the master"},   \
    {"jobs", 0, OPTION_UNSIGNED, &(options).jobs, 1, 256, NULL, "N",                               \
     "objects to process at a time (default: 32)"},                                                \
    {"raw", 0, OPTION_FLAG, &(options).raw, 0, 0, NULL, NULL, "keys are not percent-encoded"}
/* clang-format on */

enum batch_result {
    BATCH_DONE,
    BATCH_SAME,    /* it was there already */
    BATCH_SKIPPED, /* said; no failure */
    BATCH_FAILED,  /* said; for a reason of its own */
    BATCH_TROUBLE  /* said; others may fare the same, and several in a row end the batch */
};

/* An item at work, with what its thread has for that. */
struct batch_job {
    struct batch *batch;
    struct client *client;
    struct http_fetcher *fetcher; /* for volumes */
    const struct listed *value;
    const char *path; /* of its file; "": none */
    struct progress_share share;
};

struct batch_plan {
    const struct batch_options *options;
    const char *doing, *done, *unit; /* "storing", "stored", "files" */
    bool moves_bytes;                /* progress goes by bytes, else by items */
    /* The items are the values below this prefix, of which there must be one; */
    const struct buf *prefix;
    /* or what this gives to batch_add(). On a terminal it runs twice, first for the total. */
    void (*list)(void *arg, struct batch *batch);
    /* On many threads at once. */
    enum batch_result (*work)(void *arg, struct batch_job *job);
    void *arg;
};

/* Returns the exit status. */
int batch_run(const struct batch_plan *plan);

/* For list(). Both return false where it is to end. */
bool batch_add(struct batch *batch, const struct listed *object, const char *path);
/* Says why a file is left out: BATCH_SKIPPED or BATCH_FAILED. */
bool batch_leave_out(struct batch *batch, enum batch_result result, const char *path,
                     const char *why);

/* For work(). "could not DOING KEY: WHY"; BATCH_FAILED. */
enum batch_result batch_fail(const struct batch_job *job, const char *action, const char *why);
/* Says why the last request of the job's client did not do. */
enum batch_result batch_explain(const struct batch_job *job, enum status st, const char *action,
                                const struct key *key);
/* For an object that has the wanted content according to the index. Returns BATCH_SAME if the
 * master knows of a readable replica, and BATCH_DONE if the object has to be stored again. */
enum batch_result batch_check_readable(const struct batch_job *job, const struct key *key);
/* What has come of a PUT that did not get its 201. Where the key exists with this MD5, of an
 * earlier run or a try whose answer was lost, that is BATCH_SAME, unless it has no readable
 * replica. */
enum batch_result batch_not_stored(const struct batch_job *job, enum status st,
                                   const struct key *key, const char *md5);
/* The job's key as a line of standard output. */
void batch_print(const struct batch_job *job);

#endif
