/*
 * Imports policies, then users, then service accounts. Nobody gains a right, because:
 *
 * 1. Nothing that the store's access keys use is changed. Each entry is created complete, by one
 *    request.
 * 2. An entry refers only to policies and parents that this run has created or found identical.
 *    The exception is MinIO's root user, who had every right.
 * 3. An account gets all of its policies or no rights, since any of them may contain a Deny.
 * 4. A request that gets no verdict ends the run, so that a repeated run decides in the same way.
 * 5. A policy's name gets the meaning that it had on MinIO, or denies everything, because a token
 *    of single sign-on may name it. If the store already uses the name, nothing is imported.
 */
#include "tools/larder/import/users.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/account_text.h"
#include "common/access/credentials.h"
#include "common/access/web_session.h"
#include "common/base/buf.h"
#include "common/base/hashes/crc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/import/users_canonical.h"
#include "tools/larder/import/users_export.h"
#include "tools/larder/import/users_forecast.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/output.h"

#define DENY_ALL "{\"Statement\":{\"Effect\":\"Deny\",\"Action\":\"s3:*\",\"Resource\":\"*\"}}"
/* This stands in for a policy that has not been imported. A later run may replace it. */
#define PLACEHOLDER                                                                                \
    "{\"Statement\":{\"Sid\":\"NotImported\",\"Effect\":\"Deny\",\"Action\":\"s3:*\","             \
    "\"Resource\":\"*\"}}"

/* Prints a part of the report, unless the run only measures. */
#define NOTE(run, print, ...) ((run)->is_measuring ? (void)0 : print(__VA_ARGS__))

struct run {
    struct client *client;
    bool is_dry_run, is_incomplete, has_stopped, has_conflict;
    bool tests_addresses; /* A policy has the condition key aws:SourceIp. */
    bool is_measuring;    /* This is a silent dry run. */
    size_t added_bytes;   /* What the new entries take in the store. */
    struct users_export file;
    struct json *store; /* The store's accounts and policies before the run. */
    /* JSON objects that map the names of the imported entries to their names in the store. */
    struct json *policies, *users;
};

/* The import of one part of the file. */
struct step {
    struct run *run;
    const char *kind;
    /* Returns whether the store has the entry now. If not, it appends the reason to `why`. */
    bool (*import)(struct step *step, const struct json *entry);
    uint64_t added, present, skipped;
    struct buf names; /* The text of run.policies or run.users. */
    /* The current entry: */
    const char *name;
    struct buf stored_name, why;
    struct buf restriction; /* Why the account gets no rights. */
};

/* --- Requests --- */

static void stop(struct run *run, const char *why)
{
    if (!run->has_stopped)
        output_error("the import of users stopped: %s. Once that is fixed, run the command again",
                     why);
    run->has_stopped = true;
}

/* Closes, sends and frees `body`. If the master refuses it, the reason is appended to `why`. */
static bool post(struct step *step, struct buf *body, struct buf *why)
{
    struct run *run = step->run;
    struct accounts_call call = {.body = body, .is_repeatable = true, .retries = true};
    SCOPED_BUF failure = BUF_INIT;
    json_close_object(body);
    SCOPED_JSON *response = run->has_stopped ? NULL : accounts_call(run->client, &call, &failure);
    int status = call.was_unavailable ? 0 : client_status(run->client);
    bool ok = response != NULL;
    if (!ok && !((status == 400 || status == 412) && client_reason(run->client, why)))
        stop(run, buf_text(&failure));
    if (json_member(response, "ignored") && !builtin_policy(step->name))
        NOTE(step->run, say, "The %s '%s' names actions that grant nothing in larder: %s\n",
             step->kind, step->name, string_member(response, "ignored"));
    buf_free(body);
    return ok;
}

static void put_document(struct buf *body, const char *document)
{
    json_put_text(body, "document", document);
    json_put_text(body, "dialect", DIALECT_MINIO);
}

static bool is_enforceable(struct step *step, const struct buf *document, struct buf *why)
{
    struct buf body = BUF_INIT;
    json_begin(&body);
    json_put_text(&body, "action", "check");
    put_document(&body, buf_text(document));
    body.failed |= !buf_ok(document);
    step->run->tests_addresses |= strcasestr(buf_text(document), "\"aws:SourceIp\"") != NULL;
    return post(step, &body, why);
}

