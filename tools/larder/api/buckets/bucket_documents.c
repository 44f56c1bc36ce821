/* Reads and rewrites S3's documents for a bucket's everyday values; see bucket_documents.h. */
#include "tools/larder/api/buckets/bucket_documents.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_values.h"
#include "tools/larder/api/buckets/expiry_rules.h"
#include "tools/larder/api/buckets/public_policy.h"
#include "tools/larder/api/buckets/rule_text.h"

/* Each notification target has its own rule, whose ID ends with the target's name. */
#define NOTIFY_ID          "larder-notify-"
#define DEFAULT_ENCRYPTION "ApplyServerSideEncryptionByDefault"

enum { DESCRIBED_MAX = 10 };

/* The S3 query parameter and the XML root element of the document that holds each field. */
static const struct {
    const char *name, *root;
} places[BUCKET_FIELDS] = {[BUCKET_QUOTA] = {"quota", "BucketQuota"},
                           [BUCKET_NOTIFY] = {"notification", "NotificationConfiguration"},
                           [BUCKET_ENCRYPT] = {"encryption", "ServerSideEncryptionConfiguration"},
                           [BUCKET_VERSIONING] = {"versioning", "VersioningConfiguration"},
                           [BUCKET_RETENTION] = {"object-lock", "ObjectLockConfiguration"},
                           [BUCKET_EXPIRE] = {"lifecycle", "LifecycleConfiguration"},
                           [BUCKET_EXPIRE_OLD] = {"lifecycle", "LifecycleConfiguration"},
                           [BUCKET_CORS] = {"cors", "CORSConfiguration"},
                           [BUCKET_PUBLIC] = {"policy", NULL}};

const char *bucket_document_name(enum bucket_field field)
{
    return places[field].name;
}

bool bucket_document_parse(struct bucket_document *document, enum bucket_field field,
                           const struct buf *text)
{
    *document = (struct bucket_document){};
    if (!text->len)
        return true;

    if (field != BUCKET_PUBLIC)
        return !xml_parse(&document->xml, text->data, text->len);
    document->policy = json_parse(text->data, text->len, NULL);
    return document->policy != NULL;
}

void bucket_document_free(struct bucket_document *document)
{
    xml_free(document->xml);
    json_free(document->policy);
    *document = (struct bucket_document){};
}

static bool is_expiry(enum bucket_field field)
{
    return field == BUCKET_EXPIRE || field == BUCKET_EXPIRE_OLD;
}

static unsigned days_in(const struct bucket_values *values, enum bucket_field field)
{
    return field == BUCKET_EXPIRE ? values->expire_days : values->expire_old_days;
}

static bool is_own_notification(const struct xml *rule)
{
    return text_after_prefix(xml_text(rule, "Id"), NOTIFY_ID) != NULL;
}

static const struct xml *first_rule(const struct bucket_document *document)
{
    return document->xml ? document->xml->first : NULL;
}

/* --- The origins in CORS rules --- */

/*
 * Finds and changes a bucket's origins in its CORS rules. A rule is "simple" if it allows every
 * method and header. Its ID does not matter.
 *
 * `cors` may be NULL, and `origins` is a list with commas, or "" for off.
 */

#define OWN_ID "larder-cors"

static const char *const methods[] = {"GET", "HEAD", "PUT", "POST", "DELETE"};

static bool has_item(const struct xml *rule, const char *name, const char *text)
{
    const struct xml *item = xml_child(rule, name);
    while (item && strcmp(item->text, text) != 0)
        item = xml_next(item);
    return item != NULL;
}

static bool is_simple(const struct xml *rule)
{
    for (size_t i = 0; i < countof(methods); i++)
        if (!has_item(rule, "AllowedMethod", methods[i]))
            return false;
    return has_item(rule, "AllowedHeader", "*");
}

/* Returns whether add_own_rule() wrote the rule, and no client has added a setting to it. */
static bool is_own(const struct xml *rule)
{
    return is_simple(rule) && xml_has_text(rule, "ID", OWN_ID) &&
           !xml_child(rule, "MaxAgeSeconds") && xml_count(rule, "ExposeHeader") == 1 &&
           xml_has_text(rule, "ExposeHeader", "ETag");
}

static bool is_listed(const char *origins, const char *origin)
{
    for (size_t len; *origins; origins += len + (origins[len] != 0)) {
        len = strcspn(origins, ",");
        if (len == strlen(origin) && !strncasecmp(origins, origin, len))
            return true;
    }
    return false;
}

static size_t count_listed(const struct xml *rule, const char *origins)
{
    size_t count = 0;
    for (const struct xml *item = xml_child(rule, "AllowedOrigin"); item; item = xml_next(item))
        count += is_listed(origins, item->text);
    return count;
}

