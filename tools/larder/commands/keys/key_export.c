/* Saves the master's export of the access keys in a file, and sends such a file to a master. */
#include "tools/larder/commands/keys/key_export.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/access/accounts/account_export.h"
#include "common/access/secret.h"
#include "common/base/files/durable.h"
#include "common/base/files/file_advice.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/accounts_import.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/keys/key_rotation.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/terminal/output.h"

/* Refuses to overwrite an earlier export. On a new store, 'export' instead of 'import' must not
 * destroy the only copy of the access keys. */
static bool check_is_new(const struct edited_file *file, struct buf *why)
{
    if (file->content.len)
        buf_addf(why,
                 "%s has an earlier export, which may be the only copy of its access keys. Name a "
                 "new file, or restore those access keys with 'larder key import'",
                 file->path);
    return !file->content.len;
}

static bool fetch_export(struct client *client, struct buf *text, struct buf *why)
{
    struct accounts_call call = {.query = "export", .is_repeatable = true, .retries = true};
    SCOPED_JSON *json = accounts_call(client, &call, why);
    if (!json)
        return false;

    /* The time follows the heading. */
    char now[ISO_TIME_TEXT];
    const char *export = string_member(json, EXPORT_MEMBER);
    int heading = (int)strcspn(export, "\n");
    buf_addf(text, "%.*s\n# exported at %s%s", heading, export, iso_time_text(loop_wall_ms(), now),
             export + heading);
    if (!*export) {
        buf_addf(why, "%s sent an invalid response", client_responder(client));
        return false;
    }
    return true;
}

/* Recognizes standard output, and a shell's >(COMMAND). A named pipe does not count, because
 * another user may have planted it. */
static int find_descriptor(const char *path)
{
    if (text_is_one_of("-|/dev/stdout", path))
        return STDOUT_FILENO;

    const char *digits = text_after_prefix(path, "/dev/fd/");
    if (!digits)
        digits = text_after_prefix(path, "/proc/self/fd/");
    size_t len = digits ? strspn(digits, "0123456789") : 0;
    return len && len <= 6 && !digits[len] ? (int)strtol(digits, NULL, 10) : -1;
}

static bool export_to_pipe(struct client *client, int descriptor, struct buf *why)
{
    struct stat info;
    if (fstat(descriptor, &info) || !(S_ISFIFO(info.st_mode) || S_ISSOCK(info.st_mode))) {
        buf_adds(why, "the output is not a pipe, so others might see the secret keys. Name a new "
                      "file, or run 'larder key export - | gpg -c >FILE'");
        return false;
    }

    SCOPED_BUF text = {};
    if (!fetch_export(client, &text, why))
        return false;
    if (!durable_write_all(descriptor, buf_text(&text), text.len))
        return true;
    buf_addf(why, "cannot write the export to the pipe: %s", strerror(errno));
    return false;
}

bool key_export_run(struct client *client, const char *path, struct buf *why)
{
    if (!secret_is_set()) {
        buf_adds(why, "an export has all secret keys, so it needs the cluster secret. Run the "
                      "command without an access key on one of the store's machines, or add "
                      "--secret FILE");
        return false;
    }

    int descriptor = find_descriptor(path);
    if (descriptor >= 0)
        return export_to_pipe(client, descriptor, why);

    SCOPED_BUF text = {};
    struct edited_file file = {.dir_fd = -1};
    bool ok = key_open_secret_file(&file, path, EXPORT_HEADING, why);
    if (ok)
        ok = check_is_new(&file, why);
    if (ok)
        ok = fetch_export(client, &text, why);
    if (ok)
        ok = edited_file_replace(&file, &text, why);
    edited_file_close(&file);

    if (ok)
        say("Saved the access keys, groups and policies in %s, except for any root access key\n"
            "and offsite tokens. The file has the secret keys, so keep it in a safe place, apart\n"
            "from the store and its offsite copy. After you change an access key, export to a new "
            "file.\n",
            path);
    return ok;
}

bool key_import_run(struct client *client, const char *path, bool force, struct buf *why)
{
    SCOPED_BUF file = {};
    enum status st = durable_read(AT_FDCWD, strcmp(path, "-") == 0 ? "/dev/stdin" : path, &file);
    if (st) {
        buf_addf(why, "cannot read %s: %s", path,
                 st == ST_CORRUPT ? "it is too large for an export"
                                  : file_advice_unreadable(path, errno));
        return false;
    }

    return accounts_import_export(client, &file, force ? IMPORT_FORCED : IMPORT_CHECKED, why);
}
