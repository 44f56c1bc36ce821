/*
 * Policies and ACLs: what the parsers refuse, and what the accepted forms decide.
 *
 * JSON is written with single quotes. The macros of policy_fixture.h build statements: TO() is an
 * Action, ON() a Resource, USER() and ANYONE a Principal, and WHEN() and PROVIDED() a Condition.
 * POLICY_SILENT means that a policy neither allows nor denies a request. An *ability* is a feature
 * that all masters must have announced before a policy may use it.
 */
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/xml.h"
#include "common/http/http_head.h"
#include "master/buckets/acl_input.h"
#include "master/buckets/policy.h"
#include "tests/unit/policy_fixture.h"

#define ALLOW_ALL "'Effect':'Allow','Principal':'*','Action':'s3:*','Resource':'arn:aws:s3:::b*'"

static struct http_head head;

/* A policy belongs to the bucket "b", to a session or to an access key. OF_MINIO is a stored policy
 * that is read with MinIO's meaning. */
enum kind { OF_BUCKET, OF_SESSION, OF_KEY, OF_MINIO };

static struct policy *parse_document(enum kind kind, const char *text)
{
    char why[POLICY_WHY];
    if (kind == OF_KEY || kind == OF_MINIO)
        return policy_parse_stored(text, kind == OF_MINIO ? DIALECT_MINIO : NULL, NULL, why);
    return policy_parse(kind == OF_BUCKET ? "b" : NULL, text, strlen(text), why);
}

static struct policy *parse_as(enum kind kind, const char *statements)
{
    SCOPED_BUF text = BUF_INIT;
    return parse_document(kind, add_policy(&text, statements));
}

/* Parses a bucket policy that allows everything to everyone under this condition. Returns NULL if
 * the policy is refused. */
static struct policy *with_condition(const char *condition)
{
    char text[512];
    (void)snprintf(text, sizeof text, "{" ALLOW_ALL ",'Condition':{%s}}", condition);
    return parse_as(OF_BUCKET, text);
}

/* Returns an anonymous request from 10.1.2.3. The query is stored in the shared `head`. */
static struct policy_request request_for(enum action action, const char *key, const char *query)
{
    head.query = query;
    head.query_len = strlen(query);
    return (struct policy_request){
        .action = action, .key = key, .len = strlen(key), .head = &head, .peer = "10.1.2.3:80"};
}

START_TEST(wildcards_match_like_fnmatch)
{
    unsigned seed = 25;
    for (int round = 0; round < 20000; round++) {
        char pattern[8] = "", text[8] = "";
        for (int i = rand_r(&seed) % 8; i-- > 0;)
            pattern[i] = "ab/*?"[rand_r(&seed) % 5];
        for (int i = rand_r(&seed) % 8; i-- > 0;)
            text[i] = "ab/*"[rand_r(&seed) % 4];
        if (wildcard_matches(pattern, text, strlen(text), false) != !fnmatch(pattern, text, 0))
            ck_abort_msg("%s against %s", pattern, text);
    }

    /* A question mark matches one character, also if that has several bytes. */
    ck_assert(wildcard_matches("a?b",
                               "a\xc3\xa4"
                               "b",
                               4, false));
}
END_TEST

/* Each piece has its spelling in a policy, and its spelling for fnmatch(). */
START_TEST(escapes_match_like_backslashes_in_fnmatch)
{
    static const char *const pieces[][2] = {{"a", "a"},      {"*", "*"},      {"?", "?"},
                                            {"$", "$"},      {"}", "}"},      {"${$}", "$"},
                                            {"${*}", "\\*"}, {"${?}", "\\?"}, {"${$}{", "${"}};

    unsigned seed = 25;
    for (int round = 0; round < 100000; round++) {
        char pattern[32] = "", glob[32] = "", text[8] = "";
        char *pattern_end = pattern, *glob_end = glob;
        for (int i = rand_r(&seed) % 6; i-- > 0;) {
            size_t piece = (size_t)rand_r(&seed) % (sizeof pieces / sizeof *pieces);
            pattern_end = stpcpy(pattern_end, pieces[piece][0]);
            glob_end = stpcpy(glob_end, pieces[piece][1]);
        }
        for (int i = rand_r(&seed) % 6; i-- > 0;)
            text[i] = "a*?${}"[rand_r(&seed) % 6];
        if (has_policy_variable(pattern) ||
            wildcard_matches(pattern, text, strlen(text), false) != !fnmatch(glob, text, 0))
            ck_abort_msg("%s against %s", pattern, text);
    }

    /* Any other "${" begins a variable. */
    ck_assert(has_policy_variable("${") && has_policy_variable("${$") &&
              has_policy_variable("${$}${a}"));
}
END_TEST

