/*
 * Formats a directory as JSON (listing.h). The format is that of nginx's `autoindex_format json`,
 * so tools written for nginx volumes, such as minikeyvalue's rebuild, can read it.
 *
 * To bound memory, entries are read and sorted in groups called runs. As with readdir(3), a file
 * that is created or removed during the listing may or may not appear.
 *
 * Most directories of a volume hold only a few files, so a request per directory would dominate the
 * cost of a full scan. With LISTING_BELOW, each subdirectory's entry therefore includes its own
 * listing, one level deep, until the response has grown too large or taken too long. A nested
 * listing is optional. It is omitted for a symbolic link or an unreadable directory, and the client
 * then requests that directory separately.
 *
 * An entry's `type` is "file", "directory" or "other". Each byte of a name that is not valid UTF-8
 * is written as \udcXX. A file that the server may not open is marked `unreadable`, and has only
 * its size and time. A file whose MD5 is pending has "pending":true and `digest` instead of `md5`.
 * A sealed fragment has `manifest`, and one that has never been sealed has `draft`.
 */
#include "volume/requests/listing.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/encryption/frames.h"
#include "common/format/objects/key.h"
#include "common/format/objects/lost_label.h"
#include "common/http/conditions.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/fragment_file.h"

enum {
    RUN_ENTRIES = 8192,      /* The number of entries read and sorted at once. */
    PIECE_BYTES = 64 * 1024, /* A piece ends with the entry that reaches this size. */
    BELOW_ENTRIES = 4096,    /* No more nested listings are added after this many entries. */
    /* No more nested listings are added after this time, because the client has a timeout. */
    BELOW_MS = 500
};

enum kind { KIND_DIRECTORY, KIND_FILE, KIND_OTHER };

struct entry {
    size_t name; /* The offset of the name in level->names. */
    enum kind kind;
    ino_t inode;
};

/* An open directory and its current run. The buffers are reused for the next directory. */
struct level {
    DIR *dir;          /* The directory, or NULL if none is open. */
    struct entry *run; /* The entries. The array grows as needed, up to RUN_ENTRIES. */
    struct buf names;  /* The names of the entries, each followed by a NUL. */
    size_t capacity;   /* The number of entries allocated in `run`. */
    size_t count;      /* The number of entries in use. */
    size_t next;       /* The index of the next entry to write. */
    bool last_run;     /* True once the end of the directory has been reached. */
    bool has_output;   /* True once an entry has been written, so the next needs a comma. */
};

struct listing {
    const struct store_op *op; /* Owned by the caller. */
    struct subvolume *sub;
    enum listing_form form;
    bool with_headers, by_inode;
    unsigned found_marks;                 /* The marks that the files so far need. */
    char headers[STORED_HEADERS_MAX + 1]; /* The stored headers of the current file. */
    struct level outer, inner; /* The requested directory, and the subdirectory being listed. */
    bool begun;                /* True once the opening bracket has been written. */
    uint64_t entries;          /* The number of entries written, on both levels. */
    bool warned;               /* True once an unreadable file has been logged. */
    uint64_t started_ms;
};

/* The details of an entry, which are read just before it is written. */
struct details {
    struct stat info;
    struct store_attributes attributes; /* Set only for files, and only if requested. */
    bool unreadable;                    /* True if the file may not be opened, or a read failed. */
    bool lost_label;                    /* See lost_label.h. */
};

/* Starts reading a directory. Takes ownership of `fd`, even on failure. */
static enum status level_open(struct level *level, int fd)
{
    level->dir = fdopendir(fd);
    enum status st = level->dir ? ST_OK : status_of_errno(errno);
    if (st)
        (void)close(fd);
    level->count = level->next = 0;
    level->last_run = level->has_output = false;
    return st;
}

static void level_close(struct level *level)
{
    if (level->dir)
        (void)closedir(level->dir);
    level->dir = NULL;
}

static void level_free(struct level *level)
{
    level_close(level);
    free(level->run);
    buf_free(&level->names);
}

/* Opens the requested directory. A symbolic link to a directory is followed, as it is when objects
 * below it are served. */
