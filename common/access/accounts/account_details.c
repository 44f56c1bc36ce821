/* Reads, writes and checks the details of an account (account_details.h). */
#include "common/access/accounts/account_details.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

#define MEMBER_PARENT "/groups" /* No access key has a '/'. */

enum { NAME_LENGTH_MAX = 128, TEXT_DETAIL_MAX = 1024 };

const char *const account_detail_names[DETAIL_COUNT] = {"policies", "parent",      "status",
                                                        "name",     "description", "dialect",
                                                        "document", "groups",      "overrides"};

const char *account_text_check_name(const char *name)
{
    size_t len = 0;
    while (name[len] > ' ' && name[len] <= '~' && !strchr("/:,\"'#", name[len]))
        len++;

    if (len && len <= NAME_LENGTH_MAX && !name[len])
        return NULL;
    return "a name must have 1 to 128 printable ASCII characters, without spaces, quotes, '/', "
           "':', ',' or '#'";
}

bool account_details_parse_word(char *details[DETAIL_COUNT], char *word)
{
    const char *name = strsep(&word, "=");
    if (!word || !key_decode_in_place(word))
        return false;

    for (enum account_detail i = 0; i < DETAIL_COUNT; i++) {
        if (strcmp(name, account_detail_names[i]) != 0 || details[i])
            continue;
        details[i] = word;

        /* An empty value is valid only as a list of policies. */
        return *word || i == DETAIL_POLICIES;
    }
    return false;
}

/* Encodes only '%' and the bytes that are not visible ASCII, because key_encode() on the complete
 * text would double the size of a policy. */
static void add_words(struct buf *line, char *const details[DETAIL_COUNT])
{
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++) {
        if (!details[i])
            continue;
        buf_addf(line, " %s=", account_detail_names[i]);
        for (const char *at = details[i]; *at; at++)
            if (*at > ' ' && *at <= '~' && *at != '%')
                buf_addc(line, *at);
            else
                key_encode(line, at, 1);
    }
}

/* Writes the disguise of a group or a member first, and then the real details. A member's status
 * stays in the disguise, so that an earlier release can disable the member. */
void account_details_add_words(struct buf *line, const char *name,
                               char *const details[DETAIL_COUNT])
{
    char *rest[DETAIL_COUNT];
    memcpy((void *)rest, (const void *)details, sizeof rest);

    if (group_entry_name(name) && details[DETAIL_POLICIES]) {
        buf_adds(line, " document=" POLICY_DENY_ALL " " GROUPS_MARK);
    } else if (details[DETAIL_GROUPS]) {
        buf_adds(line, " parent=" MEMBER_PARENT);
        add_words(line, (char *[DETAIL_COUNT]){[DETAIL_STATUS] = details[DETAIL_STATUS]});
        buf_adds(line, " " GROUPS_MARK);
        rest[DETAIL_STATUS] = NULL;
    }

    add_words(line, rest);
}

/*
 * A member's status is stored in its disguise, so the status is the only detail that stays.
 *
 * A member's disguise has no document. If there is one, an earlier release has taken the member for
 * a service account, and has restricted it. A user cannot have a document, so the member is
 * disabled instead of losing that restriction.
 */
bool account_details_remove_disguise(const char *name, char *details[DETAIL_COUNT])
{
    static char disabled[] = STATUS_DISABLED;
    bool is_member = details[DETAIL_PARENT] && strcmp(details[DETAIL_PARENT], MEMBER_PARENT) == 0;
    if (!is_member && !group_entry_name(name))
        return false;

    char *status = is_member && details[DETAIL_DOCUMENT] ? disabled : details[DETAIL_STATUS];
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
        details[i] = i == DETAIL_STATUS ? status : NULL;
    return true;
}

bool account_details_replace_permissions(char *const details[DETAIL_COUNT])
{
    return details[DETAIL_POLICIES] || details[DETAIL_PARENT] || details[DETAIL_DOCUMENT];
}

/* Returns whether `text` is NULL, or valid UTF-8 of at most `max` bytes. */
static bool is_text(const char *text, size_t max)
{
    size_t left = text ? strlen(text) : 0;
    if (left > max)
        return false;

    while (left) {
        size_t len = text_utf8(text, left);
        if (!len)
            return false;
        text += len;
        left -= len;
    }
    return true;
}

/* Returns NULL, or what is wrong with a comma-separated list of at most `max` names. */
static const char *check_list(const char *list, size_t max, const char *too_long)
{
    char entry[POLICY_ENTRY_SIZE];
    for (size_t count = 1; policy_list_next(&list, entry); count++) {
        const char *why = account_text_check_name(entry + strlen(POLICY_ENTRY));
        if (why)
            return why;
        if (count > max)
            return too_long;
    }
    return NULL;
}

