/*
 * What `larder import --users` asks a master to store. Nobody may gain a permission.
 *
 * A row describes MinIO's export file, and what the store has already. The file has policies,
 * users, groups, service accounts (`jobs`), and the names of the policies of users (`attached`), of
 * groups (`of_groups`) and of external identities. JSON is written with single quotes.
 *
 * The second member of a row lists the expected requests, such as "add ann +p in g; add job of
 * ann". "+p" is a policy, "in g" a group, "of ann" a parent, and "without ann" a member to remove.
 * A policy's document is shown as its Sid in parentheses, or as "(nothing)" if it denies
 * everything.
 */
#include <stdarg.h>

#include "tests/fuzz/users_export_checks.h"
#include "tests/unit/policy_fixture.h"
#include "tools/larder/api/accounts.h"
#include "tools/larder/api/client.h"
#include "tools/larder/import/users.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/output.h"

/* The fake master refuses a request that contains "odd" or "taken", and fails one with "down". */
#define READING             "{'Sid':'read'}"
#define DENYING             "{'Sid':'deny','Effect':'Deny'}"
#define ODD                 "{'Sid':'odd'}"
#define SECRET              "'secretKey':'a-secret-key'"
#define ANN                 "'ann':{" SECRET ",'status':'enabled'}"
#define HAS(name, policies) "'" name "':{'policy':'" policies "'}"
#define GROUP(name, status, member)                                                                \
    "'" name "':{'status':'" status "','members':['x','" member "']}"
#define JOB(parent, policy)                                                                        \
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
    const char *changes; /* What the master is asked to store, as record() writes it. */
    const char *policies, *users, *groups, *jobs, *attached, *of_groups, *external; /* The file. */
    const char *old_keys, *old_policies;
    const char *old_groups; /* If this is NULL, the master's release has no groups. */
    const char *error;      /* A part of the error, or NULL if the import succeeds. */
    const char *says;       /* A part of the standard output. */
    bool is_dry_run, trusts_source_ip;
};

static const struct row *current;
static struct buf changes, output, errors;
static int status;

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

