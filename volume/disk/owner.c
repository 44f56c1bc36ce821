/*
 * Tracks and enforces the ownership of disks (see owner.h).
 *
 * Each disk stores its owners in its .larder directory, so it stays owned wherever it is mounted.
 * The first check of a disk reads those files before any request can use the disk.
 *
 * Each disk has a read-write lock, `changes`. A change holds it for reading, from its final
 * ownership check until its rename or unlink is done. A claim holds it for writing. A claim
 * therefore waits for the changes in progress, and no change of the previous owner can take effect
 * after it.
 */
#include "volume/disk/owner.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "common/format/objects/compact_attribute.h"
#include "common/format/objects/key.h"
#include "volume/disk/disk.h"
#include "volume/disk/disk_queue.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"

enum {
    ACTIVE_MS = 1000, /* an owner seen this recently is active; health checks come twice a second */
    /* The process counts as stalled this long after a tick. Added to the interval between health
     * checks, this must stay well below ACTIVE_MS. */
    STALL_MS = OWNERS_TICK_MS + 30,
    SAVE_MS = 5000, /* minimum time between two saves of an epoch's number */
    /* The master commits a change to its index after the disk has made it, so the epoch's number
     * rises later. The number is therefore still saved for this long after a change. */
    SETTLE_MS = 10000,
    CLAIM_WAIT_MS = 5000 /* how long a claim waits for changes in progress */
};

static const struct owner nobody;     /* It has no store, so setting it removes an owner. */
static atomic_uint_least64_t tick_ms; /* loop_now_ms() of the last owners_tick(), or 0 */

/* The lock prefers writers, so that a stream of changes cannot starve a claim. */
void disk_owner_init(struct disk_owner *owner)
{
    owner->changes = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
    (void)pthread_mutex_init(&owner->saving, NULL);
    (void)pthread_mutex_init(&owner->lock, NULL);
}

static void free_owners(struct shard_owner *entry)
{
    while (entry) {
        struct shard_owner *next = entry->next;
        free(entry);
        entry = next;
    }
}

void disk_owner_destroy(struct disk_owner *owner)
{
    free_owners(owner->first);
    deleted_names_free(&owner->deleted);
    (void)pthread_rwlock_destroy(&owner->changes);
    (void)pthread_mutex_destroy(&owner->saving);
    (void)pthread_mutex_destroy(&owner->lock);
}

/* --- The list of owners. The caller holds the disk_owner's mutex. --- */

static struct shard_owner *find_shard(const struct disk_owner *owners, unsigned shard)
{
    struct shard_owner *entry = owners->first;
    while (entry && entry->shard != shard)
        entry = entry->next;
    return entry;
}

/* Returns the owner with this epoch, or NULL. An owner that has released the disk does not
 * match. */
static struct shard_owner *find_epoch(const struct disk_owner *owners, const struct epoch *epoch)
{
    struct shard_owner *entry = owners->first;
    while (entry &&
           (strcmp(entry->owner.epoch.id, epoch->id) != 0 || owner_has_released(&entry->owner)))
        entry = entry->next;
    return entry;
}

/* Returns true if the owner holds the disk and was seen within ACTIVE_MS. Its silence does not
 * count while this process is stalled. See owners_tick(). */
static bool is_active(const struct shard_owner *entry)
{
    uint64_t tick = tick_ms, now = loop_now_ms();
    if (tick && now > tick + STALL_MS)
        now = tick + STALL_MS;
    return !owner_has_released(&entry->owner) && now < entry->seen_ms + ACTIVE_MS;
}

/* Sets the shard's owner in the list at *link, or removes it if `owner` has no store. The new owner
 * counts as just seen, because one that was read from the disk may well be active. */
static void set_owner(struct shard_owner **link, unsigned shard, const struct owner *owner)
{
    while (*link && (*link)->shard < shard)
        link = &(*link)->next;
    struct shard_owner *entry = *link && (*link)->shard == shard ? *link : NULL;
    struct shard_owner *next = entry ? entry->next : *link;

    if (!owner->store[0]) {
        free(entry);
        *link = next;
        return;
    }

    /* An epoch can claim a disk that it has just inherited and changed. The number that commits
     * that change is still to come, and must be saved too. */
    bool is_same_epoch = entry && strcmp(entry->owner.epoch.id, owner->epoch.id) == 0;
    uint64_t changed_ms = is_same_epoch ? entry->changed_ms : 0;

    if (!entry)
        entry = xmalloc(sizeof *entry);

    uint64_t now = loop_now_ms();
    *entry = (struct shard_owner){.next = next,
                                  .shard = shard,
                                  .owner = *owner,
                                  .saved = owner->epoch.number,
                                  .saved_ms = now,
                                  .seen_ms = now,
                                  .changed_ms = changed_ms};
    *link = entry;
}

