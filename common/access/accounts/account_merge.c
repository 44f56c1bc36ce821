/*
 * Applies the lines of a credentials file to the table of stored accounts.
 *
 * Revisions order only the changes of one history. A mirror from the other side of a takeover may
 * have any revision, so a revision can be a reason to refuse an edit, but never shows that there is
 * one.
 *
 * revision_line.h defines a mirror's *revision line* and *base*.
 */
#include "common/access/accounts/account_merge.h"

#include <string.h>

#include "common/access/accounts/account_links.h"
#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/account_rotation.h"
#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/link_entry.h"
#include "common/access/accounts/revision_line.h"
#include "common/access/web_session.h"
#include "common/base/text.h"
#include "common/protocol/store_backup.h"

enum { REFUSED_MAX = 200 }; /* The length after which no more names are listed. */

enum rules {
    RULES_SEPARATE, /* Every line applies. */
    RULES_IMPORT,   /* The file has no revision line, so the table remembers what it contained. */
    RULES_EDITS,    /* The differences between the mirror and its base are requests. */
    /* Every difference from the table applies, unless that name has changed since the mirror was
     * written. The mirror either stands in for the table, or has no base but stems from the table's
     * history. */
    RULES_REVISIONS,
    RULES_NONE /* The mirror has no base, and its origin is unknown. */
};

struct merge {
    struct account_table *table;
    enum account_source source;
    enum rules rules;
    struct revision_line revision_line;
    bool is_known; /* The revision line has a revision that this table has had. */
    /* The mirror was written from a table that has been lost, and knows names that this one never
     * had. A table that has removed or revoked anything is not taken for such a new one. */
    bool is_of_lost_table;
    bool has_revoked_root; /* The file's root key is ignored, so the stored one stays. */
    size_t accounts;       /* The number of accounts in the file so far. */
    enum status error;     /* A line could not be merged, so the table must not be used. */
};

bool account_line_is_root(const char *line)
{
    const char *last_word = line ? strrchr(line, ' ') : NULL;
    return last_word && strcmp(last_word + 1, ACCOUNT_ROOT_MARK) == 0;
}

/* Adds the name to those for which the table has not followed the file. */
static void refuse(const struct merge *merge, const char *name)
{
    struct buf *names = &merge->table->refused;
    if (names->len < REFUSED_MAX)
        buf_addf(names, "%s'%s'", names->len ? ", " : "", name);
}

/*
 * Returns whether the table has changed this name since the mirror was written. A name without an
 * entry may have been removed and forgotten as late as the table's horizon.
 */
static bool has_changed_since_mirror(const struct merge *merge, const char *name)
{
    const struct account_entry *entry = account_table_find(merge->table, name);
    return (entry ? entry->revision : merge->table->horizon) > merge->revision_line.revision;
}

/* Handles a difference between the mirror and the table that does not apply. If the store has
 * changed that name since, the mirror is merely outdated. Otherwise the name is reported, because
 * the mirror has a change that the store never made. */
static void refuse_unless_outdated(const struct merge *merge, const char *name)
{
    if (!has_changed_since_mirror(merge, name))
        refuse(merge, name);
}

/*
 * Returns whether the entry is a policy that no file may remove, because the built-in policy of the
 * same name would take its place for someone.
 */
static bool must_stay(const struct account_table *table, const char *name)
{
    return web_session_relies_on(table, name) || account_links_rely_on(table, name);
}

/* --- A file without a revision line --- */

/* Returns whether the entry still has the line that a file without a revision line gave it. */
static bool is_as_imported(const struct account_entry *entry)
{
    return entry->line && (entry->imported == account_line_digest(entry->line, ACCOUNT_LINE) ||
                           entry->imported == account_overrides_digest(entry->line));
}

/*
 * Returns whether `line` would bring back a revoked secret key. It does not if the stored account
 * has that secret key now. The anonymous account has no secret key.
 */
static bool revives_secret(const struct merge *merge, const char *name, const char *line)
{
    const char *stored = account_table_line(merge->table, name);
    return strcmp(name, ANONYMOUS) != 0 && account_table_revoked_at(merge->table, line) &&
           !(stored && account_lines_match(stored, line, ACCOUNT_SECRET));
}

/* Records the digest of a line in its entry, and returns whether the line is to be applied. That is
 * so if it differs from the last import, and revives no revoked secret key. The names of a store's
 * first mirror count as listed, so that an imported file can take that mirror's place. */
