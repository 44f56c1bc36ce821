/* Writes an export of the access keys, and decides which of its entries a store may import. */
#include "common/access/accounts/account_export.h"

#include <string.h>

#include "common/access/accounts/account_links.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/link_entry.h"
#include "common/access/accounts/offsite_key.h"
#include "common/access/accounts/restore_key.h"
#include "common/access/web_session.h"
#include "common/base/text.h"
#include "common/protocol/wire.h"

#define EXPORT_ROOT "# root access key: "
#define EXPORT_END  "# end of the export"

/* An entry can refer only to entries of earlier kinds. */
enum kind { POLICY, GROUP, USER, SERVICE_ACCOUNT, KINDS };

/* Returns whether `word` follows a space in the line, before its comment. */
static bool has_word(const char *line, const char *word)
{
    size_t len = strlen(word);
    for (const char *at = line; (at = strchr(at, ' ')) && at[1] != '#'; at++)
        if (strncmp(at + 1, word, len) == 0 && (!at[len + 1] || at[len + 1] == ' '))
            return true;
    return false;
}

/* Returns whether an entry is neither exported nor imported. */
static bool is_omitted(const struct account_entry *entry)
{
    return !entry->line || strcmp(entry->name, WEB_SECRET_ENTRY) == 0 ||
           link_entry_name(entry->name) || account_line_is_root(entry->line) ||
           has_word(entry->line, OFFSITE_KEY_MARK) || has_word(entry->line, RESTORE_KEY_MARK);
}

static bool is_same_text(const char *a, const char *b)
{
    return a && b ? strcmp(a, b) == 0 : a == b;
}

bool account_export(const struct account_table *table, const char *guards, struct buf *out)
{
    struct account_table used = {};
    if (!account_links_list(table, &used)) {
        account_table_free(&used);
        return false;
    }

    buf_addf(out, EXPORT_HEADING "\n%s", guards);

    /*
     * The root access key is omitted, but a comment names it if it has service accounts. Its name
     * may equal its secret key, so the name must not appear unless their lines show it anyway.
     */
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        if (!is_omitted(entry))
            buf_addf(out, "%s\n", entry->line);
        else if (account_line_is_root(entry->line) && account_table_find(&used, entry->name))
            buf_addf(out, EXPORT_ROOT "%s\n", entry->name);
    }

    buf_adds(out, EXPORT_END "\n");
    account_table_free(&used);
    return true;
}

/* --- Whether a name still means the same --- */

struct importing {
    struct account_import *import;
    struct account_table saved;  /* The entries of the file. */
    struct account_table *table; /* The entries of the store, including those added so far. */
    /* The remaining tables are sets of names, so that no entry needs a pass over all others. */
    struct account_table comments,
        guards;                /* The lines with a '#' in the file, and the store's guards. */
    struct account_table used; /* What the store's own entries refer to. */
    struct account_table same, different; /* The policies and groups that have been compared. */
};

static void importing_free(struct importing *importing)
{
    account_table_free(&importing->saved);
    account_table_free(&importing->comments);
    account_table_free(&importing->guards);
    account_table_free(&importing->used);
    account_table_free(&importing->same);
    account_table_free(&importing->different);
}

static size_t line_length(const char *line)
{
    return strcspn(line, "\r\n");
}

static const char *next_line(const char *line)
{
    line += line_length(line);
    return line + strspn(line, "\r\n");
}

/* Adds each line that starts with '#' to the set, without the blanks at its end, which a copy
 * through a terminal or an email may have added. */
static void list_comments(const char *text, struct account_table *set)
{
    SCOPED_BUF line = {};
    for (; *text; text = next_line(text)) {
        if (*text != '#')
            continue;

        size_t len = line_length(text);
        while (text[len - 1] == ' ' || text[len - 1] == '\t')
            len--;

        buf_clear(&line);
        buf_add(&line, text, len);
        (void)account_table_find_or_add(set, buf_text(&line));
    }
}

/* Returns whether a policy or a group is the same in the file as in the store. A built-in policy
 * counts as present. A name that is missing on both sides counts as the same. */
