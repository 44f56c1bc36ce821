/*
 * Which documents each kind of policy accepts, and what the master derives from a parsed policy.
 *
 * JSON is written with single quotes. The macros of policy_fixture.h build statements: TO() is an
 * Action, ON() a Resource, USER() and ANYONE a Principal, and WHEN() and PROVIDED() a Condition.
 * POLICY_SILENT means that a policy neither allows nor denies a request.
 */
#include "tests/unit/master/policy_parser_fixture.h"

TEST(a_statement_that_would_not_be_enforced_is_refused)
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

TEST(a_condition_that_would_not_be_enforced_is_refused)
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

enum outcome { REFUSED, ACCEPTED };

/* A text, and its outcome as each kind of policy. A kind that a row omits must refuse the text. */
struct outcomes {
    const char *name, *text;
    enum outcome bucket, session, key, minio;
};
#define REFUSED_BY_ALL .bucket = REFUSED

static enum outcome outcome_as(enum kind kind, const char *document)
{
    struct policy *policy = parse_document(kind, document);
    if (!policy)
        return REFUSED;
    policy_free(policy);
    return ACCEPTED;
}

static void assert_outcomes(const char *document, const struct outcomes *row)
{
    ck_row(outcome_as(OF_BUCKET, document) == row->bucket);
    ck_row(outcome_as(OF_SESSION, document) == row->session);
    ck_row(outcome_as(OF_KEY, document) == row->key);
    ck_row(outcome_as(OF_MINIO, document) == row->minio);
}

#define EVERYTHING TO("*") ON("*")

