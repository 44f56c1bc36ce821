/* Decides when the encrypted copy of the secrets is written, and with which password. */
#include "tools/larder/server/security/copy_keeper.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/protocol/store_backup.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/security/secrets_copy.h"
#include "tools/larder/terminal/output.h"

enum { RETRY_MS = 60 * 1000 };

bool copy_keeper_is_wanted(const struct copy_facts *facts)
{
    if (!facts->has_secrets_dir)
        return false;
    if (facts->is_in_memory || facts->has_copy || facts->has_key_ring || facts->is_left_alone)
        return true;
    return !facts->can_join_again && facts->has_password_file &&
           (facts->is_moving || facts->has_new_root_key);
}

/* Returns whether the machine has joined, but no other is left through which it could join again.
 */
static bool is_left_alone(const struct membership *members)
{
    return members->joined && members->volumes.count && !addresses_has_other_volumes(members);
}

static bool has_secrets_dir(const struct machine *machine)
{
    return machine->members->secured && machine->secrets.path[0];
}

/* Returns the revision of the accounts that read_accounts() would get. */
static uint64_t accounts_revision(const struct machine *machine)
{
    const struct access_keys *keys = &machine->access_keys;
    return access_keys_are_imported(machine) ? keys->latest_revision : keys->revision;
}

/* Reads the store's accounts, as far as the machine knows them. The operator's own credentials file
 * lacks the root access key, so the store is asked instead. Returns false if that fails. */
static bool read_accounts(struct machine *machine, struct buf *accounts)
{
    SCOPED_BUF why = {};
    if (access_keys_are_imported(machine))
        return access_keys_merge(machine, accounts, &why);
    if (!machine->access_keys.has_synced)
        return durable_read(AT_FDCWD, machine->paths.credentials, accounts) == ST_OK;

    buf_assign(accounts, &machine->access_keys.synced);
    return true;
}

static void take_given_key(struct machine *machine)
{
    struct copy_keeper *keeper = &machine->copy_keeper;
    if (!machine->root_key.name)
        return;

    buf_clear(&keeper->root_user);
    buf_adds(&keeper->root_user, machine->root_key.name);
    buf_assign(&keeper->root_password, &machine->root_key.secret);
}

/* Takes the root access key from the accounts. If they lack it, the copy keeps its password,
 * because the given one may have leaked. That is used only until the store can be asked. */
static void find_root_key(struct machine *machine)
{
    struct copy_keeper *keeper = &machine->copy_keeper;
    const struct root_key *given = &machine->root_key;
    SCOPED_BUF accounts = {};

    if (read_accounts(machine, &accounts)) {
        keeper->revision = accounts_revision(machine);
        (void)root_key_find(&accounts, given->name, &keeper->root_user, &keeper->root_password);
    } else if (!machine->access_keys.has_synced) {
        take_given_key(machine);
    }
}

/* Appends the copy's content. It leaves out the parts of the token that change often. */
static void format_content(const struct machine *machine, struct buf *content)
{
    const struct membership *members = machine->members;
    SCOPED_BUF previous = {};
    access_keys_read_previous_secret(machine, &previous);

    /* This struct borrows its buffers, so it must not be freed. */
    struct secrets_copy copy = {.token = {.tls = members->tls,
                                          .revoked = members->revoked,
                                          .secret = machine->token.secret,
                                          .ca = machine->token.ca,
                                          .ca_key = machine->token.ca_key,
                                          .replicas = members->replicas},
                                .previous_secret = previous,
                                .root_user = machine->copy_keeper.root_user};
    memcpy(copy.token.store, members->store, sizeof copy.token.store);
    (void)snprintf(copy.token.master, sizeof copy.token.master, "%s", role_founder(machine));
    secrets_copy_format(&copy, content);
}

/* One pass over the disks. */
struct update {
    const char *name, *password; /* The file's name, and the password that must open it. */
    struct buf content;
    struct buf file;       /* An encrypted form of the content, once there is one. */
    bool has_new_password; /* The password has opened no copy so far. */
};

/* Returns whether a disk's file has the content. If so, the other disks get the same file. */
static bool adopt_file(struct update *update, const struct buf *file)
{
    SCOPED_BUF content = {};
    if (update->file.len)
        return buf_equal(file, &update->file);
    if (!secrets_copy_decrypt(file, update->password, &content))
        return false;

    update->has_new_password = false;
    if (!buf_equal(&content, &update->content))
        return false;
    buf_assign(&update->file, file);
    return true;
}

static bool update_disk(const struct machine *machine, const struct disk *disk,
                        struct update *update)
{
    SCOPED_BUF file = {};
    if (secrets_copy_read(disk, update->name, &file) && adopt_file(update, &file))
        return true;

    if (!update->file.len && !secrets_copy_encrypt(&machine->token.secret, &update->content,
                                                   update->password, &update->file)) {
        buf_clear(&update->file);
        output_error("cannot encrypt the copy of the secrets. That needs OpenSSL, and 64 MiB of "
                     "free memory");
        return false;
    }
    return secrets_copy_write(disk, update->name, &update->file);
}

/*
 * Gives each disk in use a copy that `password` opens, and returns whether all of them have it. If
 * `former` is not NULL, a disk first gets a second copy with that password, so that `former` opens
 * one of its files at every moment.
 */
