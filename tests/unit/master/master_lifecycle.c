/*
 * Tests which lifecycle documents are accepted, and when their rules make something expire.
 *
 * A *subject* is what a rule may apply to. Its *role* is one of a current object, a noncurrent
 * version, a delete marker without versions (a *lone marker*), and a multipart upload.
 * lifecycle_due() returns when a subject expires, and the rule that decides it.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/properties.h"
#include "master/buckets/lifecycle.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

/* A day lasts 1,000 ms here. As in S3, a period is rounded up to the next midnight. */
enum { DAY = 1000 };

static unsigned seed = 1;

static unsigned random_below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
}

static void random_word(char word[4])
{
    unsigned len = random_below(4);
    for (unsigned i = 0; i < len; i++)
        word[i] = "ab"[random_below(2)];
    word[len] = 0;
}

/* The common prefix of the rules for objects, or of those for uploads. It is NULL if there is no
 * such rule. */
static const char *prefix_for_objects(const struct lifecycle *rules, size_t *len)
{
    return lifecycle_common_prefix(rules, false, len);
}

static const char *prefix_for_uploads(const struct lifecycle *rules, size_t *len)
{
    return lifecycle_common_prefix(rules, true, len);
}

/* A rule that expires current objects and noncurrent versions. */
struct model_rule {
    bool enabled;
    bool needs_tag;
    char prefix[4];
    unsigned larger_than, smaller_than;
    unsigned days, noncurrent_days;
    unsigned kept_versions;
};

static struct model_rule random_rule(void)
{
    struct model_rule rule;
    rule.enabled = random_below(4) != 0;
    rule.needs_tag = random_below(4) == 0;
    rule.larger_than = random_below(4);
    rule.smaller_than = rule.larger_than + 1 + random_below(8);
    rule.days = 1 + random_below(9);
    rule.noncurrent_days = 1 + random_below(9);
    rule.kept_versions = 1 + random_below(3);
    random_word(rule.prefix);
    return rule;
}

static void write_rule(struct buf *text, const struct model_rule *rule)
{
    buf_addf(text, "<Rule><Status>%s</Status>", rule->enabled ? "Enabled" : "Disabled");
    buf_addf(text, "<Filter><And><Prefix>%s</Prefix>", rule->prefix);
    if (rule->needs_tag)
        buf_adds(text, "<Tag><Key>k</Key><Value>v</Value></Tag>");
    buf_addf(text, "<ObjectSizeGreaterThan>%u</ObjectSizeGreaterThan>", rule->larger_than);
    buf_addf(text, "<ObjectSizeLessThan>%u</ObjectSizeLessThan>", rule->smaller_than);
    buf_adds(text, "</And></Filter>");
    buf_addf(text, "<Expiration><Days>%u</Days></Expiration>", rule->days);
    buf_adds(text, "<NoncurrentVersionExpiration>");
    buf_addf(text, "<NoncurrentDays>%u</NoncurrentDays>", rule->noncurrent_days);
    buf_addf(text, "<NewerNoncurrentVersions>%u</NewerNoncurrentVersions>", rule->kept_versions);
    buf_adds(text, "</NoncurrentVersionExpiration></Rule>");
}

/* Returns when this rule alone should make the subject expire. */
static uint64_t expected_due(const struct model_rule *rule, const struct lifecycle_subject *subject)
{
    if (!rule->enabled || subject->role == LIFECYCLE_UPLOAD)
        return LIFECYCLE_NEVER;
    if (strncmp(subject->name, rule->prefix, strlen(rule->prefix)) != 0)
        return LIFECYCLE_NEVER;
    if (subject->size <= rule->larger_than || subject->size >= rule->smaller_than)
        return LIFECYCLE_NEVER;
    /* A subject with NULL headers matches any tag. The others here have no tags. */
    if (rule->needs_tag && subject->headers != NULL)
        return LIFECYCLE_NEVER;

    uint64_t days = rule->days;
    if (subject->role == LIFECYCLE_NONCURRENT) {
        if (subject->newer < rule->kept_versions)
            return LIFECYCLE_NEVER;
        days = rule->noncurrent_days;
    }
    uint64_t end = subject->since_ms + days * DAY;
    return end - end % DAY + DAY;
}