static bool import_line(struct merge *merge, const char *name, const char *line)
{
    struct account_table *table = merge->table;
    struct account_entry *entry = account_table_find(table, name);

    /* A mirror without a revision line does not bring back a removed account. */
    if (merge->source == SOURCE_MIRROR && entry && !entry->line)
        return false;

    uint64_t digest = account_line_digest(line, ACCOUNT_LINE);
    if (!digest) {
        merge->error = ST_INTERNAL;
        return false;
    }

    entry = account_table_find_or_add(table, name);
    bool is_new = digest != entry->imported;
    bool is_listed = entry->was_listed || merge->source == SOURCE_IMPORT || !table->revision;

    table->changed |= is_new || is_listed != entry->was_listed;
    entry->imported = digest;
    entry->was_listed = is_listed;

    if (is_new && revives_secret(merge, name, line)) {
        refuse(merge, name);
        return false;
    }
    return is_new;
}

/* Release 1.6.0 imported a comment that resembles the root key's mark as that mark. This keeps such
 * a line from counting as changed, which would undo the later changes of its account. */
static void update_guessed_digest(struct account_table *table, const char *name,
                                  const struct account_text *account, const char *line)
{
    struct account_entry *entry = account_table_find(table, name);
    if (!entry || account_line_is_root(line) || is_as_imported(entry))
        return;

    SCOPED_ACCOUNT_TEXT marked = {};
    SCOPED_BUF guessed = {};
    buf_adds(&marked.comment, ACCOUNT_ROOT_MARK);
    account_text_compose(&guessed, name, account, &marked);

    if (entry->imported == account_line_digest(buf_text(&guessed), ACCOUNT_LINE))
        entry->imported = account_line_digest(line, ACCOUNT_LINE);
}

/* Removes an entry that the imported file had before, but has no longer. The file may later add
 * that line again, unless it had been removed or replaced by other means. */
static void import_absence(const struct merge *merge, struct account_entry *entry)
{
    if (merge->source != SOURCE_IMPORT || !entry->was_listed)
        return;
    if (must_stay(merge->table, entry->name)) {
        refuse(merge, entry->name);
        return;
    }

    if (is_as_imported(entry))
        entry->imported = 0;
    entry->was_listed = false;
    merge->table->changed = true;
    account_table_import(merge->table, entry->name, NULL);
}

/* Returns true for the account that `larder server` created before there was a keys permission. */
static bool is_first_admin(const struct merge *merge, const struct account *account)
{
    return merge->source == SOURCE_MIRROR && !merge->table->revision &&
           strcmp(account_name(account), "admin") == 0 && account_may(account, RIGHT_ADMIN, "/", 1);
}

/* --- A mirror with a revision line --- */

/* Returns whether the editor saw this stored account's secret key, and it has been valid since. */
static bool has_seen_secret(const struct merge *merge, const char *stored)
{
    return revision_line_has(&merge->revision_line, stored, ACCOUNT_SECRET) &&
           account_table_revoked_at(merge->table, stored) <= merge->revision_line.revision;
}

/* Returns whether the table still has what the edit to `line` started from. */
static bool has_same_base(const struct merge *merge, const char *name, const char *line)
{
    const char *stored = account_table_line(merge->table, name);
    if (has_changed_since_mirror(merge, name) ||
        (!merge->is_known && revives_secret(merge, name, line)))
        return false;
    return stored ? revision_line_has(&merge->revision_line, stored, ACCOUNT_LINE)
                  : !revision_line_has(&merge->revision_line, line, ACCOUNT_NAME);
}

/* Gives the stored account the secret key of `line`, and keeps the rest. */
static void replace_secret(const struct merge *merge, const char *name, const char *line)
{
    const char *stored = account_table_line(merge->table, name);
    SCOPED_BUF rotated = {};
    buf_add(&rotated, line, account_line_length(line, ACCOUNT_SECRET));
    buf_adds(&rotated, stored + account_line_length(stored, ACCOUNT_SECRET));
    account_table_set(merge->table, name, rotated.data);
}

/* Applies an edited line if the account is still as the editor saw it. Otherwise only the line's
 * secret key may apply, because a new secret key revokes the old one. */
