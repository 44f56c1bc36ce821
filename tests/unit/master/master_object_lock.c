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
    SCOPED_BUF text = {};
    buf_addf(&text, "<ObjectLockConfiguration>%s</ObjectLockConfiguration>", content);
    void **parsed = &settings->parsed[SETTING_OBJECT_LOCK];
    return object_lock_kind.parse("b", text.data, text.len, parsed, &error) ? "" : error.code;
}

TEST(invalid_documents_are_refused)
{
    static const struct row {
        const char *name, *content, *code;
    } rows[] = {
        {"an empty document", "", "MalformedXML"},
        {"a disabled lock", "<ObjectLockEnabled>Disabled</ObjectLockEnabled>", "MalformedXML"},
        {"an unknown element", ENABLED "<Rules/>", "MalformedXML"},
        {"an empty rule", ENABLED "<Rule/>", "MalformedXML"},
        {"an unknown element in the rule",
         ENABLED "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention>"
                 "<Filter/></Rule>",
         "MalformedXML"},
        {"no period", RULE("GOVERNANCE", ""), "MalformedXML"},
        {"days and years", RULE("GOVERNANCE", "<Days>1</Days><Years>1</Years>"), "MalformedXML"},
        {"a mode in lower case", RULE("governance", "<Days>1</Days>"), "MalformedXML"},
        {"a truncated mode", RULE("GOVERN", "<Days>1</Days>"), "MalformedXML"},
        {"a fraction of a day", RULE("GOVERNANCE", "<Days>1.5</Days>"), "MalformedXML"},
        {"zero days", RULE("GOVERNANCE", "<Days>0</Days>"), "InvalidRetentionPeriod"},
        {"too many days", RULE("GOVERNANCE", "<Days>36501</Days>"), "InvalidRetentionPeriod"},
        {"negative years", RULE("GOVERNANCE", "<Years>-1</Years>"), "InvalidRetentionPeriod"},
        {"too many years", RULE("GOVERNANCE", "<Years>101</Years>"), "InvalidRetentionPeriod"},
    };

    FOR_EACH (row, rows) {
        struct bucket_settings settings = {};
        const char *code = configure(&settings, row->content);
        ck_assert_msg(!strcmp(code, row->code), "%s: '%s'", row->name, code);
        free(settings.parsed[SETTING_OBJECT_LOCK]);
    }
}

TEST(a_default_retention_lasts_its_period)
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
        struct bucket_settings settings = {};
        SCOPED_BUF lines = {};
        buf_adds(&lines, PROPERTY_LEGAL_HOLD ": ON\n");

        /* The default is added, and the legal hold stays. */
        ck_assert_str_eq(configure(&settings, row->content), "");
        ck_assert_int_eq(object_lock_add_default(&settings, &lines, NOW_MS), ST_OK);

        struct object_lock lock;
        ck_assert(object_lock_read(&lock, lines.data));
        ck_assert_int_eq(lock.hold, LEGAL_HOLD_ON);
        char until[ISO_TIME_TEXT];
        ck_assert_str_eq(iso_time_text(lock.retention.until_ms, until), row->until);
        ck_assert_msg(lock.retention.mode == row->mode, "%s", row->content);
        free(settings.parsed[SETTING_OBJECT_LOCK]);
    }
}

