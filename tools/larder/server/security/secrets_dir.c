/* Checks the directory for the secrets, and moves them; see secrets_dir.h. */
#include "tools/larder/server/security/secrets_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/files/file_advice.h"
#include "common/base/text.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/mounts.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/security/secrets_archive.h"
#include "tools/larder/server/security/secrets_copy.h"
#include "tools/larder/terminal/output.h"

/* Outside the folder in use, these files are copies or outdated. Any other file may be unique. */
#define REDUNDANT_FILES                                                                            \
    "credentials|secret|previous-secret|token|last-root-key|ca.pem|ca-key.pem|server.pem|"         \
    "etcd.pem|etcd-ca.pem"

const struct disk *secrets_home(const struct machine *machine)
{
    return machine->secrets.path[0] ? &machine->secrets : directories_home(machine);
}

const char *secrets_dir_wanted(const struct machine *machine)
{
    return machine->memory.is_on ? machine->memory.dir.path
                                 : machine->members->settings[SETTING_SECRETS_DIR];
}

const char *secrets_folder_of(const struct machine *machine, const struct disk *disk)
{
    bool is_home = disk == directories_home(machine) && !role_missing_home(machine->members);
    return is_home || disk == &machine->secrets ? "security" : "security-copy";
}

const char *secrets_folder(const struct machine *machine)
{
    return secrets_folder_of(machine, secrets_home(machine));
}

/* A token that is derived from --secret says nothing about this, but the roster does. */
bool secrets_dir_is_used_by_others(const struct machine *machine)
{
    const struct roster *roster = machine->members->roster;
    for (size_t i = 0; roster && i < roster->count; i++)
        if (roster->machines[i].secrets == SECRETS_APART)
            return true;
    return machine->token.has_secrets_dir;
}

bool secrets_dir_load(struct machine *machine)
{
    struct disk *dir = &machine->secrets;
    memcpy(dir->path, machine->members->secrets_at, sizeof dir->path);
    dir->fd = machine->former_secrets.fd = -1;
    if (membership_has_secrets_in_memory(machine->members) ||
        (access(dir->path, F_OK) && errno == ENOENT))
        return true;

    dir->fd = inspection_open(dir->path);
    return dir->fd >= 0;
}

void secrets_dir_close(struct machine *machine)
{
    if (machine->secrets.path[0] && machine->secrets.fd >= 0)
        (void)close(machine->secrets.fd);
    if (machine->former_secrets.path[0] && machine->former_secrets.fd >= 0)
        (void)close(machine->former_secrets.fd);
}

/* --- Checks --- */

/* Returns whether the path, or the file to which it leads, is in the directory. */
static bool is_inside(const char *typed, const char *dir)
{
    for (int resolves = 0; resolves <= 1; resolves++) {
        char path[DISK_PATH_SIZE];
        if (!files_make_absolute(typed, resolves, path) && files_is_inside(path, dir))
            return true;
    }
    return false;
}

/* Finds the directory itself, or else its nearest parent that exists. */
static void find_existing(const char *dir, char path[DISK_PATH_SIZE], struct stat *info)
{
    (void)snprintf(path, DISK_PATH_SIZE, "%s", dir);
    while (stat(path, info) && strlen(path) > 1)
        (void)dirname(path);
}

static dev_t device_of(const char *dir)
{
    char path[DISK_PATH_SIZE];
    struct stat info = {};
    find_existing(dir, path, &info);
    return info.st_dev;
}

/* Refuses a path inside a data directory. A path that only shares a disk with one gets a warning,
 * because a trial, or the package's first directory, shares the system disk. */
