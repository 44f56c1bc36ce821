/* Changes one line of a credentials file, after checking that the change locks nobody out. */
#include "tools/larder/commands/keys/key_file.h"

#include <string.h>

#include "common/access/accounts/account_marks.h"
#include "common/access/accounts/account_merge.h"
#include "common/access/accounts/account_request.h"
#include "common/access/accounts/account_slips.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/access/accounts/revision_line.h"
#include "common/base/files/file_advice.h"
#include "tools/larder/server/security/mirror.h"
#include "tools/larder/terminal/output.h"

bool key_file_is_mirror(const char *path)
{
    size_t len = strlen(path), suffix = strlen("/" MIRROR_NAME);
    return len >= suffix && strcmp(path + len - suffix, "/" MIRROR_NAME) == 0;
}

bool key_file_load(struct key_command *key, bool must_exist)
{
    if (!edited_file_open(&key->edited, key->path, key->name != NULL, &key->why))
        return false;
    if (key->edited.exists || !must_exist)
        return key_command_survey(key, &key->edited.content, &key->before);
    buf_addf(&key->why, "%s does not exist; 'larder key add NAME' creates it",
             file_advice_secret_name(key->path));
    return false;
}

static bool require_account(struct key_command *key)
{
    if (!key->before.line)
        buf_addf(&key->why, "%s has no access key '%s'; see 'larder key list'", key->path,
                 key->name);
    return key->before.line != 0;
}

/* Checks what the file would contain after the change, by comparing the two surveys. */
static bool is_acceptable(struct key_command *key, bool removing)
{
    const struct survey *before = &key->before, *after = &key->after;

    /* The edit must have added, replaced or removed the account's line, and no other line. */
    bool has_wrong_lines =
        !after->line != removing || after->accounts + removing != before->accounts + !before->line;

    if (has_wrong_lines)
        buf_addf(&key->why, "%s mixes different line endings or encodings; correct it in an editor",
                 key->path);
    else if (after->child_line && (removing || !before->line))
        buf_addf(&key->why,
                 "line %u of %s is a service account of '%s', which must not pass to a new access "
                 "key of that name; remove the service account first",
                 before->child_line, key->path, key->name);
    else if (!after->accounts)
        buf_addf(&key->why,
                 "'%s' is the last access key, and a master does not accept a file without access "
                 "keys. Add another one first, or replace its secret key with 'larder key add %s "
                 "--rotate'",
                 key->name, key->name);
    else if (before->admins && !after->admins && !key->force)
        buf_addf(&key->why,
                 "'%s' is the last access key that can administer the store. Add another one first "
                 "with 'larder key add NAME --permissions keys', or use --force",
                 key->name);
    else
        return true;
    return false;
}

/* Checks that the account's secret key can be revoked. The store can keep a root password revoked
 * only if it has received that password. Outside a mirror, a similar mark is just a comment. */
static bool can_revoke(struct key_command *key)
{
    const struct account_text *account = &key->before.account;
    const char *comment = buf_text(&account->comment);
    bool is_mirror =
        key_file_is_mirror(key->path) || revision_line_number(buf_text(&key->edited.content));
    bool may_be_root =
        is_mirror ? account_marks_resemble_root(comment) : strcmp(comment, ACCOUNT_ROOT_MARK) == 0;
    if (!may_be_root)
        return true;

    struct revision_line stamp = {};
    SCOPED_BUF line = {};
    account_text_compose(&line, key->name, account, account);
    revision_line_parse(&stamp, buf_text(&key->edited.content));
    bool is_stored = revision_line_has(&stamp, buf_text(&line), ACCOUNT_SECRET);

    if (!is_stored)
        buf_adds(
            &key->why,
            "the store has not received this root access key yet, so its next start would undo the "
            "change. Start the store first, or change the password where 'larder server' gets it: "
            "in --root-password-file, LARDER_ROOT_PASSWORD or MINIO_ROOT_PASSWORD");

    revision_line_free(&stamp);
    return is_stored;
}

/* Makes `line` the account's line, or removes the account if `line` is NULL. */
static bool save(struct key_command *key, const char *line)
{
    if ((!line || key->wanted.secret.len) && !can_revoke(key))
        return false;

    SCOPED_BUF content = {};
    if (!credentials_edit_line(&content, &key->edited.content, key->before.line, line)) {
        buf_addf(&key->why, "%s is in UTF-16, which this system cannot convert", key->path);
        return false;
    }
    if (!key_command_survey(key, &content, &key->after) || !is_acceptable(key, !line))
        return false;

    if (key->after.misleading_line && !key_file_is_mirror(key->path))
        output_error("warning: line %u of %s may cover all buckets; see 'larder key list'. If that "
                     "line is new or has changed, a running larder-master refuses the whole file, "
                     "including this change",
                     key->after.misleading_line, key->path);
    return edited_file_replace(&key->edited, &content, &key->why);
}

static bool check_is_new(struct key_command *key)
{
    if (key->before.line)
        buf_addf(&key->why,
                 "%s already has the access key '%s' for %s. To change it, use --update and give "
                 "all the prefixes that it should have%s",
                 key->path, key->name, key_command_prefixes(&key->before.account),
                 key->is_anonymous ? "" : "; for a new secret key, use --rotate");
    return !key->before.line;
}

/* Checks that the file has the policies, groups and parent that the options name. */
static bool check_links_in_file(struct key_command *key)
{
    const struct account_request request = {.action = ACCOUNT_UPDATE, .wanted = key->wanted};
    struct account_table file = {}, none = {};
    bool ok = !account_merge(&file, &key->edited.content, SOURCE_SEPARATE, &key->why) &&
              account_links_check(&request, &file, &none, &key->why);
    if (!ok)
        buf_addf(&key->why, ". This command has read only %s; use --master URL for the store",
                 key->path);
    account_table_free(&file);
    return ok;
}

/* Refuses to replace an account's limits with policies or groups. Only a master can tell whether
 * these cover more. */
static bool check_keeps_limit(struct key_command *key)
{
    const struct account_text *before = &key->before.account;
    const char *policies = key->wanted.details[DETAIL_POLICIES];
    const char *groups = key->wanted.details[DETAIL_GROUPS];
    bool gets_policies = (policies && *policies) || (groups && *groups);
    bool was_limited = before->prefixes.len || before->permissions == RIGHT_POLICY;
    if (!gets_policies || !was_limited || key->force)
        return true;

    SCOPED_BUF scope = {};
    buf_addf(&key->why,
             "'%s' was not changed, because it would no longer be limited to %s, and its new "
             "policies or groups may cover all buckets. If you mean that, add --force",
             key->name, key_command_scope(before, &scope));
    return false;
}

bool key_file_add(struct key_command *key, bool changes)
{
    if (!key_file_load(key, changes))
        return false;
    bool has_valid_name = changes ? require_account(key) : check_is_new(key);
    if (!has_valid_name || !check_links_in_file(key))
        return false;

    const char *conflict = account_text_check_change(&key->wanted, &key->before.account);
    if (conflict) {
        buf_adds(&key->why, conflict);
        return false;
    }
    if (!check_keeps_limit(key))
        return false;

    SCOPED_BUF line = {};
    account_text_compose(&line, key->name, &key->wanted, &key->before.account);

    const char *warning = account_slips_root_warning(line.data);
    if (warning)
        buf_adds(&key->warning, warning);
    return save(key, buf_text(&line));
}

bool key_file_remove(struct key_command *key)
{
    if (!key_file_load(key, true) || !require_account(key))
        return false;
    return save(key, NULL);
}