/* Begins a request that adds an account. With "force", the request also succeeds if an identical
 * account exists. */
static void begin_addition(struct buf *body, const char *name)
{
    json_begin(body);
    json_put_text(body, "action", "add");
    json_put_bool(body, "force", true);
    json_put_text(body, "access_key", name);
}

/* Frees `body`. */
static bool finish_addition(struct step *step, struct buf *body, bool exists)
{
    if (step->run->is_measuring && !exists) {
        json_close_object(body);
        step->run->added_bytes += users_size_of_request(body);
    }
    bool ok = step->run->is_dry_run || post(step, body, &step->why);
    *(exists ? &step->present : &step->added) += ok;
    buf_free(body);
    return ok;
}

static bool refuse(struct step *step, const char *why)
{
    buf_adds(&step->why, why);
    return false;
}

static bool has_document(const struct json *stored, const char *document)
{
    return strcmp(string_member(stored, "dialect"), DIALECT_MINIO) == 0 &&
           users_canonical_equal(string_member(stored, "document"), document);
}

/* --- Policies --- */

static bool is_custom(const struct json *stored)
{
    return stored && !json_bool(json_member(stored, "builtin"), false);
}

/* Returns the name of an access key that has the policy, or NULL. */
static const char *find_holder(const struct run *run, const char *policy)
{
    const struct json *accounts = json_member(run->store, "accounts");
    for (size_t i = 0; i < json_count(accounts); i++)
        if (json_has_text(json_member(json_item(accounts, i), "policies"), policy))
            return string_member(json_item(accounts, i), "access_key");
    return NULL;
}

/* Reports a policy whose name has another meaning in the store, if the store relies on that. */
static void report_conflict(void *arg, const char *original, const struct json *policy)
{
    struct run *run = arg;
    char alias[POLICY_ALIAS_SIZE];
    SCOPED_BUF document = BUF_INIT, why = BUF_INIT;
    const char *name = web_session_policy_name(original, alias), *holder = find_holder(run, name);
    const struct json *stored = accounts_find_policy(run->store, name);
    bool has_subject = json_bool(json_member(stored, "has_subject"), false);
    json_add_value(&document, policy);
    if (has_document(stored, buf_text(&document)) ||
        (!holder && (is_custom(stored) ? has_document(stored, PLACEHOLDER) : !has_subject)))
        return;
    if (holder)
        buf_addf(&why, ", and the access key '%s' uses it", holder);
    else if (has_subject)
        buf_adds(&why, ", and --oidc-subject grants it");
    buf_adds(&why, ". If MinIO's version is the right one, store it with 'mc admin policy create'. "
                   "Otherwise, give larder's version another name");
    output_error("the policy '%s' is different in larder%s", name, buf_text(&why));
    run->has_conflict = true;
}

/* Returns whether a token gets more while the store lacks this policy. */
static bool restricts(const char *name, const char *document)
{
    return builtin_policy(name) || strcasestr(document, "\"Deny\"");
}

/* Stores a policy under step->stored_name. */
static void put_policy(struct step *step, const char *document, bool replaces)
{
    struct run *run = step->run;
    SCOPED_BUF body = BUF_INIT, why = BUF_INIT;
    json_begin(&body);
    json_put_text(&body, "action", replaces ? "update" : "add");
    json_put_bool(&body, "force", true);
    json_put_text(&body, "policy", buf_text(&step->stored_name));
    put_document(&body, document);
    if (run->is_measuring) {
        json_close_object(&body);
        run->added_bytes += users_size_of_request(&body);
    } else if (!run->is_dry_run && !post(step, &body, &why)) {
        stop(run, buf_text(&why)); /* Someone else may just have taken the name. */
    }
}

/* Gives a restricting policy a placeholder before any policy is imported. A token then cannot get
 * an Allow without the Deny that belongs to it, even if the import is interrupted. */
static void reserve_name(void *arg, const char *original, const struct json *policy)
{
    char alias[POLICY_ALIAS_SIZE];
    const char *name = web_session_policy_name(original, alias);
    struct step step = {.run = arg, .kind = "policy", .name = original};
    const struct json *stored = accounts_find_policy(step.run->store, name);
    SCOPED_BUF document = BUF_INIT;
    json_add_value(&document, policy);
    buf_adds(&step.stored_name, name);
    if (!is_custom(stored) && !has_document(stored, buf_text(&document)) &&
        restricts(name, buf_text(&document)))
        put_policy(&step, PLACEHOLDER, false);
    buf_free(&step.stored_name);
}

