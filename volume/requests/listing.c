/*
 * The form is that of nginx's autoindex_format json, so that whoever reads nginx's volumes reads
 * these: minikeyvalue's rebuild, for one. Memory is bounded by a run of entries. What is made or
 * removed while the directory is read may be in it or not, as readdir(3) has it.
 *
 * A walk over a whole volume meets directories of a few files each, and asking for one costs more
 * than its files do. So with LISTING_BELOW a directory's entry holds its own listing, one level
 * deep, where that is cheap: as long as the answer has few entries yet, and has not taken long. It
 * is a courtesy, so whatever is in its way (a link, a directory that cannot be read) only leaves it
 * out: whoever wants to know asks for that directory itself.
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

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/table.h"
#include "common/http/conditions.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolume.h"

enum {
    RUN_ENTRIES = 8192,      /* read and sorted at once; a larger directory comes in sorted runs */
    PIECE_BYTES = 64 * 1024, /* a piece ends with the entry that makes it so long */
    BELOW_ENTRIES = 4096,    /* an answer with so many shows no further directory's own */
    BELOW_MS = 500           /* nor one that is so old: its reader has a deadline, disks are slow */
};

enum kind { KIND_DIRECTORY, KIND_FILE, KIND_OTHER };

struct entry {
    size_t name; /* where it begins in the run's names */
    enum kind kind;
};

/* An open directory, and as much of it as is read. The memory stays for the next one. */
struct level {
    DIR *dir;          /* NULL: none is open */
    struct entry *run; /* grows up to RUN_ENTRIES: most directories have a few */
    struct buf names;  /* of the run, each with its NUL */
    size_t capacity;   /* entries that the run could hold */
    size_t count;      /* entries in it */
    size_t next;       /* whose text comes next */
    bool last_run;
    bool has_output; /* entry has been written: a comma is due before the next */
};

struct listing {
    const struct store_at *op; /* the caller's */
    struct subvolume *sub;
    enum listing_form form;
    struct level outer, inner; /* the directory; the one in it whose listing its entry holds */
    bool begun;                /* the head of the text is out */
    uint64_t entries;          /* that were written, of both levels */
    bool warned;               /* of a file that may not be opened */
    uint64_t started_ms;       /* when the listing was begun */
};

/* What is told of an entry, as it is found when its turn has come. */
struct details {
    struct stat info;
    struct store_attributes attributes; /* of files, where they are asked for */
    bool unreadable;                    /* it may not be opened */
};

/* Takes `fd` over, also where it fails. */
static enum status level_open(struct level *level, int fd)
{
    level->dir = fdopendir(fd);
    if (!level->dir)
        (void)close(fd);
    level->count = level->next = 0;
    level->last_run = level->has_output = false;
    return level->dir ? ST_OK : ST_NO_MEMORY;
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

/* A link to a directory is followed here, as when values are served from below it. */
static enum status open_outer(struct listing *l)
{
    const struct store_at *op = l->op;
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
    return err == ENOENT || err == ENOTDIR || err == ELOOP || err == ENAMETOOLONG
               ? ST_NOT_FOUND
               : subvolume_error(l->sub, op->request, "open", op->file, err);
}

enum status listing_begin(struct listing **listing, const struct store_at *op,
                          enum listing_form form)
{
    struct listing *l = calloc(1, sizeof *l);
    if (!l)
        return ST_NO_MEMORY;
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
    return S_ISDIR(info->st_mode)   ? KIND_DIRECTORY
           : S_ISREG(info->st_mode) ? KIND_FILE
                                    : KIND_OTHER;
}

/* Whether a link leads to a directory: of that is spoken then. One that leads nowhere does not.
 * ST_IO where it cannot be seen, since who walks here would go on without all that is below it. The
 * disk that it leads to is another one, so this one is not said to have failed. */
static enum status follow_link(const struct listing *l, int dir, const char *name,
                               struct stat *info)
{
    const struct disk *disk = subvolume_disk(l->sub);
    struct stat target;
    int fd = disk->open(dir, name, O_PATH | O_DIRECTORY, 0);
    int err = fd < 0 || disk->stat(fd, &target) ? errno : 0;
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

/* A link to a directory is one (a disk may be put in its place so); any other is not followed, as
 * it would not be served. ST_NOT_FOUND where the entry is gone. */
static enum status stat_entry(struct listing *l, int dir, const char *name, struct stat *info)
{
    if (subvolume_disk(l->sub)->stat_at(dir, name, info))
        return errno == ENOENT
                   ? ST_NOT_FOUND
                   : subvolume_error(l->sub, l->op->request, "stat", l->op->file, errno);
    return S_ISLNK(info->st_mode) ? follow_link(l, dir, name, info) : ST_OK;
}

/* Adds what is there; one that is gone by now is no error. What it is decides about the order; most
 * file systems say so with the name. */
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
    struct entry *run = grow_list(level->run, level->count, &level->capacity, sizeof level->run[0]);
    if (!run)
        return ST_NO_MEMORY;
    level->run = run;
    run[level->count++] = (struct entry){level->names.len, kind};
    buf_add(&level->names, found->d_name, strlen(found->d_name) + 1);
    return buf_ok(&level->names) ? ST_OK : ST_NO_MEMORY;
}

/* nginx's order: directories first, then by the bytes of the name. */
static int compare(const void *a, const void *b, void *level)
{
    const struct entry *x = a, *y = b;
    if ((x->kind == KIND_DIRECTORY) != (y->kind == KIND_DIRECTORY))
        return x->kind == KIND_DIRECTORY ? -1 : 1;
    return strcmp(name_of(level, x), name_of(level, y));
}

/* Reads as many entries as a run holds, and sorts them. Names that begin with a dot are not shown,
 * as by nginx; .larder is one of them. */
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
        if (found->d_name[0] != '.')
            st = add_entry(l, level, found);
    }
    if (level->count)
        qsort_r(level->run, level->count, sizeof level->run[0], compare, level);
    return st;
}

