/* Keeps the service accounts of lasting links in the table of accounts. A link's policy is the only
 * record of the object and the version that it shares. */
#include "master/accounts/links.h"

#include <string.h>

#include "common/access/accounts/account_space.h"
#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/link_entry.h"
#include "common/access/signature.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"

#define OBJECT_ARN  "arn:aws:s3:::"
#define VERSION_KEY "s3:versionid"

enum { LINK_NAME_MAX = 64, CHOSEN_NAME_LENGTH = 10 };

static bool is_link(const struct account_entry *entry)
{
    return entry->line && link_entry_name(entry->name);
}

/* --- The policy --- */

/* Appends a policy that allows only reading the object, or only this version of it. The characters
 * that would start a wildcard or a variable become escapes such as ${*}. */
static void write_policy(struct buf *out, const char *key, const char *version)
{
    SCOPED_BUF resource = {};
    buf_adds(&resource, OBJECT_ARN);
    for (const char *at = key + 1; *at; at++)
        if (strchr("$*?", *at))
            buf_addf(&resource, "${%c}", *at);
        else
            buf_addc(&resource, *at);

    json_begin(out);
    json_open_object(out, "Statement");
    json_put_text(out, "Effect", "Allow");
    json_put_text(out, "Action", *version ? "s3:GetObjectVersion" : "s3:GetObject");
    json_put_text(out, "Resource", buf_text(&resource));
    if (*version) {
        json_open_object(out, "Condition");
        json_open_object(out, "StringEquals");
        json_put_text(out, VERSION_KEY, version);
        json_close_object(out);
        json_close_object(out);
    }
    json_close_object(out);
    json_close_object(out);
}

/* Sets the link's key and version from a policy that write_policy() has made. Returns false if the
 * document is not JSON. */
static bool read_policy(const char *document, struct link *link, struct wire_memory *memory)
{
    SCOPED_JSON *policy = json_parse(document, strlen(document), NULL);
    const struct json *statement = json_member(policy, "Statement");
    const struct json *equals = json_member(json_member(statement, "Condition"), "StringEquals");
    const char *at = text_after_prefix(string_member(statement, "Resource"), OBJECT_ARN);

    SCOPED_BUF key = {};
    buf_addc(&key, '/');
    while (at && *at) {
        bool is_escape = *at == '$' && strnlen(at, strlen("${*}")) == strlen("${*}");
        key_encode(&key, is_escape ? at + strlen("${") : at, 1);
        at += is_escape ? strlen("${*}") : 1;
    }

    link->key = wire_copy(memory, buf_text(&key));
    link->version = wire_copy(memory, string_member(equals, VERSION_KEY));
    return policy != NULL;
}

/* --- Listing --- */

/* Fills in `link`. Returns false if its policy is invalid. */
static bool describe(struct link *link, const char *name, const struct account_text *account,
                     struct wire_memory *memory)
{
    const char *creator = account->details[DETAIL_PARENT];
    const char *document = account->details[DETAIL_DOCUMENT];
    *link = (struct link){.name = wire_copy(memory, name),
                          .creator = wire_copy(memory, creator ? creator : ""),
                          .expires_ms = account->expires_ms,
                          .target = ""};
    return read_policy(document ? document : "{}", link, memory);
}

static size_t count_links(const struct account_table *table)
{
    size_t count = 0;
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        count += is_link(entry);
    return count;
}

bool links_list(const struct account_table *table, struct link_list *list)
{
    list->links = wire_allocate(&list->memory, count_links(table) + 1, sizeof *list->links);
    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        SCOPED_ACCOUNT_TEXT account = {};
        if (!is_link(entry))
            continue;

        if (account_request_find(table, entry->name, &account))
            return false;
        struct link *link = &list->links[list->count++];
        if (!describe(link, link_entry_name(entry->name), &account, &list->memory))
            return false;
    }
    return true;
}

/* --- The creator --- */

static bool is_in_force(const struct account_text *account, uint64_t now_ms)
{
    return !account->details[DETAIL_STATUS] &&
           (!account->expires_ms || account->expires_ms > now_ms);
}

/* Reads an access key into a zeroed struct. Returns ST_NOT_FOUND unless it is in force. */
static enum status find_creator(const struct link_accounts *accounts, const char *name,
                                struct account_text *creator)
{
    bool is_hidden = account_table_line(accounts->others, name);
    enum status st =
        account_request_find(is_hidden ? accounts->others : accounts->table, name, creator);
    if (st)
        return st;
    return is_in_force(creator, accounts->now_ms) ? ST_OK : ST_NOT_FOUND;
}

