/*
 * Tests who gets a temporary access key from STS, for how long, and with which policy.
 *
 * STS is AWS's Security Token Service, which the S3 endpoint also offers (see larder-security(7)).
 * A temporary access key is called a session, and the access key that requested it is its parent. A
 * web session is requested with an OpenID Connect token.
 */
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
#include "tests/unit/fake.h"
#include "tests/unit/policy_fixture.h"
#include "tests/unit/rows.h"

#define ASSUME_ROLE   "Action=AssumeRole"
#define WEB_IDENTITY  "Action=AssumeRoleWithWebIdentity&WebIdentityToken=t"
#define DURATION      "&DurationSeconds="
#define ALLOW_READING ALLOW(TO("GetObject") ON("b/*"))
#define NOW_S         UINT64_C(4102444800) /* 2100-01-01 */
/* The access key "brief" expires 1200 seconds after NOW_S. */
#define ACCOUNTS "ann secret read\nbrief secret read,expires=2100-01-01T00:20:00Z\n"

#define HOUR_S UINT64_C(3600)
#define DAY_S  (24 * HOUR_S)

static const struct row {
    const char *name, *body;
    const char *request, *signed_by, *scope; /* By default, ann signs "POST /" for STS. */
    const char *policy;             /* These statements are appended to the body as a policy. */
    size_t policy_len;              /* The policy is padded to this length. */
    bool is_session;                /* The signer's access key is itself temporary. */
    bool is_presigned, is_version2; /* The request is presigned, or uses Signature Version 2. */
    bool is_open;                   /* The store has no credentials. */
    bool has_issuer;                /* The master has an OpenID Connect issuer. */
    /* The expected result is either an error or a session of this duration. */
    enum s3_error error;
    uint64_t seconds;
} rows[] = {
    {.name = "the default duration", .body = ASSUME_ROLE, .seconds = HOUR_S},
    {.name = "GetSessionToken", .body = "Action=GetSessionToken", .seconds = HOUR_S},
    {.name = "the shortest duration", .body = ASSUME_ROLE DURATION "900", .seconds = 900},
    {.name = "too short", .body = ASSUME_ROLE DURATION "899", .error = S3_InvalidArgument},
    {.name = "the longest duration", .body = ASSUME_ROLE DURATION "604800", .seconds = 7 * DAY_S},
    {.name = "too long", .body = ASSUME_ROLE DURATION "604801", .error = S3_InvalidArgument},
    {.name = "a duration with a unit",
     .body = ASSUME_ROLE DURATION "900s",
     .error = S3_InvalidArgument},
    {.name = "a duration in the query",
     .body = ASSUME_ROLE,
     .request = "POST /?DurationSeconds=901",
     .seconds = 901},
    {.name = "two durations",
     .body = ASSUME_ROLE DURATION "900" DURATION "900",
     .error = S3_InvalidArgument},
    {.name = "the longest web session",
     .body = WEB_IDENTITY DURATION "43200",
     .has_issuer = true,
     .seconds = 12 * HOUR_S},
    {.name = "a web session is shortened",
     .body = WEB_IDENTITY DURATION "43201",
     .has_issuer = true,
     .seconds = 12 * HOUR_S},
    {.name = "MinIO's alias",
     .body = "Action=AssumeRoleWithClientGrants&Token=t",
     .has_issuer = true,
     .seconds = HOUR_S},
    {.name = "two tokens",
     .body = WEB_IDENTITY "&Token=t",
     .has_issuer = true,
     .error = S3_InvalidArgument},
    {.name = "more than a year",
     .body = WEB_IDENTITY DURATION "31536001",
     .has_issuer = true,
     .error = S3_InvalidArgument},

    {.name = "the parent expires first",
     .body = ASSUME_ROLE,
     .signed_by = "brief",
     .seconds = 1200},
    {.name = "the parent expires later",
     .body = ASSUME_ROLE DURATION "1199",
     .signed_by = "brief",
     .seconds = 1199},
    {.name = "a session as the parent",
     .body = ASSUME_ROLE,
     .is_session = true,
     .error = S3_AccessDenied},
    {.name = "a presigned URL",
     .body = ASSUME_ROLE,
     .is_presigned = true,
     .error = S3_AccessDenied},
    {.name = "Signature Version 2",
     .body = ASSUME_ROLE,
     .is_version2 = true,
     .error = S3_AccessDenied},
    {.name = "a signature for S3",
     .body = ASSUME_ROLE,
     .scope = "d/r/s3/aws4_request",
     .error = S3_AccessDenied},
    {.name = "STS in the region",
     .body = ASSUME_ROLE,
     .scope = "d/sts/aws4_request/s3/aws4_request",
     .error = S3_AccessDenied},
    {.name = "an open store", .body = ASSUME_ROLE, .is_open = true, .error = S3_NotImplemented},
    {.name = "no issuer", .body = WEB_IDENTITY, .error = S3_NotImplemented},
    {.name = "a token for another action",
     .body = ASSUME_ROLE "&WebIdentityToken=t",
     .error = S3_InvalidArgument},
    {.name = "another action", .body = "Action=GetFederationToken", .error = S3_NotImplemented},

    {.name = "a policy",
     .body = ASSUME_ROLE "&Policy=",
     .policy = ALLOW_READING,
     .seconds = HOUR_S},
    {.name = "a web session's policy",
     .body = WEB_IDENTITY "&Policy=",
     .policy = ALLOW_READING,
     .has_issuer = true,
     .seconds = HOUR_S},
    {.name = "a byte order mark",
     .body = ASSUME_ROLE "&Policy=%EF%BB%BF",
     .policy = ALLOW_READING,
     .seconds = HOUR_S},
    {.name = "the longest policy",
     .body = ASSUME_ROLE "&Policy=",
     .policy = ALLOW_READING,
     .policy_len = 2048,
     .seconds = HOUR_S},
    {.name = "too long a policy",
     .body = ASSUME_ROLE "&Policy=",
     .policy = ALLOW_READING,
     .policy_len = 2049,
     .error = S3_MalformedPolicyDocument},
    {.name = "an empty policy",
     .body = ASSUME_ROLE "&Policy=",
     .error = S3_MalformedPolicyDocument},
    {.name = "a NUL before the policy",
     .body = ASSUME_ROLE "&Policy=%00",
     .policy = ALLOW_READING,
     .error = S3_InvalidArgument},
    {.name = "a managed policy",
     .body = ASSUME_ROLE "&PolicyArns.member.1.arn=a",
     .error = S3_InvalidArgument},
    {.name = "parameters that restrict nothing",
     .body = ASSUME_ROLE "&PolicyArns=&RoleArn=a&Tags.member.1.Key=k",
     .seconds = HOUR_S},
};

