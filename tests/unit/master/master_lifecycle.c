/* Lifecycle rules: which documents are accepted, and when they make something expire. */
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/properties.h"
#include "master/buckets/lifecycle.h"
#include "tests/unit/suite.h"

/* A day lasts 1,000 ms here. As in S3, a period is rounded up to the next midnight. */
enum { DAY = 1000 };

static unsigned pick(unsigned *seed, unsigned limit)
{
    return (unsigned)rand_r(seed) % limit;
}

static void random_word(char word[4], unsigned *seed)
{
    unsigned len = pick(seed, 4);
    for (unsigned i = 0; i < len; i++)
        word[i] = "ab"[pick(seed, 2)];
    word[len] = 0;
}

/* Appends a random rule, and returns when it makes the subject expire. A subject with NULL headers
 * matches any tag, and one with "" has no tags. */
static uint64_t add_rule(struct buf *text, const struct lifecycle_subject *subject, unsigned *seed)
{
    char prefix[4];
    bool enabled = pick(seed, 4), tagged = pick(seed, 4) == 0;
    unsigned above = pick(seed, 4), below = above + 1 + pick(seed, 8);
    unsigned days = 1 + pick(seed, 9), old_days = 1 + pick(seed, 9);
    unsigned kept = 1 + pick(seed, 3);
    random_word(prefix, seed);
    buf_addf(text,
             "<Rule><Status>%s</Status><Filter><And><Prefix>%s</Prefix>%s"
             "<ObjectSizeGreaterThan>%u</ObjectSizeGreaterThan>"
             "<ObjectSizeLessThan>%u</ObjectSizeLessThan></And></Filter>"
             "<Expiration><Days>%u</Days></Expiration><NoncurrentVersionExpiration>"
             "<NoncurrentDays>%u</NoncurrentDays><NewerNoncurrentVersions>%u"
             "</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>",
             enabled ? "Enabled" : "Disabled", prefix,
             tagged ? "<Tag><Key>k</Key><Value>v</Value></Tag>" : "", above, below, days, old_days,
             kept);
    bool old = subject->role == LIFECYCLE_NONCURRENT;
    if (!enabled || strncmp(subject->name, prefix, strlen(prefix)) != 0 || subject->size <= above ||
        subject->size >= below || (tagged && subject->headers) || (old && subject->newer < kept) ||
        subject->role == LIFECYCLE_UPLOAD)
        return LIFECYCLE_NEVER;
    uint64_t due = subject->since_ms + (uint64_t)(old ? old_days : days) * DAY;
    return due + DAY - due % DAY;
}

START_TEST(the_earliest_matching_rule_decides)
{
    unsigned seed = 1, matched = 0;
    for (int round = 0; round < 2000; round++) {
        char name[4];
        struct buf text = BUF_INIT;
        struct setting_error error;
        struct lifecycle_subject subject = {.name = name};
        const struct lifecycle_rule *rule;
        void *rules = NULL;
        uint64_t expected = LIFECYCLE_NEVER;
        size_t len;

        random_word(name, &seed);
        subject.len = strlen(name);
        subject.role = (enum lifecycle_role)pick(&seed, LIFECYCLE_ROLES);
        subject.size = pick(&seed, 8);
        subject.since_ms = pick(&seed, 3 * DAY);
        subject.newer = pick(&seed, 4);
        subject.headers = pick(&seed, 2) ? "" : NULL;

        buf_adds(&text, "<" LIFECYCLE_ROOT ">");
        for (unsigned count = 1 + pick(&seed, 6); count; count--) {
            uint64_t due = add_rule(&text, &subject, &seed);
            expected = due < expected ? due : expected;
        }
        buf_adds(&text, "</" LIFECYCLE_ROOT ">");

        ck_assert(lifecycle_kind.parse("b", text.data, text.len, &rules, &error));
        ck_assert_uint_eq(lifecycle_due(rules, &subject, DAY, &rule), expected);

        /* The job lists only the keys with the common prefix, so that must not hide a match. */
        const char *common = lifecycle_common_prefix(rules, false, &len);
        ck_assert(!rule || (common && !strncmp(name, common, len)));
        /* No rule is about uploads, so these have no common prefix. */
        ck_assert_ptr_null(lifecycle_common_prefix(rules, true, &len));

        matched += rule != NULL;
        lifecycle_kind.free(rules);
        buf_free(&text);
    }

    /* Enough rounds had a matching rule. */
    ck_assert_uint_gt(matched, 200);
}
END_TEST

