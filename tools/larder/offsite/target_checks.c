/* Gathers the facts about TARGET that `setup` needs, and explains each refusal. */
#include "tools/larder/offsite/target_checks.h"
#include "tools/larder/server/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/offsite/medium/medium.h"
#include "tools/larder/offsite/store.h"
#include "tools/larder/offsite/target_encryption.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/offsite/target_rules.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/mounts.h"
#include "tools/larder/service/disk_rules.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/running_store.h"

#define INSIDE_STORE                                                                               \
    "TARGET is inside the store, and would be lost with it. Choose another disk or site"

static bool share_file_system(const char *path, const char *other_path)
{
    struct stat info, other;
    return !stat(path, &info) && !stat(other_path, &other) && info.st_dev == other.st_dev;
}

/* Returns whether a directory is in memory, or on the root's mount. A volume can have the same
 * device as the root, so the devices count only if the kernel does not tell the mounts. */
static bool is_lost_with_container(const char *dir)
{
    if (files_is_in_memory(dir))
        return true;

    struct statx own, root;
    if (statx(AT_FDCWD, dir, 0, STATX_MNT_ID, &own) ||
        statx(AT_FDCWD, "/", 0, STATX_MNT_ID, &root) || !(own.stx_mask & STATX_MNT_ID))
        return share_file_system(dir, "/");
    return own.stx_mnt_id == root.stx_mnt_id;
}

/*
 * Checks that a local TARGET is outside the store, and that its disk is mounted. `is_new` says that
 * it is empty or absent.
 */
static bool check_directory(const char *path, bool is_new)
{
    /* Find the file system, and any directory of a store, among the path's ancestors. */
    SCOPED_BUF nearest = {};
    bool is_in_store = false;
    for (size_t len = 0; len <= strlen(path); len++) {
        if (path[len] && path[len] != '/')
            continue;
        SCOPED_BUF dir = {};
        buf_addf(&dir, "%.*s/", (int)len, path);
        if (!access(buf_text(&dir), F_OK))
            buf_assign(&nearest, &dir);
        is_in_store |= offsite_directory_has(buf_text(&dir), RECORD_FILE) ||
                       offsite_directory_has(buf_text(&dir), ".larder/id");
    }
    bool is_on_system_disk = share_file_system(buf_text(&nearest), "/");

    char point[DISK_PATH_SIZE];
    if (is_in_store)
        output_error(INSIDE_STORE);
    else if (local_config_is_image() && is_lost_with_container(buf_text(&nearest)))
        output_error(
            "%s is not on a volume, so the copy would be lost with this container. Mount "
            "a volume there, or choose a remote; see larder-containers(7), 'Back up and restore'",
            path);
    else if (mounts_find_missing(path, point))
        output_error("TARGET's disk is not mounted. Run 'mount %s' first", point);
    else if (is_new && is_on_system_disk && disk_rules_seems_unmounted(path, false))
        output_error(
            "%s is on the system disk, so its own disk is probably not mounted. Mount that "
            "disk, or choose a directory outside /mnt and /media",
            path);
    else
        return true;
    return false;
}

/* Checks that only the last directory of a local TARGET may be missing. Otherwise, a typing error
 * or a missing disk would put the copy on whichever file system lies above. */
static bool check_parent_exists(const char *path)
{
    SCOPED_BUF parent = {};
    buf_adds(&parent, path);
    if (!offsite_path_remove_last(&parent) || !access(parent.data, F_OK) || errno != ENOENT)
        return true;

    output_error("TARGET's parent directory %s does not exist, so the path may be mistyped, or its "
                 "disk is not mounted. Correct the path, mount the disk, or create that directory",
                 parent.data);
    return false;
}

/* Returns whether the directory has anything but `name`, system folders and hidden files. */
static bool has_other_entries(const char *path, const char *name)
{
    DIR *dir = opendir(path);
    if (!dir)
        return errno != ENOENT;

    bool has = false;
    for (const struct dirent *entry; !has && (entry = readdir(dir));)
        has = *entry->d_name != '.' && strcmp(entry->d_name, name) != 0 &&
              !medium_skips_folder(entry->d_name);
    (void)closedir(dir);
    return has;
}

static bool is_mount_point(const char *path)
{
    SCOPED_BUF parent = {};
    struct stat own, above;
    return !stat(path, &own) && !stat(offsite_target_join(path, "..", &parent), &above) &&
           own.st_dev != above.st_dev;
}

/* Returns whether TARGET's file system has nothing but the directories that lead to TARGET. That
 * distinguishes a new disk from the empty mount point of a disk that is missing. */