static bool has_same_details(const struct importing *importing, const char *entry)
{
    SCOPED_ACCOUNT_TEXT before = {}, now = {};
    enum status st = account_request_find(&importing->saved, entry, &before);
    if (st == ST_CORRUPT || st != account_request_find(importing->table, entry, &now))
        return false;

    for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
        if (!is_same_text(before.details[i], now.details[i]))
            return false;
    return true;
}

/* Works like has_same_details(), but remembers the result. All entries of that kind must have been
 * imported already. */
static bool compare_once(struct importing *importing, const char *entry)
{
    if (account_table_find(&importing->same, entry))
        return true;
    if (account_table_find(&importing->different, entry))
        return false;

    bool is_same = has_same_details(importing, entry);
    (void)account_table_find_or_add(is_same ? &importing->same : &importing->different, entry);
    return is_same;
}

/* These checks append the cause to `why` if they fail. */

static bool check_policies(struct importing *importing, const struct account_text *holder,
                           struct buf *why)
{
    char entry[POLICY_ENTRY_SIZE];
    for (const char *list = holder->details[DETAIL_POLICIES]; policy_list_next(&list, entry);) {
        if (!compare_once(importing, entry)) {
            buf_addf(why, "the policy '%s' is different or missing in this store",
                     entry + strlen(POLICY_ENTRY));
            return false;
        }
    }
    return true;
}

static bool check_policies_and_groups(struct importing *importing,
                                      const struct account_text *holder, struct buf *why)
{
    char entry[GROUP_ENTRY_SIZE];
    for (const char *list = holder->details[DETAIL_GROUPS]; groups_next(&list, entry);) {
        SCOPED_ACCOUNT_TEXT group = {};
        if (account_request_find(&importing->saved, entry, &group) ||
            !compare_once(importing, entry)) {
            buf_addf(why, "the group '%s' is different or missing in this store",
                     entry + strlen(GROUP_ENTRY));
            return false;
        }
        if (!check_policies(importing, &group, why))
            return false;
    }
    return check_policies(importing, holder, why);
}

/* Returns whether `name` was the root access key of the exported store. */
static bool was_root(const struct importing *importing, const char *name)
{
    SCOPED_BUF note = {};
    buf_addf(&note, EXPORT_ROOT "%s", name);
    return account_line_is_root(account_table_line(&importing->saved, name)) ||
           account_table_find(&importing->comments, note.data);
}

static const char *after_secret(const char *line)
{
    return line + account_line_length(line, ACCOUNT_SECRET);
}

/* Checks that the parent `name` of a service account means the same as in the exported store. If
 * its secret key differs, the parent may be another person. That does not matter if the former
 * parent had every permission, like the first access key of each store. */
static bool check_parent(struct importing *importing, const char *name, struct buf *why)
{
    const char *before = account_table_line(&importing->saved, name);
    const char *now = account_table_line(importing->table, name);
    SCOPED_ACCOUNT_TEXT parent = {};

    if (account_line_is_root(now) && was_root(importing, name))
        return true;

    if (before && now && !account_request_find(&importing->saved, name, &parent)) {
        bool is_owner = parent.permissions & RIGHT_KEYS && !parent.prefixes.len;
        if (account_overrides_match(now, before) ||
            (is_owner && strcmp(after_secret(before), after_secret(now)) == 0))
            return check_policies_and_groups(importing, &parent, why);
    }

    buf_addf(why, "its parent '%s' is different or missing in this store", name);
    return false;
}

/* Checks that nothing in the store refers to the new entry's name yet, because a new entry must not
 * change what the store's own access keys may do. */
static bool check_name_is_unused(const struct importing *importing, const char *name,
                                 struct buf *why)
{
    bool is_used = account_table_find(&importing->used, name);
    if (is_used)
        buf_adds(why, "an access key or group of this store uses that name, and would change");
    return !is_used;
}

