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

static unsigned seed = 25;

static int random_below(int limit)
{
    return rand_r(&seed) % limit;
}

/* Fills a zeroed array with fewer than `limit` random letters of the alphabet. */
static void random_text(char *text, int limit, const char *alphabet)
{
    for (int i = random_below(limit) - 1; i >= 0; i--)
        text[i] = alphabet[random_below((int)strlen(alphabet))];
}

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

static struct http_head head_of(enum http_method method, const char *query)
{
    return (struct http_head){.method = method, .query = query, .query_len = strlen(query)};
}

static const struct http_head plain_get = {.method = HTTP_GET, .query = ""};

/* Returns an anonymous request from 10.1.2.3. */
static struct policy_request request_for(enum action action, const char *key,
                                         const struct http_head *head)
{
    return (struct policy_request){
        .action = action, .key = key, .len = strlen(key), .head = head, .peer = "10.1.2.3:80"};
}

static bool matches(const char *pattern, const char *text)
{
    const bool ignore_case = false;
    return wildcard_matches(pattern, text, strlen(text), ignore_case);
}

START_TEST(wildcards_match_like_fnmatch)
{
    for (int round = 0; round < 20000; round++) {
        char pattern[8] = "";
        random_text(pattern, sizeof pattern, "ab/*?");
        char text[8] = "";
        random_text(text, sizeof text, "ab/*");

        bool expected = fnmatch(pattern, text, 0) == 0;
        ck_assert_msg(matches(pattern, text) == expected, "%s against %s", pattern, text);
    }
}
END_TEST

START_TEST(a_question_mark_matches_a_character_of_several_bytes)
{
    ck_assert(matches("a?b", "aäb"));
}
END_TEST

START_TEST(escapes_match_like_backslashes_in_fnmatch)
{
    static const struct {
        const char *in_policy, *in_fnmatch;
    } pieces[] = {{"a", "a"},    {"*", "*"},      {"?", "?"},      {"$", "$"},     {"}", "}"},
                  {"${$}", "$"}, {"${*}", "\\*"}, {"${?}", "\\?"}, {"${$}{", "${"}};

    for (int round = 0; round < 100000; round++) {
        char pattern[32] = "";
        char glob[32] = "";
        char *pattern_end = pattern;
        char *glob_end = glob;
        for (int left = random_below(6); left > 0; left--) {
            int piece = random_below(ROW_COUNT(pieces));
            pattern_end = stpcpy(pattern_end, pieces[piece].in_policy);
            glob_end = stpcpy(glob_end, pieces[piece].in_fnmatch);
        }
        char text[6] = "";
        random_text(text, sizeof text, "a*?${}");

        ck_assert_msg(!has_policy_variable(pattern), "%s", pattern);
        bool expected = fnmatch(glob, text, 0) == 0;
        ck_assert_msg(matches(pattern, text) == expected, "%s against %s", pattern, text);
    }
}
END_TEST

START_TEST(a_dollar_and_a_brace_begin_a_variable_unless_they_are_an_escape)
{
    ck_assert(has_policy_variable("${"));
    ck_assert(has_policy_variable("${$"));
    ck_assert(has_policy_variable("${$}${a}"));
}
END_TEST

/* The Principal, Action or Resource of a statement. */
struct element {
    bool is_negated; /* It is spelled NotPrincipal, NotAction or NotResource. */
    bool names_request;
};

static struct element random_element(bool may_be_negated)
{
    struct element element;
    element.is_negated = may_be_negated && random_below(4) == 0;
    element.names_request = random_below(4) != 0;
    return element;
}

static bool element_matches(struct element element)
{
    return element.names_request != element.is_negated;
}

/* Appends a random statement, and returns its effect on ann's GetObject of "/b/dir/k". */
static enum policy_effect add_random_statement(struct buf *text)
{
    bool denies = random_below(3) == 0;
    struct element principal = random_element(denies); /* Only a Deny may have a NotPrincipal. */
    struct element action = random_element(true);
    struct element resource = random_element(true);

    buf_addf(text, "{'Effect':'%s',", denies ? "Deny" : "Allow");
    buf_addf(text, "'%sPrincipal':{'AWS':'%s'},", principal.is_negated ? "Not" : "",
             principal.names_request ? "ann" : "anna");
    buf_addf(text, "'%sAction':['%s'],", action.is_negated ? "Not" : "",
             action.names_request ? "S3:get*" : "s3:GetObjectAcl");
    buf_addf(text, "'%sResource':'arn:aws:s3:::b/%s'}", resource.is_negated ? "Not" : "",
             resource.names_request ? "d*k" : "dir");

    if (!element_matches(principal) || !element_matches(action) || !element_matches(resource))
        return POLICY_SILENT;
    return denies ? POLICY_DENIES : POLICY_ALLOWS;
}

