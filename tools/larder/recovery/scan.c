/*
 * Stores the entries of a scan in a scratch LevelDB database, and reads them back (scan.h).
 *
 * A store may have more files than fit in memory. The walk finds them in the order of their
 * directories, which are hashes of the keys, but the commands need them in key order. LevelDB does
 * that sorting on disk.
 *
 * Keys cannot contain a NUL, so the KEY part of an entry ends at the first NUL. The rest may
 * contain more NULs.
 */
#include "tools/larder/recovery/scan.h"

#include <endian.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/version.h"
#include "common/format/placement/placement.h"
#include "tools/larder/terminal/output.h"

enum {
    BATCH_ENTRIES = 1000, /* The number of entries in one write, which is a few hundred KiB. */
    /* The size of LevelDB's memtable. A large one leaves fewer tables to merge. */
    BUFFER_BYTES = 32 * 1024 * 1024,
    FILE_ID = 4 + 1 + sizeof(struct label), /* The size of PLACE, NAMING and LABEL. */
    TAIL = 1 + 8 + FILE_ID, /* The number of bytes that follow GROUP in an entry's key. */
    ENTRY_MAX = KEY_CAPACITY + 1 + TAIL,
    HISTORY = 0xff, /* The byte that precedes a history key's tail in GROUP. */
    RECORD = 'r'
};

/* The prefix of suspect entries. It sorts before all keys, which start with '/'. */
static const unsigned char suspect_prefix[2] = {0, 's'};

struct scan {
    struct ldb *db;
    char *path;
    const struct location *locations;
    size_t location_count;
    uint64_t round; /* Records of earlier rounds are ignored. */
    _Atomic bool has_larder_names;
    pthread_mutex_t lock;    /* Protects the members below. */
    struct label_set labels; /* It no longer changes after the walk, so readers need no lock. */
    struct ldb_batch *batch;
    size_t entries; /* The number of entries in `batch`. */
    bool failed;    /* Set after a write has failed, so that the error is printed only once. */
};

struct scan_reader {
    const struct scan *scan;
    struct ldb_iter *iter;
    bool started; /* Whether the iterator has been positioned. */
};

/* --- Groups --- */

void scan_group_clear(struct scan_group *group)
{
    group->files.count = group->tombstones.count = group->quarantined.count = 0;
    record_free(&group->record);
    record_free(&group->null_record);
}

void scan_group_free(struct scan_group *group)
{
    scan_group_clear(group);
    free(group->files.items);
    free(group->tombstones.items);
    free(group->quarantined.items);
    memset(group, 0, sizeof *group);
}

void scan_list_add(struct scan_list *list, const struct scan_file *file)
{
    list->items = grow_list(list->items, list->count, &list->capacity, sizeof *file);
    list->items[list->count++] = *file;
}

/* --- Creating and removing a scan --- */

/* Prints an error, frees `why`, which may be NULL, and returns `st`. */
static enum status report_error(const char *doing, const char *path, enum status st, char *why)
{
    if (st == ST_LOCKED)
        output_error("%s %s: another command is using it; wait for that to finish", doing, path);
    else
        output_error("%s %s: %s; check the free space and permissions", doing, path,
                     why ? why : status_text(st));
    free(why);
    return st;
}

/* Creates a scan in the directory `path`. It takes ownership of `path`, even on failure. */
static enum status create(struct scan **created, char *path, const struct location *locations,
                          size_t count)
{
    const struct ldb_options options = {
        .create = true, .exclusive = true, .buffer_bytes = BUFFER_BYTES};
    char *why = NULL;
    struct ldb *db = NULL;
    enum status st = ldb_open(&db, path, &options, &why);
    if (st) {
        st = report_error("could not create the scratch database", path, st, why);
        free(path);
        return st;
    }

    struct scan *scan = xmalloc(sizeof *scan);
    *scan = (struct scan){.db = db,
                          .path = path,
                          .locations = locations,
                          .location_count = count,
                          .batch = ldb_batch_new()};
    (void)pthread_mutex_init(&scan->lock, NULL);
    *created = scan;
    return ST_OK;
}

