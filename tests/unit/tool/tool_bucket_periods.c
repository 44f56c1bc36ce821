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
#define ALL           "<Prefix></Prefix>"
#define CURRENT(days) "<Expiration><Days>" #days "</Days></Expiration>"
#define NONCURRENT(days, more)                                                                     \
    "<NoncurrentVersionExpiration><NoncurrentDays>" #days "</NoncurrentDays>" more                 \
    "</NoncurrentVersionExpiration>"
#define MARKERS                                                                                    \
    "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
#define UPLOADS                                                                                    \
    "<AbortIncompleteMultipartUpload><DaysAfterInitiation>2</DaysAfterInitiation></"               \
    "AbortIncompleteMultipartUpload>"
/* The rules that `larder bucket` writes to expire current objects, and old versions. */
#define OWN(days)     RULE("larder-expire", ALL, CURRENT(days))
#define OWN_OLD(days) RULE("larder-expire-old", ALL, MARKERS NONCURRENT(days, ""))

START_TEST(a_period_reaches_the_document_and_comes_back)
{
    static const struct row {
        enum bucket_field field;
        const char *typed, *written; /* `written` is NULL if the text is refused. */
    } rows[] = {
        {BUCKET_RETENTION, "30", "<Mode>GOVERNANCE</Mode><Days>30</Days>"},
        {BUCKET_RETENTION, "governance:2w", "<Mode>GOVERNANCE</Mode><Days>14</Days>"},
        {BUCKET_RETENTION, "compliance 7 years", "<Mode>COMPLIANCE</Mode><Years>7</Years>"},
        {BUCKET_RETENTION, "100y", "<Years>100</Years>"},
        {BUCKET_RETENTION, "36500d", "<Days>36500</Days>"},
        {BUCKET_RETENTION, "off", "Enabled</ObjectLockEnabled></ObjectLockConfiguration>"},
        {BUCKET_RETENTION, "101y", NULL},
        {BUCKET_RETENTION, "compliance", NULL},
        {BUCKET_RETENTION, "strict:1d", NULL},
        {BUCKET_EXPIRE, "2y", OWN(730)},
        {BUCKET_EXPIRE, "3 weeks", OWN(21)},
        {BUCKET_EXPIRE_OLD, "1d", OWN_OLD(1)},
        {BUCKET_EXPIRE, "48h", OWN(2)},
        {BUCKET_RETENTION, "365 days", "<Days>365</Days>"},
        {BUCKET_RETENTION, "1y30d", "<Days>395</Days>"},
        /* A period must be from 1 to 36,500 days. */
        {BUCKET_EXPIRE, "0", NULL},
        {BUCKET_EXPIRE, "6m", NULL},
        {BUCKET_EXPIRE, "36501", NULL},
        {BUCKET_EXPIRE, "5215w", NULL},
    };

    FOR_EACH (row, rows) {
        /* The bucket has earlier values, which the typed text must replace. */
        struct bucket_values typed = {.retention = RETENTION_COMPLIANCE,
                                      .retention_days = 5,
                                      .retention_years = 5,
                                      .expire_days = 5,
                                      .expire_old_days = 5};
        struct bucket_values read = {0}, retyped = {0};
        struct bucket_document document = {0};
        SCOPED_BUF why = BUF_INIT;
        SCOPED_BUF text = BUF_INIT;
        SCOPED_BUF shown = BUF_INIT;
        SCOPED_BUF again = BUF_INIT;

        ck_assert_msg(bucket_values_parse(&typed, row->field, row->typed, &why) ==
                          (row->written != NULL),
                      "%s", row->typed);
        if (!row->written)
            continue;

        bucket_document_write(&text, &document, "b", row->field, &typed);
        ck_assert_msg(strstr(buf_text(&text), row->written), "%s: %s", row->typed, buf_text(&text));

        /* The period is shown in a form that can be typed again, and gives the same document. */
        ck_assert(bucket_document_parse(&document, row->field, &text));
        bucket_document_read(&document, row->field, &read);
        bucket_values_format(&shown, &read, row->field);
        ck_assert(bucket_values_parse(&retyped, row->field, buf_text(&shown), &why));
        bucket_document_write(&again, &document, "b", row->field, &retyped);
        ck_assert_str_eq(buf_text(&again), text.data);
        bucket_document_free(&document);
    }
}
END_TEST

#define FOLDER RULE("larder-expire", "<Prefix>a/</Prefix>", CURRENT(3))
#define FEW    RULE("few", ALL, NONCURRENT(7, "<NewerNoncurrentVersions>3</NewerNoncurrentVersions>"))