static bool check_off_disks(const struct membership *members, const char *option, const char *path)
{
    const char *shared = NULL;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (is_inside(path, disk->path)) {
            output_error("--%s: %s is in the data directory %s, which --secrets-dir must keep free "
                         "of secrets. Put it on the system disk",
                         option, path, disk->path);
            return false;
        }

        bool is_present = directories_uses(disk) || !disk->initialized;
        if (is_present && device_of(disk->path) == device_of(path))
            shared = disk->path;
    }

    /* Do not repeat the warning for a file that is on the same disk as the secrets directory. */
    const char *dir = members->settings[SETTING_SECRETS_DIR];
    if (shared && (path == dir || device_of(path) != device_of(dir)))
        output_error("warning: %s is on the same disk as %s, so that disk still has secrets", path,
                     shared);
    return true;
}

/* Checks the files that the operator's options name. They are not moved, so they must not be in a
 * folder that the move deletes. With --secrets-dir, they must also be off the data disks. */
static bool check_own_files(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const char *wanted = members->settings[SETTING_SECRETS_DIR];
    const struct {
        const char *option, *path;
    } files[] = {{"credentials", members->settings[SETTING_CREDENTIALS]},
                 {"secret", members->settings[SETTING_SECRET]},
                 {"tls-cert", members->settings[SETTING_TLS_CERT]},
                 {"tls-key", members->settings[SETTING_TLS_KEY]},
                 {"tls-ca", members->settings[SETTING_TLS_CA]},
                 {"token", machine->options->token},
                 {"previous-secret", machine->options->previous_secret},
                 {"root-password-file", machine->options->root_password_file},
                 {"webhooks", machine->options->webhooks},
                 {"oidc-client-secret-file", machine->sso.oidc.client_secret_file}};

    char former[FILE_PATH_SIZE], path[DISK_PATH_SIZE];
    bool is_leaving =
        members->secrets_at[0] && strcmp(members->secrets_at, secrets_dir_wanted(machine)) != 0;
    (void)snprintf(former, sizeof former, "%s/security", members->secrets_at);

    for (size_t i = 0; i < countof(files); i++) {
        if (!files[i].path || files_make_absolute(files[i].path, false, path))
            continue;
        if (is_leaving && is_inside(path, former)) {
            output_error("--%s: %s is in a folder that the change of --secrets-dir would delete. "
                         "Move the file elsewhere",
                         files[i].option, path);
            return false;
        }
        if (*wanted && !check_off_disks(members, files[i].option, path))
            return false;
    }
    return true;
}

/* Refuses a file with the root password or a cluster secret in a data directory. */
static bool check_opening_files(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const char *secret = members->settings[SETTING_SECRET];
    const char *paths[] = {machine->root_key.secret_file, *secret ? secret : NULL,
                           machine->options->previous_secret, machine->options->token};

    for (size_t i = 0; i < countof(paths); i++)
        for (size_t n = 0; paths[i] && n < members->disk_count; n++)
            if (is_inside(paths[i], members->disks[n].path) && !access(paths[i], F_OK)) {
                output_error("%s is in a data directory, so that disk would reveal the store's "
                             "secrets. Move the file to the system disk, or mount it into the "
                             "container",
                             paths[i]);
                return false;
            }
    return true;
}

static bool is_in_memory(const char *path)
{
    char existing[DISK_PATH_SIZE];
    struct stat info;
    find_existing(path, existing, &info);
    return files_is_in_memory(existing);
}

/* Returns why the secrets that the directory already has are in the way, or NULL. Using it would
 * then destroy what may be the only copy of one of the two cluster secrets. */
static const char *find_conflict(const struct membership *members, const char *dir)
{
    char path[FILE_PATH_SIZE];
    struct token token = {};
    const char *why = NULL;
    (void)snprintf(path, sizeof path, "%s/security/token", dir);
    bool has_token = token_try_read(&token, path);

    if (has_token && strcmp(token.store, members->store) != 0)
        why = "it has the secrets of another store. If this machine's disks are not mounted, "
              "mount them. If you no longer need that store, move the directory away";
    else if (has_token && !members->settings[SETTING_SECRET][0] &&
             stored_token_conflicts(members, &token))
        why = "its cluster secret differs from the one that this machine last used. If the "
              "directory is outdated, move it away. Otherwise, give its secret with --secret";

    token_free(&token);
    return why;
}

