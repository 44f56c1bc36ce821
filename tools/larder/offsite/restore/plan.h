/*
 * The *plan* of a restore into a store. plan.c compares the copy with the store before anything is
 * changed, and plan_review.c shows and judges the result. A function that returns false has printed
 * why.
 */
#pragma once

#include "tools/larder/offsite/restore/key_plan.h"
#include "tools/larder/offsite/restore/source.h"
#include "tools/larder/offsite/restore/uploader.h"
#include "tools/larder/offsite/store.h"

/* See common/access/accounts/restore_key.h for closed buckets. */
enum bucket_course {
    COURSE_OPEN,       /* The bucket stays open, and keeps its settings. */
    COURSE_MISSING,    /* The restore creates it closed. */
    COURSE_UNFINISHED, /* An earlier restore has closed it. */
    COURSE_EMPTY       /* The restore closes it, as an administrator. */
};

struct bucket_figures {
    uint64_t keys;                /* The selected keys of which something can return. */
    uint64_t absent, bytes;       /* The current objects to add, and the size of all uploads. */
    uint64_t existing;            /* The keys that the store has. */
    uint64_t history;             /* The old versions and delete markers to add. */
    uint64_t lost_history;        /* The old versions that neither return nor are in the store. */
    uint64_t with_acl, with_lock; /* The versions to add that have these. */
};

struct restored_bucket {
    char name[KEY_BUCKET_MAX + 1]; /* It is "" for the objects outside buckets. */
    const struct json *saved;      /* It is NULL if the copy has no settings for the bucket. */
    struct json *present;          /* It is NULL if the bucket is missing. */
    enum bucket_course course;
    bool lacks_tags; /* Some of its objects return without the tags that they may have had. */
    bool is_listed;  /* The copy has keys in it, which the plan has compared with the store. */
    bool is_refused; /* The review has left it out, but the other buckets return. */
    struct bucket_figures figures;
    uint64_t forfeited; /* The keys outside PATH that need the bucket to be closed. */

    struct lifecycle *saved_rules, *present_rules; /* Each may be NULL. */
    atomic_bool has_failed;                        /* A closed bucket must then stay closed. */
    atomic_bool awaits_files; /* It has failed for files that another disk may have. */
    atomic_bool awaits_key;   /* It has failed for objects whose key the store lacks. */
    bool has_ended;
};

/* The caller sets the first two members, and zeroes the rest. */
struct plan {
    struct source *source;
    struct offsite_store *store;

    struct json *saved; /* The settings of all buckets in the copy, or NULL. */
    struct restored_bucket outside;
    struct restored_bucket **buckets;
    size_t count, capacity;
    struct key_plan *keys; /* There is one for each key of source_next(). */
    size_t key_count, key_capacity;
    bool has_refused_bucket;
    struct uploader examiner; /* A dry run compares headers through it. */
};

/* --- plan.c --- */

/* In a dry run, this also names the keys in which the store differs from the copy. */
[[nodiscard]] bool plan_make(struct plan *plan);
void plan_free(struct plan *plan);

/* Returns the bucket of a key that the plan has seen. `last` is an earlier result, or NULL. */
struct restored_bucket *plan_bucket_of(struct plan *plan, const struct key *key,
                                       struct restored_bucket *last);
/* Copies the key's first component. Returns false unless a restore can create that bucket. */
[[nodiscard]] bool plan_name_bucket(const char *key, char name[KEY_BUCKET_MAX + 1]);
/* Returns whether S3 can address the key in such a bucket. */
[[nodiscard]] bool plan_uses_s3(const struct key *key);
/* The native API treats every bucket as open. */
enum bucket_mode plan_mode_of(const struct restored_bucket *bucket, const struct key *key);
/* Returns whether there is anything to restore. A bucket without objects counts if all of it is
 * selected, and it has saved settings or is unfinished. */
[[nodiscard]] bool plan_includes(const struct plan *plan, const struct restored_bucket *bucket);

/* --- plan_review.c --- */

enum plan_verdict { PLAN_HARMLESS, PLAN_NEEDS_CONSENT, PLAN_REFUSED };

/* Prints the plan, and whatever speaks against it. */
[[nodiscard]] enum plan_verdict plan_review(struct plan *plan);
[[nodiscard]] bool plan_is_for_other_store(const struct plan *plan);
