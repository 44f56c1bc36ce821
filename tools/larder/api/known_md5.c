/*
 * Keeps the cache of local files' MD5s; see known_md5.h.
 *
 * An entry's name is its file's device and inode, so a changed file replaces its entry. The link's
 * text is a fingerprint of the boot, the file's size and times, and its MD5. The link's own time
 * says when the entry was last used.
 */
#include "tools/larder/api/known_md5.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "tools/larder/api/upload.h"

#define PRUNED "pruned" /* The time of this link says when the cache was last pruned. */

enum {
    BOOT_ID_MAX = 40,
    SMALLEST = 256 * 1024, /* A smaller file is not worth the inode of an entry. */
    SETTLED_SECONDS = 2,   /* Two changes within one tick of the clock get the same time. */
    DAY_SECONDS = 24 * 60 * 60,
    UNUSED_SECONDS = 35 * DAY_SECONDS /* A monthly job keeps its entries. */
};

struct entry {
    char name[40];
    struct {
        char boot[BOOT_ID_MAX];
        int64_t size;
        struct timespec modified, changed;
    } state;
};

static int directory = -1;
static char boot[BOOT_ID_MAX];

/* --- The cache's directory --- */

/* Creates a directory if necessary, and opens it. Closes `parent`. Returns -1 unless the directory
 * belongs to this user, because root must not leave files in the home that sudo has passed on. */
static int enter_own_directory(int parent, const char *name)
{
    if (parent == -1)
        return -1;

    (void)mkdirat(parent, name, 0700);
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent != AT_FDCWD)
        (void)close(parent);

    struct stat info;
    if (fd >= 0 && (fstat(fd, &info) || info.st_uid != geteuid())) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

static int open_cache_home(void)
{
    const char *cache = getenv("XDG_CACHE_HOME");
    if (cache && *cache == '/')
        return enter_own_directory(AT_FDCWD, cache);

    const char *home = getenv("HOME");
    if (!home || *home != '/' || access(home, F_OK))
        return -1;
    return enter_own_directory(enter_own_directory(AT_FDCWD, home), ".cache");
}

static void open_cache(void)
{
    SCOPED_BUF id = {};
    if (durable_read(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &id) || !id.len)
        return;
    (void)snprintf(boot, sizeof boot, "%s", buf_text(&id));

    int parent = enter_own_directory(open_cache_home(), "larder");
    directory = enter_own_directory(parent, "md5");
}

/* The cache leaves half of its file system's inodes to other files. Btrfs reports no inodes. */
static bool has_spare_inodes(void)
{
    struct statfs fs;
    return fstatfs(directory, &fs) == 0 && fs.f_ffree >= fs.f_files / 2;
}

static bool is_entry_name(const char *name)
{
    static const char hex[] = "0123456789abcdef";
    size_t device_len = strspn(name, hex);
    if (!device_len || name[device_len] != '-')
        return strcmp(name, PRUNED) == 0;

    const char *inode = name + device_len + 1;
    return *inode && !inode[strspn(inode, hex)];
}

bool known_md5_is_entry(const char *path)
{
    static const char folders[] = "larder/md5/";
    for (const char *at = strstr(path, folders); at; at = strstr(at + 1, folders))
        if ((at == path || at[-1] == '/') && is_entry_name(at + strlen(folders)))
            return true;
    return false;
}

/* --- Entries --- */

bool known_md5_suits(const struct stat *file, long file_system, time_t now)
{
    /* Other file systems may lack a time of change (FAT), take it from another machine (NFS), or
     * not set it at once after a write through mmap(2) (tmpfs and ZFS). */
    uint32_t type = (uint32_t)file_system;
    if (type != EXT4_SUPER_MAGIC && type != XFS_SUPER_MAGIC && type != BTRFS_SUPER_MAGIC)
        return false;

    /* A time in whole seconds may come from a tool that builds images with fixed times. */
    if (!file->st_ctim.tv_nsec)
        return false;
    return file->st_size >= SMALLEST && file->st_ctim.tv_sec <= now - SETTLED_SECONDS;
}

