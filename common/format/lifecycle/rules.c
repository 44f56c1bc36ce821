/* Parses and validates lifecycle rules. */
#include "common/format/lifecycle/rules.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/text.h"
#include "common/format/iso_time.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"

enum { RULES_MAX = 1000, ID_MAX = 255, PREFIX_MAX = 1024, DAY_MS = 24 * 60 * 60 * 1000 };

#define SIZES "ObjectSizeGreaterThan? ObjectSizeLessThan?"

/* Fills in `error`, and returns false. */
PRINTF_LIKE(3, 4)
static bool refuse(struct lifecycle_error *error, const char *code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    error->code = code;
    (void)vsnprintf(error->why, sizeof error->why, format, args);
    va_end(args);
    return false;
}

/* Checks an element's children with xml_has_shape(), unless the element is NULL. */
static bool check_shape(const struct xml *element, const char *shape, const char *expected,
                        struct lifecycle_error *error)
{
    if (!element || xml_has_shape(element, shape))
        return true;
    return refuse(error, "MalformedXML", "<%s> must contain %s", element->name, expected);
}

/* Reads the child `name` into `*number`, if that child exists. */
static bool read_number(const struct xml *parent, const char *name, uint64_t min, uint64_t max,
                        uint64_t *number, struct lifecycle_error *error)
{
    const char *text = xml_text(parent, name);
    if (!text)
        return true;

    /* A minus sign is skipped, so that a negative number is reported as out of range. */
    if (!decimal_parse(text + (*text == '-'), number))
        return refuse(error, "MalformedXML", "<%s> must be an integer", name);
    if (*text == '-' || *number < min || *number > max)
        return refuse(error, "InvalidArgument", "<%s> must be between %llu and %llu", name,
                      (unsigned long long)min, (unsigned long long)max);
    return true;
}

static bool read_days(const struct xml *parent, const char *name, uint64_t *days,
                      struct lifecycle_error *error)
{
    return read_number(parent, name, 1, INT32_MAX, days, error);
}

/* --- Filters --- */

static bool read_tags(struct lifecycle_rule *rule, const struct xml *terms,
                      struct lifecycle_error *error)
{
    if (xml_count(terms, "Tag") > TAGS_PER_OBJECT)
        return refuse(error, "InvalidRequest", "A filter can have at most %d tags",
                      TAGS_PER_OBJECT);

    rule->tags = xml_child(terms, "Tag");
    for (const struct xml *tag = rule->tags; tag; tag = xml_next(tag)) {
        if (!check_shape(tag, "Key Value", "one <Key> and one <Value>", error))
            return false;

        const char *key = xml_text(tag, "Key");
        const char *refusal = tag_refusal(key, xml_text(tag, "Value"));
        if (refusal)
            return refuse(error, "InvalidTag", "%s", refusal);

        for (const struct xml *other = rule->tags; other != tag; other = xml_next(other))
            if (!strcmp(key, xml_text(other, "Key")))
                return refuse(error, "InvalidRequest",
                              "The tags of a filter must have different keys");
    }
    return true;
}

static bool read_sizes(struct lifecycle_rule *rule, const struct xml *terms,
                       struct lifecycle_error *error)
{
    uint64_t above = 0, below = UINT64_MAX;
    if (!read_number(terms, "ObjectSizeGreaterThan", 0, INT64_MAX, &above, error) ||
        !read_number(terms, "ObjectSizeLessThan", 1, INT64_MAX, &below, error))
        return false;

    rule->size_min = xml_child(terms, "ObjectSizeGreaterThan") ? above + 1 : 0;
    rule->size_max = xml_child(terms, "ObjectSizeLessThan") ? below - 1 : UINT64_MAX;
    if (above >= below)
        return refuse(error, "InvalidRequest",
                      "<ObjectSizeLessThan> must be larger than <ObjectSizeGreaterThan>");
    return true;
}

static bool read_filter(struct lifecycle_rule *rule, const struct xml *element,
                        struct lifecycle_error *error)
{
    const struct xml *filter = xml_child(element, "Filter"), *all = xml_child(filter, "And");
    const struct xml *terms = all ? all : filter;

