/*
 * Moves corrupt replicas to the quarantine and lists them (quarantine.h). A move has to cope with
 * two hazards:
 *
 * - A PUT may replace the object at the same time. So owners_stop_changes() blocks all renames
 *   from the moment that the file's identity is checked until the file has been moved.
 * - The process may crash at any point. So the note is made durable first, then the file is moved,
 *   and then both directories are synced.
 */
#include "volume/scrub/quarantine.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "volume/disk/disk.h"
#include "volume/disk/owner.h"
#include "volume/disk/parents.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/checksums.h"
#include "volume/scrub/examine.h"

#define DIRECTORY  ".larder/quarantine" /* Relative to the disk's root. */
#define UNREPORTED ".untold"
#define REPORTED   ".reason"
#define LATEST     ".latest"
#define CHECKSUMS  ".checksums"
#define NEEDED     ".needed"
#define DELETED    ".deleted"

enum {
    PIECE_BYTES = 64 * 1024,
    PATH_PART = 200, /* How many bytes of the original path go into the quarantined file's name. */
    FILE_NAME = 256, /* Includes the NUL. */
    FILE_PATH = 300
};

/* --- Names --- */

/* Returns the length of the ID that precedes `suffix` in `name`. Returns 0 if the name does not end
 * in that suffix, or has nothing before it. */
static size_t id_before(const char *name, const char *suffix)
{
    size_t len = strlen(name), end = strlen(suffix);
    return len > end && !strcmp(name + len - end, suffix) ? len - end : 0;
}

/* Returns the length of the ID if `name` is that of a note, and otherwise 0. */
static size_t note_id(const char *name)
{
    size_t len = id_before(name, UNREPORTED);
    return len ? len : id_before(name, REPORTED);
}

/* Builds the name of a quarantined file: "aa/bb/NAME" becomes "ID.aa%bb%NAME". Object names never
 * contain '%'. A long path is truncated, but the note has all of it. */
static void object_name(const char *id, size_t id_len, const char *path, char name[FILE_NAME])
{
    int len = snprintf(name, FILE_NAME, "%.*s.%.*s", (int)id_len, id, PATH_PART, path);
    for (int i = 0; i < len && name[i]; i++)
        if (name[i] == '/')
            name[i] = '%';
}

/* Builds the path of ID.untold, relative to the disk's root. */
static void unreported_path(const char *id, char path[FILE_PATH])
{
    (void)snprintf(path, FILE_PATH, DIRECTORY "/%s" UNREPORTED, id);
}

/* Builds the path of a file such as .HASH.latest, relative to the disk's root. */
static void hashed_path(const struct store_op *op, const char *suffix, char path[FILE_PATH])
{
    char hash[CHECKSUM_NAME];
    checksums_name(op->file, hash);
    (void)snprintf(path, FILE_PATH, DIRECTORY "/.%s%s", hash, suffix);
}

/* --- Adding a replica --- */

/* Writes .HASH.latest. A failure must not keep a corrupt file in place, so it is only logged. */
static void write_latest(const struct store_op *op, int quarantine, const char *name)
{
    char path[FILE_PATH];
    hashed_path(op, LATEST, path);
    enum status st = durable_write(quarantine, parents_name(path), name, strlen(name));
    if (st)
        log_event(
            LOG_WARN, "quarantine",
            "subvolume=%u path=\"%s\" error=\"the file's intact blocks cannot be used, because "
            "%s cannot be written: %s\" advice=\"check the disk\"",
            op->subvolume, op->file, path, status_text(st));
}

/* Writes .HASH.needed. After a failure, a rebuild reports the file as uncertain. */
static void write_needed(const struct store_op *op, int quarantine, const char *name)
{
    char path[FILE_PATH];
    hashed_path(op, NEEDED, path);
    enum status st = durable_write(quarantine, parents_name(path), name, strlen(name));
    if (st)
        log_event(
            LOG_WARN, "quarantine",
            "subvolume=%u path=\"%s\" error=\"cannot write %s: %s\" advice=\"check the disk\"",
            op->subvolume, op->file, path, status_text(st));
}