static bool is_on_empty_disk(const char *base)
{
    SCOPED_BUF path = {};
    buf_adds(&path, base);

    for (const char *name = ""; *buf_text(&path) == '/' && !has_other_entries(path.data, name);) {
        if (is_mount_point(path.data))
            return true;
        char *slash = strrchr(path.data, '/');
        *slash = '\0';
        name = slash + 1;
    }
    return false;
}

static bool has_bucket(const struct bucket_list *buckets, const char *name, size_t len)
{
    for (size_t i = 0; i < buckets->count; i++)
        if (text_equals(name, len, buckets->items[i].name))
            return true;
    return false;
}

/*
 * Checks that the copy would delete nothing in TARGET that may be needed (target_rules.h). It also
 * fills `buckets`.
 */
static bool check_contents(const struct target_check *check, struct bucket_list *buckets)
{
    SCOPED_BUF why = {}, stray = {};
    enum object_lookup objects = object_list_find_folder(check->store->client, "", 0);
    if (objects == OBJECT_UNKNOWN && client_status(check->store->client) == 403) {
        output_error("could not list the store, because a bucket's policy denies that to the "
                     "token's access key. If a restore was interrupted, run it again. Otherwise, "
                     "run 'larder offsite token "
                     ">FILE', exempt the new access key in 'larder key list' from that Deny, and "
                     "repeat this command with <FILE");
        return false;
    }

    bool is_listed = buckets_summarize(check->store->client, NULL, buckets, &why);
    if (!is_listed || objects == OBJECT_UNKNOWN) {
        output_error("could not list the store%s", buf_text(&why));
        return false;
    }

    const char *marked = check->target->store;
    bool expects_copy = check->is_set_up && !is_on_empty_disk(check->target->base.data);
    struct target_facts facts = {.is_configured = expects_copy,
                                 .is_mirror = check->target->is_mirror,
                                 .is_store_empty = objects == OBJECT_ABSENT,
                                 .takes_over = check->takes_over};
    if (*marked)
        facts.marker =
            strcmp(marked, check->store->token.store) ? MARKER_OF_OTHER_STORE : MARKER_OF_STORE;
    else if (check->has_lists)
        facts.marker = MARKER_LOST;

    /*
     * Classify the names at the top of TARGET. `stray` gets an example for the error, preferably a
     * file.
     */
    for (const char *at = buf_text(&check->target->entries); *at; at += strcspn(at, "\n") + 1) {
        size_t len = strcspn(at, "/\n");
        bool is_folder = at[len] == '/', is_stray = !is_folder || !has_bucket(buckets, at, len);
        if (is_stray && !facts.has_files) {
            buf_clear(&stray);
            buf_add(&stray, at, len);
        }
        facts.has_files |= !is_folder;
        facts.has_folders |= is_folder;
        facts.has_stray_folders |= is_folder && is_stray;
    }

    switch (target_rules_judge(&facts)) {
    case TARGET_USABLE:
        return true;
    case TARGET_VANISHED:
        return offsite_target_check_store(check->target, check->store->token.store);
    case TARGET_HAS_OTHER_FILES:
        output_error(
            "TARGET has other files than the store's buckets, such as '%s', and the copy "
            "would delete them in time. Choose an empty directory or bucket. If they are a backup "
            "that you need, run 'larder offsite restore --from TARGET'",
            buf_text(&stray));
        break;
    case TARGET_AWAITS_RESTORE:
        output_error(
            "the store is empty, but TARGET has %s. To bring a lost store back, run 'larder "
            "offsite restore --from TARGET'. For a new copy, choose an empty TARGET",
            *marked ? "the copy of another store" : "other files, which may be a copy");
        break;
    case TARGET_OF_OTHER_STORE:
        output_error("TARGET has the copy of another store than the token's. Check the token and "
                     "TARGET. If this store replaces that store, run 'larder offsite restore' "
                     "first, and then add --take-over");
        break;
    case TARGET_OF_UNKNOWN_STORE:
        output_error("TARGET has a copy that lacks its file " OFFSITE_MARKER
                     ", which names the store. If it is a copy of this store, add --take-over. "
                     "Otherwise, choose an empty TARGET");
        break;
    case TARGET_MADE_BY_HAND:
        output_error("TARGET has other files, in folders with the names of the store's buckets. If "
                     "they are a copy of this store, add --take-over. Otherwise, choose an empty "
                     "TARGET");
        break;
    }
    return false;
}

/* Checks that a remote TARGET is not a bucket of the store itself. A store has many addresses, so
 * this writes a file to the remote, and asks the store for it. */
