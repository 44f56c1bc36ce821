/*
 * What S3 keeps beside buckets and values, and larder does not. Who asks is told that nothing is
 * set, since tools look before they begin; who sets is refused.
 */
#include <string.h>

#include "master/s3/document.h"
#include "master/s3/operations.h"
#include "master/s3/s3.h"

static const struct setting {
    const char *parameter;
    enum s3_error error;
    const char *root, *content; /* without an error: of the answer */
} settings[] = {
    {"acl", S3_OK, "AccessControlPolicy", NULL},
    {"location", S3_OK, "LocationConstraint", ""},
    {"versioning", S3_OK, "VersioningConfiguration", ""},
    {"logging", S3_OK, "BucketLoggingStatus", ""},
    {"notification", S3_OK, "NotificationConfiguration", ""},
    {"accelerate", S3_OK, "AccelerateConfiguration", ""},
    {"requestPayment", S3_OK, "RequestPaymentConfiguration", "<Payer>BucketOwner</Payer>"},
    {"tagging", S3_NoSuchTagSet, "Tagging", "<TagSet/>"}, /* an error for buckets only */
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

/* They make another operation of a request, too. */
static const char *const others[] = {"abac",          "analytics",  "append",
                                     "attributes",    "delete",     "intelligent-tiering",
                                     "inventory",     "legal-hold", "metadataConfiguration",
                                     "metadataTable", "metrics",    "policyStatus",
                                     "renameObject",  "restore",    "retention",
                                     "session",       "torrent",    "uploadId",
                                     "uploads"};

static const struct setting *find(const struct s3 *s3)
{
    static const struct setting other = {.error = S3_NotImplemented};
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++)
        if (s3_has(s3, settings[i].parameter))
            return &settings[i];
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        if (s3_has(s3, others[i]))
            return &other;
    return NULL;
}

bool s3_names_setting(const struct s3 *s3)
{
    return s3->head->query_len && find(s3);
}

void s3_get_setting(struct s3 *s3)
{
    const struct setting *setting = find(s3);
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
    s3_answer(s3, 200);
}

/* --- an access list may be set to what it is --- */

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
                  "there are no access lists: rights are given in the file of --credentials");
    else
        s3_answer(acl->s3, 200);
}

void s3_put_acl(struct s3 *s3)
{
    static const struct s3_document document = {
        .root = "AccessControlPolicy", .checksums = true, .element = acl_element, .read = acl_read};
    const char *canned = s3_field(s3, "x-amz-acl");
    struct acl *acl = s3_state(s3, sizeof *acl, NULL);
    if (acl && !canned && http_request_has_body(s3->req)) {
        s3_read_document(s3, &document);
    } else if (acl) {
        acl->differs = !canned || (strcmp(canned, "private") != 0 &&
                                   strcmp(canned, "bucket-owner-full-control") != 0);
        acl_read(acl);
    }
}