/* --- The owner files --- */

/* Adds the owner in the file `name` to the list. A malformed file is ignored. */
static enum status read_file(int meta, const char *name, const char *subvolume,
                             struct shard_owner **first)
{
    SCOPED_BUF text = {};
    struct owner owner;
    enum status st = durable_read(meta, name, &text);
    if (!st && owner_parse(&owner, buf_text(&text)))
        set_owner(first, owner_shard_of_file(name), &owner);
    else if (!st)
        log_event(LOG_ERROR, "owner",
                  "subvolume=\"%s\" error=\".larder/%s is malformed and is ignored\"", subvolume,
                  name);
    return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

/* Reads all owner files of a disk. A WebDAV server does not enforce ownership, so a disk that it
 * has served may still have owner files of a previous store. If the files name different stores,
 * the store of the lowest-numbered shard counts, and the owners from other stores are dropped from
 * the list. */
static enum status read_files(int root, const char *subvolume, struct shard_owner **first)
{
    DIR *meta = disk_list(root, ".larder", 0);
    if (!meta)
        return errno == ENOENT ? ST_OK : status_of_errno(errno);

    enum status st = ST_OK;
    const struct dirent *file;
    while (!st && (errno = 0, file = readdir(meta)))
        if (owner_shard_of_file(file->d_name))
            st = read_file(dirfd(meta), file->d_name, subvolume, first);
    if (!st && errno)
        st = status_of_errno(errno);
    (void)closedir(meta);

    /* Drop the owners that belong to another store than the first owner. */
    for (struct shard_owner *entry = *first; !st && entry && entry->next;)
        if (strcmp(entry->owner.store, entry->next->owner.store) == 0)
            entry = entry->next;
        else
            set_owner(&entry->next, entry->next->shard, &nobody);
    return st;
}

/* Writes the shard's owner file durably, or removes it if `owner` has no store. */
static enum status write_file(int root, unsigned shard, const struct owner *owner)
{
    SCOPED_BUF text = {};
    char name[OWNER_FILE_SIZE];
    owner_file(shard, name);

    enum status st = durable_mkdir(root, ".larder");
    if (st)
        return st;
    int meta = openat(root, ".larder", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (meta < 0)
        return status_of_errno(errno);

    if (owner->store[0]) {
        owner_write(owner, &text);
        buf_addc(&text, '\n');
        st = durable_write(meta, name, text.data, text.len);
    } else {
        bool is_gone = unlinkat(meta, name, 0) == 0 || errno == ENOENT;
        if (!is_gone || fsync(meta))
            st = status_of_errno(errno);
    }

    (void)close(meta);
    return st;
}

/*
 * Changes a shard's owner, first on the disk and then in memory. The caller holds `changes` for
 * writing.
 *
 * With `even_full`, the change also succeeds if the disk has no space for the owner file, so that
 * the new owner can delete garbage. The file then still names the previous owner. If the volume
 * restarts and reads that file, the master can claim the disk from the previous owner again.
 */
static enum status change_owner(struct disk_owner *owners, int root, unsigned shard,
                                const struct owner *owner, bool even_full)
{
    enum status st = write_file(root, shard, owner);
    if (st && (st != ST_NO_SPACE || !even_full))
        return st;

    SCOPED_LOCK(&owners->lock);
    set_owner(&owners->first, shard, owner);
    return ST_OK;
}

void disk_owner_read(struct disk_owner *owners, const char *subvolume, int root, bool is_new)
{
    struct shard_owner *first = NULL;
    (void)pthread_mutex_lock(&owners->lock);
    is_new = is_new || owners->read_error;
    (void)pthread_mutex_unlock(&owners->lock);
    if (!is_new)
        return;

    (void)pthread_rwlock_wrlock(&owners->changes);
    enum status st = read_files(root, subvolume, &first);
    for (struct shard_owner *entry = first; entry; entry = entry->next)
        entry->is_from_last_run = true;

    (void)pthread_mutex_lock(&owners->lock);
    free_owners(owners->first);
    owners->first = first;
    owners->read_error = st;
    (void)pthread_mutex_unlock(&owners->lock);
    (void)pthread_rwlock_unlock(&owners->changes);
}

/*
 * Saves the owner's current number, unless the disk already has `number` or a higher one. Callers
 * that wait for each other therefore share one write.
 *
 * The caller holds `changes`, which keeps claims out. Otherwise, this could overwrite the owner
 * file that a claim has just written.
 */
static enum status save_number(struct disk_owner *owners, struct shard_owner *entry,
                               struct disk_queue *queue, int root, uint64_t number)
{
    SCOPED_LOCK(&owners->saving);
    (void)pthread_mutex_lock(&owners->lock);
    const struct owner owner = entry->owner;
    bool is_saved = entry->saved >= number;
    if (!is_saved)
        entry->saved_ms = loop_now_ms();
    (void)pthread_mutex_unlock(&owners->lock);
    if (is_saved)
        return ST_OK;