static enum status open_outer(struct listing *l)
{
    const struct store_op *op = l->op;
    enum status st;
    int root = store_enter(op, SUBVOLUME_READ, &l->sub, &st);
    if (root < 0)
        return st;

    const struct disk *disk = subvolume_disk(l->sub);
    int fd = disk->open(root, op->file[0] ? op->file : ".", O_RDONLY | O_DIRECTORY, 0);
    int err = errno;
    (void)disk->close(root);

    if (fd >= 0)
        return level_open(&l->outer, fd);
    if (err == ENOENT || err == ENOTDIR || err == ELOOP || err == ENAMETOOLONG)
        return ST_NOT_FOUND;
    return subvolume_error(l->sub, op->request, "open", op->file, err);
}

enum status listing_begin(struct listing **listing, const struct store_op *op,
                          enum listing_form form)
{
    struct listing *l = xcalloc(1, sizeof *l);
    l->op = op;
    l->form = form;
    l->started_ms = loop_now_ms();
    enum status st = open_outer(l);
    if (st)
        listing_free(l);
    else
        *listing = l;
    return st;
}

void listing_include_headers(struct listing *l)
{
    l->with_headers = l->form != LISTING_BASIC;
}

void listing_use_inode_order(struct listing *l)
{
    l->by_inode = true;
}

void listing_free(struct listing *l)
{
    if (!l)
        return;
    level_free(&l->outer);
    level_free(&l->inner);
    free(l);
}

/* --- Reading a run --- */

static const char *name_of(const struct level *level, const struct entry *entry)
{
    return level->names.data + entry->name;
}

static enum kind kind_of(const struct stat *info)
{
    if (S_ISDIR(info->st_mode))
        return KIND_DIRECTORY;
    return S_ISREG(info->st_mode) ? KIND_FILE : KIND_OTHER;
}

/* Replaces *info with the status of the link's target, if that is a directory. A dangling link is
 * not an error. Returns ST_IO if the target cannot be examined, because a scan would otherwise
 * silently miss everything below it. The target may be on another disk, so this disk is not marked
 * as failed. */
static enum status follow_link(const struct listing *l, int dir, const char *name,
                               struct stat *info)
{
    const struct disk *disk = subvolume_disk(l->sub);
    struct stat target;
    int fd = disk->open(dir, name, O_PATH | O_DIRECTORY, 0);
    int err = 0;
    if (fd < 0 || disk->stat(fd, &target))
        err = errno;
    if (fd >= 0)
        (void)disk->close(fd);

    if (!err)
        *info = target;
    if (!err || err == ENOENT || err == ENOTDIR || err == ELOOP || err == ENAMETOOLONG)
        return ST_OK;
    log_event(LOG_WARN, "listing",
              "request=%s path=\"%s\" error=\"%s\" advice=\"cannot follow a link in this "
              "directory; check that its disk is mounted and readable\"",
              l->op->request, l->op->file, strerror(err));
    return ST_IO;
}

/* Reads the status of an entry. A link to a directory counts as a directory, because operators may
 * attach disks that way. Other links are not followed, because GET does not serve them. Returns
 * ST_NOT_FOUND if the entry is gone. */
static enum status stat_entry(struct listing *l, int dir, const char *name, struct stat *info)
{
    if (subvolume_disk(l->sub)->stat_at(dir, name, info)) {
        if (errno == ENOENT)
            return ST_NOT_FOUND;
        return subvolume_error(l->sub, l->op->request, "stat", l->op->file, errno);
    }

    if (S_ISLNK(info->st_mode))
        return follow_link(l, dir, name, info);
    return ST_OK;
}

/* Adds an entry to the run, unless it has just been removed. Sorting needs the entry's type, which
 * most file systems provide in d_type. */
static enum status add_entry(struct listing *l, struct level *level, const struct dirent *found)
{
    struct stat info;
    enum kind kind = found->d_type == DT_REG ? KIND_FILE : KIND_DIRECTORY;
    if (found->d_type != DT_REG && found->d_type != DT_DIR) {
        enum status st = stat_entry(l, dirfd(level->dir), found->d_name, &info);
        if (st)
            return st == ST_NOT_FOUND ? ST_OK : st;
        kind = kind_of(&info);
    }

