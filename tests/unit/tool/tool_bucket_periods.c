/* The default retention and the expiry of `larder bucket`: from what users type to S3's documents,
 * and back. */
#include <string.h>

#include "common/format/xml.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/api/buckets/bucket_documents.h"
#include "tools/larder/api/buckets/expiry_rules.h"

#define RULE(id, filter, actions)                                                                  \
    "<Rule><ID>" id "</ID><Filter>" filter "</Filter><Status>Enabled</Status>" actions "</Rule>"
#define ALL_OBJECTS   "<Prefix></Prefix>"
#define CURRENT(days) "<Expiration><Days>" #days "</Days></Expiration>"
#define NONCURRENT(days, more)                                                                     \
    "<NoncurrentVersionExpiration><NoncurrentDays>" #days "</NoncurrentDays>" more                 \
    "</NoncurrentVersionExpiration>"
#define EXPIRE_MARKERS                                                                             \
    "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
#define ABORT_UPLOADS                                                                              \
    "<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation></"               \
    "AbortIncompleteMultipartUpload>"
/* The rules that `larder bucket` writes to expire current objects, and old versions. */
#define LARDER_EXPIRE(days) RULE("larder-expire", ALL_OBJECTS, CURRENT(days))
#define LARDER_EXPIRE_OLD(days)                                                                    \
    RULE("larder-expire-old", ALL_OBJECTS, EXPIRE_MARKERS NONCURRENT(days, ""))

/* What the bucket has before the user types a period, which must replace it. */
static const struct bucket_values earlier_values = {.retention = RETENTION_COMPLIANCE,
                                                    .retention_days = 5,
                                                    .retention_years = 5,
                                                    .expire_days = 5,
                                                    .expire_old_days = 5};

TEST(a_period_reaches_the_document_and_comes_back)
{
    static const struct row {
        enum bucket_field field;
        const char *typed;
        const char *written; /* A part of the resulting document. */
    } rows[] = {
        {.field = BUCKET_RETENTION,
         .typed = "30",
         .written = "<Mode>GOVERNANCE</Mode><Days>30</Days>"},
        {.field = BUCKET_RETENTION,
         .typed = "governance:2w",
         .written = "<Mode>GOVERNANCE</Mode><Days>14</Days>"},
        {.field = BUCKET_RETENTION,
         .typed = "compliance 7 years",
         .written = "<Mode>COMPLIANCE</Mode><Years>7</Years>"},
        {.field = BUCKET_RETENTION, .typed = "100y", .written = "<Years>100</Years>"},
        {.field = BUCKET_RETENTION, .typed = "36500d", .written = "<Days>36500</Days>"},
        {.field = BUCKET_RETENTION,
         .typed = "off",
         .written = "Enabled</ObjectLockEnabled></ObjectLockConfiguration>"},
        {.field = BUCKET_EXPIRE, .typed = "2y", .written = LARDER_EXPIRE(730)},
        {.field = BUCKET_EXPIRE, .typed = "3 weeks", .written = LARDER_EXPIRE(21)},
        {.field = BUCKET_EXPIRE_OLD, .typed = "1d", .written = LARDER_EXPIRE_OLD(1)},
        {.field = BUCKET_EXPIRE, .typed = "48h", .written = LARDER_EXPIRE(2)},
        {.field = BUCKET_RETENTION, .typed = "365 days", .written = "<Days>365</Days>"},
        {.field = BUCKET_RETENTION, .typed = "1y30d", .written = "<Days>395</Days>"},
    };

    FOR_EACH (row, rows) {
        struct bucket_values values = earlier_values;
        SCOPED_BUF why = {};
        ck_assert_msg(bucket_values_parse(&values, row->field, row->typed, &why), "%s", row->typed);

        struct bucket_document document = {};
        SCOPED_BUF xml = {};
        bucket_document_write(&xml, &document, "b", row->field, &values);
        ck_assert_msg(strstr(buf_text(&xml), row->written), "%s: %s", row->typed, buf_text(&xml));

        /* Read the document, and format the period as larder shows it. */
        ck_assert(bucket_document_parse(&document, row->field, &xml));
        struct bucket_values read = {};
        bucket_document_read(&document, row->field, &read);
        SCOPED_BUF shown = {};
        bucket_values_format(&shown, &read, row->field);

        /* The shown text can be typed again, and gives the same document. */
        struct bucket_values retyped = {};
        ck_assert(bucket_values_parse(&retyped, row->field, buf_text(&shown), &why));
        SCOPED_BUF second_xml = {};
        bucket_document_write(&second_xml, &document, "b", row->field, &retyped);
        ck_assert_str_eq(buf_text(&second_xml), xml.data);
        bucket_document_free(&document);
    }
}