TEST(the_earliest_matching_rule_decides)
{
    unsigned matched = 0;
    for (int round = 0; round < 2000; round++) {
        char name[4];
        random_word(name);
        struct lifecycle_subject subject = {.name = name, .len = strlen(name)};
        subject.role = (enum lifecycle_role)random_below(LIFECYCLE_ROLES);
        subject.size = random_below(8);
        subject.since_ms = random_below(3 * DAY);
        subject.newer = random_below(4);
        subject.headers = random_below(2) ? "" : NULL;

        uint64_t earliest = LIFECYCLE_NEVER;
        struct buf text = {};
        buf_adds(&text, "<" LIFECYCLE_ROOT ">");
        for (unsigned left = 1 + random_below(6); left > 0; left--) {
            const struct model_rule model = random_rule();
            write_rule(&text, &model);
            uint64_t due = expected_due(&model, &subject);
            if (due < earliest)
                earliest = due;
        }
        buf_adds(&text, "</" LIFECYCLE_ROOT ">");
        void *rules = NULL;
        struct setting_error error;
        ck_assert(lifecycle_kind.parse("b", text.data, text.len, &rules, &error));

        const struct lifecycle_rule *rule;
        ck_assert_uint_eq(lifecycle_due(rules, &subject, DAY, &rule), earliest);

        /* The job lists only the keys with the common prefix, so that must not hide a match. */
        size_t len;
        const char *common = prefix_for_objects(rules, &len);
        if (rule) {
            matched++;
            ck_assert_ptr_nonnull(common);
            ck_assert_int_eq(strncmp(name, common, len), 0);
        }
        /* No rule is about uploads, so these have no common prefix. */
        ck_assert_ptr_null(prefix_for_uploads(rules, &len));

        lifecycle_kind.free(rules);
        buf_free(&text);
    }

    /* Enough rounds had a matching rule. */
    ck_assert_uint_gt(matched, 200);
}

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
#define NONCURRENT(content)   XML(NoncurrentVersionExpiration, content)
#define AFTER_DAYS(days)      XML(NoncurrentDays, #days)
#define KEEP(count)           XML(NewerNoncurrentVersions, #count)
#define ABORT_UPLOADS(days)   XML(AbortIncompleteMultipartUpload, XML(DaysAfterInitiation, #days))
#define NEVER                 LIFECYCLE_NEVER

/* Parses a document with these rules, and checks that it gets S3's error `code`, or is accepted if
 * that is "". The caller frees the result in both cases. */
static struct lifecycle *parse_expecting(const char *name, const char *rules, const char *code)
{
    SCOPED_BUF text = {};
    buf_addf(&text, XML(LifecycleConfiguration, "%s"), rules);
    struct setting_error error = {};
    void *parsed = NULL;

    bool is_accepted = lifecycle_kind.parse("b", text.data, text.len, &parsed, &error);

    ck_assert_msg(strcmp(error.code, code) == 0, "%s: '%s' %s", name, error.code, error.why);
    ck_assert_msg(is_accepted == (code[0] == 0), "%s", name);
    return parsed;
}

static struct lifecycle *parse_valid(const char *name, const char *rules)
{
    return parse_expecting(name, rules, "");
}

static void assert_accepted(const char *name, const char *rules)
{
    lifecycle_kind.free(parse_valid(name, rules));
}

static void assert_refused(const char *name, const char *rules, const char *code)
{
    lifecycle_kind.free(parse_expecting(name, rules, code));
}

