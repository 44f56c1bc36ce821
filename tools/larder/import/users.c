/*
 * Imports policies, then groups, then users, then service accounts. Nobody gains a right, because:
 *
 * 1. Nothing that the store's access keys use is changed. Each entry is created complete, by one
 *    request. The exceptions, end_memberships() and move_into_groups(), add no right.
 * 2. An entry refers only to policies, groups and parents that this run has created or found
 *    identical. The exception is MinIO's root user, who had every right.
 * 3. An account gets all of its policies or no rights, since any of them may contain a Deny.
 * 4. A request that gets no verdict ends the run, so that a repeated run decides in the same way.
 * 5. A policy's name gets the meaning that it had on MinIO, or denies everything, because a token
 *    of single sign-on may name it. If the store already uses the name, nothing is imported.
 * 6. A name that was removed from the store is not created again, not even as a placeholder.
 */
#include "tools/larder/import/users.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/accounts/account_text.h"
#include "common/access/accounts/credentials.h"
#include "common/access/accounts/rename_warning.h"
#include "common/access/web_session.h"
#include "common/base/buf.h"
#include "common/base/hashes/crc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/protocol/groups.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/import/users_canonical.h"
#include "tools/larder/import/users_export.h"
#include "tools/larder/import/users_forecast.h"
#include "tools/larder/import/users_grants.h"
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
    /* The run is incomplete if an entry was not fully carried over, and stops at a request without
     * a verdict. `has_conflict` is set by report_conflict(). */
    bool is_dry_run, is_incomplete, has_stopped, has_conflict;
    bool adds_missing, follows_unrecorded; /* See struct users_options. */
    bool tests_addresses;                  /* A policy has the condition key aws:SourceIp. */
    bool is_measuring;                     /* This is a silent dry run. */
    size_t added_bytes;                    /* What the new entries take in the store. */
    struct users_export file;
    struct json *store; /* The store's accounts and policies before the run. */
    struct group_list stored_groups;
    /* JSON objects that map the names of the imported entries to their names in the store. */
    struct json *policies, *groups, *users;
};

/* The import of one part of the file. */
struct step {
    struct run *run;
    const char *kind;
    /* Returns whether the store has the entry now. If not, it appends the reason to `why`,
     * unless that is no error. */
    bool (*import)(struct step *step, const struct json *entry);
    uint64_t added, present, skipped;
    struct buf names; /* The text of run.policies, run.groups or run.users. */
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

/* Sends a request, and returns whether it succeeded. If the master refuses it, the reason is
 * appended to `why`. Any other failure stops the run. */
static bool send_request(struct step *step, const char *query, const struct buf *body,
                         struct buf *why)
{
    struct run *run = step->run;
    struct accounts_call call = {
        .query = query, .body = body, .is_repeatable = true, .retries = true};
    SCOPED_BUF failure = {};
    SCOPED_JSON *response = run->has_stopped ? NULL : accounts_call(run->client, &call, &failure);

    int status = call.was_unavailable ? 0 : client_status(run->client);
    bool ok = response != NULL;
    bool is_refused = !ok && (status == 400 || status == 412);
    bool has_reason = false;
    if (is_refused)
        has_reason = client_reason(run->client, why);
    if (!ok && !has_reason)
        stop(run, buf_text(&failure));

