/*
 * A scan stores everything that a walk (walk.h) found on the volumes, so that it can be read back
 * grouped by key and in key order. It also stores suspects, which are the keys that `larder verify`
 * must check a second time. Any thread may add entries.
 *
 * Files are grouped under the home key of their version (history.h). An object's key comes first,
 * and is followed by its history keys, from newest to oldest.
 *
 * The scan is a scratch LevelDB database. It is never synced or reused by another run, so its
 * values are simply the bytes of a struct scan_file, without an unused manifest, followed by any
 * headers. The entries have the following format, with big-endian numbers:
 *
 *   file, tombstone, quarantine   GROUP 'f'|'t'|'q' GENERATION(8) PLACE(4) NAMING(1) LABEL(3)
 *                                                                           -> scan_file
 *   record                        GROUP 'r' ROUND(8) 0(4) IS_NULL_KEY(1) 0(3)
 *                                                                           -> VALUE 00 WORK
 *   suspect                       00 's' KEY                                -> (empty)
 *
 * GROUP is "KEY 00", or for a history key "KEY 00 ff TAIL" with the object's key. Keys start with
 * '/' and contain no NUL. The entries of one group are therefore adjacent, and suspects sort before
 * all other entries.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/hashes/md5.h"
#include "common/base/status.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/name.h"
#include "common/format/objects/record.h"
#include "common/format/objects/stored_headers.h"
#include "tools/larder/recovery/label_set.h"

struct location;
struct scan;
struct scan_reader;

enum scan_kind {
    SCAN_FILE = 'f',
    SCAN_TOMBSTONE = 't',  /* A record that all versions up to a generation are deleted. */
    SCAN_QUARANTINED = 'q' /* A corrupt replica that its volume server has quarantined. */
};

enum { SCAN_HEADERS_MAX = STORED_HEADERS_MAX + sizeof "Content-Type: \n" + META_TYPE_MAX };

/* A file on a volume. Tombstones use only the first three members. A quarantined file has the
 * size that it had when it was intact, and a quarantined sidecar has in `modified` the time at
 * which it was found corrupt. */
struct scan_file {
    const char *location; /* The name of the file's location. The struct does not own it. */
    size_t volume;        /* The position of the file's volume in the inventory. */
    uint64_t generation;
    uint64_t size;
    uint64_t expected; /* The size according to the file's attribute, if `has_expected` is set. */
    uint64_t created;  /* The creation time in Unix milliseconds, or 0 if it is not known. */
    uint64_t modified; /* The modification time, which is the object's time, or 0. */
    /* The Content-Type and the stored headers as lines, or NULL if the volume did not report them.
     * The struct does not own them, and the files of a group never have them. */
    const char *headers;
    uint64_t etag; /* In a group, the beginning of a multipart object's S3 ETag, or else 0. */
    enum naming naming;
    struct label label;
    /* A fragment has neither of these if it has lost its attributes. */
    bool has_manifest, is_unsealed;
    bool has_expected;
    bool unlinked;
    /* Whether the file is in quarantine, and its version is known not to have been deleted. It
     * is never set for sidecars and settings, which have their own rule in resolve.h. */
    bool is_needed;
    bool is_in_old_quarantine; /* Only old_disk.c lists such a file among the replicas. */
    bool is_empty_object; /* Set by resolve() if the file lacks attributes but is rightly empty. */
    bool bad_headers, lost_label, unreadable, is_draft; /* See struct listing_item. */
    char md5[MD5_HEX + 1];    /* The MD5 according to the file's attribute, or "". */
    struct manifest manifest; /* It is valid only if `has_manifest` is set, and must come last. */
};

static inline struct object_file scan_object_file(const struct scan_file *file)
{
    return (struct object_file){file->location, file->label};
}

/* Returns the MD5 of the file's object, or "" if the file does not show it. */
static inline const char *scan_object_md5(const struct scan_file *file)
{
    if (!label_is_fragment(file->label))
        return file->md5;
    return file->has_manifest ? file->manifest.md5 : "";
}

/* Returns the size of the object of a replica or a sealed fragment. */
static inline uint64_t scan_object_size(const struct scan_file *file)
{
    return file->has_manifest ? file->manifest.size : file->size;
}

enum etag_comparison { ETAGS_UNKNOWN, ETAGS_EQUAL, ETAGS_DIFFERENT };

/* Compares the ETags of two files' objects. The result is unknown unless both files record one. */
static inline enum etag_comparison scan_compare_etags(const struct scan_file *a,
                                                      const struct scan_file *b)
{
    if (!a->etag || !b->etag)
        return ETAGS_UNKNOWN;
    return a->etag == b->etag ? ETAGS_EQUAL : ETAGS_DIFFERENT;
}

