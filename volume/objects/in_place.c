/*
 * Takes and frees the places of parts (in_place.h). All parts of an upload are written into one
 * *shared file*, and a part's *place* is its range in that file. The part's own file is a *stub*,
 * which only points to the place. A *place link* is a hard link to the stub in the upload's
 * directory, and reserves the place. The numbered rules are in in_place.h.
 *
 * A lock on an upload's directory guards its place links and its state. A failure to free a place
 * is ignored, because the next sweep tries again.
 */
#include "volume/objects/in_place.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "volume/disk/disk.h"
#include "volume/disk/subvolumes.h"

#define STATE_ATTRIBUTE "user.larder.parts"
#define SHARED_FILE_MAX (UINT64_C(1) << 41) /* Every ext4 with extents allows this size. */

enum {
    MIB = 1024 * 1024,
    PART_MIN = 5 * MIB,
    PARTS_AHEAD = 64,     /* See in_place_fits(). */
    ALLOCATION = 8 * MIB, /* A stalled client holds at most this much more than it has sent. */
    STATE_TEXT = 48,
    UPLOAD_PATH = sizeof PART_UPLOADS "/" + MD5_HEX
};

/* The values are the letters in STATE_ATTRIBUTE. */
enum stage {
    OPEN = 'o', /* Parts are placed, and a join may take the file. */
    FINAL = 'f' /* The file may be an object, and is only read. */
};

/* An upload whose directory is locked. */
struct upload {
    const struct disk *disk;
    int root, dir;
    int shared; /* This is -1 if the file cannot be opened. */
    enum stage stage;
    uint64_t part_size;
    uint64_t retired; /* Parts up to this number get no new place (rule 2). */
    uint64_t used;    /* The bytes that the shared file takes on the disk. */
};

/* --- Rules --- */

/* An upload's last part, which may be shorter, is rarely a whole number of MiB. */
bool in_place_sets_size(uint64_t size)
{
    return size >= PART_MIN && size % MIB == 0;
}

/* A part that is far ahead would leave a huge hole, which a copy of the disk might fill. */
bool in_place_fits(unsigned number, uint64_t size, uint64_t part_size, uint64_t used)
{
    if (size <= CHECKSUMS_ABOVE || size > part_size)
        return false;
    return number <= SHARED_FILE_MAX / part_size && number <= PARTS_AHEAD + 2 * (used / part_size);
}

/* --- An upload's directory --- */

static const struct disk *disk_of(const struct store_op *op)
{
    return subvolume_disk(subvolumes_find(op->disks, op->subvolume));
}

static bool places_parts(const struct disk *disk, int fd)
{
    return disk->places_parts && disk->places_parts(fd);
}

static const char *upload_path(const char *upload, char path[UPLOAD_PATH])
{
    (void)snprintf(path, UPLOAD_PATH, PART_UPLOADS "/%.32s", upload);
    return path;
}

int in_place_lock(const struct disk *disk, int root, const char *upload)
{
    int dir = part_open_upload(root, upload);
    if (dir < 0)
        return -1;

    /* A disk may have been copied to a file system without locks, which only frees places. */
    if (flock(dir, LOCK_EX) && places_parts(disk, dir)) {
        (void)close(dir);
        return -1;
    }
    return dir;
}

/* Parses the state of an open upload, which is "oPART_SIZE RETIRED". Returns false for any
 * other. */
static bool parse_open_state(const char *text, struct upload *upload)
{
    const char *space = strchr(text, ' ');
    return text[0] == OPEN && space &&
           decimal_parse_bytes(text + 1, (size_t)(space - text - 1), &upload->part_size) &&
           decimal_parse(space + 1, &upload->retired);
}

/* Opens the shared file and reads the state, which is FINAL in case of any doubt. */
static struct upload load(const struct disk *disk, int root, int dir)
{
    struct upload upload = {.disk = disk, .root = root, .dir = dir, .stage = FINAL};
    struct stat info;
    upload.shared = disk->open(dir, PART_SHARED_FILE, O_RDWR | O_NOFOLLOW, 0);
    if (upload.shared < 0 || disk->stat(upload.shared, &info) || info.st_nlink != 1 ||
        !places_parts(disk, dir))
        return upload;
    upload.used = (uint64_t)info.st_blocks * 512;