static bool is_admin(const struct link_accounts *accounts, const char *name)
{
    SCOPED_ACCOUNT_TEXT account = {};
    if (find_creator(accounts, name, &account) || !strcmp(name, ANONYMOUS))
        return false;

    bool covers_all = !account.prefixes.len || !strcmp(account.prefixes.data, " /");
    return account.permissions & RIGHT_ADMIN && covers_all;
}

static const char *first_admin(const struct link_accounts *accounts,
                               const struct account_table *table)
{
    for (const struct account_entry *entry = table->first; entry; entry = entry->next)
        if (is_admin(accounts, entry->name))
            return entry->name;
    return NULL;
}

/* Returns the access key "admin", or else the first admin of the whole store, or NULL. `larder
 * share` signs other URLs with the same access key. */
static const char *find_admin(const struct link_accounts *accounts)
{
    if (is_admin(accounts, "admin"))
        return "admin";

    const char *in_file = first_admin(accounts, accounts->others);
    return in_file ? in_file : first_admin(accounts, accounts->table);
}

/* --- Removing --- */

/* Returns ST_OK if the link still works, ST_NOT_FOUND if it has ended, or ST_CORRUPT. */
static enum status check_link(const struct link_accounts *accounts, const char *entry)
{
    SCOPED_ACCOUNT_TEXT link = {};
    SCOPED_ACCOUNT_TEXT creator = {};
    enum status st = account_request_find(accounts->table, entry, &link);
    if (st)
        return st;
    if (!is_in_force(&link, accounts->now_ms) || !link.details[DETAIL_PARENT])
        return ST_NOT_FOUND;

    st = find_creator(accounts, link.details[DETAIL_PARENT], &creator);
    if (st)
        return st;
    bool is_rotated = !link_secret_matches(buf_text(&link.secret), buf_text(&creator.secret));
    return is_rotated ? ST_NOT_FOUND : ST_OK;
}

bool links_remove_ended(const struct link_accounts *accounts)
{
    struct account_table *table = accounts->table;
    bool was_changed = table->changed;

    for (const struct account_entry *entry = table->first; entry; entry = entry->next) {
        enum status st = is_link(entry) ? check_link(accounts, entry->name) : ST_OK;
        if (st == ST_NOT_FOUND)
            account_table_set(table, entry->name, NULL);
        else if (st)
            return false;
    }
    table->changed = was_changed;
    return true;
}

enum status links_revoke(struct account_table *table, const struct link_change *change,
                         struct buf *why)
{
    SCOPED_BUF entry = {};
    SCOPED_ACCOUNT_TEXT link = {};
    buf_addf(&entry, LINK_ENTRY "%s", change->name);

    enum status st = account_request_find(table, entry.data, &link);
    if (st == ST_CORRUPT)
        return st;
    if (st) {
        buf_addf(why, "the store has no link '%.100s'; see 'larder share --list'", change->name);
        return ST_CONDITION;
    }
    if (change->expires_ms && change->expires_ms != link.expires_ms) {
        buf_addf(why, "the name '%s' now belongs to a newer link; list the links again",
                 change->name);
        return ST_CONDITION;
    }

    account_table_set(table, entry.data, NULL);
    table->follows_mirror = false;
    return ST_OK;
}

/* --- Adding --- */

/* Decodes the key of a new link. Returns NULL, or what is wrong with the request. */
static const char *check_request(const struct link_change *change, char key[KEY_CAPACITY + 1])
{
    struct version_id version;
    if (*change->name &&
        (account_text_check_name(change->name) || strlen(change->name) > LINK_NAME_MAX))
        return "a link's name must have 1 to 64 printable ASCII characters, without spaces, "
               "quotes, '/', ':', ',' or '#'";
    if (!change->seconds || change->seconds > LINK_SECONDS_MAX)
        return "a link can last for 1 second to 10 years";
    if (*change->version && !version_id_parse(&version, change->version))
        return "the version ID is invalid";

    long len = key_decode(key, KEY_CAPACITY, change->path, strlen(change->path));
    key[len < 0 ? 0 : len] = 0;
    const char *slash = *key == '/' ? strchr(key + 1, '/') : NULL;
    if (len != (long)strlen(key) || !slash || !slash[1] || strpbrk(change->path, "?# "))
        return "the path must have the form /BUCKET/NAME, and must be percent-encoded";
    if (!text_is_utf8(key))
        return "the object's key is not UTF-8, which a lasting link needs; rename the object";
    return NULL;
}