/* Returns why the directory cannot have this machine's secrets, or NULL. */
static const char *find_obstacle(const struct membership *members, const char *dir)
{
    char existing[DISK_PATH_SIZE], point[DISK_PATH_SIZE], record[FILE_PATH_SIZE];
    struct stat info = {};
    find_existing(dir, existing, &info);
    (void)snprintf(record, sizeof record, "%s/" RECORD_FILE, dir);

    if (!S_ISDIR(info.st_mode))
        return "it is not a directory. Give a directory on the system disk";
    if (mounts_find_missing(dir, point))
        return "its disk is in /etc/fstab, but is not mounted. Mount that disk";
    if (access(existing, W_OK) && strcmp(existing, members->secrets_at) != 0)
        return "this user cannot write there. Create it with this user as its owner. For the "
               "package's service, use /var/lib/larder/secrets";
    if (text_after_prefix(dir, MEMORY_DIR_OF_SECRETS) ||
        (is_in_memory(dir) && !is_in_memory(members->disks[0].path)))
        return "it is in memory, so a reboot would lose the secrets. Give a directory on the "
               "system disk";
    if (!access(record, F_OK))
        return "it is a data directory of a store. Give a directory on the system disk";
    return find_conflict(members, dir);
}

bool secrets_dir_check(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const char *dir = members->settings[SETTING_SECRETS_DIR];
    if (!*secrets_dir_wanted(machine) && machine->is_new && secrets_dir_is_used_by_others(machine))
        output_error("warning: another machine keeps the store's secrets off its data disks, but "
                     "this machine does not, so the store cannot encrypt objects. To do the same, "
                     "add --secrets-dir, or give a new machine the store's root access key");
    if (*dir && !check_off_disks(members, "secrets-dir", dir))
        return false;

    const char *why = *dir ? find_obstacle(members, dir) : NULL;
    const struct given *line = given_find(machine->options->given, "secrets-dir");
    if (*dir && line && line->file.len && *buf_text(&line->value) != '/')
        why = "the configuration has a relative path, so the secrets would move with the working "
              "directory. Write an absolute path";
    if (why) {
        output_error("--secrets-dir: cannot use %s, because %s", dir, why);
        return false;
    }

    return check_own_files(machine) &&
           (!*secrets_dir_wanted(machine) || check_opening_files(machine));
}

/* --- Moving --- */

/* A folder whose files are copied to secrets_home(), or deleted. */
struct source {
    const struct machine *machine;
    const struct disk *dir;
    const char *folder; /* "." stands for the directory itself. */
    size_t deleted;     /* The number of files with secrets that were deleted. */
};

/* Copies a file to secrets_home(), unless the file there is newer. After an interrupted move,
 * `larder key` may have edited either. `fd` is the source's open folder. */
static bool copy_file(struct source *source, int fd, const char *name)
{
    const struct disk *home = secrets_home(source->machine);
    SCOPED_BUF from = {}, to = {}, content = {};
    buf_addf(&from, "%s/%s/%s", source->dir->path, source->folder, name);
    buf_addf(&to, "%s/%s/%s", home->path,
             *source->folder == '.' ? "." : secrets_folder(source->machine), name);

    if (files_is_newer(buf_text(&to), buf_text(&from)))
        return true;

    enum status st = durable_read(fd, name, &content);
    if (st) {
        output_file_error("cannot move", buf_text(&from),
                          st == ST_CORRUPT ? "it is larger than 1 MiB"
                                           : file_advice_unreadable(buf_text(&from), errno));
        return false;
    }

    return files_write(home, to.data + strlen(home->path) + 1, &content,
                       strcmp(name, "ca.pem") == 0 ? FILE_PUBLIC : FILE_PRIVATE);
}

/*
 * Deletes a file from the source, but first copies it if it may be unique. A data disk keeps the
 * ca.pem in the folder that it uses, because that file is public.
 */
