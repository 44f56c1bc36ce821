/* Parses a bucket's notification rules, and matches changes against them. */
#include "master/buckets/notification.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/xml.h"
#include "master/buckets/condition.h"

enum { RULES_MAX = 100, ID_MAX = 255 };

static const char *const event_names[NOTIFY_EVENTS] = {
    [NOTIFY_NOTHING] = "",
    [NOTIFY_PUT] = "s3:ObjectCreated:Put",
    [NOTIFY_POST] = "s3:ObjectCreated:Post",
    [NOTIFY_COPY] = "s3:ObjectCreated:Copy",
    [NOTIFY_MULTIPART] = "s3:ObjectCreated:CompleteMultipartUpload",
    [NOTIFY_DELETE] = "s3:ObjectRemoved:Delete",
    [NOTIFY_MARKER] = "s3:ObjectRemoved:DeleteMarkerCreated",
    [NOTIFY_EXPIRY_DELETE] = "s3:LifecycleExpiration:Delete",
    [NOTIFY_EXPIRY_MARKER] = "s3:LifecycleExpiration:DeleteMarkerCreated",
};

const char *notification_event_name(enum notification_event event)
{
    return event_names[event];
}

/* --- Parsing --- */

/* Returns the bits of the events that a name selects. It may end with ":*". */
static unsigned events_named(const char *name)
{
    size_t len = strlen(name);
    bool is_group = len > strlen("s3:*") && !strcmp(name + len - 2, ":*");
    unsigned events = 0;

    /* A group is compared up to its '*', and any other name including its NUL. */
    for (enum notification_event event = NOTIFY_PUT; event < NOTIFY_EVENTS; event++)
        if (!strncasecmp(name, event_names[event], is_group ? len - 1 : len + 1))
            events |= 1U << event;
    return events;
}

static bool read_events(struct notification_rule *rule, const struct xml *element,
                        struct setting_error *error)
{
    for (const struct xml *event = xml_child(element, "Event"); event; event = xml_next(event)) {
        unsigned events = events_named(event->text);
        if (!events)
            return setting_refuse(error, "NotImplemented",
                                  "larder never sends the event '%.64s'. Use s3:ObjectCreated:*, "
                                  "s3:ObjectRemoved:* or s3:LifecycleExpiration:*; with mc, pass "
                                  "--event put,delete",
                                  event->text);
        rule->events |= events;
    }
    return true;
}

/* An ARN is "arn:PARTITION:sqs:REGION:NAME:webhook". The partition and the region are ignored. */
static bool read_arn(struct notification_rule *rule, const char *arn, struct setting_error *error)
{
    enum { ARN, PARTITION, SERVICE, REGION, NAME, TYPE, FIELDS };
    const char *fields[FIELDS] = {arn};
    size_t count = 1;
    for (const char *colon = arn; count < FIELDS && (colon = strchr(colon, ':'));)
        fields[count++] = ++colon;

    if (count < FIELDS || strncasecmp(arn, "arn:", 4) != 0 ||
        strncasecmp(fields[SERVICE], "sqs:", 4) != 0 ||
        !webhook_name_parse(rule->target, fields[NAME], strcspn(fields[NAME], ":")))
        return setting_refuse(error, "InvalidArgument",
                              "<Queue> must have the form arn:minio:sqs::TARGET:webhook");
    if (strcasecmp(fields[TYPE], "webhook") != 0)
        return setting_refuse(error, "NotImplemented",
                              "larder sends events only to webhooks, so <Queue> must have the form "
                              "arn:minio:sqs::TARGET:webhook");
    return true;
}

static bool read_filter(struct notification_rule *rule, const struct xml *filter,
                        struct setting_error *error)
{
    const struct xml *keys = xml_child(filter, "S3Key");
    if (!xml_has_shape(filter, "S3Key/?") || !xml_has_shape(keys, "FilterRule/*"))
        return setting_refuse(error, "MalformedXML",
                              "A <Filter> must contain an <S3Key> with <FilterRule> elements");

    for (const struct xml *item = xml_child(keys, "FilterRule"); item; item = item->next) {
        if (!xml_has_shape(item, "Name Value"))
            return setting_refuse(error, "MalformedXML",
                                  "A <FilterRule> needs a <Name> and a <Value>");

        const char *name = xml_text(item, "Name"), *value = xml_text(item, "Value");
        bool is_prefix = !strcasecmp(name, "prefix");
        const char **to = is_prefix ? &rule->prefix : &rule->suffix;
        bool is_repeated = **to != 0;
        if (is_repeated || (!is_prefix && strcasecmp(name, "suffix") != 0))
            return setting_refuse(error, "InvalidArgument",
                                  "A filter can have one 'prefix' and one 'suffix', and nothing "
                                  "else");
        if (strlen(value) > KEY_MAX)
            return setting_refuse(error, "InvalidArgument",
                                  "A prefix or suffix can have at most %d bytes", KEY_MAX);
        *to = value;
    }
    return true;
}

static bool read_rule(struct notification_rule *rule, const struct xml *element,
                      struct setting_error *error)
{
    const char *id = xml_text(element, "Id");
    *rule = (struct notification_rule){.id = id ? id : "", .prefix = "", .suffix = ""};
    if (!xml_has_shape(element, "Id? Queue Event+ Filter/?"))
        return setting_refuse(error, "MalformedXML",
                              "A <QueueConfiguration> needs <Queue> and <Event>, and may have <Id> "
                              "and <Filter>");
    if (strlen(rule->id) > ID_MAX)
        return setting_refuse(error, "InvalidArgument", "A rule's ID can have at most %d bytes",
                              ID_MAX);