#define XML(name, content)    "<" #name ">" content "</" #name ">"
#define ENABLED(content)      "<Rule><Status>Enabled</Status>" content "</Rule>"
#define RULE(filter, actions) ENABLED("<Filter>" filter "</Filter>" actions)
#define PREFIX(text)          XML(Prefix, text)
#define TAG(key, value)       XML(Tag, XML(Key, key) XML(Value, value))
#define ABOVE(size)           XML(ObjectSizeGreaterThan, #size)
#define BELOW(size)           XML(ObjectSizeLessThan, #size)
#define DAYS(days)            XML(Expiration, XML(Days, #days))
#define DATE(date)            XML(Expiration, XML(Date, date))
#define MARKERS(text)         XML(Expiration, XML(ExpiredObjectDeleteMarker, text))
#define OLD(content)          XML(NoncurrentVersionExpiration, content)
#define AFTER(days)           XML(NoncurrentDays, #days)
#define KEEP(count)           XML(NewerNoncurrentVersions, #count)
#define ABORT(days)           XML(AbortIncompleteMultipartUpload, XML(DaysAfterInitiation, #days))
#define NEVER                 LIFECYCLE_NEVER

/* Checks that the rules get S3's error `code`, or are accepted if that is "". The caller frees the
 * result in both cases. */
static struct lifecycle *parse(const char *name, const char *rules, const char *code)
{
    struct setting_error error = {0};
    void *parsed = NULL;
    SCOPED_BUF text = BUF_INIT;
    buf_addf(&text, XML(LifecycleConfiguration, "%s"), rules);
    bool valid = lifecycle_kind.parse("b", text.data, text.len, &parsed, &error);
    ck_assert_msg(valid == !*code && !strcmp(error.code, code), "%s: '%s' %s", name, error.code,
                  error.why);
    return parsed;
}

START_TEST(invalid_rules_are_refused)
{
    static const struct row {
        const char *name, *rules, *code;
    } rows[] = {
        {"no rule", "", "MalformedXML"},
        {"no status", XML(Rule, PREFIX("") DAYS(1)), "MalformedXML"},
        {"a status in lower case", XML(Rule, XML(Status, "enabled") PREFIX("") DAYS(1)),
         "MalformedXML"},
        {"an unknown element", RULE("", DAYS(1) TAG("a", "1")), "MalformedXML"},
        {"no filter", ENABLED(DAYS(1)), "MalformedXML"},
        {"a prefix beside the filter", RULE("", PREFIX("a") DAYS(1)), "MalformedXML"},
        {"two terms without <And>", RULE(PREFIX("a") TAG("a", "1"), DAYS(1)), "MalformedXML"},
        {"an unknown term", RULE(XML(Suffix, "a"), DAYS(1)), "MalformedXML"},
        {"an unknown term in <And>", RULE(XML(And, XML(Suffix, "a")), DAYS(1)), "MalformedXML"},
        {"a tag without a value", RULE(XML(Tag, XML(Key, "a")), DAYS(1)), "MalformedXML"},
        {"a tag without a key", RULE(TAG("", "1"), DAYS(1)), "InvalidTag"},
        {"a repeated tag", RULE(XML(And, TAG("a", "1") TAG("a", "2")), DAYS(1)), "InvalidRequest"},
        {"no size matches", RULE(XML(And, ABOVE(5) BELOW(5)), DAYS(1)), "InvalidRequest"},
        {"below 0 bytes", RULE(BELOW(0), DAYS(1)), "InvalidArgument"},
        {"a size that overflows", RULE(ABOVE(9223372036854775808), DAYS(1)), "InvalidArgument"},
        {"no action", RULE("", ""), "InvalidRequest"},
        {"an empty expiration", RULE("", XML(Expiration, "")), "MalformedXML"},
        {"days and a date",
         RULE("", XML(Expiration, XML(Days, "1") XML(Date, "2030-01-01T00:00:00Z"))),
         "MalformedXML"},
        {"MinIO's extension", RULE("", XML(Expiration, XML(ExpiredObjectAllVersions, "true"))),
         "MalformedXML"},
        {"no number", RULE("", DAYS(x)), "MalformedXML"},
        {"0 days", RULE("", DAYS(0)), "InvalidArgument"},
        {"negative days", RULE("", DAYS(-1)), "InvalidArgument"},
        {"too many days", RULE("", DAYS(2147483648)), "InvalidArgument"},
        {"no date", RULE("", DATE("tomorrow")), "MalformedXML"},
        {"noon", RULE("", DATE("2030-01-01T12:00:00Z")), "InvalidArgument"},
        {"no boolean", RULE("", MARKERS("yes")), "MalformedXML"},
        {"markers by tag", RULE(TAG("a", "1"), MARKERS("true")), "InvalidRequest"},
        {"nothing for old versions", RULE("", OLD("")), "MalformedXML"},
        {"an unknown limit for them", RULE("", OLD(AFTER(1) XML(Keep, "1"))), "MalformedXML"},
        {"0 days for them", RULE("", OLD(AFTER(0) KEEP(1))), "InvalidArgument"},
        {"keep 0", RULE("", OLD(KEEP(0))), "InvalidArgument"},
        {"keep 101", RULE("", OLD(KEEP(101))), "InvalidArgument"},
        {"keep without a filter", ENABLED(PREFIX("") OLD(KEEP(1))), "InvalidRequest"},
        {"uploads without days", RULE("", XML(AbortIncompleteMultipartUpload, "")), "MalformedXML"},
        {"uploads after 0 days", RULE("", ABORT(0)), "InvalidArgument"},
        {"uploads by tag", RULE(TAG("a", "1"), ABORT(1)), "InvalidRequest"},
        {"uploads by minimum size", RULE(ABOVE(0), ABORT(1)), "InvalidRequest"},
        {"uploads by maximum size", RULE(BELOW(5), ABORT(1)), "InvalidRequest"},
        {"a transition", RULE("", DAYS(1) XML(Transition, "")), "NotImplemented"},
        {"a transition of old versions", RULE("", DAYS(1) XML(NoncurrentVersionTransition, "")),
         "NotImplemented"},
        {"a repeated ID", RULE("", XML(ID, "a") DAYS(1)) RULE("", XML(ID, "a") DAYS(2)),
         "InvalidArgument"},
        {"a valid rule follows", RULE("", DAYS(0)) RULE("", DAYS(1)), "InvalidArgument"},
    };

    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++)
        lifecycle_kind.free(parse(row->name, row->rules, row->code));
}
END_TEST