TEST(a_version_keeps_its_headers_if_no_default_applies_or_can_be_added)
{
    const char *one_day = RULE("COMPLIANCE", "<Days>1</Days>");
    const char *own_retention = PROPERTY_RETENTION ": GOVERNANCE 5\n";
    SCOPED_BUF nearly_full = {};
    buf_addf(&nearly_full, "X-Amz-Meta-A: %0*d\n", STORED_HEADERS_MAX - 20, 0);
    const struct row {
        const char *name;
        const char *lock;    /* The bucket's configuration, if it has one. */
        const char *headers; /* The stored headers of the new version. */
        uint64_t now_ms;     /* 0 means that the clock is not set. */
        enum status result;
    } rows[] = {
        {.name = "no object lock", .lock = NULL, .headers = "", .now_ms = NOW_MS, .result = ST_OK},
        {.name = "no default", .lock = ENABLED, .headers = "", .now_ms = NOW_MS, .result = ST_OK},
        {.name = "no default and no clock",
         .lock = ENABLED,
         .headers = "",
         .now_ms = 0,
         .result = ST_OK},
        {.name = "its own retention",
         .lock = one_day,
         .headers = own_retention,
         .now_ms = NOW_MS,
         .result = ST_OK},
        {.name = "its own retention and no clock",
         .lock = one_day,
         .headers = own_retention,
         .now_ms = 0,
         .result = ST_OK},
        {.name = "no clock", .lock = one_day, .headers = "", .now_ms = 0, .result = ST_CLOCK_UNSET},
        {.name = "no space",
         .lock = one_day,
         .headers = nearly_full.data,
         .now_ms = NOW_MS,
         .result = ST_METADATA_TOO_LARGE},
    };

    FOR_EACH (row, rows) {
        struct bucket_settings settings = {};
        if (row->lock)
            ck_assert_str_eq(configure(&settings, row->lock), "");
        SCOPED_BUF headers = {};
        buf_adds(&headers, row->headers);

        enum status result = object_lock_add_default(&settings, &headers, row->now_ms);

        ck_row(result == row->result);
        ck_row(strcmp(buf_text(&headers), row->headers) == 0);
        free(settings.parsed[SETTING_OBJECT_LOCK]);
    }
}

TEST(object_lock_and_versioning_are_permanent)
{
    char lock; /* The checks only test whether the setting exists, so any address serves. */
    const struct bucket_settings plain = {};
    const struct bucket_settings enabled = {.versioning = VERSIONING_ENABLED};
    const struct bucket_settings suspended = {.versioning = VERSIONING_SUSPENDED};
    const struct bucket_settings locked = {.versioning = VERSIONING_ENABLED,
                                           .parsed[SETTING_OBJECT_LOCK] = &lock};
    const struct bucket_settings locked_plain = {.parsed[SETTING_OBJECT_LOCK] = &lock};
    const struct bucket_settings locked_suspended = {.versioning = VERSIONING_SUSPENDED,
                                                     .parsed[SETTING_OBJECT_LOCK] = &lock};

    const struct row {
        const char *name;
        const struct bucket_settings *before, *after;
        bool allowed;
    } rows[] = {
        {"change another setting", .before = &plain, .after = &plain, .allowed = true},
        {"enable versioning", .before = &plain, .after = &enabled, .allowed = true},
        {"suspend versioning", .before = &enabled, .after = &suspended, .allowed = true},
        {"resume versioning", .before = &suspended, .after = &enabled, .allowed = true},
        {"turn versioning off", .before = &enabled, .after = &plain, .allowed = false},
        {"turn suspended versioning off", .before = &suspended, .after = &plain, .allowed = false},
        {"create with a lock", .before = &plain, .after = &locked, .allowed = true},
        {"lock later", .before = &enabled, .after = &locked, .allowed = true},
        {"change the default", .before = &locked, .after = &locked, .allowed = true},
        {"lock without versioning", .before = &plain, .after = &locked_plain, .allowed = false},
        {"lock while suspended", .before = &suspended, .after = &locked_suspended,
         .allowed = false},
        {"suspend with a lock", .before = &locked, .after = &locked_suspended, .allowed = false},
        {"remove the lock", .before = &locked, .after = &enabled, .allowed = false},
    };

    FOR_EACH (row, rows) {
        struct setting_error error;
        bool allowed = setting_kind(SETTING_VERSIONING)->check(row->before, row->after, &error) &&
                       setting_kind(SETTING_OBJECT_LOCK)->check(row->before, row->after, &error);

        ck_row(allowed == row->allowed);
        if (!allowed)
            ck_row(strcmp(error.code, "InvalidBucketState") == 0);
    }
}

int main(void)
{
    return run_tests();
}