/* --- Looking at an entry --- */

/* Attributes of one file. One that belongs to somebody else is there all the same, and no reason to
 * hide the others. Opened without following a link and without waiting for a pipe's other end: it
 * may have become something else since it was looked at, and is left out then. */
static enum status read_attributes(struct listing *l, int dir, const char *name,
                                   struct details *details)
{
    const struct disk *disk = subvolume_disk(l->sub);
    int fd = disk->open(dir, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, 0);
    if (fd >= 0) {
        enum status st = store_read_attributes(l->sub, fd, l->op, &details->attributes);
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

/* --- Writing the text --- */

static void add_meta(const struct details *details, struct buf *out)
{
    const struct store_attributes *attributes = &details->attributes;
    if (details->unreadable)
        buf_adds(out, ", \"unreadable\":true");
    if (attributes->md5[0])
        buf_addf(out, ", \"md5\":\"%s\"", attributes->md5);
    if (attributes->created)
        buf_addf(out, ", \"created\":%" PRIu64, attributes->created);
    if (attributes->loose)
        buf_adds(out, ", \"loose\":true");
    if (attributes->unlinked)
        buf_adds(out, ", \"unlinked\":true");
    if (attributes->has_size)
        buf_addf(out, ", \"expected\":%" PRIu64, attributes->size);
}

/* The root of a subvolume has other subvolumes in it, it may be: those are other disks, whose
 * errors are not this one's. */
static bool may_show_below(const struct listing *l, const struct level *level)
{
    return l->form == LISTING_BELOW && level == &l->outer && l->op->file[0] &&
           l->entries < BELOW_ENTRIES && loop_now_ms() - l->started_ms < BELOW_MS;
}

/* Opens the directory's own listing. The first run is read before anything is written of it, so
 * that one that cannot be read is merely not shown. */
static void begin_below(struct listing *l, const char *name, struct buf *out)
{
    const int flags = O_RDONLY | O_DIRECTORY | O_NOFOLLOW;
    int fd = subvolume_disk(l->sub)->open(dirfd(l->outer.dir), name, flags, 0);
    if (fd < 0 || level_open(&l->inner, fd))
        return;
    if (read_run(l, &l->inner))
        level_close(&l->inner);
    else
        buf_adds(out, ", \"below\":[\r\n");
}

/* One entry, as nginx writes it, but for the brace at its end. What is asked for beyond comes
 * behind what nginx has. */
static void add_details(struct listing *l, struct level *level, const char *name,
                        const struct details *details, struct buf *out)
{
    static const char *const kinds[] = {"directory", "file", "other"};
    enum kind kind = kind_of(&details->info);
    char date[DATE_SIZE];
    date_format(details->info.st_mtime, date);
    buf_adds(out, level->has_output ? ",\r\n{ \"name\":" : "{ \"name\":");
    json_add_string(out, name, strlen(name));
    buf_addf(out, ", \"type\":\"%s\", \"mtime\":\"%s\"", kinds[kind], date);
    if (kind == KIND_FILE)
        buf_addf(out, ", \"size\":%" PRIu64, (uint64_t)details->info.st_size);
    if (kind == KIND_FILE && l->form != LISTING_PLAIN)
        add_meta(details, out);
    level->has_output = true;
    l->entries++;
}

/* Nothing is written of an entry that is gone by now. */
static enum status add_text(struct listing *l, struct level *level, const struct entry *entry,
                            struct buf *out)
{
    const char *name = name_of(level, entry);
    int dir = dirfd(level->dir);
    struct details details = {.attributes = {.has_size = false}};
    enum status st = stat_entry(l, dir, name, &details.info);
    if (!st && l->form != LISTING_PLAIN && S_ISREG(details.info.st_mode))
        st = read_attributes(l, dir, name, &details);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;
    add_details(l, level, name, &details, out);
    if (S_ISDIR(details.info.st_mode) && may_show_below(l, level))
        begin_below(l, name, out);
    if (!l->inner.dir || level == &l->inner)
        buf_adds(out, " }");
    return ST_OK;
}

/* Runs are read as they are needed, so a piece may hold the end of one and the beginning of the
 * next. */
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
    if (!st && !*more)
        buf_adds(out, l->outer.has_output ? "\r\n]" : "]");
    return st ? st : buf_ok(out) ? ST_OK : ST_NO_MEMORY;
}