START_TEST(the_limits_are_those_of_s3)
{
    static const struct row {
        const char *name, *rules;
        const char *unit; /* It is repeated in place of the '*'. A '#' becomes a new letter. */
        unsigned limit;
        const char *code;
    } rows[] = {
        {"rules", "*", RULE("", DAYS(1)), 1000, "InvalidRequest"},
        {"ID", RULE("", XML(ID, "*") DAYS(1)), "\xc3\xbc", 255, "InvalidArgument"},
        {"prefix", RULE(PREFIX("*"), DAYS(1)), "a", 1024, "InvalidRequest"},
        {"tags", RULE(XML(And, "*"), DAYS(1)), TAG("#", "1"), 10, "InvalidRequest"},
    };

    /* Each limit is accepted, and one more is refused. */
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++)
        for (unsigned count = row->limit; count <= row->limit + 1; count++) {
            SCOPED_BUF rules = BUF_INIT;
            buf_add(&rules, row->rules, strcspn(row->rules, "*"));
            for (unsigned i = 0; i < count; i++)
                for (const char *at = row->unit; *at; at++)
                    buf_addc(&rules, *at == '#' ? (char)('a' + i) : *at);
            buf_adds(&rules, strchr(row->rules, '*') + 1);
            lifecycle_kind.free(parse(row->name, rules.data, count > row->limit ? row->code : ""));
        }
}
END_TEST

/* The subject dates from 1,999 ms, so a period of N days ends at (N + 2) * DAY. It has 99 newer
 * noncurrent versions. A time of 0 means at once. A lone marker is a delete marker without
 * versions. */
START_TEST(each_action_concerns_its_roles)
{
    static const struct row {
        const char *name, *rules;
        uint64_t due[LIFECYCLE_ROLES]; /* current, noncurrent, lone marker, upload */
    } rows[] = {
        {"days", RULE("", DAYS(2)), {4000, NEVER, 4000, NEVER}},
        {"the most days", RULE("", DAYS(2147483647)), {2147483649000, NEVER, 2147483649000, NEVER}},
        {"a date", RULE("", DATE("1970-01-02T00:00:00Z")), {86400000, NEVER, 86400000, NEVER}},
        {"markers", RULE("", MARKERS("true")), {NEVER, NEVER, 0, NEVER}},
        {"no markers", RULE("", MARKERS("false")), {NEVER, NEVER, NEVER, NEVER}},
        {"old versions", ENABLED(PREFIX("") OLD(AFTER(3))), {NEVER, 5000, NEVER, NEVER}},
        {"enough are newer", RULE("", OLD(KEEP(99))), {NEVER, 0, NEVER, NEVER}},
        {"too few are newer", RULE("", OLD(AFTER(3) KEEP(100))), {NEVER, NEVER, NEVER, NEVER}},
        {"uploads", RULE("", ABORT(1)), {NEVER, NEVER, NEVER, 3000}},
        {"all", RULE("", DAYS(2) OLD(AFTER(3) KEEP(1)) ABORT(4)), {4000, 5000, 4000, 6000}},
    };

    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct lifecycle *rules = parse(row->name, row->rules, "");
        for (enum lifecycle_role role = 0; role < LIFECYCLE_ROLES; role++) {
            const struct lifecycle_subject subject = {role, "", .since_ms = 1999, .newer = 99};
            const struct lifecycle_rule *rule;
            size_t len;
            ck_assert_msg(lifecycle_due(rules, &subject, DAY, &rule) == row->due[role] &&
                              !rule == (row->due[role] == NEVER),
                          "%s, role %d", row->name, role);
            ck_assert_msg(!rule || lifecycle_common_prefix(rules, role == LIFECYCLE_UPLOAD, &len),
                          "%s", row->name);
        }
        lifecycle_kind.free(rules);
    }
}
END_TEST