TEST(each_kind_of_policy_accepts_only_the_statements_that_it_enforces)
{
    static const struct outcomes rows[] = {
        {"no principal", ALLOW(EVERYTHING), .session = ACCEPTED, .key = ACCEPTED,
         .minio = ACCEPTED},
        {"everyone as the principal", ALLOW(ANYONE EVERYTHING), .bucket = ACCEPTED,
         .minio = ACCEPTED},
        {"a NotPrincipal", DENY(",'NotPrincipal':{'CanonicalUser':'ann'}" EVERYTHING),
         .bucket = ACCEPTED, .minio = ACCEPTED},
        {"a bare name as the principal", DENY(",'Principal':'ann'" EVERYTHING), .minio = ACCEPTED},
        {"an empty principal", DENY(USER("") EVERYTHING), .minio = ACCEPTED},
        {"the user anonymous", DENY(USER("anonymous") EVERYTHING), .minio = ACCEPTED},
        {"a user whose name begins with anonymous", DENY(USER("anonymous2") EVERYTHING),
         .bucket = ACCEPTED, .minio = ACCEPTED},
        {"a variable as the principal", DENY(USER("${aws:username}") EVERYTHING),
         .minio = ACCEPTED},
        {"a wildcard in a principal's ARN", DENY(USER("arn:aws:iam::*:root") EVERYTHING),
         .minio = ACCEPTED},
        {"another bucket", DENY(ANYONE TO("*") ON("bb/*")), .minio = ACCEPTED},
        {"the bucket in upper case", DENY(ANYONE TO("*") ON("B/*")), .minio = ACCEPTED},
        {"a bucket action on objects, for everyone", ALLOW(ANYONE TO("ListBucket") ON("b/*")),
         .minio = ACCEPTED},
        {"a Deny of a bucket action on objects", DENY(TO("ListBucket") ON("b/*")),
         .minio = ACCEPTED},
        {"an Allow of a bucket action on objects", ALLOW(TO("ListBucket") ON("b/*")),
         .session = ACCEPTED, .key = ACCEPTED, .minio = ACCEPTED},
        {"an object action on all except a bucket", DENY(TO("GetObject") NOT_ON("b")),
         .session = ACCEPTED, .key = ACCEPTED, .minio = ACCEPTED},
        {"a condition key that the action lacks",
         DENY(TO("GetObject") ON("*") PROVIDED("StringLike", "s3:prefix", "a")), .minio = ACCEPTED},
        {"a condition on the listing of buckets",
         DENY(TO("ListAllMyBuckets") ON("*") PROVIDED("StringLike", "aws:Referer", "a")),
         .key = ACCEPTED, .minio = ACCEPTED},
        {"an Allow of a misspelled action", ALLOW(TO("GetObjekt") ON("*")), .session = ACCEPTED},
        {"a Deny of a misspelled action", DENY(TO("GetObject" AND "PutObjekt") ON("*")),
         REFUSED_BY_ALL},
        {"a misspelled NotAction", ALLOW(NOT_TO("GetObjekt") ON("*")), REFUSED_BY_ALL},
        {"a misspelled action for everyone", ALLOW(ANYONE TO("GetObject" AND "PutObjekt") ON("*")),
         REFUSED_BY_ALL},
        {"an action without its service", ALLOW(",'Action':'GetObject'" ON("*")),
         .session = ACCEPTED},
        {"the action DeleteBucketCors", ALLOW(TO("DeleteBucketCors") ON("*")), .session = ACCEPTED,
         .key = ACCEPTED, .minio = ACCEPTED},
        {"an Allow for another service",
         ALLOW(",'Action':'sqs:*'" ON("*") PROVIDED("Bool", "sqs:x", "true")), .session = ACCEPTED,
         .key = ACCEPTED, .minio = ACCEPTED},
        {"a Deny for another service", DENY(",'Action':'sqs:*'" ON("*")), REFUSED_BY_ALL},
        {"MinIO's own actions", DENY(",'Action':['admin:Heal','KMS:*','s3:ListenNotification']"),
         .key = ACCEPTED, .minio = ACCEPTED},
        {"a Resource of another service", ALLOW(TO("*") ",'Resource':'arn:aws:sqs:::q'"),
         .session = ACCEPTED, .key = ACCEPTED, .minio = ACCEPTED},
        {"a NotResource of another service", ALLOW(TO("*") ",'NotResource':'arn:aws:sqs:::q'"),
         REFUSED_BY_ALL},
        {"a resource that is no ARN", ALLOW(TO("*") ",'Resource':'b/*'"), .session = ACCEPTED},
        {"the user name in a resource", DENY(TO("*") ON("b/${aws:username}")), .key = ACCEPTED,
         .minio = ACCEPTED},
        {"the user name in a condition",
         DENY(EVERYTHING PROVIDED("StringLike", "s3:prefix", "${aws:username}")), .key = ACCEPTED,
         .minio = ACCEPTED},
        {"a token's claim in a resource", DENY(TO("*") ON("b/${jwt:sub}")), .key = ACCEPTED,
         .minio = ACCEPTED},
        {"a token's claim in a condition",
         DENY(EVERYTHING PROVIDED("StringLike", "s3:prefix", "${jwt:email}")), .key = ACCEPTED,
         .minio = ACCEPTED},
        {"a token's groups as a condition key",
         DENY(EVERYTHING PROVIDED("ForAnyValue:StringLike", "jwt:groups", "a")), .key = ACCEPTED,
         .minio = ACCEPTED},
        {"a token's claim with a principal",
         DENY(ANYONE EVERYTHING PROVIDED("StringLike", "jwt:sub", "a")), .minio = ACCEPTED},
        {"an unsupported claim", DENY(EVERYTHING PROVIDED("StringLike", "jwt:name", "a")),
         REFUSED_BY_ALL},
        {"a token's groups in a resource", DENY(TO("*") ON("b/${jwt:groups}")), REFUSED_BY_ALL},
        {"no resource", DENY(TO("*")), REFUSED_BY_ALL},
        {"both Resource and NotResource", DENY(EVERYTHING NOT_ON("b")), REFUSED_BY_ALL},
        {"a number as the Sid", DENY(EVERYTHING ",'Sid':1"), REFUSED_BY_ALL},
        {"two member names in one", DENY(EVERYTHING ",'Sid Effect':''"), REFUSED_BY_ALL},
        {"both Action and NotAction", DENY(EVERYTHING NOT_TO("GetObject")), .minio = ACCEPTED},
        {"an empty Action with NotAction", DENY(",'Action':[]" NOT_TO("GetObject") ON("*")),
         .minio = ACCEPTED},
        {"ForAnyValue for a single value",
         DENY(EVERYTHING PROVIDED("ForAnyValue:StringLike", "s3:prefix", "a")), .minio = ACCEPTED},
        {"both Action and NotAction, with a newer key",
         DENY(EVERYTHING NOT_TO("GetObject") WHEN(CREATES_OBJECT)), .minio = ACCEPTED},
        {"no statement", "", .minio = ACCEPTED},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF document = {};
        add_policy(&document, row->text);
        assert_outcomes(document.data, row);
    }
}

