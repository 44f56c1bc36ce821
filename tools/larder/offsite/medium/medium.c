/* Chooses the kind of medium, and keeps the promises that are the same for both kinds. */
#include "tools/larder/offsite/medium/backend.h"

#include <ctype.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/output.h"

/* A file system's own folders are often unreadable, and a file in a trash or a snapshot must not
 * count as copied. tag_name_file() never begins a name with one of these. */
const char *const medium_skipped_folders[] = {OFFSITE_RESERVED,
                                              "lost+found",
                                              "System Volume Information",
                                              "$RECYCLE.BIN",
                                              "$Recycle.Bin",
                                              "#recycle",
                                              "#snapshot",
                                              "@eaDir",
                                              "@Recycle",
                                              "@Recently-Snapshot",
                                              ".recycle",
                                              ".snapshot*",
                                              ".zfs",
                                              ".Trash*",
                                              ".fseventsd",
                                              ".Spotlight-V100",
                                              ".TemporaryItems",
                                              NULL};

struct medium *medium_new(const struct backend *backend, size_t size)
{
    struct medium *medium = xcalloc(1, size);
    medium->backend = backend;
    (void)pthread_mutex_init(&medium->sweep_lock, NULL);
    (void)pthread_mutex_init(&medium->added_lock, NULL);
    return medium;
}

struct medium *medium_open(const struct offsite_target *target)
{
    const char *path = buf_text(&target->path);
    return offsite_path_is_local(path) ? medium_open_directory(path) : medium_open_remote(target);
}

void medium_close(struct medium *medium)
{
    if (!medium)
        return;

    medium->backend->close(medium);
    (void)pthread_mutex_destroy(&medium->sweep_lock);
    (void)pthread_mutex_destroy(&medium->added_lock);
    buf_free(&medium->added);
    buf_free(&medium->obstacles);
    free(medium);
}

/* --- Listing --- */

bool medium_skips_folder(const char *name)
{
    for (const char *const *pattern = medium_skipped_folders; *pattern; pattern++)
        if (**pattern == *name && !fnmatch(*pattern, name, 0))
            return true;
    return false;
}

/* Computes FNV-1a, but gives the same hash to paths that a file system might not distinguish. */
static uint64_t hash_path(const char *path, size_t len)
{
    uint64_t hash = 0xcbf29ce484222325;
    for (size_t i = 0; i < len; i++) {
        unsigned char byte = (unsigned char)path[i];
        hash = (hash ^ (byte < 0x80 ? (unsigned)tolower(byte) : 0x80)) * 0x100000001b3;
    }
    return hash;
}

static int order_hashes(const void *first, const void *second)
{
    const uint64_t *a = first, *b = second;
    return (*a > *b) - (*a < *b);
}

struct full_listing {
    struct buf *obstacles;
    medium_listed *each;
    void *arg;
};

static void note_obstacle(void *arg, const char *name, uint64_t size)
{
    const struct full_listing *listing = arg;

    /* A new folder has tildes only at its end, so a file with a tag is never in its way. */
    const char *tilde = strrchr(name, '~');
    if (!tilde || !tilde[1] || strchr(tilde, '/')) {
        uint64_t hash = hash_path(name, strlen(name));
        buf_add(listing->obstacles, &hash, sizeof hash);
    }
    listing->each(listing->arg, name, size);
}

bool medium_list(struct medium *medium, const char *folder, medium_listed *each, void *arg)
{
    if (*folder)
        return medium->backend->list(medium, folder, each, arg);

    struct buf *obstacles = &medium->obstacles;
    struct full_listing listing = {.obstacles = obstacles, .each = each, .arg = arg};
    buf_clear(obstacles);
    if (!medium->backend->list(medium, "", note_obstacle, &listing))
        return false;

    if (obstacles->len)
        qsort(obstacles->data, obstacles->len / sizeof(uint64_t), sizeof(uint64_t), order_hashes);
    return true;
}

static bool is_obstacle(const struct medium *medium, const struct buf *path)
{
    uint64_t hash = hash_path(path->data, path->len);
    return bsearch(&hash, medium->obstacles.data, medium->obstacles.len / sizeof hash, sizeof hash,
                   order_hashes) != NULL;
}

void medium_avoid_files(const struct medium *medium, struct buf *name)
{
    if (!medium->obstacles.len)
        return;

    SCOPED_BUF path = {};
    for (size_t i = 0; i < name->len; i++) {
        while (name->data[i] == '/' && is_obstacle(medium, &path))
            buf_addc(&path, '~');
        buf_addc(&path, name->data[i]);
    }

    buf_assign(name, &path);
}

/* --- Writing --- */

void medium_add_name(void *names, const char *name, uint64_t)
{
    buf_add(names, name, strlen(name) + 1);
}