FAKE(bool, users_export_read, struct users_export *file, const char *path UNUSED, struct buf *why)
{
    const char *const parts[] = {current->policies, current->users,    current->groups,
                                 current->jobs,     current->attached, current->of_groups,
                                 current->external};
    SCOPED_BUF text = BUF_INIT, archive = BUF_INIT;
    FOR_EACH (part, parts) {
        add_json(&text, "{");
        add_json(&text, or_else(*part, ""));
        add_json(&text, "}\n");
    }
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
static void record(const struct json *request)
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

FAKE(struct json *, accounts_call, struct client *client UNUSED, struct accounts_call *call,
     struct buf *why UNUSED)
{
    SCOPED_BUF text = BUF_INIT, store = BUF_INIT;
    if (!call->body) {
        buf_addf(&text, "{'accounts':[%s],'policies':[%s]", or_else(current->old_keys, ""),
                 or_else(current->old_policies, ""));
        if (current->old_groups)
            buf_addf(&text, ",'groups':[%s]", current->old_groups);
        buf_addc(&text, '}');
        add_json(&store, text.data);
        return json_parse(store.data, store.len, NULL);
    }
    const char *body = call->body->data;
    SCOPED_JSON *request = json_parse(body, strlen(body), NULL);
    ck_assert(!call->query == !json_member(request, "group"));
    status = strstr(body, "down")    ? 503
             : strstr(body, "odd")   ? 400
             : strstr(body, "taken") ? 412
                                     : 200;
    if (status == 200 && !json_has_text(json_member(request, "action"), "check"))
        record(request);
    return status == 200 ? json_parse("{}", 2, NULL) : NULL;
}

static void expect(const struct row *row)
{
    current = row;
    /* The source's access key, "minio", stands for MinIO's root user. */
    ck_assert(!setenv("AWS_ACCESS_KEY_ID", "minio", 1));
    bool ok = import_users_check(NULL, "file", row->trusts_source_ip);
    ck_assert_msg(!changes.len && !output.len, "%s: the check has an effect", row->name);
    ok = ok && import_users(NULL, "file", row->is_dry_run, "vault,");
    ck_assert_msg(ok == !row->error && !strcmp(buf_text(&changes), row->changes) &&
                      strstr(buf_text(&errors), or_else(row->error, "")) &&
                      strstr(buf_text(&output), or_else(row->says, "")),
                  "%s: '%s', '%s', '%s'", row->name, buf_text(&changes), buf_text(&errors),
                  buf_text(&output));
    buf_free(&changes);
    buf_free(&output);
    buf_free(&errors);
    current = NULL;
}

START_TEST(a_policys_name_keeps_its_meaning_or_denies_everything)
{
    static const struct row rows[] = {
        {"a Deny comes first", "add d (nothing); add p (read); update d (deny)",
         "'p':" READING ",'d':" DENYING, .says = "Policies: 2 added, 0 already"},
        {"a dry run", "", "'d':" DENYING, ANN, .is_dry_run = true, .says = "Users: 1 to add"},
        {"an identical policy", "", "'p':" READING, .old_policies = POLICY("p", FROM_MINIO),
         .says = "Policies: 0 added, 1 already"},
        {"another text", "", "'p':" DENYING, ANN, .old_policies = POLICY("p", FROM_MINIO),
         .error = "'p' is different"},
        {"another dialect", "", "'p':" READING, .old_policies = POLICY("p", OLD_READING),
         .error = "'p' is different"},

        /* A policy that larder cannot enforce becomes a placeholder that denies everything. */
        {"an unenforceable policy", "add p (nothing)", "'p':" ODD, .error = "denies everything",
         .says = "1 not imported"},
        {"an unenforceable built-in", "add readonly (nothing); update readonly (nothing)",
         "'readonly':" ODD, .error = "denies everything"},
        {"a placeholder stays", "", "'p':" ODD, .old_policies = POLICY("p", PLACEHOLDER),
         .error = "denies everything"},
        {"a placeholder is replaced", "update p (read); update d (deny)",
         "'p':" READING ",'d':" DENYING,
         .old_policies = POLICY("p", PLACEHOLDER) POLICY("d", PLACEHOLDER)},
        {"a placeholder in use", "", "'p':" READING, .old_keys = KEY("own", "'policies':['p']"),
         .old_policies = POLICY("p", PLACEHOLDER), .error = "'own' uses it"},

        /* A built-in policy is replaced only if nothing uses it. */
        {"another built-in", "add readonly (nothing); update readonly (read)",
         "'readonly':" READING, .old_policies = POLICY("readonly", "'builtin':true"),
         .says = "replaces"},
        {"the same built-in", "", "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true," FROM_MINIO)},
        {"a built-in in use", "", "'readonly':" READING,
         .old_keys = OLD_ANN KEY("own", "'policies':['a','readonly']"),
         .old_policies = POLICY("readonly", "'builtin':true"), .error = "'own' uses it"},
        {"a subject's built-in", "", "'readonly':" READING,
         .old_policies = POLICY("readonly", "'builtin':true,'has_subject':true"),
         .error = "--oidc-subject"},

        /* The import stops if the master does not settle a policy. */
        {"a name that was just taken", "", "'taken':" READING, ANN, .error = "stopped"},
        {"no verdict", "", "'p':" READING ",'q':{'Sid':'down'}", ANN, .error = "stopped"},

        /* Conditions on addresses need --trust-source-ip. */
        {"addresses", "", "'p':{'AWS:sourceip':1},'q':" READING, .error = "--trust-source-ip"},
        {"trusted addresses", "add p ()", "'p':{'aws:SourceIp':1}", .trusts_source_ip = true},
        {"a service account's addresses", "", .users = ANN,
         .jobs = JOB("ann", "{'aws:SourceIp':1}"), .error = "--trust-source-ip"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* The file has the user ann and the policies p and q. The store has both policies already. */
#define P_AND_Q                                                                                    \
    .policies = "'p':" READING ",'q':" READING,                                                    \
    .old_policies = POLICY("p", FROM_MINIO) POLICY("q", FROM_MINIO), .users = ANN
#define UPLOADING "{'Statement':[" ALLOW(TO("PutObject") ON("*")) "]}"

START_TEST(a_user_gets_all_of_its_policies_or_none)
{
    static const struct row rows[] = {
        {"its own", "add ann +q +p", P_AND_Q, .attached = HAS("ann", "q,,p,q")},
        {"its groups", "add ann +p +q", P_AND_Q,
         .groups = GROUP("g", "enabled", "ann") "," GROUP("h", "enabled", "ann"),
         .of_groups = HAS("g", "p") "," HAS("h", "q")},
        {"another's group", "add ann", P_AND_Q, .groups = GROUP("g", "disabled", "anna"),
         .of_groups = HAS("g", "p")},
        {"a disabled group", "add ann", P_AND_Q, .attached = HAS("ann", "p"),
         .groups = GROUP("g", "disabled", "ann") "," GROUP("h", "enabled", "ann"),
         .error = "'g' is disabled"},
        {"a missing policy", "add ann", P_AND_Q, .attached = HAS("ann", "p,gone,q"),
         .error = "gets no rights"},
        {"a refused policy", "add p (nothing); add ann", "'p':" ODD, ANN,
         .attached = HAS("ann", "p"), .error = "gets no rights"},

        /* A user may be disabled, invalid or refused. */
        {"a disabled user", "add ann disabled", .users = "'ann':{" SECRET ",'status':'off'}"},
        {"a reserved name", "", .users = "'anonymous':{" SECRET ",'status':'on'}",
         .error = "reserves"},
        {"no secret key", "", .users = "'ann':{'status':'on'}", .error = "a secret key"},
        {"a taken name", "add ann", .users = "'taken':{" SECRET ",'status':'on'}," ANN,
         .jobs = JOB("taken", "null"), .error = "'taken' was not imported",
         .says = "Users: 1 added, 0 already present, 1 not"},
        {"an outage", "", .users = "'down':{" SECRET ",'status':'on'}," ANN, .error = "stopped"},

        /* An access key that exists already is compared, and gains nothing. */
        {"the same user", "add ann +q +p", P_AND_Q, .attached = HAS("ann", "p,q"),
         .old_keys = KEY("ann", "'policies':['q','p']"), .says = "Users: 0 added, 1 already"},
        {"other policies", "", P_AND_Q, .attached = HAS("ann", "p"), .old_keys = OLD_ANN,
         .error = "different rights"},
        {"an admin of that name", "", .users = ANN, .jobs = JOB("ann", "null"),
         .old_keys = MANAGER("ann"), .error = "different rights"},
        {"disabled in larder", "", .users = ANN,
         .old_keys = KEY("ann", "'policies':[],'status':'disabled'"), .error = "--status enabled"},
        {"disabled in MinIO", "", .users = "'ann':{" SECRET ",'status':'disabled'}",
         .old_keys = OLD_ANN, .error = "still enabled"},
        {"a removed user", "", .old_keys = OLD_ANN, .says = "'ann' is only in larder"},
        {"a removed service account", "", .old_keys = KEY("job", "'parent':'a'"),
         .says = "'job' is only in larder"},

        /* Users of an external directory are not imported. */
        {"an LDAP user", "", .external = HAS("uid=x", "p"), .error = "LDAP"},
        {"an unknown user", "", .attached = HAS("x", "p"), .error = "LDAP"},
        {"no policy", "", .external = HAS("uid=x", "")},

        {"a warning", "add p (); add ann +p", "'p':" UPLOADING, ANN, .attached = HAS("ann", "p"),
         .says = "the policy 'p': uploads that set a lock"},

        /* A malformed file is refused. */
        {"members that are no list", "", .users = ANN,
         .groups = "'g':{'status':'enabled','members':'ann'}", .error = "MinIO's format"},
        {"a member that is no name", "", .groups = "'g':{'status':'enabled','members':[1]}",
         .error = "MinIO's format"},
        {"a list of policies", "", .of_groups = "'g':{'policy':['p']}", .error = "MinIO's format"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

#define OLD_GROUP(status, policies) "{'group':'g','status':'" status "','policies':[" policies "]}"
#define OLD_MEMBER                  KEY("ann", "'policies':[],'groups':['g']")
#define G_HAS(status, member, policies)                                                            \
    .groups = GROUP("g", status, member), .of_groups = HAS("g", policies)

START_TEST(a_user_is_created_together_with_its_memberships)
{
    static const struct row rows[] = {
        {"two groups", "add g +p +q; add h disabled; add ann +q in g in h", P_AND_Q,
         .old_groups = "", .groups = GROUP("g", "enabled", "ann") "," GROUP("h", "disabled", "ann"),
         .of_groups = HAS("g", "p,q,p"), .attached = HAS("ann", "q"), .says = "Groups: 2 added"},
        {"no member", "add g +p; add ann", P_AND_Q, G_HAS("enabled", "anna", "p"),
         .old_groups = ""},
        {"a dry run", "", P_AND_Q, G_HAS("enabled", "ann", "p"), .old_groups = "",
         .is_dry_run = true, .says = "Groups: 1 to add"},
        {"after an interruption", "add ann in g", P_AND_Q, G_HAS("enabled", "ann", "p,q"),
         .old_groups = OLD_GROUP("enabled", "'q','p'")},
        {"the group lacks a policy", "add ann", P_AND_Q, G_HAS("enabled", "ann", "p,gone"),
         .attached = HAS("ann", "q"), .old_groups = "", .error = "gets no rights"},
        {"the user lacks a policy", "add g +p; add ann", P_AND_Q, G_HAS("enabled", "ann", "p"),
         .attached = HAS("ann", "gone"), .old_groups = "", .error = "gets no rights"},

        /* If a group cannot be created, its members get its policies instead, unless it is
         * disabled. */
        {"an invalid name", "add g; add ann +p in g", P_AND_Q, .old_groups = "",
         .groups = GROUP("a b", "enabled", "ann") "," GROUP("g", "enabled", "ann"),
         .of_groups = HAS("a b", "p"), .says = "each member gets its policies"},
        {"a refused group", "add ann +p", P_AND_Q, .old_groups = "",
         .groups = GROUP("taken", "enabled", "ann"), .of_groups = HAS("taken", "p"),
         .says = "the master's reason"},
        {"a refused group that is disabled", "add g +p; add ann", P_AND_Q, .old_groups = "",
         .groups = GROUP("taken", "disabled", "ann") "," GROUP("g", "enabled", "ann"),
         .of_groups = HAS("g", "p"), .error = "'taken' is disabled"},
        {"an outage", "", P_AND_Q, .old_groups = "", .groups = GROUP("down", "enabled", "ann"),
         .error = "stopped"},

        /* A user does not join a group that is different in larder. */
        {"more policies in larder", "", P_AND_Q, G_HAS("enabled", "ann", "p"),
         .old_groups = OLD_GROUP("enabled", "'p','q'"), .error = "its group 'g' is different"},
        {"fewer policies in larder", "", P_AND_Q, G_HAS("enabled", "ann", "p,q"),
         .old_groups = OLD_GROUP("enabled", "'p'"), .error = "its policies are p,q"},
        {"a new policy that is missing", "", P_AND_Q, G_HAS("enabled", "ann", "gone"),
         .old_groups = OLD_GROUP("enabled", ""), .error = "its group 'g' is different"},
        {"disabled on MinIO", "", P_AND_Q, G_HAS("disabled", "ann", "p"),
         .old_groups = OLD_GROUP("enabled", "'p'"), .error = "group is disabled"},
        {"a group's built-in", "", "'readonly':" READING,
         .old_groups = OLD_GROUP("enabled", "'readonly'"),
         .old_policies = POLICY("readonly", "'builtin':true"), .error = "group 'g' uses it"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* The group g has the policy p and the same status on both sides. On MinIO, it has this member. */
#define SAME_G(status, member)                                                                     \
    P_AND_Q, G_HAS(status, member, "p"), .old_groups = OLD_GROUP(status, "'p'")

START_TEST(a_repeated_import_gives_no_member_more)
{
    static const struct row rows[] = {
        {"no change", "add ann in g", SAME_G("enabled", "ann"), .old_keys = OLD_MEMBER},
        {"removed on MinIO", "add ann in g; update g without ann", SAME_G("enabled", "bob"),
         .old_keys = OLD_MEMBER, .says = "leaves the group"},
        {"a dry run", "", SAME_G("enabled", "bob"), .old_keys = OLD_MEMBER, .is_dry_run = true,
         .says = "leaves the group"},
        {"a member with other rights", "", SAME_G("enabled", "bob"),
         .old_keys = KEY("ann", "'policies':['own'],'groups':['g']"), .error = "left as it is"},
        {"removed in larder", "", SAME_G("enabled", "ann"), .old_keys = OLD_ANN,
         .error = "--group g"},
        {"a disabled group", "", SAME_G("disabled", "bob"), .old_keys = OLD_MEMBER,
         .error = "--group none"},
        {"a group with a Deny", "", "'p':{'Effect':'Deny'}", ANN, G_HAS("enabled", "bob", "p"),
         .old_policies = POLICY("p", "'dialect':'minio','document':'{\\'Effect\\':\\'Deny\\'}'"),
         .old_groups = OLD_GROUP("enabled", "'p'"), .old_keys = OLD_MEMBER,
         .error = "--group none"},
        {"larder's own group", "", P_AND_Q, .old_groups = OLD_GROUP("enabled", "'p'"),
         .old_keys = OLD_MEMBER, .error = "--group none", .says = "'g' is only in larder"},

        /* A user who has copies of a group's policies joins the group only if no right changes. */
        {"copies", "add ann +p +q; update ann +q in g", SAME_G("enabled", "ann"),
         .attached = HAS("ann", "q"), .old_keys = KEY("ann", "'policies':['p','q']")},
        {"copies in a dry run", "", SAME_G("enabled", "ann"), .is_dry_run = true,
         .old_keys = KEY("ann", "'policies':['p']"), .says = "joins its groups"},
        {"a former member's copies", "", SAME_G("enabled", "bob"),
         .old_keys = KEY("ann", "'policies':['p']"), .error = "policies on MinIO are none"},
        {"copies of a disabled user", "", SAME_G("enabled", "ann"),
         .old_keys = KEY("ann", "'policies':['p'],'status':'disabled'"), .error = "is disabled"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

/* A user can be in at most 32 groups. */
START_TEST(a_user_in_too_many_groups_gets_their_policies)
{
    SCOPED_BUF groups = BUF_INIT, expected = BUF_INIT;
    for (int i = 1; i <= 33; i++) {
        buf_addf(&groups, "," GROUP("g%d", "enabled", "ann"), i);
        buf_addf(&expected, "add g%d%s", i, i < 33 ? "; " : " +p; add ann +p");
    }
    expect(&(struct row){"33 groups", expected.data, P_AND_Q, .groups = groups.data + 1,
                         .of_groups = HAS("g33", "p"), .old_groups = "", .says = "joins none"});
}
END_TEST

#define OF_ANN(policy) .users = ANN, .jobs = JOB("ann", policy)
#define ADDED          "add ann; add job of ann"

START_TEST(a_service_account_keeps_its_parent_policy_and_expiry)
{
    static const struct row rows[] = {
        {"no policy", ADDED, OF_ANN("null,'expiration':'0001-01-01T00:00:00Z'")},
        {"a blank policy", ADDED, OF_ANN("{'Version':'','Statement':null},'expiration':null")},
        {"an empty policy", ADDED " ()", OF_ANN("{'Statement':[]}")},
        {"a policy", ADDED " (aws:username)", OF_ANN("{'Sid':'aws:username'}")},
        {"a refused policy", ADDED " (nothing)", OF_ANN(ODD), .error = "gets no rights"},
        {"an unknown policy", "add ann", .users = ANN,
         .jobs = "'job':{" SECRET ",'parent':'ann','groups':null}", .error = "does not say"},
        {"a warning", ADDED " ()", OF_ANN(UPLOADING), .says = "'job': uploads that set a lock"},

        /* The expiry is converted to UTC, and an account with an unclear expiry is not imported. */
        {"an expiry", ADDED " until 2030-01-31T11:00:00Z",
         OF_ANN("null,'expiration':'2030-01-31T12:00:00+01:00','claims':{'exp':1}")},
        {"no expiry", ADDED, OF_ANN("null,'expiration':'1970-01-01T00:00:00Z','claims':{'exp':0}")},
        {"only a claim", "add ann", OF_ANN("null,'claims':{'exp':1}"), .error = "expiry"},
        {"a claim as text", "add ann", OF_ANN("null,'claims':{'exp':'1'}"), .error = "expiry"},
        {"a malformed expiry", "add ann", OF_ANN("null,'expiration':'soon'"), .error = "expiry"},

        /* An account of an external identity is not imported. */
        {"ldapUser", "add ann", OF_ANN("null,'claims':{'ldapUser':''}"), .error = "LDAP"},
        {"ldapUsername", "add ann", OF_ANN("null,'claims':{'ldapUsername':''}"), .error = "LDAP"},
        {"sub", "add ann", OF_ANN("null,'claims':{'sub':''}"), .error = "LDAP"},
        {"iss", "add ann", OF_ANN("null,'claims':{'iss':''}"), .error = "LDAP"},
        {"roleArn", "add ann", OF_ANN("null,'claims':{'roleArn':''}"), .error = "LDAP"},
        {"groups", "", .jobs = "'job':{'parent':'ann','groups':['g']}", .error = "LDAP"},

        /* An account that exists already must have the same rights. */
        {"the same account", ADDED " (read)", OF_ANN(READING),
         .old_keys = KEY("job", "'parent':'ann'," FROM_MINIO)},
        {"another parent", "add ann", OF_ANN("null"), .old_keys = KEY("job", "'parent':'bob'"),
         .error = "different rights"},
        {"a new policy", "add ann", OF_ANN(READING), .old_keys = KEY("job", "'parent':'ann'"),
         .error = "different rights"},
        {"a removed policy", "add ann", OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'ann'," FROM_MINIO), .error = "different rights"},
        {"another expiry", "add ann", OF_ANN("null"),
         .old_keys = KEY("job", "'parent':'ann','expires':'2030-01-31T11:00:00Z'"),
         .error = "different rights"},

        /* The parent must be an imported user. */
        {"a deleted parent", "", .jobs = JOB("gone", "null"), .old_keys = MANAGER("gone"),
         .error = "is not in the file"},
        {"a parent that is a service account", "",
         .jobs = JOB("minio", "null") ",'minio':{'parent':'x','groups':null}",
         .old_keys = MANAGER("a"), .error = "was not imported"},

        /* An account of MinIO's root user gets a manager as its parent, if the choice is clear. */
        {"root's name", "add job of minio", .jobs = JOB("minio", "null"),
         .old_keys = MANAGER("importer") MANAGER("minio")},
        {"the importer", "add job of importer (read)", .jobs = JOB("minio", READING),
         .old_keys = MANAGER("a") MANAGER("importer")},
        {"the only manager", "add job of a", .jobs = JOB("minio", "null"),
         .old_keys = KEY("minio", "'permissions':['admin']") MANAGER("a")},
        {"two managers", "", .jobs = JOB("minio", "null"), .old_keys = MANAGER("a") MANAGER("b"),
         .error = "root user"},
        {"a renamed parent", "add job of a (nothing)", .jobs = JOB("minio", "{'Sid':'aws:userid'}"),
         .old_keys = MANAGER("a"), .error = "parent's name"},
    };

    FOR_EACH (row, rows)
        expect(row);
}
END_TEST

START_TEST(a_user_has_at_most_32_policies)
{
    SCOPED_BUF policies = BUF_INIT, names = BUF_INIT;
    for (int count = 1; count <= 33; count++) {
        SCOPED_BUF attached = BUF_INIT;
        buf_addf(&policies, ",'p%d':" READING, count);
        buf_addf(&names, "p%d,", count);
        buf_addf(&attached, HAS("ann", "%s"), names.data);
        if (count >= 32)
            expect(&(struct row){"many policies", "", policies.data + 1, ANN,
                                 .attached = attached.data, .is_dry_run = true,
                                 .error = count > 32 ? "more than 32" : NULL});
    }
}
END_TEST

START_TEST(the_size_counts_new_and_stored_entries)
{
    /* The stored policies take 370 KiB, and a new user about 0.4, or 0.9 if it has spaces. */
    static const struct {
        const char *name;
        int policy_bytes;
        char filler;
        bool fits;
    } rows[] = {{"users", 0, 'x', true}, {"spaces", 0, ' ', false}, {"a policy", 6000, 'x', false}};

    SCOPED_BUF stored = BUF_INIT;
    for (int i = 0; i < 20; i++)
        buf_addf(&stored, POLICY("p%d", "'document':'%018820d'"), i, 0);

    FOR_EACH (row, rows) {
        SCOPED_BUF users = BUF_INIT, policy = BUF_INIT;
        char secret[255] = "";
        memset(secret, row->filler, sizeof secret - 1);
        for (int i = 0; i < 15; i++)
            buf_addf(&users, ",'u%d':{'status':'on','secretKey':'a%sz'}", i, secret);
        buf_addf(&policy, "'new':{'Sid':'%0*d'}", row->policy_bytes, 0);
        expect(&(struct row){row->name, "", policy.data, users.data + 1,
                             .old_policies = stored.data, .is_dry_run = true,
                             .error = row->fits ? NULL : "the limit is 380 KiB"});
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_policys_name_keeps_its_meaning_or_denies_everything,
                                  a_user_gets_all_of_its_policies_or_none,
                                  a_service_account_keeps_its_parent_policy_and_expiry,
                                  a_user_has_at_most_32_policies,
                                  a_user_is_created_together_with_its_memberships,
                                  a_repeated_import_gives_no_member_more,
                                  a_user_in_too_many_groups_gets_their_policies,
                                  the_size_counts_new_and_stored_entries,
                                  NULL};
    Suite *suite = suite_create("import_users");
    suite_case(suite, "import_users", tests);
    return suite_run(suite);
}