static bool update_disks(const struct machine *machine, const struct buf *content,
                         const struct buf *password, const struct buf *former)
{
    struct update update = {.name = COPY_FILE,
                            .password = buf_text(password),
                            .content = *content,
                            .has_new_password = true};
    struct update second = {
        .name = FORMER_COPY_FILE, .password = former ? buf_text(former) : "", .content = *content};

    bool ok = true;
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        if (!directories_uses(disk))
            continue;

        bool keeps_former = !former || update_disk(machine, disk, &second);
        if (!keeps_former || !update_disk(machine, disk, &update))
            ok = false;
    }

    bool is_in_memory = machine->memory.is_on;
    if (!ok)
        output_error("warning: a data disk lacks the current encrypted copy of the secrets, so it "
                     "may be unable to restore %s. Check that disk",
                     is_in_memory ? "them" : "a lost system disk");
    else if (update.has_new_password && !machine->options->setup_only)
        output_error("the present root password opens the copy of the secrets on the data disks. "
                     "Record it outside this machine, because you need it %s",
                     is_in_memory ? "to start the store" : "if the system disk fails");
    buf_free(&update.file);
    buf_free(&second.file);
    return ok;
}

static bool update_for_secrets_dir(const struct machine *machine, const struct buf *content)
{
    const struct buf *password = &machine->copy_keeper.root_password;
    if (!machine->ring_file.keys || secrets_copy_is_strong_password(password))
        return update_disks(machine, content, password, NULL);

    output_error("warning: the root password is too short to protect the key of the store's "
                 "encrypted objects, so the data disks' copy of the secrets keeps the former "
                 "password. Give the root access key at least %d characters",
                 BACKUP_PASSWORD_MIN);
    return false;
}

static bool update_for_memory(const struct machine *machine, const struct buf *content)
{
    const struct buf *given = secrets_memory_password(machine);
    const struct buf *stored = &machine->copy_keeper.root_password;
    const struct buf *password = secrets_copy_is_strong_password(stored) ? stored : given;
    if (!password->len)
        return false;

    bool keeps_given = given->len && !buf_equal(given, password);
    bool ok = update_disks(machine, content, password, keeps_given ? given : NULL);
    if (ok && !keeps_given)
        secrets_copy_delete_all(machine->members, FORMER_COPY_FILE);
    return ok;
}

/* Writes the copies, and remembers what the disks then have. */
static bool update_copies(struct machine *machine, const struct buf *content)
{
    struct copy_keeper *keeper = &machine->copy_keeper;
    bool ok = machine->memory.is_on ? update_for_memory(machine, content)
                                    : update_for_secrets_dir(machine, content);
    if (!ok) {
        buf_clear(&keeper->content);
        return false;
    }

    buf_assign(&keeper->content, content);
    buf_assign(&keeper->password, &keeper->root_password);
    return true;
}

void copy_keeper_begin(struct machine *machine)
{
    const struct membership *members = machine->members;
    struct copy_keeper *keeper = &machine->copy_keeper;
    struct copy_facts facts = {.has_secrets_dir = has_secrets_dir(machine),
                               .is_in_memory = machine->memory.is_on,
                               .has_key_ring = machine->ring_file.keys != NULL,
                               .is_left_alone = is_left_alone(members),
                               .can_join_again = members->joined || machine->options->peers.count,
                               .has_password_file = machine->options->root_password_file != NULL,
                               .is_moving = !members->secrets_at[0],
                               .has_new_root_key = root_key_is_new(machine)};

    bool is_outdated = false;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        SCOPED_BUF file = {};
        if (!directories_uses(disk))
            continue;

        facts.has_copy |= files_exist(disk, COPY_FILE);
        is_outdated |= !secrets_copy_read(disk, COPY_FILE, &file) ||
                       !secrets_copy_is_of(&file, &machine->token.secret);
    }

    keeper->is_on = copy_keeper_is_wanted(&facts);
    if (!keeper->is_on || !(is_outdated || facts.is_in_memory))
        return;

    /* The mirror may lack the root access key, but secrets in memory need their copy now. */
    find_root_key(machine);
    if (facts.is_in_memory && !keeper->root_password.len)
        take_given_key(machine);

    SCOPED_BUF content = {};
    format_content(machine, &content);
    if (keeper->root_password.len)
        (void)update_copies(machine, &content); /* copy_keeper_refresh() tries again. */
}

void copy_keeper_refresh(struct machine *machine)
{
    struct copy_keeper *keeper = &machine->copy_keeper;
    keeper->is_on |= copy_keeper_is_wanted(
        &(struct copy_facts){.has_secrets_dir = has_secrets_dir(machine),
                             .has_key_ring = machine->ring_file.keys != NULL,
                             .is_left_alone = is_left_alone(machine->members)});

    /* Until the store has accepted or refused the given password, that may be a revoked one. */
    bool is_settled = machine->access_keys.has_synced &&
                      (!machine->root_key.name || machine->root_key.is_settled);
    if (!keeper->is_on || !is_settled || loop_now_ms() < keeper->retry_ms)
        return;

    if (keeper->revision != accounts_revision(machine))
        find_root_key(machine);
    if (!keeper->root_password.len || keeper->revision != accounts_revision(machine))
        return;

    SCOPED_BUF content = {};
    format_content(machine, &content);
    if (buf_equal(&content, &keeper->content) &&
        buf_equal(&keeper->root_password, &keeper->password))
        return;

    if (!update_copies(machine, &content))
        keeper->retry_ms = loop_now_ms() + RETRY_MS;
}

void copy_keeper_free(struct copy_keeper *keeper)
{
    buf_free(&keeper->content);
    buf_free(&keeper->password);
    buf_free(&keeper->root_user);
    buf_free(&keeper->root_password);
}