START_TEST(a_deny_wins_and_every_element_must_match)
{
    struct policy_request request = request_for(ACTION_GetObject, "/b/dir/k", &plain_get);
    request.account = "ann";

    for (int round = 0; round < 1000; round++) {
        SCOPED_BUF text = BUF_INIT;
        enum policy_effect expected = POLICY_SILENT;
        for (int left = 1 + random_below(4); left > 0; left--) {
            enum policy_effect effect = add_random_statement(&text);
            if (effect != POLICY_SILENT && expected != POLICY_DENIES)
                expected = effect;
        }

        struct policy *policy = parse_as(OF_BUCKET, text.data);

        ck_assert_msg(policy != NULL, "%s", text.data);
        ck_assert_msg(policy_evaluate(policy, &request) == expected, "%s", text.data);
        policy_free(policy);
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
        {"", .holds = true, .is_public = true},
        {"'IpAddress':{'aws:SourceIp':['::/32','10.1.2.0/30']}", .holds = true, .is_public = false},
        {"'IpAddress':{'aws:SourceIp':'10.1.2.4/30'}", .holds = false, .is_public = false},
        {"'IpAddress':{'aws:SourceIp':'0.0.0.0/1'}", .holds = true, .is_public = true},
        {"'IpAddress':{'aws:SourceIp':'::/0'}", .holds = false, .is_public = true},
        {"'NotIpAddress':{'AWS:sourceip':'10.1.2.3'}", .holds = false, .is_public = true},
        {"'Bool':{'aws:SecureTransport':'true'}", .holds = false, .is_public = true},
        {"'StringEquals':{'s3:prefix':['','dir/'],'s3:delimiter':'/'}", .holds = true,
         .is_public = true},
        {"'StringEquals':{'s3:prefix':'dir/','s3:delimiter':'-'}", .holds = false,
         .is_public = true},
        {"'StringEqualsIgnoreCase':{'s3:prefix':'DIR/'}", .holds = true, .is_public = true},
        {"'StringNotLike':{'s3:prefix':['x','d*']}", .holds = false, .is_public = true},
        {"'StringLike':{'aws:Referer':'*'}", .holds = false, .is_public = true},
        {"'StringLikeIfExists':{'aws:Referer':'x'}", .holds = true, .is_public = true},
        {"'StringNotEquals':{'aws:Referer':'x'}", .holds = true, .is_public = true},
        {"'Null':{'aws:Referer':true,'s3:prefix':'false'}", .holds = true, .is_public = true},
        {"'NumericLessThanEquals':{'s3:max-keys':10}", .holds = true, .is_public = true},
        {"'NumericLessThan':{'s3:max-keys':'10'}", .holds = false, .is_public = true},
        {"'StringEquals':{'aws:PrincipalType':'Anonymous'}", .holds = true, .is_public = true},
        {"'Null':{'aws:username':true,'s3:signatureAge':true,'s3:authType':true}", .holds = true,
         .is_public = true},
        {"'DateLessThan':{'aws:CurrentTime':'2001-01-01T00:00:00+01:00'}", .holds = false,
         .is_public = true},
        {"'DateGreaterThanEquals':{'aws:CurrentTime':'2001-01-01T00:00:00Z'}", .holds = true,
         .is_public = true},
    };

    const struct http_head head = head_of(HTTP_GET, "prefix=dir%2F&delimiter=%2F&max-keys=10");
    const struct policy_request request = request_for(ACTION_ListBucket, "/b/dir/", &head);
    FOR_EACH (row, cases) {
        struct policy *policy = with_condition(row->condition);
        ck_assert_msg(policy != NULL, "%s", row->condition);

        bool holds = policy_evaluate(policy, &request) == POLICY_ALLOWS;

        ck_assert_msg(holds == row->holds, "%s", row->condition);
        ck_assert_msg(policy_is_public(policy) == row->is_public, "%s", row->condition);
        policy_free(policy);
    }
}
END_TEST

/* Adds a header, unless it has no name. */
static void add_header(struct http_head *head, struct http_header header)
{
    if (header.name)
        head->headers[head->header_count++] = header;
}

static bool holds_for(const char *condition, const struct policy_request *request)
{
    struct policy *policy = with_condition(condition);
    ck_assert_msg(policy, "%s", condition);
    bool holds = policy_evaluate(policy, request) == POLICY_ALLOWS;
    policy_free(policy);
    return holds;
}

/* Otherwise, a read could send the header to get what a policy allows only to a write. */
START_TEST(the_condition_keys_of_a_write_do_not_exist_for_a_read)
{
    static const struct {
        const char *name, *condition, *query;
        struct http_header header;
        bool is_native; /* The request uses larder's own API instead of S3. */
    } cases[] = {
        {.name = "the source of a copy",
         .condition = "'Null':{'s3:x-amz-copy-source':false}",
         .query = "",
         .header = {"x-amz-copy-source", "b/k"}},
        {.name = "the source of a native copy",
         .condition = "'Null':{'s3:x-amz-copy-source':false}",
         .query = "from=/b/k",
         .is_native = true},
        {.name = "a grant",
         .condition = "'Null':{'s3:x-amz-grant-read':false}",
         .query = "",
         .header = {"x-amz-grant-read", "id=ann"}},
    };

    FOR_EACH (row, cases) {
        struct http_head head = head_of(HTTP_PUT, row->query);
        add_header(&head, row->header);
        struct policy_request request = request_for(ACTION_GetObject, "/b/k", &head);
        request.native = row->is_native;
        ck_row(holds_for(row->condition, &request));

        head.method = HTTP_GET;
        ck_row(!holds_for(row->condition, &request));

        head.method = HTTP_HEAD;
        ck_row(!holds_for(row->condition, &request));
    }
}
END_TEST