static void request_edit(const struct merge *merge, const char *name, const char *line)
{
    const char *stored = account_table_line(merge->table, name);
    if (has_same_base(merge, name, line)) {
        account_table_set(merge->table, name, line);
        return;
    }

    if (stored && has_seen_secret(merge, stored))
        replace_secret(merge, name, line);

    stored = account_table_line(merge->table, name);
    if (!stored || strcmp(stored, line) != 0)
        refuse(merge, name);
}

/*
 * Handles a line of a mirror. If it differs from the table, it is an edit, or replaces the stored
 * line, or is ignored; see enum rules. The mirror of a lost table adds the names that this table
 * lacks.
 */
static void mirror_line(const struct merge *merge, const char *name, const char *line)
{
    const struct account_entry *entry = account_table_find(merge->table, name);
    if (entry && entry->line && account_overrides_match(entry->line, line))
        return;

    if (merge->rules == RULES_EDITS &&
        !revision_line_has(&merge->revision_line, line, ACCOUNT_LINE))
        request_edit(merge, name, line);
    else if (merge->rules == RULES_REVISIONS ? !has_changed_since_mirror(merge, name)
                                             : merge->is_of_lost_table && !entry)
        account_table_set(merge->table, name, line);
    else
        refuse_unless_outdated(merge, name);
}

/* Handles a stored account that the mirror lacks. If the mirror's base had it, the editor has
 * removed it. That removal applies to the secret key that the editor saw, whatever else has changed
 * since. */
static void mirror_absence(const struct merge *merge, const struct account_entry *entry)
{
    bool is_edit = merge->rules == RULES_EDITS &&
                   revision_line_has(&merge->revision_line, entry->line, ACCOUNT_NAME);
    bool applies =
        is_edit ? has_seen_secret(merge, entry->line)
                : merge->rules == RULES_REVISIONS && !has_changed_since_mirror(merge, entry->name);

    if (applies && !must_stay(merge->table, entry->name))
        account_table_set(merge->table, entry->name, NULL);
    else if (is_edit)
        refuse(merge, entry->name);
    else
        refuse_unless_outdated(merge, entry->name);
}

/* --- Any file --- */

/* Returns whether no file can add, change or remove this entry. */
static bool is_beyond_files(const char *name)
{
    return !strcmp(name, WEB_SECRET_ENTRY) || link_entry_name(name);
}

/* Returns whether the mirror has changes that the store has lost. */
static bool replaces_table(const struct merge *merge)
{
    const struct account_table *table = merge->table;
    return merge->revision_line.revision > table->revision &&
           (table->is_doubtful || account_table_is_provisional(table));
}

/*
 * Sets `is_known` and `is_of_lost_table`. The table counts as a new one if it has no trace of a
 * removal, and all its entries are newer than the mirror.
 */
static void examine_history(struct merge *merge)
{
    const struct account_table *table = merge->table;
    uint64_t revision = merge->revision_line.revision;
    merge->is_known = revision == table->revision;
    merge->is_of_lost_table = !table->horizon;

    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        merge->is_known |= entry->revision == revision;
        merge->is_of_lost_table &= entry->line && entry->revision > revision;
    }
}

static enum rules choose_rules(const struct merge *merge)
{
    if (merge->source == SOURCE_SEPARATE)
        return RULES_SEPARATE;
    if (!merge->revision_line.revision)
        return RULES_IMPORT;
    if (merge->table->is_doubtful || replaces_table(merge))
        return RULES_REVISIONS;
    if (merge->revision_line.count)
        return RULES_EDITS;
    return merge->is_known ? RULES_REVISIONS : RULES_NONE;
}

/*
 * Returns whether the line may be stored. In a full table, it may only replace a line that is at
 * least as long.
 */
static bool has_space_for(const struct account_table *table, const char *name, const char *line)
{
    const char *stored = account_table_line(table, name);
    return !table->size_limit || (stored && strlen(line) <= strlen(stored));
}

/* Returns whether a file without a revision line would take a member out of its groups with this
 * line, which has none. That does not count if the same file wrote the stored line, or if the line
 * has not changed since the last import. */
static bool ends_membership(const struct merge *merge, const char *name, const char *line)
{
    const struct account_entry *entry = account_table_find(merge->table, name);
    SCOPED_ACCOUNT_TEXT stored = {};
    if (merge->revision_line.revision || !entry || !entry->line ||
        !strstr(entry->line, GROUPS_MARK))
        return false;

    if (merge->rules == RULES_IMPORT &&
        (is_as_imported(entry) || entry->imported == account_line_digest(line, ACCOUNT_LINE)))
        return false;

    return account_request_find(merge->table, name, &stored) || stored.details[DETAIL_GROUPS];
}