    char text[STATE_TEXT] = "";
    (void)disk->get_attribute(dir, STATE_ATTRIBUTE, text, sizeof text - 1);
    if (parse_open_state(text, &upload))
        upload.stage = OPEN;
    return upload;
}

static bool set_state(struct upload *upload, enum stage stage, uint64_t retired)
{
    char text[STATE_TEXT];
    (void)snprintf(text, sizeof text, "%c%" PRIu64 " %" PRIu64, (char)stage, upload->part_size,
                   retired);
    if (upload->disk->set_attribute(upload->dir, STATE_ATTRIBUTE, text, strlen(text)))
        return false;

    upload->stage = stage;
    upload->retired = retired;
    return true;
}

/* Returns the part's number, or 0 if the name is not that of a place link. */
static unsigned number_of(const char *place_link)
{
    uint64_t number;
    return strlen(place_link) == PART_DIGITS && decimal_parse(place_link, &number)
               ? (unsigned)number
               : 0;
}

/* Returns true if the upload's directory can be listed, and has exactly this many place links. */
static bool has_exactly(const struct upload *upload, size_t place_links)
{
    DIR *list = disk_list(upload->dir, ".", 0);
    if (!list)
        return false;

    size_t found = 0;
    errno = 0;
    for (const struct dirent *entry; found <= place_links && (entry = readdir(list));)
        found += number_of(entry->d_name) != 0;
    bool matches = !errno && found == place_links;
    (void)closedir(list);
    return matches;
}

/* Removes the upload's directory if it has no place links, and unlocks it. */
static void leave(const struct upload *upload, const char *name)
{
    char path[UPLOAD_PATH];
    if (has_exactly(upload, 0)) {
        (void)upload->disk->unlink(upload->dir, PART_SHARED_FILE);
        (void)unlinkat(upload->root, upload_path(name, path), AT_REMOVEDIR);
    }

    (void)close(upload->dir);
    if (upload->shared >= 0)
        (void)upload->disk->close(upload->shared);
}

/* --- Freeing places --- */

/*
 * Removes a place link, and frees the blocks of its place. If the stub may have had a name, the
 * part's number is retired first (rule 2).
 */
static void free_place(struct upload *upload, const char *place_link, bool may_have_had_name)
{
    unsigned number = number_of(place_link);
    bool must_retire = may_have_had_name && upload->stage == OPEN && number > upload->retired;
    if (must_retire && !set_state(upload, OPEN, number))
        return;
    if (upload->disk->unlink(upload->dir, place_link))
        return;

    /* The bytes of a part that is still being read stay until the upload ends. */
    if (upload->stage == OPEN && !part_is_in_use(upload->shared, number, PART_READING))
        (void)upload->disk->allocate(upload->shared, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                     (off_t)((number - 1) * upload->part_size),
                                     (off_t)upload->part_size);
}

/* A place link is kept if the disk has its stub, or if `keeps` returns true for the stub's path. */
struct exception {
    bool (*keeps)(const struct exception *exception, const char *path);
    const struct store_op *op;
    bool (*is_quarantined)(const struct store_op *op);
};

/* Returns true if the part is still arriving, or if that cannot be found out. */
static bool may_have_writer(const struct upload *upload, const char *place_link)
{
    struct stat info;
    if (upload->shared >= 0)
        return part_is_in_use(upload->shared, number_of(place_link), PART_WRITING);
    return !upload->disk->stat_at(upload->dir, PART_SHARED_FILE, &info) || errno != ENOENT;
}