START_TEST(a_version_id_counts_only_for_an_action_that_uses_it)
{
    static const struct {
        const char *name, *key;
        enum action action;
        bool holds;
    } cases[] = {
        {"a read of a version", "/b/k", ACTION_GetObjectVersion, .holds = true},
        {"a listing of parts", "/b/k", ACTION_ListMultipartUploadParts, .holds = false},
        {"a listing of objects", "/b/", ACTION_ListBucket, .holds = false},
        {"a read of the policy", "/b/", ACTION_GetBucketPolicy, .holds = false},
    };

    const struct http_head head = head_of(HTTP_GET, "versionId=null");
    FOR_EACH (row, cases) {
        const struct policy_request request = request_for(row->action, row->key, &head);
        ck_row(holds_for("'StringEquals':{'s3:versionid':'null'}", &request) == row->holds);
    }
}
END_TEST

/* Conditions about conditional writes. */
#define HAS_IF_NONE_MATCH "'Null':{'s3:if-none-match':false}"
#define HAS_IF_MATCH      "'StringLike':{'s3:if-match':'*'}"
#define CREATES_OBJECT    "'Bool':{'s3:ObjectCreationOperation':true}"

START_TEST(a_policy_can_demand_conditional_writes)
{
    static const struct {
        const char *name, *condition;
        enum action action;
        enum http_method method;
        const char *query;
        struct http_header header;
        bool holds;
    } cases[] = {
        {.name = "a PUT with If-None-Match",
         .condition = HAS_IF_NONE_MATCH,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .header = {"if-none-match", "*"},
         .holds = true},
        {.name = "a completion with If-None-Match",
         .condition = HAS_IF_NONE_MATCH,
         .action = ACTION_PutObject,
         .method = HTTP_POST,
         .query = "uploadId=1",
         .header = {"If-None-Match", "*"},
         .holds = true},
        {.name = "a PUT without If-None-Match",
         .condition = HAS_IF_NONE_MATCH,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .holds = false},
        {.name = "If-None-Match with an ETag",
         .condition = HAS_IF_NONE_MATCH,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .header = {"If-None-Match", "\"other\""},
         .holds = false},
        {.name = "an empty If-None-Match",
         .condition = HAS_IF_NONE_MATCH,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .header = {"If-None-Match", ""},
         .holds = false},
        {.name = "a DELETE with If-None-Match",
         .condition = HAS_IF_NONE_MATCH,
         .action = ACTION_DeleteObject,
         .method = HTTP_DELETE,
         .header = {"If-None-Match", "*"},
         .holds = false},
        {.name = "a GET with If-None-Match",
         .condition = HAS_IF_NONE_MATCH,
         .action = ACTION_GetObject,
         .method = HTTP_GET,
         .header = {"If-None-Match", "*"},
         .holds = false},
        {.name = "a PUT with If-Match",
         .condition = HAS_IF_MATCH,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .header = {"If-Match", "\"a\""},
         .holds = true},
        {.name = "a DELETE with If-Match",
         .condition = HAS_IF_MATCH,
         .action = ACTION_DeleteObject,
         .method = HTTP_DELETE,
         .header = {"If-Match", "\"a\""},
         .holds = true},
        {.name = "a PUT without If-Match",
         .condition = HAS_IF_MATCH,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .holds = false},
        {.name = "a GET with If-Match",
         .condition = HAS_IF_MATCH,
         .action = ACTION_GetObject,
         .method = HTTP_GET,
         .header = {"If-Match", "\"a\""},
         .holds = false},
        {.name = "a PUT",
         .condition = CREATES_OBJECT,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .holds = true},
        {.name = "a PUT with ?uploads",
         .condition = CREATES_OBJECT,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .query = "uploads",
         .holds = true},
        {.name = "the completion of an upload",
         .condition = CREATES_OBJECT,
         .action = ACTION_PutObject,
         .method = HTTP_POST,
         .query = "uploadId=1",
         .holds = true},
        {.name = "the start of an upload",
         .condition = CREATES_OBJECT,
         .action = ACTION_PutObject,
         .method = HTTP_POST,
         .query = "uploads",
         .holds = false},
        {.name = "a part",
         .condition = CREATES_OBJECT,
         .action = ACTION_PutObject,
         .method = HTTP_PUT,
         .query = "partNumber=1&uploadId=1",
         .holds = false},
    };

    FOR_EACH (row, cases) {
        struct http_head head = head_of(row->method, or_else(row->query, ""));
        add_header(&head, row->header);
        const struct policy_request request = request_for(row->action, "/b/k", &head);

        ck_row(holds_for(row->condition, &request) == row->holds);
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
        {HAS_IF_NONE_MATCH, ABILITY_POLICIES_1_5},
        {CREATES_OBJECT, ABILITY_POLICIES_1_5},
    };

    FOR_EACH (row, cases) {
        struct policy *policy = with_condition(row->condition);
        ck_assert_msg(policy != NULL, "%s", row->condition);
        ck_assert_msg(policy_needs(policy) == row->needs, "%s", row->condition);
        policy_free(policy);
    }
}
END_TEST

