/* Sends a credentials file to the store, and rewrites the mirror from the result. A rewritten
 * mirror keeps its comments, and the order and spelling of unchanged lines. Its *revision line* is
 * the line that says which revision of the accounts it copies
 * (common/access/accounts/revision_line.h). */
#include "tools/larder/server/security/mirror.h"

#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/revision_line.h"
#include "common/access/secret_cipher.h"
#include "common/access/web_session.h"
#include "common/base/files/file_writers.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/protocol/routes.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/terminal/output.h"

enum { UNDONE_MAX = 200 }; /* The length after which no more names are listed. */

struct rewrite {
    struct mirror *mirror;
    struct account_table file, store; /* The accounts in the mirror, and those in the store. */
    const char *refused;  /* The store's ACCOUNTS_REFUSED line and what follows it, or NULL. */
    char *rest;           /* The lines of the file that have not been handled. */
    const char *line_end; /* As in the parser, a CR separates lines only if the file has no LF. */
    unsigned number;      /* The number of lines that have been handled. */
    struct buf out;
};

/* A name that the store has refused is left out, because report_refusal() gives another cause. */
static void note_undone(const struct rewrite *rewrite, const char *name)
{
    struct buf *undone = &rewrite->mirror->undone;
    SCOPED_BUF quoted = {};
    buf_addf(&quoted, "'%s'", name);

    bool is_refused = rewrite->refused && strstr(rewrite->refused, buf_text(&quoted));
    if (!is_refused && undone->len < UNDONE_MAX)
        buf_addf(undone, "%s%s", undone->len ? ", " : "", buf_text(&quoted));
}

/* Copies the lines before the one with this number, or all remaining lines if that is 0. The
 * revision line is left out. */
static void copy_comments(struct rewrite *rewrite, unsigned until)
{
    for (; rewrite->rest && *rewrite->rest && rewrite->number + 1 != until; rewrite->number++) {
        const char *line = strsep(&rewrite->rest, rewrite->line_end);
        if (strncmp(line, REVISION_LINE_PREFIX, strlen(REVISION_LINE_PREFIX)) != 0)
            buf_addf(&rewrite->out, "%s\n", line);
    }
}

/*
 * Writes the store's version of one account of the file, or drops its line if the store lacks it.
 * If the store has not followed the file, the account is noted as undone.
 */
static void rewrite_account(void *arg, const struct account_line *given)
{
    struct rewrite *rewrite = arg;
    const char *name = account_name(given->account);
    const char *stored = account_table_line(&rewrite->store, name);
    const char *own = account_table_line(&rewrite->file, name);

    copy_comments(rewrite, given->number);
    const char *line = strsep(&rewrite->rest, rewrite->line_end);
    bool is_same = stored && own && strcmp(stored, own) == 0;
    rewrite->number++;
    if (stored)
        buf_addf(&rewrite->out, "%s\n", is_same ? line : stored);

    bool has_applied =
        is_same ||
        (stored && own && account_overrides_digest(stored) == account_overrides_digest(own));
    if (!has_applied && strcmp(name, WEB_SECRET_ENTRY) != 0)
        note_undone(rewrite, name);
}

/* Replaces `mirror->content` with what the file should contain. */
static bool rewrite_content(struct mirror *mirror, const struct buf *stored)
{
    struct rewrite rewrite = {.mirror = mirror,
                              .refused = strstr(buf_text(stored), "\n" ACCOUNTS_REFUSED)};
    SCOPED_BUF text = {};
    bool ok = text_decode(&text, buf_text(&mirror->content), mirror->content.len) &&
              !account_merge(&rewrite.file, &mirror->content, SOURCE_SEPARATE, &mirror->why) &&
              !account_merge(&rewrite.store, stored, SOURCE_SEPARATE, &mirror->why);

    rewrite.rest = text.data;
    rewrite.line_end = strchr(buf_text(&text), '\n') ? "\n" : "\r";
    if (ok)
        ok = !credentials_scan_eager(&mirror->content, mirror->path, rewrite_account, &rewrite,
                                     &mirror->why);
    copy_comments(&rewrite, 0);

    /* Append the accounts that only the store has. */
    for (const struct account_entry *entry = rewrite.store.first; entry; entry = entry->next) {
        if (account_table_line(&rewrite.file, entry->name))
            continue;
        buf_addf(&rewrite.out, "%s\n", entry->line);

        /* The store has undone a removal, unless the file had no accounts at all. */
        if (rewrite.file.first)
            note_undone(&rewrite, entry->name);
    }

    if (!revision_line_add(&rewrite.out, mirror->revision, &rewrite.store))
        ok = false;
    buf_free(&mirror->content);
    mirror->content = rewrite.out;
    account_table_free(&rewrite.file);
    account_table_free(&rewrite.store);
    return ok;
}