/* Frees a place if it is certain that nobody needs it. `exception` may be NULL. */
static void review(struct upload *upload, const char *place_link, const struct exception *exception)
{
    if (may_have_writer(upload, place_link))
        return;

    /* The place link of a part that never arrived completely is still empty (ENOMSG). A corrupt
     * place link (ENODATA) is freed too, but its stub may have had a name. */
    struct part_stub linked, named;
    int err = part_stub_read(upload->dir, place_link, &linked);
    if (err == ENOMSG || err == ENODATA)
        free_place(upload, place_link, err == ENODATA);
    if (err)
        return;

    /* The place is not needed if the stub is gone, or if an ordinary file has replaced it. */
    err = part_stub_read(upload->root, linked.path, &named);
    bool is_replaced = err == ENOMSG;
    bool is_gone = err == ENOENT && !(exception && exception->keeps(exception, linked.path));
    if (is_replaced || is_gone)
        free_place(upload, place_link, true);
}

/* Locks the upload `name`, and frees the place of `place_link` if nobody needs it. If `place_link`
 * is NULL, this only removes a directory without place links. */
static void lock_and_review(const struct disk *disk, int root, const char *name,
                            const char *place_link, const struct exception *exception)
{
    int dir = in_place_lock(disk, root, name);
    if (dir < 0)
        return;

    struct upload upload = load(disk, root, dir);
    if (place_link)
        review(&upload, place_link, exception);
    leave(&upload, name);
}

/*
 * Keeps a place link whose stub is another generation of the part than the file that was deleted or
 * replaced. A place link whose path is not that of a part is corrupt, and is not kept.
 */
static bool is_other_generation(const struct exception *exception, const char *path)
{
    struct part_name name;
    bool is_corrupt = part_name_parse(path, &name) == ENOENT;
    return !is_corrupt && strcmp(path, exception->op->file) != 0;
}

void in_place_release(const struct store_op *op, int root)
{
    const struct exception exception = {.keeps = is_other_generation, .op = op};
    struct part_name name;
    if (!part_name_parse(op->file, &name))
        lock_and_review(disk_of(op), root, name.upload, name.place_link, &exception);
}

static bool is_in_quarantine(const struct exception *exception, const char *path)
{
    struct store_op stub = *exception->op;
    stub.file = path;
    return exception->is_quarantined(&stub);
}

static bool has_stub(int root, int dir, const char *place_link)
{
    struct part_stub linked, named;
    return part_stub_read(dir, place_link, &linked) == 0 &&
           part_stub_read(root, linked.path, &named) == 0;
}

/* Frees the stale places of one upload. It takes the lock only for a place link that seems to be
 * stale. Reading thousands of stubs at the scrub's priority can take minutes, and each part that
 * waits for the lock occupies a thread of the disk. */
static void sweep_upload(int root, const char *name, const struct exception *exception)
{
    const struct disk *disk = disk_of(exception->op);
    char path[UPLOAD_PATH];
    DIR *list = disk_list(root, upload_path(name, path), O_NOFOLLOW);
    if (!list)
        return;

    bool has_place_links = false;
    for (const struct dirent *entry; (entry = readdir(list));) {
        if (!number_of(entry->d_name))
            continue;
        has_place_links = true;
        if (!has_stub(root, dirfd(list), entry->d_name))
            lock_and_review(disk, root, name, entry->d_name, exception);
    }
    (void)closedir(list);

    if (!has_place_links)
        lock_and_review(disk, root, name, NULL, exception);
}

void in_place_sweep(const struct store_op *op, bool (*is_quarantined)(const struct store_op *op))
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return;

    const struct exception exception = {is_in_quarantine, op, is_quarantined};
    DIR *list = disk_list(root, PART_UPLOADS, O_NOFOLLOW);
    for (const struct dirent *entry; list && (entry = readdir(list));)
        if (strlen(entry->d_name) == MD5_HEX)
            sweep_upload(root, entry->d_name, &exception);

    if (list)
        (void)closedir(list);
    (void)subvolume_disk(sub)->close(root);
}

/* --- Writing a part --- */

/* Creates the shared file, if this part may set the part size and the upload has no place links. If
 * place links have lost their shared file, a new file would give their stubs zeros. */