static bool delete_file(struct source *source, int fd, const char *name)
{
    const struct machine *machine = source->machine;
    bool is_public = strcmp(name, "ca.pem") == 0;
    if (is_public && source->dir != &machine->former_secrets &&
        strcmp(source->folder, secrets_folder_of(machine, source->dir)) == 0)
        return true;

    if (!text_is_one_of(REDUNDANT_FILES, name) && !copy_file(source, fd, name))
        return false;

    source->deleted += !is_public;
    return !unlinkat(fd, name, 0) && !fsync(fd);
}

/* Returns whether the entry is one to move or delete. At the top of a directory, those are the
 * files that were generated from MinIO's variables. In a former --secrets-dir, only larder's own
 * files count, because it may be a directory such as /etc, whose security/ has other files too. */
static bool may_have_secrets(const struct source *source, const char *name)
{
    if (*source->folder == '.')
        return text_after_prefix(name, MINIO_WEBHOOKS_FILE) ||
               text_after_prefix(name, MINIO_CLIENT_SECRET_FILE);
    if (source->dir == &source->machine->former_secrets)
        return text_is_one_of(REDUNDANT_FILES, name) || text_after_prefix(name, "credentials.");
    return !text_is_one_of(".|..", name);
}

/* Calls `visit` for each file with secrets, and returns whether all calls have succeeded. A link
 * may have made the source the very folder that is in use, which is skipped. */
static bool visit_files(struct source *source,
                        bool (*visit)(struct source *source, int fd, const char *name))
{
    const struct machine *machine = source->machine;
    bool is_top = *source->folder == '.', ok = true;
    if (source->dir->fd < 0 || !files_exist(source->dir, source->folder) ||
        files_are_same(source->dir->fd, source->folder, secrets_home(machine)->fd,
                       is_top ? "." : secrets_folder(machine)))
        return true;

    int fd = openat(source->dir->fd, source->folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *entries = fd < 0 ? NULL : fdopendir(fd);
    if (!entries) {
        if (fd >= 0)
            (void)close(fd);
        return false;
    }

    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(entries);
        if (!entry)
            break;

        struct stat info;
        const char *name = entry->d_name;
        if (!may_have_secrets(source, name))
            continue;
        if (fstatat(fd, name, &info, 0) || S_ISREG(info.st_mode))
            ok = visit(source, fd, name) && ok;
        else if (visit == delete_file)
            output_error("warning: %s/%s/%s is not a file of larder. If it has secrets, move it "
                         "off that disk",
                         source->dir->path, source->folder, name);
    }

    ok = ok && !errno;
    (void)closedir(entries);
    return ok;
}

/* Saves in the record that the disks are about to get the secrets. Their free space keeps those
 * even if the move is interrupted and then reversed. */
static bool save_exposure(struct machine *machine)
{
    struct token last = {};
    stored_token_read(machine->members, &last);
    bool has_secret = revocations_fingerprint(&last.secret, machine->members->exposed_secret);
    token_free(&last);
    return !has_secret || directories_save(machine);
}

bool secrets_dir_move(struct machine *machine)
{
    const char *wanted = secrets_dir_wanted(machine);
    struct disk *dir = &machine->secrets;

    /* Note where the secrets are now, before `machine->secrets` changes to the wanted directory. */
    struct source source = {machine,
                            dir->path[0] ? &machine->former_secrets : secrets_home(machine),
                            secrets_folder(machine), 0};
    if (!*wanted && !dir->path[0])
        return true;
    if (!*wanted && !save_exposure(machine))
        return false;

    if (!files_are_same(dir->fd, ".", AT_FDCWD, wanted)) {
        machine->former_secrets = *dir;
        dir->fd = -1;
    }
    (void)snprintf(dir->path, sizeof dir->path, "%s", wanted);

    if (*wanted && dir->fd < 0) {
        if (!files_create_directory(wanted))
            return false;
        dir->fd = inspection_open(wanted);
        if (dir->fd < 0)
            return false;
    }

    if (visit_files(&source, copy_file))
        return true;

    if (membership_has_secrets_in_memory(machine->members))
        output_error("the secrets could not be copied, so they remain in " ARCHIVE_FILE
                     ". Correct the cause, or change --secrets-dir");
    else
        output_error("the secrets could not be copied from %s/%s, so they remain there. Correct "
                     "the cause, or start with --secrets-dir '%s'",
                     source.dir->path, source.folder, machine->members->secrets_at);
    return false;
}