START_TEST(the_arn_of_a_caller_needs_an_ability)
{
    struct policy *policy =
        parse_as(OF_BUCKET, "{'Effect':'Deny','Action':'*','Resource':'arn:aws:s3:::b/*',"
                            "'Principal':{'AWS':'arn:aws:iam::000000000000:user/ann'}}");

    ck_assert_ptr_nonnull(policy);
    ck_assert_uint_eq(policy_needs(policy), ABILITY_CALLER_ARNS);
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
        const char *name, *statements, *key;
        enum policy_effect effect;
    } cases[] = {
        {"a grant to everyone", "{" ALLOW_ALL "}," DENY_ANONYMOUS, "/b/private", POLICY_SILENT},
        {"a key that the Deny does not cover", "{" ALLOW_ALL "}," DENY_ANONYMOUS, "/b/open",
         POLICY_ALLOWS},
        {"a grant to ann",
         "{'Effect':'Allow','Principal':{'AWS':'ann'}," ON_PRIVATE "}," DENY_ANONYMOUS,
         "/b/private", POLICY_ALLOWS},
        {"a grant to all users",
         "{" ALLOW_ALL
         ",'Condition':{'StringEquals':{'aws:PrincipalType':'User'}}}," DENY_ANONYMOUS,
         "/b/private", POLICY_ALLOWS},
        {"a Deny for all except ann",
         "{" ALLOW_ALL "},{'Effect':'Deny','NotPrincipal':{'AWS':'ann'}," ON_PRIVATE "}",
         "/b/private", POLICY_ALLOWS},
    };

    FOR_EACH (row, cases) {
        struct policy *policy = parse_as(OF_BUCKET, row->statements);
        struct policy_request request = request_for(ACTION_GetObject, row->key, &plain_get);
        request.account = "ann";
        request.own_name = "ann";

        ck_row(policy != NULL);
        ck_row(policy_evaluate(policy, &request) == row->effect);
        policy_free(policy);
    }
}
END_TEST

START_TEST(an_unknown_address_denies_and_never_allows)
{
    struct policy_request request = request_for(ACTION_GetObject, "/b/k", &plain_get);
    struct policy *allow = with_condition("'NotIpAddress':{'aws:SourceIp':'192.0.2.1'}");
    struct policy *deny =
        parse_as(OF_BUCKET, "{'Effect':'Deny','Principal':'*','Action':'*','Resource':'*',"
                            "'Condition':{'IpAddress':{'aws:SourceIp':'192.0.2.1'}}}");
    request.peer = NULL;
    ck_assert_ptr_nonnull(allow);

    ck_assert_int_eq(policy_evaluate(allow, &request), POLICY_SILENT);
    ck_assert_int_eq(policy_evaluate(deny, &request), POLICY_DENIES);
    policy_free(allow);
    policy_free(deny);
}
END_TEST

START_TEST(a_statement_that_would_not_be_enforced_is_refused)
{
    static const struct {
        const char *name, *statement;
    } rows[] = {
        {"no statement", ""},
        {"an empty statement", "{}"},
        {"a number", "1"},
        {"both Action and NotAction", "{" ALLOW_ALL ",'NotAction':'s3:*'}"},
        {"two effects", "{" ALLOW_ALL ",'Effect':'Deny'}"},
        {"a list as the Condition", "{" ALLOW_ALL ",'Condition':[]}"},
        {"a member in lower case", "{" ALLOW_ALL ",'condition':{}}"},
        {"an effect in lower case",
         "{'Effect':'allow','Principal':'*','Action':'*','Resource':'*'}"},
        {"an Allow with NotPrincipal",
         "{'Effect':'Allow','NotPrincipal':{'AWS':'ann'},'Action':'*','Resource':'*'}"},
        {"a service as the principal",
         "{'Effect':'Deny','Principal':{'Service':'x'},'Action':'*','Resource':'*'}"},
        {"a wildcard in a principal",
         "{'Effect':'Deny','Principal':{'AWS':'an*'},'Action':'*','Resource':'*'}"},
        {"a role as the principal", "{'Effect':'Deny','Principal':{'AWS':'arn:aws:iam::1:role/r'},"
                                    "'Action':'*','Resource':'*'}"},
        {"no action", "{'Effect':'Deny','Principal':'*','Action':[],'Resource':'*'}"},
        {"an action for objects on a bucket",
         "{'Effect':'Deny','Principal':'*','Action':'s3:GetObject','Resource':'arn:aws:s3:::b'}"},
        {"a variable in a bucket policy", "{'Effect':'Deny','Principal':'*','Action':'*',"
                                          "'Resource':'arn:aws:s3:::b/${aws:userid}'}"},
        {"a condition key that a delete does not have",
         "{'Effect':'Deny','Principal':'*','Action':'s3:DeleteObject','Resource':'*',"
         "'Condition':{'Null':{'s3:ExistingObjectTag/a':true}}}"},
    };

    FOR_EACH (row, rows)
        ck_row(parse_as(OF_BUCKET, row->statement) == NULL);
}
END_TEST

START_TEST(a_condition_that_would_not_be_enforced_is_refused)
{
    static const struct {
        const char *name, *condition;
    } rows[] = {
        {"no key", "'Bool':{}"},
        {"not a boolean", "'Bool':{'aws:SecureTransport':'yes'}"},
        {"Bool for a text", "'Bool':{'s3:prefix':true}"},
        {"Null with IfExists", "'NullIfExists':{'s3:prefix':true}"},
        {"ForAnyValue for a single value", "'ForAnyValue:StringLike':{'s3:prefix':'a'}"},
        {"an incomplete date", "'DateLessThan':{'aws:CurrentTime':'2030'}"},
        {"StringLike for a date", "'StringLike':{'aws:CurrentTime':'20*'}"},
        {"no value", "'StringLike':{'s3:prefix':[]}"},
        {"an unknown key", "'StringLike':{'s3:prefixes':'a'}"},
        {"a tag without a name", "'StringLike':{'s3:RequestObjectTag/':'a'}"},
        {"StringLike for an address", "'StringLike':{'aws:SourceIp':'10.*'}"},
        {"a network of 33 bits", "'IpAddress':{'aws:SourceIp':'10.0.0.0/33'}"},
        {"an incomplete address", "'IpAddress':{'aws:SourceIp':'10'}"},
    };

    FOR_EACH (row, rows)
        ck_row(with_condition(row->condition) == NULL);
}
END_TEST