static void create_shared_file(struct upload *upload, uint64_t part_size)
{
    if (!in_place_sets_size(part_size) || !has_exactly(upload, 0))
        return;

    upload->part_size = part_size;
    upload->shared =
        upload->disk->open(upload->dir, PART_SHARED_FILE, O_RDWR | O_CREAT | O_EXCL, 0644);
    if (upload->shared >= 0)
        (void)set_state(upload, OPEN, 0);
}

enum origin { ARRIVING, MOVED };

/* Applies rule 2. */
static bool may_use_place(const struct upload *upload, unsigned number, enum origin origin)
{
    if (number > upload->retired)
        return true;
    return origin == MOVED && !part_is_in_use(upload->shared, number, PART_READING);
}

/* Takes the part's place by linking `temp` into the upload's directory. On success, the upload's
 * descriptor of the shared file moves to the place. Otherwise, place->fd stays -1. */
static void take_place(struct upload *upload, struct place *place, const char *temp,
                       enum origin origin)
{
    unsigned number = place->name.number;
    if (upload->stage != OPEN || !may_use_place(upload, number, origin) ||
        !in_place_fits(number, place->size, upload->part_size, upload->used))
        return;

    place->offset = (number - 1) * upload->part_size;
    if (lseek(upload->shared, (off_t)place->offset, SEEK_SET) < 0)
        return;
    if (upload->disk->link(upload->root, temp, upload->dir, place->name.place_link))
        return;
    if (!part_announce_use(upload->shared, number, PART_WRITING)) {
        free_place(upload, place->name.place_link, false);
        return;
    }

    place->fd = upload->shared;
    upload->shared = -1;
}

static struct place begin(const struct store_op *op, int root, const char *temp, uint64_t size,
                          enum origin origin)
{
    const struct disk *disk = disk_of(op);
    struct place place = {.fd = -1, .disk = disk, .root = root, .size = size};
    if (part_name_parse(op->file, &place.name) || !places_parts(disk, root))
        return place;

    /* A place link knows its stub only by the path, so a file that may replace a stub is
     * ordinary. */
    struct stat info;
    if (origin == ARRIVING && (!disk->stat_at(root, op->file, &info) || errno != ENOENT))
        return place;

    char path[UPLOAD_PATH];
    if (in_place_sets_size(size)) {
        (void)disk->mkdir(root, PART_UPLOADS, 0755);
        (void)disk->mkdir(root, upload_path(place.name.upload, path), 0755);
    }
    int dir = in_place_lock(disk, root, place.name.upload);
    if (dir < 0)
        return place;

    struct upload upload = load(disk, root, dir);
    if (upload.shared < 0)
        create_shared_file(&upload, size);
    take_place(&upload, &place, temp, origin);
    leave(&upload, place.name.upload);
    return place;
}

struct place in_place_begin(const struct store_op *op, int root, const char *temp, uint64_t size)
{
    return begin(op, root, temp, size, ARRIVING);
}

struct place in_place_begin_move(const struct store_op *op, int root, const char *temp,
                                 uint64_t size)
{
    return begin(op, root, temp, size, MOVED);
}

/* The pin is a lock on the temporary file. The place link is that file's second link. */
int in_place_pin(const struct place *place, int fd)
{
    while (flock(fd, LOCK_EX))
        if (errno != EINTR)
            return errno;

    struct stat info;
    int err = 0;
    if (place->disk->stat(fd, &info))
        err = errno;
    else if (info.st_nlink < 2)
        err = ECANCELED;

    if (err)
        in_place_unpin(fd);
    return err;
}

void in_place_unpin(int fd)
{
    (void)flock(fd, LOCK_UN);
}

/* Concurrent writes to allocated blocks neither wait for each other nor fragment the file. If the
 * disk is full or faulty, the write reports that. */
void in_place_allocate(struct place *place, uint64_t end)
{
    assert(end <= place->size);
    while (place->allocated < end) {
        uint64_t left = place->size - place->allocated;
        uint64_t len = left < ALLOCATION ? left : ALLOCATION;
        (void)place->disk->allocate(place->fd, 0, (off_t)(place->offset + place->allocated),
                                    (off_t)len);
        place->allocated += len;
    }
}