    if (json_member(response, "ignored") && !builtin_policy(step->name))
        NOTE(step->run, say, "The %s '%s' names actions that grant nothing in larder: %s\n",
             step->kind, step->name, string_member(response, "ignored"));
    return ok;
}

/* Closes, sends and frees `body`. */
static bool post(struct step *step, struct buf *body, struct buf *why)
{
    json_close_object(body);
    bool ok = send_request(step, NULL, body, why);
    buf_free(body);
    return ok;
}

static void put_document(struct buf *body, const char *document)
{
    json_put_text(body, "document", document);
    json_put_text(body, "dialect", DIALECT_MINIO);
}

/*
 * Asks the master whether it can enforce the policy, even in a dry run. It also notes in the run
 * whether the policy tests aws:SourceIp.
 */
static bool is_enforceable(struct step *step, const struct buf *document, struct buf *why)
{
    struct buf body = {};
    json_begin(&body);
    json_put_text(&body, "action", "check");
    put_document(&body, buf_text(document));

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

/* Sends the request that begin_addition() began, unless this is a dry run, and counts the account.
 * `exists` says that the store has it already. Frees `body`. */
static bool finish_addition(struct step *step, struct buf *body, bool exists)
{
    if (step->run->is_measuring && !exists) {
        json_close_object(body);
        step->run->added_bytes += users_size_of_request(body);
    }

    bool ok = true;
    if (!step->run->is_dry_run)
        ok = post(step, body, &step->why);
    if (exists)
        step->present += ok;
    else
        step->added += ok;
    buf_free(body);
    return ok;
}

static bool refuse(struct step *step, const char *why)
{
    buf_adds(&step->why, why);
    return false;
}

/* Returns whether a stored policy has MinIO's dialect, and the same content as `document`. */
static bool has_document(const struct json *stored, const char *document)
{
    return strcmp(string_member(stored, "dialect"), DIALECT_MINIO) == 0 &&
           users_canonical_equal(string_member(stored, "document"), document);
}

/* --- Removed names --- */

/* The two functions below take a name, and the prefix of its kind: POLICY_ENTRY, GROUP_ENTRY, or ""
 * for an access key. The store must lack that name. */

static bool is_known_as_removed(const struct run *run, const char *prefix, const char *name)
{
    char entry[GROUP_ENTRY_SIZE];
    (void)snprintf(entry, sizeof entry, "%s%s", prefix, name);
    return json_has_text(json_member(run->store, "removed"), entry);
}

static bool may_have_been_removed(const struct run *run, const char *prefix, const char *name)
{
    if (account_text_check_name(name))
        return false;

    bool is_unsure =
        run->follows_unrecorded || !json_bool(json_member(run->store, "knows_all_removals"), false);
    return is_known_as_removed(run, prefix, name) || (is_unsure && !run->adds_missing);
}

/* Returns whether the current entry, which the store lacks, may be created. `command` is the one
 * that creates such an entry by hand. */
static bool check_not_removed(struct step *step, const char *prefix, const char *command)
{
    const char *name = buf_text(&step->stored_name);
    if (!may_have_been_removed(step->run, prefix, name))
        return true;

    if (is_known_as_removed(step->run, prefix, name))
        buf_addf(&step->why,
                 "it was removed from larder. If it is needed again, create it with '%s'. "
                 "Otherwise, remove it from MinIO too",
                 command);
    else
        buf_adds(&step->why, "it may have been removed from larder, which cannot list all of its "
                             "removals. To create every such name, add --add-missing-users");
    return false;
}

/* --- Policies --- */

static bool is_custom(const struct json *stored)
{
    return stored && !json_bool(json_member(stored, "builtin"), false);
}

/* Returns the member `name` of the first entry in `list` that has the policy, or NULL. */
static const char *find_holder(const struct json *list, const char *name, const char *policy)
{
    for (size_t i = 0; i < json_count(list); i++)
        if (json_has_text(json_member(json_item(list, i), "policies"), policy))
            return string_member(json_item(list, i), name);
    return NULL;
}

/* Reports a policy whose name has another meaning in the store, if the store relies on that. */
static void report_conflict(void *arg, const char *original, const struct json *policy)
{
    struct run *run = arg;
    char alias[POLICY_ALIAS_SIZE];
    SCOPED_BUF document = {}, why = {};
    const char *name = web_session_policy_name(original, alias);
    const char *group = find_holder(json_member(run->store, "groups"), "group", name);
    const char *holder =
        group ? group : find_holder(json_member(run->store, "accounts"), "access_key", name);
    const struct json *stored = accounts_find_policy(run->store, name);
    bool has_subject = json_bool(json_member(stored, "has_subject"), false);

    json_add_value(&document, policy);
    if (has_document(stored, buf_text(&document)))
        return;
    bool is_replaceable = is_custom(stored) ? has_document(stored, PLACEHOLDER) : !has_subject;
    if (!holder && is_replaceable)
        return;

    if (holder)
        buf_addf(&why, ", and the %s '%s' uses it", group ? "group" : "access key", holder);
    else if (has_subject)
        buf_adds(&why, ", and --oidc-subject grants it");
    buf_addf(&why,
             ". Store MinIO's version with 'larder key policy set %s FILE --meaning minio'. If you "
             "still need larder's version, first copy it to another name",
             name);
    output_error("the policy '%s' is different in larder%s", name, buf_text(&why));
    run->has_conflict = true;
}

static bool may_deny(const char *document)
{
    return strcasestr(document, "\"Deny\"");
}

/* Returns whether a token gets more while the store lacks this policy, because the policy has a
 * Deny, or replaces a built-in one. */
static bool restricts(const char *name, const char *document)
{
    return builtin_policy(name) || may_deny(document);
}

/* Stores a policy under step->stored_name. */
static void put_policy(struct step *step, const char *document, bool replaces)
{
    struct run *run = step->run;
    SCOPED_BUF body = {}, why = {};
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
    SCOPED_BUF document = {};

    json_add_value(&document, policy);
    buf_adds(&step.stored_name, name);
    bool is_missing = !is_custom(stored) && !has_document(stored, buf_text(&document));
    if (is_missing && restricts(name, buf_text(&document)) &&
        !may_have_been_removed(step.run, POLICY_ENTRY, name))
        put_policy(&step, PLACEHOLDER, false);
    buf_free(&step.stored_name);
}

/* Release 1.4.0 gave a policy whose name was taken a name with a checksum. If the store has that
 * copy, its users keep it, so that they still count as identical. */
static void prefer_earlier_copy(struct step *step, const struct json *policy, const char *document)
{
    SCOPED_BUF form = {}, name = {};
    buf_adds(&form, step->name);
    users_canonical_add(&form, policy);
    buf_addf(&name, "%.100s-%08x", account_text_check_name(step->name) ? "policy" : step->name,
             (unsigned)crc32c_update(0, buf_text(&form), form.len));
    if (!has_document(accounts_find_policy(step->run->store, buf_text(&name)), document))
        return;

    buf_clear(&step->stored_name);
    buf_adds(&step->stored_name, buf_text(&name));
}

/* Imports one policy. After report_conflict(), a stored policy is identical, built in, or a
 * placeholder. If the policy restricts(), reserve_name() has stored a placeholder, which is then
 * replaced. */
static bool import_policy(struct step *step, const struct json *policy)
{
    char alias[POLICY_ALIAS_SIZE];
    SCOPED_BUF text = {};
    json_add_value(&text, policy);
    const char *name = web_session_policy_name(step->name, alias), *document = buf_text(&text);
    const struct json *stored = accounts_find_policy(step->run->store, name);
    bool is_present = has_document(stored, document);

    buf_clear(&step->stored_name);
    buf_adds(&step->stored_name, name);
    bool is_missing = !is_present && !is_custom(stored);
    if (is_missing &&
        !check_not_removed(step, POLICY_ENTRY, "larder key policy set NAME FILE --meaning minio"))
        return false;

    if (name == alias)
        NOTE(step->run, say,
             "The policy '%s' is named '%s' in larder, which does not allow its name. "
             "--oidc-policies "
             "must allow the new name, and a token may then use either.\n",
             step->name, name);

    if (!is_enforceable(step, &text, &step->why)) {
        if (is_missing)
            put_policy(step, PLACEHOLDER, restricts(name, document));
        buf_adds(&step->why, ". In larder, this name denies everything");
        return false;
    }

    if (is_missing && stored)
        NOTE(step->run, say, "MinIO's policy '%s' replaces larder's built-in policy.\n", name);
    if (!is_present)
        put_policy(step, document, stored || restricts(name, document));

    const char *warning = rename_warning(document);
    if (warning)
        NOTE(step->run, say, "WARNING for the policy '%s': %s\n", name, warning);

    if (is_present)
        step->present++;
    else
        step->added++;
    prefer_earlier_copy(step, policy, document);
    return !step->run->has_stopped;
}

/* --- Groups --- */

static bool change_group(struct step *step, const struct group_change *change, struct buf *why)
{
    SCOPED_BUF body = {};
    group_change_write(&body, change);
    if (step->run->is_measuring && change->action == GROUP_ADD)
        step->run->added_bytes += users_size_of_request(&body);
    if (step->run->is_dry_run)
        return true;
    return send_request(step, GROUP_QUERY, &body, why);
}

/* Creates a group without members, and returns whether it did. It is no error if the store cannot
 * have the group, because the members then get its policies. If `why` already has a reason against
 * the group, that is only reported. */
static bool add_group(struct step *step, const char *status, struct name_set *policies,
                      struct buf *why)
{
    const struct group_change change = {.action = GROUP_ADD,
                                        .name = step->name,
                                        .status = status,
                                        .has_policies = true,
                                        .policies = {policies->names, policies->count}};

    if (why->len) {
        NOTE(step->run, say, "The group '%s' is not imported: %s.\n", step->name, why->data);
        return false;
    }

    const char *fault = account_text_check_name(step->name);
    bool ok = false;
    if (!fault)
        ok = change_group(step, &change, why);
    if (!ok && !step->run->has_stopped)
        NOTE(step->run, say,
             "The group '%s' is not imported, so each member gets its policies instead: %s.\n",
             step->name, fault ? fault : buf_text(why));
    step->added += ok;
    return ok;
}

static bool import_group(struct step *step, const struct json *entry)
{
    struct run *run = step->run;
    SCOPED_BUF why = {};
    struct name_set policies = grants_of_group(&run->file, step->name, run->policies, &why);
    const struct group *stored = group_list_find(&run->stored_groups, step->name);
    bool is_disabled = strcmp(string_member(entry, "status"), "enabled") != 0;
    const char *status = is_disabled ? STATUS_DISABLED : STATUS_ENABLED;

    if (!stored && !check_not_removed(step, GROUP_ENTRY, "larder key group add"))
        return false;
    if (!stored)
        return add_group(step, status, &policies, &why);
    if (!why.len && stored->is_disabled == is_disabled &&
        name_set_equals(&policies, stored->policies.names, stored->policies.count)) {
        step->present++;
        return true;
    }

    if (!why.len) {
        buf_adds(&why, "its policies are ");
        name_set_describe(&why, &policies);
    }
    buf_addf(&step->why,
             "larder's group of this name is different, and was left as it is. MinIO's group is "
             "%s, and %s. If you want to change larder's group, use 'larder key group'",
             status, buf_text(&why));
    return false;
}

/* Returns whether leaving the group can only take permissions away. */
static bool only_allows(const struct run *run, const struct group *group)
{
    for (size_t i = 0; i < group->policies.count; i++) {
        const struct json *policy = accounts_find_policy(run->store, group->policies.names[i]);
        if (!policy || may_deny(string_member(policy, "document")))
            return false;
    }
    return !group->is_disabled;
}

/* Moves to `leaving` the imported groups that the current user is not in on MinIO, and returns its
 * other groups. A group that restricts the user stays, since it may have been joined in larder. */
static struct name_set split_groups(const struct step *step, const struct name_set *groups,
                                    struct name_set *leaving)
{
    const struct run *run = step->run;
    struct name_set kept = {};
    for (size_t i = 0; i < groups->count; i++) {
        const char *name = groups->names[i];
        const struct group *group = group_list_find(&run->stored_groups, name);
        bool leaves = group && json_member(run->groups, name) &&
                      !users_export_is_member(&run->file, step->name, name) &&
                      only_allows(run, group);
        name_set_add(leaves ? leaving : &kept, name);
    }
    return kept;
}

/* Removes the current user from these groups. The user must equal MinIO's in everything else. All
 * its other policies are then in MinIO's dialect too, so it keeps that dialect's stricter
 * checks. */
static bool end_memberships(struct step *step, const struct name_set *leaving)
{
    for (size_t i = 0; i < leaving->count; i++) {
        const struct group_change change = {
            .action = GROUP_UPDATE, .name = leaving->names[i], .remove_members = {&step->name, 1}};
        if (!change_group(step, &change, &step->why)) {
            step->present--;
            return false;
        }
        NOTE(step->run, say,
             "The user '%s' leaves the group '%s', because it is not a member on MinIO.\n",
             step->name, change.name);
    }
    return true;
}

/* Appends a reason to refuse the current user if it is in a group that the store has changed or
 * removed. The user would otherwise get that group's policies as its own. */
static void check_group(void *arg, const char *name, const struct json *)
{
    struct step *step = arg;
    const struct run *run = step->run;
    if (step->why.len || json_member(run->groups, name) ||
        !users_export_is_member(&run->file, step->name, name))
        return;

    if (group_list_find(&run->stored_groups, name))
        buf_addf(&step->why, "its group '%s' is different in larder", name);
    else if (may_have_been_removed(run, GROUP_ENTRY, name))
        buf_addf(&step->why, "its group '%s' was not imported", name);
}

static bool check_groups(struct step *step)
{
    json_each(step->run->file.parts[EXPORT_GROUPS], check_group, step);
    return !step->why.len;
}

/* Returns whether the current user has its groups' policies as its own. Release 1.4.0 imported
 * members in that way. */
static bool has_copies(const struct step *step, const struct grants *stored)
{
    SCOPED_BUF why = {};
    struct grants copies =
        grants_of_user(&step->run->file, step->name, step->run->policies, NULL, &why);
    return !why.len && grants_equal(stored, &copies);
}

/* Returns whether this run has created all of the groups. A user may have been taken out of an
 * older group on purpose. */
static bool are_new(const struct run *run, const struct name_set *groups)
{
    for (size_t i = 0; i < groups->count; i++)
        if (group_list_find(&run->stored_groups, groups->names[i]))
            return false;
    return true;
}

/* Replaces the copies with memberships. Otherwise, a change of a group would miss this user. */
static bool move_into_groups(struct step *step, const struct grants *wanted)
{
    SCOPED_BUF body = {};
    json_begin(&body);
    json_put_text(&body, "action", "update");
    json_put_text(&body, "access_key", step->name);
    grants_put(&body, wanted);

    bool ok = true;
    if (!step->run->is_dry_run)
        ok = post(step, &body, &step->why);
    if (ok)
        NOTE(step->run, say, "The user '%s' joins its groups, and keeps the same permissions.\n",
             step->name);
    step->present -= !ok;
    return ok;
}

/* --- Accounts --- */

static const struct json *find_account(const struct run *run, const char *name)
{
    return json_find(json_member(run->store, "accounts"), "access_key", name);
}

/* Returns whether larder may get this account. One that was removed from it would work again with
 * its old secret key. */
static bool check_credentials(struct step *step, const struct json *entry)
{
    if (!find_account(step->run, step->name) && !check_not_removed(step, "", "larder key add"))
        return false;

    const char *fault = account_text_check_name(step->name);
    if (strcmp(step->name, ANONYMOUS) == 0)
        fault = "larder reserves this name for requests without a signature";
    if (!fault && account_text_check_secret(string_member(entry, "secretKey")))
        fault = "a secret key " SECRET_KEY_RULE;
    if (fault)
        buf_addf(&step->why, "%s. Create a new access key with 'larder key add'", fault);
    return !fault;
}

/* Adds the secret key and the status to `body`, sends it, and frees it. `stored` is the store's
 * account of that name, or NULL, and `has_same_rights` says whether its rights equal MinIO's. Only
 * the master can compare the secret keys, so a dry run does not. */
static bool store_account(struct step *step, const struct json *entry, struct buf *body,
                          const struct json *stored, bool has_same_rights)
{
    const char *status = string_member(entry, "status");
    bool is_enabled = strcmp(status, "enabled") == 0 || strcmp(status, "on") == 0;
    json_put_text(body, "secret_key", string_member(entry, "secretKey"));
    json_put_text(body, "status", is_enabled ? STATUS_ENABLED : STATUS_DISABLED);

    /* The master lists a status only for an account that is disabled. */
    const char *difference = NULL, *option = "--import-secret -";
    if (stored && is_enabled != !json_member(stored, "status")) {
        difference = is_enabled ? "is disabled" : "is still enabled";
        option = is_enabled ? "--status " STATUS_ENABLED : "--status " STATUS_DISABLED;
    } else if (stored && !has_same_rights) {
        difference = "has different rights";
        option = "--policy LIST";
    }

    bool ok = false;
    if (!difference)
        ok = finish_addition(step, body, stored != NULL);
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

static void advise(struct buf *why, const struct grants *wanted, const struct grants *old)
{
    buf_adds(why, ". Its policies on MinIO are ");
    name_set_describe(why, &wanted->policies);
    if (wanted->groups.count || old->groups.count) {
        buf_adds(why, ". For its groups, add --group ");
        name_set_describe(why, &wanted->groups);
    }
}

static void note_limits(const struct step *step, const struct grants *wanted)
{
    SCOPED_BUF all = {};
    if (!users_export_policies(&step->run->file, step->name, NULL, &all) &&
        policy_list_has(buf_text(&all), "consoleAdmin"))
        NOTE(step->run, say,
             "The user '%s' has consoleAdmin, which allows only S3 requests in larder.\n",
             step->name);
    if (wanted->groups.has_overflowed)
        NOTE(step->run, say,
             "The user '%s' is in more than %d groups, so it joins none, and gets their policies "
             "instead.\n",
             step->name, GROUPS_JOINED_MAX);
}

static bool import_user(struct step *step, const struct json *user)
{
    struct run *run = step->run;
    if (!check_credentials(step, user))
        return false;

    const struct json *stored = find_account(run, step->name);
    struct grants old = grants_read(stored);
    struct grants wanted =
        grants_of_user(&run->file, step->name, run->policies, run->groups, &step->restriction);

    struct name_set leaving = {};
    struct grants kept = old;
    kept.groups = split_groups(step, &old.groups, &leaving);
    if (!check_groups(step))
        return false;

    /*
     * An existing user is the same if it has the wanted grants, or has copies that it can exchange
     * for memberships. It is then added again with its old grants, so that the master compares the
     * secret key.
     */
    bool is_user = json_member(stored, "policies");
    bool moves =
        is_user && wanted.groups.count && are_new(run, &wanted.groups) && has_copies(step, &kept);
    bool is_same = moves || (is_user && grants_equal(&kept, &wanted));

    struct buf body = {};
    begin_addition(&body, step->name);
    grants_put(&body, is_same ? &old : &wanted);
    bool ok = store_account(step, user, &body, stored, is_same);
    if (ok)
        ok = end_memberships(step, &leaving);
    if (ok && moves)
        ok = move_into_groups(step, &wanted);

    if (stored && !is_same)
        advise(&step->why, &wanted, &old);
    if (ok && !step->restriction.len)
        note_limits(step, &wanted);
    return ok;
}

static bool manages_keys(const struct json *stored)
{
    SCOPED_ACCOUNT_TEXT account = {};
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

    SCOPED_BUF text = {}, why = {};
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
    struct buf body = {};
    char expires[ISO_TIME_TEXT] = "";
    begin_addition(&body, step->name);
    json_put_text(&body, "parent", parent);
    json_put_text(&body, "name", string_member(entry, "name"));
    json_put_text(&body, "description", string_member(entry, "description"));
    if (account.expires_ms)
        json_put_text(&body, "expires", account_text_time(account.expires_ms, expires));

    bool has_same_policy = put_inline_policy(step, &body, account.policy, stored, has_new_parent);
    bool is_same = has_same_policy && strcmp(string_member(stored, "parent"), parent) == 0 &&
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

    bool has_failed = !ok && step->why.len;
    if (has_failed && !run->has_stopped)
        NOTE(run, output_error, "cannot import the %s '%s': %s", step->kind, name,
             buf_text(&step->why));
    else if (ok && step->restriction.len)
        NOTE(run, output_error,
             "the %s '%s' gets no rights: %s. If it needs any, use 'larder key add NAME --update "
             "--policy LIST'",
             step->kind, name, buf_text(&step->restriction));

    step->skipped += !ok;
    run->is_incomplete |= has_failed || step->restriction.len;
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
        stop(run, "the export has an invalid name");
    bool is_unused = part == EXPORT_GROUPS && !step.added && !step.present && !step.skipped;
    if (!run->has_stopped && !run->is_measuring && !is_unused)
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

struct policy_search {
    const char *stored_name;
    bool is_found;
};

static void match_policy(void *arg, const char *original, const struct json *)
{
    struct policy_search *search = arg;
    char alias[POLICY_ALIAS_SIZE];
    search->is_found |= !strcmp(web_session_policy_name(original, alias), search->stored_name);
}

/* Names the policies that the store has, but the file lacks. Even if no user has such a policy, a
 * token of single sign-on may name it. */
static void report_surplus_policies(const struct run *run)
{
    const struct json *policies = json_member(run->store, "policies");
    for (size_t i = 0; i < json_count(policies); i++) {
        const struct json *policy = json_item(policies, i);
        struct policy_search search = {string_member(policy, "policy"), false};
        json_each(run->file.parts[EXPORT_POLICIES], match_policy, &search);
        if (is_custom(policy) && !search.is_found)
            say("The policy '%s' is only in larder. If MinIO has removed it, use 'larder key "
                "policy remove'.\n",
                search.stored_name);
    }
}

/* Names the users, groups, service accounts and policies that the store has, but the file lacks. */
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

    for (size_t i = 0; i < run->stored_groups.count; i++)
        if (!json_member(run->file.parts[EXPORT_GROUPS], run->stored_groups.groups[i].name))
            say("The group '%s' is only in larder. If MinIO has removed it, use 'larder key group "
                "remove'.\n",
                run->stored_groups.groups[i].name);

    report_surplus_policies(run);
}

/* Reads the file, and the store's accounts, groups and policies. On failure, it appends the reason
 * to `why`. */
static bool read_inputs(struct run *run, const char *path, struct buf *why)
{
    if (!users_export_read(&run->file, path, why)) {
        buf_adds(why, ". Create the file with 'mc admin cluster iam export ALIAS'");
        return false;
    }

    struct accounts_call call = {.is_repeatable = true, .retries = true};
    run->store = accounts_call(run->client, &call, why);
    if (!run->store)
        return false;
    if (!json_is_list(json_member(run->store, "policies"))) {
        buf_adds(why, "the master's release does not support policies; upgrade all masters first");
        return false;
    }

    group_list_read(&run->stored_groups, run->store);
    return true;
}

static bool load(struct run *run, const char *path)
{
    SCOPED_BUF why = {};
    bool ok = read_inputs(run, path, &why);
    if (!ok)
        output_file_error("cannot import users from", path, buf_text(&why));
    return ok;
}

static void import_parts(struct run *run)
{
    run->policies = import_part(run, EXPORT_POLICIES, "Policies", "policy", import_policy);
    run->groups = import_part(run, EXPORT_GROUPS, "Groups", "group", import_group);
    run->users = import_part(run, EXPORT_USERS, "Users", "user", import_user);
    json_free(import_part(run, EXPORT_SERVICE_ACCOUNTS, "Service accounts", "service account",
                          import_service_account));
}

static void run_free(struct run *run)
{
    users_export_free(&run->file);
    wire_memory_free(&run->stored_groups.memory);
    json_free(run->store);
    json_free(run->groups);
    json_free(run->policies);
    json_free(run->users);
}

bool import_users_check(struct client *client, const struct users_options *options)
{
    struct run run = {.client = client,
                      .is_dry_run = true,
                      .is_measuring = true,
                      .adds_missing = options->adds_missing};
    bool ok = load(&run, options->path);
    if (ok)
        import_parts(&run);

    if (run.tests_addresses && !options->trusts_source_ip) {
        output_error("nothing was imported, because a user's policy depends on aws:SourceIp, and "
                     "behind a proxy larder may see the proxy's address for every client. Behind "
                     "a proxy that only forwards TCP connections, such a policy cannot work, so "
                     "remove it from the export. Otherwise, name any HTTP proxy in larder's "
                     "--trusted-proxy, and then add --trust-source-ip");
        ok = false;
    }

    ok = ok && !run.has_stopped;
    if (ok)
        ok = users_size_check(run.store, &run.file, run.added_bytes);
    run_free(&run);
    return ok;
}

bool import_users(struct client *client, const struct users_options *options,
                  const char *locked_buckets)
{
    struct run run = {.client = client,
                      .is_dry_run = options->is_dry_run,
                      .adds_missing = options->adds_missing,
                      .follows_unrecorded = options->follows_unrecorded};
    (void)fflush(stdout); /* In a log, an error must not split a line of the summary. */

    bool ok = load(&run, options->path);
    if (ok)
        json_each(run.file.parts[EXPORT_POLICIES], report_conflict, &run);
    if (run.has_conflict) {
        output_error("no users were imported, because a policy's name must keep the meaning that "
                     "it has on MinIO. Resolve the conflicts above, and run the command again");
        ok = false;
    }

    if (ok && !run.is_dry_run)
        json_each(run.file.parts[EXPORT_POLICIES], reserve_name, &run);

    if (ok) {
        /* These three parts attach policies to names. */
        for (size_t part = EXPORT_USER_POLICIES; part <= EXPORT_EXTERNAL_POLICIES; part++)
            json_each(run.file.parts[part], report_external, &run);
        import_parts(&run);
        report_surplus(&run);
        if (!run.has_stopped)
            users_report_refusals(&run.file, run.policies, locked_buckets);
    }

    run_free(&run);
    return ok && !run.is_incomplete && !run.has_stopped;
}
