/*
 * Fills indexes and volumes faster than any client could, with what larder itself would have
 * written there; the values are missing (index), or of one byte (volume).
 *
 * Usage: tool_fill index DIR KEYS SUBVOLUMES VOLUME...   keys /bench/0000000000 and on, each on the
 *                                                        first three volumes of its order
 *        tool_fill varied …                              the same, each with an MD5 of its own
 *        tool_fill volume DIR KEYS                       files of a volume without subvolumes, as
 *                                                        thick in its directories as those of a
 *                                                        million keys are: sixteen in each
 */
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/md5.h"
#include "common/format/key.h"
#include "common/format/ldb.h"
#include "common/format/meta.h"
#include "common/format/name.h"
#include "common/format/placement.h"
#include "common/format/record.h"
#include "tools/larder/recovery/newindex.h"

enum { COPIES = 3, VOLUMES_MAX = 16, FILES_EACH = 16 };

static const char byte_md5[] = "9dd4e461268c8034f5c8564e155c67a6"; /* of "x" */

static bool make_key(struct key *key, uint64_t number)
{
    char text[64];
    int len = snprintf(text, sizeof text, "/bench/%010llu", (unsigned long long)number);
    return key_from_bytes(key, text, (size_t)len) == ST_OK;
}

/* --- an index --- */

static bool varied;

static const char *md5_of(uint64_t number, char hex[MD5_HEX + 1])
{
    unsigned char digest[MD5_SIZE];
    if (!varied || md5_pair(&number, sizeof number, NULL, 0, digest))
        return memcpy(hex, byte_md5, sizeof byte_md5);
    md5_hex(digest, hex);
    return hex;
}

static enum status add_key(struct newindex *index, uint64_t number, const char *const *volumes,
                           size_t count, unsigned subvolumes)
{
    struct key key;
    struct record record;
    struct place places[VOLUMES_MAX];
    if (!make_key(&key, number))
        return ST_INTERNAL;
    record_init(&record);
    record.state = KEY_LIVE;
    (void)md5_of(number, record.md5);
    enum status st = placement_rank(&key, volumes, count, subvolumes, places);
    for (size_t i = 0; !st && i < count && i < COPIES; i++)
        st = record_add_place(&record, places[i].name);
    if (!st)
        st = newindex_add(index, &key, &record);
    record_free(&record);
    return st;
}

/* As rclone leaves it: a type, and a time of its own. */
static enum status add_metadata(const char *dir, uint64_t keys)
{
    struct ldb *db = NULL;
    struct ldb_batch *batch = ldb_batch_new();
    struct buf text = BUF_INIT;
    char *error = NULL;
    enum status st = batch ? ldb_open(&db, dir, &(struct ldb_options){0}, &error) : ST_NO_MEMORY;
    for (uint64_t i = 0; !st && i < keys; i++) {
        char key[64], md5[MD5_HEX + 1];
        const struct meta meta = {
            i * 7919 % 5000000, 1700000000000 + i * 1009,
            "Content-Type: image/jpeg\nx-amz-meta-mtime: 1700000000.123456789\n"};
        int len = snprintf(key, sizeof key, "!i/bench/%010llu", (unsigned long long)i);
        buf_clear(&text);
        meta_encode(&text, &meta, 0, md5_of(i, md5));
        ldb_batch_put(batch, key, (size_t)len, text.data, text.len);
        if (i % 1000 == 0 || i + 1 == keys) {
            st = ldb_write(db, batch, false, &error);
            ldb_batch_clear(batch);
        }
    }
    ldb_batch_free(batch);
    ldb_close(db);
    buf_free(&text);
    free(error);
    return st;
}

static int fill_index(const char *dir, uint64_t keys, unsigned subvolumes,
                      const char *const *volumes, size_t count)
{
    struct newindex *index = NULL;
    char *old = NULL;
    enum status st = newindex_begin(&index, dir);
    for (uint64_t i = 0; !st && i < keys; i++)
        st = add_key(index, i, volumes, count, subvolumes);
    if (!st)
        st = newindex_finish(index, &old);
    newindex_free(index);
    if (!st)
        st = add_metadata(dir, keys);
    if (st)
        (void)fprintf(stderr, "tool_fill: filling the index %s: %s\n", dir, status_text(st));
    free(old);
    return st != ST_OK;
}

/* --- a volume --- */

/* The directories of `path`, which begins with '/', below `dir`. */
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
    /* A file system without attributes makes a volume whose MD5s are not known: that counts, too.
     */
    /* In the order in which volumes write them: on ext4 it decides which ones find room in the
     * inode. */
    (void)fsetxattr(fd, "user.larder.size", "1", 1, 0);
    (void)fsetxattr(fd, "user.larder.created", "1700000000000", 13, 0);
    (void)fsetxattr(fd, "user.larder.md5", byte_md5, MD5_HEX, 0);
    bool good = write(fd, "x", 1) == 1;
    return close(fd) == 0 && good;
}

static bool add_file(const char *dir, const struct key *key)
{
    struct buf path = BUF_INIT;
    char whole[2048];
    bool good = name_path(&path, key, 0, NAMING_LARDER) == ST_OK &&
                make_parents(dir, buf_text(&path)) &&
                snprintf(whole, sizeof whole, "%s%s", dir, buf_text(&path)) < (int)sizeof whole &&
                write_value(whole);
    buf_free(&path);
    return good;
}

/* Only keys whose MD5 begins with one of the first bytes are taken, so that fewer keys fill fewer
 * directories just as full. */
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
    uint64_t keys = argc > 3 ? strtoull(argv[3], NULL, 10) : 0;
    unsigned long subvolumes = argc > 4 ? strtoul(argv[4], NULL, 10) : 0;
    if (argc == 4 && strcmp(argv[1], "volume") == 0 && keys)
        return fill_volume(argv[2], keys);
    varied = argc > 1 && strcmp(argv[1], "varied") == 0;
    if (argc > 5 && argc - 5 <= VOLUMES_MAX && (varied || strcmp(argv[1], "index") == 0) &&
        subvolumes)
        return fill_index(argv[2], keys, (unsigned)subvolumes, (const char *const *)argv + 5,
                          (size_t)argc - 5);
    (void)fprintf(stderr, "Usage: tool_fill index|varied DIR KEYS SUBVOLUMES VOLUME...\n"
                          "       tool_fill volume DIR KEYS\n");
    return 2;
}
