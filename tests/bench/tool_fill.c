/*
 * Fills an index or a volume with what larder would have written there, but faster than any client
 * could. The objects of an index do not exist, and those of a volume have one byte.
 *
 * Usage: tool_fill index DIR KEYS SUBVOLUMES VOLUME...
 *            Writes the keys /bench/0000000000 and so on, each on its first three volumes.
 *        tool_fill varied DIR KEYS SUBVOLUMES VOLUME...
 *            Does the same, but gives each key a different MD5.
 *        tool_fill volume DIR KEYS
 *            Writes the files of a volume without subvolumes. Each directory gets sixteen files,
 *            as with a million keys.
 *
 * With `--buckets N` as the first arguments, an index's keys are divided evenly among N buckets, as
 * /bucket-00000/0000000000 and so on. Object number I has a size of I * 7919 % 5000000 bytes.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/objects/key.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/name.h"
#include "common/format/objects/record.h"
#include "common/format/placement/placement.h"
#include "tools/larder/recovery/newindex.h"

enum { COPIES = 3, VOLUMES_MAX = 1000, BUCKETS_MAX = 100000, FILES_EACH = 16, BATCH_KEYS = 2000 };

static const char byte_md5[] = "9dd4e461268c8034f5c8564e155c67a6"; /* The MD5 of "x". */

static uint64_t buckets, all_keys; /* Without --buckets, `buckets` is 0. */

/* Keys sort in the order of their numbers. */
static bool make_key(struct key *key, uint64_t number)
{
    char text[64];
    int len = buckets ? snprintf(text, sizeof text, "/bucket-%05llu/%010llu",
                                 (unsigned long long)(number * buckets / all_keys),
                                 (unsigned long long)number)
                      : snprintf(text, sizeof text, "/bench/%010llu", (unsigned long long)number);
    return key_from_bytes(key, text, (size_t)len) == ST_OK;
}

/* --- an index --- */

struct filling {
    bool varied;
    unsigned subvolumes;
    const char *const *volumes;
    size_t volume_count;
};

static uint64_t scramble(uint64_t x)
{
    for (int round = 0; round < 3; round++)
        x = (x ^ x >> 29) * 0x9e3779b97f4a7c15 + 1;
    return x ^ x >> 32;
}

/* A varied MD5 only has to be as incompressible as a real one. */
static const char *md5_of(const struct filling *filling, uint64_t number, char hex[MD5_HEX + 1])
{
    const uint64_t digest[] = {scramble(2 * number), scramble(2 * number + 1)};
    if (!filling->varied)
        return memcpy(hex, byte_md5, sizeof byte_md5);
    md5_hex((const unsigned char *)digest, hex);
    return hex;
}

typedef enum status encoder(const struct filling *filling, const struct key *key, uint64_t number,
                            struct buf *value);

static enum status encode_record(const struct filling *filling, const struct key *key,
                                 uint64_t number, struct buf *value)
{
    static struct location locations[VOLUMES_MAX];
    struct record record;
    record_init(&record);
    record.state = KEY_LIVE;
    (void)md5_of(filling, number, record.md5);
    enum status st = placement_rank(key, filling->volumes, filling->volume_count,
                                    filling->subvolumes, locations);
    for (size_t i = 0; !st && i < filling->volume_count && i < COPIES; i++)
        st = record_add_file(&record, replica_at(locations[i].name));
    if (!st && !record_encode(&record, key, value))
        st = ST_INTERNAL;
    record_free(&record);
    return st;
}

/* Writes the metadata that rclone would store: a type and a modification time. */
static enum status encode_metadata(const struct filling *filling, const struct key *,
                                   uint64_t number, struct buf *value)
{
    char md5[MD5_HEX + 1];
    const struct meta meta = {number * 7919 % 5000000, 1700000000000 + number * 1009,
                              "Content-Type: image/jpeg\nx-amz-meta-mtime: 1700000000.123456789\n"};
    meta_encode(value, &meta, 0, md5_of(filling, number, md5));
    return ST_OK;
}

/* Writes one entry for each key. They are written in order, so LevelDB has no tables to merge. */
static enum status add_entries(struct ldb *db, const struct filling *filling, const char *prefix,
                               encoder *encode)
{
    struct ldb_batch *batch = ldb_batch_new();
    struct buf entry = {}, value = {};
    enum status st = ST_OK;
    for (uint64_t i = 0; !st && i < all_keys; i++) {
        struct key key;
        buf_truncate(&entry, 0);
        buf_truncate(&value, 0);
        st = make_key(&key, i) ? encode(filling, &key, i, &value) : ST_INTERNAL;
        if (st)
            break;
        buf_adds(&entry, prefix);
        buf_add(&entry, key.bytes, key.len);
        ldb_batch_put(batch, entry.data, entry.len, value.data, value.len);
        if (i % BATCH_KEYS == 0 || i + 1 == all_keys) {
            st = ldb_write(db, batch, false, NULL);
            ldb_batch_clear(batch);
        }
    }
    ldb_flush(db);
    ldb_batch_free(batch);
    buf_free(&entry);
    buf_free(&value);
    return st;
}