/* Fills in the zeroed account of a new link, except for its policy. */
static enum status derive_account(const struct link_accounts *accounts, const char *creator_name,
                                  uint64_t seconds, struct account_text *link, struct buf *why)
{
    char time[ISO_TIME_TEXT];
    SCOPED_ACCOUNT_TEXT creator = {};
    if (!creator_name) {
        buf_adds(why, "a link belongs to an access key, but none has the admin permission. Add one "
                      "with 'larder key add NAME --permissions keys'");
        return ST_CONDITION;
    }
    if (find_creator(accounts, creator_name, &creator)) {
        buf_addf(why, "the access key '%s' has just been changed, or is not stored yet; try again",
                 creator_name);
        return ST_CONDITION;
    }

    link->expires_ms = (accounts->now_ms / 1000 + seconds) * 1000;
    if (creator.expires_ms && creator.expires_ms < link->expires_ms) {
        buf_addf(why,
                 "the link would end early, because the access key '%s' expires at %s. Choose a "
                 "shorter time, or another access key",
                 creator_name, account_text_time(creator.expires_ms, time));
        return ST_CONDITION;
    }

    if (!link_secret_add(&link->secret, buf_text(&creator.secret)))
        return ST_INTERNAL;
    account_text_set(link, DETAIL_PARENT, creator_name);
    return ST_OK;
}

static enum status store_link(struct account_table *table, const char *entry,
                              const struct account_text *link, struct buf *why)
{
    SCOPED_BUF line = {};
    account_text_compose(&line, entry, link, &(struct account_text){});

    if (account_table_line(table, entry)) {
        buf_addf(why, "the store already has a link '%s'. Choose another name, or revoke that link",
                 link_entry_name(entry));
        return ST_CONDITION;
    }
    if (count_links(table) >= LINKS_MAX ||
        account_space_of_links(table) + line.len > LINKS_BYTES_MAX) {
        buf_addf(why,
                 "the store has %zu lasting links, and no space for more. Revoke some; see 'larder "
                 "share --list'",
                 count_links(table));
        return ST_CONDITION;
    }

    account_table_set(table, entry, line.data);
    table->follows_mirror = false;
    return ST_OK;
}

/* Makes the new link the only item of `added`, and signs its URL. */
static enum status report_link(const char *entry, const struct account_text *link,
                               const struct link_change *change, struct link_list *added)
{
    SCOPED_BUF target = {};
    buf_adds(&target, change->path);
    if (*change->version)
        url_put_text(&target, "versionId", change->version);
    if (!signature_presign_link(&target, entry, buf_text(&link->secret), link->expires_ms))
        return ST_INTERNAL;

    added->links = wire_allocate(&added->memory, 1, sizeof *added->links);
    added->count = 1;
    if (!describe(added->links, link_entry_name(entry), link, &added->memory))
        return ST_INTERNAL;
    added->links[0].target = wire_copy(&added->memory, target.data);
    return ST_OK;
}

enum status links_add(const struct link_accounts *accounts, const struct link_change *change,
                      const char *creator, struct link_list *added, struct buf *why)
{
    char key[KEY_CAPACITY + 1], chosen_name[IDENTITY_SIZE + 1];
    const char *fault = check_request(change, key);
    if (fault) {
        buf_adds(why, fault);
        return ST_BAD_REQUEST;
    }

    SCOPED_ACCOUNT_TEXT link = {};
    enum status st = derive_account(accounts, creator ? creator : find_admin(accounts),
                                    change->seconds, &link, why);
    if (!st)
        st = durable_new_identity(chosen_name);
    if (st)
        return st;

    SCOPED_BUF entry = {}, policy = {};
    chosen_name[CHOSEN_NAME_LENGTH] = 0;
    buf_addf(&entry, LINK_ENTRY "%s", *change->name ? change->name : chosen_name);
    write_policy(&policy, key, change->version);

    account_text_set(&link, DETAIL_DOCUMENT, policy.data);
    st = store_link(accounts->table, entry.data, &link, why);
    if (st)
        return st;
    return report_link(entry.data, &link, change, added);
}