/* Each element of a statement names the request or not, and is negated or not, at random. */
START_TEST(a_deny_wins_and_every_element_must_match)
{
    unsigned seed = 25;
    struct policy_request request = request_for(ACTION_GetObject, "/b/dir/k", "");
    request.account = "ann";

    for (int round = 0; round < 1000; round++) {
        struct buf text = BUF_INIT;
        enum policy_effect expected = POLICY_SILENT;
        for (int i = 1 + rand_r(&seed) % 4; i-- > 0;) {
            bool deny = rand_r(&seed) % 3 == 0, all = true, negated[3], named[3];
            for (int j = 0; j < 3; j++) {
                negated[j] = (j || deny) && rand_r(&seed) % 4 == 0;
                named[j] = rand_r(&seed) % 4 != 0;
                all &= named[j] != negated[j];
            }
            buf_addf(&text,
                     "{'Effect':'%s','%sPrincipal':{'AWS':'%s'},'%sAction':['%s'],"
                     "'%sResource':'arn:aws:s3:::b/%s'}%s",
                     deny ? "Deny" : "Allow", negated[0] ? "Not" : "", named[0] ? "ann" : "anna",
                     negated[1] ? "Not" : "", named[1] ? "S3:get*" : "s3:GetObjectAcl",
                     negated[2] ? "Not" : "", named[2] ? "d*k" : "dir", i ? "," : "");
            if (all && expected != POLICY_DENIES)
                expected = deny ? POLICY_DENIES : POLICY_ALLOWS;
        }

        struct policy *policy = parse_as(OF_BUCKET, text.data);
        ck_assert_msg(policy && policy_evaluate(policy, &request) == expected, "%s", text.data);
        policy_free(policy);
        buf_free(&text);
    }
}
END_TEST

/* `holds` is the result for the anonymous listing below the table. The policy is public unless its
 * condition limits it to a small network. */
START_TEST(a_condition_decides_access_and_whether_a_policy_is_public)
{
    static const struct {
        const char *condition;
        bool holds, is_public;
    } cases[] = {
        {"", true, true},
        {"'IpAddress':{'aws:SourceIp':['::/32','10.1.2.0/30']}", true, false},
        {"'IpAddress':{'aws:SourceIp':'10.1.2.4/30'}", false, false},
        {"'IpAddress':{'aws:SourceIp':'0.0.0.0/1'}", true, true},
        {"'IpAddress':{'aws:SourceIp':'::/0'}", false, true},
        {"'NotIpAddress':{'AWS:sourceip':'10.1.2.3'}", false, true},
        {"'Bool':{'aws:SecureTransport':'true'}", false, true},
        {"'StringEquals':{'s3:prefix':['','dir/'],'s3:delimiter':'/'}", true, true},
        {"'StringEquals':{'s3:prefix':'dir/','s3:delimiter':'-'}", false, true},
        {"'StringEqualsIgnoreCase':{'s3:prefix':'DIR/'}", true, true},
        {"'StringNotLike':{'s3:prefix':['x','d*']}", false, true},
        {"'StringLike':{'aws:Referer':'*'}", false, true},
        {"'StringLikeIfExists':{'aws:Referer':'x'}", true, true},
        {"'StringNotEquals':{'aws:Referer':'x'}", true, true},
        {"'Null':{'aws:Referer':true,'s3:prefix':'false'}", true, true},
        {"'NumericLessThanEquals':{'s3:max-keys':10}", true, true},
        {"'NumericLessThan':{'s3:max-keys':'10'}", false, true},
        {"'StringEquals':{'aws:PrincipalType':'Anonymous'}", true, true},
        {"'Null':{'aws:username':true,'s3:signatureAge':true,'s3:authType':true}", true, true},
        {"'DateLessThan':{'aws:CurrentTime':'2001-01-01T00:00:00+01:00'}", false, true},
        {"'DateGreaterThanEquals':{'aws:CurrentTime':'2001-01-01T00:00:00Z'}", true, true},
    };

    struct policy_request request =
        request_for(ACTION_ListBucket, "/b/dir/", "prefix=dir%2F&delimiter=%2F&max-keys=10");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct policy *policy = with_condition(cases[i].condition);
        ck_assert_msg(policy &&
                          (policy_evaluate(policy, &request) == POLICY_ALLOWS) == cases[i].holds &&
                          policy_is_public(policy) == cases[i].is_public,
                      "%s", cases[i].condition);
        policy_free(policy);
    }
}
END_TEST