bool medium_delete_unfinished(struct medium *medium)
{
    SCOPED_BUF names = {};
    if (!medium_list(medium, UNFINISHED_FOLDER, medium_add_name, &names))
        return false;
    return medium_delete(medium, &names);
}

/* The name is random, so that two processes never publish each other's bytes. At worst, one
 * deletes the file of the other, whose rename then fails. */
bool medium_choose_temporary(struct medium_writer *writer)
{
    struct medium *medium = writer->medium;
    (void)pthread_mutex_lock(&medium->sweep_lock);
    if (!medium->is_swept)
        medium->is_swept = medium_delete_unfinished(medium);
    bool is_swept = medium->is_swept;
    (void)pthread_mutex_unlock(&medium->sweep_lock);
    if (!is_swept)
        return false;

    char id[IDENTITY_SIZE + 1];
    if (durable_new_identity(id)) {
        output_error("cannot name a new file in TARGET: the kernel provides no random bytes");
        return false;
    }
    buf_addf(&writer->temporary, UNFINISHED_FOLDER "/%s", id);
    return true;
}

const char *medium_present_name(const struct medium_writer *writer)
{
    return buf_text(writer->temporary.len ? &writer->temporary : &writer->name);
}

void medium_note_added(struct medium_writer *writer)
{
    struct medium *medium = writer->medium;
    SCOPED_LOCK(&medium->added_lock);
    buf_add(&medium->added, writer->name.data, writer->name.len + 1);
}

static void free_writer(struct medium_writer *writer)
{
    buf_free(&writer->name);
    buf_free(&writer->temporary);
    free(writer);
}

struct medium_writer *medium_create(struct medium *medium, const char *name, uint64_t size,
                                    enum medium_creation creation)
{
    struct medium_writer *writer = xcalloc(1, medium->backend->writer_size);
    writer->medium = medium;
    writer->size = size;
    buf_adds(&writer->name, name);
    if (medium->backend->create(writer, creation))
        return writer;

    free_writer(writer);
    return NULL;
}

static void fail_for_size(struct medium_writer *writer)
{
    output_error("cannot write %s in TARGET: its content does not have the expected %" PRIu64
                 " bytes",
                 writer->name.data, writer->size);
    writer->has_failed = true;
}

bool medium_write(struct medium_writer *writer, const void *data, size_t len)
{
    if (!writer->has_failed && len > writer->size - writer->written)
        fail_for_size(writer);

    if (!writer->has_failed && len) {
        writer->has_failed = !writer->medium->backend->write(writer, data, len);
        writer->written += len;
    }
    return !writer->has_failed;
}

bool medium_finish(struct medium_writer *writer)
{
    if (!writer->has_failed && writer->written != writer->size)
        fail_for_size(writer);

    if (writer->has_failed || !writer->medium->backend->finish(writer)) {
        medium_discard(writer);
        return false;
    }
    free_writer(writer);
    return true;
}

void medium_discard(struct medium_writer *writer)
{
    writer->medium->backend->discard(writer);
    free_writer(writer);
}

bool medium_confirm(struct medium *medium, struct sent_file **files, size_t count)
{
    const struct backend *backend = medium->backend;
    for (size_t i = 0; i < count; i++)
        files[i]->has_arrived = !backend->confirm;
    return backend->confirm && count ? backend->confirm(medium, files, count) : true;
}

void medium_probe_space(struct medium *medium)
{
    if (medium->backend->probe_space)
        medium->backend->probe_space(medium);
}

bool medium_flush(struct medium *medium)
{
    bool is_flushed = medium->backend->flush(medium);

    if (!is_flushed && medium->added.len)
        (void)medium->backend->remove(medium, &medium->added);
    buf_clear(&medium->added);
    return is_flushed;
}

bool medium_is_full(const struct medium *medium)
{
    return medium->is_full;
}

bool medium_delete(struct medium *medium, const struct buf *names)
{
    return names->len ? medium->backend->remove(medium, names) : true;
}

/* --- Reading --- */

void medium_avoid_lookups(struct medium *medium)
{
    medium->avoids_lookups = true;
}

bool medium_prefetch(struct medium *medium, const struct buf *names)
{
    return medium->backend->prefetch ? medium->backend->prefetch(medium, names) : true;
}

struct medium_reader *medium_read_begin(struct medium *medium, const char *name, bool avoids_cache)
{
    struct medium_reader *reader = xcalloc(1, medium->backend->reader_size);
    reader->medium = medium;
    medium->backend->read_begin(reader, name, avoids_cache);
    return reader;
}

size_t medium_read(struct medium_reader *reader, void *to, size_t max)
{
    return reader->status || !max ? 0 : reader->medium->backend->read(reader, to, max);
}

enum status medium_read_end(struct medium_reader *reader)
{
    reader->medium->backend->read_end(reader);

    enum status st = reader->status;
    free(reader);
    return st;
}