    level->run = grow_list(level->run, level->count, &level->capacity, sizeof level->run[0]);
    level->run[level->count++] = (struct entry){level->names.len, kind, found->d_ino};
    buf_add(&level->names, found->d_name, strlen(found->d_name) + 1);
    return ST_OK;
}

/* Sorts as nginx does: directories first, then bytewise by name. */
static int compare(const void *a, const void *b, void *level)
{
    const struct entry *x = a, *y = b;
    if ((x->kind == KIND_DIRECTORY) != (y->kind == KIND_DIRECTORY))
        return x->kind == KIND_DIRECTORY ? -1 : 1;
    return strcmp(name_of(level, x), name_of(level, y));
}

static int compare_inodes(const void *a, const void *b, void *)
{
    const struct entry *x = a, *y = b;
    return (x->inode > y->inode) - (x->inode < y->inode);
}

/* As in nginx, names that start with a dot are hidden, which includes .larder. But a long name may
 * be split just before its generation (common/format/objects/name.h), and a rebuild must see that
 * file. */
static bool is_hidden(const char *name)
{
    return name[0] == '.' && (name[1] < '1' || name[1] > '9');
}

/* Reads and sorts the next run. */
static enum status read_run(struct listing *l, struct level *level)
{
    enum status st = ST_OK;
    level->count = level->next = 0;
    buf_clear(&level->names);

    while (!st && level->count < RUN_ENTRIES) {
        errno = 0;
        const struct dirent *found = readdir(level->dir);
        if (!found && errno)
            return subvolume_error(l->sub, l->op->request, "readdir", l->op->file, errno);
        if (!found) {
            level->last_run = true;
            break;
        }
        if (!is_hidden(found->d_name))
            st = add_entry(l, level, found);
    }

    if (level->count)
        qsort_r(level->run, level->count, sizeof level->run[0],
                l->by_inode ? compare_inodes : compare, level);
    return st;
}

/* --- Reading attributes --- */

/* Finds out whether the current file seems to be encrypted, but has no usable label (lost_label.h).
 * If the file has lost all its attributes, its first bytes decide. */
static void detect_lost_label(const struct listing *l, int fd, const char *name,
                              struct details *details)
{
    unsigned char start[FRAME_HEAD];
    if (l->headers[0] || store_content_hash(&details->attributes)[0]) {
        details->lost_label = lost_label_is_in(l->headers);
        return;
    }
    if (details->info.st_size < FRAME_OVERHEAD || label_is_fragment(path_label(name)))
        return;

    if (subvolume_disk(l->sub)->read(fd, start, sizeof start, 0) == FRAME_HEAD)
        details->lost_label = frames_are_likely(start, details->info.st_size);
    else
        details->unreadable = true;
}

/* Reads the attributes of one file. If permission is denied, the file is listed as unreadable and
 * the listing continues. The file may have been replaced since its status was read, so it is opened
 * without following a link or waiting on a FIFO. */
static enum status read_attributes(struct listing *l, int dir, const char *name,
                                   struct details *details)
{
    const struct disk *disk = subvolume_disk(l->sub);
    int fd = disk->open(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, 0);
    if (fd >= 0) {
        bool has_client_keys = subvolume_marks(l->sub) & FORMAT_CLIENT_KEYS;
        char *headers = l->with_headers || has_client_keys ? l->headers : NULL;
        enum status st = store_read_attributes(l->sub, fd, l->op, &details->attributes, headers);
        if (!st)
            st = fragment_file_read_seal(l->sub, fd, l->op, path_label(name), &details->attributes);
        if (!st && has_client_keys)
            detect_lost_label(l, fd, name, details);
        (void)disk->close(fd);
        return st;
    }

    if (errno == ENOENT || errno == ELOOP)
        return ST_NOT_FOUND;
    if (errno != EACCES && errno != EPERM)
        return subvolume_error(l->sub, l->op->request, "open", name, errno);