static bool check_entry(struct importing *importing, const char *name, enum kind kind,
                        const struct account_text *account, struct buf *why)
{
    const char *document = account->details[DETAIL_DOCUMENT];
    bool may_read_tags = importing->import->force || importing->import->has_tags;
    if (document && strcasestr(document, "ExistingObjectTag") && !may_read_tags) {
        buf_adds(why, "it depends on the tags of objects, which this store may lack. "
                      "Once the objects have their tags, add --force");
        return false;
    }

    if (kind == SERVICE_ACCOUNT)
        return check_parent(importing, account->details[DETAIL_PARENT], why);
    return check_name_is_unused(importing, name, why) &&
           check_policies_and_groups(importing, account, why);
}

/* --- Leaving out what no longer works --- */

static bool has_expired(const struct account_table *saved, const char *name, uint64_t now_ms)
{
    SCOPED_ACCOUNT_TEXT account = {};
    if (account_request_find(saved, name, &account))
        return false;

    /* A member expires with its groups. */
    char entry[GROUP_ENTRY_SIZE];
    for (const char *list = account.details[DETAIL_GROUPS]; groups_next(&list, entry);) {
        SCOPED_ACCOUNT_TEXT group = {};
        if (!account_request_find(saved, entry, &group) && group.expires_ms &&
            group.expires_ms <= now_ms)
            return true;
    }
    return account.expires_ms && account.expires_ms <= now_ms;
}

static bool is_valid(const struct importing *importing, const char *name, uint64_t now_ms)
{
    const struct account_table *saved = &importing->saved;
    SCOPED_ACCOUNT_TEXT account = {};
    if (account_request_find(saved, name, &account) || has_expired(saved, name, now_ms))
        return false;

    const char *parent = account.details[DETAIL_PARENT];
    if (!parent || was_root(importing, parent))
        return true;
    return account_table_line(saved, parent) && !has_expired(saved, parent, now_ms);
}

bool account_export_keep_valid(const char *export, uint64_t now_ms, struct buf *out,
                               struct account_table *kept)
{
    SCOPED_BUF file = {}, why = {};
    struct importing importing = {};
    buf_adds(&file, export);
    list_comments(export, &importing.comments);
    bool ok = !account_merge(&importing.saved, &file, SOURCE_SEPARATE, &why) &&
              account_table_find(&importing.comments, EXPORT_END);

    for (const struct account_entry *line = importing.comments.first; line; line = line->next)
        if (strcmp(line->name, EXPORT_END) != 0)
            buf_addf(out, "%s\n", line->name);

    for (const struct account_entry *entry = importing.saved.first; entry; entry = entry->next) {
        if (is_omitted(entry) || !is_valid(&importing, entry->name, now_ms))
            continue;
        buf_addf(out, "%s\n", entry->line);
        account_table_set(kept, entry->name, entry->line);
    }
    buf_adds(out, EXPORT_END "\n");

    importing_free(&importing);
    return ok;
}

/* --- Importing --- */

static enum kind kind_of(const char *name, const struct account_text *account)
{
    if (policy_entry_name(name))
        return group_entry_name(name) ? GROUP : POLICY;
    return account->details[DETAIL_PARENT] ? SERVICE_ACCOUNT : USER;
}

static void note(struct account_import *import, const char *verb, const char *name, const char *why)
{
    const char *group = group_entry_name(name), *policy = policy_entry_name(name);
    if (group)
        buf_addf(&import->notes, "%s the group '%s': %s.\n", verb, group, why);
    else if (policy)
        buf_addf(&import->notes, "%s the policy '%s': %s.\n", verb, policy, why);
    else
        buf_addf(&import->notes, "%s the access key '%s': %s.\n", verb, name, why);
}

static void import_entry(struct importing *importing, const struct account_entry *entry,
                         enum kind kind, const struct account_text *account)
{
    struct account_import *import = importing->import;
    const struct account_entry *known = account_table_find(importing->table, entry->name);
    SCOPED_BUF why = {};

    /* The name counts too, because a credentials file can remove an entry without revoking its
     * secret key. A policy or group may also have been removed to make way for the file's. */
    bool was_removed = known && !known->line;
    bool is_revoked = account_table_revoked_at(importing->table, entry->line);

