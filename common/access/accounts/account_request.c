/* Parses, formats and applies the requests of account_request.h. */
#include "common/access/accounts/account_request.h"

#include <string.h>
#include <strings.h>

#include "common/access/accounts/account_links.h"
#include "common/access/accounts/account_overrides.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/link_entry.h"
#include "common/access/web_session.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"

#define ACTIONS "add|update|remove|check"
#define MEMBERS                                                                                    \
    "action|access_key|secret_key|permissions|prefixes|expires|rotate|force|"                      \
    "policy|policies|parent|status|name|description|dialect|document|groups"

/* Clears the flag at `arg` if the member is unknown. A mistyped member, such as "prefix", must not
 * give access to all keys. The second test refuses upper case, which text_choice() would accept. */
static void check_member(void *arg, const char *name, const struct json *)
{
    bool *all_known = arg;
    *all_known &= text_choice(MEMBERS, name, strlen(name)) >= 0 &&
                  !name[strspn(name, "abcdefghijklmnopqrstuvwxyz_")];
}

static const char *generate_secret(struct account_request *request)
{
    char random[IDENTITY_SIZE + 1];
    if (durable_new_identity(random))
        return "the kernel provides no random bytes";

    buf_adds(&request->wanted.secret, random);
    request->generated = true;
    return NULL;
}

static const char *parse_policy(struct account_request *request, const struct json *json)
{
    buf_addf(&request->name, POLICY_ENTRY "%s", string_member(json, "policy"));
    if (json_member(json, "access_key"))
        return "send either 'policy' or 'access_key'";
    return account_text_parse_json(&request->wanted, json);
}

static const char *parse_object(struct account_request *request, const struct json *json)
{
    const char *word = string_member(json, "action"), *name = string_member(json, "access_key");
    int action = text_choice(ACTIONS, word, strlen(word));
    bool all_known = true, anonymous = strcasecmp(name, ANONYMOUS) == 0;
    bool rotates = json_bool(json_member(json, "rotate"), false);
    json_each(json, check_member, &all_known);

    bool is_policy = action == ACCOUNT_CHECK || json_member(json, "policy");
    if (action < 0 || (!*name && !is_policy))
        return "send a JSON object with an 'action' (add, update or remove) and an 'access_key'";
    if (!all_known)
        return "the request has an unknown member; see larder-api(7)";

    request->action = (enum account_action)action;
    request->force = json_bool(json_member(json, "force"), false);
    if (is_policy)
        return parse_policy(request, json);

    buf_adds(&request->name, anonymous ? ANONYMOUS : name);
    const char *why = account_text_parse_json(&request->wanted, json);
    if (!why && action == ACCOUNT_ADD)
        why = account_text_check_name(name);
    if (why)
        return why;

    if (anonymous && (rotates || request->wanted.secret.len))
        return "the access key 'anonymous' has no secret key";
    if (anonymous && action == ACCOUNT_ADD && !request->wanted.prefixes.len &&
        request->wanted.permissions != RIGHT_METRICS)
        return "name what becomes public in 'prefixes'";

    bool needs_secret = (action == ACCOUNT_ADD || rotates) && !request->wanted.secret.len;
    if (needs_secret && !anonymous)
        return generate_secret(request);
    return NULL;
}

const char *account_request_parse(struct account_request *request, const struct buf *body)
{
    SCOPED_JSON *json = json_parse(buf_text(body), body->len, NULL);
    return parse_object(request, json);
}

void account_request_format(const struct account_request *request, struct buf *out)
{
    static const char *const actions[] = {"add", "update", "remove", "check"};
    const char *name = buf_text(&request->name), *policy = policy_entry_name(name);

    json_begin(out);
    json_put_text(out, "action", actions[request->action]);
    json_put_text(out, policy ? "policy" : "access_key", policy ? policy : name);
    if (request->wanted.secret.len)
        json_put_text(out, "secret_key", request->wanted.secret.data);
    account_text_add_json(out, &request->wanted);
    json_put_bool(out, "force", request->force);
    json_close_object(out);
}

void account_request_free(struct account_request *request)
{
    buf_free(&request->name);
    account_text_free(&request->wanted);
}

/* --- Applying --- */

static bool check_parent(const char *name, const struct account_table *table, struct buf *why)
{
    SCOPED_ACCOUNT_TEXT parent = {};
    bool ok = !policy_entry_name(name) && strcmp(name, ANONYMOUS) != 0 &&
              !account_request_find(table, name, &parent) && !parent.details[DETAIL_PARENT];
    if (!ok)
        buf_addf(why,
                 "the parent '%.200s' must be an existing access key, other than a service account "
                 "or 'anonymous'; see 'larder key list'",
                 name);
    return ok;
}