static int fill_index(const char *dir, const struct filling *filling)
{
    /* This size gives tables of about 2 MiB, as LevelDB's own compactions do. */
    const struct ldb_options options = {.buffer_bytes = 8 << 20};
    struct newindex *index = NULL;
    struct ldb *db = NULL;
    char *old = NULL;
    enum status st = newindex_begin(&index, dir);
    if (!st)
        st = newindex_finish(index, &old);
    newindex_free(index);
    if (!st)
        st = ldb_open(&db, dir, &options, NULL);
    if (!st)
        st = add_entries(db, filling, INDEX_META, encode_metadata);
    if (!st)
        st = add_entries(db, filling, "", encode_record);
    ldb_close(db);
    if (st)
        (void)fprintf(stderr, "tool_fill: filling the index %s: %s\n", dir, status_text(st));
    free(old);
    return st != ST_OK;
}

/* --- a volume --- */

/* Creates the parent directories of `path` below `dir`. The path begins with '/'. */
static bool make_parents(const char *dir, const char *path)
{
    char whole[2048];
    for (const char *slash = path; (slash = strchr(slash + 1, '/'));) {
        (void)snprintf(whole, sizeof whole, "%s%.*s", dir, (int)(slash - path), path);
        if (mkdir(whole, 0755) != 0 && errno != EEXIST)
            return false;
    }
    return true;
}

static bool write_value(const char *whole)
{
    int fd = open(whole, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (fd < 0)
        return false;
    /* Ignore errors: without attributes, the MD5s are unknown, but the volume is still valid. */
    /* Use the same order as a volume server, because on ext4 it decides which attributes fit into
     * the inode. */
    (void)fsetxattr(fd, "user.larder.size", "1", 1, 0);
    (void)fsetxattr(fd, "user.larder.created", "1700000000000", 13, 0);
    (void)fsetxattr(fd, "user.larder.md5", byte_md5, MD5_HEX, 0);
    bool good = write(fd, "x", 1) == 1;
    return close(fd) == 0 && good;
}

static bool add_file(const char *dir, const struct key *key)
{
    struct buf path = {};
    char whole[2048];
    bool good = name_path(&path, key, 0, NAMING_LARDER, REPLICA_LABEL) == ST_OK &&
                make_parents(dir, buf_text(&path)) &&
                snprintf(whole, sizeof whole, "%s%s", dir, buf_text(&path)) < (int)sizeof whole &&
                write_value(whole);
    buf_free(&path);
    return good;
}

/* Uses only keys whose MD5 begins with a low byte. A few keys then fill a few directories as
 * densely as a million keys would. */
static int fill_volume(const char *dir, uint64_t keys)
{
    uint64_t wanted = keys / ((uint64_t)FILES_EACH * 256) + 1;
    bool good = true;
    uint64_t made = 0;
    for (uint64_t i = 0; good && made < keys; i++) {
        struct key key;
        unsigned char digest[MD5_SIZE];
        good = make_key(&key, i) && md5_pair(key.bytes, key.len, NULL, 0, digest) == ST_OK;
        if (!good || digest[0] >= wanted)
            continue;
        good = add_file(dir, &key);
        made++;
    }
    if (!good)
        (void)fprintf(stderr, "tool_fill: filling the volume %s: %s\n", dir, strerror(errno));
    return !good;
}

int main(int argc, char **argv)
{
    if (argc > 2 && strcmp(argv[1], "--buckets") == 0) {
        buckets = strtoull(argv[2], NULL, 10);
        argc -= 2;
        argv += 2;
    }
    all_keys = argc > 3 ? strtoull(argv[3], NULL, 10) : 0;
    unsigned long subvolumes = argc > 4 ? strtoul(argv[4], NULL, 10) : 0;
    if (argc == 4 && strcmp(argv[1], "volume") == 0 && all_keys && !buckets)
        return fill_volume(argv[2], all_keys);
    bool varied = argc > 1 && strcmp(argv[1], "varied") == 0;
    if (argc > 5 && argc - 5 <= VOLUMES_MAX && (varied || strcmp(argv[1], "index") == 0) &&
        subvolumes && buckets <= BUCKETS_MAX)
        return fill_index(argv[2],
                          &(struct filling){varied, (unsigned)subvolumes,
                                            (const char *const *)argv + 5, (size_t)argc - 5});
    (void)fprintf(stderr,
                  "Usage: tool_fill [--buckets N] index|varied DIR KEYS SUBVOLUMES VOLUME...\n"
                  "       tool_fill volume DIR KEYS\n");
    return 2;
}
