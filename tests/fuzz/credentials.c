/* Any content of a credentials file yields either accounts or a message. Adding a line to a valid
 * file keeps its accounts, and the new line can be removed again. If an account's line is written
 * again, its comment grants nothing. */
#include <string.h>

#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials_edit.h"
#include "tests/fuzz/credentials_file.h"

#define NAME "added"

struct summary {
    struct buf others; /* The accounts other than NAME, without their secret keys. */
    unsigned line;     /* The line of NAME, or 0. */
};

static void summarize(void *arg, const struct account_line *line)
{
    struct summary *summary = arg;
    check(!*line->comment || *line->comment == '#' ||
              account_permissions(line->account) & RIGHT_KEYS,
          "a comment starts with '#', or follows a keys mark that is in force");
    if (strcmp(account_name(line->account), NAME) == 0) {
        summary->line = line->number;
        return;
    }
    buf_addf(&summary->others, "\n%s ", account_name(line->account));
    credentials_add_permissions(&summary->others, account_permissions(line->account));
    credentials_add_prefixes(&summary->others, line->account);
}

static bool scan(const struct buf *content, struct summary *summary)
{
    struct buf why = {};
    enum status st = credentials_scan_eager(content, "file", summarize, summary, &why);
    buf_free(&why);
    return !st;
}

/* Summarizes the account after a change of its permissions. Returns whether that line is valid. */
static bool scan_changed(const char *name, const struct account_text *old, struct summary *summary)
{
    SCOPED_BUF changed = {};
    account_text_compose(&changed, name, &(struct account_text){.permissions = RIGHT_READ}, old);
    buf_addc(&changed, '\n');
    return scan(&changed, summary);
}

static void check_comment(void *, const struct account_line *line)
{
    const char *name = account_name(line->account);
    SCOPED_ACCOUNT_TEXT old = {};
    struct summary with = {}, without = {};

    account_text_read(&old, line);
    bool is_valid = scan_changed(name, &old, &with);
    buf_clear(&old.comment);
    check(scan_changed(name, &old, &without) == is_valid, "a comment keeps the line valid");
    check(strcmp(buf_text(&with.others), buf_text(&without.others)) == 0,
          "a comment changes no permission or prefix");

    buf_free(&with.others);
    buf_free(&without.others);
}

static void check_comments(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF content = {}, why = {};
    buf_add(&content, bytes, len);
    (void)credentials_scan_eager(&content, "file", check_comment, NULL, &why);
}

static void check_edits(const uint8_t *bytes, size_t len)
{
    struct buf content[3] = {};
    struct summary found[3] = {};
    buf_add(&content[0], bytes, len);
    bool is_valid = scan(&content[0], &found[0]);
    check(credentials_edit_line(&content[1], &content[0], 0, NAME " s\xc3\xa9 read"), "it adds");
    /* An unpaired surrogate at the end of UTF-16 is ignored only until something follows it. */
    bool may_be_utf16 = memchr(bytes, 0, len) || (len && bytes[0] >= 0xfe);
    if (is_valid && !found[0].line && !may_be_utf16) {
        check(scan(&content[1], &found[1]) && found[1].line, "the new account is found");
        check(credentials_edit_line(&content[2], &content[1], found[1].line, NULL), "it removes");
        check(scan(&content[2], &found[2]) && !found[2].line, "the new account is gone");
        check(strcmp(buf_text(&found[0].others), buf_text(&found[2].others)) == 0,
              "the other accounts are unchanged");
    } else {
        check(credentials_edit_line(&content[2], &content[1], len % 4 + 1, NULL), "it removes");
    }
    for (int i = 0; i < 3; i++) {
        buf_free(&content[i]);
        buf_free(&found[i].others);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct credentials *c = credentials_of(bytes, len);
    struct account *a = NULL;
    if (c && credentials_find(c, "K", &a))
        check(*account_secret(a) &&
                  (account_may_see(a, "/", 1) || account_permissions(a) == RIGHT_METRICS ||
                   account_is_disabled(a) || account_parent(a)),
              "it has a secret, and some keys unless its kind explains their absence");
    credentials_free(c);
    account_release(a);
    check_edits(bytes, len);
    check_comments(bytes, len);
    return 0;
}
