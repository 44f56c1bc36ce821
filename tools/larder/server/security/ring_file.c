/* Keeps the key ring on the data disks, and refuses what would lose or expose its keys. */
#include "tools/larder/server/security/ring_file.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_table.h"
#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/protocol/key_ring_report.h"
#include "common/protocol/routes.h"
#include "common/protocol/store_backup.h"
#include "common/store_key/key_ring.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/security/secrets_copy.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/terminal/output.h"

#define ROUTE_KEY_RING ROUTE_ACCOUNTS "?" KEY_RING_QUERY
#define SEE_MANUAL     "see larder-encryption(7)"

enum { RETRY_MS = 60 * 1000 };

static bool has_file(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]) && files_exist(&members->disks[i], RING_FILE))
            return true;
    return false;
}

/* Adds the key of the cluster secret in `content`, and the wrapped keys that this secret opens.
 * Returns the number of the latter. */
static size_t open_with(struct key_ring *ring, const char *wrapped, const struct buf *content)
{
    struct cluster_secret secret;
    if (!secret_from_content(&secret, content))
        return 0;

    (void)key_ring_add_secret(ring, &secret);
    return key_ring_unwrap(ring, wrapped, &secret);
}

/* Does the same with the secrets in a disk's copies. Returns whether the password opens any. */
static bool open_copies(struct key_ring *ring, const char *wrapped, const struct disk *disk,
                        const char *password)
{
    static const char *const names[] = {COPY_FILE, UNOPENED_COPY_FILE};
    bool is_open = false;
    for (size_t i = 0; i < countof(names); i++) {
        SCOPED_BUF file = {}, content = {};
        struct secrets_copy copy = {};
        if (secrets_copy_read(disk, names[i], &file) &&
            secrets_copy_decrypt(&file, password, &content) &&
            secrets_copy_parse(&copy, &content)) {
            (void)open_with(ring, wrapped, &copy.token.secret);
            (void)open_with(ring, wrapped, &copy.previous_secret);
            is_open = true;
        }
        secrets_copy_free(&copy);
    }
    return is_open;
}

/* --- Refusals --- */

bool ring_file_check(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct root_key *root = &machine->root_key;
    if (!members->secrets_at[0] || !has_file(members))
        return true;

    if (!*secrets_dir_wanted(machine)) {
        output_error("cannot drop --secrets-dir, because the data disks would then reveal the key "
                     "of the store's encrypted objects; " SEE_MANUAL);
        return false;
    }
    if (root->name && !secrets_copy_is_strong_password(&root->secret)) {
        output_error(
            "%s needs at least %d characters, because the root password protects the key "
            "of the store's encrypted objects. Put the present password there, or a longer "
            "one",
            root->secret_origin, BACKUP_PASSWORD_MIN);
        return false;
    }
    return true;
}

bool ring_file_check_join(struct machine *machine)
{
    if (*secrets_dir_wanted(machine) || !machine->token.secret.len)
        return true;

    size_t len;
    int status =
        master_client_send(machine, machine->master, "GET", ROUTE_KEY_RING, NULL, MASTER_GET_MS);
    if (!status || status == 503) {
        output_error("cannot join the store, because its master does not say whether it has "
                     "encrypted objects: %s. Try again later",
                     master_client_why(machine));
        return false;
    }

    const char *body = master_client_body(machine, &len);
    SCOPED_JSON *json = json_parse(body, len, NULL);
    if (!*key_ring_report_read(json).wrapped)
        return true;

    output_error("cannot join the store, because this machine's data disks would reveal the key of "
                 "its encrypted objects. Add '--secrets-dir DIR' with a directory on the system "
                 "disk, or give the store's root access key, or use 'larder join'");
    return false;
}

/* Only a secret that follows a leak makes the store demand new secret keys too. */
static bool is_exposed(const struct machine *machine)
{
    const char *exposed = machine->members->exposed_secret;
    const struct buf *secret = &machine->token.secret;
    char present[FINGERPRINT_LENGTH + 1];
    return *exposed && (revocations_find_request(secret) != CA_REPLACED ||
                        !revocations_fingerprint(secret, present) || !strcmp(present, exposed));
}

void ring_file_note_replacement(struct machine *machine)
{
    if (!is_exposed(machine))
        machine->members->exposed_secret[0] = '\0';
}

enum roster_secrets ring_file_judge_secrets(const struct machine *machine)
{
    const struct membership *members = machine->members;
    if (!members->secrets_at[0])
        return SECRETS_ON_DISKS;
    if (is_exposed(machine))
        return SECRETS_EXPOSED;

