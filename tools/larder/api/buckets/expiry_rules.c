/* Interprets a bucket's lifecycle rules; see expiry_rules.h. */
#include "tools/larder/api/buckets/expiry_rules.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"
#include "common/format/xml.h"

#define OWN_ID     "larder-expire"
#define OWN_OLD_ID OWN_ID "-old"

/* --- Reading --- */

/* Returns the days after which a lifecycle rule removes what the field is about, or 0. */
static unsigned days_of(const struct xml *rule, enum bucket_field field)
{
    if (!xml_has_text(rule, "Status", "Enabled"))
        return 0;
    if (field == BUCKET_EXPIRE)
        return (unsigned)xml_number(xml_child(rule, "Expiration"), "Days");
    return (unsigned)xml_number(xml_child(rule, "NoncurrentVersionExpiration"), "NoncurrentDays");
}

/* Returns the element that holds a rule's prefix, tags and size limits. */
static const struct xml *terms_of(const struct xml *rule)
{
    const struct xml *filter = xml_child(rule, "Filter"), *all = xml_child(filter, "And");
    if (all)
        return all;
    return filter ? filter : rule;
}

static bool has_prefix(const struct xml *terms)
{
    return xml_child(terms, "Prefix") && !xml_has_text(terms, "Prefix", "");
}

static bool selects_all(const struct xml *rule)
{
    const struct xml *terms = terms_of(rule);
    return !has_prefix(terms) && !xml_child(terms, "Tag") &&
           !xml_child(terms, "ObjectSizeGreaterThan") && !xml_child(terms, "ObjectSizeLessThan");
}

/* Returns how many old versions a rule spares. */
static uint64_t versions_kept(const struct xml *rule, enum bucket_field field)
{
    const struct xml *action = xml_child(rule, "NoncurrentVersionExpiration");
    return field == BUCKET_EXPIRE_OLD ? xml_number(action, "NewerNoncurrentVersions") : 0;
}

static bool is_simple(const struct xml *rule, enum bucket_field field)
{
    return selects_all(rule) && days_of(rule, field) && !versions_kept(rule, field);
}

unsigned expiry_rules_read(const struct xml *lifecycle, enum bucket_field field)
{
    unsigned days = 0;
    for (const struct xml *rule = xml_child(lifecycle, "Rule"); rule; rule = xml_next(rule))
        if (is_simple(rule, field) && (!days || days_of(rule, field) < days))
            days = days_of(rule, field);
    return days;
}

/* --- Writing --- */

/* Returns whether an element of a simple rule belongs to the field. The removal of delete markers
 * does only if add_own_rule() has added it. */
static bool is_replaced(const struct xml *rule, const struct xml *element, enum bucket_field field)
{
    if (field == BUCKET_EXPIRE)
        return !strcmp(element->name, "Expiration");
    return !strcmp(element->name, "NoncurrentVersionExpiration") ||
           (xml_child(element, "ExpiredObjectDeleteMarker") &&
            text_after_prefix(xml_text(rule, "ID"), OWN_OLD_ID));
}

/* Returns whether any part of the rule remains after the field has been rewritten. */
static bool stays(const struct xml *rule, enum bucket_field field)
{
    static const char *const actions[] = {"Expiration", "NoncurrentVersionExpiration",
                                          "AbortIncompleteMultipartUpload"};
    for (size_t i = 0; i < countof(actions); i++) {
        const struct xml *action = xml_child(rule, actions[i]);
        if (action && !is_replaced(rule, action, field))
            return true;
    }
    return !is_simple(rule, field);
}

/* Returns whether a rule that stays has this ID. */
static bool is_taken(const struct xml *lifecycle, enum bucket_field field, const char *id)
{
    for (const struct xml *rule = xml_child(lifecycle, "Rule"); rule; rule = xml_next(rule))
        if (xml_has_text(rule, "ID", id) && stays(rule, field))
            return true;
    return false;
}

/* Appends the rule that sets the field to `days`. The rule for old versions also removes the delete
 * markers that no longer hide a version. If a rule that stays already has the usual ID, a number is
 * added to the new rule's ID. */
static void add_own_rule(struct buf *out, const struct xml *lifecycle, enum bucket_field field,
                         unsigned days)
{
    const char *name = field == BUCKET_EXPIRE ? OWN_ID : OWN_OLD_ID;
    char id[64];
    (void)snprintf(id, sizeof id, "%s", name);
    for (unsigned number = 2; is_taken(lifecycle, field, id); number++)
        (void)snprintf(id, sizeof id, "%s-%u", name, number);

    buf_addf(out, "<Rule><ID>%s</ID><Filter><Prefix></Prefix></Filter><Status>Enabled</Status>",
             id);
    if (field == BUCKET_EXPIRE)
        buf_addf(out, "<Expiration><Days>%u</Days></Expiration>", days);
    else
        buf_addf(out,
                 "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker>"
                 "</Expiration><NoncurrentVersionExpiration><NoncurrentDays>%u</NoncurrentDays>"
                 "</NoncurrentVersionExpiration>",
                 days);
    buf_adds(out, "</Rule>");
}

