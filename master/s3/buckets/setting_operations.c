/*
 * Reads and deletes settings. bucket_settings.c handles those that are configured. Any other is
 * reported as not configured, even if larder does not implement it, because many tools check
 * settings before they start.
 */
#include <stdcountof.h>
#include <string.h>

#include "common/format/xml.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/encryption.h"
#include "master/buckets/policy.h"
#include "master/config.h"
#include "master/context.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/buckets/buckets.h"
#include "master/s3/buckets/encryption.h"
#include "master/s3/dispatch.h"
#include "master/s3/lifecycle/lifecycle.h"
#include "master/s3/objects/properties.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

/* In S3, deleting most settings needs the permission to put them. */
#define GET_PUT(name)  ACTION_Get##name, ACTION_Put##name
#define GET_ONLY(name) ACTION_Get##name, S3_NO_ACTION

/*
 * For each setting, the actions that read and delete it, and what a GET gets while it is not
 * configured. That is either `error`, or a document with `root` and `content`.
 */
static const struct unset_setting {
    const char *parameter;
    enum action get, remove;
    enum s3_error error;
    const char *root, *content; /* The root element and the content of a successful response. */
} settings[] = {
    /* The content of this one is computed. */
    {"policyStatus", GET_ONLY(BucketPolicyStatus), S3_OK, "PolicyStatus", NULL},
    {"location", GET_ONLY(BucketLocation), S3_OK, "LocationConstraint", ""},
    {"versioning", GET_PUT(BucketVersioning), S3_OK, "VersioningConfiguration", ""},
    {"logging", GET_ONLY(BucketLogging), S3_OK, "BucketLoggingStatus", ""},
    {"notification", GET_ONLY(BucketNotification), S3_OK, "NotificationConfiguration", ""},
    {"accelerate", GET_ONLY(AccelerateConfiguration), S3_OK, "AccelerateConfiguration", ""},
    {"requestPayment", GET_ONLY(BucketRequestPayment), S3_OK, "RequestPaymentConfiguration",
     "<Payer>BucketOwner</Payer>"},
    {"tagging", GET_PUT(BucketTagging), .error = S3_NoSuchTagSet},
    {"policy", ACTION_GetBucketPolicy, ACTION_DeleteBucketPolicy, .error = S3_NoSuchBucketPolicy},
    {"cors", GET_PUT(BucketCORS), .error = S3_NoSuchCORSConfiguration},
    {"lifecycle", GET_PUT(LifecycleConfiguration), .error = S3_NoSuchLifecycleConfiguration},
    {"quota", ACTION_GetBucketQuota, ACTION_GetBucketQuota, .error = S3_NoSuchQuotaConfiguration},
    {"website", ACTION_GetBucketWebsite, ACTION_DeleteBucketWebsite,
     .error = S3_NoSuchWebsiteConfiguration},
    {"publicAccessBlock", GET_PUT(BucketPublicAccessBlock),
     .error = S3_NoSuchPublicAccessBlockConfiguration},
    {"ownershipControls", GET_PUT(BucketOwnershipControls),
     .error = S3_OwnershipControlsNotFoundError},
    {"object-lock", GET_PUT(BucketObjectLockConfiguration),
     .error = S3_ObjectLockConfigurationNotFoundError},
    {"replication", GET_PUT(ReplicationConfiguration),
     .error = S3_ReplicationConfigurationNotFoundError},
    {"encryption", GET_PUT(EncryptionConfiguration),
     .error = S3_ServerSideEncryptionConfigurationNotFoundError},
};

static const struct unset_setting *find(const struct s3 *s3)
{
    for (size_t i = 0; s3->head->query_len && i < countof(settings); i++)
        if (s3_has_parameter(s3, settings[i].parameter))
            return &settings[i];
    return NULL;
}

const char *s3_named_setting(const struct s3 *s3)
{
    const struct unset_setting *setting = find(s3);
    return setting ? setting->parameter : NULL;
}

enum action s3_setting_action(const struct s3 *s3)
{
    const struct unset_setting *setting = find(s3);
    if (!setting)
        return S3_NO_ACTION;
    return s3_reads(s3) ? setting->get : setting->remove;
}

static bool is_configured(const struct s3 *s3)
{
    enum setting setting = s3_setting_of(s3);
    return setting != SETTING_COUNT && s3_settings(s3)->text[setting];
}

static bool is_public(const struct s3 *s3)
{
    const struct bucket_settings *bucket = s3_settings(s3);
    return policy_is_public(bucket->parsed[SETTING_POLICY]) || s3_credentials_make_public(s3) ||
           (acl_is_public(bucket_acl(bucket)) && !public_access_has(bucket, IGNORE_PUBLIC_ACLS));
}

/* S3 reports all four switches, including those that the client left out. */
static void send_public_access(struct s3 *s3)
{
    s3_xml_begin(s3, "PublicAccessBlockConfiguration");
    for (enum public_access i = 0; i < PUBLIC_ACCESS_SWITCHES; i++)
        s3_xml(s3, public_access_names[i],
               public_access_has(s3_settings(s3), i) ? "true" : "false");
    s3_respond(s3, 200);
}

static void send_configured(struct s3 *s3)
{
    enum setting setting = s3_setting_of(s3);
    if (!s3_allows_fully(s3)) {
        s3_fail(s3, ST_DENIED, NULL);
        return;
    }

    if (setting == SETTING_LIFECYCLE)
        s3_transition_header(s3);
    if (setting == SETTING_PUBLIC_ACCESS)
        send_public_access(s3);
    else
        s3_send_setting(s3, setting);
}

