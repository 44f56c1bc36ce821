/* Compares the lifecycle rules of the source with larder's; see expiry.h. */
#include "tools/larder/import/expiry.h"

#include <ctype.h>

#include "common/format/xml.h"
#include "tools/larder/import/description.h"

/* The rules treat an object that is younger than FRESH_MS almost like any new upload. */
enum { FRESH_MS = 60 * 60 * 1000, DAY_MS = 24 * 60 * 60 * 1000 };

enum expiry_verdict expiry_judge(const struct import_rules *rules, const char *key,
                                 const struct description *original, uint64_t now_ms,
                                 const struct lifecycle_rule **rule)
{
    *rule = NULL;
    if (!rules->larder)
        return EXPIRY_HARMLESS;

    SCOPED_BUF tags = {};
    buf_addf(&tags, PROPERTY_TAGS ": %s\n", buf_text(&original->values[OF_TAGS]));
    const struct lifecycle_subject subject = {
        .role = LIFECYCLE_CURRENT,
        .name = key,
        .len = strlen(key),
        .size = original->size,
        .since_ms = original->modified_ms ? original->modified_ms : now_ms,
        .headers = tags.data};

    const struct lifecycle_rule *source_rule;
    uint64_t larder_ms = lifecycle_due(rules->larder, &subject, DAY_MS, rule);
    uint64_t source_ms = LIFECYCLE_NEVER;
    if (rules->source)
        source_ms = lifecycle_due(rules->source, &subject, DAY_MS, &source_rule);

    if (source_ms <= now_ms)
        return larder_ms <= now_ms ? EXPIRY_DUE : EXPIRY_HARMLESS;
    bool is_fresh = subject.since_ms + FRESH_MS > now_ms && larder_ms > now_ms;
    return larder_ms < source_ms && !is_fresh ? EXPIRY_PREMATURE : EXPIRY_HARMLESS;
}

void expiry_name_rule(struct buf *out, const char *id)
{
    buf_addc(out, '\'');
    for (; *id; id++)
        buf_addc(out, iscntrl((unsigned char)*id) ? '?' : *id);
    buf_addc(out, '\'');
}

/* A rule is left out as a whole, because a part of it could delete more than the whole rule. */
void expiry_select_rules(const struct xml *root, struct buf *out, struct buf *refused)
{
    SCOPED_BUF accepted = {};
    unsigned number = 0;

    for (const struct xml *rule = xml_child(root, "Rule"); rule; rule = xml_next(rule)) {
        struct lifecycle_error error;
        const char *id = xml_text(rule, "ID");
        number++;
        if (lifecycle_check_rule(rule, &error)) {
            xml_add_element(&accepted, rule);
            continue;
        }

        buf_adds(refused, "the lifecycle rule ");
        if (id && *id)
            expiry_name_rule(refused, id);
        else
            buf_addf(refused, "number %u", number);
        buf_addf(refused, ": %s\n", error.why);
    }

    if (accepted.len)
        buf_addf(out, "<" LIFECYCLE_ROOT ">%s</" LIFECYCLE_ROOT ">", buf_text(&accepted));
}