/* Writes the note. After ST_OK, the note and any directories created for it are durable. */
static enum status write_note(const struct store_op *op, struct subvolume *sub, int root,
                              const char *note, const char *reason)
{
    struct parents p;
    SCOPED_BUF text = {};

    json_begin(&text);
    json_put_text(&text, "path", op->file);
    json_put_text(&text, "reason", reason);
    json_put_uint(&text, "found", loop_wall_ms());
    json_close_object(&text);
    json_break(&text);

    enum status st = parents_open(&p, sub, root, note, true, op->request);
    if (st)
        return st;

    st = durable_write(p.fd, parents_name(note), text.data, text.len);
    if (st == ST_IO) /* This may be a failed fsync, after which the disk cannot be trusted. */
        st = subvolume_sync_error(sub, op->request, "write the quarantine note for", op->file, EIO);
    enum status closed = parents_close(&p, false);
    return st ? st : closed;
}

/*
 * Returns true if this is the file that was examined. If that could not even be opened, its inode
 * is unknown, and any file counts.
 */
static bool is_examined(const struct stat *info, const struct examine *examine)
{
    return !examine->inode || (info->st_dev == examine->device && info->st_ino == examine->inode);
}

/* Returns whether the file has been moved or replaced since it was examined. */
static bool is_gone(const struct store_op *op, int root, const struct examine *examine)
{
    struct stat info;
    if (fstatat(root, op->file, &info, AT_SYMLINK_NOFOLLOW))
        return errno == ENOENT;
    return !is_examined(&info, examine);
}

/* Moves the file if it is still the one that was examined. Otherwise returns ST_NOT_FOUND. */
static enum status move_object(const struct store_op *op, struct subvolume *sub, int from, int to,
                               const char *name, const struct examine *examine)
{
    const struct disk *disk = subvolume_disk(sub);
    const char *file = parents_name(op->file);
    struct stat info;

    /* No PUT can replace the file until owners_end_change(). */
    owners_stop_changes(sub);
    int failed = disk->stat_at(from, file, &info);
    bool replaced = !failed && !is_examined(&info, examine);
    if (!failed && !replaced)
        failed = disk->rename(from, file, to, name);
    int err = errno;
    /* A DELETE that no longer finds the file must see the new count. */
    if (!failed && !replaced)
        subvolume_add_quarantined(sub);
    owners_end_change(sub);

    if (replaced || (failed && err == ENOENT))
        return ST_NOT_FOUND;
    if (failed)
        return subvolume_error(sub, op->request, "move to the quarantine", op->file, err);
    return ST_OK;
}

/* Writes the note and moves the file. If the file is not moved, the note is removed again. A
 * leftover note is harmless, because it only makes the next scan examine that path once more. */
static enum status move_with_note(const struct store_op *op, struct subvolume *sub, int root,
                                  const struct examine *examine, const char *id)
{
    char note[FILE_PATH], checksums[FILE_PATH], name[FILE_NAME];
    struct parents from, to;
    unreported_path(id, note);
    object_name(id, strlen(id), op->file, name);

    enum status st = write_note(op, sub, root, note, examine->reason);
    if (st)
        return st;
    st = parents_open(&to, sub, root, note, false, op->request);
    if (st)
        return st;

    bool moved = false;
    write_latest(op, to.fd, name);
    write_needed(op, to.fd, name);

    st = parents_open(&from, sub, root, op->file, false, op->request);
    if (!st) {
        st = move_object(op, sub, from.fd, to.fd, name, examine);
        moved = !st;
        enum status closed = parents_close(&from, moved);
        st = st ? st : closed;
    }

    if (moved) {
        hashed_path(op, CHECKSUMS, checksums);
        checksum_file_move(op, root, checksums);
    } else if (subvolume_disk(sub)->unlink(to.fd, parents_name(note))) {
        (void)subvolume_error(sub, op->request, "remove the quarantine note for", op->file, errno);
    }

    enum status closed = parents_close(&to, true);
    return st ? st : closed;
}