    /* The rule must have exactly one of these two elements. */
    if (!filter == !xml_child(element, "Prefix"))
        return refuse(error, "MalformedXML",
                      "A rule must have either <Filter> or <Prefix>. An empty <Filter> "
                      "selects all objects");
    if (filter && (!xml_has_shape(filter, "And/? Prefix? Tag/? " SIZES) ||
                   (filter->first && filter->first->next)))
        return refuse(error, "MalformedXML",
                      "<Filter> can contain one prefix, tag or size limit. Use <And> to "
                      "combine several");
    if (!check_shape(all, "Prefix? Tag/* " SIZES, "only a prefix, tags and size limits", error))
        return false;

    const char *prefix = xml_text(filter ? terms : element, "Prefix");
    rule->prefix = prefix ? prefix : "";
    rule->prefix_len = strlen(rule->prefix);
    if (rule->prefix_len > PREFIX_MAX)
        return refuse(error, "InvalidRequest", "A prefix can have at most %d bytes", PREFIX_MAX);

    return read_tags(rule, terms, error) && read_sizes(rule, terms, error);
}

/* --- Actions --- */

/* Delete markers and uploads can be selected only by prefix. */
static bool check_only_prefix(const struct lifecycle_rule *rule, const char *action,
                              struct lifecycle_error *error)
{
    if (!rule->tags && !rule->size_min && rule->size_max == UINT64_MAX)
        return true;
    return refuse(error, "InvalidRequest",
                  "<%s> cannot be used with a filter by tag or size. Give it its own rule", action);
}

static bool read_expiration(struct lifecycle_rule *rule, const struct xml *action,
                            struct lifecycle_error *error)
{
    const char *date = xml_text(action, "Date");
    const char *markers = xml_text(action, "ExpiredObjectDeleteMarker");
    rule->date_ms = LIFECYCLE_NEVER;
    if (xml_child(action, "ExpiredObjectAllVersions"))
        return refuse(error, "MalformedXML",
                      "MinIO's <ExpiredObjectAllVersions> is not implemented");
    if (action && (!xml_has_shape(action, "Days? Date? ExpiredObjectDeleteMarker?") ||
                   !action->first || action->first->next))
        return refuse(error, "MalformedXML",
                      "<Expiration> must contain exactly one of <Days>, <Date> and "
                      "<ExpiredObjectDeleteMarker>, and nothing else");

    if (date && !iso_time_parse(date, &rule->date_ms))
        return refuse(error, "MalformedXML", "<Date> must have the form 2030-01-31T00:00:00Z");
    if (date && rule->date_ms % DAY_MS)
        return refuse(error, "InvalidArgument", "<Date> must be at midnight UTC");

    rule->removes_markers = markers && !strcmp(markers, "true");
    if (markers && !rule->removes_markers && strcmp(markers, "false") != 0)
        return refuse(error, "MalformedXML", "<ExpiredObjectDeleteMarker> must be true or false");

    if (!read_days(action, "Days", &rule->days, error))
        return false;
    if (rule->removes_markers)
        return check_only_prefix(rule, "ExpiredObjectDeleteMarker", error);
    return true;
}

static bool read_noncurrent(struct lifecycle_rule *rule, const struct xml *action, bool has_filter,
                            struct lifecycle_error *error)
{
    if (action &&
        (!xml_has_shape(action, "NoncurrentDays? NewerNoncurrentVersions?") || !action->first))
        return refuse(error, "MalformedXML",
                      "<NoncurrentVersionExpiration> must contain <NoncurrentDays>, "
                      "<NewerNoncurrentVersions> or both");
    if (!has_filter && xml_child(action, "NewerNoncurrentVersions"))
        return refuse(error, "InvalidRequest",
                      "A rule with <NewerNoncurrentVersions> must have a <Filter>");

    return read_days(action, "NoncurrentDays", &rule->noncurrent_days, error) &&
           read_number(action, "NewerNoncurrentVersions", 1, LIFECYCLE_KEPT_MAX,
                       &rule->noncurrent_kept, error);
}