/* LevelDB's lock prevents ldb_destroy() from removing a database that another command is using. */
enum status scan_open(struct scan **created, const char *path, const struct location *locations,
                      size_t count)
{
    struct stat file_stat;
    *created = NULL;
    enum status st = ST_OK;
    if (stat(path, &file_stat) == 0)
        st = ldb_destroy(path);
    if (st)
        return report_error("could not remove the old scratch database", path, st, NULL);

    return create(created, xstrdup(path), locations, count);
}

/* The directory gets a random name, because other users can write to /tmp. */
enum status scan_open_temporary(struct scan **created, const char *dir,
                                const struct location *locations, size_t count)
{
    *created = NULL;
    if (!dir)
        dir = getenv("TMPDIR");
    if (!dir || !*dir)
        dir = "/tmp";

    char *path = xasprintf("%s/larder-verify-XXXXXX", dir);
    if (mkdtemp(path))
        return create(created, path, locations, count);

    output_error("could not create a scratch directory in %s: %s; choose another with --scratch",
                 dir, strerror(errno));
    free(path);
    return ST_IO;
}

void scan_discard(struct scan *scan)
{
    if (!scan)
        return;

    ldb_batch_free(scan->batch);
    ldb_close(scan->db);
    enum status st = ldb_destroy(scan->path);
    if (st)
        output_error("could not remove the scratch database %s (%s); remove it manually",
                     scan->path, status_text(st));

    (void)pthread_mutex_destroy(&scan->lock);
    free(scan->path);
    free(scan);
}

/* --- Writing --- */

/* Writes the batch. The caller must hold the lock. The batch is cleared even on failure, because a
 * failure ends the run. */
static enum status write_batch(struct scan *scan)
{
    char *why = NULL;
    bool reported = scan->failed;
    enum status st = ldb_write(scan->db, scan->batch, false, &why);
    ldb_batch_clear(scan->batch);
    scan->entries = 0;
    scan->failed = reported || st;

    if (st && !reported)
        return report_error("could not write to the scratch database", scan->path, st, why);
    free(why);
    return st;
}

static enum status put(struct scan *scan, const void *entry, size_t len, const void *value,
                       size_t value_len)
{
    SCOPED_LOCK(&scan->lock);
    ldb_batch_put(scan->batch, entry, len, value, value_len);
    scan->entries++;
    enum status st = ST_OK;
    if (scan->entries >= BATCH_ENTRIES)
        st = write_batch(scan);
    return st;
}

enum status scan_flush(struct scan *scan)
{
    SCOPED_LOCK(&scan->lock);
    return write_batch(scan);
}

/* Writes the GROUP of a key, and returns its length. The key of a null version belongs to the group
 * of its object. */
static size_t write_group(unsigned char entry[ENTRY_MAX], const struct key *key)
{
    struct version_parts parts;
    bool is_history = version_key_split(key->bytes, key->len, &parts);
    memcpy(entry, parts.key, parts.len);
    entry[parts.len] = 0;
    if (!is_history || parts.id.kind == VERSION_NULL)
        return parts.len + 1;

    entry[parts.len + 1] = HISTORY;
    memcpy(entry + parts.len + 2, key->bytes + key->len - VERSION_TAIL, VERSION_TAIL);
    return parts.len + 2 + VERSION_TAIL;
}

/* Writes an entry's key, and returns its length. Numbers are big-endian so that they sort
 * correctly. */
static size_t write_entry(unsigned char entry[ENTRY_MAX], const struct key *key, int kind,
                          uint64_t generation, uint32_t location, int naming, struct label label)
{
    size_t len = write_group(entry, key);
    generation = htobe64(generation);
    location = htobe32(location);

    entry[len] = (unsigned char)kind;
    memcpy(entry + len + 1, &generation, sizeof generation);
    memcpy(entry + len + 9, &location, sizeof location);
    entry[len + 13] = (unsigned char)naming;
    memcpy(entry + len + 14, &label, sizeof label);
    return len + TAIL;
}

/* Returns how many bytes of a struct scan_file are stored. The manifest is its last member. */
static size_t stored_size(bool has_manifest)
{
    return has_manifest ? sizeof(struct scan_file) : offsetof(struct scan_file, manifest);
}

const struct key *scan_home_key(struct key *space, const struct key *key, uint64_t generation,
                                enum naming naming)
{
    if (naming_is_null(naming) || version_key(space, key, version_id_of(generation, naming)))
        return key;
    return space;
}