    uint64_t began = disk_queue_wait_begin(queue);
    enum status st = write_file(root, entry->shard, &owner);
    disk_queue_wait_end(queue, began);
    if (st)
        return st;

    SCOPED_LOCK(&owners->lock);
    entry->saved = owner.epoch.number;
    entry->is_from_last_run = false;
    return ST_OK;
}

/*
 * Unless `now` is set, a higher epoch number is saved only if it was seen soon after the owner had
 * changed the disk. Otherwise, nothing on the disk depends on the higher number.
 */
void disk_owner_save(struct disk_owner *owners, struct disk_queue *queue, int root, bool now)
{
    SCOPED_READ_LOCK(&owners->changes);
    uint64_t ms = loop_now_ms();
    bool all_are_saved = true;
    for (struct shard_owner *entry = owners->first; entry; entry = entry->next) {
        (void)pthread_mutex_lock(&owners->lock);
        uint64_t number = now ? entry->owner.epoch.number : entry->needed;
        bool is_behind = number > entry->saved;
        bool is_due = now || ms >= entry->saved_ms + SAVE_MS;
        (void)pthread_mutex_unlock(&owners->lock);

        if (is_behind && (!is_due || save_number(owners, entry, queue, root, number)))
            all_are_saved = false;
    }

    /* The saved numbers now cover every deletion that is older than SETTLE_MS. */
    SCOPED_LOCK(&owners->lock);
    if (all_are_saved && ms >= owners->aged_ms + SETTLE_MS) {
        deleted_names_age(&owners->deleted);
        owners->aged_ms = loop_now_ms();
    }
}

static void save_one(void *, struct subvolume *sub)
{
    enum status st;
    if (subvolume_state(sub) >= SUBVOLUME_READ_ONLY)
        return; /* The disk is read-only or missing. */

    int root = subvolume_enter(sub, SUBVOLUME_READ, "owner", &st);
    if (root < 0)
        return;
    disk_owner_save(subvolume_owner(sub), subvolume_queue(sub), root, true);
    (void)subvolume_disk(sub)->close(root);
}

void owners_save(struct subvolumes *disks)
{
    subvolumes_each(disks, save_one, NULL);
}

/* --- Requests from owners --- */

/* Marks the owner as seen, and raises its epoch's number. Soon after a change of the disk, that
 * number must also be saved. The caller holds the disk_owner's mutex. */
static void note_seen(struct shard_owner *entry, const struct epoch *epoch)
{
    entry->seen_ms = loop_now_ms();
    if (epoch->number > entry->owner.epoch.number)
        entry->owner.epoch.number = epoch->number;
    if (entry->seen_ms - entry->changed_ms < SETTLE_MS)
        entry->needed = entry->owner.epoch.number;
}

/* Returns the shard for which `epoch` owns the disk, and copies that owner to *owner. Returns 0 if
 * the epoch owns nothing there, or if `sub` is NULL. */
static unsigned owned_by(struct subvolume *sub, const struct epoch *epoch, struct owner *owner)
{
    if (!sub)
        return 0;

    struct disk_owner *owners = subvolume_owner(sub);
    SCOPED_LOCK(&owners->lock);
    const struct shard_owner *entry = find_epoch(owners, epoch);
    unsigned shard = entry ? entry->shard : 0;
    *owner = entry ? entry->owner : nobody;
    return shard;
}

/* Notes a request from `epoch`. Returns true if that epoch owns the disk or the disk has no
 * owner. */
static bool note_request(struct subvolume *sub, const struct epoch *epoch)
{
    struct disk_owner *owners = subvolume_owner(sub);
    SCOPED_LOCK(&owners->lock);
    struct shard_owner *entry = find_epoch(owners, epoch);
    if (entry)
        note_seen(entry, epoch);
    return entry || !owners->first;
}

/* A request also passes if its epoch owns the volume's own directory (subvolume 0), and its shard
 * has no owner on this disk yet. owners_begin_change() then decides whether the epoch becomes this
 * disk's owner too (see inherit_owner()). */
bool owners_note_request(struct subvolumes *disks, unsigned subvolume, const struct epoch *epoch)
{
    struct owner owner;
    bool active;
    struct subvolume *sub = epoch->id[0] ? subvolumes_find(disks, subvolume) : NULL;
    if (!sub)
        return true;
    if (note_request(sub, epoch))
        return true;

    unsigned shard = owned_by(subvolumes_find(disks, 0), epoch, &owner);
    if (!shard)
        return false;
    bool shard_has_owner = owners_report(disks, subvolume, shard, &owner, &active);
    if (!shard_has_owner)
        return true;
    return note_request(sub, epoch); /* Another request may just have made this epoch the owner. */
}

static void note_on_disk(void *arg, struct subvolume *sub)
{
    (void)note_request(sub, arg);
}

void owners_note_health_check(struct subvolumes *disks, const struct epoch *epoch)
{
    struct epoch copy = *epoch;
    if (epoch->id[0])
        subvolumes_each(disks, note_on_disk, &copy);
}

/* Moves the time at which each owner was seen forward by the length of a stall that has just ended.
 * `arg` points to that length. */
static void discount_stall(void *arg, struct subvolume *sub)
{
    const uint64_t *stall_ms = arg;
    struct disk_owner *owners = subvolume_owner(sub);
    SCOPED_LOCK(&owners->lock);
    uint64_t now = loop_now_ms();
    for (struct shard_owner *entry = owners->first; entry; entry = entry->next)
        entry->seen_ms = now - entry->seen_ms > *stall_ms ? entry->seen_ms + *stall_ms : now;
}

void owners_tick(struct subvolumes *disks)
{
    uint64_t last = tick_ms, now = loop_now_ms();
    if (last && now > last + STALL_MS)
        subvolumes_each(disks, discount_stall, &(uint64_t){now - last - STALL_MS});
    tick_ms = now;
}

bool owners_report(struct subvolumes *disks, unsigned subvolume, unsigned shard,
                   struct owner *owner, bool *active)
{
    struct subvolume *sub = subvolumes_find(disks, subvolume);
    struct disk_owner *owners = sub ? subvolume_owner(sub) : NULL;
    *owner = nobody;
    *active = false;
    if (!owners)
        return false;

