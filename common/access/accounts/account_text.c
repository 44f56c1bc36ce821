/* Converts between the parts of an account, its line and its JSON object (account_text.h). */
#include "common/access/accounts/account_text.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/access/accounts/restore_key.h"
#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"

enum { SECRET_LENGTH_MAX = 256 };

void account_text_read(struct account_text *account, const struct account_line *line)
{
    account->permissions = account_permissions(line->account);
    account->expires_ms = account_expires_ms(line->account);
    buf_adds(&account->secret, account_secret(line->account));
    credentials_add_prefixes(&account->prefixes, line->account);
    buf_adds(&account->comment, line->comment);
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
        account_text_set(account, i, account_detail(line->account, i));
}

void account_text_set(struct account_text *account, enum account_detail detail, const char *value)
{
    char *copy = value ? xstrdup(value) : NULL;
    free(account->details[detail]);
    account->details[detail] = copy;
}

void account_text_free(struct account_text *account)
{
    buf_free(&account->secret);
    buf_free(&account->prefixes);
    buf_free(&account->comment);
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
        free(account->details[i]);
    *account = (struct account_text){};
}

const char *account_text_time(uint64_t ms, char text[ISO_TIME_TEXT])
{
    (void)iso_time_text(ms, text);
    char *point = strchr(text, '.');
    if (point)
        memcpy(point, "Z", 2);
    return text;
}

void account_text_mark_permissions(struct account_text *account)
{
    if (account->permissions == RIGHT_POLICY) {
        account->permissions = RIGHT_DOWNLOAD;
        buf_truncate(&account->prefixes, 0);
        buf_adds(&account->prefixes, " " DETAILS_PREFIX);
    }

    /* A mark is a prefix, so an account that covers all keys now needs an explicit "/". */
    if (account->permissions & RIGHT_CIPHERTEXT) {
        account->permissions &= ~(unsigned)RIGHT_CIPHERTEXT;
        buf_addf(&account->prefixes, "%s " CREDENTIALS_CIPHERTEXT_MARK,
                 account->prefixes.len ? "" : " /");
    }

    if (!(account->permissions & RIGHT_METRICS))
        return;
    account->permissions &= ~(unsigned)RIGHT_METRICS;
    if (!account->permissions) {
        account->permissions = RIGHT_DOWNLOAD;
        buf_truncate(&account->prefixes, 0);
    } else if (!account->prefixes.len) {
        buf_adds(&account->prefixes, " /");
    }
    buf_adds(&account->prefixes, " " CREDENTIALS_METRICS_MARK);
}

static bool gives_permissions(const struct account_text *wanted)
{
    return wanted->permissions && wanted->permissions != RIGHT_POLICY;
}

/*
 * Returns NULL, or why the account cannot switch in this way between having permissions, policies
 * and a parent. `old` has no permissions if the account is new.
 */
static const char *check_change_of_kind(const struct account_text *wanted,
                                        const struct account_text *old)
{
    const char *parent = wanted->details[DETAIL_PARENT], *old_parent = old->details[DETAIL_PARENT];
    bool changes_parent =
        parent && old->permissions && (!old_parent || strcmp(parent, old_parent) != 0);
    if (changes_parent || (parent && !*parent))
        return "the parent of an access key cannot be empty, and cannot change";

    const char *status = wanted->details[DETAIL_STATUS];
    bool is_root = strcmp(buf_text(&old->comment), ACCOUNT_ROOT_MARK) == 0;
    bool disables = status && strcmp(status, STATUS_DISABLED) == 0;
    if (is_root && (wanted->details[DETAIL_POLICIES] || disables))
        return "the root access key cannot be disabled or have policies, because the next start "
               "would undo that; rotate or remove it instead";

    if (!gives_permissions(wanted) && !wanted->prefixes.len)
        return NULL;
    if (account_details_replace_permissions(wanted->details) || old_parent)
        return "an access key with policies or a parent takes no permissions, buckets or prefixes";
    if (old->permissions == RIGHT_POLICY && wanted->permissions != RIGHT_METRICS &&
        !(gives_permissions(wanted) && wanted->prefixes.len))
        return "this access key has policies. To replace them, give both permissions and buckets "
               "or prefixes ('--prefix /' for the whole store)";
    return NULL;
}

/*
 * Returns NULL, or the reason for a refusal if the account would be in a group without having a
 * list of policies.
 */