void s3_get_setting(struct s3 *s3)
{
    const struct unset_setting *setting = find(s3);

    /* An encryption setting is hidden while it promises what the store cannot provide. */
    bool no_longer_true = s3_setting_of(s3) == SETTING_ENCRYPTION && !s3_can_encrypt(s3) &&
                          encryption_has_default(s3_settings(s3)->text[SETTING_ENCRYPTION]);
    if (is_configured(s3) && !no_longer_true) {
        send_configured(s3);
        return;
    }

    if (!setting->root || (setting->error && s3->key.len == s3->bucket_len)) {
        s3_refuse(s3, setting->error, NULL);
        return;
    }

    s3_xml_begin(s3, setting->root);
    if (setting->content)
        buf_adds(&s3->xml, setting->content);
    else
        s3_xml(s3, "IsPublic", is_public(s3) ? "true" : "false");
    s3_respond(s3, 200);
}

/*
 * Handles the deletion of a setting.
 *
 * Deleting CORS rules or a bucket policy that do not exist is refused if --cors or the credentials
 * file grants that access. A success would make the client believe that it had revoked the access.
 */
void s3_delete_setting(struct s3 *s3)
{
    enum s3_error unset = find(s3)->error;
    enum setting setting = s3_setting_of(s3);
    struct settings_change change = {};
    if (setting != SETTING_COUNT)
        change.text[setting] = "";

    /* A setting that has a default document cannot be deleted, and neither can the object lock. */
    if (!unset || unset == S3_ObjectLockConfigurationNotFoundError)
        s3_refuse(s3, S3_NotImplemented, NULL);
    else if (is_configured(s3) && !s3_allows_fully(s3))
        s3_fail(s3, ST_DENIED, NULL);
    else if (is_configured(s3))
        s3_change_settings(s3, &change, 204);
    else if (unset == S3_NoSuchCORSConfiguration && s3->worker->master->config->cors.count)
        s3_refuse(s3, S3_NotImplemented,
                  "CORS cannot be turned off for one bucket, because --cors enables it for the "
                  "whole store. Change that option on the master");
    else if (unset == S3_NoSuchBucketPolicy && s3_credentials_make_public(s3))
        s3_refuse(s3, S3_NotImplemented,
                  "The bucket has no policy, but it would stay public. To make it private, change "
                  "the 'anonymous' line in the master's --credentials file");
    else if (setting != SETTING_COUNT && s3_allows_fully(s3))
        s3_change_settings(s3, &change, 204); /* Some shards may lack an earlier deletion. */
    else if (s3_header(s3, "If-Match"))
        s3_refuse(s3, S3_PreconditionFailed, "The bucket has no policy");
    else
        s3_respond(s3, 204);
}

static void accept_if_empty(struct s3 *s3, const struct xml *root)
{
    if (!root || (!strcmp(root->name, find(s3)->root) && !root->first))
        s3_respond(s3, 200);
    else
        s3_refuse(s3, S3_NotImplemented, NULL);
}

void s3_put_empty_setting(struct s3 *s3)
{
    s3_read_optional_property(s3, NULL, accept_if_empty);
}

static bool repeats_policy(const struct s3 *s3, const char *text)
{
    const char *stored = s3_settings(s3)->text[SETTING_POLICY];
    return stored && !strcmp(text, stored);
}

/*
 * Returns true if the request repeats a stored policy that BlockPublicPolicy forbids. A change that
 * has no effect is not validated, so that block would otherwise miss this case.
 */
static bool repeats_blocked_policy(const struct s3 *s3, const char *text)
{
    return public_access_blocks_policy(s3_settings(s3)) && repeats_policy(s3, text);
}

/* A Deny must not appear to protect a store that lets everyone do everything. */
bool s3_check_policy(struct s3 *s3, const char *text)
{
    bool ok = false;
    char bucket[KEY_BUCKET_MAX + 1], why[POLICY_WHY];
    s3_bucket_name(s3, bucket);
    struct policy *policy = policy_parse(bucket, text, strlen(text), why);

    if (!s3->worker->master->credentials && policy_has_deny(policy))
        s3_refuse(s3, S3_NotImplemented,
                  "A Deny would have no effect, because this store has no access keys. Start the "
                  "master with --credentials");
    else if (repeats_blocked_policy(s3, text))
        s3_refuse(s3, S3_AccessDenied, BLOCKED_POLICY);
    else if (repeats_policy(s3, text))
        ok = true;
    else
        ok = s3_check_policy_encryption(s3, policy);

    policy_free(policy);
    return ok;
}

static void policy_read(struct s3 *s3, const char *text)
{
    if (s3_check_policy(s3, text))
        s3_change_settings(s3, &(struct settings_change){.text[SETTING_POLICY] = text}, 204);
}

/* An empty change replaces lost settings, and leaves any others as they are. */
void s3_give_up_settings(struct s3 *s3)
{
    if (s3_may_replace_lost_settings(s3))
        s3_change_settings(s3, &(struct settings_change){}, 200);
    else
        s3_refuse(s3, S3_InvalidBucketState,
                  "The bucket's settings are not lost, so there is nothing to give up");
}

void s3_put_policy(struct s3 *s3)
{
    s3_read_setting(s3, SETTING_POLICY, policy_read);
}
