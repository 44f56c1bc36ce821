/* A bucket's object lock: its document, the changes that it forbids, and its default retention. */
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/iso_time.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "master/buckets/object_lock.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

#define ENABLED "<ObjectLockEnabled>Enabled</ObjectLockEnabled>"
#define RULE(mode, period)                                                                         \
    ENABLED "<Rule><DefaultRetention><Mode>" mode "</Mode>" period "</DefaultRetention></Rule>"
#define NOW_MS UINT64_C(1798765323456) /* 2027-01-01T01:02:03.456Z */

/* Parses the content of an ObjectLockConfiguration into the settings. Returns S3's error code, or
 * "". */
static const char *configure(struct bucket_settings *settings, const char *content)
{
    static struct setting_error error;
    SCOPED_BUF text = BUF_INIT;
    buf_addf(&text, "<ObjectLockConfiguration>%s</ObjectLockConfiguration>", content);
    void **parsed = &settings->parsed[SETTING_OBJECT_LOCK];
    return object_lock_kind.parse("b", text.data, text.len, parsed, &error) ? "" : error.code;
}

START_TEST(invalid_documents_are_refused)
{
    static const struct row {
        const char *content, *code;
    } rows[] = {
        {"", "MalformedXML"},
        {"<ObjectLockEnabled>Disabled</ObjectLockEnabled>", "MalformedXML"},
        {ENABLED "<Rules/>", "MalformedXML"},
        {ENABLED "<Rule/>", "MalformedXML"},
        {ENABLED "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention>"
                 "<Filter/></Rule>",
         "MalformedXML"},
        {RULE("GOVERNANCE", ""), "MalformedXML"},
        {RULE("GOVERNANCE", "<Days>1</Days><Years>1</Years>"), "MalformedXML"},
        {RULE("governance", "<Days>1</Days>"), "MalformedXML"},
        {RULE("GOVERN", "<Days>1</Days>"), "MalformedXML"},
        {RULE("GOVERNANCE", "<Days>1.5</Days>"), "MalformedXML"},
        {RULE("GOVERNANCE", "<Days>0</Days>"), "InvalidRetentionPeriod"},
        {RULE("GOVERNANCE", "<Days>36501</Days>"), "InvalidRetentionPeriod"},
        {RULE("GOVERNANCE", "<Years>-1</Years>"), "InvalidRetentionPeriod"},
        {RULE("GOVERNANCE", "<Years>101</Years>"), "InvalidRetentionPeriod"},
    };

    FOR_EACH (row, rows) {
        struct bucket_settings settings = {0};
        const char *code = configure(&settings, row->content);
        ck_assert_msg(!strcmp(code, row->code), "%s: '%s'", row->content, code);
        free(settings.parsed[SETTING_OBJECT_LOCK]);
    }
}
END_TEST

START_TEST(a_default_retention_lasts_its_period)
{
    static const struct row {
        const char *content;
        enum retention_mode mode;
        const char *until;
    } rows[] = {
        {RULE("GOVERNANCE", "<Days>1</Days>"), RETENTION_GOVERNANCE, "2027-01-02T01:02:03.456Z"},
        {RULE("COMPLIANCE", "<Days>59</Days>"), RETENTION_COMPLIANCE, "2027-03-01T01:02:03.456Z"},
        {RULE("COMPLIANCE", "<Days>36500</Days>"), RETENTION_COMPLIANCE,
         "2126-12-08T01:02:03.456Z"},
        {RULE("COMPLIANCE", "<Years>7</Years>"), RETENTION_COMPLIANCE, "2034-01-01T01:02:03.456Z"},
        {RULE("GOVERNANCE", "<Years>100</Years>"), RETENTION_GOVERNANCE,
         "2127-01-01T01:02:03.456Z"},
    };

    FOR_EACH (row, rows) {
        struct bucket_settings settings = {0};
        struct object_lock lock;
        char until[ISO_TIME_TEXT];
        SCOPED_BUF lines = BUF_INIT;
        buf_adds(&lines, PROPERTY_LEGAL_HOLD ": ON\n");

        /* The default is added, and the legal hold stays. */
        ck_assert_str_eq(configure(&settings, row->content), "");
        ck_assert_int_eq(object_lock_add_default(&settings, &lines, NOW_MS), ST_OK);
        ck_assert(object_lock_read(&lock, lines.data) && lock.hold == LEGAL_HOLD_ON);
        ck_assert_str_eq(iso_time_text(lock.retention.until_ms, until), row->until);
        ck_assert_msg(lock.retention.mode == row->mode, "%s", row->content);
        free(settings.parsed[SETTING_OBJECT_LOCK]);
    }
}
END_TEST