/* Release 1.4.0 gave a policy whose name was taken a name with a checksum. If the store has that
 * copy, its users keep it, so that they still count as identical. */
static void prefer_earlier_copy(struct step *step, const struct json *policy, const char *document)
{
    SCOPED_BUF form = BUF_INIT, name = BUF_INIT;
    buf_adds(&form, step->name);
    users_canonical_add(&form, policy);
    buf_addf(&name, "%.100s-%08x", account_text_check_name(step->name) ? "policy" : step->name,
             (unsigned)crc32c_update(0, buf_text(&form), form.len));
    if (!has_document(accounts_find_policy(step->run->store, buf_text(&name)), document))
        return;
    buf_clear(&step->stored_name);
    buf_adds(&step->stored_name, buf_text(&name));
}

/* After report_conflict(), a stored policy is identical, built in, or a placeholder. */
static bool import_policy(struct step *step, const struct json *policy)
{
    char alias[POLICY_ALIAS_SIZE];
    SCOPED_BUF text = BUF_INIT;
    json_add_value(&text, policy);
    const char *name = web_session_policy_name(step->name, alias), *document = buf_text(&text);
    const struct json *stored = accounts_find_policy(step->run->store, name);
    bool is_present = has_document(stored, document);
    buf_clear(&step->stored_name);
    buf_adds(&step->stored_name, name);
    if (name == alias)
        NOTE(step->run, say,
             "The policy '%s' is named '%s' in larder, which does not allow its name. "
             "--oidc-policies "
             "must allow the new name, and a token may then use either.\n",
             step->name, name);
    if (!is_enforceable(step, &text, &step->why)) {
        if (!is_present && !is_custom(stored))
            put_policy(step, PLACEHOLDER, restricts(name, document));
        buf_adds(&step->why, ". In larder, this name denies everything");
        return false;
    }
    if (!is_present && stored && !is_custom(stored))
        NOTE(step->run, say, "MinIO's policy '%s' replaces larder's built-in policy.\n", name);
    if (!is_present)
        put_policy(step, document, stored || restricts(name, document));
    *(is_present ? &step->present : &step->added) += 1;
    prefer_earlier_copy(step, policy, document);
    return !step->run->has_stopped;
}

/* --- Accounts --- */

static const struct json *find_account(const struct run *run, const char *name)
{
    return json_find(json_member(run->store, "accounts"), "access_key", name);
}

static bool check_credentials(struct step *step, const struct json *entry)
{
    const char *fault = account_text_check_name(step->name);
    if (strcmp(step->name, ANONYMOUS) == 0)
        fault = "larder reserves this name for requests without a signature";
    if (!fault && account_text_check_secret(string_member(entry, "secretKey")))
        fault = "a secret key " SECRET_KEY_RULE;
    if (fault)
        buf_addf(&step->why, "%s. Create a new access key with 'larder key add'", fault);
    return !fault;
}

/* Adds what all accounts have to `body`, and frees it. `has_same_rights` refers to `stored`, which
 * may be NULL. Only the master can compare the secret keys, so a dry run does not. */
static bool store_account(struct step *step, const struct json *entry, struct buf *body,
                          const struct json *stored, bool has_same_rights)
{
    const char *status = string_member(entry, "status");
    bool is_enabled = strcmp(status, "enabled") == 0 || strcmp(status, "on") == 0;
    json_put_text(body, "secret_key", string_member(entry, "secretKey"));
    json_put_text(body, "status", is_enabled ? STATUS_ENABLED : STATUS_DISABLED);
    const char *difference = NULL, *option = "--import-secret -";
    if (stored && is_enabled != !json_member(stored, "status")) {
        difference = is_enabled ? "is disabled" : "is still enabled";
        option = is_enabled ? "--status " STATUS_ENABLED : "--status " STATUS_DISABLED;
    } else if (stored && !has_same_rights) {
        difference = "has different rights";
        option = "--policy LIST";
    }
    bool ok = !difference && finish_addition(step, body, stored != NULL);
    if (!ok && stored) {
        buf_clear(&step->why);
        buf_addf(&step->why,
                 "larder's access key of this name %s, and was left as it is. If you want to "
                 "change it, use 'larder key add NAME --update %s'",
                 difference ? difference : "has a different secret key or description", option);
    }
    buf_free(body);
    return ok;
}

