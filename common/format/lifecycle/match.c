/* Works out when lifecycle rules make something expire. */
#include <string.h>

#include "common/format/lifecycle/rules.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"

static bool matches(const struct lifecycle_rule *rule, const struct lifecycle_subject *subject)
{
    if (subject->len < rule->prefix_len ||
        memcmp(subject->name, rule->prefix, rule->prefix_len) != 0 ||
        subject->size < rule->size_min || subject->size > rule->size_max)
        return false;

    for (const struct xml *tag = rule->tags; tag && subject->headers; tag = xml_next(tag))
        if (!tags_have(subject->headers, xml_text(tag, "Key"), xml_text(tag, "Value")))
            return false;
    return true;
}

/* As in S3, the result is rounded up to the next midnight UTC. */
static uint64_t after_days(uint64_t since_ms, uint64_t days, uint64_t day_ms)
{
    return days ? (since_ms / day_ms + days + 1) * day_ms : LIFECYCLE_NEVER;
}

/*
 * Returns when one rule's actions make the subject expire, without regard to the rule's filter. A
 * result of 0 means at once.
 */
static uint64_t due_by(const struct lifecycle_rule *rule, const struct lifecycle_subject *subject,
                       uint64_t day_ms)
{
    uint64_t since_ms = subject->since_ms;
    if (subject->role == LIFECYCLE_UPLOAD)
        return after_days(since_ms, rule->upload_days, day_ms);

    if (subject->role == LIFECYCLE_NONCURRENT) {
        if (subject->newer < rule->noncurrent_kept)
            return LIFECYCLE_NEVER;
        if (rule->noncurrent_kept && !rule->noncurrent_days)
            return 0;
        return after_days(since_ms, rule->noncurrent_days, day_ms);
    }

    if (subject->role == LIFECYCLE_LONE_MARKER && rule->removes_markers)
        return 0;
    return rule->days ? after_days(since_ms, rule->days, day_ms) : rule->date_ms;
}

uint64_t lifecycle_due(const struct lifecycle *lifecycle, const struct lifecycle_subject *subject,
                       uint64_t day_ms, const struct lifecycle_rule **rule)
{
    uint64_t earliest = LIFECYCLE_NEVER;
    *rule = NULL;
    for (size_t i = 0; i < lifecycle->count; i++) {
        const struct lifecycle_rule *each = &lifecycle->rules[i];
        uint64_t due = each->enabled ? due_by(each, subject, day_ms) : LIFECYCLE_NEVER;
        if (due < earliest && matches(each, subject)) {
            earliest = due;
            *rule = each;
        }
    }
    return earliest;
}

static bool concerns_versions(const struct lifecycle_rule *rule)
{
    return rule->days || rule->date_ms != LIFECYCLE_NEVER || rule->removes_markers ||
           rule->noncurrent_days || rule->noncurrent_kept;
}

const char *lifecycle_common_prefix(const struct lifecycle *lifecycle, bool uploads, size_t *len)
{
    const char *common = NULL;
    *len = 0;
    for (size_t i = 0; i < lifecycle->count; i++) {
        const struct lifecycle_rule *rule = &lifecycle->rules[i];
        bool is_relevant = uploads ? rule->upload_days > 0 : concerns_versions(rule);
        if (!rule->enabled || !is_relevant)
            continue;

        /* The first rule sets the common prefix, and each further rule can only shorten it. */
        size_t shared = common ? 0 : rule->prefix_len;
        while (common && shared < *len && common[shared] == rule->prefix[shared])
            shared++;
        common = rule->prefix;
        *len = shared;
    }
    return common;
}