    return read_arn(rule, xml_text(element, "Queue"), error) && read_events(rule, element, error) &&
           read_filter(rule, xml_child(element, "Filter"), error);
}

static bool check_root(const struct xml *root, struct setting_error *error)
{
    if (xml_child(root, "TopicConfiguration") || xml_child(root, "CloudFunctionConfiguration") ||
        xml_child(root, "LambdaFunctionConfiguration") ||
        xml_child(root, "EventBridgeConfiguration"))
        return setting_refuse(error, "NotImplemented",
                              "larder sends events only to webhooks, and not to topics, Lambda or "
                              "EventBridge. Use a <QueueConfiguration> with the ARN "
                              "arn:minio:sqs::TARGET:webhook");

    if (!xml_has_shape(root, "QueueConfiguration/+") ||
        xml_count(root, "QueueConfiguration") > RULES_MAX)
        return setting_refuse(error, "MalformedXML",
                              "<NotificationConfiguration> can contain only <QueueConfiguration> "
                              "elements, and at most %d",
                              RULES_MAX);
    return true;
}

static bool read_rules(struct notification_rules *rules, struct setting_error *error)
{
    size_t targets = 0;
    for (const struct xml *element = rules->document->first; element; element = element->next) {
        struct notification_rule *rule = &rules->list[rules->count];
        if (!read_rule(rule, element, error))
            return false;
        if (!notification_has_target(rules->list, rules->count, rule->target))
            targets++;
        rules->count++;
    }

    if (targets > WEBHOOK_TARGETS_MAX)
        return setting_refuse(error, "InvalidArgument",
                              "A bucket's rules can name at most %d targets", WEBHOOK_TARGETS_MAX);
    return true;
}

static bool parse(const char *, const char *text, size_t len, void **parsed,
                  struct setting_error *error)
{
    struct xml *root = setting_parse_xml("NotificationConfiguration", text, len, error);
    if (!root || !check_root(root, error)) {
        xml_free(root);
        return false;
    }

    struct notification_rules *rules =
        xcalloc(1, sizeof *rules + xml_count(root, "QueueConfiguration") * sizeof *rules->list);
    *parsed = rules;
    rules->document = root;
    return read_rules(rules, error);
}

static void free_rules(void *parsed)
{
    struct notification_rules *rules = parsed;
    xml_free(rules->document);
    free(rules);
}

const struct setting_kind notification_kind = {.parse = parse, .free = free_rules};

/* --- Repeated rules --- */

static bool is_same(const struct notification_rule *a, const struct notification_rule *b)
{
    return a->events == b->events && !strcmp(a->target, b->target) && !strcmp(a->id, b->id) &&
           !strcmp(a->prefix, b->prefix) && !strcmp(a->suffix, b->suffix);
}

void notification_drop_repeats(struct buf *out, const char *text)
{
    /* The extra place holds the rule that is being compared. Beyond the limit, nothing is
     * dropped. */
    struct notification_rule kept[RULES_MAX + 1];
    struct setting_error ignored = {};
    SCOPED_XML *root = NULL;
    size_t count = 0;
    enum status st = xml_parse(&root, text, strlen(text));
    if (st || !xml_has_shape(root, "QueueConfiguration/+")) {
        buf_adds(out, text);
        return;
    }

    buf_addf(out, "<%s>", root->name);
    for (const struct xml *element = root->first; element; element = element->next) {
        bool repeats = false;
        if (count <= RULES_MAX && read_rule(&kept[count], element, &ignored)) {
            for (size_t i = 0; i < count && !repeats; i++)
                repeats = is_same(&kept[i], &kept[count]);
            count += !repeats;
        }
        if (!repeats)
            xml_add_element(out, element);
    }
    buf_addf(out, "</%s>", root->name);
}

/* --- Matching --- */

bool notification_has_target(const struct notification_rule *list, size_t count, const char *target)
{
    for (size_t i = 0; i < count; i++)
        if (!strcmp(list[i].target, target))
            return true;
    return false;
}

/* As in MinIO, a prefix or suffix may have wildcards. */
static bool has_affix(const char *name, size_t len, const char *affix, bool is_suffix)
{
    char pattern[KEY_MAX + sizeof "*"];
    size_t literal = strcspn(affix, "*?");
    if (!affix[literal])
        return literal <= len && !memcmp(is_suffix ? name + len - literal : name, affix, literal);

    (void)snprintf(pattern, sizeof pattern, is_suffix ? "*%s" : "%s*", affix);
    return wildcard_matches(pattern, name, len, false);
}

static bool selects(const struct notification_rule *rule, enum notification_event event,
                    const char *name, size_t len)
{
    return (rule->events >> event & 1) && has_affix(name, len, rule->prefix, false) &&
           has_affix(name, len, rule->suffix, true);
}

size_t notification_match(const struct notification_rules *rules, enum notification_event event,
                          const char *name, size_t len,
                          const struct notification_rule *found[WEBHOOK_TARGETS_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < rules->count; i++) {
        const struct notification_rule *rule = &rules->list[i];
        bool counts = selects(rule, event, name, len);
        for (size_t earlier = 0; counts && earlier < count; earlier++)
            counts = strcmp(found[earlier]->target, rule->target) != 0;
        if (counts)
            found[count++] = rule;
    }
    return count;
}