/* Fills the empty `list` with a JSON array of the user's policies, by their names in the store. */
static void list_policies(struct step *step, struct buf *list)
{
    SCOPED_BUF names = BUF_INIT, seen = BUF_INIT;
    struct buf *restriction = &step->restriction;
    const char *group = users_export_policies(&step->run->file, step->name, &names);
    unsigned count = 0;
    if (group)
        buf_addf(restriction, "its group '%s' is disabled, so MinIO denies it everything", group);
    json_open_array(list, NULL);
    for (char *rest = names.data, *name; !restriction->len && (name = strsep(&rest, ","));) {
        const char *stored = string_member(step->run->policies, name);
        if (!*name || (*stored && policy_list_has(buf_text(&seen), stored)))
            continue;
        if (!*stored)
            buf_addf(restriction, "its policy '%s' was not imported", name);
        else if (++count > POLICIES_ATTACHED_MAX)
            buf_addf(restriction, "it has more than %d policies", POLICIES_ATTACHED_MAX);
        buf_addf(&seen, "%s,", stored);
        json_put_text(list, NULL, stored);
    }
    if (restriction->len)
        buf_truncate(list, 1);
    json_close_array(list);
    if (!buf_ok(&names) || !buf_ok(restriction) || !buf_ok(list))
        stop(step->run, status_text(ST_NO_MEMORY));
}

static bool import_user(struct step *step, const struct json *user)
{
    if (!check_credentials(step, user))
        return false;
    const struct json *stored = find_account(step->run, step->name);
    struct buf body = BUF_INIT, wanted = BUF_INIT, attached = BUF_INIT;
    list_policies(step, &wanted);
    json_add_value(&attached, json_member(stored, "policies"));
    bool is_same = users_canonical_equal(buf_text(&attached), buf_text(&wanted));
    begin_addition(&body, step->name);
    json_put_raw(&body, "policies", buf_text(is_same ? &attached : &wanted));
    bool ok = store_account(step, user, &body, stored, is_same);
    if (!ok && stored && !is_same)
        buf_addf(&step->why, ". Its policies on MinIO are %s",
                 strcmp(buf_text(&wanted), "[]") ? buf_text(&wanted) : "none");
    if (ok && strstr(buf_text(&wanted), "\"consoleAdmin\""))
        NOTE(step->run, say,
             "The user '%s' has consoleAdmin, which allows only S3 requests in larder.\n",
             step->name);
    buf_free(&wanted);
    buf_free(&attached);
    return ok;
}

static bool manages_keys(const struct json *stored)
{
    SCOPED_ACCOUNT_TEXT account = {0};
    return !account_text_parse_json(&account, stored) && account.permissions & RIGHT_KEYS;
}

/* Returns the access key that takes the place of MinIO's root user, or NULL if none is obvious. */
static const char *find_root(const struct run *run, const char *minio_root)
{
    if (manages_keys(find_account(run, minio_root)))
        return minio_root;
    if (manages_keys(find_account(run, access_key_name())))
        return access_key_name();
    const struct json *accounts = json_member(run->store, "accounts");
    const char *only = NULL;
    for (size_t i = 0; i < json_count(accounts); i++) {
        if (!manages_keys(json_item(accounts, i)))
            continue;
        if (only)
            return NULL;
        only = string_member(json_item(accounts, i), "access_key");
    }
    return only;
}

/* Returns the name in the store of a service account's parent, or NULL after appending the reason
 * to step->why. The file does not name the root user, and a parent that it lacks may have been
 * deleted. A missing parent therefore counts as the root user only if it is the source's access
 * key: that is the only permanent key that MinIO accepts but does not export. */
static const char *find_parent(struct step *step, const char *name)
{
    const struct run *run = step->run;
    const char *source_key = getenv("AWS_ACCESS_KEY_ID"), *parent = NULL, *fault;
    if (json_member(run->file.parts[EXPORT_USERS], name) ||
        json_member(run->file.parts[EXPORT_SERVICE_ACCOUNTS], name)) {
        parent = json_text(json_member(run->users, name));
        fault = "was not imported";
    } else if (source_key && *name && strcmp(source_key, name) == 0) {
        parent = find_root(run, name);
        fault = "is MinIO's root user. Run the import with the access key that should take its "
                "place, which needs the keys permission";
    } else {
        fault = "is not in the file. If that is MinIO's root user, put its key in "
                "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
    }
    if (!parent)
        buf_addf(&step->why, "its parent '%s' %s", name, fault);
    return parent;
}

