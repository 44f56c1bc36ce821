/*
 * Implements `larder key rotate-all`, which gives every access key a new secret key.
 *
 * Each attempt lists the access keys, saves new secret keys, and then sends them. It never reuses
 * the secret keys of an earlier file, which may be those that have leaked. They may also be in
 * force, so that file is renamed to FILE.old-N, and is never deleted.
 */
#include "tools/larder/commands/keys/key_rotation.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/accounts/account_rotation.h"
#include "common/access/accounts/credentials.h"
#include "common/access/secret.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/http/client/http_signing.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/offsite/renewal.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/files.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

#define HEADING "# ACCESS-KEY SECRET-KEY, from 'larder key rotate-all'\n"
#define ROTATE_IN_FILE                                                                             \
    "Run 'larder key add NAME --rotate --file FILE', and give every master the new line"

enum { ATTEMPTS = 3, OLD_FILES_MAX = 1000, OLD_PATH_SIZE = PATH_MAX + 16 };

struct rotation {
    struct client *client;
    struct edited_file file;
    struct json *list, *response; /* The master's list of access keys, and its final response. */
    struct buf own_secret; /* The caller's secret key, if an earlier attempt has changed it. */
    size_t count;          /* The number of secret keys in the file. */
    size_t skipped;        /* The number of access keys that a separate master's file defines. */
    /* Whether new secret keys have been sent, and whether an earlier file has become FILE.old-N. */
    bool has_sent, has_renamed;
    bool omits_root_password; /* The caller reports on the root password. */
    struct offsite_copies copies;
    struct buf *why;
};

/* --- The file --- */

