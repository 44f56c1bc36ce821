/*
 * Tests how an import compares the lifecycle rules of the source with larder's.
 *
 * An imported object keeps its time, so a rule can expire it as soon as it arrives. That is DUE if
 * the object has expired by the rules of both stores. It is PREMATURE if larder would delete an old
 * object earlier than the source would.
 */
#include "common/format/xml.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/import/description.h"
#include "tools/larder/import/expiry.h"

#define DOCUMENT(rules) "<LifecycleConfiguration>" rules "</LifecycleConfiguration>"
#define RULE(id, filter, actions)                                                                  \
    "<Rule><ID>" id "</ID><Status>Enabled</Status><Filter>" filter "</Filter>" actions "</Rule>"
#define DAYS(days)         "<Expiration><Days>" #days "</Days></Expiration>"
#define EXPIRE_AFTER(days) RULE("r", "", DAYS(days))
#define TAG(value)         "<Tag><Key>temp</Key><Value>" value "</Value></Tag>"
#define PAST_DATE          "<Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration>"
#define ALL_VERSIONS                                                                               \
    "<Expiration><Days>1</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions>"          \
    "</Expiration>"
#define TRANSITION "<Transition><Days>1</Days><StorageClass>COLD</StorageClass></Transition>"

#define DAY_MS 86400000ULL
#define NOW_MS (20000 * DAY_MS + DAY_MS / 2)

/* The object is "logs/a". It has 100 bytes, and the tag temp=yes. It is now noon, and a period ends
 * at the following midnight, so a rule of 30 days has not yet expired an object of that age. */
static const struct verdict_row {
    const char *name;
    const char *source, *larder; /* The rule of each store, or NULL for none. */
    uint64_t age_days;
    enum expiry_verdict verdict;
} verdicts[] = {
    {.name = "larder has no rules",
     .source = EXPIRE_AFTER(30),
     .larder = NULL,
     .age_days = 100,
     .verdict = EXPIRY_HARMLESS},
    {.name = "only larder has a rule",
     .source = NULL,
     .larder = EXPIRE_AFTER(30),
     .age_days = 100,
     .verdict = EXPIRY_PREMATURE},
    {.name = "that rule would act tomorrow",
     .source = NULL,
     .larder = EXPIRE_AFTER(30),
     .age_days = 30,
     .verdict = EXPIRY_PREMATURE},
    {.name = "the object is new",
     .source = NULL,
     .larder = EXPIRE_AFTER(30),
     .age_days = 0,
     .verdict = EXPIRY_HARMLESS},
    {.name = "a date has passed",
     .source = NULL,
     .larder = RULE("r", "", PAST_DATE),
     .age_days = 0,
     .verdict = EXPIRY_PREMATURE},
    {.name = "larder's rule is shorter",
     .source = EXPIRE_AFTER(200),
     .larder = EXPIRE_AFTER(30),
     .age_days = 100,
     .verdict = EXPIRY_PREMATURE},
    {.name = "larder's rule is longer",
     .source = EXPIRE_AFTER(30),
     .larder = EXPIRE_AFTER(200),
     .age_days = 100,
     .verdict = EXPIRY_HARMLESS},
    {.name = "equal rules, not due",
     .source = EXPIRE_AFTER(30),
     .larder = EXPIRE_AFTER(30),
     .age_days = 30,
     .verdict = EXPIRY_HARMLESS},
    {.name = "equal rules, due",
     .source = EXPIRE_AFTER(30),
     .larder = EXPIRE_AFTER(30),
     .age_days = 31,
     .verdict = EXPIRY_DUE},
    {.name = "different rules, both due",
     .source = EXPIRE_AFTER(50),
     .larder = EXPIRE_AFTER(30),
     .age_days = 100,
     .verdict = EXPIRY_DUE},
    {.name = "the source's rule is narrower",
     .source = RULE("r", "<Prefix>tmp/</Prefix>", DAYS(30)),
     .larder = EXPIRE_AFTER(30),
     .age_days = 100,
     .verdict = EXPIRY_PREMATURE},
    {.name = "another prefix",
     .source = NULL,
     .larder = RULE("r", "<Prefix>tmp/</Prefix>", DAYS(30)),
     .age_days = 100,
     .verdict = EXPIRY_HARMLESS},
    {.name = "the object's tag",
     .source = NULL,
     .larder = RULE("r", TAG("yes"), DAYS(30)),
     .age_days = 100,
     .verdict = EXPIRY_PREMATURE},
    {.name = "another tag",
     .source = NULL,
     .larder = RULE("r", TAG("no"), DAYS(30)),
     .age_days = 100,
     .verdict = EXPIRY_HARMLESS},
    {.name = "another size",
     .source = NULL,
     .larder = RULE("r", "<ObjectSizeLessThan>100</ObjectSizeLessThan>", DAYS(30)),
     .age_days = 100,
     .verdict = EXPIRY_HARMLESS},
};