/* `lines` are the new version's stored headers, which must stay unchanged. A time of 0 means that
 * the clock is not set. `full` leaves no space for another header. */
START_TEST(some_versions_get_no_default_retention)
{
    const char *day = RULE("COMPLIANCE", "<Days>1</Days>"),
               *own = PROPERTY_RETENTION ": GOVERNANCE 5\n";
    SCOPED_BUF full = BUF_INIT;
    buf_addf(&full, "X-Amz-Meta-A: %0*d\n", STORED_HEADERS_MAX - 20, 0);
    const struct row {
        const char *name, *content, *lines;
        uint64_t now_ms;
        enum status st;
    } rows[] = {
        {"no object lock", NULL, "", NOW_MS, ST_OK},
        {"no default", ENABLED, "", NOW_MS, ST_OK},
        {"no default and no clock", ENABLED, "", 0, ST_OK},
        {"its own retention", day, own, NOW_MS, ST_OK},
        {"its own retention and no clock", day, own, 0, ST_OK},
        {"no clock", day, "", 0, ST_CLOCK_UNSET},
        {"no space", day, full.data, NOW_MS, ST_METADATA_TOO_LARGE},
    };

    FOR_EACH (row, rows) {
        struct bucket_settings settings = {0};
        SCOPED_BUF lines = BUF_INIT;
        buf_adds(&lines, row->lines);
        ck_assert(!row->content || !*configure(&settings, row->content));
        ck_assert_msg(object_lock_add_default(&settings, &lines, row->now_ms) == row->st &&
                          !strcmp(buf_text(&lines), row->lines),
                      "%s", row->name);
        free(settings.parsed[SETTING_OBJECT_LOCK]);
    }
}
END_TEST

START_TEST(object_lock_and_versioning_are_permanent)
{
    char lock; /* The checks only test whether the setting exists, so any address serves. */
    const struct bucket_settings plain = {0}, enabled = {.versioning = VERSIONING_ENABLED},
                                 suspended = {.versioning = VERSIONING_SUSPENDED};
    struct bucket_settings locked = enabled, locked_plain = plain, locked_suspended = suspended;
    locked.parsed[SETTING_OBJECT_LOCK] = &lock;
    locked_plain.parsed[SETTING_OBJECT_LOCK] = &lock;
    locked_suspended.parsed[SETTING_OBJECT_LOCK] = &lock;

    const struct row {
        const char *name;
        const struct bucket_settings *before, *after;
        bool allowed;
    } rows[] = {
        {"change another setting", &plain, &plain, true},
        {"enable versioning", &plain, &enabled, true},
        {"suspend versioning", &enabled, &suspended, true},
        {"resume versioning", &suspended, &enabled, true},
        {"turn versioning off", &enabled, &plain, false},
        {"turn suspended versioning off", &suspended, &plain, false},
        {"create with a lock", &plain, &locked, true},
        {"lock later", &enabled, &locked, true},
        {"change the default", &locked, &locked, true},
        {"lock without versioning", &plain, &locked_plain, false},
        {"lock while suspended", &suspended, &locked_suspended, false},
        {"suspend with a lock", &locked, &locked_suspended, false},
        {"remove the lock", &locked, &enabled, false},
    };

    FOR_EACH (row, rows) {
        struct setting_error error;
        bool allowed = setting_kind(SETTING_VERSIONING)->check(row->before, row->after, &error) &&
                       setting_kind(SETTING_OBJECT_LOCK)->check(row->before, row->after, &error);
        ck_assert_msg(allowed == row->allowed, "%s", row->name);
        ck_assert_msg(allowed || !strcmp(error.code, "InvalidBucketState"), "%s", row->name);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        invalid_documents_are_refused, a_default_retention_lasts_its_period,
        some_versions_get_no_default_retention, object_lock_and_versioning_are_permanent, NULL};
    Suite *suite = suite_create("object_lock");
    suite_case(suite, "object_lock", tests);
    return suite_run(suite);
}