static const char *check_membership(const struct account_text *wanted,
                                    const struct account_text *old)
{
    const char *groups = (wanted->details[DETAIL_GROUPS] ? wanted : old)->details[DETAIL_GROUPS];
    if (!groups || !*groups || wanted->details[DETAIL_POLICIES] ||
        (old->details[DETAIL_POLICIES] && !gives_permissions(wanted)))
        return NULL;
    return wanted->details[DETAIL_GROUPS]
               ? MEMBER_RULE
               : "this access key is in a group, so it cannot have permissions. To take it out of "
                 "its groups, add '--group none'";
}

/* Returns whether the access key of a restore would become an ordinary one that can delete. */
static bool frees_restore_key(const struct account_text *wanted, const struct account_text *old)
{
    unsigned permissions = wanted->permissions ? wanted->permissions : old->permissions;
    bool is_restore_key = old->permissions == RESTORE_KEY_PERMISSIONS &&
                          strcmp(buf_text(&old->prefixes), RESTORE_KEY_PREFIXES) == 0;
    bool stays = permissions == old->permissions &&
                 (!wanted->prefixes.len || buf_equal(&wanted->prefixes, &old->prefixes));
    return is_restore_key && !stays && permissions & RIGHT_WRITE;
}

const char *account_text_check_change(const struct account_text *wanted,
                                      const struct account_text *old)
{
    unsigned permissions = wanted->permissions ? wanted->permissions : old->permissions;
    const char *why = check_change_of_kind(wanted, old);
    if (!why)
        why = check_membership(wanted, old);
    if (why || wanted->details[DETAIL_POLICIES])
        return why;
    if (frees_restore_key(wanted, old))
        return "this is the access key of a restore, and other buckets or permissions would let it "
               "delete objects. Add a separate access key instead";

    /*
     * An account with only the metrics permission has no prefixes. With any other permission,
     * having no prefixes means all keys.
     */
    if (permissions == RIGHT_METRICS && wanted->prefixes.len)
        return "the metrics permission alone covers no keys, so it takes no buckets or prefixes";
    if (permissions != RIGHT_METRICS && old->permissions == RIGHT_METRICS && !wanted->prefixes.len)
        return "this access key covers no keys so far; name the buckets or prefixes for its new "
               "permissions ('--prefix /' for the whole store)";
    return NULL;
}

/* Fills `details` with pointers to the values after the change, and returns whether there are any.
 * The dialect is replaced together with the document, and giving permissions removes the policies.
 * The value "enabled" clears the status. "" clears the other details, except the policies. */
static bool combine_details(char *details[DETAIL_COUNT], const struct account_text *wanted,
                            const struct account_text *old)
{
    bool any = false;
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++) {
        bool is_given = wanted->details[i == DETAIL_DIALECT ? DETAIL_DOCUMENT : i] ||
                        (i == DETAIL_POLICIES && gives_permissions(wanted));
        char *value = is_given ? wanted->details[i] : old->details[i];
        bool is_cleared = value && (i == DETAIL_STATUS ? strcmp(value, STATUS_ENABLED) == 0
                                                       : i != DETAIL_POLICIES && !*value);
        details[i] = is_cleared ? NULL : value;
        any |= details[i] && i != DETAIL_DIALECT;
    }

    if (!details[DETAIL_DOCUMENT])
        details[DETAIL_DIALECT] = NULL;
    return any;
}

static void add_expiry(struct buf *line, char separator, uint64_t ms)
{
    char time[ISO_TIME_TEXT];
    if (ms && ms != EXPIRES_NEVER)
        buf_addf(line, "%c" CREDENTIALS_EXPIRES "%s", separator, account_text_time(ms, time));
}

/*
 * Appends the comment, which may be "". One that lacks a '#' would be read as prefixes or details,
 * unless it follows the keys mark. It therefore gets a '#', and a word with which no mark begins.
 *
 * Otherwise the text must not change. A different digest makes the master import a file's line
 * again (account_merge.c), which would undo later changes to the account.
 */
static void add_comment(struct buf *line, const char *comment, bool follows_keys_mark)
{
    if (!*comment)
        return;

    if (*comment != '#' && !follows_keys_mark)
        buf_adds(line, " # note:");
    buf_addf(line, " %s", comment);
}

