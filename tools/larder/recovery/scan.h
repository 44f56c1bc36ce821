/*
 * A scan: everything that a walk found on the volumes, in a scratch LevelDB, so that afterwards all
 * that belongs to one key can be read together, in the order of keys. Never synced: it is thrown
 * away at the end, and begun anew after an interruption; so a value is a struct scan_file as it
 * stands in memory. Its format (numbers big-endian):
 *
 *   file, tombstone, quarantine   KEY 00 'f'|'t'|'q' GENERATION(8) PLACE(4) NAMING(1) -> scan_file
 *   suspect                       00 's' KEY                                          -> (empty)
 *
 * Keys begin with '/' and have no NUL, so the entries of a key stand together, keys in their own
 * order, and suspects before all of them. Any thread may add.
 */
#ifndef LARDER_TOOLS_SCAN_H
#define LARDER_TOOLS_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/md5.h"
#include "common/base/status.h"
#include "common/format/key.h"
#include "common/format/name.h"

struct place;
struct scan;
struct scan_reader;

enum scan_kind {
    SCAN_FILE = 'f',
    SCAN_TOMBSTONE = 't',  /* versions up to its generation are deleted */
    SCAN_QUARANTINED = 'q' /* a value that its volume has laid aside as damaged */
};

/* What a volume has of a key; of tombstones and what is in quarantine only the first three. */
struct scan_file {
    const char *place; /* its name; whoever gave it owns it */
    size_t volume;     /* that it is on, by its position in the inventory */
    uint64_t generation;
    uint64_t size;
    uint64_t expected; /* what its attribute says of its size; valid where has_expected */
    uint64_t created;  /* unix milliseconds; 0: not known */
    enum naming naming;
    bool has_expected;
    bool unlinked;
    char md5[MD5_HEX + 1]; /* what its attribute says; "": none */
};

/* Returns whether two files have the same size and the same recorded MD5. */
static inline bool scan_files_match(const struct scan_file *a, const struct scan_file *b)
{
    return a->size == b->size && strcmp(a->md5, b->md5) == 0;
}

struct scan_list {
    struct scan_file *items;
    size_t count, capacity;
};

/* All that was found of one key, each list by generation, then place. Zero it to make an empty one.
 * What is in quarantine counts for nothing but that its key must not be dropped silently. */
struct scan_group {
    struct key key;
    struct scan_list files, tombstones, quarantined;
};

/* Keeps the memory, for the next key. */
void scan_group_clear(struct scan_group *group);
void scan_group_free(struct scan_group *group);
enum status scan_list_add(struct scan_list *list, const struct scan_file *file) MUST_CHECK;

/* Makes an empty scan in the directory `path`; what an interrupted run left there is removed first.
 * `places` are those that files will be on, and must outlive it. Where it fails, it has said why
 * (ST_LOCKED: another run is at work on it). */
enum status scan_open(struct scan **created, const char *path, const struct place *places,
                      size_t count) MUST_CHECK;
/* The same in a new directory below `dir` (NULL: TMPDIR, or /tmp). */
enum status scan_open_temporary(struct scan **created, const char *dir, const struct place *places,
                                size_t count) MUST_CHECK;
/* Closes it and removes its directory; after all readers have been freed. NULL is fine. */
void scan_discard(struct scan *scan);

/* Adds what was found at a place, by the place's number. Kept in memory until there is a batch of
 * it, or scan_flush(). A failure was said, and ends the run. */
enum status scan_add(struct scan *scan, enum scan_kind kind, const struct key *key, uint32_t place,
                     const struct scan_file *file) MUST_CHECK;
enum status scan_add_suspect(struct scan *scan, const struct key *key) MUST_CHECK;
enum status scan_flush(struct scan *scan) MUST_CHECK;

/* Reads what was flushed before the reader was made. One thread's. */
struct scan_reader *scan_reader_new(const struct scan *scan) MUST_CHECK;
void scan_reader_free(struct scan_reader *reader);

/* The next key and all that was found of it. ST_NOT_FOUND at the end; for all else but ST_OK these
 * three have said why. */
enum status scan_next(struct scan_reader *reader, struct scan_group *group) MUST_CHECK;
/* What was found of just this key; maybe nothing, which is no error. */
enum status scan_lookup(struct scan_reader *reader, const struct key *key,
                        struct scan_group *group) MUST_CHECK;
/* The next suspect. ST_NOT_FOUND at the end. Do not mix with scan_next() on one reader. */
enum status scan_next_suspect(struct scan_reader *reader, struct key *key) MUST_CHECK;

#endif
