/*
 * The catalog is a sorted listing of objects with their sizes, times and ETags. It is read one page
 * at a time, and covers all shards. The S3 listings and the native ?list&sizes are built on it.
 *
 * If a delimiter is given, keys that contain it after the prefix are grouped into folders, which S3
 * calls common prefixes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/access/checksum.h"
#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/format/objects/meta.h"
#include "master/objects/parallel.h"
#include "master/shards/pager.h"

enum catalog_kind {
    CATALOG_OBJECT,
    CATALOG_FOLDER, /* A folder, which represents all keys that begin with its name. */
    /* A key without metadata. This occurs if `names_only` is set, if the object was deleted while
     * the page was being read, or if the key is an invalid one from minikeyvalue. */
    CATALOG_NAME
};

struct catalog_entry {
    enum catalog_kind kind;
    const char *key; /* The NUL-terminated key or folder name. */
    size_t len;
    uint64_t size, time_ms;
    uint64_t kept_ms; /* The kept time of an imported object (modified_time.h), and otherwise 0. */
    uint64_t encrypted_size; /* The stored size of an encrypted object, and otherwise 0. */
    char md5[MD5_HEX + 1], etag[META_ETAG]; /* The MD5 is that of the stored bytes. */
    bool has_store_key;
    char plain_md5[MD5_HEX + 1];       /* With the store's key, the MD5 that clients see, or "". */
    enum checksum_algorithm algorithm; /* The algorithm of the S3 checksum, or CHECKSUM_NONE. */
    enum checksum_type checksum_type;
    bool is_readable; /* This is false unless the page has `checks_readable`. */
    /* The remaining members are set only in a listing of versions, and not for a folder. */
    bool latest; /* No version or delete marker of the key is newer. */
    bool marker; /* This is a delete marker. Its kind is CATALOG_OBJECT. */
    struct version_id version;
    uint64_t generation;
};

/* Returns the time that clients see. */
static inline uint64_t catalog_client_time_ms(const struct catalog_entry *entry)
{
    return entry->kept_ms ? entry->kept_ms : entry->time_ms;
}

/* A request for one page, and its result. The caller owns this struct, which must start as zero. */
struct catalog {
    /* The caller sets these members. */
    struct buf prefix;    /* The prefix of the keys to list. It begins with "/". */
    struct buf start;     /* The lowest key to list. Append a NUL to exclude that key itself. */
    struct buf delimiter; /* A folder's name ends with the first delimiter after the prefix. */
    /* The number of bytes at the end of each key to ignore when matching the prefix and the
     * delimiter. S3 uses this to ignore the upload ID when it lists multipart uploads. */
    size_t tail;
    size_t limit;    /* The maximum number of entries. */
    bool names_only; /* Omits sizes, times and ETags. */
    bool needs_md5;  /* Waits for the MD5s that are pending. */
    bool checksums;  /* Rows name the checksums. */
    bool internal;   /* Includes internal keys (KEY_INTERNAL). */
    bool local;      /* Lists only the keys of the local shard. */
    /* Finds out which objects are readable. A page of versions, or one that is merged from several
     * shards, ignores this. */
    bool checks_readable;
    /* Lists all versions and delete markers, and each key's newest first. `start` and `next` may
     * then be positions among a key's versions. `tail` and `internal` must not be set. */
    bool versions;
    /* These members hold the result. Entries are sorted bytewise. */
    struct catalog_entry *entries;
    size_t count;
    struct buf next; /* The start of the next page, or empty if this page is the last. */
    /* These members are private. */
    struct pager pager;
    struct parallel lookups;
    struct buf names; /* The keys of the entries, each followed by a NUL. */
    struct buf why;   /* The text that catalog_why() returns. */
    void (*done)(void *arg, enum status st);
    void *arg;
};

/* Reads a page, and calls `done` once. From then on, the struct may be used to read another
 * page. */
void catalog_start(struct catalog *page, struct worker *worker,
                   void (*done)(void *arg, enum status st), void *arg);
/* For a listing of versions whose `start` is a key, moves the start past those of the key's
 * versions that have at least this generation. 0 thus skips the key. */
void catalog_start_after(struct catalog *page, uint64_t generation);
/* Appends the page as rows, for another master to merge (merge.h). */
void catalog_add_rows(const struct catalog *page, struct buf *rows);
/* Frees the page's memory, and resets the struct to zero. */
void catalog_free(struct catalog *page);

/* Returns an explanation of the error that `done` received, or NULL if there is none. */
static inline const char *catalog_why(const struct catalog *page)
{
    return page->why.len ? page->why.data : NULL;
}
