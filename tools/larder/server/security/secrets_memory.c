/* Decides which machines keep their secrets in memory, and opens and saves those secrets. */
#include "tools/larder/server/security/secrets_memory.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/protocol/store_backup.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/disks/mounts.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/founding.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/security/secrets_archive.h"
#include "tools/larder/server/security/secrets_copy.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/terminal/output.h"

#define SEE_MANUAL          "see larder-secrets(7), 'Secrets in memory'"
#define REPEAT_BACKUP_SETUP "If this machine ran a backup, repeat its 'larder offsite setup'"

enum { RETRY_MS = 60 * 1000 };

/* The cluster secret with which this process has last saved the archive. A restart within the
 * process needs it, because it has no --token, and the operator's files may have changed. */
static struct buf last_secret;

/* Creates the directory, and makes it the machine's secrets directory. Its name follows from the
 * machine's ID, so that client.conf stays valid on a disk that is too full for a new one. */
static bool create_directory(struct machine *machine)
{
    struct memory_dir *dir = &machine->memory.dir;
    struct membership *members = machine->members;
    if (!memory_dir_create(dir, MEMORY_DIR_OF_SECRETS, members->machine))
        return false;

    machine->secrets.fd = fcntl(dir->fd, F_DUPFD_CLOEXEC, 0);
    if (machine->secrets.fd < 0)
        return false;
    (void)snprintf(machine->secrets.path, sizeof machine->secrets.path, "%s", dir->path);
    (void)snprintf(members->secrets_at, sizeof members->secrets_at, "%s", dir->path);
    return true;
}

/* --- The first start --- */

bool secrets_memory_is_wanted(const struct memory_facts *facts)
{
    if (!facts->has_strong_password || facts->has_option || facts->is_service)
        return false;
    return facts->creates_store ? !facts->is_setup_only : facts->joins_store_with_secrets_apart;
}

void secrets_memory_choose(struct machine *machine)
{
    const struct server_options *options = machine->options;
    const struct memory_facts facts = {
        .has_strong_password = secrets_copy_is_strong_password(&machine->root_key.secret),
        .has_option = options->settings[SETTING_SECRETS_DIR] != NULL,
        .is_service = options->state_file != NULL,
        .is_setup_only = options->setup_only,
        .creates_store = !machine->token.store[0] || founding_is_cofounder(machine),
        .joins_store_with_secrets_apart = secrets_dir_is_used_by_others(machine)};
    if (!machine->is_new || !secrets_memory_is_wanted(&facts))
        return;

    machine->memory.is_on = files_is_in_memory("/dev/shm") && create_directory(machine);
    if (!machine->memory.is_on)
        output_error("warning: /dev/shm is not a writable tmpfs, so the data disks get the store's "
                     "secrets, and the store cannot encrypt objects; " SEE_MANUAL);
}

/* --- Later starts --- */

/* Reads the archive's content with the cluster secret in a file, whose path may be NULL or "". */
static bool read_with_file(const struct membership *members, const char *path, struct buf *content)
{
    SCOPED_BUF secret = {};
    return path && durable_read(AT_FDCWD, path, &secret) == ST_OK &&
           secrets_archive_read(members, &secret, content);
}

static bool read_with_token(const struct membership *members, const char *path, struct buf *content)
{
    struct token token = {};
    bool is_read = path && token_try_read(&token, path) &&
                   secrets_archive_read(members, &token.secret, content);
    token_free(&token);
    return is_read;
}

/* Reads the archive's content with a cluster secret that this process or the operator knows. */
static bool read_with_known_secret(const struct machine *machine, struct buf *content)
{
    const struct server_options *options = machine->options;
    const struct membership *members = machine->members;
    return secrets_archive_read(members, &last_secret, content) ||
           read_with_file(members, options->settings[SETTING_SECRET], content) ||
           read_with_file(members, members->settings[SETTING_SECRET], content) ||
           read_with_token(members, options->token, content) ||
           read_with_file(members, options->previous_secret, content);
}

/* Opens the copy on the disks in use. A disk that is left out may hang, so it is not read. */
static bool open_copy(const struct machine *machine, const struct buf *password,
                      struct secrets_copy *copy)
{
    const struct membership *members = machine->members;
    if (!password->len)
        return false;

    struct membership *in_use = xcalloc(1, sizeof *in_use);
    memcpy(in_use->store, members->store, sizeof in_use->store);
    in_use->revoked = members->revoked;
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]))
            in_use->disks[in_use->disk_count++] = members->disks[i];

    bool is_open = secrets_copy_open(in_use, buf_text(password), copy);
    membership_free(in_use);
    return is_open;
}