/* Appends the origins of the simple rules to `origins`. Returns false if they do not all fit. */
static bool origin_rules_read(const struct xml *cors, char origins[BUCKET_ORIGINS_SIZE])
{
    for (const struct xml *rule = xml_child(cors, "CORSRule"); rule; rule = xml_next(rule)) {
        const struct xml *item = is_simple(rule) ? xml_child(rule, "AllowedOrigin") : NULL;
        for (; item; item = xml_next(item)) {
            if (is_listed(origins, item->text))
                continue;

            size_t len = strlen(origins), space = BUCKET_ORIGINS_SIZE - len;
            int added = snprintf(origins + len, space, "%s%s", len ? "," : "", item->text);
            if ((size_t)added >= space)
                return false;
        }
    }
    return true;
}

/* Appends a rule that allows the origins every method and header. It exposes the ETag, which a web
 * page needs for a multipart upload. */
static void add_own_rule(struct buf *out, const char *origins)
{
    buf_adds(out, "<CORSRule><ID>" OWN_ID "</ID>");
    for (size_t len; *origins; origins += len + (origins[len] != 0)) {
        len = strcspn(origins, ",");
        buf_adds(out, "<AllowedOrigin>");
        xml_add_text(out, origins, len);
        buf_adds(out, "</AllowedOrigin>");
    }

    for (size_t i = 0; i < countof(methods); i++)
        buf_addf(out, "<AllowedMethod>%s</AllowedMethod>", methods[i]);
    buf_adds(out, "<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader></CORSRule>");
}

/* Appends the rule with only those of its origins that are in `origins`. */
static void add_narrowed(struct buf *out, const struct xml *rule, const char *origins)
{
    buf_adds(out, "<CORSRule>");
    for (const struct xml *item = rule->first; item; item = item->next)
        if (strcmp(item->name, "AllowedOrigin") != 0 || is_listed(origins, item->text))
            xml_add_element(out, item);
    buf_adds(out, "</CORSRule>");
}

/* Appends the rules, changed so that the simple ones allow exactly these origins.
 * The new rule comes last, because the first rule that matches is used. An origin that stays
 * therefore keeps the other settings of its rule. */
static void origin_rules_write(struct buf *out, const struct xml *cors, const char *origins)
{
    for (const struct xml *rule = xml_child(cors, "CORSRule"); rule; rule = xml_next(rule)) {
        if (!is_simple(rule))
            xml_add_element(out, rule);
        else if (!is_own(rule) && count_listed(rule, origins))
            add_narrowed(out, rule, origins);
    }

    if (*origins)
        add_own_rule(out, origins);
}

static void add_items(struct buf *out, const char *before, const struct xml *item)
{
    for (; item; item = xml_next(item), before = ", ")
        rule_text_add(out, before, item->text);
}

static void origin_rules_describe(struct buf *out, const struct xml *cors,
                                  enum rule_selection selection, const char *origins)
{
    size_t position = 0;
    for (const struct xml *rule = xml_child(cors, "CORSRule"); rule; rule = xml_next(rule)) {
        position++;

        /* A rule that is not simple is never changed. It is in the way only if CORS is to be
         * off. */
        bool is_described = selection != RULES_REPLACED && !is_simple(rule) &&
                            (selection == RULES_BESIDE || !*origins);
        bool loses_origins = selection == RULES_REPLACED && is_simple(rule) && !is_own(rule) &&
                             count_listed(rule, origins) < xml_count(rule, "AllowedOrigin");
        if (is_described) {
            rule_text_name(out, "The CORS rule ", xml_text(rule, "ID"), position);
            add_items(out, " allows ", xml_child(rule, "AllowedMethod"));
            add_items(out, " from ", xml_child(rule, "AllowedOrigin"));
            buf_adds(out, ".\n");
        } else if (loses_origins) {
            rule_text_name(out, "This replaces the origins of the CORS rule ", xml_text(rule, "ID"),
                           position);
            buf_adds(out, ".\n");
        }
    }
}

/* --- Reading --- */

static void read_retention(const struct xml *root, struct bucket_values *values)
{
    const struct xml *retention = xml_child(xml_child(root, "Rule"), "DefaultRetention");
    if (xml_text(retention, "Mode"))
        values->retention = retention_mode_of(xml_text(retention, "Mode"));
    values->retention_days = (unsigned)xml_number(retention, "Days");
    values->retention_years = (unsigned)xml_number(retention, "Years");
}

static void read_targets(const struct bucket_document *document, char targets[BUCKET_TARGETS_SIZE])
{
    for (const struct xml *rule = first_rule(document); rule; rule = rule->next) {
        size_t len = strlen(targets);
        if (is_own_notification(rule))
            (void)snprintf(targets + len, BUCKET_TARGETS_SIZE - len, "%s%s", len ? "," : "",
                           xml_text(rule, "Id") + strlen(NOTIFY_ID));
    }
}