/* Returns whether the store has this line, or had it when the file was last written or imported. */
static bool is_known_line(const struct merge *merge, const char *name, const char *line)
{
    const struct account_entry *entry = account_table_find(merge->table, name);
    if (entry && entry->line && account_overrides_match(entry->line, line))
        return true;
    if (merge->rules == RULES_IMPORT)
        return entry && entry->imported == account_line_digest(line, ACCOUNT_LINE);
    return revision_line_has(&merge->revision_line, line, ACCOUNT_LINE);
}

/* Refuses a misleading line (account_slips.h) that is new or has changed. A new secret key still
 * applies, because it revokes the old one. Returns whether the line can be merged as usual. */
static bool admit_misleading(const struct merge *merge, const char *name, const char *line)
{
    if (merge->rules == RULES_SEPARATE || is_known_line(merge, name, line))
        return true;

    const char *stored = account_table_line(merge->table, name);
    if (stored && !revives_secret(merge, name, line) &&
        (merge->rules == RULES_IMPORT || has_seen_secret(merge, stored)))
        replace_secret(merge, name, line);

    if (is_known_line(merge, name, line))
        return true;
    refuse(merge, name);
    return false;
}

/* Applies one line under the chosen rules. A revoked root key is ignored without a refusal, because
 * every start of `larder server` writes its root key into the mirror, and that program reports
 * it. */
static void merge_line(struct merge *merge, const struct account *given,
                       struct account_text *account, const char *line)
{
    const char *name = account_name(given);
    bool is_root = merge->source == SOURCE_MIRROR && account_line_is_root(line);
    bool may_be_root = merge->source == SOURCE_MIRROR && account_marks_resemble_root(line);
    if (merge->rules == RULES_IMPORT && account_marks_resemble_root(line))
        update_guessed_digest(merge->table, name, account, line);

    /* A line without the mark may bring a root password back, but not if that has leaked. */
    bool is_leaked_root = merge->source == SOURCE_MIRROR &&
                          account_line_is_root(account_table_line(merge->table, name)) &&
                          account_rotation_may_have_leaked(merge->table, line);

    if ((may_be_root || is_leaked_root) && revives_secret(merge, name, line)) {
        merge->has_revoked_root = true;
    } else if (!is_root && !account->details[DETAIL_GROUPS] && ends_membership(merge, name, line)) {
        refuse(merge, name);
    } else if (merge->rules == RULES_SEPARATE) {
        account_table_import(merge->table, name, line);
    } else if (merge->rules != RULES_IMPORT) {
        mirror_line(merge, name, line);
    } else if (import_line(merge, name, line)) {
        SCOPED_BUF imported = {};
        account->permissions |= is_first_admin(merge, given) ? RIGHT_KEYS : 0;
        if (!account_overrides_keep(merge->table, name, account))
            merge->error = ST_CORRUPT;
        account_text_compose(&imported, name, account, account);

        if (may_be_root)
            account_table_set(merge->table, name, buf_text(&imported));
        else
            account_table_import(merge->table, name, buf_text(&imported));
    }
}

/* Rewrites the stored line of `name` in its normalized form, so that it can be compared with the
 * file's line `given`. An earlier release may have changed the parts of a line that its details
 * replace, or stored a mistyped mark. The two lines would then never be equal. */
static void normalize_stored(struct account_table *table, const char *name, const char *given)
{
    const char *stored = account_table_line(table, name);
    SCOPED_ACCOUNT_TEXT account = {};
    SCOPED_BUF line = {};

    bool may_need_normalizing =
        stored && (strstr(stored, DETAILS_MARK) || strstr(given, DETAILS_PREFIX));
    if (!may_need_normalizing || strcmp(stored, given) == 0)
        return;

    if (account_request_find(table, name, &account))
        return;
    account_text_compose(&line, name, &account, &account);

    if (has_space_for(table, name, line.data))
        account_table_import(table, name, line.data);
}

/* Refuses a root password that is too short for this table, which then keeps its own. Returns
 * whether the line can be merged as usual. */
