/* Parses and applies the <ObjectLockConfiguration> of a bucket. */
#include "master/buckets/object_lock.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/xml.h"

enum { DAYS_MAX = 36500, YEARS_MAX = 100 };

struct default_retention {
    enum retention_mode mode; /* RETENTION_NONE if the bucket has no default */
    int days, years;
};

static bool read_period(const char *text, unsigned max, int *to, struct setting_error *error)
{
    uint64_t number;
    bool negative = text[0] == '-';
    if (!decimal_parse(text + negative, &number))
        return setting_refuse(error, "MalformedXML", "Days and Years must be whole numbers");
    if (negative || !number || number > max)
        return setting_refuse(error, "InvalidRetentionPeriod",
                              "the default retention must be 1 to %d days, or 1 to %d years",
                              DAYS_MAX, YEARS_MAX);
    *to = (int)number;
    return true;
}

static bool read_configuration(const struct xml *root, struct default_retention *to,
                               struct setting_error *error)
{
    if (!xml_has_shape(root, "ObjectLockEnabled Rule/?") ||
        strcmp(xml_text(root, "ObjectLockEnabled"), "Enabled") != 0)
        return setting_refuse(error, "MalformedXML",
                              "the body must be an <ObjectLockConfiguration> whose "
                              "ObjectLockEnabled is 'Enabled'. Object lock cannot be disabled");

    const struct xml *rule = xml_child(root, "Rule");
    const struct xml *retention = xml_child(rule, "DefaultRetention");
    const char *days = xml_text(retention, "Days"), *years = xml_text(retention, "Years");
    if (!rule)
        return true;

    bool has_shape = xml_has_shape(rule, "DefaultRetention/") &&
                     xml_has_shape(retention, days ? "Mode Days" : "Mode Years");
    if (has_shape)
        to->mode = retention_mode_of(xml_text(retention, "Mode"));
    if (!has_shape || !to->mode)
        return setting_refuse(error, "MalformedXML",
                              "the Rule needs a DefaultRetention with the Mode GOVERNANCE or "
                              "COMPLIANCE, and with either Days or Years");

    if (days)
        return read_period(days, DAYS_MAX, &to->days, error);
    return read_period(years, YEARS_MAX, &to->years, error);
}

static bool parse(const char *, const char *text, size_t len, void **parsed,
                  struct setting_error *error)
{
    *parsed = xcalloc(1, sizeof(struct default_retention));

    SCOPED_XML *root = setting_parse_xml("ObjectLockConfiguration", text, len, error);
    return root && read_configuration(root, *parsed, error);
}

static bool check(const struct bucket_settings *before, const struct bucket_settings *after,
                  struct setting_error *error)
{
    bool was_enabled = object_lock_is_enabled(before);
    if (was_enabled && !object_lock_is_enabled(after))
        return setting_refuse(error, "InvalidBucketState", "object lock cannot be disabled");

    if (!object_lock_is_enabled(after) || after->versioning == VERSIONING_ENABLED)
        return true;
    return setting_refuse(error, "InvalidBucketState", "%s",
                          was_enabled
                              ? "versioning cannot be suspended, because the bucket has object lock"
                              : "object lock requires versioning. Enable versioning first");
}

const struct setting_kind object_lock_kind = {.parse = parse, .free = free, .check = check};

enum status object_lock_add_default(const struct bucket_settings *settings, struct buf *lines,
                                    uint64_t now_ms)
{
    const struct default_retention *period = settings->parsed[SETTING_OBJECT_LOCK];
    size_t len;
    if (!period || !period->mode || stored_headers_find(buf_text(lines), PROPERTY_RETENTION, &len))
        return ST_OK;
    if (!now_ms) /* The retention might be over as soon as the clock is set. */
        return ST_CLOCK_UNSET;

    time_t now = (time_t)(now_ms / 1000);
    struct tm tm = {};
    char text[RETENTION_TEXT];
    (void)gmtime_r(&now, &tm);
    tm.tm_year += period->years;
    tm.tm_mday += period->days;

    const struct retention retention = {period->mode, (uint64_t)timegm(&tm) * 1000 + now_ms % 1000};
    return stored_headers_add(lines, PROPERTY_RETENTION, retention_encode(&retention, text));
}
