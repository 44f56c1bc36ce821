/* Parses, formats and explains the everyday settings of a bucket; see bucket_values.h. */
#include "tools/larder/api/buckets/bucket_values.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/quantity.h"
#include "common/base/text.h"

#define OFF "off|none|no|false|never|disable|disabled"

enum { YEARS_MAX = 100, YEAR_DAYS = 365, QUOTED_MAX = 100 };

const char *bucket_field_title(enum bucket_field field)
{
    static const char *const titles[BUCKET_FIELDS] = {
        [BUCKET_QUOTA] = "quota",           [BUCKET_NOTIFY] = "notifications",
        [BUCKET_VERSIONING] = "versioning", [BUCKET_RETENTION] = "default retention",
        [BUCKET_EXPIRE] = "expiry",         [BUCKET_EXPIRE_OLD] = "expiry of old versions",
        [BUCKET_CORS] = "CORS origin",      [BUCKET_PUBLIC] = "public downloads",
        [BUCKET_ENCRYPT] = "encryption"};
    return titles[field];
}

/* --- Parsing. Each function returns NULL, or a phrase that follows the quoted text. --- */

static const char *parse_switch(const char *text, bool *on)
{
    *on = text_is_one_of("on|yes|true|enable|enabled|1", text);
    if (*on || text_is_one_of(OFF "|suspend|suspended|0", text))
        return NULL;
    return "is neither 'on' nor 'off'";
}

static const char *parse_quota(const char *text, uint64_t *quota)
{
    unsigned long long bytes = 0;
    const char *problem = quantity_parse(QUANTITY_SIZE, text, strlen(text), &bytes);
    *quota = bytes;
    if (problem)
        return problem;
    if (bytes > INT64_MAX)
        return "is too large";
    return bytes ? NULL : "would allow nothing; to remove the quota, use 'off'";
}

/* Sets either *days or *years. */
static const char *parse_period(const char *text, unsigned *days, unsigned *years)
{
    unsigned long long number;
    const char *problem = quantity_parse(QUANTITY_DAYS, text, strlen(text), &number);
    if (problem)
        return problem;
    if (!number)
        return "is less than one day; to turn the setting off, use 'off'";
    if (number > (unsigned long long)YEARS_MAX * YEAR_DAYS)
        return "is not a period of 1 day to 100 years, such as 30d";

    /* S3 tells a retention in years from a retention in days. */
    const char *unit = text;
    while (*unit && !isalpha((unsigned char)*unit))
        unit++;
    if (tolower((unsigned char)*unit) == 'y' && number % YEAR_DAYS == 0)
        *years = (unsigned)(number / YEAR_DAYS);
    else
        *days = (unsigned)number;
    return NULL;
}

static const char *parse_days(const char *text, unsigned *days)
{
    unsigned years = 0;
    const char *problem = parse_period(text, days, &years);
    *days += years * YEAR_DAYS;
    return problem;
}

static const char *parse_retention(const char *text, struct bucket_values *values)
{
    size_t len = 0;
    while (isalpha((unsigned char)text[len]))
        len++;
    /* The mode is 0 for governance, which is the default, 1 for compliance, and -1 if invalid. */
    int mode = len ? text_choice("governance|compliance", text, len) : 0;

    /* Skip the mode, if there is one, and the separators after it. */
    text += len;
    while (len && *text && (strchr(":,=", *text) || text_space(text)))
        text += text_space(text) ? text_space(text) : 1;
    if (mode < 0 || !*text)
        return "is not a retention such as 30d, governance:30d or compliance:1y";

    values->retention = mode ? RETENTION_COMPLIANCE : RETENTION_GOVERNANCE;
    return parse_period(text, &values->retention_days, &values->retention_years);
}

static bool has_suffix(const char *text, size_t len, const char *suffix)
{
    return len > strlen(suffix) && !memcmp(text + len - strlen(suffix), suffix, strlen(suffix));
}

