/* Shows and applies the saved settings of one bucket. */
#include "tools/larder/offsite/restore/restore_settings.h"

#include <stdio.h>
#include <string.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/json.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/import/minio_policy.h"
#include "tools/larder/import/policy_translation.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define VERSIONING_ENABLED                                                                         \
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"

/* --- The plan --- */

/* Prints an outline of an XML document, or the statements of a policy. */
static void show_document(const char *text)
{
    SCOPED_BUF lines = {};
    SCOPED_XML *root = NULL;
    SCOPED_JSON *policy = json_parse(text, strlen(text), NULL);
    const struct json *statement;

    if (!xml_parse(&root, text, strlen(text)))
        settings_add_outline(&lines, root);
    for (size_t i = 0; (statement = policy_item(json_member(policy, "Statement"), i)); i++) {
        json_add_value(&lines, statement);
        buf_addc(&lines, '\n');
    }

    for (char *rest = lines.data, *line; (line = strsep(&rest, "\n"));)
        if (*line)
            say("      %s\n", line);
}

bool restore_show_settings(const struct json *saved)
{
    bool needs_consent = false;
    for (const struct restored_setting *setting = restored_settings; setting->name; setting++) {
        const char *text = string_member(saved, setting->name);
        if (!*text)
            continue;

        say("  with its %s%s\n", setting->title, setting->is_shown ? ":" : "");
        if (setting->is_shown)
            show_document(text);
        needs_consent |= setting->is_shown;
    }
    return needs_consent;
}

void restore_show_differences(const struct json *saved, const struct json *present)
{
    SCOPED_BUF titles = {};
    for (const struct restored_setting *setting = restored_settings; setting->name; setting++)
        if (strcmp(string_member(saved, setting->name), string_member(present, setting->name)) != 0)
            buf_addf(&titles, "%s%s", titles.len ? ", " : "", setting->title);

    if (saved && titles.len)
        say("  The bucket keeps its present settings, although these differ from the copy: %s.\n",
            titles.data);
}

/* A setting that the copy lacks stays, except for the policy, which the closing policy replaces. */
bool restore_show_replaced(const struct json *saved, const struct json *present)
{
    bool has_any = false;
    for (const struct restored_setting *setting = restored_settings; setting->name; setting++) {
        const char *wanted = string_member(saved, setting->name);
        const char *text = string_member(present, setting->name);
        if (!*text || !strcmp(text, wanted) || (!*wanted && setting->phase != RESTORE_LAST))
            continue;

        say("  instead of its present %s:\n", setting->title);
        show_document(text);
        has_any = true;
    }
    return has_any;
}

bool restore_has_settings(const struct json *saved, const struct json *present)
{
    for (const struct restored_setting *setting = restored_settings; setting->name; setting++) {
        const char *wanted = string_member(saved, setting->name);
        if (*wanted && strcmp(wanted, string_member(present, setting->name)) != 0)
            return false;
    }
    return true;
}

/* --- Changes --- */

/* Sends one setting of the bucket to the store, or deletes the setting if `text` is empty. */
static bool put(struct remote *store, const char *bucket, const char *name, const char *text)
{
    char query[32];
    SCOPED_BUF body = {};
    (void)snprintf(query, sizeof query, "%s=", name);
    buf_adds(&body, text);

    const struct remote_request request = {.method = *text ? "PUT" : "DELETE",
                                           .bucket = bucket,
                                           .query = query,
                                           .body = *text ? &body : NULL};
    if (remote_send(store, &request))
        return true;
    return interrupt_seen() ? remote_reject(store, "the restore was interrupted") : false;
}

static void report_omission(const char *bucket, const char *title, const char *why,
                            const char *text)
{
    output_error("did not restore the %s of /%s/: %s. This is the saved document: %s", title,
                 bucket, why, text);
}

/*
 * Applies the saved settings of one phase. If the store refuses a setting that does not protect the
 * bucket, that setting is printed and counted in `*omitted`. Any other failure ends the phase.
 */