static bool has_entry(const char *dir, const char *name)
{
    char path[2 * PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    return access(path, F_OK) == 0;
}

/* Recognizes a disk of `larder server`, and the directories of a volume and of an index. */
static bool is_data_directory(const char *dir)
{
    return (has_entry(dir, RECORD_FILE) && has_entry(dir, "volume")) ||
           has_entry(dir, ".larder/id") || (has_entry(dir, "CURRENT") && has_entry(dir, "LOCK"));
}

/* A machine with its secrets in memory may have no system disk. In a container, even the home
 * directory is on the data volume. */
static bool may_be_on_data_disk(const char *dir)
{
    const char *disk = local_config_disk();
    struct stat own, data;
    return local_config_has_secrets_in_memory() && !files_is_in_memory(dir) && disk &&
           !stat(dir, &own) && !stat(disk, &data) && own.st_dev == data.st_dev;
}

/* Checks that the path can name a regular file, and that it is outside any data directory. */
static bool check_path(const char *path, struct buf *why)
{
    char copy[PATH_MAX], dir[PATH_MAX];
    struct stat info;
    bool can_name_file = *path && strcmp(path, "-") != 0 && path[strlen(path) - 1] != '/';
    if (!can_name_file || (lstat(path, &info) == 0 && !S_ISREG(info.st_mode))) {
        buf_addf(why, "'%s' is not a regular file; name a new file for the secret keys", path);
        return false;
    }

    (void)snprintf(copy, sizeof copy, "%s", path);
    if (!realpath(dirname(copy), dir)) {
        buf_addf(why, "cannot write %s: %s", path, strerror(errno));
        return false;
    }

    if (may_be_on_data_disk(dir)) {
        buf_addf(why,
                 "%s is on the store's data disk, which must not reveal a secret key. Name a file "
                 "in memory, such as /dev/shm/new-keys, and copy it to a safe place at once",
                 path);
        return false;
    }

    /* Check the file's directory, and every directory above it. */
    while (*dir && !is_data_directory(dir))
        *strrchr(dir, '/') = 0;
    if (*dir)
        buf_addf(why,
                 "%s is in the data directory %s, so a lost disk would give away the secret "
                 "keys. Name a file on another disk",
                 path, dir);
    return !*dir;
}

bool key_open_secret_file(struct edited_file *file, const char *path, const char *heading,
                          struct buf *why)
{
    if (!check_path(path, why) || !edited_file_open(file, path, true, why))
        return false;
    if (file->content.len && strncmp(file->content.data, heading, strlen(heading)) != 0) {
        buf_addf(why, "%s exists, and this command has not written it; name a new file", path);
        return false;
    }

    /* Give the file to the caller alone, and never to the service. */
    file->exists = true;
    file->stat = (struct stat){.st_uid = geteuid(), .st_gid = getegid(), .st_mode = 0600};
    return true;
}

static const char *old_path(const struct rotation *rotation, unsigned n, char path[OLD_PATH_SIZE])
{
    (void)snprintf(path, OLD_PATH_SIZE, "%s.old-%u", rotation->file.path, n);
    return path;
}

/* Renames the file to FILE.old-N if it has secret keys from an earlier run or attempt. */
static bool keep_old_file(struct rotation *rotation)
{
    const struct edited_file *file = &rotation->file;
    char old[OLD_PATH_SIZE];
    struct stat info;
    if (!file->content.len && !rotation->has_sent)
        return true;

    /* Find the first FILE.old-N that does not exist. */
    unsigned n = 1;
    while (lstat(old_path(rotation, n, old), &info) == 0)
        n++;

    bool ok = errno == ENOENT;
    if (ok)
        ok = rename(file->path, old) == 0;
    if (ok)
        ok = fsync(file->dir_fd) == 0;
    if (!ok)
        buf_addf(rotation->why, "cannot rename %s to %s: %s", file->path, old, strerror(errno));
    rotation->has_renamed = ok;
    return ok;
}

static bool save(struct rotation *rotation, const struct buf *content)
{
    struct stat info;
    if (!keep_old_file(rotation) || !edited_file_replace(&rotation->file, content, rotation->why))
        return false;

    if (!stat(rotation->file.path, &info) && !(info.st_mode & (S_IRWXG | S_IRWXO)))
        return true;
    buf_addf(rotation->why, "the file system cannot keep %s private; name a file on another one",
             rotation->file.path);
    return false;
}

/* --- The store --- */

static bool sign(void *secret, struct buf *lines, const struct http_head *head)
{
    return access_key_sign(access_key_name(), buf_text(secret), NULL, lines, head);
}

bool key_rotation_read_secret(const char *path, const char *name, struct buf *secret)
{
    SCOPED_BUF text = {}, start = {};
    buf_addf(&start, "\n%s ", name);
    if (durable_read(AT_FDCWD, path, &text))
        return false;
    const char *line = strstr(buf_text(&text), buf_text(&start));
    if (!line)
        return false;

    buf_clear(secret);
    buf_add(secret, line + start.len, strcspn(line + start.len, "\n"));
    return true;
}

/* Signs further requests with the caller's secret key in this file. Returns false if the file has
 * no such secret key. */
static bool adopt_secret(struct rotation *rotation, const char *path)
{
    if (!key_rotation_read_secret(path, access_key_name(), &rotation->own_secret))
        return false;
    http_signing_override(sign, &rotation->own_secret);
    return true;
}

/* Returns whether the last response may mean that the caller's own secret key was rotated. */
static bool is_signed_out(const struct rotation *rotation)
{
    return !secret_is_set() && client_status(rotation->client) == 403;
}

static bool request_list(struct rotation *rotation)
{
    struct accounts_call call = {.retries = true};
    buf_clear(rotation->why);
    json_free(rotation->list);
    rotation->list = accounts_call(rotation->client, &call, rotation->why);
    return rotation->list != NULL;
}

/* Fetches the list of access keys. If the store refuses the caller's secret key, this tries those
 * in the saved files too, because an earlier attempt may have succeeded unnoticed. */
static bool fetch_list(struct rotation *rotation)
{
    char old[OLD_PATH_SIZE];
    bool ok = request_list(rotation);
    for (unsigned n = 0; !ok && n <= OLD_FILES_MAX && is_signed_out(rotation); n++) {
        const char *path = n ? old_path(rotation, n, old) : rotation->file.path;
        if (adopt_secret(rotation, path))
            ok = request_list(rotation);
    }
    return ok;
}

/* Returns the name of a listed access key if it has a secret key, and otherwise NULL. `stored`
 * selects those of the store, or those that only a separate master's file defines. */
static const char *name_if(const struct json *account, bool stored)
{
    const char *name = string_member(account, "access_key");
    bool is_stored = json_bool(json_member(account, "stored"), true);
    return is_stored == stored && strcmp(name, ANONYMOUS) != 0 ? name : NULL;
}

/*
 * Generates the new secret keys, and appends them to the file's `content` and to the request's
 * `body`. Fails if there is nothing to rotate.
 */
static bool generate(struct rotation *rotation, struct buf *content, struct buf *body)
{
    const struct json *accounts = json_member(rotation->list, "accounts");
    rotation->count = rotation->skipped = 0;

    buf_adds(content, HEADING);
    json_begin(body);
    json_put_uint(body, ROTATION_REVISION, json_unsigned(rotation->list, "revision"));
    json_open_object(body, ROTATION_SECRET_KEYS);

    for (size_t i = 0; i < json_count(accounts); i++) {
        SCOPED_ACCOUNT_TEXT account = {};
        const char *name = name_if(json_item(accounts, i), true);
        rotation->skipped += name_if(json_item(accounts, i), false) != NULL;
        if (!name)
            continue;

        if (!accounts_generate_secret(&account, rotation->why))
            return false;
        buf_addf(content, "%s %s\n", name, buf_text(&account.secret));
        json_put_text(body, name, buf_text(&account.secret));
        rotation->count++;
    }
    json_close_object(body);
    json_close_object(body);

    if (!rotation->count)
        buf_adds(rotation->why,
                 "all access keys come from the master's credentials file. " ROTATE_IN_FILE);
    return rotation->count > 0;
}

static bool rotate(struct rotation *rotation)
{
    for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
        SCOPED_BUF content = {}, body = {};
        struct accounts_call call = {
            .query = "rotate", .body = &body, .is_repeatable = true, .retries = true};

        if (!fetch_list(rotation) || !generate(rotation, &content, &body))
            break;
        if (!save(rotation, &content))
            break;

        /* List the copies while the caller's secret key works. */
        SCOPED_BUF ignored = {};
        (void)offsite_list(rotation->client, &rotation->copies, &ignored);

        rotation->has_sent = true;
        rotation->response = accounts_call(rotation->client, &call, rotation->why);
        if (rotation->response)
            return true;

        /*
         * Try again only if the access keys have changed since they were listed (412), or if this
         * request may have replaced the caller's own secret key.
         */
        if (client_status(rotation->client) != 412 && !is_signed_out(rotation))
            break;
    }

    if (rotation->has_sent || rotation->has_renamed)
        buf_addf(rotation->why,
                 ". The store has not confirmed the new secret keys. Keep %s and any %s.old-*, and "
                 "run the same command again",
                 rotation->file.path, rotation->file.path);
    return false;
}