/* Fills in the entry for the file as it is now. Returns false if the file cannot have an entry. */
static bool describe(const struct upload *file, struct entry *entry)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (file->length < SMALLEST)
        return false;

    time_t now = time(NULL);
    struct stat info;
    struct statfs fs;
    if (fstat(file->fd, &info) || fstatfs(file->fd, &fs) || info.st_size != file->length)
        return false;
    if (!known_md5_suits(&info, fs.f_type, now))
        return false;

    if (pthread_once(&once, open_cache) || directory < 0)
        return false;

    memset(entry, 0, sizeof *entry);
    (void)snprintf(entry->name, sizeof entry->name, "%llx-%llx", (unsigned long long)info.st_dev,
                   (unsigned long long)info.st_ino);
    memcpy(entry->state.boot, boot, sizeof boot);
    entry->state.size = info.st_size;
    entry->state.modified = info.st_mtim;
    entry->state.changed = info.st_ctim;
    return true;
}

static bool compute_fingerprint(const struct entry *entry, const char *md5, char text[MD5_HEX + 1])
{
    unsigned char digest[MD5_SIZE];
    if (md5_pair(&entry->state, sizeof entry->state, md5, strlen(md5), digest))
        return false;

    md5_hex(digest, text);
    return true;
}

static void touch(const char *name)
{
    (void)utimensat(directory, name, NULL, AT_SYMLINK_NOFOLLOW);
}

bool known_md5_matches(const struct upload *file, const char md5[MD5_HEX + 1])
{
    struct entry entry;
    char expected[MD5_HEX + 1], found[MD5_HEX + 1];
    if (!describe(file, &entry) || !compute_fingerprint(&entry, md5, expected))
        return false;

    ssize_t len = readlinkat(directory, entry.name, found, sizeof found);
    if (len != MD5_HEX || memcmp(found, expected, MD5_HEX) != 0)
        return false;

    touch(entry.name);
    return true;
}

/* Returns true if no process has the file open or mapped for writing, which a read lease proves.
 * The kernel grants a lease only to the file's owner and to root. */
static bool check_no_writer(int fd)
{
    /* A writer that arrives during the lease causes a signal, and SIGURG is ignored by default. */
    if (fcntl(fd, F_SETSIG, SIGURG) || fcntl(fd, F_SETLEASE, F_RDLCK))
        return false;

    return fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

/* Completes the changes that have set the file's times already, so that any further change sets
 * them again. Returns false if that fails. */
static bool finish_changes(int fd)
{
    /* Nothing waits for a write with O_DIRECT, or for a device that writes into a mapping. */
    if (!check_no_writer(fd))
        return false;

    /* A long write(2) sets the times when it begins. SEEK_DATA waits for its lock on the inode. On
     * XFS, the read does so instead. */
    (void)lseek(fd, 0, SEEK_DATA);

    /* A write through mmap(2) sets the times only if its page is clean. */
    const unsigned write_out =
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    return sync_file_range(fd, 0, 0, write_out) == 0;
}

/* The entry gets the times from before the read, so a change during the read invalidates it. */
bool known_md5_compute(struct upload *file)
{
    struct entry entry;
    if (file->md5[0] || !describe(file, &entry))
        return upload_digest(file, NULL);

    (void)unlinkat(directory, entry.name, 0);
    bool is_stable = finish_changes(file->fd);
    if (!upload_digest(file, NULL))
        return false;

    char text[MD5_HEX + 1];
    if (is_stable && has_spare_inodes() && compute_fingerprint(&entry, file->md5, text))
        (void)!symlinkat(text, directory, entry.name);
    return true;
}

/* --- Pruning --- */

/* Returns true if `name` is a link whose time is more than `seconds` away from the present. */
static bool is_old_link(const char *name, time_t seconds)
{
    struct stat info;
    return fstatat(directory, name, &info, AT_SYMLINK_NOFOLLOW) == 0 && S_ISLNK(info.st_mode) &&
           llabs(time(NULL) - info.st_mtim.tv_sec) > seconds;
}

void known_md5_prune(void)
{
    if (directory < 0)
        return;

    (void)!symlinkat(PRUNED, directory, PRUNED);
    if (!is_old_link(PRUNED, DAY_SECONDS))
        return;
    touch(PRUNED);

    DIR *entries = fdopendir(directory);
    if (!entries)
        return;
    for (const struct dirent *found; (found = readdir(entries));)
        if (is_old_link(found->d_name, UNUSED_SECONDS))
            (void)unlinkat(directory, found->d_name, 0);

    (void)closedir(entries);
    directory = -1;
}