/* Adds a service account's own policy, if it has one. Returns whether `stored` has the same. */
static bool put_inline_policy(struct step *step, struct buf *body, const struct json *policy,
                              const struct json *stored, bool has_new_parent)
{
    if (!policy)
        return !json_member(stored, "document");
    SCOPED_BUF text = BUF_INIT, why = BUF_INIT;
    json_add_value(&text, policy);
    bool ok = is_enforceable(step, &text, &why);
    if (!ok)
        buf_addf(&step->restriction, "its own policy was refused: %s", buf_text(&why));
    if (ok && has_new_parent && strcasestr(buf_text(&text), "aws:user")) {
        buf_adds(&step->restriction, "its policy depends on its parent's name, which changes");
        ok = false;
    }
    const char *document = ok ? buf_text(&text) : DENY_ALL;
    bool is_same = has_document(stored, document);
    put_document(body, is_same ? string_member(stored, "document") : document);
    return is_same;
}

static bool import_service_account(struct step *step, const struct json *entry)
{
    struct exported_service_account account;
    const char *fault = users_export_service_account(entry, &account);
    if (fault)
        return refuse(step, fault);
    const char *parent = find_parent(step, string_member(entry, "parent"));
    if (!parent || !check_credentials(step, entry))
        return false;
    const struct json *stored = find_account(step->run, step->name);
    bool has_new_parent = strcmp(parent, string_member(entry, "parent")) != 0;
    struct buf body = BUF_INIT;
    char expires[ISO_TIME_TEXT] = "";
    begin_addition(&body, step->name);
    json_put_text(&body, "parent", parent);
    json_put_text(&body, "name", string_member(entry, "name"));
    json_put_text(&body, "description", string_member(entry, "description"));
    if (account.expires_ms)
        json_put_text(&body, "expires", account_text_time(account.expires_ms, expires));
    bool is_same = put_inline_policy(step, &body, account.policy, stored, has_new_parent) &&
                   strcmp(string_member(stored, "parent"), parent) == 0 &&
                   strcmp(string_member(stored, "expires"), expires) == 0;
    bool ok = store_account(step, entry, &body, stored, is_same);
    if (ok && has_new_parent)
        NOTE(step->run, say,
             "The service account '%s' of MinIO's root user belongs to '%s' in larder, and works "
             "only as long as that access key does.\n",
             step->name, parent);
    return ok;
}

/* --- The run --- */

static void import_entry(void *arg, const char *name, const struct json *entry)
{
    struct step *step = arg;
    struct run *run = step->run;
    if (run->has_stopped)
        return;
    step->name = name;
    buf_adds(&step->stored_name, name);
    bool ok = step->import(step, entry);
    if (ok)
        json_put_text(&step->names, name, buf_text(&step->stored_name));
    if (!ok && !run->has_stopped)
        NOTE(run, output_error, "cannot import the %s '%s': %s", step->kind, name,
             buf_text(&step->why));
    else if (ok && step->restriction.len)
        NOTE(run, output_error,
             "the %s '%s' gets no rights: %s. If it needs any, change that in MinIO, "
             "remove the account from larder, and import a new export",
             step->kind, name, buf_text(&step->restriction));
    step->skipped += !ok;
    run->is_incomplete |= !ok || step->restriction.len;
    buf_free(&step->stored_name);
    buf_free(&step->why);
    buf_free(&step->restriction);
}

/* Returns the names of the imported entries, as in run.policies. */
static struct json *import_part(struct run *run, enum export_part part, const char *title,
                                const char *kind,
                                bool (*import)(struct step *step, const struct json *entry))
{
    struct step step = {.run = run, .kind = kind, .import = import};
    json_begin(&step.names);
    json_each(run->file.parts[part], import_entry, &step);
    json_close_object(&step.names);
    struct json *names = json_parse(buf_text(&step.names), step.names.len, NULL);
    buf_free(&step.names);
    if (!names)
        stop(run, status_text(ST_NO_MEMORY));
    if (!run->has_stopped && !run->is_measuring)
        say("%s: %" PRIu64 " %s, %" PRIu64 " already present, %" PRIu64 " not imported\n", title,
            step.added, run->is_dry_run ? "to add" : "added", step.present, step.skipped);
    return names;
}