/* A period must be from 1 to 36,500 days. */
TEST(an_invalid_period_is_refused)
{
    static const struct {
        const char *name;
        enum bucket_field field;
        const char *typed;
    } invalid[] = {
        {.name = "more than 100 years", .field = BUCKET_RETENTION, .typed = "101y"},
        {.name = "a mode without a period", .field = BUCKET_RETENTION, .typed = "compliance"},
        {.name = "an unknown mode", .field = BUCKET_RETENTION, .typed = "strict:1d"},
        {.name = "no days", .field = BUCKET_EXPIRE, .typed = "0"},
        {.name = "less than a day", .field = BUCKET_EXPIRE, .typed = "6m"},
        {.name = "too many days", .field = BUCKET_EXPIRE, .typed = "36501"},
        {.name = "too many weeks", .field = BUCKET_EXPIRE, .typed = "5215w"},
    };

    FOR_EACH (row, invalid) {
        struct bucket_values values = earlier_values;
        SCOPED_BUF why = {};
        ck_row(!bucket_values_parse(&values, row->field, row->typed, &why));
    }
}

#define NARROWED_LARDER_RULE RULE("larder-expire", "<Prefix>a/</Prefix>", CURRENT(3))
#define KEEP_3_VERSIONS                                                                            \
    RULE("few", ALL_OBJECTS, NONCURRENT(7, "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>"))