void account_text_compose(struct buf *line, const char *name, const struct account_text *wanted,
                          const struct account_text *old)
{
    char *details[DETAIL_COUNT];
    bool has_details = combine_details(details, wanted, old);
    bool anonymous = strcmp(name, ANONYMOUS) == 0;
    const char *secret = buf_text(wanted->secret.len ? &wanted->secret : &old->secret);
    uint64_t expires_ms = wanted->expires_ms ? wanted->expires_ms : old->expires_ms;
    unsigned permissions = wanted->permissions ? wanted->permissions : old->permissions;

    if (account_details_replace_permissions(details))
        permissions = RIGHT_POLICY;
    if (!permissions)
        permissions = anonymous ? RIGHT_DOWNLOAD : RIGHT_READ | RIGHT_WRITE;

    struct account_text marked = {.permissions = permissions};
    buf_adds(&marked.prefixes, buf_text(wanted->prefixes.len ? &wanted->prefixes : &old->prefixes));
    account_text_mark_permissions(&marked);

    buf_addf(line, "%s ", name);
    credentials_add_secret(line, anonymous ? "-" : secret);
    buf_addc(line, ' ');

    /* The keys permission is written as a mark after the prefixes. */
    credentials_add_permissions(line, marked.permissions & ~(unsigned)RIGHT_KEYS);
    add_expiry(line, ',', has_details ? DETAILS_GUARD_MS : expires_ms);
    buf_adds(line, buf_text(&marked.prefixes));

    if (permissions & RIGHT_KEYS)
        buf_adds(line, " " CREDENTIALS_KEYS_MARK);
    if (has_details) {
        buf_adds(line, " " DETAILS_MARK);
        add_expiry(line, ' ', expires_ms);
        account_details_add_words(line, name, details);
    }
    add_comment(line, buf_text(&old->comment), (permissions & RIGHT_KEYS) && !has_details);

    account_text_free(&marked);
}

static void read_account(void *account, const struct account_line *line)
{
    account_text_read(account, line);
}

bool account_request_read_line(struct account_text *account, const char *line, struct buf *why)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "%s\n", line);
    if (credentials_scan_eager(&text, NULL, read_account, account, why))
        return false;
    return account->permissions != 0;
}

enum status account_request_find(const struct account_table *table, const char *name,
                                 struct account_text *found)
{
    const char *line = account_table_line(table, name), *policy = policy_entry_name(name);
    SCOPED_BUF why = {};
    if (line)
        return account_request_read_line(found, line, &why) ? ST_OK : ST_CORRUPT;
    if (!policy || !builtin_policy(policy))
        return ST_NOT_FOUND;

    account_text_set(found, DETAIL_DOCUMENT, builtin_policy(policy));
    account_text_set(found, DETAIL_DIALECT, DIALECT_MINIO);
    return ST_OK;
}

/* --- JSON --- */

static bool is_list(enum account_detail detail)
{
    return detail == DETAIL_POLICIES || detail == DETAIL_GROUPS;
}

/* Appends a JSON array of the words in `text`, which are separated by commas or spaces. */
static void add_words(struct buf *out, const char *name, const char *text)
{
    json_open_array(out, name);
    for (text += strspn(text, ", "); *text;) {
        size_t len = strcspn(text, ", ");
        json_put_bytes(out, NULL, text, len);
        text += len + strspn(text + len, ", ");
    }
    json_close_array(out);
}

void account_text_add_json(struct buf *out, const struct account_text *account)
{
    char time[ISO_TIME_TEXT];
    SCOPED_BUF permissions = {};
    credentials_add_permissions(&permissions, account->permissions);
    add_words(out, "permissions", buf_text(&permissions));
    add_words(out, "prefixes", buf_text(&account->prefixes));

    if (account->expires_ms == EXPIRES_NEVER)
        json_put_text(out, "expires", "never");
    else if (account->expires_ms)
        json_put_text(out, "expires", account_text_time(account->expires_ms, time));

    for (enum account_detail i = 0; i < DETAIL_COUNT; i++)
        if (account->details[i] && is_list(i))
            add_words(out, account_detail_names[i], account->details[i]);
        else if (account->details[i] && i != DETAIL_OVERRIDES)
            json_put_text(out, account_detail_names[i], account->details[i]);
}

static bool parse_permissions(struct account_text *account, const struct json *list)
{
    for (size_t i = 0; i < json_count(list); i++) {
        const char *word = json_text(json_item(list, i));
        if (!word || !credentials_permission(word))
            return false;
        account->permissions |= credentials_permission(word);
    }
    return !list || json_is_list(list);
}

/*
 * Reads the prefixes, and turns the marks among them back into permissions. The other permissions
 * must have been read already.
 */