/* Appends an origin as a browser sends it: in lower case, without a path or a default port. */
static const char *add_origin(struct buf *out, char *origin)
{
    for (char *at = origin; *at; at++)
        *at = (char)tolower((unsigned char)*at);

    size_t scheme = strspn(origin, "abcdefghijklmnopqrstuvwxyz0123456789+.-");
    if (!strcmp(origin, "*")) {
        buf_addc(out, '*');
        return NULL;
    }

    if (!scheme || strncmp(origin + scheme, "://", strlen("://")) != 0)
        return "lacks a scheme; write an origin like https://app.example, or * for all";

    const char *host = origin + scheme + strlen("://"), *star = strchr(host, '*');
    size_t len = strcspn(host, "/?#");
    if (host[len] && strcmp(host + len, "/") != 0)
        return "has a path, but an origin covers a whole site; write it like https://app.example";
    if (!len || strspn(host, "abcdefghijklmnopqrstuvwxyz0123456789.-_:[]*") != len)
        return "has no valid host name; write an international name in its xn-- form";
    if (star && strchr(star + 1, '*'))
        return "has more than one * in an origin";

    const char *default_port = NULL;
    if (!strncmp(origin, "https:", strlen("https:")))
        default_port = ":443";
    else if (!strncmp(origin, "http:", strlen("http:")))
        default_port = ":80";
    while (default_port && has_suffix(host, len, default_port))
        len -= strlen(default_port);

    buf_add(out, origin, (size_t)(host - origin) + len);
    return NULL;
}

static const char *parse_origins(char *text, char origins[BUCKET_ORIGINS_SIZE])
{
    SCOPED_BUF list = {};
    const char *problem = NULL;
    while (text && !problem) {
        char *origin = text_trim(strsep(&text, ",; \t\r\n"));
        if (*origin && list.len)
            buf_addc(&list, ',');
        if (*origin)
            problem = add_origin(&list, origin);
    }

    if (!problem && list.len >= BUCKET_ORIGINS_SIZE)
        problem = "is too long; the origins can have at most 1,023 characters together";
    else if (!problem && !list.len)
        problem = "names no origin, such as https://app.example";
    if (!problem)
        memcpy(origins, buf_text(&list), list.len + 1);
    return problem;
}

static const char *parse_targets(char *text, char targets[BUCKET_TARGETS_SIZE])
{
    char names[WEBHOOK_TARGETS_MAX][WEBHOOK_NAME_MAX + 1], name[WEBHOOK_NAME_MAX + 1];
    size_t count = 0, len = 0;
    while (text) {
        const char *word = text_trim(strsep(&text, ",; \t\r\n"));
        if (!*word)
            continue;
        if (!webhook_name_parse(name, word, strlen(word)) || text_is_one_of(OFF, name))
            return "is neither 'off' nor a list of webhook targets. Give their names, as 'larder "
                   "status' shows them, and no URL or ARN";

        size_t at = 0;
        while (at < count && strcmp(names[at], name) != 0)
            at++;
        if (at < count)
            continue;

        if (count == WEBHOOK_TARGETS_MAX)
            return "names more than 16 targets";
        memcpy(names[count++], name, sizeof name);
        len += (size_t)snprintf(targets + len, BUCKET_TARGETS_SIZE - len, "%s%s", len ? "," : "",
                                name);
    }
    return count ? NULL : "names no webhook target; to turn the setting off, use 'off'";
}

static const char *parse_field(struct bucket_values *values, enum bucket_field field, char *text)
{
    bool off = text_is_one_of(OFF, text);
    unsigned *days = field == BUCKET_EXPIRE ? &values->expire_days : &values->expire_old_days;
    switch (field) {
    case BUCKET_QUOTA:
        values->quota = 0;
        return off ? NULL : parse_quota(text, &values->quota);
    case BUCKET_NOTIFY:
        values->targets[0] = 0;
        return off ? NULL : parse_targets(text, values->targets);
    case BUCKET_ENCRYPT:
        return parse_switch(text, &values->encrypts);
    case BUCKET_VERSIONING:
        return parse_switch(text, &values->versioning);
    case BUCKET_RETENTION:
        values->retention = RETENTION_NONE;
        values->retention_days = values->retention_years = 0;
        return off ? NULL : parse_retention(text, values);
    case BUCKET_EXPIRE:
    case BUCKET_EXPIRE_OLD:
        *days = 0;
        return off ? NULL : parse_days(text, days);
    case BUCKET_CORS:
        values->origins[0] = 0;
        return off ? NULL : parse_origins(text, values->origins);
    default:
        return parse_switch(text, &values->public_downloads);
    }
}

bool bucket_values_parse(struct bucket_values *values, enum bucket_field field, const char *text,
                         struct buf *why)
{
    SCOPED_BUF copy = {};
    struct bucket_values parsed = *values;
    buf_addf(&copy, "%s ", text); /* The space gives even an empty text some memory. */
    const char *problem = parse_field(&parsed, field, text_trim(copy.data));

    parsed.has[field] = true;
    if (problem)
        buf_addf(why, "'%.*s' %s", QUOTED_MAX, text, problem);
    else
        *values = parsed;
    return !problem;
}

