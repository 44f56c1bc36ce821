/*
 * The *details* of an account are the settings that its permissions and prefixes cannot express. A
 * line of the credentials file that has details describes one of these:
 *
 * - a user, which has a list of named policies instead of permissions;
 * - a service account, which has a parent, and may have a policy that narrows the parent's access;
 * - a named policy, which is not an access key at all;
 * - a group, which is no access key either, and has policies for the users that name it;
 * - a disabled access key that has ordinary permissions.
 *
 * The details are stored at the start of the line's comment, so that earlier releases preserve
 * them. The line's `expires` is set to DETAILS_GUARD_MS, which is in the past, so that those
 * releases refuse the access key. The real expiry time is stored among the details. For example:
 *
 *   app s3cr3t download,expires=1970-01-01T00:00:01Z /admin/policy #+iam policies=a,b
 *
 * A *member* is a user that is in a group. Releases up to 1.4.0 know no groups. They would reject
 * the whole table because of the unknown detail, or else ignore a Deny in a group's policies. The
 * real details of groups and members therefore follow GROUPS_MARK, where those releases see only a
 * comment.
 *
 * The details before that mark are a *disguise*, which makes those releases grant nothing. A group
 * looks like a policy that denies everything. A member looks like a service account whose parent
 * cannot exist, and no request to those releases can change a parent.
 */
#pragma once

struct buf;

#define ANONYMOUS "anonymous"

/* In the list of permissions, this introduces the time at which the account stops working. */
#define CREDENTIALS_EXPIRES "expires="
/* At the start of an admin account's comment, this word grants the keys permission. Releases that
 * do not know that permission can read such a line. */
#define CREDENTIALS_KEYS_MARK "#+keys"
/* As an account's last prefix, this grants the metrics permission. If it is the only prefix of a
 * "download" line, the account has no other permission. Releases without that permission can read
 * and preserve such a line. It allows nothing there, because no key starts with /admin/. */
#define CREDENTIALS_METRICS_MARK "/admin/metrics"
/* After another prefix of an account that may read, this grants the ciphertext permission, in the
 * same way. */
#define CREDENTIALS_CIPHERTEXT_MARK "/admin/ciphertext"
/* A secret key with spaces is stored as this mark, followed by the secret key with %20 for each
 * space and %25 for each '%'. Any other word is the secret key itself, so every secret key has
 * exactly one word, and all releases compute the same digests of it (account_table.h). Releases
 * that do not know the mark take the whole word for the secret key, which is no easier to guess. */
#define CREDENTIALS_SPACES_MARK "with-spaces:"

/* This comment marks the line of the root access key of `larder server`. */
#define ACCOUNT_ROOT_MARK "#root-user"

[[nodiscard]] const char *account_text_check_name(const char *name);

#define DETAILS_MARK     "#+iam"
#define GROUPS_MARK      "#+groups"
#define DETAILS_GUARD_MS 1000
/* RIGHT_POLICY is written as the permission "download" with this prefix. That grants nothing by
 * itself, because no object's key starts with /admin/. */
#define DETAILS_PREFIX "/admin/policy"

#define POLICY_ENTRY    "policy#" /* The name of a policy's entry starts with this. */
#define GROUP_ENTRY     POLICY_ENTRY "group#"
#define POLICY_DENY_ALL "{\"Statement\":{\"Effect\":\"Deny\",\"Action\":\"*\",\"Resource\":\"*\"}}"
#define DIALECT_MINIO   "minio"
#define STATUS_DISABLED "disabled"
#define STATUS_ENABLED  "enabled"

enum { POLICIES_ATTACHED_MAX = 32, POLICY_NAME_MAX = 128, POLICY_DOCUMENT_MAX = 20 * 1024 };
enum { GROUPS_JOINED_MAX = 32 };

#define NO_SUCH_GROUP "there is no group '%s'; see 'larder key group list'"
#define MEMBER_RULE                                                                                \
    "only an access key with policies can be in a group ('--policy none' is enough), and not one " \
    "with permissions or a parent"

enum account_detail {
    DETAIL_POLICIES, /* Names, separated by commas. "" is a user who may do nothing. */
    DETAIL_PARENT,
    DETAIL_STATUS, /* STATUS_DISABLED, or STATUS_ENABLED, which is stored as absent. */
    DETAIL_NAME,   /* Only a service account has a name and a description. */
    DETAIL_DESCRIPTION,
    DETAIL_DIALECT,   /* DIALECT_MINIO or absent. It is replaced whenever the document is. */
    DETAIL_DOCUMENT,  /* The text of a named policy, or of a service account's own. */
    DETAIL_GROUPS,    /* The names of a user's groups, separated by commas. */
    DETAIL_OVERRIDES, /* JSON omits this detail; see account_overrides.h. */
    DETAIL_COUNT
};

/* The names of the details, in a line and in JSON. Arrays of details have NULL for absent ones. */
extern const char *const account_detail_names[DETAIL_COUNT];

/* Decodes the word NAME=VALUE in place. Returns false if it is unknown, malformed or repeated. */
[[nodiscard]] bool account_details_parse_word(char *details[DETAIL_COUNT], char *word);
/* Appends a space and the word NAME=VALUE for each detail that is present, and any disguise. */
void account_details_add_words(struct buf *line, const char *name,
                               char *const details[DETAIL_COUNT]);
/* Takes the details that precede GROUPS_MARK. If they are the disguise of a group or a member, it
 * clears all but the status, and returns true. The caller then reads the real details. `name` is
 * the entry's name. */
[[nodiscard]] bool account_details_remove_disguise(const char *name, char *details[DETAIL_COUNT]);
/* Returns NULL, or why the entry `name` cannot have these details. */
[[nodiscard]] const char *account_details_check(const char *name,
                                                char *const details[DETAIL_COUNT]);
/* Returns whether policies, a parent or a document take the place of the account's permissions. */
[[nodiscard]] bool account_details_replace_permissions(char *const details[DETAIL_COUNT]);

/* Returns the name of the policy that an entry holds, or NULL if the entry is an access key. It
 * returns "group#NAME" for a group, which is not a valid name of a policy. */
const char *policy_entry_name(const char *entry_name);
const char *group_entry_name(const char *entry_name); /* Returns NULL unless it is a group. */

enum { POLICY_ENTRY_SIZE = sizeof POLICY_ENTRY + POLICY_NAME_MAX + 1 };
/* Writes the entry name ("policy#NAME") of the first policy in the comma-separated `*list`, and
 * advances `*list` past that policy. Returns false if `*list` is empty or NULL. */
[[nodiscard]] bool policy_list_next(const char **list, char entry[POLICY_ENTRY_SIZE]);
[[nodiscard]] bool policy_list_has(const char *list, const char *name);

enum { GROUP_ENTRY_SIZE = sizeof GROUP_ENTRY + POLICY_NAME_MAX + 1 };
/* Works like policy_list_next() for DETAIL_GROUPS. */
[[nodiscard]] bool groups_next(const char **list, char entry[GROUP_ENTRY_SIZE]);

/* The built-in policies, which are in MinIO's dialect. A stored policy with the same name overrides
 * a built-in policy. The list ends with a NULL name. */
extern const struct builtin_policy {
    const char *name, *document;
} builtin_policies[];
const char *builtin_policy(const char *name); /* Returns the document, or NULL. */
[[nodiscard]] bool policy_entry_has_builtin_name(const char *entry_name);