/* Returns whether a condition holds for a request with at most one header. */
static bool holds_for(const char *condition, struct policy_request request, enum http_method method,
                      struct http_header header)
{
    struct http_head own = {.method = method,
                            .query = head.query,
                            .query_len = head.query_len,
                            .headers = {header},
                            .header_count = header.name != NULL};
    struct policy *policy = with_condition(condition);
    ck_assert_msg(policy, "%s", condition);
    request.head = &own;
    bool holds = policy_evaluate(policy, &request) == POLICY_ALLOWS;
    policy_free(policy);
    return holds;
}

/* These keys exist only for a write, even if a read sends the header. "from=" is how larder's
 * native API names the source of a copy. */
START_TEST(a_read_cannot_pass_for_a_write)
{
    static const struct {
        const char *condition, *query;
        struct http_header header;
    } cases[] = {
        {"'Null':{'s3:x-amz-copy-source':false}", "", {"x-amz-copy-source", "b/k"}},
        {"'Null':{'s3:x-amz-copy-source':false}", "from=/b/k", {0}},
        {"'Null':{'s3:x-amz-grant-read':false}", "", {"x-amz-grant-read", "id=ann"}},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct policy_request request = request_for(ACTION_GetObject, "/b/k", cases[i].query);
        request.native = *cases[i].query;
        ck_assert(holds_for(cases[i].condition, request, HTTP_PUT, cases[i].header));
        ck_assert(!holds_for(cases[i].condition, request, HTTP_GET, cases[i].header));
        ck_assert(!holds_for(cases[i].condition, request, HTTP_HEAD, cases[i].header));
    }
}
END_TEST

START_TEST(a_version_counts_only_where_it_is_used)
{
    static const struct {
        const char *key;
        enum action action;
        bool holds;
    } cases[] = {{"/b/k", ACTION_GetObjectVersion, true},
                 {"/b/k", ACTION_ListMultipartUploadParts, false},
                 {"/b/", ACTION_ListBucket, false},
                 {"/b/", ACTION_GetBucketPolicy, false}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct policy_request request =
            request_for(cases[i].action, cases[i].key, "versionId=null");
        ck_assert_msg(holds_for("'StringEquals':{'s3:versionid':'null'}", request, HTTP_GET,
                                (struct http_header){0}) == cases[i].holds,
                      "case %zu", i);
    }
}
END_TEST