    if (!l->warned)
        log_event(LOG_WARN, "listing",
                  "request=%s subvolume=%u path=\"%s\" file=\"%s\" error=\"permission denied\" "
                  "advice=\"make the file readable by the user that runs larder-volume\"",
                  l->op->request, l->op->subvolume, l->op->file, name);
    l->warned = details->unreadable = true;
    return ST_OK;
}

/* --- Writing the JSON --- */

static void add_meta(const struct details *details, struct buf *out)
{
    const struct store_attributes *attributes = &details->attributes;
    if (details->unreadable)
        buf_adds(out, ", \"unreadable\":true");
    if (details->lost_label)
        buf_adds(out, ", \"lost_label\":true");
    if (attributes->md5[0])
        buf_addf(out, ", \"md5\":\"%s\"", attributes->md5);
    if (attributes->digest[0])
        buf_addf(out, ", \"pending\":true, \"digest\":\"%s\"", attributes->digest);

    if (attributes->manifest[0])
        buf_addf(out, ", \"manifest\":\"%s\"", attributes->manifest);
    if (attributes->is_draft)
        buf_adds(out, ", \"draft\":true");

    if (attributes->created)
        buf_addf(out, ", \"created\":%" PRIu64, attributes->created);
    if (attributes->no_epoch)
        buf_adds(out, ", \"loose\":true");
    if (attributes->unlinked)
        buf_adds(out, ", \"unlinked\":true");
    if (attributes->has_size)
        buf_addf(out, ", \"expected\":%" PRIu64, attributes->size);
}

/* Adds the file's well-formed headers, if it has any. They are percent-encoded because they need
 * not be UTF-8. Changes `headers`. */
static void add_headers(const struct details *details, char *headers, struct buf *out)
{
    SCOPED_BUF type = {}, lines = {};
    size_t len = strlen(headers);
    for (const char *name, *value; stored_headers_next(&headers, &name, &value);)
        if (store_is_header_value(name) && store_is_header_value(value))
            stored_headers_collect(&lines, name, value);

    meta_add_type(&type, details->attributes.type);
    if (type.len || lines.len) {
        buf_adds(out, ", \"headers\":\"");
        key_encode(out, buf_text(&type), type.len);
        key_encode(out, buf_text(&lines), lines.len);
        buf_addc(out, '"');
    }

    if (lines.len != len)
        buf_adds(out, ", \"bad_headers\":true");
}

/* Returns true if a nested listing may be added. A disk's root never gets nested listings, because
 * its subdirectories may be other disks, whose errors must not count against this one. */
static bool may_show_below(const struct listing *l, const struct level *level)
{
    return l->form == LISTING_BELOW && level == &l->outer && l->op->file[0] &&
           l->entries < BELOW_ENTRIES && loop_now_ms() - l->started_ms < BELOW_MS;
}

/* Starts the nested listing of a subdirectory. The first run is read before any output is written,
 * so that an unreadable directory can simply be omitted. */
static void begin_below(struct listing *l, const char *name, struct buf *out)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW;
    int fd = subvolume_disk(l->sub)->open(dirfd(l->outer.dir), name, flags, 0);
    if (fd < 0)
        return;
    if (level_open(&l->inner, fd))
        return;

    if (read_run(l, &l->inner))
        level_close(&l->inner);
    else
        buf_adds(out, ", \"below\":[\r\n");
}

/* A listing with headers has `time` in milliseconds instead of nginx's `mtime`, and only for files.
 * Parsing the listings is a large part of a rebuild, so they leave out what it does not need. */
static void add_time(bool with_headers, const struct stat *info, struct buf *out)
{
    const struct timespec *time = &info->st_mtim;
    if (!with_headers) {
        char date[DATE_SIZE];
        date_format(time->tv_sec, date);
        buf_addf(out, ", \"mtime\":\"%s\"", date);
    } else if (S_ISREG(info->st_mode)) {
        buf_addf(out, ", \"time\":%" PRIu64,
                 time->tv_sec > 0
                     ? (uint64_t)time->tv_sec * 1000 + (uint64_t)time->tv_nsec / 1000000
                     : 0);
    }
}