TEST(a_document_needs_a_known_version_and_known_members)
{
    static const struct outcomes rows[] = {
        {"the old version, with Id and ID",
         "{'Version':'2008-10-17','Id':'a','ID':'b','Statement':" DENY(EVERYTHING) "}",
         .session = ACCEPTED, .key = ACCEPTED, .minio = ACCEPTED},
        {"an empty version", "{'Version':'','Statement':" DENY(EVERYTHING) "}", .minio = ACCEPTED},
        {"an unknown version", "{'Version':'2020-10-17','Statement':" DENY(EVERYTHING) "}",
         REFUSED_BY_ALL},
        {"a number as the Id", "{'Id':1,'Statement':" DENY(EVERYTHING) "}", REFUSED_BY_ALL},
        {"an unknown member", "{'Statements':[],'Statement':" DENY(EVERYTHING) "}", REFUSED_BY_ALL},
        {"no Statement", "{'Version':'2012-10-17'}", REFUSED_BY_ALL},
        {"invalid JSON", "{", REFUSED_BY_ALL},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF document = {};
        add_json(&document, row->text);
        assert_outcomes(document.data, row);
    }
}

TEST(a_policy_may_have_20_kib)
{
    SCOPED_BUF document = {};
    add_policy(&document, DENY(EVERYTHING));
    buf_addf(&document, "%*s", 20 * 1024 - (int)document.len, "");
    assert_outcomes(document.data, &(struct outcomes){"20 KiB", .session = ACCEPTED,
                                                      .key = ACCEPTED, .minio = ACCEPTED});

    buf_addc(&document, ' ');
    assert_outcomes(document.data, &(struct outcomes){"one byte more", REFUSED_BY_ALL});
}

#define FROM_PRIVATE_NETWORK PROVIDED("IpAddress", "aws:SourceIp", "10.0.0.0/8")

TEST(a_policy_is_summarized_from_all_statements)
{
    static const struct {
        const char *name, *statements;
        bool is_public, admits_some_networks, lets_write, denies, reads_tags, reads_encryption;
    } rows[] = {
        {"everyone reads, and ann does everything",
         ALLOW(ANYONE TO("Get*" AND "List*") ON("*")) ALLOW(USER("ann") EVERYTHING),
         .is_public = true},
        {"everyone deletes and reads",
         ALLOW(ANYONE TO("Delete*") ON("*")) ALLOW(ANYONE TO("Get*") ON("*")), .is_public = true,
         .lets_write = true},
        {"a Deny, and an Allow for a private network",
         DENY(ANYONE EVERYTHING) ALLOW(ANYONE EVERYTHING FROM_PRIVATE_NETWORK),
         .admits_some_networks = true, .lets_write = true, .denies = true},
        {"everyone reads, and a private network writes",
         ALLOW(ANYONE TO("Get*") ON("*")) ALLOW(ANYONE EVERYTHING FROM_PRIVATE_NETWORK),
         .is_public = true, .admits_some_networks = true, .lets_write = true},
        {"an Allow for one address",
         ALLOW(ANYONE EVERYTHING WHEN("'IpAddress':{'aws:SourceIp':'10.0.0.1'}," CREATES_OBJECT)),
         .admits_some_networks = true, .lets_write = true},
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
        ck_row(policy_admits_networks(policy) == row->admits_some_networks);
        ck_row(policy_lets_everyone_write(policy) == row->lets_write);
        ck_row(policy_has_deny(policy) == row->denies);
        ck_row(policy_reads_object(policy, ACTION_GetObject) == row->reads_tags);
        ck_row(!policy_reads_object(policy, ACTION_PutObject));
        ck_row(policy_reads_encryption(policy) == row->reads_encryption);
        policy_free(policy);
    }
}

TEST(the_allowed_folders_are_listed)
{
    SCOPED_BUF statements = {};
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

    SCOPED_BUF folders = {};
    policy_add_folders(policy, "ann", NULL, &folders);

    static const char expected[] = "/a/\0/b/ann/\0/c/d/"; /* A NUL follows each folder. */
    ck_assert_uint_eq(folders.len, sizeof expected);
    ck_assert_mem_eq(folders.data, expected, sizeof expected);
    policy_free(policy);
}

/* The request is anonymous, so ${aws:username} has no value. */
TEST(a_resource_with_an_unknown_name_denies_and_never_allows)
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

int main(void)
{
    return run_tests();
}
