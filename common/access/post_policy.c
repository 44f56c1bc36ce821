/* Decodes a form's policy, and evaluates its expiration and its conditions. */
#include "common/access/post_policy.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/http/multipart.h"
#include "common/http/server/allow_list.h"

#define SPACE " \t\r\n"

/* These fields need no condition. A checksum can only make an upload fail. */
static const char exempt_fields[] =
    "policy signature AWSAccessKeyId x-amz-signature x-ignore-* x-amz-checksum-* ";

struct check {
    const struct buf *fields;
    struct buf covered; /* The fields that have a condition, as a list of fields without values. */
    size_t members;     /* The number of members of the current condition. */
    enum status st;
    struct post_verdict *verdict;
};

/* Records the first refusal. A malformed policy takes precedence over an unmet condition. */
PRINTF_LIKE(3, 4) static void refuse(struct check *c, enum status st, const char *format, ...)
{
    va_list args;
    if (c->st && (c->st != ST_DENIED || st == ST_DENIED))
        return;

    c->st = st;
    va_start(args, format);
    (void)vsnprintf(c->verdict->why, sizeof c->verdict->why, format, args);
    va_end(args);
}

/* --- Decoding --- */

/* Converts a policy to strict JSON. S3 also allows the escapes \$ and \v, and a trailing comma. */
static void add_strict_json(struct buf *out, const char *text)
{
    bool quoted = false;
    for (const char *at = text; *at; at++) {
        if (quoted && at[0] == '\\' && at[1]) {
            at++;
            if (*at == 'v')
                buf_adds(out, "\\u000b");
            else if (*at == '$')
                buf_addc(out, '$');
            else
                buf_add(out, at - 1, 2);
            continue;
        }

        quoted ^= *at == '"';

        /* Drop a comma that precedes a closing bracket or brace. */
        const char *next = !quoted && *at == ',' ? at + 1 + strspn(at + 1, SPACE) : "";
        if (*next != ']' && *next != '}')
            buf_addc(out, *at);
    }
}

/* Some base64 encoders break their output into lines, so white space is skipped. */
static struct json *decode(struct check *c, const char *policy)
{
    SCOPED_BUF bytes = {}, text = {}, strict = {};
    char error[200];

    for (; *policy; policy++)
        if (!strchr(SPACE, *policy))
            buf_addc(&text, *policy);
    char *to = buf_extend(&bytes, text.len + 1);
    long len = base64_decode(to, text.len, buf_text(&text), text.len);
    if (len <= 0) {
        refuse(c, ST_BAD_REQUEST, "Invalid Policy: the field 'policy' is not valid base64");
        return NULL;
    }

    buf_clear(&text);
    if (!text_decode(&text, to, (size_t)len)) {
        refuse(c, ST_BAD_REQUEST, "Invalid Policy: this server cannot read UTF-16; use UTF-8");
        return NULL;
    }

    add_strict_json(&strict, buf_text(&text));
    struct json *json = json_parse(buf_text(&strict), strict.len, error);
    if (!json)
        refuse(c, ST_BAD_REQUEST, "Invalid Policy: Invalid JSON: %s", error);
    return json;
}

static void check_expiration(struct check *c, const char *text, uint64_t now_ms)
{
    uint64_t until;
    if (!text || !iso_time_parse(text, &until))
        refuse(c, ST_BAD_REQUEST,
               "Invalid Policy: 'expiration' must be a time such as 2030-01-31T12:00:00Z");
    else if (until < now_ms)
        refuse(c, ST_DENIED, "Invalid according to Policy: Policy expired. Request a new form");
}

/* --- Conditions --- */

/* Returns whether the value of the field `name` starts with `prefix`. A Content-Type may be a list,
 * of which browsers use the last item, so each of its items must start with `prefix`. */
static bool starts_with(const char *name, const char *value, const char *prefix)
{
    bool is_list = !strcasecmp(name, "Content-Type");
    while (!strncmp(value, prefix, strlen(prefix))) {
        if (!is_list)
            return true;

        value = strchr(value + strlen(prefix), ',');
        if (!value)
            return true;
        value += strspn(value, ", \t");
    }
    return false;
}

/* Checks one condition, and notes that its field is covered. A missing field counts as empty. The
 * message is logged, so it hides an encryption key and its MD5. */
