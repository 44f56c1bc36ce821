/*
 * Tests how an import compares the lifecycle rules of the source with larder's.
 *
 * An imported object keeps its time, so a rule can expire it as soon as it arrives. That is DUE if
 * the object has expired by the rules of both stores. It is PREMATURE if larder would delete an old
 * object earlier than the source would.
 */
#include "common/format/xml.h"
#include "tests/unit/suite.h"
#include "tools/larder/import/description.h"
#include "tools/larder/import/expiry.h"

#define DOCUMENT(rules) "<LifecycleConfiguration>" rules "</LifecycleConfiguration>"
#define RULE(id, filter, actions)                                                                  \
    "<Rule><ID>" id "</ID><Status>Enabled</Status><Filter>" filter "</Filter>" actions "</Rule>"
#define DAYS(days)  "<Expiration><Days>" #days "</Days></Expiration>"
#define AFTER(days) RULE("r", "", DAYS(days))
#define TAG(value)  "<Tag><Key>temp</Key><Value>" value "</Value></Tag>"
#define PAST        "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"
#define ALL_VERSIONS                                                                               \
    "<Expiration><Days>1</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions>"          \
    "</Expiration>"
#define TRANSITION "<Transition><Days>1</Days><StorageClass>COLD</StorageClass></Transition>"

#define DAY_MS 86400000ULL
#define NOW_MS (20000 * DAY_MS + DAY_MS / 2)

/* The object is "logs/a". It has 100 bytes, and the tag temp=yes. It is now noon, and a period ends
 * at the following midnight, so a rule of 30 days has not yet expired an object of that age. */
static const struct {
    const char *name, *source, *larder;
    uint64_t age_days;
    enum expiry_verdict verdict;
} verdicts[] = {
    {"larder has no rules", AFTER(30), NULL, 100, EXPIRY_HARMLESS},
    {"only larder has a rule", NULL, AFTER(30), 100, EXPIRY_PREMATURE},
    {"that rule would act tomorrow", NULL, AFTER(30), 30, EXPIRY_PREMATURE},
    {"the object is new", NULL, AFTER(30), 0, EXPIRY_HARMLESS},
    {"a date has passed", NULL, RULE("r", "", PAST), 0, EXPIRY_PREMATURE},
    {"larder's rule is shorter", AFTER(200), AFTER(30), 100, EXPIRY_PREMATURE},
    {"larder's rule is longer", AFTER(30), AFTER(200), 100, EXPIRY_HARMLESS},
    {"equal rules, not due", AFTER(30), AFTER(30), 30, EXPIRY_HARMLESS},
    {"equal rules, due", AFTER(30), AFTER(30), 31, EXPIRY_DUE},
    {"different rules, both due", AFTER(50), AFTER(30), 100, EXPIRY_DUE},
    {"the source's rule is narrower", RULE("r", "<Prefix>tmp/</Prefix>", DAYS(30)), AFTER(30), 100,
     EXPIRY_PREMATURE},
    {"another prefix", NULL, RULE("r", "<Prefix>tmp/</Prefix>", DAYS(30)), 100, EXPIRY_HARMLESS},
    {"the object's tag", NULL, RULE("r", TAG("yes"), DAYS(30)), 100, EXPIRY_PREMATURE},
    {"another tag", NULL, RULE("r", TAG("no"), DAYS(30)), 100, EXPIRY_HARMLESS},
    {"another size", NULL, RULE("r", "<ObjectSizeLessThan>100</ObjectSizeLessThan>", DAYS(30)), 100,
     EXPIRY_HARMLESS},
};

static struct lifecycle *rules_of(const char *rule)
{
    SCOPED_BUF text = BUF_INIT;
    struct lifecycle_error error;
    struct xml *root;
    if (!rule)
        return NULL;

    buf_addf(&text, DOCUMENT("%s"), rule);
    ck_assert(!xml_parse(&root, text.data, text.len));
    struct lifecycle *rules = lifecycle_read(root, &error);
    ck_assert_ptr_nonnull(rules);
    return rules;
}

START_TEST(larder_must_not_expire_what_the_source_keeps)
{
    const struct import_rules rules = {rules_of(verdicts[_i].source),
                                       rules_of(verdicts[_i].larder)};
    struct description original = {.size = 100,
                                   .modified_ms = NOW_MS - verdicts[_i].age_days * DAY_MS};
    const struct lifecycle_rule *rule;
    buf_adds(&original.values[OF_TAGS], "temp=yes");

    enum expiry_verdict verdict = expiry_judge(&rules, "logs/a", &original, NOW_MS, &rule);
    ck_assert_msg(verdict == verdicts[_i].verdict, "%s: %d", verdicts[_i].name, verdict);
    if (verdict == EXPIRY_PREMATURE)
        ck_assert_str_eq(rule->id, "r");

    description_free(&original);
    lifecycle_free(rules.source);
    lifecycle_free(rules.larder);
}
END_TEST

static const struct {
    const char *source;  /* The source's document. */
    const char *carried; /* The document with only the rules that larder accepts. */
    const char *named;   /* How the message names the refused rule, or "" if there is none. */
} selections[] = {
    {DOCUMENT(AFTER(30) "<ExpiryUpdatedAt>now</ExpiryUpdatedAt>"), DOCUMENT(AFTER(30)), ""},
    {DOCUMENT(RULE("all", "", ALL_VERSIONS) AFTER(30)), DOCUMENT(AFTER(30)), "rule 'all': "},
    {DOCUMENT(AFTER(30) RULE("", "", TRANSITION DAYS(9))), DOCUMENT(AFTER(30)), "rule number 2: "},
    {DOCUMENT(RULE("a\nb", "", "<DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>")), "",
     "rule 'a?b': "},
    /* Without the unknown term of its filter, this rule would delete more. */
    {DOCUMENT(RULE("f", "<And><Prefix>a</Prefix><Suffix>b</Suffix></And>", DAYS(9))), "",
     "rule 'f': "},
};

START_TEST(a_rule_is_carried_whole_or_named)
{
    SCOPED_XML *root = NULL;
    SCOPED_BUF carried = BUF_INIT, refused = BUF_INIT;
    const char *source = selections[_i].source, *named = selections[_i].named;
    ck_assert(!xml_parse(&root, source, strlen(source)));

    expiry_select_rules(root, &carried, &refused);
    ck_assert_str_eq(buf_text(&carried), selections[_i].carried);
    ck_assert_ptr_nonnull(strstr(buf_text(&refused), named));
    ck_assert_int_eq(refused.len > 0, *named != '\0');
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {NULL};
    Suite *suite = suite_create("tool/import_expiry");
    TCase *rules = suite_case(suite, "rules", tests);
    tcase_add_loop_test(rules, larder_must_not_expire_what_the_source_keeps, 0,
                        sizeof verdicts / sizeof *verdicts);
    tcase_add_loop_test(rules, a_rule_is_carried_whole_or_named, 0,
                        sizeof selections / sizeof *selections);
    return suite_run(suite);
}