static bool read_actions(struct lifecycle_rule *rule, const struct xml *element,
                         struct lifecycle_error *error)
{
    const struct xml *current = xml_child(element, "Expiration");
    const struct xml *noncurrent = xml_child(element, "NoncurrentVersionExpiration");
    const struct xml *uploads = xml_child(element, "AbortIncompleteMultipartUpload");

    if (xml_child(element, "Transition") || xml_child(element, "NoncurrentVersionTransition"))
        return refuse(error, "NotImplemented",
                      "larder has no storage classes. Remove the transitions from the "
                      "rules");
    if (!current && !noncurrent && !uploads)
        return refuse(error, "InvalidRequest", "A rule must have at least one action");

    if (!read_expiration(rule, current, error) ||
        !read_noncurrent(rule, noncurrent, xml_child(element, "Filter") != NULL, error))
        return false;

    if (!check_shape(uploads, "DaysAfterInitiation", "one <DaysAfterInitiation>", error) ||
        !read_days(uploads, "DaysAfterInitiation", &rule->upload_days, error))
        return false;
    if (uploads)
        return check_only_prefix(rule, uploads->name, error);
    return true;
}

/* --- Rules --- */

static bool read_rule(struct lifecycle_rule *rule, const struct xml *element,
                      struct lifecycle_error *error)
{
    if (!check_shape(element,
                     "ID? Status Prefix? Filter/? Expiration/? NoncurrentVersionExpiration/? "
                     "AbortIncompleteMultipartUpload/? Transition/* NoncurrentVersionTransition/*",
                     "one <Status>, and no unknown or repeated elements", error))
        return false;

    const char *id = xml_text(element, "ID"), *status = xml_text(element, "Status");
    rule->id = id ? id : "";
    rule->enabled = !strcmp(status, "Enabled");
    if (!rule->enabled && strcmp(status, "Disabled") != 0)
        return refuse(error, "MalformedXML", "<Status> must be Enabled or Disabled");
    if (text_characters(rule->id) > ID_MAX)
        return refuse(error, "InvalidArgument", "A rule's ID can have at most %d characters",
                      ID_MAX);

    return read_filter(rule, element, error) && read_actions(rule, element, error);
}

bool lifecycle_check_rule(const struct xml *element, struct lifecycle_error *error)
{
    struct lifecycle_rule rule = {};
    return read_rule(&rule, element, error);
}

static bool add_rule(struct lifecycle *lifecycle, const struct xml *element,
                     struct lifecycle_error *error)
{
    struct lifecycle_rule *rule = &lifecycle->rules[lifecycle->count++];
    if (!read_rule(rule, element, error))
        return false;

    for (const struct lifecycle_rule *other = lifecycle->rules; *rule->id && other < rule; other++)
        if (!strcmp(other->id, rule->id))
            return refuse(error, "InvalidArgument", "Each rule must have a different ID");
    return true;
}

static bool add_rules(struct lifecycle *lifecycle, struct lifecycle_error *error)
{
    const struct xml *root = lifecycle->document;
    if (xml_count(root, "Rule") > RULES_MAX)
        return refuse(error, "InvalidRequest", "A bucket can have at most %d rules", RULES_MAX);
    if (!check_shape(root, "Rule/+", "at least one <Rule>, and nothing else", error))
        return false;

    for (const struct xml *rule = root->first; rule; rule = rule->next)
        if (!add_rule(lifecycle, rule, error))
            return false;
    return true;
}

struct lifecycle *lifecycle_read(struct xml *root, struct lifecycle_error *error)
{
    size_t count = xml_count(root, "Rule");
    struct lifecycle *lifecycle = xcalloc(1, sizeof *lifecycle + count * sizeof *lifecycle->rules);
    lifecycle->document = root;
    if (add_rules(lifecycle, error))
        return lifecycle;
    lifecycle_free(lifecycle);
    return NULL;
}

void lifecycle_free(struct lifecycle *lifecycle)
{
    if (lifecycle)
        xml_free(lifecycle->document);
    free(lifecycle);
}