static const struct row *current; /* The fakes respond as this row says. */

/* The fakes record here what became of the request. */
static struct result {
    enum s3_error error;
    uint64_t seconds;
    struct buf policy;
} result;
static struct buf body;

FAKE(uint64_t, clock_latest_ms, const struct master *)
{
    return NOW_S * 1000;
}

FAKE(void, http_request_read_body, struct http_request *, const struct http_body_sink *sink,
     void *arg)
{
    ck_assert_uint_eq(sink->data(arg, body.data, body.len), body.len);
    sink->end(arg, ST_OK);
}

typeof(session_issue) __real_session_issue;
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

FAKE(void, s3_refuse, struct s3 *, enum s3_error error, const char *)
{
    result.error = error;
}

/* As on AWS, a temporary access key starts with "ASIA". */
FAKE(void, s3_respond, struct s3 *s3, int status)
{
    ck_assert(status == 200);
    ck_assert(strstr(buf_text(&s3->xml), "<AccessKeyId>ASIA"));
}

static void serve(void *s3)
{
    s3_sts(s3);
}

/* Returns what the check of the row's signature would have found. Nothing is really signed. */
static struct signer pretend_signed(struct credentials *credentials, const struct row *row)
{
    struct signer signer = {.has_key = !row->is_version2, .in_url = row->is_presigned};
    (void)snprintf(signer.scope, sizeof signer.scope, "%s",
                   or_else(row->scope, "d/r/sts/aws4_request"));
    if (!row->is_open) {
        const char *access_key = or_else(row->signed_by, "ann");
        ck_row(credentials_find(credentials, access_key, &signer.account));
    }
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
    struct http_request req = {};
    struct s3 s3 = {.worker = &worker,
                    .req = &req,
                    .head = &req.head,
                    .sent = &req.head,
                    .signer = pretend_signed(credentials, row)};
    parse_request(&req.head, &req.bytes, or_else(row->request, "POST /"));

    s3_read_sts(&s3, serve);

    s3.clear(s3.state);
    free(s3.state);
    account_release(s3.signer.account);
    buf_free(&s3.document);
    buf_free(&s3.xml);
    buf_free(&req.bytes);
}

TEST(a_session_gets_no_more_than_was_requested_and_is_allowed)
{
    SCOPED_BUF lines = {};
    struct credentials *credentials = credentials_new(NULL);
    buf_adds(&lines, ACCOUNTS);
    ck_assert(credentials_replace(credentials, &lines, NULL));

    FOR_EACH (row, rows) {
        SCOPED_BUF policy = {};
        current = row;
        result = (struct result){};
        if (row->policy)
            add_policy(&policy, row->policy);
        if (row->policy_len)
            buf_addf(&policy, "%*s", (int)(row->policy_len - policy.len), "");
        buf_addf(&body, "%s%s", row->body, buf_text(&policy));

        send_request(credentials, row);

        ck_row(result.error == row->error);
        ck_row(result.seconds == row->seconds);
        if (row->error == S3_OK)
            ck_row(strcmp(buf_text(&result.policy), buf_text(&policy)) == 0);

        buf_free(&result.policy);
        buf_free(&body);
    }

    credentials_free(credentials);
}

int main(void)
{
    return run_tests();
}