/* Fills the directory from the archive that the copy opens, or else from the copy itself. */
static bool fill_from_copy(const struct machine *machine, const struct secrets_copy *copy)
{
    SCOPED_BUF content = {};
    if (secrets_archive_read(machine->members, &copy->token.secret, &content) ||
        secrets_archive_read(machine->members, &copy->previous_secret, &content))
        return secrets_archive_unpack(&machine->secrets, &content);

    if (machine->members->secrets_have_token)
        output_error("warning: no disk has an intact " ARCHIVE_FILE
                     ", so the secrets come from " COPY_FILE ". " REPEAT_BACKUP_SETUP);
    return secrets_copy_unpack(&machine->secrets, copy);
}

/* Returns whether --token can replace the machine's secrets, as if their directory were lost. */
static bool has_usable_token(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const char *path = machine->options->token;
    struct token token = {};
    bool is_usable = path && token_try_read(&token, path) &&
                     strcmp(token.store, members->store) == 0 &&
                     !token_is_revoked(&token, &members->revoked);
    token_free(&token);
    return is_usable;
}

/* --allow-loss alone may be meant for a disk, or be left over in a container's command. */
static bool may_give_up(const struct machine *machine)
{
    const struct server_options *options = machine->options;
    return options->allow_loss && options->setup_only && !options->forget.count &&
           !options->replace.count && machine->root_key.name;
}

/* Lets the start create new secrets. A machine that has joined, or has revoked a secret, must not
 * do that. It derives them from --secret, or needs a token (stored_token.h). */
static void give_up(struct membership *members)
{
    if (!members->joined && !members->revoked.hex[0])
        members->secrets_have_token = false;
    output_error("warning: this start gives up the store's former secrets. Unless another machine "
                 "has them, start the store, run 'larder key discard --force', and create the "
                 "access keys again");
}

static void ask_for_password(const struct machine *machine)
{
    const struct root_key *root = &machine->root_key;
    const char *former = variable_names[LARDER_FORMER_ROOT_PASSWORD];
    const char *former_file = variable_names[LARDER_FORMER_ROOT_PASSWORD_FILE];

    if (machine->memory.former_password.len)
        output_error("nothing was changed, because neither the root password nor the former one "
                     "opens the store's secrets. In %s or %s, give the root password with which "
                     "this machine last ran",
                     former, former_file);
    else if (root->name)
        output_error("nothing was changed, because the password in %s does not open the store's "
                     "secrets. If you are changing the root password, keep the new one there, and "
                     "start once with the former one in %s, or in a file that %s names",
                     root->secret_origin, former, former_file);
    else
        output_error("nothing was changed, because the store's secrets are encrypted with its root "
                     "password, and this start was given none. Give the root access key again, as "
                     "in LARDER_ROOT_USER and LARDER_ROOT_PASSWORD");

    if (machine->members->settings[SETTING_SECRET][0])
        output_error("the former cluster secret opens them too, with '--previous-secret FILE'");
    if (machine->members->roster && machine->members->roster->count > 1)
        output_error("if that password is lost, start once with '--token FILE', where FILE is "
                     "the token of another machine. That loses no object; " SEE_MANUAL);
    else
        output_error("if that password is lost, run 'larder server' once with a new password, its "
                     "usual options and '--setup-only --allow-loss'. That keeps the buckets and "
                     "the unencrypted objects. It loses the encrypted objects, the access keys "
                     "with their policies, the CA and the backup's setup; " SEE_MANUAL);
}

static bool fill_directory(struct machine *machine)
{
    SCOPED_BUF content = {};
    if (read_with_known_secret(machine, &content))
        return secrets_archive_unpack(&machine->secrets, &content);

    struct secrets_copy copy = {};
    if (open_copy(machine, &machine->root_key.secret, &copy) ||
        open_copy(machine, &machine->memory.former_password, &copy)) {
        bool ok = fill_from_copy(machine, &copy);
        secrets_copy_free(&copy);
        return ok;
    }

    /* An interrupted first start has used no secrets yet. */
    if (!machine->members->secrets_have_token && machine->root_key.name)
        return true;
    if (has_usable_token(machine)) {
        output_error("warning: the token has another cluster secret than this machine had, so it "
                     "replaces the machine's secrets. " REPEAT_BACKUP_SETUP);
        return true;
    }
    if (may_give_up(machine)) {
        give_up(machine->members);
        return true;
    }

    ask_for_password(machine);
    return false;
}

static bool check_strength(const struct machine *machine)
{
    const struct root_key *root = &machine->root_key;
    if (!machine->memory.is_on || !root->name || secrets_copy_is_strong_password(&root->secret))
        return true;

    output_error("%s needs at least %d characters, because the root password protects the store's "
                 "secrets. Put the former password back, or choose a longer one; " SEE_MANUAL,
                 root->secret_origin, BACKUP_PASSWORD_MIN);
    return false;
}

/* A container's secrets directory is lost with the container, unless it is on a volume. The package
 * has `larder init` for this case, and a cluster secret or a token replaces the directory too. */