static void match(struct check *c, bool exact, const char *name, const char *expected)
{
    const char *value = multipart_field(c->fields, name);
    if (!value)
        value = "";

    buf_add(&c->covered, name, strlen(name) + 1);
    buf_addc(&c->covered, 0);

    if (exact ? strcmp(value, expected) != 0 : !starts_with(name, value, expected))
        refuse(c, ST_DENIED,
               "Invalid according to Policy: Policy Condition failed: [\"%s\", \"$%.64s\", "
               "\"%.128s\"]%s",
               exact ? "eq" : "starts-with", name,
               strcasestr(name, "customer-key") ? "(hidden)" : expected,
               strstr(expected, "${filename}")
                   ? ". Conditions apply after ${filename} has been replaced, so use starts-with "
                     "with the text before it"
                   : "");
}

static void match_member(void *arg, const char *name, const struct json *value)
{
    struct check *c = arg;
    c->members++;
    if (json_text(value))
        match(c, true, name, json_text(value));
    else
        refuse(c, ST_BAD_REQUEST, "Invalid Policy: the value for '%.64s' must be a string", name);
}

static bool read_size(const struct json *value, uint64_t *size)
{
    int64_t number = json_int(value, -1);
    *size = (uint64_t)number;
    return number >= 0 || decimal_parse(json_text(value), size);
}

static void limit_size(struct check *c, const struct json *condition)
{
    uint64_t min, max;
    if (!read_size(json_item(condition, 1), &min) || !read_size(json_item(condition, 2), &max) ||
        min > max) {
        refuse(c, ST_BAD_REQUEST,
               "Invalid Policy: content-length-range needs a minimum and a maximum in bytes");
        return;
    }

    if (min > c->verdict->min_size)
        c->verdict->min_size = min;
    if (max < c->verdict->max_size)
        c->verdict->max_size = max;
}

/*
 * Applies a condition in the form of a list. Returns false only if the list has no known form, and
 * not if the condition is unmet.
 */
static bool check_list(struct check *c, const struct json *condition)
{
    enum { EQ, STARTS_WITH, RANGE };
    const char *word = json_text(json_item(condition, 0));
    const char *name = json_text(json_item(condition, 1));
    const char *expected = json_text(json_item(condition, 2));
    int kind = word ? text_choice("eq|starts-with|content-length-range", word, strlen(word)) : -1;
    if (kind < 0 || json_count(condition) != 3)
        return false;

    if (kind == RANGE)
        limit_size(c, condition);
    else if (name && *name == '$' && expected)
        match(c, kind == EQ, name + 1, expected);
    else
        return false;
    return true;
}

static void check_conditions(struct check *c, const struct json *conditions)
{
    if (!json_count(conditions))
        refuse(c, ST_BAD_REQUEST, "Invalid Policy: 'conditions' must be a list of conditions");

    for (size_t i = 0; i < json_count(conditions); i++) {
        const struct json *condition = json_item(conditions, i);
        c->members = 0;
        json_each(condition, match_member, c);
        if (!c->members && !check_list(c, condition))
            refuse(
                c, ST_BAD_REQUEST,
                "Invalid Policy: condition %zu must be {\"NAME\": \"VALUE\"}, [\"eq\" or "
                "\"starts-with\", \"$NAME\", \"VALUE\"], or [\"content-length-range\", MIN, MAX]",
                i + 1);
    }
}

/* Refuses the form if it has a field that needs a condition, but has none. */
static void check_coverage(struct check *c)
{
    struct http_header field;
    for (size_t at = 0; !c->st && multipart_next_field(c->fields, &at, &field.name, &field.value);)
        if (!allow_list_has_header(exempt_fields, &field) &&
            !multipart_field(&c->covered, field.name))
            refuse(c, ST_DENIED,
                   "Invalid according to Policy: Extra input fields: %.64s. The policy needs a "
                   "condition for it",
                   field.name);
}

static void check_member(void *arg, const char *name, const struct json *)
{
    if (strcmp(name, "expiration") != 0 && strcmp(name, "conditions") != 0)
        refuse(arg, ST_BAD_REQUEST,
               "Invalid Policy: Unexpected: '%.64s'. A policy has 'expiration' and 'conditions'",
               name);
}

enum status post_policy_check(const char *policy, const struct buf *fields, uint64_t now_ms,
                              struct post_verdict *verdict)
{
    struct check c = {.fields = fields, .verdict = verdict};
    *verdict = (struct post_verdict){.max_size = UINT64_MAX};
    SCOPED_JSON *json = decode(&c, policy);
    if (!json)
        return c.st;

    json_each(json, check_member, &c);
    check_expiration(&c, json_text(json_member(json, "expiration")), now_ms);
    check_conditions(&c, json_member(json, "conditions"));
    check_coverage(&c);

    buf_free(&c.covered);
    return c.st;
}