/* Writes one entry in nginx's format, without the closing brace. larder's additional members follow
 * those of nginx. */
static void add_details(struct listing *l, struct level *level, const char *name,
                        const struct details *details, struct buf *out)
{
    static const char *const kinds[] = {"directory", "file", "other"};
    enum kind kind = kind_of(&details->info);

    buf_adds(out, level->has_output ? ",\r\n{ \"name\":" : "{ \"name\":");
    json_add_string(out, name, strlen(name));
    buf_addf(out, ", \"type\":\"%s\"", kinds[kind]);
    add_time(l->with_headers, &details->info, out);

    if (kind == KIND_FILE)
        buf_addf(out, ", \"size\":%" PRIu64, (uint64_t)details->info.st_size);
    if (kind == KIND_FILE && l->form != LISTING_BASIC)
        add_meta(details, out);
    if (kind == KIND_FILE && l->with_headers && !details->unreadable)
        add_headers(details, l->headers, out);

    level->has_output = true;
    l->entries++;
}

void listing_describe(struct store_object *object, struct buf *out)
{
    struct details details = {.attributes = object->attributes};
    if (fstat(object->fd, &details.info))
        return;

    add_time(true, &details.info, out);
    buf_addf(out, ", \"size\":%" PRIu64, object->size);
    add_meta(&details, out);
    add_headers(&details, object->headers, out);
}

/* Gives the volume the mark (format_marks.h) that a listed file needs. The file may have been
 * copied in by hand, and a master learns of it from this listing. Marking may fail, as on a
 * read-only disk, which must still be listed. */
static void note_mark(struct listing *l, enum format_mark mark)
{
    if (l->found_marks & mark)
        return;
    l->found_marks |= mark;
    (void)store_mark_volume(l->op, mark);
}

/* Writes one entry, unless it has been removed in the meantime. */
static enum status add_text(struct listing *l, struct level *level, const struct entry *entry,
                            struct buf *out)
{
    const char *name = name_of(level, entry);
    int dir = dirfd(level->dir);
    struct details details = {.attributes = {.has_size = false}};

    enum status st = ST_OK;
    if (l->with_headers && entry->kind == KIND_DIRECTORY) /* It has no time; see add_time(). */
        details.info.st_mode = S_IFDIR;
    else
        st = stat_entry(l, dir, name, &details.info);
    if (!st && l->form != LISTING_BASIC && S_ISREG(details.info.st_mode))
        st = read_attributes(l, dir, name, &details);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;

    if (S_ISREG(details.info.st_mode) && label_is_fragment(path_label(name)))
        note_mark(l, FORMAT_FRAGMENTS);
    size_t len;
    if (l->with_headers && stored_headers_find(l->headers, STORED_ENCRYPTED, &len))
        note_mark(l, FORMAT_CLIENT_KEYS);

    add_details(l, level, name, &details, out);
    if (S_ISDIR(details.info.st_mode) && may_show_below(l, level))
        begin_below(l, name, out);

    /* If a nested listing has just begun, listing_next() closes the entry after that listing. */
    if (!l->inner.dir || level == &l->inner)
        buf_adds(out, " }");
    return ST_OK;
}

/* Runs are read on demand, so a piece may span two runs. */
enum status listing_next(struct listing *l, struct buf *out, bool *more)
{
    enum status st = ST_OK;
    if (!l->begun)
        buf_adds(out, "[\r\n");
    l->begun = true;
    *more = true;

    while (!st && *more && out->len < PIECE_BYTES) {
        struct level *level = l->inner.dir ? &l->inner : &l->outer;
        if (level->next < level->count) {
            st = add_text(l, level, &level->run[level->next++], out);
        } else if (!level->last_run) {
            st = read_run(l, level);
        } else if (level == &l->outer) {
            *more = false;
        } else {
            buf_adds(out, "\r\n] }");
            level_close(level);
        }
    }

    if (st)
        return st;
    if (!*more)
        buf_adds(out, l->outer.has_output ? "\r\n]" : "]");
    return ST_OK;
}
