/* The rules by which `larder offsite` saves and restores a bucket's settings. A bucket's protection
 * consists of the Deny statements in its policy, and of its public access block. */
#include <stdlib.h>

#include "common/base/json_writer.h"
#include "tests/fuzz/saved_settings_checks.h"
#include "tests/unit/rows.h"

/* These macros build the JSON of policies, and the XML of other settings. */
#define POLICY(statements)        "{\"Version\":\"2012-10-17\",\"Statement\":[" statements "]}"
#define ALLOW_WITH(members)       "{\"Effect\":\"Allow\"" members "}"
#define DENY_WITH(members)        "{\"Effect\":\"Deny\"" members "}"
#define ALLOW_ALL                 ALLOW_WITH("")
#define DENY_ALL                  DENY_WITH("")
#define IF_MISSING(key)           ",\"Condition\":{\"Null\":{\"" key "\":\"true\"}}"
#define IF_STORED_TAG             IF_MISSING("s3:ExistingObjectTag/a")
#define IGNORE_PUBLIC_ACLS(value) "<P><IgnorePublicAcls>" value "</IgnorePublicAcls></P>"
#define GRANT(id)                 "<Grant><Grantee><ID>" id "</ID></Grantee></Grant>"
#define OWNER                     "<Owner><ID>ann</ID></Owner>"
#define ACL(owner, grants)                                                                         \
    "<AccessControlPolicy>" owner "<AccessControlList>" grants                                     \
    "</AccessControlList></AccessControlPolicy>"

/* Returns a bucket as it is saved if the store has this document for the setting `name`. */
static struct json *bucket_with(const char *name, const char *document)
{
    SCOPED_BUF text = {};
    json_begin(&text);
    json_put_text(&text, "bucket", "docs");
    restore_put_setting(&text, name, document);
    json_close_object(&text);
    return json_parse(text.data, text.len, NULL);
}

TEST(only_what_has_an_effect_is_saved)
{
    static const struct {
        const char *name, *setting, *document, *saved;
    } rows[] = {
        {"no versioning", .setting = "versioning", .document = "<VersioningConfiguration/>",
         .saved = ""},
        {"a private ACL", .setting = "acl", .document = ACL(OWNER, GRANT("ann")), .saved = ""},
        {"a shared ACL", .setting = "acl", .document = ACL(OWNER, GRANT("ann") GRANT("bob")),
         .saved = ACL("", GRANT("bob"))},
        {"a policy", .setting = "policy", .document = "{ }\n", .saved = "{ }\n"},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *saved = bucket_with(row->setting, row->document);
        ck_row(!strcmp(string_member(saved, row->setting), row->saved));
    }
}

/* The restored policy must allow no more than the saved one, whichever tags an object has had. An
 * Allow that tests stored tags is therefore dropped, and a Deny loses that condition. */
TEST(a_policy_that_is_restored_without_tags_allows_nothing_more)
{
    static const struct {
        const char *name, *saved, *restored;
    } rows[] = {
        {"no policy", .saved = "", .restored = ""},
        {"an Allow", .saved = POLICY(ALLOW_WITH(IF_STORED_TAG)), .restored = ""},
        {"a Deny", .saved = POLICY(ALLOW_ALL "," DENY_WITH(IF_STORED_TAG)),
         .restored = POLICY(ALLOW_ALL "," DENY_ALL)},
        {"no list", .saved = "{\"Statement\":" DENY_WITH(IF_STORED_TAG) "}",
         .restored = POLICY(DENY_ALL)},
        {"another spelling",
         .saved = POLICY(ALLOW_WITH(IF_MISSING("S3:\\u0065xistingobjecttag\\/a"))), .restored = ""},
        {"an upload's tags", .saved = POLICY(DENY_WITH(IF_MISSING("s3:RequestObjectTag/a"))),
         .restored = POLICY(DENY_WITH(IF_MISSING("s3:RequestObjectTag/a")))},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF policy = {};
        SCOPED_JSON *saved = bucket_with("policy", row->saved);
        restore_policy_without_tags(row->saved, &policy);
        ck_row(!strcmp(buf_text(&policy), row->restored));
        bool has_changed = strcmp(row->saved, row->restored) != 0;
        ck_row(restore_depends_on_tags(saved) == has_changed);
    }
}

TEST(a_lifecycle_rule_with_a_tag_filter_depends_on_tags)
{
    SCOPED_JSON *expiring = bucket_with("lifecycle", "<L><Filter><Tag ></Tag></Filter></L>");
    ck_assert(restore_depends_on_tags(expiring));
}