static bool refill_lost_directory(struct machine *machine)
{
    const struct server_options *options = machine->options;
    const struct membership *members = machine->members;
    struct disk *dir = &machine->secrets;
    char point[DISK_PATH_SIZE];
    bool has_other_way = options->state_file || options->token ||
                         options->settings[SETTING_SECRET] || members->settings[SETTING_SECRET][0];
    bool is_lost = dir->path[0] && stored_token_is_lost(machine) &&
                   !files_exist_at_path(dir, "security") && !mounts_find_missing(dir->path, point);
    if (has_other_way || !is_lost)
        return true;
    if (!root_key_read(machine))
        return false;

    struct secrets_copy copy = {};
    if (!open_copy(machine, &machine->root_key.secret, &copy))
        return true; /* A later phase says what else to try. */

    output_error("warning: %s has lost the store's secrets, so they are restored with the root "
                 "password. " REPEAT_BACKUP_SETUP,
                 dir->path);
    if (dir->fd < 0 && files_create_directory(dir->path))
        dir->fd = inspection_open(dir->path);
    bool ok = dir->fd >= 0 && secrets_copy_unpack(dir, &copy);
    secrets_copy_free(&copy);
    return ok;
}

bool secrets_memory_open(struct machine *machine)
{
    struct secrets_memory *memory = &machine->memory;
    const struct membership *members = machine->members;
    if (!membership_has_secrets_in_memory(members))
        return refill_lost_directory(machine);

    memory->is_on = !machine->options->settings[SETTING_SECRETS_DIR] &&
                    !members->settings[SETTING_SECRETS_DIR][0];
    if (!root_key_read(machine) || !root_key_read_former(machine, &memory->former_password) ||
        !check_strength(machine))
        return false;

    if (create_directory(machine))
        return fill_directory(machine);
    output_error("cannot create a directory for the store's secrets in /dev/shm: %s. Mount a "
                 "writable tmpfs there",
                 strerror(errno));
    return false;
}

/* --- Saving --- */

const struct buf *secrets_memory_password(const struct machine *machine)
{
    static const struct buf none;
    const struct buf *given = &machine->root_key.secret, *former = &machine->memory.former_password;
    if (given->len)
        return given;
    return secrets_copy_is_strong_password(former) ? former : &none;
}

void secrets_memory_save(struct machine *machine)
{
    struct secrets_memory *memory = &machine->memory;
    SCOPED_BUF content = {};
    if (!memory->is_on || !secrets_archive_pack(&machine->secrets, &content))
        return;

    bool is_retry_due = memory->retry_ms && loop_now_ms() >= memory->retry_ms;
    if (buf_equal(&content, &memory->saved) && !is_retry_due)
        return;

    bool is_saved = secrets_archive_write(machine->members, &machine->token.secret, &content);
    memory->retry_ms = is_saved ? 0 : loop_now_ms() + RETRY_MS;
    buf_assign(&memory->saved, &content);
    buf_assign(&last_secret, &machine->token.secret);
}

/* After a start with the former password or a token, the operator will keep only the new password.
 */
static bool check_new_password(const struct machine *machine)
{
    const struct buf *password = &machine->root_key.secret;
    bool may_be_new = machine->memory.former_password.len || machine->options->token;
    if (!may_be_new || !password->len)
        return true;

    struct secrets_copy copy = {};
    bool is_open = open_copy(machine, password, &copy);
    secrets_copy_free(&copy);
    if (!is_open)
        output_error("the store cannot start with the new root password, because no data disk "
                     "could save " COPY_FILE
                     ". Correct the cause above, or put the former password "
                     "back");
    return is_open;
}

bool secrets_memory_check_saved(const struct machine *machine)
{
    const struct membership *members = machine->members;
    if (!machine->memory.is_on)
        return true;

    for (size_t i = 0; i < members->disk_count; i++) {
        SCOPED_BUF file = {};
        if (directories_uses(&members->disks[i]) &&
            secrets_copy_read(&members->disks[i], COPY_FILE, &file) &&
            secrets_copy_is_of(&file, &machine->token.secret))
            return check_new_password(machine);
    }

    output_error("the store cannot start, because no data disk has its cluster secret in " COPY_FILE
                 ". %s",
                 secrets_memory_password(machine)->len
                     ? "Correct the cause above, and start it again"
                     : "Give the root access key, whose password encrypts that file");
    return false;
}

bool secrets_memory_report_loss(const struct machine *machine)
{
    struct stat info;
    bool is_lost = machine->memory.is_on && !fstat(machine->secrets.fd, &info) && !info.st_nlink;
    if (is_lost)
        output_error("%s has been deleted, so this machine starts again to restore its secrets. "
                     "systemd does that when a user logs out, unless logind.conf has RemoveIPC=no",
                     machine->secrets.path);
    return is_lost;
}

void secrets_memory_close(struct secrets_memory *memory)
{
    memory_dir_remove(&memory->dir);
    buf_free(&memory->former_password);
    buf_free(&memory->saved);
}