static bool apply_phase(struct remote *store, const char *bucket, const struct json *saved,
                        enum restore_phase phase, uint64_t *omitted)
{
    for (const struct restored_setting *setting = restored_settings; setting->name; setting++) {
        const char *text = string_member(saved, setting->name);
        if (setting->phase != phase || !*text)
            continue;
        if (put(store, bucket, setting->name, text))
            continue;

        bool is_refused = store->http == 400 || store->http == 403 || store->http == 501;
        if (setting->protects || !is_refused) {
            output_error("could not restore the %s of /%s/: %s", setting->title, bucket,
                         store->why);
            return false;
        }
        report_omission(bucket, setting->title, store->why, text);
        ++*omitted;
    }
    return true;
}

static const char *closing_policy(const struct remote *store)
{
    const char *access_key = store->endpoint.access_key;
    return access_key && *access_key ? RESTORE_CLOSING_POLICY : RESTORE_MARKING_POLICY;
}

bool restore_create_bucket(struct remote *store, const char *bucket)
{
    if (put(store, bucket, "create-with-policy", closing_policy(store)))
        return true;
    output_error("could not create the bucket /%s/: %s", bucket, store->why);
    return false;
}

bool restore_close_bucket(struct client *admin, const struct remote *store, const char *bucket)
{
    SCOPED_BUF policy = {}, why = {};
    buf_adds(&policy, closing_policy(store));
    if (bucket_route_change(admin, "PUT", bucket, "policy", &policy, &why))
        return true;
    output_error("could not close the empty bucket /%s/%s", bucket, buf_text(&why));
    return false;
}

bool restore_reopen_bucket(struct remote *store, const char *bucket, const struct json *present)
{
    if (put(store, bucket, "policy", string_member(present, "policy")))
        return true;
    output_error("could not open the bucket /%s/ again: %s", bucket, store->why);
    return false;
}

/* Even if versioning was suspended, it is enabled until the bucket has its history back. */
bool restore_begin_bucket(struct remote *store, const char *bucket, const struct json *saved)
{
    bool has_versioning = *string_member(saved, "versioning");
    if (has_versioning && !put(store, bucket, "versioning", VERSIONING_ENABLED)) {
        output_error("could not restore the versioning of /%s/: %s", bucket, store->why);
        return false;
    }

    uint64_t omitted = 0;
    return apply_phase(store, bucket, saved, RESTORE_BEFORE_OBJECTS, &omitted);
}

/* Replaces the closing policy. If the bucket gets a stricter policy than `text`, the reason is
 * appended to `why`. */
static bool open_bucket(struct remote *store, const char *bucket, const char *text, bool lacks_tags,
                        struct buf *why)
{
    SCOPED_BUF policy = {}, denials = {};
    if (lacks_tags)
        restore_policy_without_tags(text, &policy);
    else
        buf_adds(&policy, text);

    if (put(store, bucket, "policy", buf_text(&policy))) {
        if (lacks_tags && restore_policy_reads_tags(text))
            buf_adds(why, "it depends on tags, so the bucket has a stricter policy. Set the saved "
                          "policy only after you have tagged the objects again");
        return true;
    }

    /* A public policy may be older than the public access block, which now refuses it. */
    if (store->http != 403 || !policy_keep_denials(&policy, &denials))
        return false;
    buf_addf(why, "%s, so only its Deny statements are in force", store->why);
    return put(store, bucket, "policy", buf_text(&denials));
}

bool restore_finish_bucket(struct remote *store, const char *bucket, const struct json *saved,
                           bool lacks_tags, uint64_t *omitted)
{
    const char *policy = string_member(saved, "policy");
    SCOPED_BUF why = {};
    if (!apply_phase(store, bucket, saved, RESTORE_AFTER_OBJECTS, omitted))
        return false;

    if (!open_bucket(store, bucket, policy, lacks_tags, &why)) {
        output_error("could not restore the policy of /%s/: %s", bucket, store->why);
        return false;
    }
    if (why.len) {
        report_omission(bucket, "complete policy", why.data, policy);
        ++*omitted;
    }
    return true;
}