TEST(invalid_rules_are_refused)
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
        {"nothing for noncurrent versions", RULE("", NONCURRENT("")), "MalformedXML"},
        {"an unknown limit for noncurrent versions",
         RULE("", NONCURRENT(AFTER_DAYS(1) XML(Keep, "1"))), "MalformedXML"},
        {"0 days for noncurrent versions", RULE("", NONCURRENT(AFTER_DAYS(0) KEEP(1))),
         "InvalidArgument"},
        {"keep 0", RULE("", NONCURRENT(KEEP(0))), "InvalidArgument"},
        {"keep 101", RULE("", NONCURRENT(KEEP(101))), "InvalidArgument"},
        {"keep without a filter", ENABLED(PREFIX("") NONCURRENT(KEEP(1))), "InvalidRequest"},
        {"uploads without days", RULE("", XML(AbortIncompleteMultipartUpload, "")), "MalformedXML"},
        {"uploads after 0 days", RULE("", ABORT_UPLOADS(0)), "InvalidArgument"},
        {"uploads by tag", RULE(TAG("a", "1"), ABORT_UPLOADS(1)), "InvalidRequest"},
        {"uploads by minimum size", RULE(ABOVE(0), ABORT_UPLOADS(1)), "InvalidRequest"},
        {"uploads by maximum size", RULE(BELOW(5), ABORT_UPLOADS(1)), "InvalidRequest"},
        {"a transition", RULE("", DAYS(1) XML(Transition, "")), "NotImplemented"},
        {"a transition of noncurrent versions",
         RULE("", DAYS(1) XML(NoncurrentVersionTransition, "")), "NotImplemented"},
        {"a repeated ID", RULE("", XML(ID, "a") DAYS(1)) RULE("", XML(ID, "a") DAYS(2)),
         "InvalidArgument"},
        {"a valid rule follows", RULE("", DAYS(0)) RULE("", DAYS(1)), "InvalidArgument"},
    };

    FOR_EACH (row, rows)
        assert_refused(row->name, row->rules, row->code);
}

TEST(a_document_may_have_1000_rules)
{
    SCOPED_BUF rules = {};
    for (int i = 0; i < 1000; i++)
        buf_adds(&rules, RULE("", DAYS(1)));
    assert_accepted("1000 rules", rules.data);

    buf_adds(&rules, RULE("", DAYS(1)));
    assert_refused("1001 rules", rules.data, "InvalidRequest");
}

/* Each character here has two bytes. */
TEST(an_id_may_have_255_characters)
{
    SCOPED_BUF id = {};
    for (int i = 0; i < 255; i++)
        buf_adds(&id, "\xc3\xbc");
    SCOPED_BUF rule = {};
    buf_addf(&rule, RULE("", XML(ID, "%s") DAYS(1)), id.data);
    assert_accepted("255 characters", rule.data);

    buf_adds(&id, "\xc3\xbc");
    buf_clear(&rule);
    buf_addf(&rule, RULE("", XML(ID, "%s") DAYS(1)), id.data);
    assert_refused("256 characters", rule.data, "InvalidArgument");
}

TEST(a_prefix_may_have_1024_bytes)
{
    SCOPED_BUF prefix = {};
    for (int i = 0; i < 1024; i++)
        buf_adds(&prefix, "a");
    SCOPED_BUF rule = {};
    buf_addf(&rule, RULE(PREFIX("%s"), DAYS(1)), prefix.data);
    assert_accepted("1024 bytes", rule.data);

    buf_adds(&prefix, "a");
    buf_clear(&rule);
    buf_addf(&rule, RULE(PREFIX("%s"), DAYS(1)), prefix.data);
    assert_refused("1025 bytes", rule.data, "InvalidRequest");
}

TEST(a_filter_may_have_10_tags)
{
    SCOPED_BUF tags = {};
    for (int i = 0; i < 10; i++)
        buf_addf(&tags, TAG("%c", "1"), 'a' + i);
    SCOPED_BUF rule = {};
    buf_addf(&rule, RULE(XML(And, "%s"), DAYS(1)), tags.data);
    assert_accepted("10 tags", rule.data);

    buf_adds(&tags, TAG("k", "1"));
    buf_clear(&rule);
    buf_addf(&rule, RULE(XML(And, "%s"), DAYS(1)), tags.data);
    assert_refused("11 tags", rule.data, "InvalidRequest");
}

