/* Collects the slips in a credentials file, and compares them between two versions of the file. */
#include "common/access/accounts/account_slips.h"

#include <string.h>

#include "common/access/accounts/account_links.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/credentials.h"

static void add_if_slip(void *arg, const struct account_line *given)
{
    struct account_slips *slips = arg;
    if (!given->is_mistyped && !given->is_misleading)
        return;

    const char *name = account_name(given->account);
    SCOPED_ACCOUNT_TEXT account = {};
    SCOPED_BUF line = {};
    account_text_read(&account, given);
    account_text_compose(&line, name, &account, &account);

    enum account_slip kind = given->is_mistyped ? SLIP_MISTYPED : SLIP_MISLEADING;
    account_table_import(&slips->lines[kind], name, buf_text(&line));
}

void account_slips_find(struct account_slips *slips, const struct buf *content)
{
    SCOPED_BUF why = {};
    (void)credentials_scan_eager(content, "", add_if_slip, slips, &why);
}

void account_slips_free(struct account_slips *slips)
{
    for (enum account_slip kind = 0; kind < SLIP_KINDS; kind++)
        account_table_free(&slips->lines[kind]);
}

/* A new secret key does not count as a change, so that it can always revoke the old one. */
static bool check_misleading(const struct account_table *before,
                             const struct account_table *misleading, struct buf *why)
{
    for (const struct account_entry *entry = misleading->first; entry; entry = entry->next) {
        const char *old = account_table_line(before, entry->name), *line = entry->line;
        bool is_unchanged = old && !strcmp(old + account_line_length(old, ACCOUNT_SECRET),
                                           line + account_line_length(line, ACCOUNT_SECRET));
        if (!is_unchanged) {
            buf_addf(why, "'%s' " MISLEADING_LINE, entry->name);
            return false;
        }
    }
    return true;
}

static bool check_overrides(const struct account_table *before, const struct account_table *after,
                            struct buf *why)
{
    for (const struct account_entry *entry = before->first; entry; entry = entry->next) {
        if (!policy_entry_has_builtin_name(entry->name) || account_table_line(after, entry->name))
            continue;

        SCOPED_BUF use = {};
        if (!account_links_check_unused(entry->name, after, &use)) {
            buf_addf(why, "without the line '%s', the built-in policy would apply, and %s",
                     entry->name, buf_text(&use));
            return false;
        }
    }
    return true;
}

bool account_slips_check_edit(const struct buf *before, const struct buf *after, struct buf *why)
{
    struct account_table old = {}, edited = {};
    struct account_slips slips = {};
    account_slips_find(&slips, after);

    bool are_read = !account_merge(&old, before, SOURCE_SEPARATE, why) &&
                    !account_merge(&edited, after, SOURCE_SEPARATE, why);
    bool ok = are_read && check_misleading(&old, &slips.lines[SLIP_MISLEADING], why) &&
              check_overrides(&old, &edited, why);

    account_slips_free(&slips);
    account_table_free(&old);
    account_table_free(&edited);
    return ok;
}

const char *account_slips_root_warning(const char *line)
{
    SCOPED_ACCOUNT_TEXT root = {};
    SCOPED_BUF why = {};
    if (!account_line_is_root(line) || !account_request_read_line(&root, line, &why))
        return NULL;

    bool covers_all = !root.prefixes.len || !strcmp(root.prefixes.data, " /");
    if (root.permissions & RIGHT_KEYS && covers_all && !root.expires_ms)
        return NULL;
    return "this is the root access key, so a start with --root-user or its variable removes these "
           "limits, unless the store has revoked the root password. Use another access key, or "
           "remove that setting from every machine";
}