/* An ID consists of the time and a counter. The time makes IDs sort chronologically and keeps them
 * unique across restarts. The counter separates IDs from the same millisecond. */
enum status quarantine_add(const struct store_op *op, const struct examine *examine,
                           char id[QUARANTINE_ID])
{
    static atomic_uint count;
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return st;

    (void)snprintf(id, QUARANTINE_ID, "%012" PRIx64 "-%x", loop_wall_ms(),
                   atomic_fetch_add(&count, 1));

    /* If the file is in the quarantine already, a second check of it must not change the .HASH
     * files that name it. */
    if (is_gone(op, root, examine))
        st = ST_NOT_FOUND;
    else
        st = move_with_note(op, sub, root, examine, id);

    /* A corrupt file that stays in place keeps its checksums, which cannot be computed again. */
    if (st)
        checksum_file_touch(op, root);
    (void)subvolume_disk(sub)->close(root);
    return st;
}

/* --- Salvaging --- */

/* Sets `path` to that of the file which .HASH.latest names. Returns false if there is none. */
static bool find_latest(const struct store_op *op, int root, char path[FILE_PATH])
{
    SCOPED_BUF name = {};
    hashed_path(op, LATEST, path);
    bool is_name = !durable_read(root, path, &name) && name.len && name.len < FILE_NAME &&
                   !strchr(buf_text(&name), '/');
    (void)snprintf(path, FILE_PATH, DIRECTORY "/%s", buf_text(&name));
    return is_name && faccessat(root, path, F_OK, 0) == 0;
}

static int open_latest(const struct store_op *op, int root)
{
    char path[FILE_PATH];
    if (!find_latest(op, root, path))
        return -1;
    return openat(root, path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
}

enum status quarantine_open(const struct store_op *op, struct store_object *object)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return ST_NOT_FOUND;

    int fd = open_latest(op, root);
    st = fd < 0 ? ST_NOT_FOUND : store_describe(sub, fd, op, object);
    if (!st)
        st = store_follow_stub(op, root, object);
    if (st && fd >= 0)
        (void)close(fd);
    (void)subvolume_disk(sub)->close(root);
    return st;
}

bool quarantine_can_salvage(const struct store_op *op)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return false;

    int fd = open_latest(op, root);
    (void)subvolume_disk(sub)->close(root);
    if (fd >= 0)
        (void)close(fd);
    return fd >= 0;
}

int quarantine_open_checksums(const struct store_op *op, const char *md5, uint64_t size)
{
    char path[FILE_PATH];
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return -1;

    hashed_path(op, CHECKSUMS, path);
    int fd = checksum_file_open_moved(root, path, md5, size);
    (void)subvolume_disk(sub)->close(root);
    return fd;
}

/* --- Deletions --- */

/* Opens the disk's root like store_enter(). If the quarantine is empty, it returns -1 with
 * ST_NOT_FOUND instead, without any I/O. */
static int enter_if_used(const struct store_op *op, struct subvolume **sub, enum status *st)
{
    struct subvolume_report report;
    *st = ST_NOT_FOUND;
    *sub = subvolumes_get(op->disks, op->subvolume);
    subvolume_report(*sub, &report);
    if (!report.quarantined)
        return -1;
    return store_enter(op, SUBVOLUME_DELETE, sub, st);
}

/* Renames .HASH.needed, which needs no free space. A file from an earlier release lacks it, so
 * .HASH.deleted is written instead. If that fails, the file merely stays uncertain. */
