/*
 * Lists, creates and removes buckets through /admin/buckets, with S3's permissions.
 *
 * These functions print nothing. On failure, they return false and set `why` in the form that
 * client_why() uses. client_status() is then that of the failed request.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tools/larder/api/buckets/settings.h"

/* A figure that has not been counted yet, or that the access key may not see. */
#define BUCKET_NO_FIGURE UINT64_MAX

#define BUCKETS_UNEXAMINED                                                                         \
    "A bucket that is not public by its settings may have objects with public ACLs. They were "    \
    "not all examined, because they are too many, or because this access key may not read them."

/* The reasons why a bucket is public, as bits. */
enum bucket_public {
    PUBLIC_BY_POLICY = 1,
    PUBLIC_BY_ACL = 2,
    PUBLIC_BY_ANONYMOUS = 4,        /* The account "anonymous" covers the whole bucket. */
    PUBLIC_BY_ANONYMOUS_PREFIX = 8, /* It covers only some of the bucket's keys. */
    PUBLIC_BY_OPEN_STORE = 16,      /* The store has no access keys. */
    PUBLIC_BY_ADDRESSES = 32,       /* The policy admits everyone from certain addresses. */
    PUBLIC_BY_OBJECT_ACL = 64       /* Only buckets_examine_objects() finds this reason. */
};

enum { BUCKET_PUBLIC_REASONS = 7 };

extern const struct bucket_public_reason {
    enum bucket_public bit;
    const char *name, *title; /* For JSON, and for people. */
} bucket_public_reasons[BUCKET_PUBLIC_REASONS];

struct bucket_summary {
    char name[KEY_BUCKET_MAX + 1];
    /* The bytes are those of one replica. Each of these five may be BUCKET_NO_FIGURE. */
    uint64_t objects, bytes, version_bytes, upload_bytes;
    uint64_t quota;                    /* 0 if there is none. */
    bool has_unsized;                  /* The bytes leave out objects of unknown size. */
    enum bucket_versioning versioning; /* May be BUCKET_UNKNOWN. */
    bool is_public_known;
    unsigned public_by; /* Bits of enum bucket_public, or 0 if no reason is known. */
    /* The bucket's settings are private, but the ACL of an object may be public. */
    bool has_unexamined_objects;
    bool public_writes; /* Anyone may also change something. */
};

struct bucket_list {
    struct bucket_summary *items; /* Sorted by name. */
    size_t count;
    bool is_counted; /* The store has totals. */
    bool is_current; /* Nothing has changed since they were counted, `age_seconds` ago. */
    uint64_t age_seconds;
};

/* Lists the buckets that the access key may see, or only the bucket `name` if that is not NULL.
 * The caller must call buckets_free() even after a failure. */
[[nodiscard]] bool buckets_summarize(struct client *client, const char *name,
                                     struct bucket_list *list, struct buf *why);
/* Looks for public objects in the buckets with `has_unexamined_objects`. The effort is limited, so
 * that member stays set for a large bucket, and also if the access key may not read the ACLs. */
void buckets_examine_objects(struct client *client, struct bucket_list *list);
void buckets_free(struct bucket_list *list);

/* Returns "on", "off" or "suspended", or NULL if the state is not known. */
const char *buckets_versioning_name(enum bucket_versioning state);
/* Appends "no", "?", "not by its settings", or a text such as "yes, writable (policy; ACL)". */
void buckets_add_public(struct buf *out, const struct bucket_summary *bucket);
/* Appends sentences that say why figures are missing or outdated, or nothing if none are. */
void buckets_add_caveat(struct buf *out, const struct bucket_list *list);

/* Sets *exists. */
[[nodiscard]] bool buckets_exists(struct client *client, const char *name, bool *exists,
                                  struct buf *why);
/* Creates a bucket. As in S3, this also succeeds if the bucket exists. */
[[nodiscard]] bool buckets_make(struct client *client, const char *name, struct buf *why);
/* Lets the store serve a bucket whose settings are lost, without any settings. */
[[nodiscard]] bool buckets_give_up_settings(struct client *client, const char *name,
                                            struct buf *why);
/* Removes an empty bucket with its settings, and aborts its multipart uploads. */
[[nodiscard]] bool buckets_remove(struct client *client, const char *name, struct buf *why);