/* --- The kinds of policy --- */

/* The oldest release that all masters must run for a policy, or REFUSED if it cannot be parsed. */
enum release { REFUSED, V1_3, V1_4, V1_5 };

/* A text, and its outcome as each kind of policy. A kind that a row omits must refuse the text. */
struct outcomes {
    const char *name, *text;
    enum release bucket, session, key, minio;
};
#define REFUSED_BY_ALL .bucket = REFUSED

static enum release release_for(enum kind kind, const char *document)
{
    struct policy *policy = parse_document(kind, document);
    if (!policy)
        return REFUSED;
    unsigned needs = policy_needs(policy);
    policy_free(policy);
    if (needs & ABILITY_POLICIES_1_5)
        return V1_5;
    return needs ? V1_4 : V1_3;
}

static void assert_outcomes(const char *document, const struct outcomes *row)
{
    ck_row(release_for(OF_BUCKET, document) == row->bucket);
    ck_row(release_for(OF_SESSION, document) == row->session);
    ck_row(release_for(OF_KEY, document) == row->key);
    ck_row(release_for(OF_MINIO, document) == row->minio);
}

#define EVERYTHING TO("*") ON("*")

START_TEST(each_kind_of_policy_accepts_only_the_statements_that_it_enforces)
{
    static const struct outcomes rows[] = {
        {"no principal", ALLOW(EVERYTHING), .session = V1_3, .key = V1_3, .minio = V1_3},
        {"everyone as the principal", ALLOW(ANYONE EVERYTHING), .bucket = V1_3, .minio = V1_3},
        {"a NotPrincipal", DENY(",'NotPrincipal':{'CanonicalUser':'ann'}" EVERYTHING),
         .bucket = V1_3, .minio = V1_3},
        {"a bare name as the principal", DENY(",'Principal':'ann'" EVERYTHING), .minio = V1_3},
        {"an empty principal", DENY(USER("") EVERYTHING), .minio = V1_3},
        {"the user anonymous", DENY(USER("anonymous") EVERYTHING), .minio = V1_3},
        {"a user whose name begins with anonymous", DENY(USER("anonymous2") EVERYTHING),
         .bucket = V1_3, .minio = V1_3},
        {"a variable as the principal", DENY(USER("${aws:username}") EVERYTHING), .minio = V1_3},
        {"a wildcard in a principal's ARN", DENY(USER("arn:aws:iam::*:root") EVERYTHING),
         .minio = V1_3},
        {"another bucket", DENY(ANYONE TO("*") ON("bb/*")), .minio = V1_3},
        {"the bucket in upper case", DENY(ANYONE TO("*") ON("B/*")), .minio = V1_3},
        {"a bucket action on objects, for everyone", ALLOW(ANYONE TO("ListBucket") ON("b/*")),
         .minio = V1_3},
        {"a Deny of a bucket action on objects", DENY(TO("ListBucket") ON("b/*")), .minio = V1_3},
        {"an Allow of a bucket action on objects", ALLOW(TO("ListBucket") ON("b/*")),
         .session = V1_3, .key = V1_3, .minio = V1_3},
        {"an object action on all except a bucket", DENY(TO("GetObject") NOT_ON("b")),
         .session = V1_3, .key = V1_3, .minio = V1_3},
        {"a condition key that the action lacks",
         DENY(TO("GetObject") ON("*") PROVIDED("StringLike", "s3:prefix", "a")), .minio = V1_3},
        {"a condition on the listing of buckets",
         DENY(TO("ListAllMyBuckets") ON("*") PROVIDED("StringLike", "aws:Referer", "a")),
         .key = V1_3, .minio = V1_3},
        {"an Allow of a misspelled action", ALLOW(TO("GetObjekt") ON("*")), .session = V1_3},
        {"a Deny of a misspelled action", DENY(TO("GetObject" AND "PutObjekt") ON("*")),
         REFUSED_BY_ALL},
        {"a misspelled NotAction", ALLOW(NOT_TO("GetObjekt") ON("*")), REFUSED_BY_ALL},
        {"a misspelled action for everyone", ALLOW(ANYONE TO("GetObject" AND "PutObjekt") ON("*")),
         REFUSED_BY_ALL},
        {"an action without its service", ALLOW(",'Action':'GetObject'" ON("*")), .session = V1_3},
        {"the action DeleteBucketCors", ALLOW(TO("DeleteBucketCors") ON("*")), .session = V1_3,
         .key = V1_3, .minio = V1_3},
        {"an Allow for another service",
         ALLOW(",'Action':'sqs:*'" ON("*") PROVIDED("Bool", "sqs:x", "true")), .session = V1_3,
         .key = V1_3, .minio = V1_3},
        {"a Deny for another service", DENY(",'Action':'sqs:*'" ON("*")), REFUSED_BY_ALL},
        {"MinIO's own actions", DENY(",'Action':['admin:Heal','KMS:*','s3:ListenNotification']"),
         .key = V1_3, .minio = V1_3},
        {"a Resource of another service", ALLOW(TO("*") ",'Resource':'arn:aws:sqs:::q'"),
         .session = V1_3, .key = V1_3, .minio = V1_3},
        {"a NotResource of another service", ALLOW(TO("*") ",'NotResource':'arn:aws:sqs:::q'"),
         REFUSED_BY_ALL},
        {"a resource that is no ARN", ALLOW(TO("*") ",'Resource':'b/*'"), .session = V1_3},
        {"the user name in a resource", DENY(TO("*") ON("b/${aws:username}")), .key = V1_3,
         .minio = V1_3},
        {"the user name in a condition",
         DENY(EVERYTHING PROVIDED("StringLike", "s3:prefix", "${aws:username}")), .key = V1_3,
         .minio = V1_3},
        {"a token's claim in a resource", DENY(TO("*") ON("b/${jwt:sub}")), .key = V1_5,
         .minio = V1_5},
        {"a token's claim in a condition",
         DENY(EVERYTHING PROVIDED("StringLike", "s3:prefix", "${jwt:email}")), .key = V1_5,
         .minio = V1_5},
        {"a token's groups as a condition key",
         DENY(EVERYTHING PROVIDED("ForAnyValue:StringLike", "jwt:groups", "a")), .key = V1_5,
         .minio = V1_5},
        {"a token's claim with a principal",
         DENY(ANYONE EVERYTHING PROVIDED("StringLike", "jwt:sub", "a")), .minio = V1_5},
        {"an unsupported claim", DENY(EVERYTHING PROVIDED("StringLike", "jwt:name", "a")),
         REFUSED_BY_ALL},
        {"a token's groups in a resource", DENY(TO("*") ON("b/${jwt:groups}")), REFUSED_BY_ALL},
        {"no resource", DENY(TO("*")), REFUSED_BY_ALL},
        {"both Resource and NotResource", DENY(EVERYTHING NOT_ON("b")), REFUSED_BY_ALL},
        {"a number as the Sid", DENY(EVERYTHING ",'Sid':1"), REFUSED_BY_ALL},
        {"two member names in one", DENY(EVERYTHING ",'Sid Effect':''"), REFUSED_BY_ALL},
        {"both Action and NotAction", DENY(EVERYTHING NOT_TO("GetObject")), .minio = V1_4},
        {"an empty Action with NotAction", DENY(",'Action':[]" NOT_TO("GetObject") ON("*")),
         .minio = V1_4},
        {"ForAnyValue for a single value",
         DENY(EVERYTHING PROVIDED("ForAnyValue:StringLike", "s3:prefix", "a")), .minio = V1_4},
        {"both Action and NotAction, with a newer key",
         DENY(EVERYTHING NOT_TO("GetObject") WHEN(CREATES_OBJECT)), .minio = V1_5},
        {"no statement", "", .minio = V1_4},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF document = BUF_INIT;
        add_policy(&document, row->text);
        assert_outcomes(document.data, row);
    }
}
END_TEST