static struct lifecycle *parse_rules(const char *rule)
{
    if (!rule)
        return NULL;

    SCOPED_BUF text = {};
    buf_addf(&text, DOCUMENT("%s"), rule);
    struct xml *root;
    ck_assert_int_eq(xml_parse(&root, text.data, text.len), ST_OK);
    struct lifecycle_error error;
    struct lifecycle *rules = lifecycle_read(root, &error);
    ck_assert_ptr_nonnull(rules);
    return rules;
}

LOOP_TEST(larder_must_not_expire_what_the_source_keeps, ROW_COUNT(verdicts))
{
    const struct verdict_row *row = &verdicts[_i];
    const struct import_rules rules = {.source = parse_rules(row->source),
                                       .larder = parse_rules(row->larder)};
    struct description original = {.size = 100, .modified_ms = NOW_MS - row->age_days * DAY_MS};
    buf_adds(&original.values[OF_TAGS], "temp=yes");

    const struct lifecycle_rule *rule;
    enum expiry_verdict verdict = expiry_judge(&rules, "logs/a", &original, NOW_MS, &rule);

    ck_assert_msg(verdict == row->verdict, "%s: %d", row->name, verdict);
    if (verdict == EXPIRY_PREMATURE)
        ck_assert_str_eq(rule->id, "r");

    description_free(&original);
    lifecycle_free(rules.source);
    lifecycle_free(rules.larder);
}

static const struct selection_row {
    const char *name;
    const char *source;   /* The source's document. */
    const char *imported; /* The document with only the rules that larder accepts. */
    const char *named;    /* How the message names the refused rule, or "" if there is none. */
} selections[] = {
    {.name = "an extra element",
     .source = DOCUMENT(EXPIRE_AFTER(30) "<ExpiryUpdatedAt>now</ExpiryUpdatedAt>"),
     .imported = DOCUMENT(EXPIRE_AFTER(30)),
     .named = ""},
    {.name = "a rule for all versions",
     .source = DOCUMENT(RULE("all", "", ALL_VERSIONS) EXPIRE_AFTER(30)),
     .imported = DOCUMENT(EXPIRE_AFTER(30)),
     .named = "rule 'all': "},
    {.name = "a transition without an ID",
     .source = DOCUMENT(EXPIRE_AFTER(30) RULE("", "", TRANSITION DAYS(9))),
     .imported = DOCUMENT(EXPIRE_AFTER(30)),
     .named = "rule number 2: "},
    {.name = "a line break in the ID",
     .source =
         DOCUMENT(RULE("a\nb", "", "<DelMarkerExpiration><Days>1</Days></DelMarkerExpiration>")),
     .imported = "",
     .named = "rule 'a?b': "},
    /* Without the unknown term of its filter, this rule would delete more. */
    {.name = "an unknown filter",
     .source = DOCUMENT(RULE("f", "<And><Prefix>a</Prefix><Suffix>b</Suffix></And>", DAYS(9))),
     .imported = "",
     .named = "rule 'f': "},
};

LOOP_TEST(a_rule_is_imported_unchanged_or_reported_as_refused, ROW_COUNT(selections))
{
    const struct selection_row *row = &selections[_i];
    SCOPED_XML *root = NULL;
    ck_assert_int_eq(xml_parse(&root, row->source, strlen(row->source)), ST_OK);

    SCOPED_BUF imported = {};
    SCOPED_BUF refused = {};
    expiry_select_rules(root, &imported, &refused);

    ck_assert_str_eq(buf_text(&imported), row->imported);
    if (row->named[0])
        ck_row(strstr(buf_text(&refused), row->named));
    else
        ck_row(refused.len == 0);
}

int main(void)
{
    return run_tests();
}
