/* Who gets a temporary access key, for how long, and with which policy (larder-security(7)). */
#include <stdio.h>
#include <stdlib.h>

#include "common/access/accounts/credentials.h"
#include "common/access/session.h"
#include "common/http/server/http_conn.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/oidc/exchange.h"
#include "master/s3/s3.h"
#include "master/s3/sts.h"
#include "master/shards/old_servers.h"
#include "tests/unit/fake.h"
#include "tests/unit/policy_fixture.h"
#include "tests/unit/rows.h"

#define ROLE    "Action=AssumeRole"
#define WEB     "Action=AssumeRoleWithWebIdentity&WebIdentityToken=t"
#define LASTS   "&DurationSeconds="
#define READING ALLOW(TO("GetObject") ON("b/*"))
#define NOW_S   UINT64_C(4102444800) /* 2100-01-01 */
/* The access key "brief" expires 1200 seconds after NOW_S. */
#define ACCOUNTS "ann secret read\nbrief secret read,expires=2100-01-01T00:20:00Z\n"

static const struct row {
    const char *name, *body;
    const char *request, *by, *scope; /* By default, ann signs "POST /" for STS. */
    const char *policy;               /* These statements are appended to the body as a policy. */
    size_t policy_len;                /* The policy is padded to this length. */
    bool is_session;                  /* The signer's access key is itself temporary. */
    bool in_url, is_version2;         /* The request is presigned, or uses Signature Version 2. */
    bool is_open;                     /* The store has no credentials. */
    bool has_issuer;                  /* The master has an OpenID Connect issuer. */
    bool has_old_server; /* A server of the store is too old to enforce a session's policy. */
    /* The expected result is either an error or a session of this duration. */
    enum s3_error error;
    uint64_t seconds;
} rows[] = {
    {"the default duration", ROLE, .seconds = 3600},
    {"GetSessionToken", "Action=GetSessionToken", .seconds = 3600},
    {"the shortest duration", ROLE LASTS "900", .seconds = 900},
    {"too short", ROLE LASTS "899", .error = S3_InvalidArgument},
    {"the longest duration", ROLE LASTS "604800", .seconds = 604800},
    {"too long", ROLE LASTS "604801", .error = S3_InvalidArgument},
    {"a duration with a unit", ROLE LASTS "900s", .error = S3_InvalidArgument},
    {"a duration in the query", ROLE, "POST /?DurationSeconds=901", .seconds = 901},
    {"two durations", ROLE LASTS "900" LASTS "900", .error = S3_InvalidArgument},
    {"the longest web session", WEB LASTS "43200", .has_issuer = true, .seconds = 43200},
    {"a web session is shortened", WEB LASTS "43201", .has_issuer = true, .seconds = 43200},
    {"MinIO's alias", "Action=AssumeRoleWithClientGrants&Token=t", .has_issuer = true,
     .seconds = 3600},
    {"two tokens", WEB "&Token=t", .has_issuer = true, .error = S3_InvalidArgument},
    {"more than a year", WEB LASTS "31536001", .has_issuer = true, .error = S3_InvalidArgument},

    {"the parent expires first", ROLE, .by = "brief", .seconds = 1200},
    {"the parent expires later", ROLE LASTS "1199", .by = "brief", .seconds = 1199},
    {"a session as the parent", ROLE, .is_session = true, .error = S3_AccessDenied},
    {"a presigned URL", ROLE, .in_url = true, .error = S3_AccessDenied},
    {"Signature Version 2", ROLE, .is_version2 = true, .error = S3_AccessDenied},
    {"a signature for S3", ROLE, .scope = "d/r/s3/aws4_request", .error = S3_AccessDenied},
    {"STS in the region", ROLE, .scope = "d/sts/aws4_request/s3/aws4_request",
     .error = S3_AccessDenied},
    {"an open store", ROLE, .is_open = true, .error = S3_NotImplemented},
    {"no issuer", WEB, .error = S3_NotImplemented},
    {"a token for another action", ROLE "&WebIdentityToken=t", .error = S3_InvalidArgument},
    {"another action", "Action=GetFederationToken", .error = S3_NotImplemented},

    {"a policy", ROLE "&Policy=", .policy = READING, .seconds = 3600},
    {"a web session's policy", WEB "&Policy=", .policy = READING, .has_issuer = true,
     .seconds = 3600},
    {"a byte order mark", ROLE "&Policy=%EF%BB%BF", .policy = READING, .seconds = 3600},
    {"the longest policy", ROLE "&Policy=", .policy = READING, .policy_len = 2048, .seconds = 3600},
    {"too long a policy", ROLE "&Policy=", .policy = READING, .policy_len = 2049,
     .error = S3_MalformedPolicyDocument},
    {"an empty policy", ROLE "&Policy=", .error = S3_MalformedPolicyDocument},
    {"a NUL before the policy", ROLE "&Policy=%00", .policy = READING, .error = S3_InvalidArgument},
    {"a server is too old for the policy", ROLE "&Policy=", .policy = READING,
     .has_old_server = true, .error = S3_MalformedPolicyDocument},
    {"a managed policy", ROLE "&PolicyArns.member.1.arn=a", .error = S3_InvalidArgument},
    {"parameters that restrict nothing", ROLE "&PolicyArns=&RoleArn=a&Tags.member.1.Key=k",
     .seconds = 3600},
};