/* Key, generation, location, naming and label determine a file's path, so different files always
 * get different entries. */
enum status scan_add(struct scan *scan, enum scan_kind kind, const struct key *key,
                     uint32_t location, const struct scan_file *file)
{
    unsigned char entry[ENTRY_MAX];
    struct key home;
    key = scan_home_key(&home, key, file->generation, file->naming);
    size_t len = write_entry(entry, key, (int)kind, file->generation, location, (int)file->naming,
                             file->label);

    char value[sizeof *file + SCAN_HEADERS_MAX + 1];
    size_t headers_size = file->headers ? strlen(file->headers) + 1 : 0;
    if (headers_size > SCAN_HEADERS_MAX + 1)
        return ST_INTERNAL;

    if (label_is_fragment(file->label)) {
        SCOPED_LOCK(&scan->lock);
        label_set_add_code(&scan->labels, file->label.code);
    }
    if (file->generation || label_is_fragment(file->label) || key_is_internal(key->bytes, key->len))
        scan->has_larder_names = true;

    size_t size = stored_size(file->has_manifest);
    memcpy(value, file, size);
    if (file->headers)
        memcpy(value + size, file->headers, headers_size);
    return put(scan, entry, len, value, size + headers_size);
}

bool scan_has_larder_names(const struct scan *scan)
{
    return scan->has_larder_names;
}

enum status scan_add_record(struct scan *scan, const struct key *key, const struct record *record)
{
    unsigned char entry[ENTRY_MAX];
    struct version_parts parts;
    SCOPED_BUF value = {};
    (void)version_key_split(key->bytes, key->len, &parts);

    /*
     * A record's entry has the round in place of the generation, and IS_NULL_KEY in place of
     * NAMING.
     */
    size_t len = write_entry(entry, key, RECORD, scan->round, 0, parts.id.kind == VERSION_NULL,
                             REPLICA_LABEL);

    (void)record_encode(record, key, &value);
    buf_addc(&value, 0);
    (void)record_encode_work(record, &value);
    return put(scan, entry, len, value.data, value.len);
}

void scan_forget_records(struct scan *scan)
{
    scan->round++;
}

enum status scan_add_suspect(struct scan *scan, const struct key *key)
{
    unsigned char entry[sizeof suspect_prefix + KEY_CAPACITY];
    memcpy(entry, suspect_prefix, sizeof suspect_prefix);
    memcpy(entry + sizeof suspect_prefix, key->bytes, key->len);
    return put(scan, entry, sizeof suspect_prefix + key->len, "", 0);
}

/* --- Reading --- */

struct scan_reader *scan_reader_new(const struct scan *scan)
{
    struct scan_reader *reader = xmalloc(sizeof *reader);
    *reader = (struct scan_reader){.scan = scan, .iter = ldb_iter_new(scan->db)};
    return reader;
}

void scan_reader_free(struct scan_reader *reader)
{
    if (reader)
        ldb_iter_free(reader->iter);
    free(reader);
}

/* Returns `st`, after printing an error unless it is ST_OK or ST_NOT_FOUND. */
static enum status check_read(enum status st)
{
    if (st && st != ST_NOT_FOUND)
        output_error("could not read the scratch database: %s; check the disk, and try again",
                     status_text(st));
    return st;
}

/* Returns the key of the entry at the iterator in `*entry`, or ST_NOT_FOUND after the last
 * entry. */
static enum status current_entry(const struct scan_reader *reader, const char **entry, size_t *len)
{
    if (ldb_iter_valid(reader->iter)) {
        *entry = ldb_iter_key(reader->iter, len);
        return ST_OK;
    }
    enum status st = ldb_iter_status(reader->iter);
    return st ? st : ST_NOT_FOUND;
}

/* Decodes the record at the iterator into `group`, unless it has been forgotten. */
static enum status read_record(const struct scan_reader *reader, const char *tail,
                               struct scan_group *group)
{
    size_t len;
    uint64_t round;
    const char *value = ldb_iter_value(reader->iter, &len);
    size_t value_len = strnlen(value, len);
    memcpy(&round, tail + 1, sizeof round);
    if (value_len == len)
        return ST_CORRUPT;
    if (be64toh(round) != reader->scan->round)
        return ST_OK;