/* A plain rule is enabled, selects all objects, and expires them by their age alone. */
TEST(an_expiry_replaces_only_the_plain_rules)
{
    static const struct row {
        const char *name;
        enum bucket_field field; /* BUCKET_EXPIRE_OLD is the expiry of noncurrent versions. */
        const char *before;      /* The bucket's rules. */
        unsigned shown_days;     /* The expiry that is read from them, or 0 for off. */
        unsigned wanted_days;    /* The expiry that the user sets, or 0 for off. */
        const char *after;       /* The resulting rules, or NULL if they stay as they are. */
        bool has_obstacle;       /* Another rule keeps the wanted expiry from taking effect. */
    } rows[] = {
        {.name = "the earliest counts",
         .field = BUCKET_EXPIRE,
         .before = RULE("a", ALL_OBJECTS, CURRENT(90)) LARDER_EXPIRE(30)
             RULE("c", ALL_OBJECTS, CURRENT(60)),
         .shown_days = 30,
         .wanted_days = 9,
         .after = LARDER_EXPIRE(9)},
        {.name = "off",
         .field = BUCKET_EXPIRE,
         .before = LARDER_EXPIRE(30) LARDER_EXPIRE_OLD(7),
         .shown_days = 30,
         .wanted_days = 0,
         .after = LARDER_EXPIRE_OLD(7)},
        {.name = "off for old versions",
         .field = BUCKET_EXPIRE_OLD,
         .before = LARDER_EXPIRE(30) LARDER_EXPIRE_OLD(7),
         .shown_days = 7,
         .wanted_days = 0,
         .after = LARDER_EXPIRE(30)},
        {.name = "other actions stay",
         .field = BUCKET_EXPIRE,
         .before = RULE("mc", ALL_OBJECTS, CURRENT(30) NONCURRENT(7, "")),
         .shown_days = 30,
         .wanted_days = 0,
         .after = RULE("mc", ALL_OBJECTS, NONCURRENT(7, ""))},
        {.name = "the markers of another client stay",
         .field = BUCKET_EXPIRE_OLD,
         .before = RULE("mc", ALL_OBJECTS, EXPIRE_MARKERS NONCURRENT(7, "")),
         .shown_days = 7,
         .wanted_days = 0,
         .after = RULE("mc", ALL_OBJECTS, EXPIRE_MARKERS)},
        {.name = "an added action stays",
         .field = BUCKET_EXPIRE,
         .before = RULE("larder-expire", ALL_OBJECTS, CURRENT(3) ABORT_UPLOADS),
         .shown_days = 3,
         .wanted_days = 9,
         .after = RULE("larder-expire", ALL_OBJECTS, ABORT_UPLOADS)
             RULE("larder-expire-2", ALL_OBJECTS, CURRENT(9))},
        {.name = "a narrowed rule is not widened",
         .field = BUCKET_EXPIRE,
         .before = NARROWED_LARDER_RULE,
         .shown_days = 0,
         .wanted_days = 9,
         .after = NARROWED_LARDER_RULE RULE("larder-expire-2", ALL_OBJECTS, CURRENT(9))},
        {.name = "a prefix",
         .field = BUCKET_EXPIRE,
         .before = NARROWED_LARDER_RULE,
         .shown_days = 0,
         .wanted_days = 0},
        {.name = "a prefix in <And>",
         .field = BUCKET_EXPIRE,
         .before = RULE("a", "<And><Prefix>a</Prefix></And>", CURRENT(3)),
         .shown_days = 0,
         .wanted_days = 0},
        {.name = "a prefix without a filter",
         .field = BUCKET_EXPIRE,
         .before = "<Rule><Prefix>a</Prefix><Status>Enabled</Status>" CURRENT(3) "</Rule>",
         .shown_days = 0,
         .wanted_days = 0},
        {.name = "a tag",
         .field = BUCKET_EXPIRE,
         .before = RULE("a", "<Tag><Key>a</Key><Value>1</Value></Tag>", CURRENT(3)),
         .shown_days = 0,
         .wanted_days = 0},
        {.name = "a minimum size",
         .field = BUCKET_EXPIRE,
         .before = RULE("a", "<ObjectSizeGreaterThan>1</ObjectSizeGreaterThan>", CURRENT(3)),
         .shown_days = 0,
         .wanted_days = 0},
        {.name = "a maximum size",
         .field = BUCKET_EXPIRE,
         .before = RULE("a", "<ObjectSizeLessThan>1</ObjectSizeLessThan>", CURRENT(3)),
         .shown_days = 0,
         .wanted_days = 0},
        {.name = "disabled",
         .field = BUCKET_EXPIRE,
         .before = "<Rule>" ALL_OBJECTS "<Status>Disabled</Status>" CURRENT(3) "</Rule>",
         .shown_days = 0,
         .wanted_days = 0},
        {.name = "a date",
         .field = BUCKET_EXPIRE,
         .before =
             RULE("a", ALL_OBJECTS, "<Expiration><Date>2099-01-31T00:00:00Z</Date></Expiration>"),
         .shown_days = 0,
         .wanted_days = 0,
         .has_obstacle = true},
        {.name = "kept versions, and off",
         .field = BUCKET_EXPIRE_OLD,
         .before = KEEP_3_VERSIONS,
         .shown_days = 0,
         .wanted_days = 0,
         .has_obstacle = true},
        {.name = "kept versions, and later",
         .field = BUCKET_EXPIRE_OLD,
         .before = KEEP_3_VERSIONS,
         .shown_days = 0,
         .wanted_days = 8,
         .after = KEEP_3_VERSIONS LARDER_EXPIRE_OLD(8),
         .has_obstacle = true},
        {.name = "kept versions, and as soon",
         .field = BUCKET_EXPIRE_OLD,
         .before = KEEP_3_VERSIONS,
         .shown_days = 0,
         .wanted_days = 7,
         .after = KEEP_3_VERSIONS LARDER_EXPIRE_OLD(7)},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF text = {};
        buf_addf(&text, "<LifecycleConfiguration>%s</LifecycleConfiguration>", row->before);
        SCOPED_XML *rules = NULL;
        ck_assert_int_eq(xml_parse(&rules, text.data, text.len), ST_OK);

        ck_row(expiry_rules_read(rules, row->field) == row->shown_days);

        SCOPED_BUF after = {};
        expiry_rules_write(&after, rules, row->field, row->wanted_days);
        const char *expected = row->after ? row->after : row->before;
        ck_assert_msg(!strcmp(buf_text(&after), expected), "%s: %s", row->name, buf_text(&after));

        SCOPED_BUF obstacles = {};
        expiry_rules_describe(&obstacles, rules, row->field, RULES_IN_THE_WAY, row->wanted_days);
        ck_row((obstacles.len > 0) == row->has_obstacle);
    }
}

int main(void)
{
    return run_tests();
}