void expiry_rules_write(struct buf *out, const struct xml *lifecycle, enum bucket_field field,
                        unsigned days)
{
    for (const struct xml *rule = xml_child(lifecycle, "Rule"); rule; rule = xml_next(rule)) {
        if (!stays(rule, field))
            continue;

        buf_adds(out, "<Rule>");
        for (const struct xml *element = rule->first; element; element = element->next)
            if (!is_simple(rule, field) || !is_replaced(rule, element, field))
                xml_add_element(out, element);
        buf_adds(out, "</Rule>");
    }

    if (days)
        add_own_rule(out, lifecycle, field, days);
}

/* --- Describing --- */

static void add_terms(struct buf *out, const struct xml *terms)
{
    if (has_prefix(terms))
        rule_text_quote(out, " with the prefix ", xml_text(terms, "Prefix"));
    for (const struct xml *tag = xml_child(terms, "Tag"); tag; tag = xml_next(tag)) {
        rule_text_quote(out, " tagged ", xml_text(tag, "Key"));
        rule_text_quote(out, "=", xml_text(tag, "Value"));
    }
    if (xml_child(terms, "ObjectSizeGreaterThan"))
        buf_addf(out, " above %" PRIu64 " bytes", xml_number(terms, "ObjectSizeGreaterThan"));
    if (xml_child(terms, "ObjectSizeLessThan"))
        buf_addf(out, " below %" PRIu64 " bytes", xml_number(terms, "ObjectSizeLessThan"));
}

static void describe_rule(struct buf *out, const struct xml *rule, enum bucket_field field,
                          size_t position)
{
    const char *date = xml_text(xml_child(rule, "Expiration"), "Date");
    unsigned days = days_of(rule, field);

    rule_text_name(out, "The rule ", xml_text(rule, "ID"), position);
    buf_addf(out, " deletes %s%s", selects_all(rule) ? "all " : "",
             field == BUCKET_EXPIRE ? "objects" : "old versions");
    add_terms(out, terms_of(rule));

    if (field == BUCKET_EXPIRE && date)
        buf_addf(out, " from %.10s on", date);
    else if (days)
        buf_addf(out, " after %u day%s", days, days == 1 ? "" : "s");
    if (versions_kept(rule, field))
        buf_addf(out, ", except for the newest %" PRIu64, versions_kept(rule, field));
    buf_adds(out, ".\n");
}

/* Returns whether an enabled rule that is not simple also removes what the field is about. */
static bool is_beside(const struct xml *rule, enum bucket_field field)
{
    const struct xml *expiration = xml_child(rule, "Expiration");
    if (!xml_has_text(rule, "Status", "Enabled") || is_simple(rule, field))
        return false;
    if (field == BUCKET_EXPIRE)
        return xml_child(expiration, "Days") || xml_child(expiration, "Date");
    return xml_child(rule, "NoncurrentVersionExpiration") != NULL;
}

/* Returns whether a rule would delete objects sooner than after `days`, or at all if `days` is 0. A
 * rule with a filter does not count, because it is an exception to the bucket's expiry. A rule that
 * has a date instead of days deletes at any age. */
static bool is_in_the_way(const struct xml *rule, enum bucket_field field, unsigned days)
{
    return is_beside(rule, field) && selects_all(rule) && (!days || days_of(rule, field) < days);
}

/* Describes the rules for the whole bucket first, because they matter most. */
void expiry_rules_describe(struct buf *out, const struct xml *lifecycle, enum bucket_field field,
                           enum rule_selection selection, unsigned days)
{
    for (int pass = 0; pass < 2; pass++) {
        size_t position = 0;
        for (const struct xml *rule = xml_child(lifecycle, "Rule"); rule; rule = xml_next(rule)) {
            position++;
            if (selects_all(rule) != (pass == 0))
                continue;

            if ((selection == RULES_BESIDE && is_beside(rule, field)) ||
                (selection == RULES_IN_THE_WAY && is_in_the_way(rule, field, days)))
                describe_rule(out, rule, field, position);

            if (selection == RULES_REPLACED && is_simple(rule, field) &&
                !text_after_prefix(xml_text(rule, "ID"), OWN_ID)) {
                rule_text_name(out, "This replaces the period of the rule ", xml_text(rule, "ID"),
                               position);
                buf_adds(out, ".\n");
            }
        }
    }
}
