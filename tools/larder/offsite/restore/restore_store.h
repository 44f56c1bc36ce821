/*
 * The part of a restore that brings back the store's own settings and its access keys, from the
 * newest night of the former store. It acts as the user, and not with the restore's token, which
 * lacks the permission `keys`. It applies only what the former root password has authenticated.
 */
#pragma once

#include "tools/larder/offsite/restore/store_keys.h"
#include "tools/larder/offsite/restore/store_settings.h"

struct chosen_state;
struct source;
struct offsite_options;
struct offsite_store;

enum store_return {
    RETURN_NOTHING, /* The restore does not concern them, or the copy lacks them. */
    RETURN_BLOCKED, /* The user may expect them, but they cannot return. */
    RETURN_PLANNED  /* The user must confirm the plan. */
};

/* The caller sets the members before `state`, and zeroes the rest. */
struct restore_store {
    const struct offsite_options *options;
    const struct offsite_store *store;
    const char *path;        /* What is restored, or "" for everything. */
    bool lacks_former_store; /* See struct source. */

    enum store_return state;
    const char *obstacle; /* Why the return is blocked. */
    bool has_failed;      /* A planned setting was not applied. */
    bool merges_ring;     /* The store gets the keys of the copy's encrypted objects. */

    struct client *admin;
    struct buf dir; /* The text of `settings.dir`. */
    struct store_keys keys;
    struct store_settings settings;
};

/* Prints this part of the plan, and may ask for the password. Returns false, after printing why, if
 * the copy cannot be read. */
[[nodiscard]] bool restore_store_plan(struct restore_store *restore, struct chosen_state *chosen);
/* Continues the plan with the keys that the selected objects need. It may ask for the password. */
void restore_store_plan_ring(struct restore_store *restore, struct source *source);
/* Merges the key ring, and applies the settings that must precede the buckets. A failure does not
 * stop the restore. */
void restore_store_begin(struct restore_store *restore);
/* Applies the other settings, and then imports the access keys. Call it once all buckets have their
 * policies. Returns false, after saying what to do, unless all that the user expects is back. */
[[nodiscard]] bool restore_store_finish(struct restore_store *restore, bool has_tags);
void restore_store_free(struct restore_store *restore);