static enum status mark_deleted(const struct store_op *op, struct subvolume *sub, int root,
                                int quarantine)
{
    char needed[FILE_PATH], deleted[FILE_PATH], latest[FILE_PATH];
    hashed_path(op, NEEDED, needed);
    hashed_path(op, DELETED, deleted);

    enum status st = store_begin_change(op, root);
    if (st)
        return st;

    int failed = subvolume_disk(sub)->rename(quarantine, parents_name(needed), quarantine,
                                             parents_name(deleted));
    int err = errno;
    if (failed && err == ENOENT && find_latest(op, root, latest))
        (void)durable_write(quarantine, parents_name(deleted), parents_name(latest),
                            strlen(parents_name(latest)));
    owners_end_change(sub);

    if (failed && err != ENOENT)
        return subvolume_error(sub, op->request, "rename", needed, err);
    return ST_OK;
}

enum status quarantine_note_delete(const struct store_op *op)
{
    char path[FILE_PATH];
    struct subvolume *sub;
    struct parents p;
    enum status st;
    int root = enter_if_used(op, &sub, &st);
    if (root < 0)
        return st == ST_NOT_FOUND ? ST_OK : st;

    bool is_listed = find_latest(op, root, path);
    hashed_path(op, NEEDED, path);
    if (is_listed || faccessat(root, path, F_OK, 0) == 0)
        st = parents_open(&p, sub, root, path, false, op->request);
    else
        st = ST_NOT_FOUND;

    if (!st) {
        st = mark_deleted(op, sub, root, p.fd);
        enum status closed = parents_close(&p, !st);
        st = st ? st : closed;
    }

    (void)subvolume_disk(sub)->close(root);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

enum status quarantine_unlink(const struct store_op *op)
{
    char path[FILE_PATH];
    struct subvolume *sub;
    enum status st;
    int root = enter_if_used(op, &sub, &st);
    if (root < 0)
        return st;

    bool exists = find_latest(op, root, path);
    (void)subvolume_disk(sub)->close(root);

    if (!exists)
        return ST_NOT_FOUND;
    struct store_op moved = *op;
    moved.file = path;
    return store_unlink(&moved);
}

/* --- Reporting and scanning --- */

/* The note is renamed, so exactly one of its two names exists at any time. */
enum status quarantine_mark_reported(const struct store_op *op, const char *id)
{
    char path[FILE_PATH], reported[FILE_NAME];
    struct subvolume *sub;
    struct parents p;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return st;

    unreported_path(id, path);
    (void)snprintf(reported, sizeof reported, "%s" REPORTED, id);
    st = parents_open(&p, sub, root, path, false, op->request);
    if (!st) {
        int failed = subvolume_disk(sub)->rename(p.fd, parents_name(path), p.fd, reported);
        if (failed && errno == ENOENT)
            st = ST_NOT_FOUND;
        else if (failed)
            st = subvolume_error(sub, op->request, "mark as reported", path, errno);
        enum status closed = parents_close(&p, !st);
        st = st ? st : closed;
    }

