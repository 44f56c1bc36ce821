/* Reads, writes and checks the details of an account (account_details.h). */
#include "common/access/account_details.h"

#include <stdio.h>
#include <string.h>

#include "common/access/account_text.h"
#include "common/access/credentials.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

enum { LABEL_MAX = 1024 };

const char *const account_detail_names[DETAIL_COUNT] = {"policies",    "parent",  "status",  "name",
                                                        "description", "dialect", "document"};

bool account_details_parse_word(char *details[DETAIL_COUNT], char *word)
{
    const char *name = strsep(&word, "=");
    if (!word || !key_decode_in_place(word))
        return false;
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++) {
        if (strcmp(name, account_detail_names[i]) != 0 || details[i])
            continue;
        details[i] = word;
        return *word || i == DETAIL_POLICIES;
    }
    return false;
}

/* Encodes only '%' and the bytes that are not visible ASCII, because key_encode() on the complete
 * text would double the size of a policy. */
void account_details_add_words(struct buf *line, char *const details[DETAIL_COUNT])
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

bool account_details_replace_permissions(char *const details[DETAIL_COUNT])
{
    return details[DETAIL_POLICIES] || details[DETAIL_PARENT] || details[DETAIL_DOCUMENT];
}

static bool is_text(const char *text, size_t max)
{
    size_t left = text ? strlen(text) : 0;
    for (size_t len; left && left <= max && (len = text_utf8(text, left)); left -= len)
        text += len;
    return !left;
}

static const char *check_values(char *const details[DETAIL_COUNT])
{
    char entry[POLICY_ENTRY_SIZE];
    const char *list = details[DETAIL_POLICIES];
    for (size_t count = 1; policy_list_next(&list, entry); count++) {
        const char *why = account_text_check_name(entry + strlen(POLICY_ENTRY));
        if (why || count > POLICIES_ATTACHED_MAX)
            return why ? why : "an access key can have at most 32 policies";
    }
    if (details[DETAIL_STATUS] && strcmp(details[DETAIL_STATUS], STATUS_DISABLED) != 0)
        return "the status must be 'disabled', or in a request also 'enabled'";
    if (details[DETAIL_DIALECT] &&
        (!details[DETAIL_DOCUMENT] || strcmp(details[DETAIL_DIALECT], DIALECT_MINIO) != 0))
        return "the only dialect is 'minio', and it needs a document";
    if (!is_text(details[DETAIL_NAME], LABEL_MAX) || !is_text(details[DETAIL_PARENT], LABEL_MAX) ||
        !is_text(details[DETAIL_DESCRIPTION], LABEL_MAX))
        return "a name or a description must be at most 1,024 bytes of UTF-8";
    return is_text(details[DETAIL_DOCUMENT], POLICY_DOCUMENT_MAX)
               ? NULL
               : "a policy must be at most 20 KiB of UTF-8";
}

const char *account_details_check(const char *name, char *const details[DETAIL_COUNT])
{
    bool is_policy = policy_entry_name(name), has_parent = details[DETAIL_PARENT];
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
    return check_values(details);
}

/* --- Named policies --- */

const char *policy_entry_name(const char *entry_name)
{
    return text_after_prefix(entry_name, POLICY_ENTRY);
}

/* `entry` has one spare byte, so a name that is too long is still too long after truncation. */
bool policy_list_next(const char **list, char entry[POLICY_ENTRY_SIZE])
{
    if (!*list || !**list)
        return false;
    size_t len = strcspn(*list, ",");
    (void)snprintf(entry, POLICY_ENTRY_SIZE, POLICY_ENTRY "%.*s", (int)len, *list);
    *list += len + ((*list)[len] == ',');
    return true;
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
