/*
 * What `larder import --users` asks a master to store. Nobody may gain a permission.
 *
 * A row describes MinIO's export file, and what the store has already. JSON is written with single
 * quotes. A service account is an access key that belongs to a user, its parent.
 *
 * A row's `requests` lists the expected requests, such as "add ann +p in g; add job of ann". "+p"
 * is a policy, "in g" a group, "of ann" a parent, and "without ann" a member to remove. A policy's
 * document is shown as its Sid in parentheses, or as "(nothing)" if it denies everything.
 *
 * The fake master refuses a request that contains "odd" as invalid, and one with "taken" because
 * the name exists. It is unavailable for a request that contains "down".
 */
#include <stdarg.h>

#include "tests/fuzz/users_export_checks.h"
#include "tests/unit/policy_fixture.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/import/users.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/output.h"

/* These are parts of the export file. The first three are policy documents. */
#define READING                     "{'Sid':'read'}"
#define DENYING                     "{'Sid':'deny','Effect':'Deny'}"
#define UNENFORCEABLE               "{'Sid':'odd'}"
#define SECRET                      "'secretKey':'a-secret-key'"
#define ANN                         "'ann':{" SECRET ",'status':'enabled'}"
#define POLICIES_OF(name, policies) "'" name "':{'policy':'" policies "'}"
#define GROUP(name, status, member)                                                                \
    "'" name "':{'status':'" status "','members':['x','" member "']}"
#define SERVICE_ACCOUNT(parent, policy)                                                            \
    "'job':{" SECRET ",'status':'on','groups':null,'parent':'" parent "','sessionPolicy':" policy  \
    "}"

/* These describe what the store has already. */
#define KEY(name, more) "{'access_key':'" name "'," more "}"
/* A manager is an access key that may manage other access keys. */
#define MANAGER(name)      KEY(name, "'permissions':['keys']")
#define OLD_ANN            KEY("ann", "'policies':[]")
#define OLD_READING        "'document':'{\\'Sid\\':\\'read\\'}'"
#define FROM_MINIO         "'dialect':'minio'," OLD_READING
#define POLICY(name, more) "{'policy':'" name "'," more "}"
#define PLACEHOLDER                                                                                \
    "'dialect':'minio','document':'{\\'Statement\\':{\\'Sid\\':\\'NotImported\\',\\'Effect\\':\\'" \
    "Deny\\',\\'Action\\':\\'s3:*\\',\\'Resource\\':\\'*\\'}}'"

struct row {
    const char *name;

    /* The parts of the export file. */
    const char *policies;
    const char *users;
    const char *groups;
    const char *service_accounts;
    const char *user_policies;
    const char *group_policies;
    const char *external_policies; /* The policies of identities from LDAP or the like. */

    /* What the store has already. */
    const char *old_keys;
    const char *old_policies;
    const char *old_groups; /* If this is NULL, the master's release has no groups. */

    /* The options. */
    bool is_dry_run;
    bool trusts_source_ip;

    /* The expected results. */
    const char *requests;
    const char *error; /* A part of the error, or NULL if the import succeeds. */
    const char *says;  /* A part of the standard output. */
};

static const struct row *current;
static struct buf changes; /* The requests that the master has accepted. */
static struct buf output;
static struct buf errors;
static int status; /* The status of the master's last response. */

PRINTF_LIKE(2, 0) static void add_message(struct buf *out, const char *format, va_list args)
{
    char text[1024];
    (void)vsnprintf(text, sizeof text, format, args);
    buf_adds(out, text);
}

PRINTF_LIKE(1, 2) FAKE(void, say, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    add_message(&output, format, args);
    va_end(args);
}

PRINTF_LIKE(1, 2) FAKE(void, output_error, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    add_message(&errors, format, args);
    va_end(args);
}

FAKE(void, output_file_error, const char *what UNUSED, const char *path UNUSED, const char *why)
{
    buf_adds(&errors, why);
}

FAKE(const char *, access_key_name, void)
{
    return "importer";
}

/* Packs the row's parts into an export file, and lets the real parser read it. */
FAKE(bool, users_export_read, struct users_export *file, const char *path UNUSED, struct buf *why)
{
    const char *const parts[] = {current->policies,         current->users,
                                 current->groups,           current->service_accounts,
                                 current->user_policies,    current->group_policies,
                                 current->external_policies};
    SCOPED_BUF text = BUF_INIT;
    FOR_EACH (part, parts) {
        add_json(&text, "{");
        add_json(&text, or_else(*part, ""));
        add_json(&text, "}\n");
    }

    SCOPED_BUF archive = BUF_INIT;
    pack_lines(&archive, text.data);
    return users_export_parse(file, archive.data, archive.len, why);
}