START_TEST(a_policy_can_demand_conditional_writes)
{
#define CREATE_ONLY "'Null':{'s3:if-none-match':false}"
#define UNCHANGED   "'StringLike':{'s3:if-match':'*'}"
#define CREATES     "'Bool':{'s3:ObjectCreationOperation':true}"
    static const struct {
        const char *condition;
        enum action action;
        enum http_method method;
        const char *query;
        struct http_header header;
        bool holds;
    } cases[] = {
        {CREATE_ONLY, ACTION_PutObject, HTTP_PUT, "", {"if-none-match", "*"}, true},
        {CREATE_ONLY, ACTION_PutObject, HTTP_POST, "uploadId=1", {"If-None-Match", "*"}, true},
        {CREATE_ONLY, ACTION_PutObject, HTTP_PUT, "", {0}, false},
        {CREATE_ONLY, ACTION_PutObject, HTTP_PUT, "", {"If-None-Match", "\"other\""}, false},
        {CREATE_ONLY, ACTION_PutObject, HTTP_PUT, "", {"If-None-Match", ""}, false},
        {CREATE_ONLY, ACTION_DeleteObject, HTTP_DELETE, "", {"If-None-Match", "*"}, false},
        {CREATE_ONLY, ACTION_GetObject, HTTP_GET, "", {"If-None-Match", "*"}, false},
        {UNCHANGED, ACTION_PutObject, HTTP_PUT, "", {"If-Match", "\"a\""}, true},
        {UNCHANGED, ACTION_DeleteObject, HTTP_DELETE, "", {"If-Match", "\"a\""}, true},
        {UNCHANGED, ACTION_PutObject, HTTP_PUT, "", {0}, false},
        {UNCHANGED, ACTION_GetObject, HTTP_GET, "", {"If-Match", "\"a\""}, false},
        {CREATES, ACTION_PutObject, HTTP_PUT, "", {0}, true},
        {CREATES, ACTION_PutObject, HTTP_PUT, "uploads", {0}, true},
        {CREATES, ACTION_PutObject, HTTP_POST, "uploadId=1", {0}, true},
        {CREATES, ACTION_PutObject, HTTP_POST, "uploads", {0}, false},
        {CREATES, ACTION_PutObject, HTTP_PUT, "partNumber=1&uploadId=1", {0}, false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct policy_request request = request_for(cases[i].action, "/b/k", cases[i].query);
        ck_assert_msg(holds_for(cases[i].condition, request, cases[i].method, cases[i].header) ==
                          cases[i].holds,
                      "case %zu", i);
    }
}
END_TEST

START_TEST(a_policy_needs_the_abilities_of_all_its_keys)
{
    static const struct {
        const char *condition;
        unsigned needs;
    } cases[] = {
        {"'Null':{'s3:prefix':true}", 0},
        {"'Null':{'s3:prefix':true,'s3:x-amz-content-sha256':true}", ABILITY_POLICIES_1_4},
        {"'Null':{'s3:if-match':true,'aws:username':true}",
         ABILITY_POLICIES_1_4 | ABILITY_POLICIES_1_5},
        {CREATE_ONLY, ABILITY_POLICIES_1_5},
        {CREATES, ABILITY_POLICIES_1_5},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct policy *policy = with_condition(cases[i].condition);
        ck_assert_msg(policy && policy_needs(policy) == cases[i].needs, "%s", cases[i].condition);
        policy_free(policy);
    }
}
END_TEST

START_TEST(the_arn_of_a_caller_needs_an_ability)
{
    struct policy *policy =
        parse_as(OF_BUCKET, "{'Effect':'Deny','Action':'*','Resource':'arn:aws:s3:::b/*',"
                            "'Principal':{'AWS':'arn:aws:iam::000000000000:user/ann'}}");
    ck_assert(policy && policy_needs(policy) == ABILITY_CALLER_ARNS);
    policy_free(policy);
}
END_TEST

#define ON_PRIVATE "'Action':'*','Resource':'arn:aws:s3:::b/private'"
#define DENY_ANONYMOUS                                                                             \
    "{'Effect':'Deny','Principal':'*'," ON_PRIVATE                                                 \
    ",'Condition':{'StringEquals':{'aws:PrincipalType':'Anonymous'}}}"

/* The request is signed by ann. A grant to everyone does not give her what anonymous clients are
 * denied, but a grant that names her, or all users, does. */
START_TEST(a_signature_does_not_get_around_a_deny_for_anonymous_clients)
{
    static const struct {
        const char *statements, *key;
        enum policy_effect effect;
    } cases[] = {
        {"{" ALLOW_ALL "}," DENY_ANONYMOUS, "/b/private", POLICY_SILENT},
        {"{" ALLOW_ALL "}," DENY_ANONYMOUS, "/b/open", POLICY_ALLOWS},
        {"{'Effect':'Allow','Principal':{'AWS':'ann'}," ON_PRIVATE "}," DENY_ANONYMOUS,
         "/b/private", POLICY_ALLOWS},
        {"{" ALLOW_ALL
         ",'Condition':{'StringEquals':{'aws:PrincipalType':'User'}}}," DENY_ANONYMOUS,
         "/b/private", POLICY_ALLOWS},
        {"{" ALLOW_ALL "},{'Effect':'Deny','NotPrincipal':{'AWS':'ann'}," ON_PRIVATE "}",
         "/b/private", POLICY_ALLOWS},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct policy *policy = parse_as(OF_BUCKET, cases[i].statements);
        struct policy_request request = request_for(ACTION_GetObject, cases[i].key, "");
        request.account = request.own_name = "ann";
        ck_assert_msg(policy && policy_evaluate(policy, &request) == cases[i].effect, "case %zu",
                      i);
        policy_free(policy);
    }
}
END_TEST

START_TEST(an_unknown_address_denies_and_never_allows)
{
    struct policy_request request = request_for(ACTION_GetObject, "/b/k", "");
    struct policy *allow = with_condition("'NotIpAddress':{'aws:SourceIp':'192.0.2.1'}");
    struct policy *deny =
        parse_as(OF_BUCKET, "{'Effect':'Deny','Principal':'*','Action':'*','Resource':'*',"
                            "'Condition':{'IpAddress':{'aws:SourceIp':'192.0.2.1'}}}");
    request.peer = NULL;
    ck_assert(allow && policy_evaluate(allow, &request) == POLICY_SILENT);
    ck_assert(policy_evaluate(deny, &request) == POLICY_DENIES);
    policy_free(allow);
    policy_free(deny);
}
END_TEST

START_TEST(what_would_be_ignored_is_refused)
{
    static const char *const statements[] = {
        "",
        "{}",
        "1",
        "{" ALLOW_ALL ",'NotAction':'s3:*'}",
        "{" ALLOW_ALL ",'Effect':'Deny'}",
        "{" ALLOW_ALL ",'Condition':[]}",
        "{" ALLOW_ALL ",'condition':{}}",
        "{'Effect':'allow','Principal':'*','Action':'*','Resource':'*'}",
        "{'Effect':'Allow','NotPrincipal':{'AWS':'ann'},'Action':'*','Resource':'*'}",
        "{'Effect':'Deny','Principal':{'Service':'x'},'Action':'*','Resource':'*'}",
        "{'Effect':'Deny','Principal':{'AWS':'an*'},'Action':'*','Resource':'*'}",
        "{'Effect':'Deny','Principal':{'AWS':'arn:aws:iam::1:role/r'},'Action':'*','Resource':'*'}",
        "{'Effect':'Deny','Principal':'*','Action':[],'Resource':'*'}",
        /* The action is for objects, but the resource is a bucket. */
        "{'Effect':'Deny','Principal':'*','Action':'s3:GetObject','Resource':'arn:aws:s3:::b'}",
        /* A bucket policy cannot have variables. */
        "{'Effect':'Deny','Principal':'*','Action':'*','Resource':'arn:aws:s3:::b/${aws:userid}'}",
        /* A delete does not have this condition key. */
        ("{'Effect':'Deny','Principal':'*','Action':'s3:DeleteObject','Resource':'*',"
         "'Condition':{'Null':{'s3:ExistingObjectTag/a':true}}}"),
    };
    static const char *const refused[] = {"'Bool':{}",
                                          "'Bool':{'aws:SecureTransport':'yes'}",
                                          "'Bool':{'s3:prefix':true}",
                                          "'NullIfExists':{'s3:prefix':true}",
                                          "'ForAnyValue:StringLike':{'s3:prefix':'a'}",
                                          "'DateLessThan':{'aws:CurrentTime':'2030'}",
                                          "'StringLike':{'aws:CurrentTime':'20*'}",
                                          "'StringLike':{'s3:prefix':[]}",
                                          "'StringLike':{'s3:prefixes':'a'}",
                                          "'StringLike':{'s3:RequestObjectTag/':'a'}",
                                          "'StringLike':{'aws:SourceIp':'10.*'}",
                                          "'IpAddress':{'aws:SourceIp':'10.0.0.0/33'}",
                                          "'IpAddress':{'aws:SourceIp':'10'}"};

    for (size_t i = 0; i < sizeof statements / sizeof statements[0]; i++)
        ck_assert_msg(!parse_as(OF_BUCKET, statements[i]), "%s", statements[i]);
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        ck_assert_msg(!with_condition(refused[i]), "%s", refused[i]);
}
END_TEST

/* --- The kinds of policy --- */

/* `levels` has a character for each kind, in the order bucket, session, access key, MinIO. It is
 * '-' if the kind refuses the text, or N if the policy needs release 1.N. */
static void expect_levels(const char *text, const char *levels)
{
    for (enum kind kind = OF_BUCKET; kind <= OF_MINIO; kind++) {
        struct policy *policy = parse_document(kind, text);
        unsigned needs = policy_needs(policy);
        int level = needs & ABILITY_POLICIES_1_5 ? '5' : needs ? '4' : '3';
        ck_assert_msg((policy ? level : '-') == levels[kind], "kind %d: %.300s", kind, text);
        policy_free(policy);
    }
}

#define EVERYTHING TO("*") ON("*")

START_TEST(each_kind_of_policy_accepts_only_what_it_enforces)
{
    static const struct {
        const char *levels, *text;
    } statements[] =
        {
            {"-333", ALLOW(EVERYTHING)},
            {"3--3", ALLOW(ANYONE EVERYTHING)},
            {"3--3", DENY(",'NotPrincipal':{'CanonicalUser':'ann'}" EVERYTHING)},
            {"---3", DENY(",'Principal':'ann'" EVERYTHING)},
            {"---3", DENY(USER("") EVERYTHING)},
            {"---3", DENY(USER("anonymous") EVERYTHING)},
            {"3--3", DENY(USER("anonymous2") EVERYTHING)},
            {"---3", DENY(USER("${aws:username}") EVERYTHING)},
            {"---3", DENY(USER("arn:aws:iam::*:root") EVERYTHING)},
            {"---3", DENY(ANYONE TO("*") ON("bb/*"))},
            {"---3", DENY(ANYONE TO("*") ON("B/*"))},
            {"---3", ALLOW(ANYONE TO("ListBucket") ON("b/*"))},
            {"---3", DENY(TO("ListBucket") ON("b/*"))},
            {"-333", ALLOW(TO("ListBucket") ON("b/*"))},
            {"-333", DENY(TO("GetObject") NOT_ON("b"))},
            {"---3", DENY(TO("GetObject") ON("*") PROVIDED("StringLike", "s3:prefix", "a"))},
            {"--33",
             DENY(TO("ListAllMyBuckets") ON("*") PROVIDED("StringLike", "aws:Referer", "a"))},
            {"-3--", ALLOW(TO("GetObjekt") ON("*"))},
            {"----", DENY(TO("GetObject" AND "PutObjekt") ON("*"))},
            {"----", ALLOW(NOT_TO("GetObjekt") ON("*"))},
            {"----", ALLOW(ANYONE TO("GetObject" AND "PutObjekt") ON("*"))},
            {"-3--", ALLOW(",'Action':'GetObject'" ON("*"))},
            {"-333", ALLOW(TO("DeleteBucketCors") ON("*"))},
            {"-333", ALLOW(",'Action':'sqs:*'" ON("*") PROVIDED("Bool", "sqs:x", "true"))},
            {"----", DENY(",'Action':'sqs:*'" ON("*"))},
            {"--33", DENY(",'Action':['admin:Heal','KMS:*','s3:ListenNotification']")},
            {"-333", ALLOW(TO("*") ",'Resource':'arn:aws:sqs:::q'")},
            {"----", ALLOW(TO("*") ",'NotResource':'arn:aws:sqs:::q'")},
            {"-3--", ALLOW(TO("*") ",'Resource':'b/*'")},
            {"--33", DENY(TO("*") ON("b/${aws:username}"))},
            {"--33", DENY(EVERYTHING PROVIDED("StringLike", "s3:prefix", "${aws:username}"))},
            {"--55", DENY(TO("*") ON("b/${jwt:sub}"))},
            {"--55", DENY(EVERYTHING PROVIDED("StringLike", "s3:prefix", "${jwt:email}"))},
            {"--55", DENY(EVERYTHING PROVIDED("ForAnyValue:StringLike", "jwt:groups", "a"))},
            {"---5", DENY(ANYONE EVERYTHING PROVIDED("StringLike", "jwt:sub", "a"))},
            {"----", DENY(EVERYTHING PROVIDED("StringLike", "jwt:name", "a"))},
            {"----", DENY(TO("*") ON("b/${jwt:groups}"))},
            {"----", DENY(TO("*"))},
            {"----", DENY(EVERYTHING NOT_ON("b"))},
            {"----", DENY(EVERYTHING ",'Sid':1")},
            {"----", DENY(EVERYTHING ",'Sid Effect':''")},
            {"---4", DENY(EVERYTHING NOT_TO("GetObject"))},
            {"---4", DENY(",'Action':[]" NOT_TO("GetObject") ON("*"))},
            {"---4", DENY(EVERYTHING PROVIDED("ForAnyValue:StringLike", "s3:prefix", "a"))},
            {"---5", DENY(EVERYTHING NOT_TO("GetObject") WHEN(CREATES))},
            {"---4", ""},
        },
      documents[] = {
          {"-333", "{'Version':'2008-10-17','Id':'a','ID':'b','Statement':" DENY(EVERYTHING) "}"},
          {"---3", "{'Version':'','Statement':" DENY(EVERYTHING) "}"},
          {"----", "{'Version':'2020-10-17','Statement':" DENY(EVERYTHING) "}"},
          {"----", "{'Id':1,'Statement':" DENY(EVERYTHING) "}"},
          {"----", "{'Statements':[],'Statement':" DENY(EVERYTHING) "}"},
          {"----", "{'Version':'2012-10-17'}"},
          {"----", "{"},
      };

    FOR_EACH (row, statements) {
        SCOPED_BUF text = BUF_INIT;
        expect_levels(add_policy(&text, row->text), row->levels);
    }
    FOR_EACH (row, documents) {
        SCOPED_BUF text = BUF_INIT;
        expect_levels(add_json(&text, row->text), row->levels);
    }

    /* A policy may have 20 KiB, and not a byte more. */
    SCOPED_BUF longest = BUF_INIT;
    add_policy(&longest, DENY(EVERYTHING));
    buf_addf(&longest, "%*s", 20 * 1024 - (int)longest.len, "");
    expect_levels(longest.data, "-333");
    expect_levels(add_json(&longest, " "), "----");
}
END_TEST

START_TEST(a_policy_is_summarized_from_all_statements)
{
#define LOCAL PROVIDED("IpAddress", "aws:SourceIp", "10.0.0.0/8")
    static const struct {
        const char *statements;
        bool is_public, lets_write, denies, reads_tags, reads_encryption;
    } rows[] = {
        {ALLOW(ANYONE TO("Get*" AND "List*") ON("*")) ALLOW(USER("ann") EVERYTHING),
         .is_public = true},
        {ALLOW(ANYONE TO("Delete*") ON("*")) ALLOW(ANYONE TO("Get*") ON("*")), .is_public = true,
         .lets_write = true},
        {DENY(ANYONE EVERYTHING) ALLOW(ANYONE EVERYTHING LOCAL), .denies = true},
        {ALLOW(ANYONE EVERYTHING WHEN("'IpAddress':{'aws:SourceIp':'10.0.0.1'}," CREATES)),
         .is_public = false},
        {ALLOW(USER("ann") EVERYTHING WHEN("'Null':{'s3:ExistingObjectTag/a':true}," CREATES)),
         .reads_tags = true},
        {ALLOW(USER("ann") TO("GetObjectAcl") ON("*")
                   PROVIDED("Null", "s3:ExistingObjectTag/a", "true")),
         .reads_tags = false},
        {ALLOW(USER("ann") EVERYTHING PROVIDED("Null", "s3:RequestObjectTag/a", "true")),
         .reads_tags = false},
        {ALLOW(USER("ann")
                   EVERYTHING WHEN("'Null':{'s3:x-amz-server-side-encryption':true}," CREATES)),
         .reads_encryption = true},
    };

    FOR_EACH (row, rows) {
        struct policy *policy = parse_as(OF_BUCKET, row->statements);
        ck_assert_msg(policy && policy_is_public(policy) == row->is_public &&
                          policy_lets_everyone_write(policy) == row->lets_write &&
                          policy_has_deny(policy) == row->denies &&
                          policy_reads_object(policy, ACTION_GetObject) == row->reads_tags &&
                          !policy_reads_object(policy, ACTION_PutObject) &&
                          policy_reads_encryption(policy) == row->reads_encryption,
                      "%s", row->statements);
        policy_free(policy);
    }
}
END_TEST

START_TEST(the_allowed_folders_are_listed)
{
    /* Each allowed resource gives its folder once, up to the first wildcard, and followed by a NUL.
     * A bucket with a wildcard, a Deny and a NotResource give none. */
    static const char expected[] = "/a/\0/b/ann/\0/c/d/";
    SCOPED_BUF folders = BUF_INIT;
    struct policy *policy = parse_as(
        OF_KEY, ALLOW(TO("*") ON("a")) ALLOW(TO("*") ON("a/*"))
                    ALLOW(TO("*") ON("b/${aws:username}/*")) ALLOW(TO("*") ON("c/d/e?/f"))
                        ALLOW(TO("*") ON("x*/")) DENY(TO("*") ON("y")) ALLOW(TO("*") NOT_ON("z")));
    policy_add_folders(policy, "ann", NULL, &folders);
    ck_assert_uint_eq(folders.len, sizeof expected);
    ck_assert_mem_eq(folders.data, expected, sizeof expected);
    policy_free(policy);
}
END_TEST

/* The request is anonymous, so ${aws:username} has no value. */
START_TEST(a_resource_with_an_unknown_name_denies_and_never_allows)
{
    const struct policy_request request = request_for(ACTION_GetObject, "/b/k", "");
    struct policy *allow = parse_as(OF_KEY, ALLOW(TO("*") NOT_ON("b/${aws:username}") LOCAL));
    struct policy *deny = parse_as(OF_KEY, DENY(TO("*") ON("b/${aws:username}") LOCAL));
    ck_assert(allow && policy_evaluate(allow, &request) == POLICY_SILENT);
    ck_assert(policy_evaluate(deny, &request) == POLICY_DENIES);
    policy_free(allow);
    policy_free(deny);
}
END_TEST

/* --- ACLs --- */

/* The result is an S3 error code, or the stored form of the ACL: its owner, followed by
 * PERMISSION:GRANTEE for each grant. "*all" is the group of everyone. */
START_TEST(an_acl_document_grants_what_it_says)
{
#define GRANT(grantee, permission)                                                                 \
    "<AccessControlList><Grant><Grantee>" grantee "</Grantee><Permission>" permission              \
    "</Permission></Grant></AccessControlList>"
    static const struct {
        const char *content, *result;
    } rows[] = {
        {"<Owner><ID>ann</ID></Owner>" GRANT("<ID>bob</ID>", "READ_ACP"), "ann READ_ACP:bob"},
        {"<Owner><ID/></Owner>", "ann"},
        {"<Owner><ID>bob</ID></Owner>", "AccessDenied"},
        {GRANT("<ID/><URI>" ACL_URI_EVERYONE "</URI>", "WRITE"), "ann WRITE:*all"},
        {GRANT("<URI>everyone</URI>", "READ"), "InvalidArgument"},
        {GRANT("<EmailAddress>" ACL_URI_EVERYONE "</EmailAddress>", "READ"),
         "UnresolvableGrantByEmailAddress"},
        {GRANT("<ID>bob</ID>", "READ_"), "MalformedACLError"},
        {GRANT("<ID>bob</ID><ID>eve</ID>", "READ"), "MalformedACLError"},
        {"<Grant/>", "MalformedACLError"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF text = BUF_INIT, acl = BUF_INIT;
        SCOPED_XML *root = NULL;
        struct setting_error error;
        buf_addf(&text, "<AccessControlPolicy>%s</AccessControlPolicy>", row->content);
        ck_assert(!xml_parse(&root, text.data, text.len));
        acl_begin(&acl, "ann");
        const char *result = acl_add_document(&acl, root, "ann", &error) ? acl.data : error.code;
        ck_assert_msg(!strcmp(result, row->result), "%s: %s", row->content, result);
    }
}
END_TEST

START_TEST(a_malformed_acl_is_invalid_and_grants_nothing)
{
    static const char *const texts[] = {"",
                                        "*all READ:bob",
                                        "ann READ",
                                        "ann READ:",
                                        "ann REA:bob",
                                        "ann READ:*any",
                                        "ann READ:bob%00"};

    FOR_EACH (text, texts) {
        const struct acl acl = {*text, strlen(*text)};
        ck_assert_msg(!acl_is_valid(acl) && !acl_granted(acl, "bob", true), "%s", *text);
    }

    /* An ACL may have 100 grants. */
    SCOPED_BUF many = BUF_INIT;
    acl_begin(&many, "ann");
    for (int count = 1; count <= 101; count++) {
        acl_add(&many, ACL_READ, ACL_ACCOUNT, "bob");
        ck_assert(acl_is_valid((struct acl){many.data, many.len}) == (count <= 100));
    }
}
END_TEST

/* `given` collects the permissions of each item of `grantees`. The first three are accounts: the
 * owner, one that is spelled like a group, and one that needs escaping. The last two are groups. */
START_TEST(grants_in_headers_reach_their_grantees)
{
    static const char *const grantees[] = {"id=owner", " ID = \"*all\" ", "id=\"a b,c:%\"",
                                           "uri=" ACL_URI_AUTHENTICATED,
                                           "uri=\"" ACL_URI_EVERYONE "\""};

    unsigned seed = 25;
    struct setting_error error;
    for (int round = 0; round < 500; round++) {
        struct buf text = BUF_INIT;
        unsigned given[5] = {0};
        acl_begin(&text, "owner");
        for (int i = rand_r(&seed) % 4; i-- > 0;) {
            char header[256];
            int a = rand_r(&seed) % 5, b = rand_r(&seed) % 5;
            unsigned permission = 1U << rand_r(&seed) % 4;
            (void)snprintf(header, sizeof header, "%s,%s", grantees[a], grantees[b]);
            ck_assert(acl_add_header(&text, permission, header, &error));
            given[a] |= permission;
            given[b] |= permission;
        }

        /* NULL is an anonymous client, and the last argument says whether groups count. Grants to
         * the owner never count. */
        const struct acl acl = {text.data, text.len};
        ck_assert(acl_is_valid(acl) && acl_is_public(acl) == (given[3] || given[4]));
        ck_assert_uint_eq(acl_granted(acl, NULL, true), given[4]);
        ck_assert_uint_eq(acl_granted(acl, "a b,c:%", true), given[2] | given[3] | given[4]);
        ck_assert_uint_eq(acl_granted(acl, "*all", false), given[1]);
        ck_assert_uint_eq(acl_granted(acl, "owner", false), 0);
        buf_free(&text);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {wildcards_match_like_fnmatch,
                                  escapes_match_like_backslashes_in_fnmatch,
                                  a_deny_wins_and_every_element_must_match,
                                  a_condition_decides_access_and_whether_a_policy_is_public,
                                  a_read_cannot_pass_for_a_write,
                                  a_version_counts_only_where_it_is_used,
                                  a_policy_can_demand_conditional_writes,
                                  a_policy_needs_the_abilities_of_all_its_keys,
                                  the_arn_of_a_caller_needs_an_ability,
                                  a_signature_does_not_get_around_a_deny_for_anonymous_clients,
                                  an_unknown_address_denies_and_never_allows,
                                  what_would_be_ignored_is_refused,
                                  each_kind_of_policy_accepts_only_what_it_enforces,
                                  a_policy_is_summarized_from_all_statements,
                                  the_allowed_folders_are_listed,
                                  a_resource_with_an_unknown_name_denies_and_never_allows,
                                  an_acl_document_grants_what_it_says,
                                  a_malformed_acl_is_invalid_and_grants_nothing,
                                  grants_in_headers_reach_their_grantees,
                                  NULL};
    Suite *suite = suite_create("policy");
    suite_case(suite, "policy", tests);
    return suite_run(suite);
}