    SCOPED_LOCK(&owners->lock);
    const struct shard_owner *current = find_shard(owners, shard);
    const struct shard_owner *entry = current ? current : owners->first;
    if (entry) {
        *owner = entry->owner;
        *active = is_active(entry);
    }
    return current != NULL;
}

void owners_each(struct subvolumes *disks, unsigned subvolume,
                 void (*fn)(void *arg, const struct shard_owner *entry, bool active), void *arg)
{
    struct subvolume *sub = subvolumes_find(disks, subvolume);
    if (!sub)
        return;

    struct disk_owner *owners = subvolume_owner(sub);
    SCOPED_LOCK(&owners->lock);
    for (const struct shard_owner *entry = owners->first; entry; entry = entry->next)
        fn(arg, entry, is_active(entry));
}

/* --- Finding objects on a disk without an owner --- */

/*
 * Returns true if the files at or below the directory entry `name` count as objects. `inside` is
 * this function's result for the parent directory.
 *
 * Objects are stored below directories with names like "3e" or "sv00". Such a directory can be at
 * any depth, because the volume's URL may have included a path prefix, as in http://host/data.
 * Files in a subvolume's lost+found do not count, because that directory belongs to the file
 * system.
 */
static bool may_hold_objects(const char *name, bool inside, bool in_subvolume)
{
    if (in_subvolume && strcmp(name, "lost+found") == 0)
        return false;
    return inside || (strlen(name) == 2 && strspn(name, "0123456789abcdef") == 2) ||
           path_subvolume(name, strlen(name)) != 0;
}

/*
 * Returns true if there may be an object at or below `path`. `inside` is the result of
 * may_hold_objects() for `path`.
 *
 * Anything that cannot be examined counts as an object. The exception is a permission error when
 * `inside` is false, as for a lost+found that belongs to root. A subvolume that is a symbolic link
 * is followed. A dangling link counts as an object, because its disk may merely be unmounted.
 */
static bool has_objects(int root, const char *path, unsigned depth, bool inside)
{
    /* The first limit ends loops of links. The second allows for minikeyvalue's naming
     * (common/format/objects/name.h), in which a long key has hundreds of directories. */
    enum { OUTSIDE_MAX = 32, INSIDE_MAX = KEY_CAPACITY };
    if (depth > (inside ? INSIDE_MAX : OUTSIDE_MAX))
        return true;

    bool subvolume = path_subvolume(path, strlen(path)) != 0;

    /* For a file, this fails with ENOTDIR. The file is then an object if it is `inside`. */
    DIR *dir = disk_list(root, path, inside && !subvolume ? O_NOFOLLOW : 0);
    if (!dir && subvolume)
        return true;
    if (!dir && errno == ENOENT)
        return false;
    if (!dir)
        return inside || depth == 0 || (errno != ENOTDIR && errno != EACCES);

    bool found = false;
    const struct dirent *entry;
    while (!found && (errno = 0, entry = readdir(dir))) {
        if (entry->d_name[0] == '.')
            continue;
        bool entry_is_inside = may_hold_objects(entry->d_name, inside, subvolume);
        found = has_objects(dirfd(dir), entry->d_name, depth + 1, entry_is_inside);
    }
    found = found || errno;
    (void)closedir(dir);
    return found;
}

bool owners_disk_has_objects(int root)
{
    return has_objects(root, ".", 0, false);
}

/* --- Changes --- */

/* Returns true if `heir` may own a disk without a claim. If other shards own the disk, they must
 * know it by the same store and location. Otherwise it must be empty. */
static bool may_inherit(const struct disk_owner *owners, int root, const struct owner *heir)
{
    if (!owners->first)
        return !owners_disk_has_objects(root);
    const struct owner *other = &owners->first->owner;
    return !strcmp(other->store, heir->store) && !strcmp(other->location, heir->location);
}

/*
 * If the change's epoch owns the volume's own directory (subvolume 0), makes that epoch an owner of
 * this disk too. This happens at each shard's first change to a subvolume that was just created, or
 * to an empty disk that was just mounted.
 *
 * Returns ST_NOT_LEADER if the disk has objects but no owner. It also does so if the disk's owner
 * files show that it belongs to another store, or at another VOLUME/svXX.
 */
static enum status inherit_owner(const struct owners_change *change, struct disk_owner *owners)
{
    struct owner owner;
    char name[PATH_SUBVOLUME_NAME];
    unsigned shard = owned_by(subvolumes_find(change->disks, 0), change->epoch, &owner);
    if (change->subvolume == 0 || !shard)
        return ST_NOT_LEADER;