/* Rewrites the mirror from `stored`. The lock keeps `larder key` out, but not an editor. If the
 * file has changed since it was sent, it is left for the next exchange. */
static bool write_back(struct mirror *mirror, const struct buf *stored)
{
    struct edited_file file;
    bool opened = edited_file_open(&file, mirror->path, true, &mirror->why);
    bool is_same = opened && buf_equal(&file.content, &mirror->content);
    bool ok = false;
    if (is_same)
        ok = rewrite_content(mirror, stored);
    if (ok && !buf_equal(&file.content, &mirror->content))
        ok = edited_file_replace(&file, &mirror->content, &mirror->why);

    /* A failure is a local one, unless the file has merely changed in the meantime. */
    mirror->is_local = !opened || is_same;
    edited_file_close(&file);
    return ok;
}

bool mirror_merge(struct mirror *mirror, struct buf *stored)
{
    SCOPED_BUF path = {}, body = {}, response = {};
    buf_adds(&path, ROUTE_ACCOUNTS);
    url_put_text(&path, "merge", mirror->source == SOURCE_MIRROR ? "mirror" : "import");
    url_put_flag(&path, "sealed");

    bool ok = secret_encrypt(&body, ACCOUNTS_REQUEST, &mirror->content);
    if (ok)
        ok = mirror->post(mirror->arg, path.data, body.data, &response);
    if (!ok) {
        buf_adds(&mirror->why, buf_text(&response));
        return false;
    }

    ok = secret_decrypt(stored, ACCOUNTS_RESPONSE, buf_text(&response), response.len);
    if (!ok)
        buf_adds(&mirror->why, "the master's response is not encrypted with the cluster secret");
    return ok;
}

bool mirror_read(struct mirror *mirror)
{
    struct stat info;
    bool is_finished = true;
    if (!stat(mirror->path, &info) && !S_ISREG(info.st_mode))
        return false; /* A pipe is left to the master, because it can be read only once. */

    enum status st = file_writers_read(mirror->path, &mirror->content, &is_finished);
    return (!st || st == ST_NOT_FOUND) && is_finished;
}

/* Saves the mirror as MIRROR.refused-REVISION, because it may have the only copy of a secret key
 * that the store has refused. */
static bool keep_copy(struct mirror *mirror, struct buf *path)
{
    struct edited_file file = {.dir_fd = -1};
    buf_addf(path, "%s.refused-%" PRIu64, mirror->path,
             revision_line_number(buf_text(&mirror->content)));

    bool ok = edited_file_open(&file, path->data, true, &mirror->why);
    if (ok && !buf_equal(&file.content, &mirror->content))
        ok = edited_file_replace(&file, &mirror->content, &mirror->why);

    mirror->is_local = !ok;
    edited_file_close(&file);
    return ok;
}

static void report_refusal(const struct mirror *mirror, const char *names, const struct buf *copy)
{
    int len = (int)strcspn(names, "\n");
    if (copy->len)
        output_error(
            "%s differed from the store's access keys in %.*s. The store has kept its "
            "own, because the file stems from another state of the store, conflicts "
            "with a change there, removes a policy that is still needed, shortens the root "
            "password that protects encrypted objects, or has '#+iam' with "
            "prefixes or without policies. Compare the file with its former content in %s, repeat "
            "the changes that you need with 'larder key', and delete that copy",
            mirror->path, len, names, copy->data);
    else
        output_error(
            "the store has refused %.*s in %s. If it has revoked those secret keys, give "
            "those lines new ones, or delete them. It also refuses a line that lacks the "
            "groups= of a stored member, a new or changed line that has '#+iam' with prefixes or "
            "without policies, or the removal of a policy that is still needed",
            len, names, mirror->path);
}

bool mirror_exchange(struct mirror *mirror)
{
    SCOPED_BUF stored = {}, copy = {};
    bool ok = mirror_merge(mirror, &stored);
    const char *refused = strstr(buf_text(&stored), "\n" ACCOUNTS_REFUSED);
    mirror->revision = revision_line_number(buf_text(&stored));

    if (ok && mirror->source == SOURCE_MIRROR && mirror->revision) {
        if (refused)
            ok = keep_copy(mirror, &copy);
        if (ok)
            ok = write_back(mirror, &stored);
    }

    if (ok && refused)
        report_refusal(mirror, refused + strlen("\n" ACCOUNTS_REFUSED), &copy);
    return ok;
}

void mirror_free(struct mirror *mirror)
{
    buf_free(&mirror->content);
    buf_free(&mirror->undone);
    buf_free(&mirror->why);
}