static bool check_remote(const struct target_check *check)
{
    const char *base = buf_text(&check->target->base), *folder = strrchr(base, ':');
    folder = folder ? folder + strspn(folder, ":/") : "";
    if (!*folder)
        return true; /* A store would refuse the marker outside a bucket. */

    SCOPED_BUF in_store = {}, path = {};
    struct key key;
    buf_addf(&in_store, "/%s", offsite_target_join(folder, OFFSITE_PROBE, &path));
    if (key_from_bytes(&key, buf_text(&in_store), in_store.len))
        return true;

    /* This struct only borrows the path below any encryption. */
    const struct offsite_target plain = {.path = check->target->base, .base = check->target->base};
    if (!offsite_target_create(&plain) || !offsite_target_put(&plain, OFFSITE_PROBE, &in_store))
        return false;

    struct listed_object object;
    enum status st;
    enum object_lookup found = object_list_find(check->store->client, &key, &object, &st);
    if (!offsite_target_delete(&plain, OFFSITE_PROBE))
        return false;

    if (found == OBJECT_FOUND)
        output_error(INSIDE_STORE);
    else if (found == OBJECT_UNKNOWN)
        output_error("could not list the store. Check it with 'larder status'");
    return found == OBJECT_ABSENT;
}

/* Returns whether a folder is the top of a copy. A folder that cannot be listed is none, because
 * an access key or a user may be confined to TARGET. */
static bool is_copy(const char *path)
{
    if (offsite_path_is_local(path))
        return offsite_directory_has_copy(path);

    SCOPED_BUF folders = {};
    buf_addc(&folders, '\n');
    (void)rclone_run(&(struct rclone_run){.output = &folders, .noise = ""},
                     RCLONE_WORDS("lsf", "--dirs-only", "--retries=1", "--", path));
    return strstr(buf_text(&folders), "\n" OFFSITE_RESERVED "/\n") ||
           strstr(buf_text(&folders), "\n" OFFSITE_ENCRYPTED "/\n");
}

/* Checks that no folder above `path` is a copy, whose job would prune this copy's files. */
static bool check_parents(const char *path)
{
    SCOPED_BUF parent = {};
    buf_adds(&parent, path);
    while (offsite_path_remove_last(&parent)) {
        if (!is_copy(parent.data))
            continue;
        output_error("TARGET is inside another copy, whose job would delete TARGET's files. Choose "
                     "a folder beside that copy instead");
        return false;
    }
    return true;
}

bool offsite_check_target(const struct target_check *check)
{
    const struct offsite_target *target = check->target;
    bool is_on_disk = offsite_target_is_on_disk(target);
    if (is_on_disk && !check_directory(target->base.data, !*target->store && !target->entries.len))
        return false;
    if (!check_parents(target->location.data))
        return false;
    if (!buf_equal(&target->base, &target->location) && !check_parents(target->base.data))
        return false;
    if (is_on_disk && !check->is_set_up && !check_parent_exists(target->base.data))
        return false;

    struct bucket_list buckets = {};
    bool is_usable = check_contents(check, &buckets);
    buckets_free(&buckets);
    if (!is_usable || is_on_disk || *target->store)
        return is_usable;
    return check_remote(check);
}

/* Returns the record of the store on this machine, or NULL. */
static struct membership *load_local_members(void)
{
    SCOPED_BUF running = {}, path = {}, text = {};
    const char *dir = getenv("LARDER_STORE"), *why;
    if (!dir || !*dir)
        dir = local_config_disk();
    if (!dir && running_store_find(&running))
        dir = buf_text(&running);

    if (!dir || durable_read(AT_FDCWD, offsite_target_join(dir, RECORD_FILE, &path), &text))
        return NULL;
    return membership_parse(buf_text(&text), text.len, NULL, &why);
}

void offsite_warn_of_shared_disk(const struct offsite_target *target)
{
    if (!offsite_target_is_on_disk(target))
        return;

    SCOPED_BUF sharer = {};
    struct membership *members = load_local_members();
    for (size_t i = 0; members && i < members->disk_count && !sharer.len; i++)
        if (share_file_system(target->base.data, members->disks[i].path))
            buf_addf(&sharer, "the store's disk %s", members->disks[i].path);
    membership_free(members);

    if (!sharer.len && share_file_system(target->base.data, "/"))
        buf_adds(&sharer, "the operating system");
    if (sharer.len)
        say("TARGET is on the same file system as %s,\nso one failed disk would destroy "
            "both. For another TARGET, first run 'larder offsite remove'.\n",
            sharer.data);
}