    size_t work_len = len - value_len - 1;
    /* tail[13] is IS_NULL_KEY; see scan.h. */
    return record_decode(tail[13] ? &group->null_record : &group->record, value_len ? value : NULL,
                         value_len, work_len ? value + value_len + 1 : NULL, work_len);
}

/* Decodes the file at the iterator. Its headers are valid until the iterator moves. `tail` is the
 * part of the entry's key that follows GROUP. Returns ST_CORRUPT if the entry is malformed. */
static enum status read_file(const struct scan_reader *reader, const char *tail, size_t tail_len,
                             struct scan_file *file)
{
    size_t len;
    uint32_t location;
    const char *value = ldb_iter_value(reader->iter, &len);
    if (tail_len != TAIL || len < stored_size(false))
        return ST_CORRUPT;

    size_t size = stored_size(value[offsetof(struct scan_file, has_manifest)]);
    if (len < size || (len > size && value[len - 1]))
        return ST_CORRUPT;
    memcpy(file, value, size);
    file->headers = len > size ? value + size : NULL;

    memcpy(&location, tail + 9, sizeof location);
    location = be32toh(location);
    if (location >= reader->scan->location_count)
        return ST_CORRUPT;
    file->location = reader->scan->locations[location].name;
    file->volume = reader->scan->locations[location].volume;
    return ST_OK;
}

/* Returns the value of scan_file.etag. */
static uint64_t multipart_etag(const char *headers)
{
    size_t len = 0;
    uint64_t etag;
    const char *text = headers ? stored_headers_find(headers, STORED_MULTIPART, &len) : NULL;
    return len >= MD5_HEX && hex_decode((unsigned char *)&etag, text, sizeof etag) ? etag : 0;
}

/* Adds the entry at the iterator to `group`. */
static enum status read_entry(const struct scan_reader *reader, const char *tail, size_t tail_len,
                              struct scan_group *group)
{
    struct scan_file file;
    if (tail_len == TAIL && tail[0] == RECORD)
        return read_record(reader, tail, group);
    enum status st = read_file(reader, tail, tail_len, &file);
    if (st)
        return st;

    file.etag = multipart_etag(file.headers);
    file.headers = NULL;
    if (tail[0] == SCAN_FILE)
        scan_list_add(&group->files, &file);
    else if (tail[0] == SCAN_TOMBSTONE)
        scan_list_add(&group->tombstones, &file);
    else
        scan_list_add(&group->quarantined, &file);
    return ST_OK;
}

/* Fills `group` with the entries of `group->key`, starting at the iterator. Leaves the iterator at
 * the first entry of the next key. */
static enum status read_group(const struct scan_reader *reader, struct scan_group *group)
{
    const char *entry;
    size_t len;
    enum status st;
    unsigned char prefix[ENTRY_MAX];
    size_t prefix_len = write_group(prefix, &group->key);
    scan_group_clear(group);
    group->store_labels = reader->scan->labels;

    for (; !(st = current_entry(reader, &entry, &len)); ldb_iter_next(reader->iter)) {
        /*
         * An object's GROUP is also a prefix of the GROUPs of its history keys, which end the group
         * too.
         */
        if (len <= prefix_len || memcmp(entry, prefix, prefix_len) != 0 ||
            (unsigned char)entry[prefix_len] == HISTORY)
            return ST_OK;
        st = read_entry(reader, entry + prefix_len, len - prefix_len, group);
        if (st)
            return st;
    }
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Recovers the key of the group to which an entry belongs. */
static enum status read_key(const char *entry, size_t len, struct key *key)
{
    size_t key_len = strnlen(entry, len);
    if (key_from_bytes(key, entry, key_len))
        return ST_CORRUPT;
    if (len == key_len + 1 + TAIL)
        return ST_OK;