/* The subject dates from just before the second midnight, and has 99 newer noncurrent versions. */
enum { SINCE_MS = 2 * DAY - 1, NEWER_VERSIONS = 99, AT_ONCE = 0 };
#define JANUARY_2_1970_MS (24ULL * 60 * 60 * 1000)
/* A period is rounded up to the next midnight, so in effect it begins at the second midnight. */
#define DUE_AFTER(days) ((2ULL + (days)) * DAY)

static void assert_due(const char *name, const struct lifecycle *rules, enum lifecycle_role role,
                       uint64_t expected)
{
    const struct lifecycle_subject subject = {
        .role = role, .name = "", .since_ms = SINCE_MS, .newer = NEWER_VERSIONS};
    const struct lifecycle_rule *rule;

    uint64_t due = lifecycle_due(rules, &subject, DAY, &rule);

    ck_assert_msg(due == expected, "%s: role %d is due at another time", name, role);
    if (expected == NEVER) {
        ck_assert_msg(rule == NULL, "%s: role %d has a rule", name, role);
        return;
    }
    ck_assert_msg(rule != NULL, "%s: role %d has no rule", name, role);
    size_t len;
    const char *prefix = role == LIFECYCLE_UPLOAD ? prefix_for_uploads(rules, &len)
                                                  : prefix_for_objects(rules, &len);
    ck_assert_msg(prefix != NULL, "%s: role %d would not be listed", name, role);
}

TEST(each_action_expires_only_the_roles_that_it_is_for)
{
    static const struct row {
        const char *name, *rules;
        uint64_t current, noncurrent, lone_marker, upload; /* When each role is due. */
    } rows[] = {
        {"days", RULE("", DAYS(2)), .current = DUE_AFTER(2), .noncurrent = NEVER,
         .lone_marker = DUE_AFTER(2), .upload = NEVER},
        {"the most days", RULE("", DAYS(2147483647)), .current = DUE_AFTER(2147483647),
         .noncurrent = NEVER, .lone_marker = DUE_AFTER(2147483647), .upload = NEVER},
        {"a date", RULE("", DATE("1970-01-02T00:00:00Z")), .current = JANUARY_2_1970_MS,
         .noncurrent = NEVER, .lone_marker = JANUARY_2_1970_MS, .upload = NEVER},
        {"markers", RULE("", MARKERS("true")), .current = NEVER, .noncurrent = NEVER,
         .lone_marker = AT_ONCE, .upload = NEVER},
        {"no markers", RULE("", MARKERS("false")), .current = NEVER, .noncurrent = NEVER,
         .lone_marker = NEVER, .upload = NEVER},
        {"noncurrent versions", ENABLED(PREFIX("") NONCURRENT(AFTER_DAYS(3))), .current = NEVER,
         .noncurrent = DUE_AFTER(3), .lone_marker = NEVER, .upload = NEVER},
        {"enough are newer", RULE("", NONCURRENT(KEEP(99))), .current = NEVER,
         .noncurrent = AT_ONCE, .lone_marker = NEVER, .upload = NEVER},
        {"too few are newer", RULE("", NONCURRENT(AFTER_DAYS(3) KEEP(100))), .current = NEVER,
         .noncurrent = NEVER, .lone_marker = NEVER, .upload = NEVER},
        {"uploads", RULE("", ABORT_UPLOADS(1)), .current = NEVER, .noncurrent = NEVER,
         .lone_marker = NEVER, .upload = DUE_AFTER(1)},
        {"all", RULE("", DAYS(2) NONCURRENT(AFTER_DAYS(3) KEEP(1)) ABORT_UPLOADS(4)),
         .current = DUE_AFTER(2), .noncurrent = DUE_AFTER(3), .lone_marker = DUE_AFTER(2),
         .upload = DUE_AFTER(4)},
    };

    FOR_EACH (row, rows) {
        struct lifecycle *rules = parse_valid(row->name, row->rules);
        assert_due(row->name, rules, LIFECYCLE_CURRENT, row->current);
        assert_due(row->name, rules, LIFECYCLE_NONCURRENT, row->noncurrent);
        assert_due(row->name, rules, LIFECYCLE_LONE_MARKER, row->lone_marker);
        assert_due(row->name, rules, LIFECYCLE_UPLOAD, row->upload);
        lifecycle_kind.free(rules);
    }
}

