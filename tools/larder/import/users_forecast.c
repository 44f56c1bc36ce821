/* Predicts the size of the imported accounts, and the requests that larder may refuse them; see
 * users_forecast.h. */
#include "tools/larder/import/users_forecast.h"

#include <string.h>

#include "common/access/accounts/account_request.h"
#include "common/access/accounts/credentials.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "tools/larder/import/policy_refusals.h"
#include "tools/larder/terminal/output.h"

/* --- The size. Each entry is composed here as the master would compose it. --- */

enum {
    KIB = 1024,
    /* The master stores almost 384 KiB (accounts_change.c). The difference leaves space for a few
     * more access keys, and for secret keys of an unknown length. */
    USABLE = 380 * KIB,
    LINE_OVERHEAD = sizeof "1234567890123 0 0 " /* This includes the line's end. */
};

/* `entry` describes an account, a group or a policy. If `secret` is empty, a generated one is
 * assumed. */
static size_t size_of(const struct json *entry, const char *secret)
{
    SCOPED_ACCOUNT_TEXT account = {};
    SCOPED_BUF name = {}, line = {};
    bool is_policy = json_member(entry, "policy") != NULL;
    (void)account_text_parse_json(&account, entry);

    if (json_member(entry, "group"))
        buf_addf(&name, GROUP_ENTRY "%s", string_member(entry, "group"));
    else
        buf_addf(&name, "%s%s", is_policy ? POLICY_ENTRY : "",
                 string_member(entry, is_policy ? "policy" : "access_key"));

    buf_clear(&account.secret);
    account_text_compose(&line, buf_text(&name), &account, &(struct account_text){});
    credentials_add_secret(&line, secret);
    return LINE_OVERHEAD + line.len + (*secret ? 0 : IDENTITY_SIZE);
}

size_t users_size_of_request(const struct buf *body)
{
    SCOPED_JSON *entry = json_parse(buf_text(body), body->len, NULL);
    return size_of(entry, string_member(entry, "secret_key"));
}

/* Returns an account's secret key from the export. The master reveals no secret keys, but the file
 * has those that an earlier run has imported. */
static const char *find_secret(const struct users_export *file, const char *name)
{
    const struct json *user = json_member(file->parts[EXPORT_USERS], name);
    return string_member(user ? user : json_member(file->parts[EXPORT_SERVICE_ACCOUNTS], name),
                         "secretKey");
}

bool users_size_check(const struct json *store, const struct users_export *file, size_t added)
{
    const struct json *accounts = json_member(store, "accounts");
    const struct json *policies = json_member(store, "policies");
    const struct json *groups = json_member(store, "groups");

    size_t size = added;
    for (size_t i = 0; i < json_count(groups); i++)
        size += size_of(json_item(groups, i), "");
    for (size_t i = 0; i < json_count(accounts); i++) {
        const struct json *account = json_item(accounts, i);
        if (json_bool(json_member(account, "stored"), true))
            size += size_of(account, find_secret(file, string_member(account, "access_key")));
    }
    for (size_t i = 0; i < json_count(policies); i++)
        if (!json_bool(json_member(json_item(policies, i), "builtin"), false))
            size += size_of(json_item(policies, i), "");

    if (!added || size <= USABLE)
        return true;

    output_error("nothing was imported, because the store's users and policies would take %zu KiB, "
                 "and the limit is %d KiB. Remove unused ones, or let users share a policy with "
                 "${aws:username}, and export them again. To copy only the buckets, omit --users",
                 (size + KIB - 1) / KIB, USABLE / KIB);
    return false;
}

/* --- Refusals --- */

/* A user's policies are reviewed together, because one policy may grant or deny what another
 * needs. */
struct report {
    const struct users_export *file;
    const struct json *imported;
    const char *locked_buckets;
    struct buf lines;
    struct buf reviewed; /* The subjects so far, including those that have no line. */
};

/* Adds the lines about a JSON array of policies, unless another user has the same `subject`. */
static void review(struct report *report, const struct buf *subject, const struct buf *policies)
{
    SCOPED_BUF found = {};
    if (strstr(buf_text(&report->reviewed), buf_text(subject)))
        return;

    buf_adds(&report->reviewed, buf_text(subject));
    if (!policy_name_refusals(policies, true, report->locked_buckets, &found))
        return;
    for (char *rest = found.data, *line; (line = strsep(&rest, "\n")) && *line;)
        buf_addf(&report->lines, "%s%s\n", buf_text(subject), line);
}

/* Reviews the policies of one user. It skips a user who gets no permissions at all, because the
 * import has reported that user already. */
static void review_user(void *arg, const char *user, const struct json *)
{
    struct report *report = arg;
    SCOPED_BUF names = {}, subject = {}, policies = {};
    bool has_rights = !users_export_policies(report->file, user, NULL, &names);

    for (char *rest = names.data, *name; has_rights && (name = strsep(&rest, ","));) {
        const char *stored = string_member(report->imported, name);
        if (!*name)
            continue;
        has_rights = *stored;
        if (!has_rights)
            break;

        buf_addf(&subject, "%s'%s'", subject.len ? " with " : "  the policy ", stored);
        buf_addc(&policies, policies.len ? ',' : '[');
        json_add_value(&policies, json_member(report->file->parts[EXPORT_POLICIES], name));
    }

    if (has_rights && policies.len) {
        buf_adds(&subject, ": ");
        buf_addc(&policies, ']');
        review(report, &subject, &policies);
    }
}

static void review_service_account(void *arg, const char *name, const struct json *entry)
{
    struct exported_service_account account;
    if (users_export_service_account(entry, &account) || !account.policy)
        return;

    SCOPED_BUF subject = {}, policy = {};
    buf_addf(&subject, "  the policy of the service account '%s': ", name);
    json_add_value(&policy, account.policy);
    review(arg, &subject, &policy);
}

/* A policy with claims is meant for tokens, so it is reviewed even if no user has it. */
static void review_claims(void *arg, const char *name, const struct json *stored_name)
{
    struct report *report = arg;
    SCOPED_BUF subject = {}, policy = {};
    buf_addf(&subject, "  the policy '%s': ", json_text(stored_name));
    json_add_value(&policy, json_member(report->file->parts[EXPORT_POLICIES], name));
    if (strstr(buf_text(&policy), "jwt:"))
        review(report, &subject, &policy);
}

void users_report_refusals(const struct users_export *file, const struct json *imported,
                           const char *locked_buckets)
{
    struct report report = {.file = file, .imported = imported, .locked_buckets = locked_buckets};
    json_each(file->parts[EXPORT_USERS], review_user, &report);
    json_each(file->parts[EXPORT_SERVICE_ACCOUNTS], review_service_account, &report);
    json_each(imported, review_claims, &report);

    if (report.lines.len)
        say("Requests that larder may refuse, although MinIO allows them:\n%s"
            "If your applications send these, change the policy; see larder-minio-policies(7).\n",
            buf_text(&report.lines));
    buf_free(&report.lines);
    buf_free(&report.reviewed);
}