void bucket_document_read(const struct bucket_document *document, enum bucket_field field,
                          struct bucket_values *values)
{
    if (field == BUCKET_QUOTA)
        values->quota = xml_number(document->xml, "Bytes");
    else if (field == BUCKET_NOTIFY)
        read_targets(document, values->targets);
    else if (field == BUCKET_ENCRYPT)
        values->encrypts = xml_child(first_rule(document), DEFAULT_ENCRYPTION) != NULL;
    else if (field == BUCKET_VERSIONING)
        values->versioning = xml_has_text(document->xml, "Status", "Enabled");
    else if (field == BUCKET_RETENTION)
        read_retention(document->xml, values);
    else if (field == BUCKET_EXPIRE)
        values->expire_days = expiry_rules_read(document->xml, field);
    else if (field == BUCKET_EXPIRE_OLD)
        values->expire_old_days = expiry_rules_read(document->xml, field);
    else if (field == BUCKET_CORS)
        values->has[field] &= origin_rules_read(document->xml, values->origins);
    else
        values->public_downloads = public_policy_read(document->policy);
}

/* Returns whether there is a notification rule of ours, or if `is_own` is false, of another
 * client. */
static bool has_notification(const struct bucket_document *document, bool is_own)
{
    const struct xml *rule = first_rule(document);
    while (rule && is_own_notification(rule) != is_own)
        rule = rule->next;
    return rule != NULL;
}

/* A rewrite is needed if there is any notification rule of ours, because a client may have edited
 * it. It is also needed if downloads are to be turned off and the policy opens only a part of the
 * bucket. */
bool bucket_document_needs_rewrite(const struct bucket_document *document, enum bucket_field field,
                                   const struct bucket_values *wanted)
{
    if (field == BUCKET_PUBLIC)
        return !wanted->public_downloads && public_policy_can_close(document->policy);
    return field == BUCKET_NOTIFY && has_notification(document, true);
}

bool bucket_document_blocks(const struct xml *block, const char *name)
{
    const char *text = xml_text(block, name);
    return text && strcasecmp(text, "true") == 0;
}

bool bucket_document_heeds_acls(const struct xml *ownership, const struct xml *block)
{
    return !xml_has_text(xml_child(ownership, "Rule"), "ObjectOwnership", "BucketOwnerEnforced") &&
           !bucket_document_blocks(block, "IgnorePublicAcls");
}

bool bucket_document_uses_acls(const struct xml *ownership, const struct xml *acl)
{
    /* Look for a grant to someone other than the owner. */
    const char *owner = xml_text(xml_child(acl, "Owner"), "ID");
    const struct xml *grant = xml_child(xml_child(acl, "AccessControlList"), "Grant");
    while (grant && owner && xml_has_text(xml_child(grant, "Grantee"), "ID", owner))
        grant = xml_next(grant);
    return ownership || grant;
}

/* --- Describing --- */

static void describe_notifications(struct buf *out, const struct bucket_document *document,
                                   enum rule_selection selection, const char *targets)
{
    size_t position = 0;

    /* Other clients' rules are never replaced, and are in the way only of turning the field off. */
    if (selection == RULES_REPLACED || (selection == RULES_IN_THE_WAY && *targets))
        return;

    for (const struct xml *rule = first_rule(document); rule; rule = rule->next) {
        position++;
        if (is_own_notification(rule))
            continue;

        rule_text_name(out, "The notification rule ", xml_text(rule, "Id"), position);
        const char *before = " reports ";
        for (const struct xml *event = xml_child(rule, "Event"); event; event = xml_next(event)) {
            rule_text_add(out, before, event->text);
            before = ", ";
        }
        rule_text_add(out, " to ", xml_text(rule, "Queue"));
        buf_adds(out, ".\n");
    }
}

const char *bucket_document_others(const struct bucket_document *document, enum bucket_field field)
{
    SCOPED_BUF rules = {};
    if (field == BUCKET_PUBLIC)
        return public_policy_has_deny(document->policy)
                   ? "The Deny statements in the bucket's policy still apply."
                   : NULL;

    if (field == BUCKET_NOTIFY && has_notification(document, false))
        return "The bucket's other notification rules still apply; remove them with an S3 client.";

    bucket_document_describe(&rules, document, field, RULES_BESIDE, &(struct bucket_values){});
    if (!rules.len)
        return NULL;
    return field == BUCKET_CORS ? "The bucket's other CORS rules still apply."
                                : "The bucket's other lifecycle rules still apply.";
}

