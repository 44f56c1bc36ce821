/* Changes the settings of a bucket (buckets/settings.h) on all masters and shards. */
#pragma once

#include "common/base/status.h"
#include "master/buckets/settings.h"

struct worker;

/* A shard sends a change to the shard that stores the settings with a PUT of ROUTE_SETTINGS. The
 * body has the stored form (buckets/value.h) of the change's `text`.
 *
 * The body of a conditional change has this member too, and its "number" is `if_number`. A shard
 * that does not know the member refuses the change. */
#define SETTINGS_CONDITIONAL "conditional"
/* The error code of a conditional change that finds another number. */
#define SETTINGS_OVERTAKEN "PreconditionFailed"
/* How often a request may be overtaken, and what it is told after that. */
enum { SETTINGS_ATTEMPTS_MAX = 100 };
#define SETTINGS_CONTESTED "Other requests keep changing the bucket's settings. Try again later"

/* One atomic change of any number of a bucket's settings.
 *
 * A change without effect usually stores nothing. It still advances the number if it is
 * conditional and has no document, or if it removes the policy or all settings of a bucket whose
 * number is not 0. That stops a conditional change in progress from opening the bucket. A failure
 * to advance the number is ignored, so that deletes still work on a full store. */
struct settings_change {
    /* The new document of each setting. NULL leaves the setting as it is, and "" removes it. */
    const char *text[SETTING_COUNT];
    bool clear;    /* All settings are removed first. */
    unsigned hops; /* The number of shards that have passed the change on. */
    /* A conditional change is refused unless the settings still have the number `if_number`.
     * A change that sets or removes SETTING_DELETING is always refused unless the bucket's
     * deletion mark is `if_number`, and does not set `is_conditional`. */
    bool is_conditional;
    uint64_t if_number;
};

/* Copies a change with its strings. The caller frees the copy. */
void settings_change_copy(struct settings_change *to, const struct settings_change *from);
void settings_change_free(struct settings_change *copy);
/* Returns true if the change stores any document. */
bool settings_change_stores(const struct settings_change *change);

/* Returns true if the change would leave these settings as they are. */
bool settings_change_is_void(const struct settings_change *change,
                             const struct bucket_settings *settings);

/* ST_OK means that the change is durable and in force on every shard. If a kind's `parse` or
 * `check` has refused it, the status is ST_BAD_REQUEST. `error` is never NULL, and is valid only
 * during the call. Its code is empty unless the change was refused, and its text may be empty. */
typedef void settings_changed(void *arg, enum status st, const struct setting_error *error);

/* Applies a change to the named bucket, and calls `done` once. The arguments are copied. This
 * master must be its shard's leader. */
void settings_change(struct worker *worker, const char *request_id, const char *bucket,
                     const struct settings_change *change, settings_changed *done, void *arg);
/* Calls settings_change() to replace the deletion mark `from` with `to`. Either may be
 * DELETION_MARK_NONE (buckets/deletion_mark.h). */
void settings_replace_mark(struct worker *worker, const char *request_id, const char *bucket,
                           uint64_t from, uint64_t to, settings_changed *done, void *arg);
