/* The rules by which `larder offsite` saves and restores a bucket's settings. A bucket's protection
 * consists of the Deny statements in its policy, and of its public access block. */
#include <stdlib.h>

#include "common/base/json_writer.h"
#include "tests/fuzz/saved_settings_checks.h"
#include "tests/unit/rows.h"

#define POLICY(statements) "{\"Version\":\"2012-10-17\",\"Statement\":[" statements "]}"
#define ALLOW(more)        "{\"Effect\":\"Allow\"" more "}"
#define DENY(more)         "{\"Effect\":\"Deny\"" more "}"
#define WHEN(key)          ",\"Condition\":{\"Null\":{\"" key "\":\"true\"}}"
#define BY_TAG             WHEN("s3:ExistingObjectTag/a")
#define BLOCK(value)       "<P><IgnorePublicAcls>" value "</IgnorePublicAcls></P>"
#define GRANT(id)          "<Grant><Grantee><ID>" id "</ID></Grantee></Grant>"
#define OWNER              "<Owner><ID>ann</ID></Owner>"
#define ACL(owner, grants)                                                                         \
    "<AccessControlPolicy>" owner "<AccessControlList>" grants                                     \
    "</AccessControlList></AccessControlPolicy>"

/* Returns a bucket as it is saved if the store has this document for the setting `name`. */
static struct json *bucket_with(const char *name, const char *document)
{
    SCOPED_BUF text = BUF_INIT;
    json_begin(&text);
    json_put_text(&text, "bucket", "docs");
    restore_put_setting(&text, name, document);
    json_close_object(&text);
    return json_parse(text.data, text.len, NULL);
}

START_TEST(only_what_has_an_effect_is_saved)
{
    static const struct {
        const char *name, *setting, *document, *saved;
    } rows[] = {
        {"no versioning", "versioning", "<VersioningConfiguration/>", ""},
        {"a private ACL", "acl", ACL(OWNER, GRANT("ann")), ""},
        {"a shared ACL", "acl", ACL(OWNER, GRANT("ann") GRANT("bob")), ACL("", GRANT("bob"))},
        {"a policy", "policy", "{ }\n", "{ }\n"},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *saved = bucket_with(row->setting, row->document);
        ck_row(!strcmp(string_member(saved, row->setting), row->saved));
    }
}
END_TEST

/* The restored policy must allow no more than the saved one, whichever tags an object has had. An
 * Allow that tests stored tags is therefore dropped, and a Deny loses that condition. */
START_TEST(lost_tags_open_nothing)
{
    static const struct {
        const char *name, *saved, *restored;
    } rows[] = {
        {"no policy", "", ""},
        {"an Allow", POLICY(ALLOW(BY_TAG)), ""},
        {"a Deny", POLICY(ALLOW("") "," DENY(BY_TAG)), POLICY(ALLOW("") "," DENY(""))},
        {"no list", "{\"Statement\":" DENY(BY_TAG) "}", POLICY(DENY(""))},
        {"another spelling", POLICY(ALLOW(WHEN("S3:\\u0065xistingobjecttag\\/a"))), ""},
        {"an upload's tags", POLICY(DENY(WHEN("s3:RequestObjectTag/a"))),
         POLICY(DENY(WHEN("s3:RequestObjectTag/a")))},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF policy = BUF_INIT;
        SCOPED_JSON *saved = bucket_with("policy", row->saved);
        restore_policy_without_tags(row->saved, &policy);
        ck_row(!strcmp(buf_text(&policy), row->restored));
        ck_row(restore_depends_on_tags(saved) == (strcmp(row->saved, row->restored) != 0));
    }

    /* A lifecycle rule with a filter on tags depends on them too. */
    SCOPED_JSON *expiring = bucket_with("lifecycle", "<L><Filter><Tag ></Tag></Filter></L>");
    ck_assert(restore_depends_on_tags(expiring));
}
END_TEST