static bool parse_prefixes(struct account_text *account, const struct json *list)
{
    char bytes[KEY_MAX];
    size_t last = 0;
    for (size_t i = 0; i < json_count(list); i++) {
        const char *word = json_text(json_item(list, i));
        long len = word && *word == '/' ? key_decode(bytes, KEY_MAX, word, strlen(word)) : -1;
        if (len < 0 || memchr(bytes, 0, (size_t)len) || strchr(word, '*'))
            return false;

        last = account->prefixes.len;
        buf_addc(&account->prefixes, ' ');
        key_encode(&account->prefixes, bytes, (size_t)len);
        credentials_take_ciphertext_mark(&account->permissions, &account->prefixes, last);
    }

    if (account->permissions &&
        strcmp(buf_text(&account->prefixes) + last, " " CREDENTIALS_METRICS_MARK) == 0)
        credentials_take_metrics_mark(&account->permissions, &account->prefixes, last);
    return !list || json_is_list(list);
}

static bool parse_names(struct account_text *account, enum account_detail detail,
                        const struct json *list)
{
    SCOPED_BUF names = {};
    size_t max =
        detail == DETAIL_GROUPS ? (size_t)GROUPS_JOINED_MAX : (size_t)POLICIES_ATTACHED_MAX;
    bool ok = json_is_list(list) && json_count(list) <= max;

    for (size_t i = 0; ok && i < json_count(list); i++) {
        const char *name = json_text(json_item(list, i));
        ok = name && !account_text_check_name(name);
        if (ok && !policy_list_has(buf_text(&names), name))
            buf_addf(&names, "%s%s", i ? "," : "", name);
    }

    account_text_set(account, detail, buf_text(&names));
    return ok;
}

static bool parse_details(struct account_text *account, const struct json *json)
{
    for (enum account_detail i = 0; i < DETAIL_COUNT; i++) {
        const struct json *value =
            i == DETAIL_OVERRIDES ? NULL : json_member(json, account_detail_names[i]);
        account_text_set(account, i, json_text(value));
        if (!value)
            continue;

        if (is_list(i)) {
            if (!parse_names(account, i, value))
                return false;
        } else if (!json_text(value)) {
            return false;
        }
    }

    /* Undo what account_text_mark_permissions() does to RIGHT_POLICY. */
    if (account_details_replace_permissions(account->details) &&
        strcmp(buf_text(&account->prefixes), " " DETAILS_PREFIX) == 0) {
        account->permissions = RIGHT_POLICY;
        buf_truncate(&account->prefixes, 0);
    }
    return true;
}

const char *account_text_parse_json(struct account_text *account, const struct json *json)
{
    const char *expires = string_member(json, "expires");
    const char *secret = string_member(json, "secret_key");

    if (!parse_permissions(account, json_member(json, "permissions")))
        return "'permissions' must be a list of download, read, write, admin, keys, metrics or "
               "ciphertext";
    if (!parse_prefixes(account, json_member(json, "prefixes")))
        return "'prefixes' must be a list of percent-encoded prefixes, such as /bucket/folder/";
    if (!parse_details(account, json))
        return "'policies' must be a list of at most 32 names, and so must 'groups'; 'document' "
               "and the other details must be strings";

    if (strcmp(expires, "never") == 0)
        account->expires_ms = EXPIRES_NEVER;
    else if (json_member(json, "expires") && !credentials_parse_time(expires, &account->expires_ms))
        return "'expires' must be 'never', a date, or a time such as 2030-01-31T12:00:00Z";

    if (json_member(json, "secret_key") && account_text_check_secret(secret))
        return "'secret_key' " SECRET_KEY_RULE;
    buf_adds(&account->secret, secret);
    return NULL;
}

/* --- Checks --- */

const char *account_text_check_secret(const char *secret)
{
    size_t len = strlen(secret);
    for (size_t i = 0; i < len; i++)
        if (secret[i] != ' ' && ((unsigned char)secret[i] < ' ' || text_space(secret + i)))
            return "it must contain only the secret key, which cannot have line breaks, tabs or "
                   "special spaces";

    if (!len || len > SECRET_LENGTH_MAX || strcmp(secret, "-") == 0)
        return "it must contain a secret key of at most 256 bytes";
    if (*secret == ' ' || secret[len - 1] == ' ') /* The console's sign-in would drop that space. */
        return "the secret key cannot start or end with a space";
    if (credentials_is_encoded_secret(secret))
        return "give the secret key itself, and not its form in the credentials file";
    if (strchr("\"'", *secret) && secret[len - 1] == *secret)
        return "write the secret key without quotes";
    return NULL;
}
