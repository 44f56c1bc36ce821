/*
 * Each disk bears its owner in .larder/owner, so that it stays owned wherever it is mounted. The
 * first look at a disk reads it, before anybody may use the disk.
 *
 * A lock a disk for readers and writers: changes hold it as readers, from the last question to the
 * rename or unlink, a claim as the writer. So a claim waits for what is under way, and nothing that
 * began for the owner before happens after it.
 */
#include "volume/disk/owner.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/durable.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "volume/disk/disk.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"

enum {
    HEARD_MS = 1000,     /* health checks come twice a second */
    SAVE_MS = 5000,      /* between two writes of how far the owner has come */
    REST_MS = 10000,     /* after a change: by then the number of its record was heard */
    CLAIM_WAIT_MS = 5000 /* for changes under way */
};

/* Claims must not wait for changes without end. Who has just been started has heard nobody yet, so
 * the owner may be there. */
void disk_owner_init(struct disk_owner *owner)
{
    pthread_rwlockattr_t kind;
    (void)pthread_rwlockattr_init(&kind);
    (void)pthread_rwlockattr_setkind_np(&kind, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    (void)pthread_rwlock_init(&owner->changes, &kind);
    (void)pthread_rwlockattr_destroy(&kind);
    (void)pthread_mutex_init(&owner->about, NULL);
    owner->heard_ms = loop_now_ms();
}

void disk_owner_destroy(struct disk_owner *owner)
{
    (void)pthread_rwlock_destroy(&owner->changes);
    (void)pthread_mutex_destroy(&owner->about);
}

/* --- The file --- */

static int open_own(int root)
{
    return openat(root, ".larder", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* None where there is no file, or one that says nothing. */
static enum status read_file(int root, const char *subvolume, struct owner *owner)
{
    struct buf text = BUF_INIT;
    memset(owner, 0, sizeof *owner);
    int own = open_own(root);
    if (own < 0)
        return errno == ENOENT ? ST_OK : status_of_errno(errno);
    enum status st = durable_read(own, OWNER_FILE, &text);
    (void)close(own);
    if (!st && !owner_parse(owner, buf_text(&text)))
        log_event(LOG_ERROR, "owner", "subvolume=\"%s\" error=\"its .larder/owner says nothing\"",
                  subvolume);
    buf_free(&text);
    return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

static enum status write_file(int root, const struct owner *owner)
{
    struct buf text = BUF_INIT;
    enum status st = durable_mkdir(root, ".larder");
    int own = st ? -1 : open_own(root);
    if (own < 0)
        return st ? st : status_of_errno(errno);
    if (owner->store[0]) {
        owner_write(owner, &text);
        buf_addc(&text, '\n');
        st = buf_ok(&text) ? durable_write(own, OWNER_FILE, text.data, text.len) : ST_NO_MEMORY;
    } else if ((unlinkat(own, OWNER_FILE, 0) && errno != ENOENT) || fsync(own)) {
        st = status_of_errno(errno);
    }
    (void)close(own);
    buf_free(&text);
    return st;
}

/* With `changes` held by the caller alone. */
static void set_owner(struct disk_owner *known, const struct owner *owner, enum status unread)
{
    (void)pthread_mutex_lock(&known->about);
    known->unread = unread;
    known->owner = *owner;
    known->saved = owner->turn.number;
    known->saved_ms = loop_now_ms();
    known->changed_ms = 0;
    (void)pthread_mutex_unlock(&known->about);
}

void disk_owner_read(struct disk_owner *known, const char *subvolume, int root, bool come)
{
    struct owner owner;
    (void)pthread_mutex_lock(&known->about);
    come = come || known->unread;
    (void)pthread_mutex_unlock(&known->about);
    if (!come)
        return;
    (void)pthread_rwlock_wrlock(&known->changes);
    enum status st = read_file(root, subvolume, &owner);
    set_owner(known, &owner, st);
    (void)pthread_rwlock_unlock(&known->changes);
}

/* Where nothing was changed lately a number is not worth a write: nothing on the disk rests on it.
 * No claim comes meanwhile: it would be written over. */
void disk_owner_save(struct disk_owner *known, int root, bool now)
{
    uint64_t ms = loop_now_ms();
    (void)pthread_rwlock_rdlock(&known->changes);
    (void)pthread_mutex_lock(&known->about);
    struct owner owner = known->owner;
    bool due = owner.store[0] && owner.turn.number > known->saved &&
               (now || (ms - known->saved_ms >= SAVE_MS && ms - known->changed_ms < REST_MS));
    known->saved_ms = due ? ms : known->saved_ms;
    (void)pthread_mutex_unlock(&known->about);
    enum status st = due ? write_file(root, &owner) : ST_OK;
    (void)pthread_mutex_lock(&known->about);
    if (due && !st)
        known->saved = owner.turn.number;
    else if (due)
        known->changed_ms = loop_now_ms(); /* tried again */
    (void)pthread_mutex_unlock(&known->about);
    (void)pthread_rwlock_unlock(&known->changes);
}

static void save_one(void *arg UNUSED, struct subvolume *sub)
{
    enum status st;
    if (subvolume_state(sub) >= SUBVOLUME_READ_ONLY)
        return;
    int root = subvolume_enter(sub, SUBVOLUME_READ, "owner", &st);
    if (root < 0)
        return;
    disk_owner_save(subvolume_owner(sub), root, true);
    (void)subvolume_disk(sub)->close(root);
}

void owners_save(struct subvolumes *all)
{
    subvolumes_each(all, save_one, NULL);
}

/* --- Who is heard --- */

/* With `about` held. */
static void note_heard(struct disk_owner *known, const struct turn *by)
{
    known->heard_ms = loop_now_ms();
    if (by->number > known->owner.turn.number)
        known->owner.turn.number = by->number;
}

/* A turn that has let go is over. */
static bool is_owner(const struct owner *owner, const struct turn *by)
{
    return by->id[0] && !owner_has_let_go(owner) && strcmp(owner->turn.id, by->id) == 0;
}

/* Whether the turn may go on. */
static bool hear(struct subvolume *sub, const struct turn *by)
{
    struct disk_owner *known = subvolume_owner(sub);
    (void)pthread_mutex_lock(&known->about);
    bool good = is_owner(&known->owner, by);
    if (good)
        note_heard(known, by);
    else
        good = !known->owner.store[0]; /* a new disk: owners_begin_change() looks */
    (void)pthread_mutex_unlock(&known->about);
    return good;
}

bool owners_hear(struct subvolumes *all, unsigned subvolume, const struct turn *by)
{
    struct subvolume *sub = by->id[0] ? subvolumes_find(all, subvolume) : NULL;
    return !sub || hear(sub, by);
}

static void hear_one(void *arg, struct subvolume *sub)
{
    (void)hear(sub, arg);
}

void owners_hear_all(struct subvolumes *all, const struct turn *by)
{
    struct turn turn = *by;
    if (by->id[0])
        subvolumes_each(all, hear_one, &turn);
}

void owners_report(struct subvolumes *all, unsigned subvolume, struct owner *owner, bool *heard)
{
    struct subvolume *sub = subvolumes_find(all, subvolume);
    struct disk_owner *known = sub ? subvolume_owner(sub) : NULL;
    memset(owner, 0, sizeof *owner);
    *heard = false;
    if (!known)
        return;
    (void)pthread_mutex_lock(&known->about);
    *owner = known->owner;
    *heard =
        owner->store[0] && !owner_has_let_go(owner) && loop_now_ms() - known->heard_ms < HEARD_MS;
    (void)pthread_mutex_unlock(&known->about);
}

/* --- Values on a disk that nobody owns --- */

/* Values are below such a directory: in the root of a disk, or below the path of the volume's URL,
 * which may have been any. */
static bool may_hold_values(const char *name)
{
    return (strlen(name) == 2 && strspn(name, "0123456789abcdef") == 2) ||
           path_subvolume(name, strlen(name)) != 0;
}

/* Whether there is a file below a directory that may hold values; `inside`: the path is or is in
 * one. What cannot be looked at may be such a file, but for what is another user's beside them, as
 * lost+found is. */
static bool has_values(int root, const char *path, unsigned depth, bool inside)
{
    enum { DEPTH_MAX = 32 };
    if (depth > DEPTH_MAX)
        return true;
    DIR *dir = disk_list(root, path, inside ? O_NOFOLLOW : 0);
    if (!dir)
        return errno != ENOENT && (inside || depth == 0 || (errno != ENOTDIR && errno != EACCES));
    bool found = false;
    const struct dirent *entry;
    while (!found && (errno = 0, entry = readdir(dir)))
        found = entry->d_name[0] != '.' && has_values(dirfd(dir), entry->d_name, depth + 1,
                                                      inside || may_hold_values(entry->d_name));
    found = found || errno;
    (void)closedir(dir);
    return found;
}

/* --- Changes --- */

/* A subvolume that its first value has made, or an empty disk that was mounted, belongs to whom the
 * volume itself does. */
static enum status take_new(const struct owners_change *change, struct disk_owner *known)
{
    struct owner owner;
    bool heard;
    char name[PATH_SUBVOLUME_NAME];
    owners_report(change->all, 0, &owner, &heard);
    if (change->subvolume == 0 || !is_owner(&owner, change->by))
        return ST_NOT_WRITER;
    path_subvolume_name(change->subvolume, name);
    size_t len = strlen(owner.place);
    if ((size_t)snprintf(owner.place + len, sizeof owner.place - len, "/%s", name) >=
        sizeof owner.place - len)
        return ST_INTERNAL;
    (void)pthread_rwlock_wrlock(&known->changes);
    enum status st = ST_OK;
    if (!known->owner.store[0]) {
        st = has_values(change->root, ".", 0, false) ? ST_NOT_WRITER
                                                     : write_file(change->root, &owner);
        if (!st)
            set_owner(known, &owner, ST_OK);
    }
    (void)pthread_rwlock_unlock(&known->changes);
    return st;
}

/* The time at which it was stored begins with a 0 where it came without a turn (writing.c). What
 * bears none was put there by other means, or there are no attributes. */
static bool is_owned_value(int root, const char *file)
{
    char path[PATH_LIMIT + 32];
    char created[32];
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d/%s", root, file);
    ssize_t len = file[0] ? lgetxattr(path, "user.larder.created", created, sizeof created) : -1;
    return len > 0 && created[0] != '0';
}

/* With `changes` held as a reader. ST_NOT_FOUND: a disk without an owner. */
static enum status judge(const struct owners_change *change, struct disk_owner *known)
{
    (void)pthread_mutex_lock(&known->about);
    enum status unread = known->unread;
    bool owned = known->owner.store[0] != '\0';
    bool free_now = !owned || owner_has_let_go(&known->owner);
    bool ours = is_owner(&known->owner, change->by);
    if (ours) {
        note_heard(known, change->by);
        known->changed_ms = loop_now_ms();
    }
    (void)pthread_mutex_unlock(&known->about);
    if (unread)
        return unread;
    if (change->by->id[0])
        return ours ? ST_OK : owned ? ST_NOT_WRITER : ST_NOT_FOUND;
    return free_now || !is_owned_value(change->root, change->file) ? ST_OK : ST_FORBIDDEN;
}

enum status owners_begin_change(const struct owners_change *change)
{
    struct subvolume *sub = subvolumes_find(change->all, change->subvolume);
    struct disk_owner *known = subvolume_owner(sub);
    enum status st = ST_OK;
    for (int tries = 0; !st; tries++) {
        (void)pthread_rwlock_rdlock(&known->changes);
        st = subvolume_is_at(sub, change->root) ? judge(change, known) : ST_UNAVAILABLE;
        if (!st)
            return ST_OK;
        (void)pthread_rwlock_unlock(&known->changes);
        if (st == ST_NOT_FOUND)
            st = tries ? ST_NOT_WRITER : take_new(change, known);
    }
    if (st == ST_FORBIDDEN) {
        struct owner owner;
        bool heard;
        owners_report(change->all, change->subvolume, &owner, &heard);
        log_event(LOG_WARN, "owner",
                  "request=%s path=\"%s\" event=refused store=%s master=%s advice=\"only that "
                  "master may change this value; a master that is stopped lets go of its disks\"",
                  change->request, change->file, owner.store, owner.master);
    }
    return st;
}

void owners_end_change(struct subvolume *sub)
{
    (void)pthread_rwlock_unlock(&subvolume_owner(sub)->changes);
}

void owners_stop_changes(struct subvolume *sub)
{
    (void)pthread_rwlock_wrlock(&subvolume_owner(sub)->changes);
}

/* --- Claims; with `changes` held by the caller alone --- */

/* Why it cannot be; ST_OK where it can. */
static enum status refuse(const struct owner *now, bool heard, const struct owner_claim *claim,
                          int root, char why[OWNERS_WHY])
{
    bool same = is_owner(now, &claim->by);
    if (same && !claim->empty)
        return ST_OK;
    if (!same &&
        (strcmp(now->turn.id, claim->saw.id) != 0 || now->turn.number != claim->saw.number))
        (void)snprintf(why, OWNERS_WHY, "it has changed meanwhile, and belongs to store %s",
                       now->store[0] ? now->store : "-");
    else if (!same && heard)
        (void)snprintf(why, OWNERS_WHY, "the master %s of store %s is using it", now->master,
                       now->store);
    else if (claim->empty && has_values(root, ".", 0, false))
        (void)snprintf(why, OWNERS_WHY, "there are values on it");
    else
        return ST_OK;
    return ST_CONFLICT;
}

/* A claim may come late, or twice, and a master that lets go has made its last changes since it was
 * heard: within a turn the number never falls. */
static struct owner next_owner(struct disk_owner *known, const struct owner_claim *claim)
{
    struct owner next = claim->owner;
    (void)pthread_mutex_lock(&known->about);
    if (next.store[0] && is_owner(&known->owner, &claim->by)) {
        note_heard(known, &claim->by);
        next.turn.number = known->owner.turn.number;
    }
    (void)pthread_mutex_unlock(&known->about);
    return next;
}

/* A disk without any room keeps the owner before in its file, which the next claim knows as well;
 * so garbage can be removed there. */
static enum status claim_disk(struct subvolumes *all, unsigned subvolume,
                              const struct owner_claim *claim, int root, char why[OWNERS_WHY])
{
    struct subvolume *sub = subvolumes_find(all, subvolume);
    struct disk_owner *known = subvolume_owner(sub);
    struct owner now;
    bool heard;
    owners_report(all, subvolume, &now, &heard);
    enum status st = subvolume_is_at(sub, root) ? known->unread : ST_UNAVAILABLE;
    if (!st)
        st = refuse(&now, heard, claim, root, why);
    struct owner next = next_owner(known, claim);
    if (!st)
        st = write_file(root, &next);
    if (st && st != ST_NO_SPACE)
        return st;
    set_owner(known, &next, ST_OK);
    (void)pthread_mutex_lock(&known->about);
    known->heard_ms = loop_now_ms();
    (void)pthread_mutex_unlock(&known->about);
    return ST_OK;
}

enum status owners_claim(struct subvolumes *all, unsigned subvolume,
                         const struct owner_claim *claim, char why[OWNERS_WHY])
{
    struct subvolume *sub = subvolumes_find(all, subvolume);
    enum status st = ST_NOT_FOUND;
    struct timespec until;
    why[0] = '\0';
    int root = sub ? subvolume_enter(sub, SUBVOLUME_DELETE, "claim", &st) : -1;
    if (root < 0)
        return st;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += CLAIM_WAIT_MS / 1000;
    struct disk_owner *known = subvolume_owner(sub);
    if (pthread_rwlock_clockwrlock(&known->changes, CLOCK_MONOTONIC, &until) == 0) {
        st = claim_disk(all, subvolume, claim, root, why);
        (void)pthread_rwlock_unlock(&known->changes);
    } else {
        st = ST_BUSY;
    }
    (void)subvolume_disk(sub)->close(root);
    if (!st)
        log_event(LOG_INFO, "owner", "subvolume=\"%s\" store=%s turn=%s master=%s",
                  subvolume_name(sub), claim->owner.store, claim->owner.turn.id,
                  claim->owner.master);
    return st;
}

enum status owners_end(struct subvolumes *all, const struct owner_claim *claim,
                       char why[OWNERS_WHY])
{
    enum status result = ST_OK;
    for (unsigned i = 0; i < PATH_SUBVOLUMES; i++) {
        struct owner_claim one = *claim;
        bool heard;
        owners_report(all, i, &one.owner, &heard);
        if (!is_owner(&one.owner, &claim->by))
            continue;
        if (claim->owner.store[0])
            (void)snprintf(one.owner.master, sizeof one.owner.master, OWNER_GONE);
        else
            memset(&one.owner, 0, sizeof one.owner);
        enum status st = owners_claim(all, i, &one, why);
        result = st ? st : result;
    }
    return result;
}