START_TEST(a_document_needs_a_known_version_and_known_members)
{
    static const struct outcomes rows[] = {
        {"the old version, with Id and ID",
         "{'Version':'2008-10-17','Id':'a','ID':'b','Statement':" DENY(EVERYTHING) "}",
         .session = V1_3, .key = V1_3, .minio = V1_3},
        {"an empty version", "{'Version':'','Statement':" DENY(EVERYTHING) "}", .minio = V1_3},
        {"an unknown version", "{'Version':'2020-10-17','Statement':" DENY(EVERYTHING) "}",
         REFUSED_BY_ALL},
        {"a number as the Id", "{'Id':1,'Statement':" DENY(EVERYTHING) "}", REFUSED_BY_ALL},
        {"an unknown member", "{'Statements':[],'Statement':" DENY(EVERYTHING) "}", REFUSED_BY_ALL},
        {"no Statement", "{'Version':'2012-10-17'}", REFUSED_BY_ALL},
        {"invalid JSON", "{", REFUSED_BY_ALL},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF document = BUF_INIT;
        add_json(&document, row->text);
        assert_outcomes(document.data, row);
    }
}
END_TEST

START_TEST(a_policy_may_have_20_kib)
{
    SCOPED_BUF document = BUF_INIT;
    add_policy(&document, DENY(EVERYTHING));
    buf_addf(&document, "%*s", 20 * 1024 - (int)document.len, "");
    assert_outcomes(document.data,
                    &(struct outcomes){"20 KiB", .session = V1_3, .key = V1_3, .minio = V1_3});

    buf_addc(&document, ' ');
    assert_outcomes(document.data, &(struct outcomes){"one byte more", REFUSED_BY_ALL});
}
END_TEST

#define FROM_PRIVATE_NETWORK PROVIDED("IpAddress", "aws:SourceIp", "10.0.0.0/8")