static void report_external(void *arg, const char *name, const struct json *attached)
{
    struct run *run = arg;
    if (!*string_member(attached, "policy") || json_member(run->file.parts[EXPORT_USERS], name) ||
        json_member(run->file.parts[EXPORT_GROUPS], name))
        return;
    output_error("cannot import '%s': it has policies, but is not one of MinIO's own users or "
                 "groups. Accounts from LDAP and OpenID are not imported; for OpenID, see "
                 "larder-sso(7)",
                 name);
    run->is_incomplete = true;
}

/* Names the users and service accounts that the store has, but the file lacks. */
static void report_surplus(const struct run *run)
{
    const struct json *accounts = json_member(run->store, "accounts");
    for (size_t i = 0; i < json_count(accounts); i++) {
        const struct json *account = json_item(accounts, i);
        const char *name = string_member(account, "access_key");
        if ((json_member(account, "policies") || json_member(account, "parent")) &&
            !json_member(run->file.parts[EXPORT_USERS], name) &&
            !json_member(run->file.parts[EXPORT_SERVICE_ACCOUNTS], name))
            say("The access key '%s' is only in larder. If MinIO has removed it, use 'larder key "
                "remove'.\n",
                name);
    }
}

static bool load(struct run *run, const char *path)
{
    struct accounts_call call = {.is_repeatable = true, .retries = true};
    SCOPED_BUF why = BUF_INIT;
    bool ok = false;
    if (!users_export_read(&run->file, path, &why))
        buf_adds(&why, ". Create the file with 'mc admin cluster iam export ALIAS'");
    else if ((run->store = accounts_call(run->client, &call, &why)) &&
             !(ok = json_is_list(json_member(run->store, "policies"))))
        buf_adds(&why, "the master's release does not support policies; upgrade all masters first");
    if (!ok)
        output_file_error("cannot import users from", path, buf_text(&why));
    return ok;
}

static void import_parts(struct run *run)
{
    run->policies = import_part(run, EXPORT_POLICIES, "Policies", "policy", import_policy);
    run->users = import_part(run, EXPORT_USERS, "Users", "user", import_user);
    json_free(import_part(run, EXPORT_SERVICE_ACCOUNTS, "Service accounts", "service account",
                          import_service_account));
}

static void run_free(struct run *run)
{
    users_export_free(&run->file);
    json_free(run->store);
    json_free(run->policies);
    json_free(run->users);
}

bool import_users_check(struct client *client, const char *path, bool trusts_source_ip)
{
    struct run run = {.client = client, .is_dry_run = true, .is_measuring = true};
    bool ok = load(&run, path);
    if (ok)
        import_parts(&run);
    if (run.tests_addresses && !trusts_source_ip) {
        output_error("nothing was imported, because a user's policy depends on aws:SourceIp, and "
                     "behind a proxy larder may see the proxy's address for every client. Name any "
                     "proxy in larder's --trusted-proxy, and then add --trust-source-ip");
        ok = false;
    }
    ok = ok && !run.has_stopped && users_size_check(run.store, &run.file, run.added_bytes);
    run_free(&run);
    return ok;
}

bool import_users(struct client *client, const char *path, bool is_dry_run,
                  const char *locked_buckets)
{
    struct run run = {.client = client, .is_dry_run = is_dry_run};
    (void)fflush(stdout); /* In a log, an error must not split a line of the summary. */
    bool ok = load(&run, path);
    if (ok)
        json_each(run.file.parts[EXPORT_POLICIES], report_conflict, &run);
    if (run.has_conflict) {
        output_error("no users were imported, because a policy's name must keep the meaning that "
                     "it has on MinIO. Resolve the conflicts above, and run the command again");
        ok = false;
    }
    if (ok && !is_dry_run)
        json_each(run.file.parts[EXPORT_POLICIES], reserve_name, &run);
    if (ok) {
        for (size_t part = EXPORT_USER_POLICIES; part <= EXPORT_EXTERNAL_POLICIES; part++)
            json_each(run.file.parts[part], report_external, &run);
        import_parts(&run);
        report_surplus(&run);
        if (!run.has_stopped && !users_report_refusals(&run.file, run.policies, locked_buckets))
            stop(&run, status_text(ST_NO_MEMORY));
    }
    run_free(&run);
    return ok && !run.is_incomplete && !run.has_stopped;
}