/* --- The report --- */

/* The secrets that a rotation cannot change, with the advice for each. */
static const struct unchanged {
    const char *kind, *before, *after; /* The master's detail goes between the two texts. */
    bool is_always_named; /* The advice is given even if the master does not report the secret. */
} unchanged[] = {
    {UNCHANGED_ROOT_PASSWORD,
     "The root password in --root-password-file, LARDER_ROOT_PASSWORD or MINIO_ROOT_PASSWORD",
     " is revoked. Put the root access key's new secret key there, on every machine. Record it "
     "elsewhere too, because it reopens the store if the system disk fails.",
     false},
    {UNCHANGED_CREDENTIALS, "Your credentials file ",
     " has old secret keys, which work whenever the stored access keys cannot be read. Put the new "
     "ones there, on every machine.",
     false},
    {UNCHANGED_WEBHOOKS, "The tokens of these webhook targets: ", ".", false},
    {UNCHANGED_CLIENT_SECRET, "The OIDC client secret in ", ". Get a new one from the issuer.",
     false},
    {UNCHANGED_TLS_KEY, "Your TLS key in ", ". Have its certificate revoked too.", false},
    {"offsite_credentials", "The credentials for the target of an offsite copy, if you have one.",
     "", true},
};

static void add_advice(struct buf *out, bool json, const struct unchanged *secret,
                       const char *detail)
{
    if (!json) {
        buf_addf(out, "  - %s%s%s\n", secret->before, detail, secret->after);
        return;
    }
    json_open_object(out, NULL);
    json_put_text(out, "secret", secret->kind);
    if (*detail)
        json_put_text(out, "name", detail);
    json_close_object(out);
}

