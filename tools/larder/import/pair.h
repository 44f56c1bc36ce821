/*
 * Changes larder's object, the copy, so that it equals the source's, the original. object.c decides
 * that for current objects, and key_history.c for versions.
 *
 * A *step* returns NULL on success, and otherwise the remote that has failed.
 */
#pragma once

#include "tools/larder/import/description.h"
#include "tools/larder/import/expiry.h"
#include "tools/larder/import/journal.h"
#include "tools/larder/import/transfer.h"

enum relation {
    NOT_AT_SOURCE,
    UP_TO_DATE,
    OUTDATED, /* The copy is missing, or only the original has changed. */
    EXPIRED,  /* The rules of both stores expire the original, and larder has done so already. */
    CHANGED_IN_LARDER,
    DELETED_IN_LARDER /* In a bucket with versioning, an older copy may have become current. */
};

struct pair {
    /* The caller of pair_persist() sets these. */
    const struct import_page_entry *entry;
    const char *version;      /* The original's ID, or NULL for the current object. */
    const char *copy_version; /* The same for the copy. */
    const char *place;        /* The line of IMPORT_AFTER_HEADER for an upload, or NULL. */
    bool is_old;              /* The original is not the source's current object. */
    void *context;

    struct transfer_order order;
    bool is_retry;
    struct description original, copy;
    enum relation relation; /* Only object.c uses this and the next one. */
    bool is_refused;        /* larder cannot encrypt the original, which therefore stays behind. */
    uint64_t digest;        /* The original's digest in the journal. */
    enum arrival arrival;   /* Whether an earlier import has brought the original. */
    enum expiry_verdict expiry;
    const struct lifecycle_rule *rule; /* The rule of larder that expires the original. */
};

typedef struct remote *pair_step(struct import_job *job, struct pair *pair);

/* Runs `step` on a copy of `model`, and retries it after a lost race or a temporary failure. A step
 * must therefore examine both objects again, because a failed request may have taken effect.
 * Returns false after it has reported a final failure, or if the import is stopping. */
bool pair_persist(struct import_job *job, const struct pair *model, pair_step *step,
                  const char *action);

/* This step fills in `original`, `expiry` and `rule`. With `wants_bytes`, it also fetches a small
 * object, so that copying it takes only one GET and one PUT. */
struct remote *pair_describe_original(struct import_job *job, struct pair *pair, bool wants_bytes);
/* This step fills in `copy`. */
struct remote *pair_describe_copy(struct import_job *job, struct pair *pair);

/* Appends the headers that make a request fail if the copy has changed or appeared since it was
 * examined, and returns the whole text. */
const char *pair_add_conditions(struct buf *lines, const struct pair *pair);

/* Returns whether the original is encrypted, and larder would refuse it for that reason. */
[[nodiscard]] bool pair_is_unencryptable(const struct import_job *job, const struct pair *pair);
/* This step uploads the original, and counts it. It sets the ETag and the ID of `copy` to those of
 * the new object. */
struct remote *pair_store(struct import_job *job, struct pair *pair);
/* This step gives an outdated copy the original's tags and lock, and counts it. It sets
 * *needs_upload instead if more than those differ. */
struct remote *pair_update_in_place(struct import_job *job, struct pair *pair, bool *needs_upload);

/* Cancels the announcement in job->announced, if there is one. */
void pair_withdraw_announcement(struct import_job *job);
/* Ends the whole import, because larder's lifecycle rule would expire the original too early. */
void pair_stop_for_rule(struct import_job *job, const struct pair *pair);