    (void)subvolume_disk(sub)->close(root);
    return st;
}

/* Opens the quarantine directory. If it does not exist, returns NULL and sets *st to ST_OK. */
static DIR *open_quarantine(const struct store_op *op, struct subvolume **sub, enum status *st)
{
    int root = store_enter(op, SUBVOLUME_READ, sub, st);
    if (root < 0) {
        if (*st == ST_NOT_FOUND) /* The disk has never been written to. */
            *st = ST_OK;
        return NULL;
    }

    DIR *dir = disk_list(root, DIRECTORY, 0);
    int err = dir ? 0 : errno;
    (void)subvolume_disk(*sub)->close(root);

    *st = ST_OK;
    if (err && err != ENOENT)
        *st = subvolume_error(*sub, op->request, "open", DIRECTORY, err);
    return dir;
}

/* Reads the original path and the time from a note, and sets *present if the quarantined file
 * exists. Returns false if the note is unreadable. That is only logged, so that one bad note does
 * not hide the others. */
static bool read_note(const struct subvolume *sub, DIR *dir, const char *note, struct buf *path,
                      uint64_t *found_ms, bool *present)
{
    char name[FILE_NAME];
    struct stat info;
    SCOPED_BUF text = {};

    enum status st = durable_read(dirfd(dir), note, &text);
    SCOPED_JSON *json = st ? NULL : json_parse(buf_text(&text), text.len, NULL);
    const char *found = json_text(json_member(json, "path"));
    *found_ms = (uint64_t)json_int(json_member(json, "found"), 0);

    buf_clear(path);
    if (found)
        buf_adds(path, found);
    else if (st != ST_NOT_FOUND)
        log_event(LOG_ERROR, "quarantine",
                  "subvolume=\"%s\" note=\"%s\" error=\"cannot read the note\"",
                  subvolume_name(sub), note);

    object_name(note, note_id(note), buf_text(path), name);
    *present = fstatat(dirfd(dir), name, &info, AT_SYMLINK_NOFOLLOW) == 0;
    return found != NULL;
}

void quarantine_scan(const struct store_op *op,
                     void (*found)(void *arg, const char *id, const char *path), void *arg)
{
    struct subvolume *sub;
    SCOPED_BUF path = {};
    enum status st;
    DIR *dir = open_quarantine(op, &sub, &st);
    const struct dirent *entry;
    while (dir && (entry = readdir(dir))) {
        char id[QUARANTINE_ID] = "";
        size_t len = note_id(entry->d_name);
        uint64_t found_ms;
        bool present;
        if (!id_before(entry->d_name, UNREPORTED) || len >= sizeof id)
            continue;
        if (!read_note(sub, dir, entry->d_name, &path, &found_ms, &present))
            continue;

        if (present)
            memcpy(id, entry->d_name, len);
        found(arg, id, buf_text(&path));
        if (!present && !subvolume_admit(sub, SUBVOLUME_DELETE, 0))
            (void)subvolume_disk(sub)->unlink(dirfd(dir), entry->d_name);
    }

    if (dir)
        (void)closedir(dir);
}

/* Does for one quarantined file what an earlier release or a crash has left undone. Names begin
 * with the time, so the greatest is the latest. */
static void complete_move(const struct store_op *op, int root, int quarantine, const char *name)
{
    char path[FILE_PATH];
    if (!find_latest(op, root, path) || strcmp(parents_name(path), name) < 0)
        write_latest(op, quarantine, name);

    hashed_path(op, CHECKSUMS, path);
    if (faccessat(root, op->file, F_OK, 0) && errno == ENOENT)
        checksum_file_move(op, root, path);
}

void quarantine_complete(const struct store_op *op)
{
    struct subvolume *sub;
    SCOPED_BUF path = {};
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return;

    DIR *dir = disk_list(root, DIRECTORY, 0);
    const struct dirent *entry;
    while (dir && (entry = readdir(dir))) {
        char name[FILE_NAME];
        size_t len = note_id(entry->d_name);
        uint64_t found_ms;
        bool present;
        if (!len)
            continue;
        bool is_read = read_note(sub, dir, entry->d_name, &path, &found_ms, &present);
        if (!is_read || !present)
            continue;

        struct store_op file = *op;
        file.file = buf_text(&path);
        object_name(entry->d_name, len, file.file, name);
        complete_move(&file, root, dirfd(dir), name);
    }

    if (dir)
        (void)closedir(dir);
    (void)subvolume_disk(sub)->close(root);
}

void quarantine_recount(const struct store_op *op)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return;
    subvolume_recount_quarantined(sub, root);
    (void)subvolume_disk(sub)->close(root);
}

/* --- /admin/quarantine --- */