/* Returns whether the objects of two replicas or sealed fragments have the same size and the same
 * recorded MD5. Without an MD5, their ETags must not differ either. */
static inline bool scan_files_match(const struct scan_file *a, const struct scan_file *b)
{
    if (!scan_object_md5(a)[0] && scan_compare_etags(a, b) == ETAGS_DIFFERENT)
        return false;
    return scan_object_size(a) == scan_object_size(b) &&
           strcmp(scan_object_md5(a), scan_object_md5(b)) == 0;
}

struct scan_list {
    struct scan_file *items;
    size_t count, capacity;
};

/* Everything that was found for one key. Each list is sorted by generation, and then by location. A
 * zeroed struct is empty. Quarantined files are not replicas; they are listed only so that their
 * key is not dropped silently. */
struct scan_group {
    struct key key;
    struct scan_list files, tombstones, quarantined;
    /* The records that scan_add_record() stored for the key, and for the key of its null version.
     * They are absent if there are none. */
    struct record record, null_record;
    /* All labels of the codes that the scan found for any key. They are the best guess at the
     * fragments that this key may have on a disk that was not scanned. */
    struct label_set store_labels;
};

/* Empties a group, but keeps its memory for the next key. */
void scan_group_clear(struct scan_group *group);
void scan_group_free(struct scan_group *group);
void scan_list_add(struct scan_list *list, const struct scan_file *file);

/* Creates an empty scan in the directory `path`, after removing any scan that an interrupted run
 * left there. `locations` lists the locations of all files, and must outlive the scan. Prints an
 * error on failure. Returns ST_LOCKED if another command is using the directory. */
[[nodiscard]] enum status scan_open(struct scan **created, const char *path,
                                    const struct location *locations, size_t count);
/* Like scan_open(), but uses a new subdirectory of `dir`. If `dir` is NULL, it uses TMPDIR or
 * /tmp. */
[[nodiscard]] enum status scan_open_temporary(struct scan **created, const char *dir,
                                              const struct location *locations, size_t count);
/* Closes the scan, which may be NULL, and removes its directory. Free all readers first. */
void scan_discard(struct scan *scan);

/* Returns the key of a file's group, which is either the object's key or is written to `space`. */
const struct key *scan_home_key(struct key *space, const struct key *key, uint64_t generation,
                                enum naming naming);

/* These functions add entries. `location` is a position in the `locations` that were passed to
 * scan_open(). Entries are buffered until a batch is full or scan_flush() is called. On failure, an
 * error is printed and the scan must not be used further. */
[[nodiscard]] enum status scan_add(struct scan *scan, enum scan_kind kind, const struct key *key,
                                   uint32_t location, const struct scan_file *file);
[[nodiscard]] enum status scan_add_suspect(struct scan *scan, const struct key *key);
[[nodiscard]] enum status scan_add_record(struct scan *scan, const struct key *key,
                                          const struct record *record);
[[nodiscard]] enum status scan_flush(struct scan *scan);
/* Returns whether a file was added whose name minikeyvalue never writes. */
[[nodiscard]] bool scan_has_larder_names(const struct scan *scan);
/* Hides all records that have been added so far. No reader may exist during the call. */
void scan_forget_records(struct scan *scan);

/* Creates a reader for use by one thread. The reader sees only the entries that have already been
 * flushed. */
[[nodiscard]] struct scan_reader *scan_reader_new(const struct scan *scan);
void scan_reader_free(struct scan_reader *reader);

/* Reads the group of the next key. Returns ST_NOT_FOUND at the end. This function and the next
 * three print an error for any other failure. */
[[nodiscard]] enum status scan_next(struct scan_reader *reader, struct scan_group *group);
/* Reads the group of one key. The group is empty if the scan does not have the key. */
[[nodiscard]] enum status scan_lookup(struct scan_reader *reader, const struct key *key,
                                      struct scan_group *group);
/* Calls `visit` for each file that `record` lists, with its headers. If there is none, it visits
 * the listed files that are in quarantine. `key` is the key under which the index keeps the
 * record. */
[[nodiscard]] enum status scan_each_replica(struct scan_reader *reader, const struct key *key,
                                            const struct record *record,
                                            void (*visit)(void *arg, const struct scan_file *file),
                                            void *arg);
/* Reads the next suspect. Returns ST_NOT_FOUND at the end. Do not use the same reader for
 * scan_next(). */
[[nodiscard]] enum status scan_next_suspect(struct scan_reader *reader, struct key *key);