/* --- Formatting --- */

bool bucket_values_is_on(const struct bucket_values *values, enum bucket_field field)
{
    const bool on[BUCKET_FIELDS] = {[BUCKET_QUOTA] = values->quota != 0,
                                    [BUCKET_NOTIFY] = values->targets[0] != 0,
                                    [BUCKET_ENCRYPT] = values->encrypts,
                                    [BUCKET_VERSIONING] = values->versioning,
                                    [BUCKET_RETENTION] = values->retention != RETENTION_NONE,
                                    [BUCKET_EXPIRE] = values->expire_days != 0,
                                    [BUCKET_EXPIRE_OLD] = values->expire_old_days != 0,
                                    [BUCKET_CORS] = values->origins[0] != 0,
                                    [BUCKET_PUBLIC] = values->public_downloads};
    return on[field];
}

/* Uses the largest unit in which the size is exact. */
static void add_size(struct buf *out, uint64_t bytes)
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB"};
    size_t unit = 0;
    for (; unit + 1 < countof(units) && bytes % 1024 == 0; unit++)
        bytes /= 1024;
    buf_addf(out, "%" PRIu64 " %s", bytes, !unit && bytes == 1 ? "byte" : units[unit]);
}

/* Appends a period. One of `days` and `years` is 0. */
static void add_period(struct buf *out, unsigned days, unsigned years)
{
    buf_addf(out, "%u %s%s", days + years, years ? "year" : "day", days + years == 1 ? "" : "s");
}

void bucket_values_format(struct buf *out, const struct bucket_values *values,
                          enum bucket_field field)
{
    if (!bucket_values_is_on(values, field)) {
        buf_adds(out, "off");
    } else if (field == BUCKET_QUOTA) {
        add_size(out, values->quota);
    } else if (field == BUCKET_NOTIFY) {
        buf_adds(out, values->targets);
    } else if (field == BUCKET_RETENTION) {
        buf_adds(out, values->retention == RETENTION_COMPLIANCE ? "compliance " : "governance ");
        add_period(out, values->retention_days, values->retention_years);
    } else if (field == BUCKET_EXPIRE || field == BUCKET_EXPIRE_OLD) {
        add_period(out, field == BUCKET_EXPIRE ? values->expire_days : values->expire_old_days, 0);
    } else {
        buf_adds(out, field == BUCKET_CORS ? values->origins : "on");
    }
}

static const char *effect_of(const struct bucket_values *values, enum bucket_field field)
{
    switch (field) {
    case BUCKET_QUOTA:
        return "Uploads are refused once objects, old versions and open uploads exceed it.";
    case BUCKET_NOTIFY:
        return "An event is sent for every object that is created, deleted or expired.";
    case BUCKET_ENCRYPT:
        return "New objects are encrypted, and existing ones stay as they are. Objects with the "
               "store's key are lost if you lose both the root password and the system disks.";
    case BUCKET_VERSIONING:
        return "Overwritten and deleted objects are kept as old versions.";
    case BUCKET_RETENTION:
        return values->retention == RETENTION_COMPLIANCE
                   ? "Nobody, not even an admin, can destroy a new version for this long. "
                     "Versioning stays on for good."
                   : "Only an admin can destroy a new version for this long. Versioning stays on "
                     "for good.";
    case BUCKET_EXPIRE:
        return values->versioning
                   ? "Objects of this age, including existing ones, are deleted, and remain as old "
                     "versions."
                   : "Objects of this age, including existing ones, are destroyed for good.";
    case BUCKET_EXPIRE_OLD:
        return "Versions are destroyed for good this long after they were replaced or deleted.";
    case BUCKET_CORS:
        return "Pages from there may send S3 requests, which still need permission.";
    default:
        return "Anyone who knows an object's name can download it.";
    }
}

void bucket_values_explain(struct buf *out, const struct bucket_values *values,
                           enum bucket_field field)
{
    if (bucket_values_is_on(values, field))
        buf_adds(out, effect_of(values, field));
    else if (field == BUCKET_VERSIONING)
        buf_adds(out, "Overwriting, deleting or expiring a new object destroys it. Existing old "
                      "versions remain.");
    else if (field == BUCKET_ENCRYPT)
        buf_adds(out, "Objects that are already encrypted stay encrypted.");
    else if (field == BUCKET_RETENTION)
        buf_adds(out, "Versions that are already locked stay locked.");
    else if (field == BUCKET_CORS)
        buf_adds(out, "A bucket without CORS rules follows the master's --cors.");
}
