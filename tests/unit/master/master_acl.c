/*
 * Which ACLs the parsers accept from a document, from headers or from a stored text, and what they
 * grant.
 */
#include "tests/unit/master/policy_parser_fixture.h"

/* The result is an S3 error code, or the stored form of the ACL: its owner, followed by
 * PERMISSION:GRANTEE for each grant. "*all" is the group of everyone. */
TEST(an_acl_document_grants_what_it_says)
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
        SCOPED_BUF text = {}, acl = {};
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

/* These return the permissions of an account, or of an anonymous client if `account` is NULL. */
static unsigned granted_with_groups(struct acl acl, const char *account)
{
    return acl_granted(acl, account, true);
}

static unsigned granted_without_groups(struct acl acl, const char *account)
{
    return acl_granted(acl, account, false);
}

TEST(a_malformed_acl_is_invalid_and_grants_nothing)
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

TEST(an_acl_may_have_100_grants)
{
    SCOPED_BUF text = {};
    acl_begin(&text, "ann");
    for (int count = 1; count <= 100; count++) {
        acl_add(&text, ACL_READ, ACL_ACCOUNT, "bob");
        ck_assert(acl_is_valid((struct acl){text.data, text.len}));
    }

    acl_add(&text, ACL_READ, ACL_ACCOUNT, "bob");
    ck_assert(!acl_is_valid((struct acl){text.data, text.len}));
}

TEST(grants_in_headers_reach_their_grantees)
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
        unsigned given[GRANTEES] = {};
        SCOPED_BUF text = {};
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

int main(void)
{
    return run_tests();
}