/* Appends advice about each secret that still has its old value. */
static void add_unchanged(const struct rotation *rotation, bool json, struct buf *out)
{
    static const struct unchanged of_file = {"secret_key", "The old secret key of '",
                                             "' and its sessions still work, because the master's "
                                             "credentials file defines it. " ROTATE_IN_FILE ".",
                                             false};

    const struct json *accounts = json_member(rotation->list, "accounts");
    for (size_t i = 0; i < json_count(accounts); i++) {
        const char *name = name_if(json_item(accounts, i), false);
        if (name)
            add_advice(out, json, &of_file, name);
    }

    for (size_t i = 0; i < countof(unchanged); i++) {
        const char *detail = json_text(json_member(rotation->response, unchanged[i].kind));
        /* Skip the TLS key that `larder server` has generated, and replaces along with its CA. */
        bool is_named = detail ? fnmatch("*/security*/server.pem", detail, 0) != 0
                               : unchanged[i].is_always_named;
        bool is_omitted = rotation->omits_root_password &&
                          strcmp(unchanged[i].kind, UNCHANGED_ROOT_PASSWORD) == 0;
        if (is_named && !is_omitted)
            add_advice(out, json, &unchanged[i], detail ? detail : "");
    }
}

/* Appends all that precedes the list of access keys. */
static void describe(const struct rotation *rotation, bool json, struct buf *out)
{
    const char *path = rotation->file.path;
    SCOPED_BUF locked_out = {};
    offsite_advise_new_tokens(&locked_out, &rotation->copies);

    if (json) {
        if (locked_out.len)
            output_note(buf_text(&locked_out));
        json_begin(out);
        json_put_text(out, "file", path);
        json_put_uint(out, "rotated", rotation->count);
        json_open_array(out, "unchanged");
        add_unchanged(rotation, json, out);
        json_close_array(out);
        json_put_raw(out, "access_keys", "");
        return;
    }

    progress_counts(out,
                    rotation->skipped
                        ? "Rotated # access key~, but NOT the # in the master's credentials file."
                        : "Rotated # access key~, and ended all sessions.",
                    (uint64_t[]){rotation->count, rotation->skipped});
    buf_addf(out, " The new secret keys are in %s.\n", path);
    if (rotation->has_renamed)
        buf_addf(out, "This store does not accept the earlier secret keys in %s.old-*.\n", path);

    buf_adds(out, "\nlarder cannot change these secrets, so replace them yourself:\n");
    add_unchanged(rotation, json, out);
    buf_adds(out, buf_text(&locked_out));
    buf_adds(out,
             "\nThis command does not replace the cluster secret and the CA. If they have leaked,\n"
             "and a machine still has them, see 'larder secrets --help'.\n");
    buf_adds(out, "\nRemove any access key that you do not know with 'larder key remove NAME'.\n"
                  "Check 'anonymous' and the bucket policies too, which need no secret key.\n\n");
}

/* --- The interface --- */

static void end_rotation(struct rotation *rotation)
{
    http_signing_override(NULL, NULL);
    edited_file_close(&rotation->file);
    json_free(rotation->list);
    json_free(rotation->response);
    buf_free(&rotation->own_secret);
}

bool key_rotation_check_file(const char *path, bool *is_used, struct buf *why)
{
    struct edited_file file = {.dir_fd = -1};
    bool ok = key_open_secret_file(&file, path, HEADING, why);
    *is_used = file.content.len > 0;
    edited_file_close(&file);
    return ok;
}

bool key_rotation_run_quietly(struct client *client, const char *path,
                              struct rotation_outcome *outcome, struct buf *why)
{
    struct rotation rotation = {
        .client = client, .file.dir_fd = -1, .omits_root_password = true, .why = why};

    bool ok = key_open_secret_file(&rotation.file, path, HEADING, why);
    if (ok)
        ok = rotate(&rotation);

    if (ok) {
        outcome->has_root_key = json_member(rotation.response, UNCHANGED_ROOT_PASSWORD) != NULL;
        add_unchanged(&rotation, false, &outcome->unchanged);
        offsite_advise_new_tokens(&outcome->unchanged, &rotation.copies);
    }

    end_rotation(&rotation);
    return ok;
}

bool key_rotation_run(struct client *client, const char *path, bool json,
                      key_list_printer *print_list, void *arg, struct buf *why)
{
    struct rotation rotation = {.client = client, .file.dir_fd = -1, .why = why};
    SCOPED_BUF out = {};

    bool ok = key_open_secret_file(&rotation.file, path, HEADING, why);
    if (ok)
        ok = rotate(&rotation);

    if (ok) {
        describe(&rotation, json, &out);
        say("%s", buf_text(&out));
        ok = print_list(arg, rotation.list);
        say("%s", json ? "}\n" : "");
        if (ok)
            ok = output_flush();
        if (!ok)
            buf_addf(why, "%sthe secret keys in %s are in force, but the report is incomplete",
                     why->len ? "; " : "", path);
    }

    end_rotation(&rotation);
    return ok;
}