START_TEST(a_policy_is_summarized_from_all_statements)
{
    static const struct {
        const char *name, *statements;
        bool is_public, lets_write, denies, reads_tags, reads_encryption;
    } rows[] = {
        {"everyone reads, and ann does everything",
         ALLOW(ANYONE TO("Get*" AND "List*") ON("*")) ALLOW(USER("ann") EVERYTHING),
         .is_public = true},
        {"everyone deletes and reads",
         ALLOW(ANYONE TO("Delete*") ON("*")) ALLOW(ANYONE TO("Get*") ON("*")), .is_public = true,
         .lets_write = true},
        {"a Deny, and an Allow for a private network",
         DENY(ANYONE EVERYTHING) ALLOW(ANYONE EVERYTHING FROM_PRIVATE_NETWORK), .denies = true},
        {"an Allow for one address",
         ALLOW(ANYONE EVERYTHING WHEN("'IpAddress':{'aws:SourceIp':'10.0.0.1'}," CREATES_OBJECT)),
         .is_public = false},
        {"the tags of an existing object",
         ALLOW(USER("ann")
                   EVERYTHING WHEN("'Null':{'s3:ExistingObjectTag/a':true}," CREATES_OBJECT)),
         .reads_tags = true},
        {"those tags for another action than GetObject",
         ALLOW(USER("ann") TO("GetObjectAcl") ON("*")
                   PROVIDED("Null", "s3:ExistingObjectTag/a", "true")),
         .reads_tags = false},
        {"the tags of the request",
         ALLOW(USER("ann") EVERYTHING PROVIDED("Null", "s3:RequestObjectTag/a", "true")),
         .reads_tags = false},
        {"the encryption header",
         ALLOW(USER("ann") EVERYTHING WHEN(
             "'Null':{'s3:x-amz-server-side-encryption':true}," CREATES_OBJECT)),
         .reads_encryption = true},
    };

    FOR_EACH (row, rows) {
        struct policy *policy = parse_as(OF_BUCKET, row->statements);

        ck_row(policy != NULL);
        ck_row(policy_is_public(policy) == row->is_public);
        ck_row(policy_lets_everyone_write(policy) == row->lets_write);
        ck_row(policy_has_deny(policy) == row->denies);
        ck_row(policy_reads_object(policy, ACTION_GetObject) == row->reads_tags);
        ck_row(!policy_reads_object(policy, ACTION_PutObject));
        ck_row(policy_reads_encryption(policy) == row->reads_encryption);
        policy_free(policy);
    }
}
END_TEST

START_TEST(the_allowed_folders_are_listed)
{
    SCOPED_BUF statements = BUF_INIT;
    /* Each allowed resource gives its folder once, up to the first wildcard. */
    buf_adds(&statements, ALLOW(TO("*") ON("a")));
    buf_adds(&statements, ALLOW(TO("*") ON("a/*")));
    buf_adds(&statements, ALLOW(TO("*") ON("b/${aws:username}/*")));
    buf_adds(&statements, ALLOW(TO("*") ON("c/d/e?/f")));
    /* A bucket with a wildcard, a Deny and a NotResource give no folder. */
    buf_adds(&statements, ALLOW(TO("*") ON("x*/")));
    buf_adds(&statements, DENY(TO("*") ON("y")));
    buf_adds(&statements, ALLOW(TO("*") NOT_ON("z")));
    struct policy *policy = parse_as(OF_KEY, statements.data);

    SCOPED_BUF folders = BUF_INIT;
    policy_add_folders(policy, "ann", NULL, &folders);

    static const char expected[] = "/a/\0/b/ann/\0/c/d/"; /* A NUL follows each folder. */
    ck_assert_uint_eq(folders.len, sizeof expected);
    ck_assert_mem_eq(folders.data, expected, sizeof expected);
    policy_free(policy);
}
END_TEST

/* The request is anonymous, so ${aws:username} has no value. */
START_TEST(a_resource_with_an_unknown_name_denies_and_never_allows)
{
    const struct policy_request request = request_for(ACTION_GetObject, "/b/k", &plain_get);
    struct policy *allow =
        parse_as(OF_KEY, ALLOW(TO("*") NOT_ON("b/${aws:username}") FROM_PRIVATE_NETWORK));
    struct policy *deny =
        parse_as(OF_KEY, DENY(TO("*") ON("b/${aws:username}") FROM_PRIVATE_NETWORK));
    ck_assert_ptr_nonnull(allow);

    ck_assert_int_eq(policy_evaluate(allow, &request), POLICY_SILENT);
    ck_assert_int_eq(policy_evaluate(deny, &request), POLICY_DENIES);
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
        const char *name, *content, *result;
    } rows[] = {
        {"a grant to an account", "<Owner><ID>ann</ID></Owner>" GRANT("<ID>bob</ID>", "READ_ACP"),
         "ann READ_ACP:bob"},
        {"an empty owner", "<Owner><ID/></Owner>", "ann"},
        {"another owner", "<Owner><ID>bob</ID></Owner>", "AccessDenied"},
        {"a grant to everyone", GRANT("<ID/><URI>" ACL_URI_EVERYONE "</URI>", "WRITE"),
         "ann WRITE:*all"},
        {"an unknown group", GRANT("<URI>everyone</URI>", "READ"), "InvalidArgument"},
        {"an email address", GRANT("<EmailAddress>" ACL_URI_EVERYONE "</EmailAddress>", "READ"),
         "UnresolvableGrantByEmailAddress"},
        {"an unknown permission", GRANT("<ID>bob</ID>", "READ_"), "MalformedACLError"},
        {"two grantees in one grant", GRANT("<ID>bob</ID><ID>eve</ID>", "READ"),
         "MalformedACLError"},
        {"a grant outside the list", "<Grant/>", "MalformedACLError"},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF text = BUF_INIT, acl = BUF_INIT;
        SCOPED_XML *root = NULL;
        struct setting_error error;
        buf_addf(&text, "<AccessControlPolicy>%s</AccessControlPolicy>", row->content);
        ck_assert(!xml_parse(&root, text.data, text.len));
        acl_begin(&acl, "ann");

        bool is_accepted = acl_add_document(&acl, root, "ann", &error);

        const char *result = is_accepted ? acl.data : error.code;
        ck_assert_msg(!strcmp(result, row->result), "%s: %s", row->name, result);
    }
}
END_TEST