bool account_links_check(const struct account_request *request, const struct account_table *table,
                         const struct account_table *others, struct buf *why)
{
    char entry[GROUP_ENTRY_SIZE];
    const char *name = buf_text(&request->name), *policy = policy_entry_name(name);
    const char *parent = request->wanted.details[DETAIL_PARENT];
    const char *list = request->wanted.details[DETAIL_POLICIES];

    /* A policy cannot be created or removed while a user or group has its name. */
    if (policy && (request->action == ACCOUNT_REMOVE ||
                   (request->action == ACCOUNT_ADD && !account_table_line(table, name))))
        return account_links_check_unused(name, table, why) &&
               account_links_check_unused(name, others, why);

    if (list && !account_overrides_check(table, name, list, why))
        return false;
    while (policy_list_next(&list, entry))
        if (!account_links_check_policy(entry + strlen(POLICY_ENTRY), table, others, why))
            return false;

    for (list = request->wanted.details[DETAIL_GROUPS]; groups_next(&list, entry);) {
        if (account_table_line(table, entry) || account_table_line(others, entry))
            continue;
        buf_addf(why, NO_SUCH_GROUP, entry + strlen(GROUP_ENTRY));
        return false;
    }

    if (!parent)
        return true;
    return check_parent(parent, account_table_line(others, parent) ? others : table, why);
}

struct census {
    size_t accounts, admins, key_managers;
};

static void count_account(void *arg, const struct account_line *line)
{
    struct census *census = arg;
    census->accounts += !policy_entry_name(account_name(line->account));
    census->admins += account_may(line->account, RIGHT_ADMIN, "/", 1);
    census->key_managers += account_may(line->account, RIGHT_KEYS, "/", 1);
}

/* Adds the table's accounts to `census`. Returns false if a line is invalid. */
static bool count(struct census *census, const struct account_table *table, struct buf *why)
{
    SCOPED_BUF lines = {};
    account_table_add_lines(table, false, &lines);
    return credentials_scan_eager(&lines, "the access keys", count_account, census, why) == ST_OK;
}

/* Reads what a change starts from. The line of a policy has a secret key that nobody is told. */
static enum status read_old(const struct account_request *request, const char *present,
                            struct account_text *old, struct buf *why)
{
    char random[IDENTITY_SIZE + 1];
    bool is_policy = policy_entry_name(request->name.data);
    if (present && (is_policy || request->action == ACCOUNT_UPDATE))
        return account_request_read_line(old, present, why) ? ST_OK : ST_CORRUPT;

    if (is_policy && durable_new_identity(random))
        return ST_IO;
    buf_adds(&old->secret, is_policy ? random : "");
    return ST_OK;
}

/* Adds, changes or removes the entry. With `force`, adding the same account again succeeds, so that
 * a client can repeat its request. */
static enum status edit(const struct account_request *request, struct account_table *table,
                        struct buf *why)
{
    const char *name = request->name.data, *present = account_table_line(table, name);
    SCOPED_ACCOUNT_TEXT old = {};
    SCOPED_BUF line = {};

    enum status st = read_old(request, present, &old, why);
    const char *conflict = account_text_check_change(&request->wanted, &old);
    if (!st) {
        account_text_compose(&line, name, &request->wanted, &old);
        bool is_duplicate = request->action == ACCOUNT_ADD && present &&
                            !(request->force && account_overrides_match(present, line.data));
        st = is_duplicate ? ST_CONDITION : ST_OK;
    }

    if (st == ST_CONDITION && policy_entry_name(name))
        buf_addf(why, "the store already has the policy '%s'", policy_entry_name(name));
    else if (st == ST_CONDITION)
        buf_addf(why,
                 "the store already has the access key '%s'. To change it, use --update and give "
                 "all the prefixes that it should have; for a new secret key, use --rotate",
                 name);
    if (!st && conflict) {
        buf_adds(why, conflict);
        st = ST_CONDITION;
    }

    /*
     * A removed account takes its service accounts with it. A new account does not adopt those that
     * an earlier one of its name has left behind.
     */
    bool ends_children = !present || request->action == ACCOUNT_REMOVE;
    if (!st && ends_children && !account_links_remove_children(table, name))
        st = ST_CORRUPT;
    if (!st && !(present && request->action == ACCOUNT_ADD))
        account_table_set(table, name, request->action == ACCOUNT_REMOVE ? NULL : line.data);

    table->changed = true;
    table->follows_mirror = false;
    return st;
}