int in_place_make_stub(const struct place *place, const char *path, int fd)
{
    /* A deposit may be adopted with another generation, but not as another part. */
    struct part_name name;
    if (part_name_parse(path, &name) || name.number != place->name.number ||
        strcmp(name.upload, place->name.upload) != 0)
        return EINVAL;

    char line[PART_STUB_LINE];
    part_stub_format(place->offset, path, line);
    for (size_t done = 0; done < sizeof line;) {
        ssize_t n = place->disk->write(fd, line + done, sizeof line - done);
        if (n > 0)
            done += (size_t)n;
        else if (n == 0 || errno != EINTR)
            return n ? errno : EIO;
    }

    if (place->disk->truncate(fd, (off_t)place->size))
        return errno;
    return place->disk->set_attribute(fd, PART_STUB_ATTRIBUTE, "1", 1) ? errno : 0;
}

void in_place_end(const struct place *place)
{
    (void)place->disk->close(place->fd);
    lock_and_review(place->disk, place->root, place->name.upload, place->name.place_link, NULL);
}

/* --- Joining --- */

/* Takes away a place link whose part is still arriving. The lock waits for a write in progress. */
static void cancel_if_arriving(struct upload *upload, const char *place_link)
{
    int fd = upload->disk->open(upload->dir, place_link, O_RDONLY | O_NOFOLLOW | O_NONBLOCK, 0);
    if (fd < 0)
        return;

    struct stat info;
    bool is_locked = flock(fd, LOCK_EX) == 0;
    if (is_locked && upload->disk->stat(fd, &info) == 0 && info.st_size == 0)
        free_place(upload, place_link, false);
    (void)upload->disk->close(fd);
}

/* Returns true if both paths belong to the same key, and `path` has the lower generation. */
static bool is_earlier_generation(const char *path, const char *current)
{
    struct key key, current_key;
    uint64_t generation, current_generation;
    enum naming naming;
    struct label label;
    if (name_parse(path, strlen(path), &key, &generation, &naming, &label) ||
        name_parse(current, strlen(current), &current_key, &current_generation, &naming, &label))
        return false;
    return !key_order(key.bytes, key.len, current_key.bytes, current_key.len) &&
           generation < current_generation;
}

/* Cancels an attempt that is arriving. Returns true if a stub has the place, and describes it. */
static bool cancel_or_find_stub(const struct store_op *op, int root, struct part_stub *stub)
{
    struct part_name name;
    if (part_name_parse(op->file, &name))
        return false;
    int dir = in_place_lock(disk_of(op), root, name.upload);
    if (dir < 0)
        return false;

    struct upload upload = load(disk_of(op), root, dir);
    cancel_if_arriving(&upload, name.place_link);
    bool is_taken = part_stub_read(dir, name.place_link, stub) == 0;
    leave(&upload, name.upload);
    return is_taken;
}

/* A later generation stays, because its client may have been told that it is stored. An earlier one
 * is garbage that the master would delete within seconds. */
void in_place_supersede(const struct store_op *op)
{
    struct subvolume *sub;
    enum status st;
    int root = store_enter(op, SUBVOLUME_DELETE, &sub, &st);
    if (root < 0)
        return;

    struct part_stub stub;
    bool is_taken = cancel_or_find_stub(op, root, &stub);
    (void)subvolume_disk(sub)->close(root);

    if (is_taken && is_earlier_generation(stub.path, op->file)) {
        struct store_op deletion = *op;
        deletion.file = stub.path;
        (void)store_delete(&deletion);
    }
}

/* The stage becomes FINAL before the file is linked. The journal keeps that order, so no part is
 * placed in the object after a crash. */
int in_place_take(const struct disk *disk, int root, int lock, size_t count, const char *temp)
{
    struct upload upload = load(disk, root, lock);
    bool may_take = upload.stage == OPEN && has_exactly(&upload, count);
    if (may_take)
        may_take = set_state(&upload, FINAL, upload.retired);
    if (may_take && disk->link(lock, PART_SHARED_FILE, root, temp) == 0)
        return upload.shared;

    if (upload.shared >= 0)
        (void)disk->close(upload.shared);
    return -1;
}
