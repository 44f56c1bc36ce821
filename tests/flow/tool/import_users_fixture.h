/*
 * The fixture of the tests of `larder import --users`. import_and_check() runs the import of one
 * row against a fake master.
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
#pragma once

#include <stdarg.h>

#include "common/base/attr.h"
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
    const char *old_groups; /* The groups that the store has, or NULL for none. */
    const char *removed;    /* The entry names that the store remembers as removed. */
    bool has_forgotten;     /* The store may have forgotten other removals. */

    /* The options. */
    bool is_dry_run;
    bool trusts_source_ip;
    bool adds_missing;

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

PRINTF_LIKE(2, 0) static inline void add_message(struct buf *out, const char *format, va_list args)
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

FAKE(void, output_file_error, const char *, const char *, const char *why)
{
    buf_adds(&errors, why);
}

FAKE(const char *, access_key_name, void)
{
    return "importer";
}

/* Packs the row's parts into an export file, and lets the real parser read it. */
FAKE(bool, users_export_read, struct users_export *file, const char *, struct buf *why)
{
    const char *const parts[] = {current->policies,         current->users,
                                 current->groups,           current->service_accounts,
                                 current->user_policies,    current->group_policies,
                                 current->external_policies};
    SCOPED_BUF text = {};
    FOR_EACH (part, parts) {
        add_json(&text, "{");
        add_json(&text, or_else(*part, ""));
        add_json(&text, "}\n");
    }

    SCOPED_BUF archive = {};
    pack_lines(&archive, text.data);
    return users_export_parse(file, archive.data, archive.len, why);
}

FAKE(int, client_status, const struct client *)
{
    return status;
}

FAKE(bool, client_reason, const struct client *, struct buf *out)
{
    buf_adds(out, "the master's reason");
    return true;
}

static inline void record_names(const char *mark, const struct json *list)
{
    for (size_t i = 0; i < json_count(list); i++)
        buf_addf(&changes, " %s%s", mark, json_text(json_item(list, i)));
}

/* Writes "ACTION NAME", the members that restrict the entry, and the Sid of its policy. */
static inline void record_request(const struct json *request)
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

static inline struct json *list_stored_entries(void)
{
    SCOPED_BUF text = {};
    buf_addf(&text, "{'accounts':[%s],'policies':[%s]", or_else(current->old_keys, ""),
             or_else(current->old_policies, ""));
    buf_addf(&text, ",'groups':[%s]", current->old_groups ? current->old_groups : "");
    buf_addf(&text, ",'removed':[%s],'knows_all_removals':%s}", or_else(current->removed, ""),
             current->has_forgotten ? "false" : "true");

    SCOPED_BUF json = {};
    add_json(&json, text.data);
    return json_parse(json.data, json.len, NULL);
}

static inline int status_for(const char *body)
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
FAKE(struct json *, accounts_call, struct client *, struct accounts_call *call, struct buf *)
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
static inline void import_and_check(const struct row *row)
{
    current = row;
    /* The source's access key, "minio", stands for MinIO's root user. */
    ck_assert(!setenv("AWS_ACCESS_KEY_ID", "minio", 1));

    const struct users_options options = {.path = "file",
                                          .is_dry_run = row->is_dry_run,
                                          .trusts_source_ip = row->trusts_source_ip,
                                          .adds_missing = row->adds_missing};
    bool ok = import_users_check(NULL, &options);
    ck_row(changes.len == 0);
    ck_row(output.len == 0);
    if (ok)
        ok = import_users(NULL, &options, "vault,");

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

/* The file has the user ann and the policies p and q. The store has both policies already. */
#define ANN_P_AND_Q                                                                                \
    .policies = "'p':" READING ",'q':" READING,                                                    \
    .old_policies = POLICY("p", FROM_MINIO) POLICY("q", FROM_MINIO), .users = ANN
#define UPLOADING "{'Statement':[" ALLOW(TO("PutObject") ON("*")) "]}"