/* The object is called "ab", and has the tags a=12 and b=2. A "c" follows its name in memory, and
 * must not be read. */
START_TEST(an_object_must_match_every_term)
{
    static const struct row {
        const char *name, *rules;
        uint64_t size;
        bool matches;
    } rows[] = {
        {"an empty object", RULE("", DAYS(1)), 0, true},
        {"a huge object", RULE("", DAYS(1)), INT64_MAX, true},
        {"the whole name", RULE(PREFIX("ab"), DAYS(1)), .matches = true},
        {"more than the name", RULE(PREFIX("abc"), DAYS(1)), .matches = false},
        {"another case", RULE(PREFIX("aB"), DAYS(1)), .matches = false},
        {"a prefix without a filter", ENABLED(PREFIX("a") DAYS(1)), .matches = true},
        {"another prefix without a filter", ENABLED(PREFIX("b") DAYS(1)), .matches = false},
        {"not above 0", RULE(ABOVE(0), DAYS(1)), 0, false},
        {"above 0", RULE(ABOVE(0), DAYS(1)), 1, true},
        {"below 1", RULE(BELOW(1), DAYS(1)), 0, true},
        {"not below 1", RULE(BELOW(1), DAYS(1)), 1, false},
        {"one tag", RULE(TAG("b", "2"), DAYS(1)), .matches = true},
        {"the other tag's value", RULE(TAG("a", "2"), DAYS(1)), .matches = false},
        {"part of the value", RULE(TAG("a", "1"), DAYS(1)), .matches = false},
        {"a key in another case", RULE(TAG("B", "2"), DAYS(1)), .matches = false},
        {"both tags", RULE(XML(And, TAG("b", "2") TAG("a", "12")), DAYS(1)), .matches = true},
        {"only the first tag", RULE(XML(And, TAG("b", "2") PREFIX("") TAG("c", "")), DAYS(1)),
         .matches = false},
        {"only the last tag", RULE(XML(And, TAG("c", "") TAG("b", "2")), DAYS(1)),
         .matches = false},
    };

    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct lifecycle *rules = parse(row->name, row->rules, "");
        const struct lifecycle_subject subject = {
            .name = "abc", .len = 2, .size = row->size, .headers = PROPERTY_TAGS ": a=12&b=2\n"};
        const struct lifecycle_rule *rule;
        ck_assert_msg((lifecycle_due(rules, &subject, DAY, &rule) != NEVER) == row->matches, "%s",
                      row->name);
        lifecycle_kind.free(rules);
    }
}
END_TEST

START_TEST(the_deciding_rule_and_the_common_prefix_are_found)
{
    struct lifecycle *rules =
        parse("five rules",
              RULE(PREFIX("ab"), DAYS(3)) RULE(PREFIX("abc"), DAYS(2)) RULE(PREFIX("abd"), DAYS(1))
                  RULE(PREFIX("up/"), ABORT(1))
                      XML(Rule, XML(Status, "Disabled") PREFIX("") DAYS(1) ABORT(1)),
              "");
    const struct lifecycle_subject subject = {.name = "abc", .len = 3};
    const struct lifecycle_rule *rule;
    size_t len;

    /* Of the two matching rules, the one with fewer days decides. */
    ck_assert(lifecycle_due(rules, &subject, DAY, &rule) == 3000 && rule == &rules->rules[1]);

    /* Objects and uploads each have a common prefix, which ignores the disabled rule. */
    ck_assert(!strncmp(lifecycle_common_prefix(rules, false, &len), "ab", 2) && len == 2);
    ck_assert(!strncmp(lifecycle_common_prefix(rules, true, &len), "up/", 3) && len == 3);

    lifecycle_kind.free(rules);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_earliest_matching_rule_decides,
                                  invalid_rules_are_refused,
                                  the_limits_are_those_of_s3,
                                  each_action_concerns_its_roles,
                                  an_object_must_match_every_term,
                                  the_deciding_rule_and_the_common_prefix_are_found,
                                  NULL};
    Suite *suite = suite_create("lifecycle");
    suite_case(suite, "lifecycle", tests);
    return suite_run(suite);
}