    bool can_join_again = members->joined || machine->options->peers.count;
    return machine->copy_keeper.is_on || can_join_again ? SECRETS_APART : SECRETS_WITHOUT_COPY;
}

/* --- The disks --- */

static bool write_disks(struct machine *machine)
{
    const struct membership *members = machine->members;
    bool ok = true;
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]) &&
            !files_write(&members->disks[i], RING_FILE, &machine->ring_file.wrapped, FILE_PRIVATE))
            ok = false;

    machine->ring_file.retry_ms = ok ? 0 : loop_now_ms() + RETRY_MS;
    return ok;
}

/* Makes `wrapped` the union of the machine's keys and `lines`, with the present cluster secret. */
static bool wrap(struct machine *machine, const struct buf *lines)
{
    struct ring_file *file = &machine->ring_file;
    struct cluster_secret secret;
    SCOPED_BUF wrapped = {};
    if (!secret_from_content(&secret, &machine->token.secret) ||
        !key_ring_wrap(file->keys, buf_text(lines), &secret, &wrapped))
        return false;

    buf_assign(&file->wrapped, &wrapped);
    return true;
}

static bool lacks_key(const struct key_ring *keys, const struct buf *lines)
{
    char id[STORE_KEY_ID_TEXT];
    return key_ring_find_missing(keys, buf_text(lines), id);
}

/* Looks for the missing keys in the disks' copies of the secrets. */
static void rescue_keys(const struct machine *machine, const struct buf *lines,
                        struct key_ring *keys)
{
    const struct membership *members = machine->members;
    const struct buf *passwords[] = {&machine->root_key.secret, &machine->memory.former_password};
    for (size_t n = 0; n < countof(passwords); n++)
        for (size_t i = 0; passwords[n]->len && i < members->disk_count && lacks_key(keys, lines);
             i++)
            (void)open_copies(keys, lines->data, &members->disks[i], buf_text(passwords[n]));
}

/* This start will replace each COPY_FILE, which a former password may still open one day. */
static bool keep_unopened_copies(const struct machine *machine)
{
    const struct membership *members = machine->members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (!directories_uses(disk) || files_exist(disk, UNOPENED_COPY_FILE))
            continue;

        SCOPED_BUF file = {};
        bool has_other_secret = secrets_copy_read(disk, COPY_FILE, &file) &&
                                !secrets_copy_is_of(&file, &machine->token.secret);
        if (has_other_secret && !secrets_copy_write(disk, UNOPENED_COPY_FILE, &file))
            return false;
    }
    return true;
}

/* Appends the wrapped keys of all disks. */
static void read_lines(const struct membership *members, struct buf *lines)
{
    for (size_t i = 0; i < members->disk_count; i++) {
        SCOPED_BUF text = {};
        if (directories_uses(&members->disks[i]) &&
            files_read(&members->disks[i], RING_FILE, &text))
            buf_addf(lines, "%s\n", buf_text(&text));
    }
}

/* Adds every key that the machine can find to `keys`. `secret` is the cluster secret of this start,
 * and `last_secret` that of the last one. Returns whether they or the previous secret open a line.
 */
static bool open_lines(const struct machine *machine, const struct buf *lines,
                       const struct buf *secret, const struct buf *last_secret,
                       struct key_ring *keys)
{
    SCOPED_BUF previous = {};
    access_keys_read_previous_secret(machine, &previous);

    size_t opened = open_with(keys, lines->data, secret);
    opened += open_with(keys, lines->data, last_secret);
    opened += open_with(keys, lines->data, &previous);
    rescue_keys(machine, lines, keys);
    return opened > 0;
}

/* Another machine may have the keys. After --allow-loss, the file has a key that the present secret
 * opens, so later starts need no option. */
bool ring_file_check_keys(const struct machine *machine)
{
    const struct membership *members = machine->members;
    SCOPED_BUF lines = {}, secret = {};
    read_lines(members, &lines);
    if (!lines.len || machine->options->allow_loss || addresses_has_other_volumes(members))
        return true;

    struct token last = {};
    stored_token_read(members, &last);
    if (durable_read(AT_FDCWD, members->settings[SETTING_SECRET], &secret))
        buf_assign(&secret, &machine->token.secret);

    char id[STORE_KEY_ID_TEXT];
    struct key_ring *keys = xcalloc(1, sizeof *keys);
    bool ok = open_lines(machine, &lines, &secret, &last.secret, keys) ||
              !key_ring_find_missing(keys, lines.data, id);
    free(keys);
    token_free(&last);

    if (!ok)
        output_error(
            "the store's encrypted objects need the key %s, which only a former cluster secret "
            "opens. Restore the secrets with the root password, or give that secret with "
            "--previous-secret FILE. To go on without those objects, start once with "
            "--allow-loss; " SEE_MANUAL ", 'A key is missing'",
            id);
    return ok;
}