FAKE(int, client_status, const struct client *client UNUSED)
{
    return status;
}

FAKE(bool, client_reason, const struct client *client UNUSED, struct buf *out)
{
    buf_adds(out, "the master's reason");
    return true;
}

static void record_names(const char *mark, const struct json *list)
{
    for (size_t i = 0; i < json_count(list); i++)
        buf_addf(&changes, " %s%s", mark, json_text(json_item(list, i)));
}

/* Writes "ACTION NAME", the members that restrict the entry, and the Sid of its policy. */
static void record_request(const struct json *request)
{
    const char *document = string_member(request, "document");
    const struct json *policies = json_member(request, "policies");
    SCOPED_JSON *parsed = json_parse(document, strlen(document), NULL);
    const struct json *statement = json_member(parsed, "Statement");
    buf_addf(&changes, "%s%s %s%s%s", changes.len ? "; " : "", string_member(request, "action"),
             string_member(request, "policy"), string_member(request, "group"),
             string_member(request, "access_key"));
    record_names("+", policies);
    record_names("in ", json_member(request, "groups"));
    record_names("with ", json_member(request, "add_members"));
    record_names("without ", json_member(request, "remove_members"));
    ck_assert(current->old_groups || !json_member(request, "groups"));
    if (json_member(request, "parent"))
        buf_addf(&changes, " of %s", string_member(request, "parent"));
    if (json_member(request, "expires"))
        buf_addf(&changes, " until %s", string_member(request, "expires"));
    if (json_has_text(json_member(request, "status"), "disabled"))
        buf_adds(&changes, " disabled");
    if (parsed) {
        ck_assert_str_eq(string_member(request, "dialect"), "minio");
        bool denies_all =
            json_is_map(statement) &&
            strstr(document, "\"Effect\":\"Deny\",\"Action\":\"s3:*\",\"Resource\":\"*\"");
        buf_addf(&changes, " (%s)", denies_all ? "nothing" : string_member(parsed, "Sid"));
    }
    if (json_member(request, "access_key")) {
        bool adds = json_has_text(json_member(request, "action"), "add");
        ck_assert_str_eq(string_member(request, "secret_key"), adds ? "a-secret-key" : "");
        ck_assert(json_is_list(policies) || json_member(request, "parent"));
    }
}

static struct json *list_stored_entries(void)
{
    SCOPED_BUF text = BUF_INIT;
    buf_addf(&text, "{'accounts':[%s],'policies':[%s]", or_else(current->old_keys, ""),
             or_else(current->old_policies, ""));
    if (current->old_groups)
        buf_addf(&text, ",'groups':[%s]", current->old_groups);
    buf_addc(&text, '}');

    SCOPED_BUF json = BUF_INIT;
    add_json(&json, text.data);
    return json_parse(json.data, json.len, NULL);
}

static int status_for(const char *body)
{
    if (strstr(body, "down"))
        return 503;
    if (strstr(body, "odd"))
        return 400;
    if (strstr(body, "taken"))
        return 412;
    return 200;
}

/* Plays the master. A call without a body asks what the store has. */
FAKE(struct json *, accounts_call, struct client *client UNUSED, struct accounts_call *call,
     struct buf *why UNUSED)
{
    if (!call->body)
        return list_stored_entries();

    const char *body = call->body->data;
    SCOPED_JSON *request = json_parse(body, strlen(body), NULL);
    bool is_about_group = json_member(request, "group") != NULL;
    ck_assert((call->query != NULL) == is_about_group);

    status = status_for(body);
    if (status != 200)
        return NULL;
    if (!json_has_text(json_member(request, "action"), "check"))
        record_request(request);
    return json_parse("{}", strlen("{}"), NULL);
}

/* Checks the row's file, imports it if the check passes, and compares the results with the row. */
static void import_and_check(const struct row *row)
{
    current = row;
    /* The source's access key, "minio", stands for MinIO's root user. */
    ck_assert(!setenv("AWS_ACCESS_KEY_ID", "minio", 1));

    bool ok = import_users_check(NULL, "file", row->trusts_source_ip);
    ck_row(changes.len == 0);
    ck_row(output.len == 0);
    if (ok)
        ok = import_users(NULL, "file", row->is_dry_run, "vault,");

    ck_assert_msg(ok == (row->error == NULL), "%s: the errors are '%s'", row->name,
                  buf_text(&errors));
    ck_assert_msg(!strcmp(buf_text(&changes), row->requests), "%s: the requests are '%s'",
                  row->name, buf_text(&changes));
    ck_assert_msg(strstr(buf_text(&errors), or_else(row->error, "")), "%s: the errors are '%s'",
                  row->name, buf_text(&errors));
    ck_assert_msg(strstr(buf_text(&output), or_else(row->says, "")), "%s: the output is '%s'",
                  row->name, buf_text(&output));

    buf_free(&changes);
    buf_free(&output);
    buf_free(&errors);
    current = NULL;
}