/* Deletes the directory's files with secrets. Returns their number, or 0 after a failure. */
static size_t clear(const struct machine *machine, const struct disk *dir)
{
    static const char *const folders[] = {"security", "security-copy", "."};
    struct source source = {machine, dir, NULL, 0};
    bool ok = true;
    for (size_t i = 0; i < countof(folders); i++) {
        source.folder = folders[i];
        ok = visit_files(&source, delete_file) && ok;
    }

    if (!ok)
        output_error("warning: %s may still have secrets, because they could not be deleted. Check "
                     "that disk, and restart this machine's 'larder server'",
                     dir->path);
    return ok ? source.deleted : 0;
}

/* Deletes the encrypted files that nothing updates once the secrets have left their directory. */
static void drop_copies(const struct machine *machine)
{
    bool has_left_memory = machine->memory.dir.path[0] && !machine->memory.is_on;
    bool is_on_disks = !machine->secrets.path[0];
    if (has_left_memory)
        secrets_archive_delete(machine->members);
    if (has_left_memory || is_on_disks)
        secrets_copy_delete_all(machine->members, FORMER_COPY_FILE);
    if (is_on_disks)
        secrets_copy_delete_all(machine->members, COPY_FILE);
}

/* Notes in the record that the disks' free space keeps the secrets that are about to leave them. */
static void note_exposure(struct machine *machine)
{
    struct membership *members = machine->members;
    bool has_token = false;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        has_token |= directories_uses(disk) && (files_exist(disk, "security/token") ||
                                                files_exist(disk, "security-copy/token"));
    }

    /* The secret is valid, so it has a fingerprint. */
    if (has_token)
        (void)revocations_fingerprint(&machine->token.secret, members->exposed_secret);
}

/* Every start clears the disks, because one may have been missing when the secrets moved. */
void secrets_dir_finish(struct machine *machine)
{
    struct membership *members = machine->members;
    const struct disk *home = secrets_home(machine);
    bool is_on = machine->secrets.path[0], was_on = members->secrets_at[0];
    bool has_token = is_on && files_exist(home, "security/token");
    if (is_on && members->secured && !has_token) /* The failed write has been reported. */
        return;

    /* Sync the new place before the record names it. An interrupted start, or the operator, may
     * have left files there that are not synced. */
    if (strcmp(members->secrets_at, machine->secrets.path) != 0 && syncfs(home->fd)) {
        output_file_error("the secrets have not moved, because larder cannot sync", home->path,
                          strerror(errno));
        return;
    }

    if (is_on && !was_on)
        note_exposure(machine);
    memcpy(members->secrets_at, machine->secrets.path, sizeof members->secrets_at);
    members->secrets_have_token = has_token;
    if (!directories_save(machine))
        return;

    if (was_on)
        drop_copies(machine);

    size_t moved = clear(machine, &machine->former_secrets);
    if (moved)
        output_error("the secrets have moved from %s to %s", machine->former_secrets.path,
                     is_on ? home->path : "the data disks");

    size_t deleted = 0;
    for (size_t i = 0; is_on && i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        deleted += clear(machine, disk);
        if (!was_on && !directories_uses(disk))
            output_error("warning: the disk of %s is missing, so it keeps its secrets until it "
                         "returns",
                         disk->path);
    }

    if (deleted)
        output_error("the secrets have moved from the data disks to %s%s. "
                     "The disks' free space still has the old secrets, which stay valid until you "
                     "replace them; " SEE_LEAK,
                     home->path, machine->copy_keeper.is_on ? "" : ", so back up that directory");
}