    path_subvolume_name(change->subvolume, name);
    size_t len = strlen(owner.location);
    size_t space = sizeof owner.location - len;
    int added = snprintf(owner.location + len, space, "/%s", name);
    if ((size_t)added >= space)
        return ST_INTERNAL;

    SCOPED_WRITE_LOCK(&owners->changes);
    enum status st = ST_OK;
    if (!find_shard(owners, shard)) {
        /*
         * A disk that is too full for the owner file is inherited only if another shard's file
         * already records the store.
         */
        bool has_owner = owners->first != NULL;
        if (may_inherit(owners, change->root, &owner))
            st = change_owner(owners, change->root, shard, &owner, has_owner);
        else
            st = ST_NOT_LEADER;
    }
    return st;
}

/* Returns ST_FORBIDDEN if the open file was written by a request with an epoch. For other requests,
 * writing.c puts a leading '0' before the creation time. A file has no creation time if larder did
 * not write it, or if the file system has no extended attributes. */
static enum status check_creation(int fd)
{
    char text[COMPACT_ATTRIBUTE_SIZE] = "";
    struct compact_content content;
    const char *created = text;

    ssize_t len = fgetxattr(fd, COMPACT_ATTRIBUTE, text, sizeof text - 1);
    if (len > 0) {
        compact_attribute_decode(&content, text, (size_t)len);
        created = compact_attribute_split(content.text).created;
    } else if (len == 0 || errno == ENODATA) {
        len = fgetxattr(fd, "user.larder.created", text, sizeof text - 1);
    }