bool ring_file_prepare(struct machine *machine, const struct buf *last_secret)
{
    const struct membership *members = machine->members;
    SCOPED_BUF lines = {};
    read_lines(members, &lines);

    /* The index gets the first key before the disks do, so a lost secret may be needed even now. */
    if (!lines.len)
        return last_secret->len || keep_unopened_copies(machine);

    struct key_ring *keys = machine->ring_file.keys = xcalloc(1, sizeof *keys);
    machine->ring_file.was_found = true;
    (void)open_lines(machine, &lines, &machine->token.secret, last_secret, keys);

    bool has_all_keys = !lacks_key(keys, &lines);
    if (!has_all_keys && !keep_unopened_copies(machine))
        return false;

    /* A full disk must not keep the store from starting. The master has the previous secret too. */
    bool is_saved = wrap(machine, &lines) && write_disks(machine);
    if (is_saved && has_all_keys)
        secrets_copy_delete_all(members, UNOPENED_COPY_FILE);
    return true;
}

/* A ring that appears later is in the index already, and a new option would restart the master. */
void ring_file_add_options(const struct machine *machine, struct child *child)
{
    SCOPED_BUF text = {};
    const struct disk *disk = directories_home(machine);
    if (machine->ring_file.was_found && disk && files_read(disk, RING_FILE, &text))
        child_add(child, "--key-ring=%s/" RING_FILE, disk->path);

    /* The master serves clients before the roster tells it about the exposure. */
    if (is_exposed(machine))
        child_add(child, "--no-store-key");
}

/* --- The store --- */

static void take_keys(struct machine *machine, const char *stored)
{
    struct ring_file *file = &machine->ring_file;
    if (!file->keys)
        file->keys = xcalloc(1, sizeof *file->keys);

    SCOPED_BUF lines = {}, before = {};
    buf_assign(&before, &file->wrapped);
    buf_addf(&lines, "%s%s", buf_text(&before), stored);
    (void)open_with(file->keys, stored, &machine->token.secret);

    bool has_changed = wrap(machine, &lines) && !buf_equal(&file->wrapped, &before);
    if (has_changed || (file->retry_ms && loop_now_ms() >= file->retry_ms))
        (void)write_disks(machine);
}

/* A failure needs no message. The store then accepts no writes, and the next check tries again. */
static void give_keys(struct machine *machine)
{
    SCOPED_BUF plain = {}, body = {};
    key_ring_format(machine->ring_file.keys, &plain);
    if (secret_encrypt(&body, ACCOUNTS_REQUEST, &plain))
        (void)master_client_post(machine, ROUTE_KEY_RING "&sealed", body.data);
}

void ring_file_sync(struct machine *machine)
{
    SCOPED_JSON *json =
        machine->members->secured ? master_client_get(machine, ROUTE_KEY_RING) : NULL;
    const char *stored = key_ring_report_read(json).wrapped;
    if (!json || (!*stored && !machine->ring_file.keys))
        return;

    take_keys(machine, stored);
    if (key_ring_needs_saving(machine->ring_file.keys, stored, secret_of_process()))
        give_keys(machine);
}

void ring_file_free(struct ring_file *file)
{
    free(file->keys);
    buf_free(&file->wrapped);
}

/* --- Without a store --- */

bool ring_file_open_directory(const char *dir, const char *password, struct key_ring *ring)
{
    struct disk disk = {.fd = -1};
    SCOPED_BUF file = {}, path = {}, wrapped = {};
    (void)snprintf(disk.path, sizeof disk.path, "%s", dir);
    if (!secrets_copy_read(&disk, COPY_FILE, &file)) {
        output_error("cannot read %s/" COPY_FILE ". Name a directory that 'larder init' or 'larder "
                     "join' was given, and run the command as root",
                     dir);
        return false;
    }

    /* The cluster secret's own key needs no file. */
    buf_addf(&path, "%s/" RING_FILE, dir);
    (void)durable_read(AT_FDCWD, path.data, &wrapped);
    if (open_copies(ring, buf_text(&wrapped), &disk, password))
        return true;

    output_error("the password does not open %s/" COPY_FILE ". Give the root password that the "
                 "store had when it last used that disk",
                 dir);
    return false;
}