static const char *check_values(char *const details[DETAIL_COUNT], bool is_group)
{
    const char *why = check_list(details[DETAIL_POLICIES], POLICIES_ATTACHED_MAX,
                                 is_group ? "a group can have at most 32 policies"
                                          : "an access key can have at most 32 policies");
    if (why)
        return why;
    why = check_list(details[DETAIL_GROUPS], GROUPS_JOINED_MAX,
                     "an access key can be in at most 32 groups");
    if (why)
        return why;

    if (details[DETAIL_STATUS] && strcmp(details[DETAIL_STATUS], STATUS_DISABLED) != 0)
        return "the status must be 'disabled', or in a request also 'enabled'";
    if (details[DETAIL_DIALECT] &&
        (!details[DETAIL_DOCUMENT] || strcmp(details[DETAIL_DIALECT], DIALECT_MINIO) != 0))
        return "the only dialect is 'minio', and it needs a document";

    if (!is_text(details[DETAIL_NAME], TEXT_DETAIL_MAX) ||
        !is_text(details[DETAIL_PARENT], TEXT_DETAIL_MAX) ||
        !is_text(details[DETAIL_DESCRIPTION], TEXT_DETAIL_MAX))
        return "a name or a description must be at most 1,024 bytes of UTF-8";
    if (!is_text(details[DETAIL_DOCUMENT], POLICY_DOCUMENT_MAX))
        return "a policy must be at most 20 KiB of UTF-8";
    return NULL;
}

const char *account_details_check(const char *name, char *const details[DETAIL_COUNT])
{
    const char *group = group_entry_name(name);
    bool is_policy = !group && policy_entry_name(name);
    bool has_parent = details[DETAIL_PARENT];

    if (group && (!details[DETAIL_POLICIES] || account_text_check_name(group)))
        return "a group must have a valid name and a list of policies, which may be empty";
    if (details[DETAIL_GROUPS] && (group || !details[DETAIL_POLICIES]))
        return MEMBER_RULE;

    if (strcmp(name, ANONYMOUS) == 0)
        return "the access key 'anonymous' can have only permissions; use a bucket policy instead";

    if (is_policy && (!details[DETAIL_DOCUMENT] || details[DETAIL_POLICIES] || has_parent ||
                      details[DETAIL_STATUS]))
        return "a policy must have a document, and cannot have policies, a parent or a status";

    if (has_parent && details[DETAIL_POLICIES])
        return "a service account has the policies of its parent; change those instead";
    if (!has_parent && (details[DETAIL_NAME] || details[DETAIL_DESCRIPTION] ||
                        (details[DETAIL_DOCUMENT] && !is_policy)))
        return "only a service account can have a name, a description or its own document";

    return check_values(details, group != NULL);
}

/* --- Named policies --- */

const char *policy_entry_name(const char *entry_name)
{
    return text_after_prefix(entry_name, POLICY_ENTRY);
}

const char *group_entry_name(const char *entry_name)
{
    return text_after_prefix(entry_name, GROUP_ENTRY);
}

/* `entry` has one spare byte, so a name that is too long is still too long after truncation. */
static bool next_entry(const char **list, const char *prefix, char *entry, size_t size)
{
    if (!*list || !**list)
        return false;

    size_t len = strcspn(*list, ",");
    (void)snprintf(entry, size, "%s%.*s", prefix, (int)len, *list);
    *list += len + ((*list)[len] == ',');
    return true;
}

bool policy_list_next(const char **list, char entry[POLICY_ENTRY_SIZE])
{
    return next_entry(list, POLICY_ENTRY, entry, POLICY_ENTRY_SIZE);
}

bool groups_next(const char **list, char entry[GROUP_ENTRY_SIZE])
{
    return next_entry(list, GROUP_ENTRY, entry, GROUP_ENTRY_SIZE);
}

bool policy_list_has(const char *list, const char *name)
{
    char entry[POLICY_ENTRY_SIZE];
    while (policy_list_next(&list, entry))
        if (strcmp(entry + strlen(POLICY_ENTRY), name) == 0)
            return true;
    return false;
}

#define ALLOW(actions)                                                                             \
    "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\",\"Action\":[" actions        \
    "],\"Resource\":[\"arn:aws:s3:::*\"]}]}"

const struct builtin_policy builtin_policies[] = {
    {"readwrite", ALLOW("\"s3:*\"")},
    {"readonly", ALLOW("\"s3:GetBucketLocation\",\"s3:GetObject\"")},
    {"writeonly", ALLOW("\"s3:PutObject\"")},
    /* Scripts for MinIO attach these two as well. No admin action grants anything here. */
    {"consoleAdmin", ALLOW("\"s3:*\"")},
    {"diagnostics", ALLOW("\"admin:ServerInfo\"")},
    {NULL, NULL}};

const char *builtin_policy(const char *name)
{
    const struct builtin_policy *policy = builtin_policies;
    while (policy->name && strcmp(policy->name, name) != 0)
        policy++;
    return policy->document;
}

bool policy_entry_has_builtin_name(const char *entry_name)
{
    const char *policy = policy_entry_name(entry_name);
    return policy && builtin_policy(policy);
}