/* A plain rule is enabled, selects all objects, and expires them by their age alone. `shown` is the
 * expiry in days that is read from `before`, and `after` is the result of setting it to `wanted`. 0
 * days means off. `old` selects the expiry of noncurrent versions. `is_in_the_way` says that
 * another rule keeps the wanted value from taking effect. */
START_TEST(an_expiry_replaces_only_the_plain_rules)
{
    static const struct row {
        const char *name, *before;
        const char *after; /* NULL if the rules stay as they are */
        unsigned shown, wanted;
        bool old, is_in_the_way;
    } rows[] = {
        {"the earliest counts", RULE("a", ALL, CURRENT(90)) OWN(30) RULE("c", ALL, CURRENT(60)),
         OWN(9), .shown = 30, .wanted = 9},
        {"off", OWN(30) OWN_OLD(7), OWN_OLD(7), .shown = 30},
        {"off for old versions", OWN(30) OWN_OLD(7), OWN(30), .shown = 7, .old = true},
        {"other actions stay", RULE("mc", ALL, CURRENT(30) NONCURRENT(7, "")),
         RULE("mc", ALL, NONCURRENT(7, "")), .shown = 30},
        {"the markers of another client stay", RULE("mc", ALL, MARKERS NONCURRENT(7, "")),
         RULE("mc", ALL, MARKERS), .shown = 7, .old = true},
        {"an added action stays", RULE("larder-expire", ALL, CURRENT(3) UPLOADS),
         RULE("larder-expire", ALL, UPLOADS) RULE("larder-expire-2", ALL, CURRENT(9)), .shown = 3,
         .wanted = 9},
        {"a narrowed rule is not widened", FOLDER, FOLDER RULE("larder-expire-2", ALL, CURRENT(9)),
         .wanted = 9},
        {"a prefix", .before = FOLDER},
        {"a prefix in <And>", .before = RULE("a", "<And><Prefix>a</Prefix></And>", CURRENT(3))},
        {"a prefix without a filter",
         .before = "<Rule><Prefix>a</Prefix><Status>Enabled</Status>" CURRENT(3) "</Rule>"},
        {"a tag", .before = RULE("a", "<Tag><Key>a</Key><Value>1</Value></Tag>", CURRENT(3))},
        {"a minimum size",
         .before = RULE("a", "<ObjectSizeGreaterThan>1</ObjectSizeGreaterThan>", CURRENT(3))},
        {"a maximum size",
         .before = RULE("a", "<ObjectSizeLessThan>1</ObjectSizeLessThan>", CURRENT(3))},
        {"disabled", .before = "<Rule>" ALL "<Status>Disabled</Status>" CURRENT(3) "</Rule>"},
        {"a date", RULE("a", ALL, "<Expiration><Date>2099-01-31T00:00:00Z</Date></Expiration>"),
         .is_in_the_way = true},
        {"kept versions, and off", FEW, .old = true, .is_in_the_way = true},
        {"kept versions, and later", FEW, FEW OWN_OLD(8), .wanted = 8, .old = true,
         .is_in_the_way = true},
        {"kept versions, and as soon", FEW, FEW OWN_OLD(7), .wanted = 7, .old = true},
    };

    FOR_EACH (row, rows) {
        enum bucket_field field = row->old ? BUCKET_EXPIRE_OLD : BUCKET_EXPIRE;
        SCOPED_BUF text = BUF_INIT;
        SCOPED_BUF after = BUF_INIT;
        SCOPED_BUF obstacles = BUF_INIT;
        SCOPED_XML *rules = NULL;
        buf_addf(&text, "<LifecycleConfiguration>%s</LifecycleConfiguration>", row->before);
        ck_assert_int_eq(xml_parse(&rules, text.data, text.len), ST_OK);

        ck_assert_msg(expiry_rules_read(rules, field) == row->shown, "%s", row->name);
        expiry_rules_write(&after, rules, field, row->wanted);
        ck_assert_msg(!strcmp(buf_text(&after), row->after ? row->after : row->before), "%s: %s",
                      row->name, buf_text(&after));
        expiry_rules_describe(&obstacles, rules, field, RULES_IN_THE_WAY, row->wanted);
        ck_assert_msg((obstacles.len > 0) == row->is_in_the_way, "%s", row->name);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_period_reaches_the_document_and_comes_back,
                                  an_expiry_replaces_only_the_plain_rules, NULL};
    Suite *suite = suite_create("bucket_periods");
    suite_case(suite, "bucket_periods", tests);
    return suite_run(suite);
}