/* `saved` is the document in the copy, and `present` is the one that the store has now. */
START_TEST(missing_protection_is_found)
{
    static const struct {
        const char *name, *setting, *saved, *present;
        bool is_missing;
    } rows[] = {
        {"a lost Allow", "policy", POLICY(ALLOW("")), "", false},
        {"a lost Deny", "policy", POLICY(DENY("")), POLICY(ALLOW("")), true},
        {"a narrower Deny", "policy", POLICY(DENY("")), POLICY(DENY(BY_TAG)), true},
        {"a wider Deny", "policy", POLICY(DENY(BY_TAG)), POLICY(DENY("")), false},
        {"a renamed Deny", "policy", POLICY(DENY("")), POLICY(DENY(",\"Sid\":\"a\"")), false},
        {"a lost block", "publicAccessBlock", BLOCK("true"), "", true},
        {"a lifted block", "publicAccessBlock", BLOCK("true"), BLOCK("false"), true},
        {"the same block", "publicAccessBlock", BLOCK("true"), BLOCK("true"), false},
        {"an idle block", "publicAccessBlock", BLOCK("false"), "", false},
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *saved = bucket_with(row->setting, row->saved);
        SCOPED_JSON *present = bucket_with(row->setting, row->present);
        SCOPED_BUF missing = BUF_INIT;
        restore_add_missing_protection(&missing, saved, present);
        ck_row((missing.len > 0) == row->is_missing);
    }
}
END_TEST

/* The present document replaces the saved one only if it has gained protection, and has lost
 * none. */
START_TEST(an_incomplete_copy_saves_only_gains_in_protection)
{
    static const struct {
        const char *name, *setting, *saved, *present;
        bool is_replaced;
    } rows[] = {
        {"a first Deny", "policy", "", POLICY(DENY("")), true},
        {"an added Deny", "policy", POLICY(ALLOW("")), POLICY(ALLOW("") "," DENY("")), true},
        {"a lost Deny", "policy", POLICY(DENY("")), "", false},
        {"another Deny", "policy", POLICY(DENY(BY_TAG)), POLICY(DENY(WHEN("a"))), false},
        {"an added Allow", "policy", "", POLICY(ALLOW("")), false},
        {"an added block", "publicAccessBlock", BLOCK("false"), BLOCK("true"), true},
        {"a lost rule", "lifecycle", "<L><Rule>a</Rule></L>", "", false},
    };
    FOR_EACH (row, rows) {
        SCOPED_JSON *saved = bucket_with(row->setting, row->saved);
        SCOPED_JSON *present = bucket_with(row->setting, row->present);
        SCOPED_BUF text = BUF_INIT;
        restore_add_with_new_protection(&text, saved, present);

        SCOPED_JSON *result = json_parse(text.data, text.len, NULL);
        const char *expected = row->is_replaced ? row->present : row->saved;
        ck_row(!strcmp(string_member(result, row->setting), expected));
    }
}
END_TEST

START_TEST(a_file_is_understood_completely_or_refused)
{
    static const struct {
        const char *name;
        bool is_valid;
    } rows[] = {
        {"[]", true},
        {"[{\"bucket\":\"My_Files\",\"cors\":\"<a/>\"}]", true},
        {"[{\"bucket\":\"docs\"}", false}, /* no closing bracket */
        {"[{\"bucket\":\"..\"}]", false},
        {"[{\"bucket\":\"a/b\"}]", false},
        {"[{\"bucket\":\"docs\",\"later\":\"<a/>\"}]", false}, /* an unknown setting */
        {"[{\"bucket\":\"docs\",\"cors\":\"<a>\"}]", false},   /* malformed XML */
        {"[{\"bucket\":\"docs\",\"policy\":{}}]", false},      /* a document that is no string */
    };

    FOR_EACH (row, rows) {
        SCOPED_JSON *list = restore_parse_settings(row->name, strlen(row->name));
        ck_row((list != NULL) == row->is_valid);
    }
}
END_TEST

/* Each round changes one byte of a valid file. If the file is still accepted, the bucket's name
 * must be one component of a path, the restored policy must test no stored tags, and the policy
 * must not seem to lack its own Deny statements. */
START_TEST(altered_files_keep_the_properties)
{
    SCOPED_JSON *saved = bucket_with("policy", POLICY(ALLOW(BY_TAG) "," DENY(BY_TAG)));
    unsigned seed = 1;
    for (int round = 0; round < 3000; round++) {
        SCOPED_BUF text = BUF_INIT;
        buf_addc(&text, '[');
        json_add_value(&text, saved);
        buf_addc(&text, ']');

        size_t at = (size_t)rand_r(&seed) % text.len;
        text.data[at] = text.data[(size_t)rand_r(&seed) % text.len];
        ck_assert_pstr_eq(saved_settings_violation(text.data, text.len), NULL);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_what_has_an_effect_is_saved,
                                  lost_tags_open_nothing,
                                  missing_protection_is_found,
                                  a_file_is_understood_completely_or_refused,
                                  altered_files_keep_the_properties,
                                  an_incomplete_copy_saves_only_gains_in_protection,
                                  NULL};
    Suite *suite = suite_create("tool_restore_rules");
    (void)suite_case(suite, "rules", tests);
    return suite_run(suite);
}