void bucket_document_describe(struct buf *out, const struct bucket_document *document,
                              enum bucket_field field, enum rule_selection selection,
                              const struct bucket_values *wanted)
{
    size_t start = out->len, end = start, count = 0;
    if (is_expiry(field))
        expiry_rules_describe(out, document->xml, field, selection, days_in(wanted, field));
    else if (field == BUCKET_CORS)
        origin_rules_describe(out, document->xml, selection, wanted->origins);
    else if (field == BUCKET_NOTIFY)
        describe_notifications(out, document, selection, wanted->targets);
    else if (field == BUCKET_PUBLIC)
        public_policy_describe(out, document->policy, selection, wanted->public_downloads);

    /* Keep the first DESCRIBED_MAX lines, and only count the others. */
    for (size_t i = start; i < out->len; i++)
        if (out->data[i] == '\n' && ++count == DESCRIBED_MAX)
            end = i + 1;
    if (count > DESCRIBED_MAX) {
        buf_truncate(out, end);
        buf_addf(out, "Further rules%s: %zu.\n", selection == RULES_REPLACED ? "" : " in force",
                 count - DESCRIBED_MAX);
    }
}

/* --- Writing --- */

static void add_lock(struct buf *out, const struct bucket_values *values)
{
    const char *unit = values->retention_years ? "Years" : "Days";
    buf_adds(out, "<ObjectLockEnabled>Enabled</ObjectLockEnabled>");
    if (values->retention)
        buf_addf(out,
                 "<Rule><DefaultRetention><Mode>%s</Mode><%s>%u</%s></DefaultRetention></Rule>",
                 retention_mode_name(values->retention), unit,
                 values->retention_days + values->retention_years, unit);
}

/* Appends the rules of other clients, and then a rule for each target. The new rules come last,
 * because the first rule that matches is used. */
static void add_notifications(struct buf *out, const struct bucket_document *document,
                              const char *targets)
{
    for (const struct xml *rule = first_rule(document); rule; rule = rule->next)
        if (!is_own_notification(rule))
            xml_add_element(out, rule);

    for (int len; *targets; targets += len + (targets[len] != 0)) {
        len = (int)strcspn(targets, ",");
        buf_addf(out,
                 "<QueueConfiguration><Id>%s%.*s</Id><Queue>arn:minio:sqs::%.*s:webhook</Queue>"
                 "<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event>"
                 "<Event>s3:LifecycleExpiration:*</Event></QueueConfiguration>",
                 NOTIFY_ID, len, targets, len, targets);
    }
}

/* The same rule may also block SSE-C, which stays as it is. */
static void add_encryption(struct buf *out, const struct bucket_document *document, bool encrypts)
{
    const struct xml *blocked = xml_child(first_rule(document), "BlockedEncryptionTypes");
    if (!encrypts && !blocked)
        return;

    buf_adds(out, "<Rule>");
    if (encrypts)
        buf_adds(out, "<" DEFAULT_ENCRYPTION
                      "><SSEAlgorithm>AES256</SSEAlgorithm></" DEFAULT_ENCRYPTION ">");
    if (blocked)
        xml_add_element(out, blocked);
    buf_adds(out, "</Rule>");
}

static void add_content(struct buf *out, const struct bucket_document *document,
                        enum bucket_field field, const struct bucket_values *values)
{
    if (field == BUCKET_QUOTA && values->quota)
        buf_addf(out, "<Bytes>%" PRIu64 "</Bytes>", values->quota);
    else if (field == BUCKET_NOTIFY)
        add_notifications(out, document, values->targets);
    else if (field == BUCKET_ENCRYPT)
        add_encryption(out, document, values->encrypts);
    else if (field == BUCKET_VERSIONING)
        buf_addf(out, "<Status>%s</Status>", values->versioning ? "Enabled" : "Suspended");
    else if (field == BUCKET_RETENTION)
        add_lock(out, values);
    else if (is_expiry(field))
        expiry_rules_write(out, document->xml, field, days_in(values, field));
    else if (field == BUCKET_CORS)
        origin_rules_write(out, document->xml, values->origins);
}

void bucket_document_write(struct buf *out, const struct bucket_document *document,
                           const char *bucket, enum bucket_field field,
                           const struct bucket_values *values)
{
    size_t start = out->len;
    if (field == BUCKET_PUBLIC) {
        public_policy_write(out, document->policy, bucket, values->public_downloads);
        return;
    }

    buf_addf(out, "<%s>", places[field].root);
    size_t opened = out->len;
    add_content(out, document, field, values);

    /* S3 cannot delete the notification rules, but accepts an empty list of them. */
    if (out->len == opened && field != BUCKET_NOTIFY)
        buf_truncate(out, start);
    else
        buf_addf(out, "</%s>", places[field].root);
}