/* `saved` is the document in the copy, and `present` is the one that the store has now. */
TEST(missing_protection_is_found)
{
    static const struct {
        const char *name, *setting, *saved, *present;
        bool is_missing;
    } rows[] = {
        {"a lost Allow", .setting = "policy", .saved = POLICY(ALLOW_ALL), .present = "",
         .is_missing = false},
        {"a lost Deny", .setting = "policy", .saved = POLICY(DENY_ALL),
         .present = POLICY(ALLOW_ALL), .is_missing = true},
        {"a narrower Deny", .setting = "policy", .saved = POLICY(DENY_ALL),
         .present = POLICY(DENY_WITH(IF_STORED_TAG)), .is_missing = true},
        {"a wider Deny", .setting = "policy", .saved = POLICY(DENY_WITH(IF_STORED_TAG)),
         .present = POLICY(DENY_ALL), .is_missing = false},
        {"a renamed Deny", .setting = "policy", .saved = POLICY(DENY_ALL),
         .present = POLICY(DENY_WITH(",\"Sid\":\"a\"")), .is_missing = false},
        {"a lost block", .setting = "publicAccessBlock", .saved = IGNORE_PUBLIC_ACLS("true"),
         .present = "", .is_missing = true},
        {"a lifted block", .setting = "publicAccessBlock", .saved = IGNORE_PUBLIC_ACLS("true"),
         .present = IGNORE_PUBLIC_ACLS("false"), .is_missing = true},
        {"the same block", .setting = "publicAccessBlock", .saved = IGNORE_PUBLIC_ACLS("true"),
         .present = IGNORE_PUBLIC_ACLS("true"), .is_missing = false},
        {"an idle block", .setting = "publicAccessBlock", .saved = IGNORE_PUBLIC_ACLS("false"),
         .present = "", .is_missing = false},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *saved = bucket_with(row->setting, row->saved);
        SCOPED_JSON *present = bucket_with(row->setting, row->present);
        SCOPED_BUF missing = {};
        restore_add_missing_protection(&missing, saved, present);
        ck_row((missing.len > 0) == row->is_missing);
    }
}

TEST(a_file_is_understood_completely_or_refused)
{
    static const struct {
        const char *name, *file;
        bool is_valid;
    } rows[] = {
        {"no buckets", .file = "[]", .is_valid = true},
        {"a bucket with a setting", .file = "[{\"bucket\":\"My_Files\",\"cors\":\"<a/>\"}]",
         .is_valid = true},
        {"no closing bracket", .file = "[{\"bucket\":\"docs\"}", .is_valid = false},
        {"a bucket named ..", .file = "[{\"bucket\":\"..\"}]", .is_valid = false},
        {"a slash in the bucket's name", .file = "[{\"bucket\":\"a/b\"}]", .is_valid = false},
        {"an unknown setting", .file = "[{\"bucket\":\"docs\",\"later\":\"<a/>\"}]",
         .is_valid = false},
        {"malformed XML", .file = "[{\"bucket\":\"docs\",\"cors\":\"<a>\"}]", .is_valid = false},
        {"a document that is no string", .file = "[{\"bucket\":\"docs\",\"policy\":{}}]",
         .is_valid = false},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *list = restore_parse_settings(row->file, strlen(row->file));
        ck_row((list != NULL) == row->is_valid);
    }
}

/* Each round changes one byte of a valid file. If the file is still accepted, the bucket's name
 * must be one component of a path, the restored policy must test no stored tags, and the policy
 * must not seem to lack its own Deny statements. */
TEST(altered_files_keep_the_properties)
{
    SCOPED_JSON *saved =
        bucket_with("policy", POLICY(ALLOW_WITH(IF_STORED_TAG) "," DENY_WITH(IF_STORED_TAG)));
    unsigned seed = 1;
    for (int round = 0; round < 3000; round++) {
        SCOPED_BUF text = {};
        buf_addc(&text, '[');
        json_add_value(&text, saved);
        buf_addc(&text, ']');

        size_t to = (size_t)rand_r(&seed) % text.len;
        size_t from = (size_t)rand_r(&seed) % text.len;
        text.data[to] = text.data[from];

        /* This returns the description of a broken property, or NULL. */
        ck_assert_pstr_eq(saved_settings_violation(text.data, text.len), NULL);
    }
}

int main(void)
{
    return run_tests();
}