    if (len < 0 && errno != ENODATA && errno != EOPNOTSUPP && errno != ENOSYS)
        return ST_IO;
    return created[0] && created[0] != '0' ? ST_FORBIDDEN : ST_OK;
}

/* Returns ST_OK if a request without an epoch may change `file` on a disk that has an owner. A file
 * that cannot be examined may be the owner's, so it gives an error. */
static enum status check_unowned(int root, const char *file)
{
    int fd = openat(root, file, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT || errno == ENOTDIR || errno == ELOOP || errno == ENAMETOOLONG
                   ? ST_OK
                   : status_of_errno(errno);

    enum status st = check_creation(fd);
    (void)close(fd);
    return st;
}

/* Decides whether the change is allowed, and notes it for its owner. Returns ST_NOT_FOUND if its
 * epoch does not own this disk. A request without an epoch may change any file once all owners have
 * released the disk. The caller holds `changes`. */
static enum status check_change(const struct owners_change *change, struct disk_owner *owners)
{
    (void)pthread_mutex_lock(&owners->lock);
    enum status unread = owners->read_error;
    struct shard_owner *ours = find_epoch(owners, change->epoch);
    bool released = true;
    for (const struct shard_owner *entry = owners->first; entry && released; entry = entry->next)
        released = owner_has_released(&entry->owner);
    if (ours) {
        ours->changed_ms = loop_now_ms();
        note_seen(ours, change->epoch);
    }
    (void)pthread_mutex_unlock(&owners->lock);

    if (unread)
        return unread;
    if (change->epoch->id[0])
        return ours ? ST_OK : ST_NOT_FOUND;
    return released ? ST_OK : check_unowned(change->root, change->file);
}

enum status owners_begin_change(const struct owners_change *change)
{
    struct subvolume *sub = subvolumes_find(change->disks, change->subvolume);
    struct disk_owner *owners = subvolume_owner(sub);
    enum status st = ST_OK;

    for (int tries = 0; !st; tries++) {
        if (change->exclusive)
            (void)pthread_rwlock_wrlock(&owners->changes);
        else
            (void)pthread_rwlock_rdlock(&owners->changes);

        st = subvolume_is_at(sub, change->root) ? check_change(change, owners) : ST_UNAVAILABLE;
        if (!st)
            return ST_OK;
        (void)pthread_rwlock_unlock(&owners->changes);

        /* An epoch that does not own the disk gets one chance to inherit it. */
        bool is_not_owner = st == ST_NOT_FOUND;
        if (is_not_owner && tries == 0)
            st = inherit_owner(change, owners);
        else if (is_not_owner)
            st = ST_NOT_LEADER;
    }

