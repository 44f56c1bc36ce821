/* Asks rclone what TARGET is and what it contains, and reads and writes its marker. */
#include "tools/larder/offsite/target.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/json.h"
#include "common/base/text.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define NO_DIRECTORY "directory not found"
#define EVERY_LINE   "" /* As a run's noise, this hides all of rclone's messages. */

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

const char *offsite_target_join(const char *path, const char *name, struct buf *out)
{
    bool is_root = *path && !offsite_path_is_local(path) && path[strlen(path) - 1] == ':';
    bool has_slash = *path && path[strlen(path) - 1] == '/';
    buf_clear(out);
    buf_addf(out, "%s%s%s", path, is_root || has_slash || !*name ? "" : "/", name);
    return buf_text(out);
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
    return buf_ok(path);
}

/* Returns a setting of the path's remote, from the environment or rclone's configuration, or "". */
static const char *remote_setting(const struct json *remotes, const char *path, const char *setting)
{
    SCOPED_BUF name = BUF_INIT, variable = BUF_INIT;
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
    SCOPED_BUF dump = BUF_INIT, below = BUF_INIT;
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

/* --- The marker --- */

/* Writes the marker. An existing local file is replaced atomically, which old rclones do not do,
 * and offsite_ends_with_write() stays false for it. */
static bool write_marker(const struct offsite_target *target, const struct buf *text)
{
    const char *path = target->path.data;
    SCOPED_BUF name = BUF_INIT;
    const char *file = offsite_target_join(path, OFFSITE_MARKER, &name);
    struct stat old;
    if (!offsite_path_is_local(path) || !buf_ok(text) || stat(file, &old) ||
        durable_write(AT_FDCWD, file, text->data, text->len))
        return offsite_target_overwrite(target, OFFSITE_MARKER, text);

    (void)utimensat(AT_FDCWD, file, (const struct timespec[]){old.st_atim, old.st_mtim}, 0);
    return true;
}

bool offsite_target_mark(struct offsite_target *target, const char *store, bool needs_keys)
{
    bool lacks_id = !*target->id && offsite_path_is_local(buf_text(&target->base));
    if (!lacks_id && !strcmp(target->store, store) && target->needs_keys == needs_keys)
        return true;
    if (lacks_id && durable_new_identity(target->id)) {
        output_error("cannot generate an ID for TARGET: the kernel provides no random bytes");
        return false;
    }

    SCOPED_BUF text = BUF_INIT;
    (void)snprintf(target->store, sizeof target->store, "%s", store);
    target->needs_keys = needs_keys;
    buf_addf(&text, "{\"store\":\"%s\",\"needs_keys\":%s,\"id\":\"%s\"}\n", store,
             needs_keys ? "true" : "false", target->id);
    return write_marker(target, &text);
}

/* Sets the marker's members of `marked`. A marker that is missing, or that an interrupted write has
 * left incomplete, yields "". */
static bool read_marker(const char *path, struct offsite_target *marked)
{
    SCOPED_BUF text = BUF_INIT;
    if (!offsite_target_read(path, OFFSITE_MARKER, &text))
        return false;

    SCOPED_JSON *json = json_parse(buf_text(&text), text.len, NULL);
    const char *id = string_member(json, "id");
    if (strlen(id) != IDENTITY_SIZE || !hex_copy(marked->id, id, IDENTITY_SIZE))
        *marked->id = '\0';
    if (!json_copy_text(json, "store", marked->store, sizeof marked->store))
        *marked->store = '\0';
    marked->needs_keys = json_bool(json_member(json, "needs_keys"), false);
    return true;
}

/* Checks that the store `found` in the marker is the wanted `store`. */
static bool check_store(const char *path, const char *found, const char *store)
{
    if (!*found)
        output_error(
            "TARGET lacks the copy's file " OFFSITE_MARKER ", so its disk is probably not "
            "mounted%s. To begin a copy on another, empty disk, run 'larder offsite setup' "
            "again. If the copy is lost, first run 'larder offsite remove'",
            offsite_path_is_local(path) ? ". Mount that disk"
                                        : ", or its passphrase is wrong. Check both");
    else if (strcmp(found, store) != 0)
        output_error("TARGET has the copy of another store. Mount the right disk, or run 'larder "
                     "offsite setup' again");
    return !strcmp(found, store);
}

bool offsite_target_check_marker(const char *path, const char *store)
{
    struct offsite_target found = {0};
    return read_marker(path, &found) && check_store(path, found.store, store);
}

bool offsite_target_check_same(const struct offsite_target *target)
{
    struct offsite_target found = {0};
    const char *path = buf_text(&target->path);
    if (!read_marker(path, &found) || !check_store(path, found.store, target->store))
        return false;

    if (!strcmp(found.id, target->id))
        return true;
    output_error("TARGET's disk was exchanged, so the next attempt compares everything");
    return false;
}

/* --- The contents --- */

static void add_entry(void *entries, const char *line)
{
    if (!text_is_one_of(OFFSITE_RESERVED "/|" RCLONE_STAGING "/|lost+found/", line))
        buf_addf(entries, "%s\n", line);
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
    SCOPED_BUF line = BUF_INIT, root = BUF_INIT;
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
    if (!offsite_target_normalize(typed, &target->path) ||
        !rclone_check_version(&(struct rclone_remotes){0}))
        return false;
    const char *path = buf_text(&target->path);
    bool is_encrypted = find_base(target);

    SCOPED_BUF line = BUF_INIT;
    struct rclone_run run = {
        .output = &line, .noise = NO_DIRECTORY, .on_line = add_entry, .arg = &target->entries};
    if (!rclone_run(&run, RCLONE_WORDS("lsf", "--", path)) && !run.found_no_directory) {
        if (!interrupt_seen())
            output_error("rclone cannot list TARGET; " RCLONE_CHECK_ADVICE);
        return false;
    }

    if (!read_marker(path, target))
        return false;
    if (is_encrypted && !*target->store && !check_passphrase(path))
        return false;
    return buf_ok(&target->entries) && buf_ok(&target->base) && buf_ok(&target->crypt);
}

enum offsite_versions offsite_target_versions(const struct offsite_target *target)
{
    const char *base = buf_text(&target->base);
    if (offsite_path_is_local(base))
        return OFFSITE_VERSIONS_NONE;

    SCOPED_BUF state = BUF_INIT;
    if (!rclone_run(&(struct rclone_run){.output = &state, .noise = EVERY_LINE},
                    RCLONE_WORDS("backend", "versioning", "--", base)))
        return OFFSITE_VERSIONS_UNKNOWN;
    return strstr(buf_text(&state), "Enabled") ? OFFSITE_VERSIONS_KEPT : OFFSITE_VERSIONS_NONE;
}

void offsite_target_free(struct offsite_target *target)
{
    buf_free(&target->path);
    buf_free(&target->base);
    buf_free(&target->crypt);
    buf_free(&target->entries);
}
