/* Handles PutBucketNotificationConfiguration. */
#include <string.h>

#include "master/buckets/notification.h"
#include "master/context.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"
#include "master/webhooks/webhooks.h"

#define ROOT "<NotificationConfiguration>"

/*
 * Returns true if the text is empty, or if the root element closes at once. `text` must be
 * well-formed unless it is empty.
 */
static bool has_no_rules(const char *text)
{
    return !*text || (!strncmp(text, ROOT, strlen(ROOT)) && strchr(text + 1, '<')[1] == '/');
}

/*
 * Returns true if the target is configured, or if a stored rule names it. A rule may thus keep a
 * target that has since been removed, so that the other rules can be edited.
 */
static bool is_known(const struct s3 *s3, const char *target)
{
    const struct notification_rules *old = s3_settings(s3)->parsed[SETTING_NOTIFICATION];
    return webhooks_has_target(s3->worker->master->webhooks, target) ||
           (old && notification_has_target(old->list, old->count, target));
}

static void refuse_target(struct s3 *s3, const char *target)
{
    SCOPED_BUF names = {}, why = {};
    webhooks_list_names(s3->worker->master->webhooks, ", ", &names);
    buf_addf(&why, "There is no webhook target '%s'. ", target);
    if (names.len)
        buf_addf(&why, "The targets are: %s", buf_text(&names));
    else
        buf_adds(&why, "The operator names the targets with --webhooks; see "
                       "larder-notifications(7)");
    s3_refuse(s3, S3_InvalidArgument, why.data);
}

/* Returns false if it has refused the request. */
static bool check_rules(struct s3 *s3, const char *text)
{
    struct setting_error error = {};
    void *parsed = NULL;
    bool valid = notification_kind.parse("", text, strlen(text), &parsed, &error);
    const struct notification_rules *rules = parsed;
    if (!valid)
        s3_refuse_setting(s3, &error);

    for (size_t i = 0; valid && i < rules->count; i++) {
        valid = is_known(s3, rules->list[i].target);
        if (!valid)
            refuse_target(s3, rules->list[i].target);
    }

    if (parsed)
        notification_kind.free(parsed);
    return valid;
}

static bool is_stored(const struct s3 *s3, const char *text)
{
    const struct settings_change change = {.text[SETTING_NOTIFICATION] = text};
    return settings_change_is_void(&change, s3_settings(s3));
}

/*
 * Stores the rules without repetitions, because `mc event add --ignore-existing` appends its rule
 * even if it exists. A request that changes nothing needs only the write permission, because tools
 * send an empty document to a bucket without rules.
 */
static void document_read(struct s3 *s3, const char *text)
{
    SCOPED_BUF rules = {};
    if (!has_no_rules(text))
        notification_drop_repeats(&rules, text);

    const struct settings_change change = {.text[SETTING_NOTIFICATION] = buf_text(&rules)};
    if (s3_allows_fully(s3)) {
        if (!rules.len || check_rules(s3, rules.data))
            s3_change_settings(s3, &change, 200);
    } else if (is_stored(s3, buf_text(&rules)) || is_stored(s3, text)) {
        s3_respond(s3, 200);
    } else {
        s3_fail(s3, ST_DENIED, NULL);
    }
}

void s3_put_notification(struct s3 *s3)
{
    s3_read_setting(s3, SETTING_NOTIFICATION, document_read);
}