    if (st == ST_FORBIDDEN) {
        struct owner owner;
        bool active;
        (void)owners_report(change->disks, change->subvolume, 1, &owner, &active);
        log_event(LOG_WARN, "owner",
                  "request=%s path=\"%s\" event=refused store=%s master=%s advice=\"only that "
                  "master may change this object; stop it to release its disks\"",
                  change->request, change->file, owner.store, owner.master);
    }
    return st;
}

void owners_end_change(struct subvolume *sub)
{
    (void)pthread_rwlock_unlock(&subvolume_owner(sub)->changes);
}

void owners_note_deletion(struct subvolume *sub, const char *file)
{
    struct disk_owner *owners = subvolume_owner(sub);
    SCOPED_LOCK(&owners->lock);
    deleted_names_add(&owners->deleted, file);
}

enum status owners_prepare_creation(struct subvolume *sub, int root, const struct epoch *epoch,
                                    const char *file)
{
    struct disk_owner *owners = subvolume_owner(sub);
    (void)pthread_mutex_lock(&owners->lock);
    struct shard_owner *entry = find_epoch(owners, epoch);
    bool may_reuse_name =
        entry && (entry->is_from_last_run || deleted_names_may_have(&owners->deleted, file));
    (void)pthread_mutex_unlock(&owners->lock);

    if (!may_reuse_name)
        return ST_OK;
    return save_number(owners, entry, subvolume_queue(sub), root, epoch->number);
}

void owners_stop_changes(struct subvolume *sub)
{
    (void)pthread_rwlock_wrlock(&subvolume_owner(sub)->changes);
}

/* --- Claims. Owners are changed only with `changes` held for writing. --- */

/* Returns true if the claim comes from another store, which takes the disk from all shards. The
 * caller holds the disk_owner's mutex. */
static bool is_taken_over(const struct disk_owner *owners, const struct owner_claim *claim)
{
    return owners->first && claim->owner.store[0] &&
           strcmp(owners->first->owner.store, claim->owner.store) != 0;
}

/* Checks the claim of an epoch that does not own the disk yet. Returns ST_OK, or ST_CONFLICT with
 * the reason in `why`. The caller holds the disk_owner's mutex. */
static enum status check_claim(const struct disk_owner *owners, unsigned shard,
                               const struct owner_claim *claim, char why[OWNERS_WHY])
{
    bool takeover = is_taken_over(owners, claim);
    const struct shard_owner *current = find_shard(owners, shard);
    const struct owner *now = &nobody;
    if (current)
        now = &current->owner;
    else if (takeover)
        now = &owners->first->owner;

    /* The claim must name the owner that it replaces, exactly as the disk has it now. */
    if (strcmp(now->epoch.id, claim->expected.id) != 0 ||
        now->epoch.number != claim->expected.number) {
        (void)snprintf(why, OWNERS_WHY, "its owner has changed meanwhile; it belongs to store %s",
                       owners->first ? owners->first->owner.store : "-");
        return ST_CONFLICT;
    }

    /* An active owner blocks a claim that would replace it. The other owners are only counted. */
    size_t others = 0;
    for (const struct shard_owner *entry = owners->first; entry; entry = entry->next) {
        if (!takeover && entry != current) {
            others++;
        } else if (is_active(entry)) {
            (void)snprintf(why, OWNERS_WHY, "the master %s of store %s is using it",
                           entry->owner.master, entry->owner.store);
            return ST_CONFLICT;
        }
    }

    if (others < OWNER_SHARDS_MAX)
        return ST_OK;
    (void)snprintf(why, OWNERS_WHY, "it is already owned by %zu shards", others);
    return ST_CONFLICT;
}

/* Removes the owners of the other shards: all of them for a `takeover`, otherwise only the inactive
 * ones. */
static enum status remove_others(struct disk_owner *owners, int root, unsigned shard, bool takeover)
{
    enum status st = ST_OK;
    for (struct shard_owner *entry = owners->first, *next; entry && !st; entry = next) {
        next = entry->next;
        (void)pthread_mutex_lock(&owners->lock);
        bool remove_it = entry->shard != shard && (takeover || !is_active(entry));
        (void)pthread_mutex_unlock(&owners->lock);
        if (remove_it)
            st = change_owner(owners, root, entry->shard, &nobody, true);
    }
    return st;
}

/*
 * Applies a claim.
 *
 * A claim from the epoch that already owns the disk can arrive late or twice, and then carries an
 * old epoch number. So such a claim never lowers the number.
 *
 * If another shard of the same store already owns the disk, the objects on it belong to that store,
 * so the disk need not be empty.
 */
static enum status claim_disk(struct disk_owner *owners, const struct owner_claim *claim, int root,
                              char why[OWNERS_WHY])
{
    unsigned shard = claim->shard ? claim->shard : 1;
    struct owner next = claim->owner;
    enum status st = ST_OK;

    (void)pthread_mutex_lock(&owners->lock);
    struct shard_owner *current = find_shard(owners, shard);
    bool takeover = is_taken_over(owners, claim);
    bool joins = !current && owners->first && !takeover && next.store[0];
    if (current && current == find_epoch(owners, &claim->epoch) && !takeover) {
        note_seen(current, &claim->epoch);
        next.epoch.number = current->owner.epoch.number;
    } else {
        st = check_claim(owners, shard, claim, why);
    }
    (void)pthread_mutex_unlock(&owners->lock);

    if (!st && claim->only_if_empty && !joins && owners_disk_has_objects(root)) {
        (void)snprintf(why, OWNERS_WHY, "it already holds objects");
        st = ST_CONFLICT;
    }

    /* A takeover removes the other shards' owners. Removing an owner removes the inactive ones
     * too. */
    if (!st && (takeover || !next.store[0]))
        st = remove_others(owners, root, shard, takeover);
    if (st)
        return st;
    return change_owner(owners, root, shard, &next, true);
}

static void leave_disk(struct subvolume *sub, int root)
{
    (void)pthread_rwlock_unlock(&subvolume_owner(sub)->changes);
    (void)subvolume_disk(sub)->close(root);
}

/*
 * Locks `lock` for writing. Returns false if that takes longer than CLAIM_WAIT_MS.
 *
 * A ThreadSanitizer build uses pthread_rwlock_timedwrlock(). The sanitizer does not support
 * pthread_rwlock_clockwrlock(), and would report races on everything that the lock protects.
 */
static bool lock_for_claim(pthread_rwlock_t *lock)
{
#ifdef __SANITIZE_THREAD__
    const struct timespec until = {.tv_sec = time(NULL) + CLAIM_WAIT_MS / 1000};
    return pthread_rwlock_timedwrlock(lock, &until) == 0;
#else
    const struct timespec until = thread_deadline(CLAIM_WAIT_MS);
    return pthread_rwlock_clockwrlock(lock, CLOCK_MONOTONIC, &until) == 0;
#endif
}

/* Opens the disk's directory and blocks all changes until leave_disk(). Returns the descriptor, or
 * -1 with the reason in *st. */
static int enter_disk(struct subvolume *sub, enum status *st)
{
    struct disk_owner *owners = subvolume_owner(sub);
    int root = subvolume_enter(sub, SUBVOLUME_DELETE, "claim", st);
    if (root < 0)
        return -1;

    if (!lock_for_claim(&owners->changes)) {
        (void)subvolume_disk(sub)->close(root);
        *st = ST_BUSY;
        return -1;
    }

    *st = subvolume_is_at(sub, root) ? owners->read_error : ST_UNAVAILABLE;
    if (*st) {
        leave_disk(sub, root);
        return -1;
    }
    return root;
}

enum status owners_claim(struct subvolumes *disks, unsigned subvolume,
                         const struct owner_claim *claim, char why[OWNERS_WHY])
{
    struct subvolume *sub = subvolumes_find(disks, subvolume);
    enum status st;
    why[0] = '\0';
    if (!sub)
        return ST_NOT_FOUND;

    int root = enter_disk(sub, &st);
    if (st == ST_BUSY)
        (void)snprintf(why, OWNERS_WHY, "the disk is slow or busy; try again later");
    if (root < 0)
        return st;

    st = claim_disk(subvolume_owner(sub), claim, root, why);
    leave_disk(sub, root);

    if (!st)
        log_event(LOG_INFO, "owner", "subvolume=\"%s\" store=%s turn=%s master=%s",
                  subvolume_name(sub), claim->owner.store, claim->owner.epoch.id,
                  claim->owner.master);
    return st;
}

enum status owners_release(struct subvolumes *disks, const struct owner_claim *claim,
                           char why[OWNERS_WHY])
{
    enum status result = ST_OK;
    for (unsigned i = 0; i < PATH_SUBVOLUMES; i++) {
        struct owner_claim release = *claim;
        release.shard = owned_by(subvolumes_find(disks, i), &claim->epoch, &release.owner);
        if (!release.shard)
            continue;

        if (claim->owner.store[0])
            (void)snprintf(release.owner.master, sizeof release.owner.master, OWNER_RELEASED);
        else
            release.owner = nobody;
        enum status st = owners_claim(disks, i, &release, why);
        if (st)
            result = st;
    }
    return result;
}

/* --- Shards that have left --- */

/* Returns a shard that has left the store and whose owner entry must still be changed, or 0 if
 * there is none. Stores the new entry in *next. If a remaining shard is using the disk, *next has
 * no store, which removes the entry. Otherwise *next is the old owner, marked as released. */
static unsigned find_departed(struct disk_owner *owners, owners_has_left *has_left, void *arg,
                              struct owner *next)
{
    unsigned shard = 0;
    bool used = false;
    SCOPED_LOCK(&owners->lock);
    for (const struct shard_owner *entry = owners->first; entry && !used; entry = entry->next)
        used = is_active(entry) && !has_left(arg, entry->owner.store, entry->shard);

