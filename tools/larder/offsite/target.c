/* Finds out where TARGET is, and what it contains. */
#include "tools/larder/offsite/target.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "tools/larder/offsite/medium/medium.h"
#include "tools/larder/offsite/passphrase.h"
#include "tools/larder/offsite/target_encryption.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/output.h"

#define EVERY_LINE "" /* As a run's noise, this hides all of rclone's messages. */

enum { LAYERS_MAX = 8 };

/* --- Paths --- */

bool offsite_path_is_local(const char *path)
{
    /* A remote has a colon before any slash. */
    return path[strcspn(path, ":/")] != ':';
}

bool offsite_target_is_on_disk(const struct offsite_target *target)
{
    return offsite_path_is_local(buf_text(&target->base));
}

bool offsite_target_is_encrypted(const struct offsite_target *target)
{
    return !buf_equal(&target->path, &target->location);
}

const char *offsite_target_join(const char *path, const char *name, struct buf *out)
{
    bool is_root = *path && !offsite_path_is_local(path) && path[strlen(path) - 1] == ':';
    bool has_slash = *path && path[strlen(path) - 1] == '/';
    buf_clear(out);
    buf_addf(out, "%s%s%s", path, is_root || has_slash || !*name ? "" : "/", name);
    return buf_text(out);
}

const char *offsite_target_record(const char *file, const struct offsite_target *target,
                                  char name[OFFSITE_RECORD_NAME_SIZE])
{
    (void)snprintf(name, OFFSITE_RECORD_NAME_SIZE, "%s%s%s", file, *target->id ? "-" : "",
                   target->id);
    return name;
}

bool offsite_directory_has(const char *path, const char *name)
{
    SCOPED_BUF entry = {};
    return access(offsite_target_join(path, name, &entry), F_OK) == 0;
}

/* An encrypted copy hides its marker. */
bool offsite_directory_has_copy(const char *path)
{
    return offsite_directory_has(path, OFFSITE_MARKER) ||
           offsite_directory_has(path, OFFSITE_ENCRYPTED);
}

/* Returns the length of a path's "remote:", whose parameters may have colons in quotes. */
static size_t remote_length(const char *path)
{
    char quote = 0;
    for (size_t at = 0; !offsite_path_is_local(path) && path[at]; at++) {
        if (at && !quote && path[at] == ':')
            return at + 1;
        if (path[at] == quote)
            quote = 0;
        else if (!quote && strchr("\"'", path[at]))
            quote = path[at];
    }
    return 0;
}

bool offsite_path_remove_last(struct buf *path)
{
    const char *text = buf_text(path), *folder = text + remote_length(text);
    folder += strspn(folder, "/");
    if (!*folder)
        return false;

    const char *slash = strrchr(folder, '/');
    buf_truncate(path, (size_t)((slash ? slash : folder) - text));
    return true;
}

/* Sets `out` to an absolute path without symbolic links. The directory need not exist. */
static void resolve_directory(const char *path, struct buf *out)
{
    buf_clear(out);
    buf_adds(out, *path == '/' ? "/" : ".");
    for (const char *at = path;; at += strcspn(at, "/")) {
        char *real = realpath(buf_text(out), NULL);
        if (real) {
            buf_clear(out);
            buf_adds(out, real);
        }
        free(real);

        at += strspn(at, "/");
        if (!*at)
            return;
        buf_addf(out, "%s%.*s", strcmp(buf_text(out), "/") ? "/" : "", (int)strcspn(at, "/"), at);
    }
}

bool offsite_target_normalize(const char *typed, struct buf *path)
{
    bool is_local = offsite_path_is_local(typed);
    bool is_url = text_after_prefix(typed + strcspn(typed, ":,"), "://") != NULL;
    if (is_url || (is_local && *typed != '/' && *typed != '.')) {
        output_error("TARGET must be a directory that begins with / or ./, or a remote of 'rclone "
                     "config' with its colon, as in vault: or remote:BUCKET");
        return false;
    }

    if (is_local) {
        resolve_directory(typed, path);
    } else {
        size_t len = strlen(typed);
        while (typed[len - 1] == '/' && typed[len - 2] != ':')
            len--;
        buf_add(path, typed, len);
    }
    return true;
}

