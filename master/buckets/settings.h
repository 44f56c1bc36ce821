/*
 * The settings of a bucket, such as its CORS rules or its versioning state (larder-buckets(7)).
 *
 * Each setting is a text document. Every master has the settings of all buckets in memory, already
 * parsed. A struct bucket_settings never changes; a change replaces it with a new one. To change a
 * setting, see objects/settings_change.h.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/format/objects/key.h"

struct master;
struct xml;

enum setting {
    SETTING_VERSIONING,
    SETTING_TAGS,
    SETTING_CORS,
    SETTING_POLICY,
    SETTING_ACL,
    SETTING_OWNERSHIP,
    SETTING_PUBLIC_ACCESS,
    SETTING_OBJECT_LOCK,
    SETTING_LIFECYCLE,
    SETTING_QUOTA,
    SETTING_ENCRYPTION,
    SETTING_NOTIFICATION,
    SETTING_DELETING, /* Clients cannot see or set this one; see deletion_mark.h. */
    SETTING_ACCOUNTS, /* No bucket has this one; see encrypted_accounts.h. */
    SETTING_KEY_RING, /* Nor this one; see stored_key_ring.h. */
    SETTING_COUNT
};

enum versioning { VERSIONING_NEVER, VERSIONING_ENABLED, VERSIONING_SUSPENDED };

#define SETTINGS_UNKNOWN                                                                           \
    "this master has not loaded the bucket's settings yet. Try again; if the error persists, see " \
    "the master's log"

struct bucket_settings {
    /* The bucket may have settings that this master does not know, for example just after a
     * rebuild. A request that depends on them must fail with ST_LAGGING and SETTINGS_UNKNOWN, and a
     * background job must skip the bucket. */
    bool unknown;
    enum versioning versioning;
    /* Rises with every change of the bucket's settings. It is 0 if there never was one. */
    uint64_t number;
    char *text[SETTING_COUNT];   /* Each setting's document, or NULL if it is not configured. */
    void *parsed[SETTING_COUNT]; /* What each setting's `parse` made of the document, or NULL. */
    char bucket[KEY_BUCKET_MAX + 1]; /* The bucket's name, or "" if `number` is 0. */
    /* The remaining members are private to master/buckets. */
    atomic_uint references; /* 0 for a static struct. */
    char *copy;             /* The value of the entry in the index, or NULL if there is none. */
    uint64_t digest;        /* This entry's part of the digest in struct bucket_list. */
    bool outdated;          /* The copy does not match the stored object. */
};

/* --- Looking up settings (lookup.c) --- */

/* Returns the settings of the bucket in `path`, which is "/BUCKET/" or a client's key. The result
 * is never NULL: without a bucket or without settings, nothing in it is configured. The lookup
 * neither locks nor allocates. It must run on an event loop, and the result is valid until the
 * loop's current callback returns. */
const struct bucket_settings *bucket_settings_of(const struct master *master, const char *path,
                                                 size_t len);
/* Works like bucket_settings_of(), but takes a name, which may be that of encrypted_accounts.h. */
const struct bucket_settings *bucket_settings_named(const struct master *master, const char *name,
                                                    size_t len);
/* Returns the first bucket, in the order of names, that comes after the name `after` and has ever
 * had settings. Returns NULL if there is none. Start with "". The rules of bucket_settings_of()
 * apply. */
const struct bucket_settings *bucket_settings_next(const struct master *master, const char *after);
/* Returns true if the settings of any bucket may be unknown, including those of buckets that
 * bucket_settings_next() does not return. It must run on an event loop. */
bool bucket_settings_incomplete(const struct master *master);
/* Returns false while the index is marked as restored (index_restored()). The settings may then
 * have been changed since, so they may deny access but must not grant any. */
bool bucket_settings_trusted(const struct master *master);

/* Returns true if the setting keeps a bucket visible that has neither a marker nor a key
 * (s3/buckets/leftovers.h). */
bool setting_keeps_bucket(enum setting setting);
/* Returns true if such a setting is configured. */
bool bucket_settings_keep_bucket(const struct bucket_settings *settings);

/* Keeps settings valid until bucket_settings_release(), for use in a later callback or on another
 * thread. Returns its argument. */
const struct bucket_settings *bucket_settings_hold(const struct bucket_settings *settings);
/* May be called on any thread. Accepts NULL. */
void bucket_settings_release(const struct bucket_settings *settings);

/* --- The kinds of setting (kinds.c) --- */

/* Explains why a setting is refused. */
struct setting_error {
    char code[48]; /* S3's error code, such as "MalformedXML". */
    char why[320];
};
/* Fills in `error`, and returns false. */
bool setting_refuse(struct setting_error *error, const char *code, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Parses an XML document whose root must be called `name`. Returns NULL, and fills in `error`, if
 * that fails. */
[[nodiscard]] struct xml *setting_parse_xml(const char *name, const char *text, size_t len,
                                            struct setting_error *error);

/* The functions of a kind may run on any thread, and may depend only on their arguments. */
struct setting_kind {
    /* Validates a document for the named bucket, and may set *parsed. `text` is UTF-8, and ends
     * with a NUL after `len` bytes. Stored documents are parsed with this function too, so it must
     * keep accepting whatever it has once accepted. If it fails, *parsed is still freed. */
    bool (*parse)(const char *bucket, const char *text, size_t len, void **parsed,
                  struct setting_error *error);
    void (*free)(void *parsed); /* Is never called with NULL. May be NULL. */
    /* Checks the rules that involve other settings or the previous state. It is called for every
     * change of any setting of a bucket, except for DeleteBucket, while no other change can
     * interfere. May be NULL. */
    bool (*check)(const struct bucket_settings *before, const struct bucket_settings *after,
                  struct setting_error *error);
};

/* Returns a setting's name, which is both its S3 query parameter and its name in stored data. */
const char *setting_name(enum setting setting);
/* Returns the functions of a setting, or NULL if this release does not implement it. */
const struct setting_kind *setting_kind(enum setting setting);