    for (const struct shard_owner *entry = owners->first; entry && !shard; entry = entry->next)
        if ((used || !owner_has_released(&entry->owner)) &&
            has_left(arg, entry->owner.store, entry->shard)) {
            shard = entry->shard;
            *next = used ? nobody : entry->owner;
            (void)snprintf(next->master, sizeof next->master, OWNER_RELEASED);
        }

    return shard;
}

/* Failures are ignored, because the next call tries again. */
void owners_remove_departed(struct subvolumes *disks, owners_has_left *has_left, void *arg)
{
    for (unsigned i = 0; i < subvolumes_end(disks); i++) {
        struct subvolume *sub = subvolumes_find(disks, i);
        struct owner next;
        enum status st;
        if (!sub || subvolume_state(sub) >= SUBVOLUME_READ_ONLY)
            continue;

        struct disk_owner *owners = subvolume_owner(sub);
        if (!find_departed(owners, has_left, arg, &next))
            continue;
        int root = enter_disk(sub, &st);
        if (root < 0)
            continue;

        unsigned shard;
        while ((shard = find_departed(owners, has_left, arg, &next))) {
            st = change_owner(owners, root, shard, &next, true);
            if (st)
                break;
            log_event(LOG_INFO, "owner", "subvolume=\"%s\" shard=%u event=has-left",
                      subvolume_name(sub), shard);
        }
        leave_disk(sub, root);
    }
}