static bool admit_root(struct merge *merge, const char *name, const struct account_text *account)
{
    if (!merge->table->needs_strong_root ||
        store_backup_judge_password(buf_text(&account->secret)) == BACKUP_KEYS_ENCRYPTED)
        return true;

    merge->has_revoked_root = true;
    if (merge->source == SOURCE_MIRROR)
        refuse_unless_outdated(merge, name);
    else
        refuse(merge, name);
    return false;
}

/* Handles one account of the file, and marks its entry as `in_file`. */
static void merge_account(void *arg, const struct account_line *given)
{
    struct merge *merge = arg;
    struct account_table *table = merge->table;
    const char *name = account_name(given->account);
    SCOPED_ACCOUNT_TEXT account = {};
    SCOPED_BUF line = {};
    bool was_root_key = account_line_is_root(account_table_line(table, name));
    if (is_beyond_files(name))
        return;

    merge->accounts++;
    account_text_read(&account, given);
    account_text_compose(&line, name, &account, &account);
    normalize_stored(table, name, buf_text(&line));

    bool is_admitted = has_space_for(table, name, line.data);
    if (is_admitted && (was_root_key || account_line_is_root(line.data)))
        is_admitted = admit_root(merge, name, &account);
    if (is_admitted && given->is_misleading)
        is_admitted = admit_misleading(merge, name, line.data);
    if (is_admitted)
        merge_line(merge, given->account, &account, line.data);

    struct account_entry *entry = account_table_find(table, name);
    if (entry) {
        /* The root key comes from options, so it outlasts the mirror that brought it. */
        if (merge->source == SOURCE_MIRROR && !was_root_key && account_line_is_root(entry->line))
            entry->was_listed = false;
        entry->in_file = true;
        entry->has_file_secret =
            entry->line && account_lines_match(entry->line, buf_text(&line), ACCOUNT_SECRET);
    }
}

/*
 * Handles the entries that the file lacks: either the overrides (account_overrides.h), or all the
 * others.
 */
static void merge_absences(const struct merge *merge, bool of_overrides)
{
    for (struct account_entry *entry = merge->table->first; entry; entry = entry->next) {
        if (is_beyond_files(entry->name) ||
            policy_entry_has_builtin_name(entry->name) != of_overrides)
            continue;

        bool is_kept_root =
            merge->has_revoked_root && entry->line && account_marks_resemble_root(entry->line);
        if (entry->in_file || is_kept_root)
            continue;

        if (merge->rules == RULES_IMPORT)
            import_absence(merge, entry);
        else if (entry->line && merge->revision_line.revision)
            mirror_absence(merge, entry);
    }
}

static enum status merge_accounts(struct merge *merge, const struct buf *content, struct buf *why)
{
    struct account_table *table = merge->table;
    if (table->size_limit && replaces_table(merge))
        return ST_OK; /* A part of the mirror cannot take the table's place. */

    enum status st =
        credentials_scan_eager(content, "the credentials file", merge_account, merge, why);
    if (st || !merge->accounts)
        return st;
    if (merge->error)
        return merge->error;

    merge_absences(merge, false);
    merge_absences(merge, true); /* An override may have lost its last user just now. */
    if (merge->source != SOURCE_SEPARATE && !account_links_remove_children(table, NULL))
        return ST_CORRUPT;

    if (replaces_table(merge)) {
        if (account_table_line(table, WEB_SECRET_ENTRY))
            account_table_set(table, WEB_SECRET_ENTRY, NULL);
        account_table_remove_links(table);
        table->revision = table->horizon = merge->revision_line.revision;
        table->changed = table->follows_mirror = true;
    }
    return ST_OK;
}

enum status account_merge(struct account_table *table, const struct buf *content,
                          enum account_source source, struct buf *why)
{
    struct merge merge = {.table = table, .source = source};
    if (source == SOURCE_MIRROR) {
        SCOPED_BUF text = {};
        if (!text_decode(&text, buf_text(content), content->len)) {
            buf_adds(why, "cannot read the credentials file: " CREDENTIALS_NO_UTF16);
            return ST_BAD_REQUEST;
        }
        revision_line_parse(&merge.revision_line, buf_text(&text));
    }

    examine_history(&merge);
    merge.rules = choose_rules(&merge);

    enum status st = merge_accounts(&merge, content, why);
    revision_line_free(&merge.revision_line);
    return st;
}