/* Returns a setting of the path's remote, from the environment or rclone's configuration, or "". */
static const char *remote_setting(const struct json *remotes, const char *path, const char *setting)
{
    SCOPED_BUF name = {}, variable = {};
    buf_add(&name, path, strcspn(path, ":,"));
    buf_addf(&variable, "RCLONE_CONFIG_%s_%s", buf_text(&name), setting);
    for (size_t i = 0; i < variable.len; i++)
        variable.data[i] = (char)toupper((unsigned char)variable.data[i]);

    const char *value = getenv(buf_text(&variable));
    return value ? value : string_member(json_member(remotes, buf_text(&name)), setting);
}

/* Sets `target->base`, by following each remote that wraps another remote or a directory. Returns
 * whether one of them is a crypt remote. Such a remote encrypts the names of its folders, so the
 * base is then that of the whole remote. */
static bool find_base(struct offsite_target *target)
{
    SCOPED_BUF dump = {}, below = {};
    buf_adds(&target->base, buf_text(&target->path));
    if (offsite_path_is_local(buf_text(&target->base)))
        return false;

    (void)rclone_run(&(struct rclone_run){.output = &dump}, RCLONE_WORDS("config", "dump"));
    SCOPED_JSON *remotes = json_parse(buf_text(&dump), dump.len, NULL);

    bool is_encrypted = false;
    for (int i = 0; i < LAYERS_MAX; i++) {
        const char *path = buf_text(&target->base), *folder = path + strcspn(path, ":") + 1;
        const char *type = remote_setting(remotes, path, "type");
        const char *wrapped = remote_setting(remotes, path, "remote");
        bool encrypts = !strcmp(type, "crypt");
        if (!*wrapped && strcmp(type, "local") != 0)
            break;

        target->has_other_layer |= !text_is_one_of("alias|crypt|local", type);
        if (encrypts) {
            buf_clear(&target->crypt);
            buf_adds(&target->crypt, path);
        }

        is_encrypted |= encrypts;
        path = *wrapped ? offsite_target_join(wrapped, encrypts ? "" : folder, &below)
                        : offsite_target_join(folder, "", &below);
        if (offsite_path_is_local(path)) {
            resolve_directory(path, &target->base);
            break;
        }
        buf_clear(&target->base);
        buf_adds(&target->base, path);
    }
    return is_encrypted;
}

/* --- The contents --- */

/* Returns whether a file system, a desktop or a mirror's job has put this name into TARGET. */
static bool is_litter(const char *name)
{
    SCOPED_BUF folder = {};
    buf_add(&folder, name, strcspn(name, "/"));
    if (!name[folder.len])
        return !strcmp(name, ".DS_Store");
    return !strcmp(name, RCLONE_STAGING "/") || medium_skips_folder(buf_text(&folder));
}

static void add_entry(void *arg, const char *name)
{
    struct offsite_target *target = arg;
    if (!strcmp(name, OFFSITE_RESERVED "/"))
        target->has_reserved = true;
    else if (!strcmp(name, OFFSITE_README))
        target->has_readme = true;
    else if (!is_litter(name))
        buf_addf(&target->entries, "%s\n", name);
}

static bool has_entry(const struct offsite_target *target, const char *name)
{
    for (const char *at = buf_text(&target->entries); *at; at += strcspn(at, "\n") + 1)
        if (text_equals(at, strcspn(at, "\n"), name))
            return true;
    return false;
}

/* Reads the names at the top of `target->path`, and the marker. */
static bool examine(struct offsite_target *target)
{
    buf_clear(&target->entries);
    target->has_reserved = target->has_readme = false;
    if (!offsite_target_list_top(buf_text(&target->path), add_entry, target))
        return false;
    return target->has_reserved ? offsite_target_read_marker(target) : true;
}