/* The object is called "ab", and has the tags a=12 and b=2. A "c" follows its name in memory, and
 * must not be read. */
TEST(an_object_must_match_every_term)
{
    static const struct row {
        const char *name, *rules;
        uint64_t size;
        bool matches;
    } rows[] = {
        {"an empty object", RULE("", DAYS(1)), .size = 0, .matches = true},
        {"a huge object", RULE("", DAYS(1)), .size = INT64_MAX, .matches = true},
        {"the whole name", RULE(PREFIX("ab"), DAYS(1)), .matches = true},
        {"more than the name", RULE(PREFIX("abc"), DAYS(1)), .matches = false},
        {"another case", RULE(PREFIX("aB"), DAYS(1)), .matches = false},
        {"a prefix without a filter", ENABLED(PREFIX("a") DAYS(1)), .matches = true},
        {"another prefix without a filter", ENABLED(PREFIX("b") DAYS(1)), .matches = false},
        {"not above 0", RULE(ABOVE(0), DAYS(1)), .size = 0, .matches = false},
        {"above 0", RULE(ABOVE(0), DAYS(1)), .size = 1, .matches = true},
        {"below 1", RULE(BELOW(1), DAYS(1)), .size = 0, .matches = true},
        {"not below 1", RULE(BELOW(1), DAYS(1)), .size = 1, .matches = false},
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

    FOR_EACH (row, rows) {
        struct lifecycle *rules = parse_valid(row->name, row->rules);
        const struct lifecycle_subject subject = {
            .name = "abc", .len = 2, .size = row->size, .headers = PROPERTY_TAGS ": a=12&b=2\n"};
        const struct lifecycle_rule *rule;

        bool matches = lifecycle_due(rules, &subject, DAY, &rule) != NEVER;

        ck_row(matches == row->matches);
        lifecycle_kind.free(rules);
    }
}

static struct lifecycle *parse_five_rules(void)
{
    SCOPED_BUF text = {};
    buf_adds(&text, RULE(PREFIX("ab"), DAYS(3)));
    buf_adds(&text, RULE(PREFIX("abc"), DAYS(2)));
    buf_adds(&text, RULE(PREFIX("abd"), DAYS(1)));
    buf_adds(&text, RULE(PREFIX("up/"), ABORT_UPLOADS(1)));
    buf_adds(&text, XML(Rule, XML(Status, "Disabled") PREFIX("") DAYS(1) ABORT_UPLOADS(1)));
    return parse_valid("five rules", text.data);
}

TEST(the_matching_rule_with_the_fewest_days_is_returned)
{
    struct lifecycle *rules = parse_five_rules();
    const struct lifecycle_subject subject = {.name = "abc", .len = 3, .since_ms = 0};
    const struct lifecycle_rule *rule;

    uint64_t due = lifecycle_due(rules, &subject, DAY, &rule);

    /* The second rule has two days, and the object expires at the midnight after them. */
    ck_assert_ptr_eq(rule, &rules->rules[1]);
    ck_assert_uint_eq(due, 3ULL * DAY);
    lifecycle_kind.free(rules);
}

TEST(objects_and_uploads_each_have_a_common_prefix_that_ignores_disabled_rules)
{
    struct lifecycle *rules = parse_five_rules();
    size_t len;

    const char *prefix = prefix_for_objects(rules, &len);
    ck_assert_uint_eq(len, strlen("ab"));
    ck_assert_mem_eq(prefix, "ab", len);

    prefix = prefix_for_uploads(rules, &len);
    ck_assert_uint_eq(len, strlen("up/"));
    ck_assert_mem_eq(prefix, "up/", len);
    lifecycle_kind.free(rules);
}

int main(void)
{
    return run_tests();
}