    if (known && known->line) {
        import->report.kept++;
        bool is_same = kind < USER ? has_same_details(importing, entry->name)
                                   : account_overrides_match(known->line, entry->line);
        if (!is_same)
            note(import, "Kept", entry->name, "this store already has a different one");
    } else if (is_revoked || (was_removed && kind >= USER)) {
        import->report.revoked++;
        note(import, "Skipped", entry->name, "it was removed from this store");
    } else if (was_removed && !import->force) {
        import->report.refused++;
        note(import, "Refused", entry->name,
             "it was removed from this store. To create it again, add --force");
    } else if (!check_entry(importing, entry->name, kind, account, &why)) {
        import->report.refused++;
        note(import, "Refused", entry->name, buf_text(&why));
    } else {
        import->report.added++;
        account_table_set(importing->table, entry->name, entry->line);
        account_table_set(&import->added, entry->name, entry->line);
    }
}

static enum status import_kind(struct importing *importing, enum kind kind)
{
    for (const struct account_entry *entry = importing->saved.first; entry; entry = entry->next) {
        SCOPED_ACCOUNT_TEXT account = {};
        if (is_omitted(entry))
            continue;

        if (account_request_find(&importing->saved, entry->name, &account))
            return ST_CORRUPT;
        if (kind_of(entry->name, &account) == kind)
            import_entry(importing, entry, kind, &account);
    }
    return ST_OK;
}

/* Checks that the file is a complete export, and that the store has its guards. Even `force` does
 * not accept a truncated export, because a line that has lost its prefixes covers all buckets. */
static bool check_file(const struct importing *importing, struct buf *why)
{
    const struct account_table *comments = &importing->comments;
    bool is_export = account_table_find(comments, EXPORT_HEADING);
    if (is_export && !account_table_find(comments, EXPORT_END)) {
        buf_adds(why, "the export is truncated, because its last line is missing. Copy it again");
        return false;
    }
    if (importing->import->force)
        return true;

    if (!is_export) {
        buf_adds(why, "the file is not from 'larder key export'. If it is a saved credentials "
                      "file, first restore the bucket policies, and then add --force");
        return false;
    }

    for (const struct account_entry *line = comments->first; line; line = line->next) {
        const char *guard = text_after_prefix(line->name, EXPORT_GUARD);
        if (guard && !account_table_find(&importing->guards, line->name)) {
            buf_addf(why,
                     "the access keys could do more than before, because this store lacks %s. "
                     "Restore that setting first, as 'larder offsite restore' does for a missing "
                     "bucket. If you have removed it or its "
                     "bucket on purpose, import a file with 'larder key import --force'",
                     guard);
            return false;
        }
    }
    return true;
}

static enum status import_text(struct importing *importing, const char *text, struct buf *why)
{
    const struct account_import *import = importing->import;
    list_comments(text, &importing->comments);
    list_comments(import->guards ? import->guards : "", &importing->guards);
    if (!account_links_list(importing->table, &importing->used))
        return ST_CORRUPT;
    if (!check_file(importing, why))
        return ST_CONDITION;

    enum status st = account_merge(&importing->saved, import->file, SOURCE_SEPARATE, why);
    for (enum kind kind = 0; !st && kind < KINDS; kind++)
        st = import_kind(importing, kind);
    return st;
}

enum status account_import(struct account_import *import, struct account_table *table,
                           struct buf *why)
{
    SCOPED_BUF text = {};
    if (!text_decode(&text, buf_text(import->file), import->file->len)) {
        buf_adds(why, "the file is not text. If it is compressed or encrypted, unpack it first");
        return ST_BAD_REQUEST;
    }

    struct importing importing = {.import = import, .table = table};
    enum status st = import_text(&importing, buf_text(&text), why);
    importing_free(&importing);

    import->report.notes = buf_text(&import->notes);
    return st;
}

void account_import_clear(struct account_import *import)
{
    import->report = (struct account_import_report){};
    buf_free(&import->notes);
    account_table_free(&import->added);
}

void wire_account_import_report(struct wire *wire, struct account_import_report *report)
{
    wire_uint(wire, "added", &report->added);
    wire_uint(wire, "kept", &report->kept);
    wire_uint(wire, "revoked", &report->revoked);
    wire_uint(wire, "refused", &report->refused);
    wire_text(wire, "notes", &report->notes);
}