    /* Build a history key for the object, and then overwrite its tail with the stored one. */
    if (len != key_len + 2 + VERSION_TAIL + TAIL ||
        version_key(key, key, (struct version_id){VERSION_NULL, 0}))
        return ST_CORRUPT;
    memcpy(key->bytes + key->len - VERSION_TAIL, entry + key_len + 2, VERSION_TAIL);
    return ST_OK;
}

/* A group is empty if it has only forgotten records. */
static bool is_empty(const struct scan_group *group)
{
    return !group->files.count && !group->tombstones.count && !group->quarantined.count &&
           group->record.state == KEY_ABSENT && group->null_record.state == KEY_ABSENT;
}

enum status scan_next(struct scan_reader *reader, struct scan_group *group)
{
    const char *entry;
    size_t len;
    enum status st;
    if (!reader->started)
        ldb_iter_seek(reader->iter, "/", 1);
    reader->started = true;

    do {
        st = current_entry(reader, &entry, &len);
        if (!st)
            st = read_key(entry, len, &group->key);
        if (!st)
            st = read_group(reader, group);
    } while (!st && is_empty(group));
    return check_read(st);
}

/* This moves the iterator. If scan_next() has already been used on this reader, its next call
 * continues after `key`. */
enum status scan_lookup(struct scan_reader *reader, const struct key *key, struct scan_group *group)
{
    unsigned char prefix[ENTRY_MAX];
    group->key = *key;
    ldb_iter_seek(reader->iter, prefix, write_group(prefix, key));
    return check_read(read_group(reader, group));
}

/* Returns true if the iterator's entry has the same GROUP, kind and generation as `first`. */
static bool is_at_generation(const struct scan_reader *reader, const unsigned char *first,
                             size_t first_len)
{
    const char *entry;
    size_t len;
    return !current_entry(reader, &entry, &len) && len == first_len &&
           memcmp(entry, first, len - FILE_ID) == 0;
}

/* Visits the files of one kind that `record` lists, and sets *found if there is any. A reader
 * always stops at the first entry of a generation. Callers ask in key order, so that is usually the
 * entry that they want next, which saves a seek. */
static enum status each_listed(struct scan_reader *reader, enum scan_kind kind,
                               const struct key *key, const struct record *record,
                               void (*visit)(void *arg, const struct scan_file *file), void *arg,
                               bool *found)
{
    unsigned char first[ENTRY_MAX];
    struct key home;
    if (!key_is_internal(key->bytes, key->len))
        key = scan_home_key(&home, key, record->generation, record->naming);
    size_t first_len = write_entry(first, key, (int)kind, record->generation, 0, 0, REPLICA_LABEL);

    if (!is_at_generation(reader, first, first_len))
        ldb_iter_seek(reader->iter, first, first_len);

    for (; is_at_generation(reader, first, first_len); ldb_iter_next(reader->iter)) {
        struct scan_file file;
        size_t len;
        const char *entry = ldb_iter_key(reader->iter, &len);
        enum status st = read_file(reader, entry + len - TAIL, TAIL, &file);
        if (st)
            return check_read(st);

        bool is_listed = (file.naming == record->naming || label_is_fragment(file.label)) &&
                         record_has_file(record, scan_object_file(&file));
        if (is_listed && (kind == SCAN_FILE || file.is_needed)) {
            visit(arg, &file);
            *found = true;
        }
    }
    return check_read(ldb_iter_status(reader->iter));
}

enum status scan_each_replica(struct scan_reader *reader, const struct key *key,
                              const struct record *record,
                              void (*visit)(void *arg, const struct scan_file *file), void *arg)
{
    bool found = false;
    enum status st = each_listed(reader, SCAN_FILE, key, record, visit, arg, &found);
    if (!st && !found)
        st = each_listed(reader, SCAN_QUARANTINED, key, record, visit, arg, &found);
    return st;
}

/* Suspects sort first, so the first entry without their prefix ends the list. */
enum status scan_next_suspect(struct scan_reader *reader, struct key *key)
{
    const char *entry;
    size_t len;
    if (reader->started)
        ldb_iter_next(reader->iter);
    else
        ldb_iter_seek(reader->iter, suspect_prefix, sizeof suspect_prefix);
    reader->started = true;

    enum status st = current_entry(reader, &entry, &len);
    if (!st &&
        (len < sizeof suspect_prefix || memcmp(entry, suspect_prefix, sizeof suspect_prefix) != 0))
        return ST_NOT_FOUND;
    if (!st && key_from_bytes(key, entry + sizeof suspect_prefix, len - sizeof suspect_prefix))
        st = ST_CORRUPT;
    return check_read(st);
}