/* Examines the crypt remote in a TARGET whose plain top has been examined. */
static bool examine_encrypted(struct offsite_target *target, const char *passphrase)
{
    bool has_plain_readme = target->has_readme;
    bool has_folder = has_entry(target, OFFSITE_ENCRYPTED "/");
    if (*target->store) {
        output_error(
            "TARGET has a copy that is not encrypted, but there is a passphrase. Mount the "
            "right disk, or omit --passphrase-file. An encrypted copy needs an empty TARGET");
        return false;
    }
    if (!has_folder && (target->entries.len || has_plain_readme)) {
        output_error("TARGET has other files, and no encrypted copy. Mount the right disk, or "
                     "choose an empty TARGET");
        return false;
    }

    if (!target_encryption_begin(target, passphrase))
        return false;
    target->has_reserved = false;
    if (!has_folder)
        return true;

    if (!examine(target))
        return false;
    target->has_readme &= has_plain_readme;
    return target->has_reserved ? true : target_encryption_check_unused(target);
}

static void note_undecryptable(void *found, const char *line)
{
    *(bool *)found |= strstr(line, "Skipping undecryptable") && !strstr(line, "lost+found") &&
                      !strstr(line, OFFSITE_RESERVED);
}

/* Checks that a crypt remote can decrypt its names. With a wrong passphrase, a remote seems to be
 * empty, and only rclone's debug log says otherwise. */
static bool check_passphrase(const char *path)
{
    SCOPED_BUF line = {}, root = {};
    bool found = false;
    struct rclone_run run = {
        .output = &line, .noise = EVERY_LINE, .on_line = note_undecryptable, .arg = &found};
    buf_add(&root, path, strcspn(path, ":") + 1);
    (void)rclone_run(&run, RCLONE_WORDS("lsf", "--quiet=false", "--log-level=DEBUG",
                                        "--log-file=/dev/stdout", "--", buf_text(&root)));
    if (found)
        output_error(
            "rclone cannot decrypt the names in TARGET, so the passphrase is wrong, or the "
            "remote has other files. Correct the remote with 'rclone config'");
    return !found;
}

bool offsite_target_open(struct offsite_target *target, const char *typed)
{
    if (!offsite_target_normalize(typed, &target->location))
        return false;
    const char *location = target->location.data, *passphrase = passphrase_for(location);
    bool needs_rclone = *passphrase || !offsite_path_is_local(location);
    if (needs_rclone && !rclone_check_version(&(struct rclone_remotes){}))
        return false;

    buf_adds(&target->path, location);
    bool has_crypt_remote = find_base(target);
    if (!examine(target))
        return false;

    bool has_encrypted_copy = !*target->store && has_entry(target, OFFSITE_ENCRYPTED "/");
    if (has_encrypted_copy && !*passphrase) {
        output_error("TARGET is encrypted, and its passphrase is missing. Add --passphrase-file "
                     "FILE to 'setup', 'restore' or 'check'");
        return false;
    }
    if (has_crypt_remote && !*target->store && !check_passphrase(location))
        return false;
    if (*passphrase && !examine_encrypted(target, passphrase))
        return false;

    /* Without a marker, a file of this name may be the user's, and must not be replaced. */
    if (target->has_readme && !*target->store)
        buf_adds(&target->entries, OFFSITE_README "\n");
    return true;
}

enum offsite_versions offsite_target_versions(const struct offsite_target *target)
{
    const char *base = buf_text(&target->base);
    if (offsite_path_is_local(base))
        return OFFSITE_VERSIONS_NONE;

    SCOPED_BUF state = {};
    if (!rclone_run(&(struct rclone_run){.output = &state, .noise = EVERY_LINE},
                    RCLONE_WORDS("backend", "versioning", "--", base)))
        return OFFSITE_VERSIONS_UNKNOWN;
    return strstr(buf_text(&state), "Enabled") ? OFFSITE_VERSIONS_KEPT : OFFSITE_VERSIONS_NONE;
}

void offsite_target_free(struct offsite_target *target)
{
    buf_free(&target->location);
    buf_free(&target->path);
    buf_free(&target->base);
    buf_free(&target->crypt);
    buf_free(&target->entries);
    buf_free(&target->marker);
}