START_TEST(a_policy_is_added_unless_its_name_has_another_meaning_in_larder)
{
    static const struct row rows[] = {
        {.name = "a Deny comes first",
         .requests = "add d (nothing); add p (read); update d (deny)",
         .policies = "'p':" READING ",'d':" DENYING,
         .says = "Policies: 2 added, 0 already"},
        {.name = "a dry run",
         .requests = "",
         .policies = "'d':" DENYING,
         .users = ANN,
         .is_dry_run = true,
         .says = "Users: 1 to add"},
        {.name = "an identical policy",
         .requests = "",
         .policies = "'p':" READING,
         .old_policies = POLICY("p", FROM_MINIO),
         .says = "Policies: 0 added, 1 already"},
        {.name = "another text",
         .requests = "",
         .policies = "'p':" DENYING,
         .users = ANN,
         .old_policies = POLICY("p", FROM_MINIO),
         .error = "'p' is different"},
        {.name = "another dialect",
         .requests = "",
         .policies = "'p':" READING,
         .old_policies = POLICY("p", OLD_READING),
         .error = "'p' is different"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(an_unenforceable_policy_becomes_a_placeholder_that_denies_everything)
{
    static const struct row rows[] = {
        {.name = "an unenforceable policy",
         .requests = "add p (nothing)",
         .policies = "'p':" UNENFORCEABLE,
         .error = "denies everything",
         .says = "1 not imported"},
        {.name = "an unenforceable built-in",
         .requests = "add readonly (nothing); update readonly (nothing)",
         .policies = "'readonly':" UNENFORCEABLE,
         .error = "denies everything"},
        {.name = "a placeholder stays",
         .requests = "",
         .policies = "'p':" UNENFORCEABLE,
         .old_policies = POLICY("p", PLACEHOLDER),
         .error = "denies everything"},
        {.name = "a placeholder is replaced",
         .requests = "update p (read); update d (deny)",
         .policies = "'p':" READING ",'d':" DENYING,
         .old_policies = POLICY("p", PLACEHOLDER) POLICY("d", PLACEHOLDER)},
        {.name = "a placeholder in use",
         .requests = "",
         .policies = "'p':" READING,
         .old_keys = KEY("own", "'policies':['p']"),
         .old_policies = POLICY("p", PLACEHOLDER),
         .error = "'own' uses it"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_built_in_policy_is_replaced_only_if_nothing_uses_it)
{
    static const struct row rows[] = {
        {.name = "another built-in",
         .requests = "add readonly (nothing); update readonly (read)",
         .policies = "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true"),
         .says = "replaces"},
        {.name = "the same built-in",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true," FROM_MINIO)},
        {.name = "a built-in in use",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_keys = OLD_ANN KEY("own", "'policies':['a','readonly']"),
         .old_policies = POLICY("readonly", "'builtin':true"),
         .error = "'own' uses it"},
        {.name = "a subject's built-in",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true,'has_subject':true"),
         .error = "--oidc-subject"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(the_import_stops_if_the_master_does_not_settle_a_policy)
{
    static const struct row rows[] = {
        {.name = "a name that was just taken",
         .requests = "",
         .policies = "'taken':" READING,
         .users = ANN,
         .error = "stopped"},
        {.name = "no verdict",
         .requests = "",
         .policies = "'p':" READING ",'q':{'Sid':'down'}",
         .users = ANN,
         .error = "stopped"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(conditions_on_addresses_need_trust_source_ip)
{
    static const struct row rows[] = {
        {.name = "addresses",
         .requests = "",
         .policies = "'p':{'AWS:sourceip':1},'q':" READING,
         .error = "--trust-source-ip"},
        {.name = "trusted addresses",
         .requests = "add p ()",
         .policies = "'p':{'aws:SourceIp':1}",
         .trusts_source_ip = true},
        {.name = "a service account's addresses",
         .requests = "",
         .users = ANN,
         .service_accounts = SERVICE_ACCOUNT("ann", "{'aws:SourceIp':1}"),
         .error = "--trust-source-ip"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

/* The file has the user ann and the policies p and q. The store has both policies already. */
#define ANN_P_AND_Q                                                                                \
    .policies = "'p':" READING ",'q':" READING,                                                    \
    .old_policies = POLICY("p", FROM_MINIO) POLICY("q", FROM_MINIO), .users = ANN
#define UPLOADING "{'Statement':[" ALLOW(TO("PutObject") ON("*")) "]}"

START_TEST(a_user_gets_all_of_its_policies_or_none)
{
    static const struct row rows[] = {
        {.name = "its own",
         .requests = "add ann +q +p",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "q,,p,q")},
        {.name = "its groups",
         .requests = "add ann +p +q",
         ANN_P_AND_Q,
         .groups = GROUP("g", "enabled", "ann") "," GROUP("h", "enabled", "ann"),
         .group_policies = POLICIES_OF("g", "p") "," POLICIES_OF("h", "q")},
        {.name = "another's group",
         .requests = "add ann",
         ANN_P_AND_Q,
         .groups = GROUP("g", "disabled", "anna"),
         .group_policies = POLICIES_OF("g", "p")},
        {.name = "a disabled group",
         .requests = "add ann",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p"),
         .groups = GROUP("g", "disabled", "ann") "," GROUP("h", "enabled", "ann"),
         .error = "'g' is disabled"},
        {.name = "a missing policy",
         .requests = "add ann",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p,gone,q"),
         .error = "gets no rights"},
        {.name = "a refused policy",
         .requests = "add p (nothing); add ann",
         .policies = "'p':" UNENFORCEABLE,
         .users = ANN,
         .user_policies = POLICIES_OF("ann", "p"),
         .error = "gets no rights"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_disabled_user_stays_disabled_and_an_invalid_user_is_reported)
{
    static const struct row rows[] = {
        {.name = "a disabled user",
         .requests = "add ann disabled",
         .users = "'ann':{" SECRET ",'status':'off'}"},
        {.name = "a reserved name",
         .requests = "",
         .users = "'anonymous':{" SECRET ",'status':'on'}",
         .error = "reserves"},
        {.name = "no secret key",
         .requests = "",
         .users = "'ann':{'status':'on'}",
         .error = "a secret key"},
        {.name = "a taken name",
         .requests = "add ann",
         .users = "'taken':{" SECRET ",'status':'on'}," ANN,
         .service_accounts = SERVICE_ACCOUNT("taken", "null"),
         .error = "'taken' was not imported",
         .says = "Users: 1 added, 0 already present, 1 not"},
        {.name = "an outage",
         .requests = "",
         .users = "'down':{" SECRET ",'status':'on'}," ANN,
         .error = "stopped"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(an_existing_access_key_is_compared_and_gains_nothing)
{
    static const struct row rows[] = {
        {.name = "the same user",
         .requests = "add ann +q +p",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p,q"),
         .old_keys = KEY("ann", "'policies':['q','p']"),
         .says = "Users: 0 added, 1 already"},
        {.name = "other policies",
         .requests = "",
         ANN_P_AND_Q,
         .user_policies = POLICIES_OF("ann", "p"),
         .old_keys = OLD_ANN,
         .error = "different rights"},
        {.name = "an admin of that name",
         .requests = "",
         .users = ANN,
         .service_accounts = SERVICE_ACCOUNT("ann", "null"),
         .old_keys = MANAGER("ann"),
         .error = "different rights"},
        {.name = "disabled in larder",
         .requests = "",
         .users = ANN,
         .old_keys = KEY("ann", "'policies':[],'status':'disabled'"),
         .error = "--status enabled"},
        {.name = "disabled in MinIO",
         .requests = "",
         .users = "'ann':{" SECRET ",'status':'disabled'}",
         .old_keys = OLD_ANN,
         .error = "still enabled"},
        {.name = "a removed user",
         .requests = "",
         .old_keys = OLD_ANN,
         .says = "'ann' is only in larder"},
        {.name = "a removed service account",
         .requests = "",
         .old_keys = KEY("job", "'parent':'a'"),
         .says = "'job' is only in larder"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(users_of_an_external_directory_are_not_imported)
{
    static const struct row rows[] = {
        {.name = "an LDAP user",
         .requests = "",
         .external_policies = POLICIES_OF("uid=x", "p"),
         .error = "LDAP"},
        {.name = "an unknown user",
         .requests = "",
         .user_policies = POLICIES_OF("x", "p"),
         .error = "LDAP"},
        {.name = "no policy", .requests = "", .external_policies = POLICIES_OF("uid=x", "")},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_policy_that_allows_uploads_gets_a_warning_about_locks)
{
    static const struct row rows[] = {
        {.name = "a warning",
         .requests = "add p (); add ann +p",
         .policies = "'p':" UPLOADING,
         .users = ANN,
         .user_policies = POLICIES_OF("ann", "p"),
         .says = "the policy 'p': uploads that set a lock"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_malformed_file_is_refused)
{
    static const struct row rows[] = {
        {.name = "members that are no list",
         .requests = "",
         .users = ANN,
         .groups = "'g':{'status':'enabled','members':'ann'}",
         .error = "MinIO's format"},
        {.name = "a member that is no name",
         .requests = "",
         .groups = "'g':{'status':'enabled','members':[1]}",
         .error = "MinIO's format"},
        {.name = "a list of policies",
         .requests = "",
         .group_policies = "'g':{'policy':['p']}",
         .error = "MinIO's format"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

/* In the store, OLD_GROUP is the group g, and OLD_MEMBER is ann as its member. FILE_GROUP_G puts g
 * into the file. */
#define OLD_GROUP(status, policies) "{'group':'g','status':'" status "','policies':[" policies "]}"
#define OLD_MEMBER                  KEY("ann", "'policies':[],'groups':['g']")
#define FILE_GROUP_G(status, member, policies)                                                     \
    .groups = GROUP("g", status, member), .group_policies = POLICIES_OF("g", policies)

START_TEST(a_user_is_created_together_with_its_memberships)
{
    static const struct row rows[] = {
        {.name = "two groups",
         .requests = "add g +p +q; add h disabled; add ann +q in g in h",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("g", "enabled", "ann") "," GROUP("h", "disabled", "ann"),
         .group_policies = POLICIES_OF("g", "p,q,p"),
         .user_policies = POLICIES_OF("ann", "q"),
         .says = "Groups: 2 added"},
        {.name = "no member",
         .requests = "add g +p; add ann",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "anna", "p"),
         .old_groups = ""},
        {.name = "a dry run",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .old_groups = "",
         .is_dry_run = true,
         .says = "Groups: 1 to add"},
        {.name = "after an interruption",
         .requests = "add ann in g",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p,q"),
         .old_groups = OLD_GROUP("enabled", "'q','p'")},
        {.name = "the group lacks a policy",
         .requests = "add ann",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p,gone"),
         .user_policies = POLICIES_OF("ann", "q"),
         .old_groups = "",
         .error = "gets no rights"},
        {.name = "the user lacks a policy",
         .requests = "add g +p; add ann",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .user_policies = POLICIES_OF("ann", "gone"),
         .old_groups = "",
         .error = "gets no rights"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(members_get_the_policies_of_an_enabled_group_that_cannot_be_created)
{
    static const struct row rows[] = {
        {.name = "an invalid name",
         .requests = "add g; add ann +p in g",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("a b", "enabled", "ann") "," GROUP("g", "enabled", "ann"),
         .group_policies = POLICIES_OF("a b", "p"),
         .says = "each member gets its policies"},
        {.name = "a refused group",
         .requests = "add ann +p",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("taken", "enabled", "ann"),
         .group_policies = POLICIES_OF("taken", "p"),
         .says = "the master's reason"},
        {.name = "a refused group that is disabled",
         .requests = "add g +p; add ann",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("taken", "disabled", "ann") "," GROUP("g", "enabled", "ann"),
         .group_policies = POLICIES_OF("g", "p"),
         .error = "'taken' is disabled"},
        {.name = "an outage",
         .requests = "",
         ANN_P_AND_Q,
         .old_groups = "",
         .groups = GROUP("down", "enabled", "ann"),
         .error = "stopped"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_user_does_not_join_a_group_that_is_different_in_larder)
{
    static const struct row rows[] = {
        {.name = "more policies in larder",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p"),
         .old_groups = OLD_GROUP("enabled", "'p','q'"),
         .error = "its group 'g' is different"},
        {.name = "fewer policies in larder",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "p,q"),
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .error = "its policies are p,q"},
        {.name = "a new policy that is missing",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("enabled", "ann", "gone"),
         .old_groups = OLD_GROUP("enabled", ""),
         .error = "its group 'g' is different"},
        {.name = "disabled on MinIO",
         .requests = "",
         ANN_P_AND_Q,
         FILE_GROUP_G("disabled", "ann", "p"),
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .error = "group is disabled"},
        {.name = "a group's built-in",
         .requests = "",
         .policies = "'readonly':" READING,
         .old_groups = OLD_GROUP("enabled", "'readonly'"),
         .old_policies = POLICY("readonly", "'builtin':true"),
         .error = "group 'g' uses it"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

/* The group g has the policy p and the same status on both sides. On MinIO, it has this member. */
#define G_ON_BOTH_SIDES(status, member)                                                            \
    ANN_P_AND_Q, FILE_GROUP_G(status, member, "p"), .old_groups = OLD_GROUP(status, "'p'")

START_TEST(a_repeated_import_gives_no_member_more)
{
    static const struct row rows[] = {
        {.name = "no change",
         .requests = "add ann in g",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .old_keys = OLD_MEMBER},
        {.name = "removed on MinIO",
         .requests = "add ann in g; update g without ann",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = OLD_MEMBER,
         .says = "leaves the group"},
        {.name = "a dry run",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = OLD_MEMBER,
         .is_dry_run = true,
         .says = "leaves the group"},
        {.name = "a member with other rights",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = KEY("ann", "'policies':['own'],'groups':['g']"),
         .error = "left as it is"},
        {.name = "removed in larder",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .old_keys = OLD_ANN,
         .error = "--group g"},
        {.name = "a disabled group",
         .requests = "",
         G_ON_BOTH_SIDES("disabled", "bob"),
         .old_keys = OLD_MEMBER,
         .error = "--group none"},
        {.name = "a group with a Deny",
         .requests = "",
         .policies = "'p':{'Effect':'Deny'}",
         .users = ANN,
         FILE_GROUP_G("enabled", "bob", "p"),
         .old_policies = POLICY("p", "'dialect':'minio','document':'{\\'Effect\\':\\'Deny\\'}'"),
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .old_keys = OLD_MEMBER,
         .error = "--group none"},
        {.name = "larder's own group",
         .requests = "",
         ANN_P_AND_Q,
         .old_groups = OLD_GROUP("enabled", "'p'"),
         .old_keys = OLD_MEMBER,
         .error = "--group none",
         .says = "'g' is only in larder"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_user_with_copies_of_a_groups_policies_joins_it_only_if_no_permission_changes)
{
    static const struct row rows[] = {
        {.name = "copies",
         .requests = "add ann +p +q; update ann +q in g",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .user_policies = POLICIES_OF("ann", "q"),
         .old_keys = KEY("ann", "'policies':['p','q']")},
        {.name = "copies in a dry run",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .is_dry_run = true,
         .old_keys = KEY("ann", "'policies':['p']"),
         .says = "joins its groups"},
        {.name = "a former member's copies",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "bob"),
         .old_keys = KEY("ann", "'policies':['p']"),
         .error = "policies on MinIO are none"},
        {.name = "copies of a disabled user",
         .requests = "",
         G_ON_BOTH_SIDES("enabled", "ann"),
         .old_keys = KEY("ann", "'policies':['p'],'status':'disabled'"),
         .error = "is disabled"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

/* A user can be in at most 32 groups. */
START_TEST(a_user_in_too_many_groups_gets_their_policies)
{
    enum { GROUPS = 33 };
    SCOPED_BUF groups = BUF_INIT;
    for (int i = 1; i <= GROUPS; i++)
        buf_addf(&groups, "%s" GROUP("g%d", "enabled", "ann"), i > 1 ? "," : "", i);

    /* All groups are created. Only the last has a policy, which ann gets directly. */
    SCOPED_BUF expected = BUF_INIT;
    for (int i = 1; i < GROUPS; i++)
        buf_addf(&expected, "add g%d; ", i);
    buf_adds(&expected, "add g33 +p; add ann +p");

    import_and_check(&(struct row){.name = "33 groups",
                                   ANN_P_AND_Q,
                                   .groups = groups.data,
                                   .group_policies = POLICIES_OF("g33", "p"),
                                   .old_groups = "",
                                   .requests = expected.data,
                                   .says = "joins none"});
}
END_TEST

/* The file has the user ann, and her service account "job" with this policy. Further members of the
 * account may follow the policy. */
#define JOB_OF_ANN(policy) .users = ANN, .service_accounts = SERVICE_ACCOUNT("ann", policy)
#define ADDS_ANN_AND_JOB   "add ann; add job of ann"

START_TEST(a_service_account_keeps_its_parent_and_its_policy)
{
    static const struct row rows[] = {
        {.name = "no policy",
         .requests = ADDS_ANN_AND_JOB,
         JOB_OF_ANN("null,'expiration':'0001-01-01T00:00:00Z'")},
        {.name = "a blank policy",
         .requests = ADDS_ANN_AND_JOB,
         JOB_OF_ANN("{'Version':'','Statement':null},'expiration':null")},
        {.name = "an empty policy",
         .requests = ADDS_ANN_AND_JOB " ()",
         JOB_OF_ANN("{'Statement':[]}")},
        {.name = "a policy",
         .requests = ADDS_ANN_AND_JOB " (aws:username)",
         JOB_OF_ANN("{'Sid':'aws:username'}")},
        {.name = "a refused policy",
         .requests = ADDS_ANN_AND_JOB " (nothing)",
         JOB_OF_ANN(UNENFORCEABLE),
         .error = "gets no rights"},
        {.name = "an unknown policy",
         .requests = "add ann",
         .users = ANN,
         .service_accounts = "'job':{" SECRET ",'parent':'ann','groups':null}",
         .error = "does not say"},
        {.name = "a warning",
         .requests = ADDS_ANN_AND_JOB " ()",
         JOB_OF_ANN(UPLOADING),
         .says = "'job': uploads that set a lock"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(an_expiry_is_converted_to_utc_and_an_unclear_expiry_is_refused)
{
    static const struct row rows[] = {
        {.name = "an expiry",
         .requests = ADDS_ANN_AND_JOB " until 2030-01-31T11:00:00Z",
         JOB_OF_ANN("null,'expiration':'2030-01-31T12:00:00+01:00','claims':{'exp':1}")},
        {.name = "no expiry",
         .requests = ADDS_ANN_AND_JOB,
         JOB_OF_ANN("null,'expiration':'1970-01-01T00:00:00Z','claims':{'exp':0}")},
        {.name = "only a claim",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'exp':1}"),
         .error = "expiry"},
        {.name = "a claim as text",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'exp':'1'}"),
         .error = "expiry"},
        {.name = "a malformed expiry",
         .requests = "add ann",
         JOB_OF_ANN("null,'expiration':'soon'"),
         .error = "expiry"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_service_account_of_an_external_identity_is_not_imported)
{
    static const struct row rows[] = {
        {.name = "ldapUser",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'ldapUser':''}"),
         .error = "LDAP"},
        {.name = "ldapUsername",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'ldapUsername':''}"),
         .error = "LDAP"},
        {.name = "sub",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'sub':''}"),
         .error = "LDAP"},
        {.name = "iss",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'iss':''}"),
         .error = "LDAP"},
        {.name = "roleArn",
         .requests = "add ann",
         JOB_OF_ANN("null,'claims':{'roleArn':''}"),
         .error = "LDAP"},
        {.name = "groups",
         .requests = "",
         .service_accounts = "'job':{'parent':'ann','groups':['g']}",
         .error = "LDAP"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(an_existing_service_account_must_have_the_same_permissions)
{
    static const struct row rows[] = {
        {.name = "the same account",
         .requests = ADDS_ANN_AND_JOB " (read)",
         JOB_OF_ANN(READING),
         .old_keys = KEY("job", "'parent':'ann'," FROM_MINIO)},
        {.name = "another parent",
         .requests = "add ann",
         JOB_OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'bob'"),
         .error = "different rights"},
        {.name = "a new policy",
         .requests = "add ann",
         JOB_OF_ANN(READING),
         .old_keys = KEY("job", "'parent':'ann'"),
         .error = "different rights"},
        {.name = "a removed policy",
         .requests = "add ann",
         JOB_OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'ann'," FROM_MINIO),
         .error = "different rights"},
        {.name = "another expiry",
         .requests = "add ann",
         JOB_OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'ann','expires':'2030-01-31T11:00:00Z'"),
         .error = "different rights"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(the_parent_of_a_service_account_must_be_an_imported_user)
{
    static const struct row rows[] = {
        {.name = "a deleted parent",
         .requests = "",
         .service_accounts = SERVICE_ACCOUNT("gone", "null"),
         .old_keys = MANAGER("gone"),
         .error = "is not in the file"},
        {.name = "a parent that is a service account",
         .requests = "",
         .service_accounts =
             SERVICE_ACCOUNT("minio", "null") ",'minio':{'parent':'x','groups':null}",
         .old_keys = MANAGER("a"),
         .error = "was not imported"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

START_TEST(a_service_account_of_root_gets_a_manager_as_its_parent_if_the_choice_is_clear)
{
    static const struct row rows[] = {
        {.name = "root's name",
         .requests = "add job of minio",
         .service_accounts = SERVICE_ACCOUNT("minio", "null"),
         .old_keys = MANAGER("importer") MANAGER("minio")},
        {.name = "the importer",
         .requests = "add job of importer (read)",
         .service_accounts = SERVICE_ACCOUNT("minio", READING),
         .old_keys = MANAGER("a") MANAGER("importer")},
        {.name = "the only manager",
         .requests = "add job of a",
         .service_accounts = SERVICE_ACCOUNT("minio", "null"),
         .old_keys = KEY("minio", "'permissions':['admin']") MANAGER("a")},
        {.name = "two managers",
         .requests = "",
         .service_accounts = SERVICE_ACCOUNT("minio", "null"),
         .old_keys = MANAGER("a") MANAGER("b"),
         .error = "root user"},
        {.name = "a renamed parent",
         .requests = "add job of a (nothing)",
         .service_accounts = SERVICE_ACCOUNT("minio", "{'Sid':'aws:userid'}"),
         .old_keys = MANAGER("a"),
         .error = "parent's name"},
    };

    FOR_EACH (row, rows)
        import_and_check(row);
}
END_TEST

/* Makes a dry run in which ann has this many policies. `error` is NULL if it must succeed. */
static void import_user_with_policies(int count, const char *error)
{
    SCOPED_BUF policies = BUF_INIT;
    SCOPED_BUF names = BUF_INIT;
    for (int i = 1; i <= count; i++) {
        buf_addf(&policies, "%s'p%d':" READING, i > 1 ? "," : "", i);
        buf_addf(&names, "p%d,", i);
    }
    SCOPED_BUF user_policies = BUF_INIT;
    buf_addf(&user_policies, POLICIES_OF("ann", "%s"), names.data);

    import_and_check(&(struct row){.name = "many policies",
                                   .policies = policies.data,
                                   .users = ANN,
                                   .user_policies = user_policies.data,
                                   .is_dry_run = true,
                                   .requests = "",
                                   .error = error});
}

START_TEST(a_user_has_at_most_32_policies)
{
    import_user_with_policies(32, NULL);
    import_user_with_policies(33, "more than 32");
}
END_TEST

/* The limit is 380 KiB, and the stored policies take 370 KiB. Each of the 15 new users takes about
 * 0.4 KiB, or 0.9 KiB if its secret key consists of spaces. */
START_TEST(the_size_limit_counts_new_and_stored_entries)
{
    enum { STORED_POLICIES = 20, STORED_POLICY_BYTES = 18820, NEW_USERS = 15 };
    static const struct {
        const char *name;
        int new_policy_bytes;
        char secret_filler;
        const char *error;
    } rows[] = {
        {.name = "the users fit", .secret_filler = 'x'},
        {.name = "spaces take more bytes", .secret_filler = ' ', .error = "the limit is 380 KiB"},
        {.name = "a new policy is too much",
         .new_policy_bytes = 6000,
         .secret_filler = 'x',
         .error = "the limit is 380 KiB"},
    };

    /* "%0*d" writes a run of zeros with the given length. */
    SCOPED_BUF stored = BUF_INIT;
    for (int i = 0; i < STORED_POLICIES; i++)
        buf_addf(&stored, POLICY("p%d", "'document':'%0*d'"), i, STORED_POLICY_BYTES, 0);

    FOR_EACH (row, rows) {
        char secret[255] = "";
        memset(secret, row->secret_filler, sizeof secret - 1);
        SCOPED_BUF users = BUF_INIT;
        for (int i = 0; i < NEW_USERS; i++)
            buf_addf(&users, "%s'u%d':{'status':'on','secretKey':'a%sz'}", i > 0 ? "," : "", i,
                     secret);
        SCOPED_BUF policy = BUF_INIT;
        buf_addf(&policy, "'new':{'Sid':'%0*d'}", row->new_policy_bytes, 0);

        import_and_check(&(struct row){.name = row->name,
                                       .policies = policy.data,
                                       .users = users.data,
                                       .old_policies = stored.data,
                                       .is_dry_run = true,
                                       .requests = "",
                                       .error = row->error});
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        a_policy_is_added_unless_its_name_has_another_meaning_in_larder,
        an_unenforceable_policy_becomes_a_placeholder_that_denies_everything,
        a_built_in_policy_is_replaced_only_if_nothing_uses_it,
        the_import_stops_if_the_master_does_not_settle_a_policy,
        conditions_on_addresses_need_trust_source_ip,
        a_user_gets_all_of_its_policies_or_none,
        a_disabled_user_stays_disabled_and_an_invalid_user_is_reported,
        an_existing_access_key_is_compared_and_gains_nothing,
        users_of_an_external_directory_are_not_imported,
        a_policy_that_allows_uploads_gets_a_warning_about_locks,
        a_malformed_file_is_refused,
        a_user_is_created_together_with_its_memberships,
        members_get_the_policies_of_an_enabled_group_that_cannot_be_created,
        a_user_does_not_join_a_group_that_is_different_in_larder,
        a_repeated_import_gives_no_member_more,
        a_user_with_copies_of_a_groups_policies_joins_it_only_if_no_permission_changes,
        a_user_in_too_many_groups_gets_their_policies,
        a_service_account_keeps_its_parent_and_its_policy,
        an_expiry_is_converted_to_utc_and_an_unclear_expiry_is_refused,
        a_service_account_of_an_external_identity_is_not_imported,
        an_existing_service_account_must_have_the_same_permissions,
        the_parent_of_a_service_account_must_be_an_imported_user,
        a_service_account_of_root_gets_a_manager_as_its_parent_if_the_choice_is_clear,
        a_user_has_at_most_32_policies,
        the_size_limit_counts_new_and_stored_entries,
        NULL};
    Suite *suite = suite_create("tool_import_users");
    suite_case(suite, "import_users", tests);
    return suite_run(suite);
}
