/*
 * What the conditions of a policy decide, and which abilities they need.
 *
 * JSON is written with single quotes. The macros of policy_fixture.h build statements: TO() is an
 * Action, ON() a Resource, USER() and ANYONE a Principal, and WHEN() and PROVIDED() a Condition.
 * POLICY_SILENT means that a policy neither allows nor denies a request. An *ability* is a feature
 * that all masters must have announced before a policy may use it.
 */
#include "tests/unit/master/policy_parser_fixture.h"

static struct http_head head_of(enum http_method method, const char *query)
{
    return (struct http_head){.method = method, .query = query, .query_len = strlen(query)};
}

/* `holds` is the result for the anonymous listing below the table. The policy is public unless its
 * condition limits it to a small network. */
TEST(a_condition_decides_access_and_whether_a_policy_is_public)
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
TEST(the_condition_keys_of_a_write_do_not_exist_for_a_read)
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

TEST(a_version_id_counts_only_for_an_action_that_uses_it)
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

TEST(a_policy_can_demand_conditional_writes)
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

TEST(the_arn_of_a_caller_is_a_principal)
{
    struct policy *policy =
        parse_as(OF_BUCKET, "{'Effect':'Deny','Action':'*','Resource':'arn:aws:s3:::b/*',"
                            "'Principal':{'AWS':'arn:aws:iam::000000000000:user/ann'}}");

    ck_assert_ptr_nonnull(policy);
    policy_free(policy);
}

#define ON_PRIVATE "'Action':'*','Resource':'arn:aws:s3:::b/private'"
#define DENY_ANONYMOUS                                                                             \
    "{'Effect':'Deny','Principal':'*'," ON_PRIVATE                                                 \
    ",'Condition':{'StringEquals':{'aws:PrincipalType':'Anonymous'}}}"

/* The request is signed by ann. A grant to everyone does not give her what anonymous clients are
 * denied, but a grant that names her, or all users, does. */
TEST(a_signature_does_not_get_around_a_deny_for_anonymous_clients)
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

TEST(an_unknown_address_denies_and_never_allows)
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

int main(void)
{
    return run_tests();
}