static const struct row *current;
static struct result {
    enum s3_error error;
    uint64_t seconds;
    struct buf policy;
} result;
static struct buf body;

FAKE(uint64_t, clock_latest_ms, const struct master *master UNUSED)
{
    return NOW_S * 1000;
}

FAKE(bool, old_servers_allow_policy, const struct master *master UNUSED, unsigned needed UNUSED,
     char why[OLD_SERVERS_WHY])
{
    why[0] = 0;
    return !current->has_old_server;
}

FAKE(void, http_request_read_body, struct http_request *req UNUSED,
     const struct http_body_sink *sink, void *arg)
{
    ck_assert_uint_eq(sink->data(arg, body.data, body.len), body.len);
    sink->end(arg, ST_OK);
}

__typeof__(session_issue) __real_session_issue;
FAKE(enum status, session_issue, const struct account *parent, const char *description,
     const char *policy, struct session_key *key)
{
    result.seconds = key->expires_s - NOW_S;
    buf_adds(&result.policy, policy);
    return __real_session_issue(parent, description, policy, key);
}

/* A request with a web identity token ends here, before the token is verified. */
FAKE(void, exchange_start_eager, struct exchange *exchange)
{
    result.seconds = exchange->seconds;
    buf_adds(&result.policy, exchange->policy);
}

FAKE(void, s3_refuse, struct s3 *s3 UNUSED, enum s3_error error, const char *why UNUSED)
{
    result.error = error;
}

/* As on AWS, a temporary access key starts with "ASIA". */
FAKE(void, s3_respond, struct s3 *s3, int status)
{
    ck_assert(status == 200 && strstr(buf_text(&s3->xml), "<AccessKeyId>ASIA"));
}

static void serve(void *s3)
{
    s3_sts(s3);
}

/* Returns what the check of the row's signature would have found. Nothing is really signed. */
static struct signer sign(struct credentials *credentials, const struct row *row)
{
    struct signer signer = {.has_key = !row->is_version2, .in_url = row->in_url};
    (void)snprintf(signer.scope, sizeof signer.scope, "%s",
                   or_else(row->scope, "d/r/sts/aws4_request"));
    ck_row(row->is_open || credentials_find(credentials, or_else(row->by, "ann"), &signer.account));
    if (row->is_session) {
        struct account *parent = signer.account;
        signer.account = account_new_session(parent, "ASIA", "secret", 0, "");
        account_release(parent);
    }
    return signer;
}

static void send_request(struct credentials *credentials, const struct row *row)
{
    /* Any pointer other than NULL serves as the issuer. */
    struct master master = {.issuer = row->has_issuer ? (void *)credentials : NULL};
    struct worker worker = {.master = &master};
    struct http_request req = {0};
    struct s3 s3 = {.worker = &worker,
                    .req = &req,
                    .head = &req.head,
                    .sent = &req.head,
                    .signer = sign(credentials, row)};
    parse_request(&req.head, &req.bytes, or_else(row->request, "POST /"));
    s3_read_sts(&s3, serve);
    s3.clear(s3.state);
    free(s3.state);
    account_release(s3.signer.account);
    buf_free(&s3.document);
    buf_free(&s3.xml);
    buf_free(&req.bytes);
}

START_TEST(a_session_gets_no_more_than_was_requested_and_is_allowed)
{
    SCOPED_BUF lines = BUF_INIT;
    struct credentials *credentials = credentials_new(NULL);
    buf_adds(&lines, ACCOUNTS);
    ck_assert(credentials_replace(credentials, &lines, NULL));

    FOR_EACH (row, rows) {
        SCOPED_BUF policy = BUF_INIT;
        current = row;
        result = (struct result){0};
        if (row->policy)
            add_policy(&policy, row->policy);
        if (row->policy_len)
            buf_addf(&policy, "%*s", (int)(row->policy_len - policy.len), "");
        buf_addf(&body, "%s%s", row->body, buf_text(&policy));

        send_request(credentials, row);
        ck_row(result.error == row->error);
        ck_row(result.seconds == row->seconds);
        ck_row(row->error || !strcmp(buf_text(&result.policy), buf_text(&policy)));

        buf_free(&result.policy);
        buf_free(&body);
    }

    credentials_free(credentials);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_session_gets_no_more_than_was_requested_and_is_allowed, NULL};
    Suite *suite = suite_create("sts");
    suite_case(suite, "sts", tests);
    return suite_run(suite);
}