struct quarantine_walk {
    const struct store_op *op; /* Owned by the caller. */
    struct subvolume *sub;
    DIR *dir; /* The quarantine directory, or NULL if there is none. */
    /* The text before the next entry. The list is sent in pieces, so the JSON writer cannot tell
     * from the buffer whether an entry needs a comma. */
    const char *prefix;
    quarantine_describer *describe;
    struct store_object object; /* The current file. */
};

/* Compares a quarantined file's name with that in a .HASH file. A missing .HASH file counts as
 * less than any name, and so does a .HASH.needed whose move has failed. */
static int compare_name(const struct store_op *op, DIR *dir, const char *suffix, const char *name)
{
    char path[FILE_PATH];
    SCOPED_BUF named = {};
    hashed_path(op, suffix, path);
    if (durable_read(dirfd(dir), parents_name(path), &named))
        return 1;
    if (!strcmp(suffix, NEEDED) && faccessat(dirfd(dir), buf_text(&named), F_OK, 0))
        return 1;
    return strcmp(name, buf_text(&named));
}

/* Adds what is known about the file of a note. A file that cannot be read gets only its state. */
static void add_details(struct quarantine_walk *walk, const char *note, const char *path,
                        struct buf *out)
{
    char name[FILE_NAME];
    struct store_op op = *walk->op;
    op.file = path;
    object_name(note, note_id(note), path, name);

    /*
     * The file that .HASH.needed names is needed. Earlier files are obsolete, and so are those up
     * to the one that .HASH.deleted names. Any other file is uncertain, and gets neither member.
     */
    int order = compare_name(&op, walk->dir, NEEDED, name);
    if (order == 0)
        json_put_bool(out, "needed", true);
    else if (order < 0 || compare_name(&op, walk->dir, DELETED, name) <= 0)
        json_put_bool(out, "obsolete", true);

    int fd =
        openat(dirfd(walk->dir), name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (!store_describe(walk->sub, fd, &op, &walk->object))
        walk->describe(&walk->object, out);
    (void)close(fd);
}

enum status quarantine_walk_begin(struct quarantine_walk **walk, const struct store_op *op,
                                  quarantine_describer *describe)
{
    enum status st;
    struct quarantine_walk *w = xcalloc(1, sizeof *w);
    w->op = op;
    w->describe = describe;
    w->prefix = "{\"quarantine\":[\n";
    w->dir = open_quarantine(op, &w->sub, &st);
    if (st)
        free(w);
    else
        *walk = w;
    return st;
}

enum status quarantine_walk_next(struct quarantine_walk *walk, struct buf *out, bool *more)
{
    SCOPED_BUF path = {};
    enum status st = ST_OK;
    const struct dirent *entry = NULL;
    uint64_t found_ms;
    bool present;

    while (walk->dir && out->len < PIECE_BYTES && (errno = 0, entry = readdir(walk->dir))) {
        if (!note_id(entry->d_name))
            continue;
        bool is_read = read_note(walk->sub, walk->dir, entry->d_name, &path, &found_ms, &present);
        if (!is_read || !present)
            continue;

        buf_adds(out, walk->prefix);
        json_begin(out);
        json_put_bytes(out, "path", path.data, path.len);
        json_put_uint(out, "found", found_ms);
        add_details(walk, entry->d_name, buf_text(&path), out);
        json_close_object(out);
        walk->prefix = ",\n";
    }

    *more = entry != NULL;
    if (walk->dir && !entry && errno)
        st = subvolume_error(walk->sub, walk->op->request, "readdir", DIRECTORY, errno);

    /* The prefix is a comma only after the first entry. Without one, the list has not been
     * opened. */
    if (!*more)
        buf_adds(out, walk->prefix[0] == ',' ? "]}\n" : "{\"quarantine\":[]}\n");
    return st;
}

void quarantine_walk_free(struct quarantine_walk *walk)
{
    if (!walk)
        return;
    if (walk->dir)
        (void)closedir(walk->dir);
    free(walk);
}