/* Checks the entry's new line, if it has one. */
static enum status check_line(const struct account_table *table, const char *name, struct buf *why)
{
    SCOPED_ACCOUNT_TEXT account = {};
    const char *line = account_table_line(table, name);
    return !line || account_request_read_line(&account, line, why) ? ST_OK : ST_BAD_REQUEST;
}

/* Returns NULL, or why the request is invalid. It need not stem from account_request_parse(), so
 * this checks again that its name and secret key cannot add words to a line. */
static const char *check_request(const struct account_request *request)
{
    const struct account_text *wanted = &request->wanted;
    const char *name = request->name.data, *policy = policy_entry_name(name);
    const char *document = wanted->details[DETAIL_DOCUMENT];
    bool adds_key = request->action == ACCOUNT_ADD && !policy;

    if (!strcmp(name, WEB_SECRET_ENTRY))
        return "that name is reserved for the sign-in secret; see 'larder key end-sessions'";
    if (group_entry_name(name))
        return "that name is reserved for a group; see 'larder key group list'";
    if (link_entry_name(name))
        return "that name is reserved for a lasting link; see 'larder share --list'";
    if (request->action == ACCOUNT_REMOVE)
        return NULL;
    if (request->action == ACCOUNT_CHECK)
        return "a check changes nothing";

    if (policy && (!document || !*document || wanted->secret.len || wanted->expires_ms))
        return "a policy must have a document, and cannot have a secret key or expire";
    bool has_secret = wanted->secret.len || (adds_key && strcmp(name, ANONYMOUS) != 0);
    if (has_secret && account_text_check_secret(buf_text(&wanted->secret)))
        return "a secret key " SECRET_KEY_RULE;

    if (policy)
        return account_text_check_name(policy);
    return adds_key ? account_text_check_name(name) : NULL;
}

enum status account_request_apply(const struct account_request *request,
                                  struct account_table *table, const struct account_table *others,
                                  struct buf *why)
{
    const char *name = request->name.data, *policy = policy_entry_name(name);
    const char *fault = check_request(request);
    struct census before = {}, after = {};
    if (fault) {
        buf_adds(why, fault);
        return ST_BAD_REQUEST;
    }

    if (account_table_line(others, name)) {
        buf_addf(why,
                 "the master's credentials file defines '%s'; change it there, with 'larder key "
                 "--file FILE'",
                 name);
        return ST_CONDITION;
    }
    if (policy && request->action == ACCOUNT_REMOVE && !account_table_line(table, name)) {
        buf_addf(why, "the policy '%s' %s; see 'larder key policy list'", policy,
                 builtin_policy(policy) ? "is built in, so it cannot be removed"
                                        : "does not exist");
        return ST_CONDITION;
    }
    if (!policy && request->action != ACCOUNT_ADD && !account_table_line(table, name)) {
        buf_addf(why, "the store has no access key '%s'; see 'larder key list'", name);
        return ST_CONDITION;
    }

    if (!account_links_check(request, table, others, why))
        return ST_CONDITION;

    /* A new access key cannot lock anyone out, so it needs no census. But any spelling of ANONYMOUS
     * means that account, so it may collide with another line. */
    bool is_new_key =
        !policy && !account_table_line(table, name) && strcasecmp(name, ANONYMOUS) != 0;
    if (!is_new_key && !count(&before, table, why))
        return ST_CORRUPT;

    enum status st = edit(request, table, why);
    if (!st)
        st = check_line(table, name, why);
    if (st || is_new_key)
        return st;
    if (!count(&after, table, why) || !count(&after, others, why))
        return ST_BAD_REQUEST;

    /* Refuse a change that would leave nobody to use or administer the store. */
    if (!after.accounts && policy)
        buf_adds(why, "the store has no access key yet. Add one with 'larder key add' before you "
                      "set policies");
    else if (!after.accounts)
        buf_addf(why,
                 "'%s' is the last access key. Add another one first, or replace its secret key "
                 "with 'larder key add %s --rotate'",
                 name, name);
    else if (before.admins && !after.admins && !request->force)
        buf_addf(why,
                 "'%s' is the last access key that can administer the store. Add another one first "
                 "with 'larder key add NAME --permissions keys', or use --force",
                 name);
    else if (before.key_managers && !after.key_managers && !request->force)
        buf_addf(why,
                 "'%s' is the last access key that can manage access keys. Add another one first "
                 "with 'larder key add NAME --permissions keys', or use --force",
                 name);
    else
        return ST_OK;
    return after.accounts ? ST_LAST_ADMIN : ST_CONDITION;
}