/* These return the permissions of an account, or of an anonymous client if `account` is NULL. */
static unsigned granted_with_groups(struct acl acl, const char *account)
{
    return acl_granted(acl, account, true);
}

static unsigned granted_without_groups(struct acl acl, const char *account)
{
    return acl_granted(acl, account, false);
}

START_TEST(a_malformed_acl_is_invalid_and_grants_nothing)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"no owner", ""},
        {"a group as the owner", "*all READ:bob"},
        {"no grantee", "ann READ"},
        {"an empty grantee", "ann READ:"},
        {"an unknown permission", "ann REA:bob"},
        {"an unknown group", "ann READ:*any"},
        {"a NUL in a name", "ann READ:bob%00"},
    };

    FOR_EACH (row, rows) {
        const struct acl acl = {row->text, strlen(row->text)};
        ck_row(!acl_is_valid(acl));
        ck_row(granted_with_groups(acl, "bob") == 0);
    }
}
END_TEST

START_TEST(an_acl_may_have_100_grants)
{
    SCOPED_BUF text = BUF_INIT;
    acl_begin(&text, "ann");
    for (int count = 1; count <= 100; count++) {
        acl_add(&text, ACL_READ, ACL_ACCOUNT, "bob");
        ck_assert(acl_is_valid((struct acl){text.data, text.len}));
    }

    acl_add(&text, ACL_READ, ACL_ACCOUNT, "bob");
    ck_assert(!acl_is_valid((struct acl){text.data, text.len}));
}
END_TEST

START_TEST(grants_in_headers_reach_their_grantees)
{
    enum { OWNER, NAMED_LIKE_A_GROUP, NEEDS_ESCAPING, AUTHENTICATED, EVERYONE, GRANTEES };
    static const char *const grantees[GRANTEES] = {
        [OWNER] = "id=owner",
        [NAMED_LIKE_A_GROUP] = " ID = \"*all\" ",
        [NEEDS_ESCAPING] = "id=\"a b,c:%\"",
        [AUTHENTICATED] = "uri=" ACL_URI_AUTHENTICATED,
        [EVERYONE] = "uri=\"" ACL_URI_EVERYONE "\"",
    };

    for (int round = 0; round < 500; round++) {
        /* Add up to three headers. Each gives one of the four permission bits to two grantees. */
        unsigned given[GRANTEES] = {0};
        SCOPED_BUF text = BUF_INIT;
        acl_begin(&text, "owner");
        for (int left = random_below(4); left > 0; left--) {
            int first = random_below(GRANTEES);
            int second = random_below(GRANTEES);
            unsigned permission = 1U << random_below(4);
            char header[256];
            (void)snprintf(header, sizeof header, "%s,%s", grantees[first], grantees[second]);
            struct setting_error error;
            ck_assert(acl_add_header(&text, permission, header, &error));
            given[first] |= permission;
            given[second] |= permission;
        }

        const struct acl acl = {text.data, text.len};
        unsigned given_to_groups = given[AUTHENTICATED] | given[EVERYONE];
        ck_assert(acl_is_valid(acl));
        ck_assert(acl_is_public(acl) == (given_to_groups != 0));
        ck_assert_uint_eq(granted_with_groups(acl, NULL), given[EVERYONE]);
        ck_assert_uint_eq(granted_with_groups(acl, "a b,c:%"),
                          given[NEEDS_ESCAPING] | given_to_groups);
        ck_assert_uint_eq(granted_without_groups(acl, "*all"), given[NAMED_LIKE_A_GROUP]);
        /* Grants to the owner never count, so that an ACL cannot outlast the owner's access. */
        ck_assert_uint_eq(granted_without_groups(acl, "owner"), 0);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {wildcards_match_like_fnmatch,
                                  a_question_mark_matches_a_character_of_several_bytes,
                                  a_dollar_and_a_brace_begin_a_variable_unless_they_are_an_escape,
                                  escapes_match_like_backslashes_in_fnmatch,
                                  a_deny_wins_and_every_element_must_match,
                                  a_condition_decides_access_and_whether_a_policy_is_public,
                                  the_condition_keys_of_a_write_do_not_exist_for_a_read,
                                  a_version_id_counts_only_for_an_action_that_uses_it,
                                  a_policy_can_demand_conditional_writes,
                                  a_policy_needs_the_abilities_of_all_its_keys,
                                  the_arn_of_a_caller_needs_an_ability,
                                  a_signature_does_not_get_around_a_deny_for_anonymous_clients,
                                  an_unknown_address_denies_and_never_allows,
                                  a_statement_that_would_not_be_enforced_is_refused,
                                  a_condition_that_would_not_be_enforced_is_refused,
                                  each_kind_of_policy_accepts_only_the_statements_that_it_enforces,
                                  a_document_needs_a_known_version_and_known_members,
                                  a_policy_may_have_20_kib,
                                  a_policy_is_summarized_from_all_statements,
                                  the_allowed_folders_are_listed,
                                  a_resource_with_an_unknown_name_denies_and_never_allows,
                                  an_acl_document_grants_what_it_says,
                                  a_malformed_acl_is_invalid_and_grants_nothing,
                                  an_acl_may_have_100_grants,
                                  grants_in_headers_reach_their_grantees,
                                  NULL};
    Suite *suite = suite_create("master_policy");
    suite_case(suite, "policy", tests);
    return suite_run(suite);
}
