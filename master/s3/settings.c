/*
 * Reads and deletes settings. bucket_settings.c handles those that are configured. Any other is
 * reported as not configured, even if larder does not implement it, because many tools check
 * settings before they start.
 */
#include <string.h>

#include "master/config.h"
#include "master/context.h"
#include "master/s3/bucket_settings.h"
#include "master/s3/document.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

static const struct unset_setting {
    const char *parameter;
    enum s3_error error;
    const char *root, *content; /* The root element and the content of a successful response. */
} settings[] = {
    {"acl", S3_OK, "AccessControlPolicy", NULL},
    {"location", S3_OK, "LocationConstraint", ""},
    {"versioning", S3_OK, "VersioningConfiguration", ""},
    {"logging", S3_OK, "BucketLoggingStatus", ""},
    {"notification", S3_OK, "NotificationConfiguration", ""},
    {"accelerate", S3_OK, "AccelerateConfiguration", ""},
    {"requestPayment", S3_OK, "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"},
    {"tagging", .error = S3_NoSuchTagSet},
    {"policy", .error = S3_NoSuchBucketPolicy},
    {"cors", .error = S3_NoSuchCORSConfiguration},
    {"lifecycle", .error = S3_NoSuchLifecycleConfiguration},
    {"website", .error = S3_NoSuchWebsiteConfiguration},
    {"publicAccessBlock", .error = S3_NoSuchPublicAccessBlockConfiguration},
    {"ownershipControls", .error = S3_OwnershipControlsNotFoundError},
    {"object-lock", .error = S3_ObjectLockConfigurationNotFoundError},
    {"replication", .error = S3_ReplicationConfigurationNotFoundError},
    {"encryption", .error = S3_ServerSideEncryptionConfigurationNotFoundError},
};

static const struct unset_setting *find(const struct s3 *s3)
{
    for (size_t i = 0; s3->head->query_len && i < sizeof settings / sizeof settings[0]; i++)
        if (s3_has_parameter(s3, settings[i].parameter))
            return &settings[i];
    return NULL;
}

const char *s3_named_setting(const struct s3 *s3)
{
    const struct unset_setting *setting = find(s3);
    return setting ? setting->parameter : NULL;
}

static bool is_configured(const struct s3 *s3)
{
    enum setting setting = s3_setting_of(s3);
    return setting != SETTING_COUNT && s3_settings(s3)->text[setting];
}

void s3_get_setting(struct s3 *s3)
{
    const struct unset_setting *setting = find(s3);
    if (is_configured(s3)) {
        s3_send_setting(s3, s3_setting_of(s3));
        return;
    }
    if (!setting->root || (setting->error && s3->key.len == s3->bucket_len)) {
        s3_refuse(s3, setting->error, NULL);
        return;
    }
    s3_xml_begin(s3, setting->root);
    if (setting->content) {
        buf_adds(&s3->xml, setting->content);
    } else {
        s3_xml_account(s3, "Owner");
        buf_adds(
            &s3->xml,
            "<AccessControlList><Grant><Grantee "
            "xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" xsi:type=\"CanonicalUser\">");
        s3_xml_account(s3, NULL);
        buf_adds(&s3->xml,
                 "</Grantee><Permission>FULL_CONTROL</Permission></Grant></AccessControlList>");
    }
    s3_respond(s3, 200);
}

/* Returns whether the credentials file gives anonymous clients access to the object. If the request
 * names only a bucket, returns whether they have access to any key in it. */
static bool is_public(const struct s3 *s3)
{
    struct credentials *credentials = s3->worker->master->credentials;
    struct account *anonymous;
    if (!credentials || !credentials_find(credentials, NULL, &anonymous))
        return false;
    const struct key *key = &s3->key;
    bool sees = key->len == s3->bucket_len
                    ? account_may_see(anonymous, key->bytes, key->len)
                    : account_may(anonymous, RIGHT_DOWNLOAD, key->bytes, key->len) ||
                          account_may(anonymous, RIGHT_WRITE, key->bytes, key->len);
    account_release(anonymous);
    return sees;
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
    struct settings_change change = {0};
    if (setting != SETTING_COUNT)
        change.text[setting] = "";
    if (!unset || unset == S3_ObjectLockConfigurationNotFoundError)
        s3_refuse(s3, S3_NotImplemented, NULL);
    else if (is_configured(s3))
        s3_change_settings(s3, &change, 204);
    else if (unset == S3_NoSuchCORSConfiguration && s3->worker->master->config->cors.count)
        s3_refuse(s3, S3_NotImplemented,
                  "CORS cannot be turned off for one bucket, because --cors enables it for the "
                  "whole store. Change that option on the master");
    else if (unset == S3_NoSuchBucketPolicy && is_public(s3))
        s3_refuse(s3, S3_NotImplemented,
                  "The bucket has no policy, but it would stay public. To make it private, change "
                  "the 'anonymous' line in the master's --credentials file");
    else if (setting != SETTING_COUNT) /* This may repeat a deletion that some shards lack. */
        s3_change_settings(s3, &change, 204);
    else
        s3_respond(s3, 204);
}

/* --- Setting an ACL, which succeeds only if the ACL is private --- */

struct acl {
    struct s3 *s3;
    bool differs;
};

static bool acl_element(void *state, const char *name, const char *text)
{
    struct acl *acl = state;
    acl->differs |=
        !strcmp(name, "URI") || !strcmp(name, "EmailAddress") ||
        (!strcmp(name, "ID") && strcmp(text, account_name(acl->s3->signer.account)) != 0) ||
        (!strcmp(name, "Permission") && strcmp(text, "FULL_CONTROL") != 0);
    return true;
}

static void acl_read(void *state)
{
    const struct acl *acl = state;
    if (acl->differs)
        s3_refuse(acl->s3, S3_NotImplemented,
                  "larder has no ACLs; set permissions in the master's --credentials file");
    else if (is_public(acl->s3))
        s3_refuse(acl->s3, S3_NotImplemented,
                  "A private ACL would have no effect, because anonymous clients would keep their "
                  "access. Change the 'anonymous' line in the master's --credentials file");
    else
        s3_respond(acl->s3, 200);
}

void s3_put_acl(struct s3 *s3)
{
    static const struct s3_document document = {
        .root = "AccessControlPolicy", .checksums = true, .element = acl_element, .done = acl_read};
    const char *canned = s3_header(s3, "x-amz-acl");
    struct acl *acl = s3_state(s3, sizeof *acl, NULL);
    if (acl && !canned && http_request_has_body(s3->req)) {
        s3_read_document(s3, &document);
    } else if (acl) {
        acl->differs = !canned || (strcmp(canned, "private") != 0 &&
                                   strcmp(canned, "bucket-owner-full-control") != 0);
        acl_read(acl);
    }
}
