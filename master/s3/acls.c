/*
 * Reads and changes ACLs. A bucket's ACL is one of its settings, and an object's is one of its
 * properties. If there is none, the requesting account is reported as the owner.
 */
#include "master/s3/acls.h"

#include <stdatomic.h>
#include <stdcountof.h>
#include <string.h>
#include <strings.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/log.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/xml.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/acl_input.h"
#include "master/context.h"
#include "master/objects/stored.h"
#include "master/s3/allows.h"
#include "master/s3/buckets/bucket_settings.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/versions.h"
#include "master/s3/s3.h"

#define NEEDS_POLICY_ACTION                                                                        \
    "the policies of this access key have MinIO's meaning, so an ACL that shares something needs " \
    "s3:PutBucketPolicy for the bucket; see larder-policies(7)"

#define NEEDS_ACLS_ON                                                                              \
    "only an admin can make an object public, because the bucket does not have ACLs turned on. "   \
    "To turn them on, see larder-policies(7), 'ACLs'"

static const struct {
    const char *name;
    enum acl_permission permission;
} grant_headers[] = {{"x-amz-grant-read", ACL_READ},
                     {"x-amz-grant-write", ACL_WRITE},
                     {"x-amz-grant-read-acp", ACL_READ_ACP},
                     {"x-amz-grant-write-acp", ACL_WRITE_ACP},
                     {"x-amz-grant-full-control", ACL_FULL_CONTROL}};

static struct acl acl_in(const struct buf *text)
{
    return (struct acl){buf_text(text), text->len};
}

/* Returns the object's ACL. It is empty if the object has none, or the bucket has ACLs turned
 * off. */
static struct acl object_acl(const struct s3 *s3, const struct stored *object)
{
    struct acl acl = {};
    if (bucket_acl_use(s3_settings(s3)) != ACLS_OFF)
        acl.text = stored_headers_find(object->meta.headers, PROPERTY_ACL, &acl.len);
    return acl.text ? acl : (struct acl){};
}

static const char *owner_of(const struct s3 *s3, struct acl acl, char owner[ACL_NAME_SIZE])
{
    return acl_owner(acl, owner) ? owner : account_name(s3->signer.account);
}

/* --- Sending an ACL --- */

static void add_grant(struct s3 *s3, enum acl_permission permission, enum acl_grantee grantee,
                      const char *name)
{
    buf_addf(&s3->xml,
             "<Grant><Grantee xmlns:xsi=\"http://www.w3.org/2001/XMLSchema-instance\" "
             "xsi:type=\"%s\">",
             grantee == ACL_ACCOUNT ? "CanonicalUser" : "Group");
    if (grantee == ACL_ACCOUNT) {
        s3_xml(s3, "ID", name);
        s3_xml(s3, "DisplayName", name);
    } else {
        s3_xml(s3, "URI", grantee == ACL_GROUP_EVERYONE ? ACL_URI_EVERYONE : ACL_URI_AUTHENTICATED);
    }
    buf_addf(&s3->xml, "</Grantee><Permission>%s</Permission></Grant>",
             acl_permission_name(permission));
}

/* Like S3, this leaves out the grants that IgnorePublicAcls has made ineffective. */
static void send_acl(struct s3 *s3, struct acl acl)
{
    char buffer[ACL_NAME_SIZE];
    const char *owner = owner_of(s3, acl, buffer);
    bool groups = !public_access_has(s3_settings(s3), IGNORE_PUBLIC_ACLS);
    struct acl_grant grant;

    s3_xml_begin(s3, "AccessControlPolicy");
    buf_adds(&s3->xml, "<Owner>");
    s3_xml(s3, "ID", owner);
    s3_xml(s3, "DisplayName", owner);
    buf_adds(&s3->xml, "</Owner><AccessControlList>");

    if (!acl.len)
        add_grant(s3, ACL_FULL_CONTROL, ACL_ACCOUNT, owner);
    for (size_t at = 0; acl_next(acl, &at, &grant);)
        if (groups || grant.grantee == ACL_ACCOUNT)
            add_grant(s3, grant.permission, grant.grantee, grant.name);
    buf_adds(&s3->xml, "</AccessControlList>");
    s3_respond(s3, 200);
}

void s3_get_bucket_acl(struct s3 *s3)
{
    send_acl(s3, bucket_acl(s3_settings(s3)));
}

static void send_object_acl(struct s3 *s3, const struct stored *object)
{
    send_acl(s3, object_acl(s3, object));
}

void s3_get_object_acl(struct s3 *s3)
{
    s3_find_properties_eager(s3, send_object_acl);
}

/* --- Reading the ACL in a request --- */

static bool has_grant_header(const struct s3 *s3)
{
    bool found = false;
    for (size_t i = 0; i < countof(grant_headers); i++)
        found |= s3_nonempty_header(s3, grant_headers[i].name) != NULL;
    return found;
}

static bool has_acl_header(const struct s3 *s3)
{
    return s3_nonempty_header(s3, "x-amz-acl") || has_grant_header(s3);
}

/*
 * Returns false, and sets `error`, if the ACL names an account that is not an access key of this
 * store. The owner is not checked.
 */
static bool grantees_exist(const struct s3 *s3, struct acl acl, const char *owner,
                           struct setting_error *error)
{
    struct credentials *credentials = s3->worker->master->credentials;
    struct acl_grant grant;
    struct account *account;
    if (account_is_restore_key(s3->signer.account))
        return true; /* The access keys are imported after the buckets. */

    for (size_t at = 0; acl_next(acl, &at, &grant);) {
        if (grant.grantee != ACL_ACCOUNT || !strcmp(grant.name, owner))
            continue;
        bool is_access_key = credentials && strcmp(grant.name, ANONYMOUS) != 0 &&
                             credentials_find(credentials, grant.name, &account);
        if (!is_access_key)
            return setting_refuse(error, "InvalidArgument",
                                  "the ID of a grantee must be an access key of this store");
        account_release(account);
    }
    return true;
}

/* Builds the ACL in the request's headers, or in `document` if that is not NULL. `previous` is the
 * ACL that it replaces. */
static bool parse_acl(const struct s3 *s3, const struct xml *document, struct acl previous,
                      struct buf *out, struct setting_error *error)
{
    char buffers[2][ACL_NAME_SIZE];
    const char *owner = owner_of(s3, previous, buffers[0]);
    const char *canned = s3_nonempty_header(s3, "x-amz-acl");
    int forms = (canned != NULL) + has_grant_header(s3) + (document != NULL);
    bool valid = true;

    if (forms != 1)
        return setting_refuse(error, "InvalidRequest",
                              "send exactly one of these: x-amz-acl, x-amz-grant- headers, or an "
                              "<AccessControlPolicy>");

    acl_begin(out, owner);
    if (canned) {
        bool has_owner = acl_owner(bucket_acl(s3_settings(s3)), buffers[1]);
        return acl_add_canned(out, canned, owner, has_owner ? buffers[1] : owner, error);
    }

    if (document)
        valid = acl_add_document(out, document, owner, error);
    for (size_t i = 0; valid && i < countof(grant_headers); i++)
        if (s3_nonempty_header(s3, grant_headers[i].name))
            valid = acl_add_header(out, grant_headers[i].permission,
                                   s3_nonempty_header(s3, grant_headers[i].name), error);

    if (!valid)
        return false;
    if (!acl_is_valid(acl_in(out)))
        return setting_refuse(error, "InvalidArgument", "an ACL can have at most 100 grants");
    return grantees_exist(s3, acl_in(out), owner, error);
}

/* Works like parse_acl(), and also applies the bucket's settings. Returns false if it has refused
 * the request. */
static bool read_acl(struct s3 *s3, const struct xml *document, struct acl previous,
                     struct buf *out)
{
    const struct bucket_settings *settings = s3_settings(s3);
    struct setting_error error;

    if (!parse_acl(s3, document, previous, out, &error))
        s3_refuse_setting(s3, &error);
    else if (public_access_has(settings, BLOCK_PUBLIC_ACLS) && acl_is_public(acl_in(out)))
        s3_refuse(s3, S3_AccessDenied, BLOCKED_ACL);
    else
        return true;
    return false;
}

/* Returns true if the owner's FULL_CONTROL is the only grant. Such an ACL need not be stored. */
static bool is_default(struct acl acl)
{
    struct acl_grant grant;
    size_t at = 0;
    return acl_is_private(acl) && acl_next(acl, &at, &grant) &&
           grant.permission == ACL_FULL_CONTROL && at == acl.len;
}

/* Returns true if the ACL would publish an object, although no admin has asked for that or has
 * turned ACLs on. The sender's policies do not count, because many of them simply allow s3:*. A
 * restore gets here only in a closed bucket, whose ACLs it could turn on anyway. */
static bool publishes_unasked(const struct s3 *s3, struct acl acl)
{
    return acl_is_public(acl) && bucket_acl_use(s3_settings(s3)) == ACLS_UNDECIDED &&
           !s3_may(s3, RIGHT_ADMIN, &s3->key) && !account_is_restore_key(s3->signer.account);
}

static void warn_of_private_upload(const struct s3 *s3)
{
    static atomic_flag warned = ATOMIC_FLAG_INIT;
    if (!atomic_flag_test_and_set(&warned))
        log_event(LOG_WARN, "s3",
                  "request=%s account=%s warning=\"The ACL of an upload was ignored, and the "
                  "object stays private: " NEEDS_POLICY_ACTION ". This is logged only once.\"",
                  http_request_id(s3->req), account_name(s3->signer.account));
}

/* MinIO ignores the ACL of an upload, and many of its applications always send one. The upload of
 * an account from MinIO therefore succeeds even if the account may not share the object. */
bool s3_collect_acl(struct s3 *s3, struct buf *lines)
{
    if (!has_acl_header(s3))
        return true;

    const struct bucket_settings *settings = s3_settings(s3);
    enum acl_use use = bucket_acl_use(settings);
    /* While the bucket has not chosen whether it uses ACLs, an upload's x-amz-acl has no effect. */
    bool ignored = use == ACLS_UNDECIDED && !has_grant_header(s3);
    SCOPED_BUF acl = {};

    /* An ignored ACL is still read if the bucket must refuse a public one. */
    if (ignored && !public_access_has(settings, BLOCK_PUBLIC_ACLS))
        return true;
    if (!read_acl(s3, NULL, (struct acl){}, &acl))
        return false;

    /*
     * An account whose policies in MinIO's dialect do not let it share the object gets a private
     * object instead of a refusal.
     */
    if (!ignored && use != ACLS_OFF && !s3_may_share(s3, ACTION_PutObjectAcl, NULL)) {
        ignored = true;
        if (!acl_is_private(acl_in(&acl)))
            warn_of_private_upload(s3);
    }
    if (ignored || is_default(acl_in(&acl)))
        return true;

    if (use == ACLS_OFF)
        s3_refuse(s3, S3_AccessControlListNotSupported, NULL);
    else if (!s3_allows_with_upload(s3, ACTION_PutObjectAcl))
        s3_deny_extra(s3, ACTION_PutObjectAcl,
                      "an upload with this ACL needs the permission s3:PutObjectAcl");
    else if (publishes_unasked(s3, acl_in(&acl)))
        s3_fail(s3, ST_DENIED, NEEDS_ACLS_ON);
    else
        return s3_check(s3, stored_headers_add(lines, PROPERTY_ACL, acl.data), NULL);
    return false;
}

static void warn_of_ignored_acl(const struct s3 *s3)
{
    static atomic_flag warned = ATOMIC_FLAG_INIT;
    const char *canned = s3_nonempty_header(s3, "x-amz-acl");
    if (canned && strcasecmp(canned, "private") != 0 && !atomic_flag_test_and_set(&warned))
        log_event(LOG_WARN, "s3",
                  "request=%s account=%s warning=\"The x-amz-acl of a CreateBucket was ignored, "
                  "because the access key lacks the admin permission. To share the bucket, call "
                  "PutBucketAcl as an admin. This is logged only once.\"",
                  http_request_id(s3->req), account_name(s3->signer.account));
}

/* Any account that can create a bucket may send x-amz-acl and BucketOwnerEnforced, because clients
 * do so unasked. The ACL takes effect only if the account may also change the bucket's settings.
 * BucketOwnerEnforced always does, because it can only restrict access. */
bool s3_collect_bucket_access(struct s3 *s3, struct settings_change *change, struct buf *acl)
{
    const char *ownership = s3_nonempty_header(s3, "x-amz-object-ownership");
    const char *document = ownership ? ownership_document(ownership) : NULL;
    if (ownership && !document) {
        s3_refuse(s3, S3_InvalidArgument,
                  "x-amz-object-ownership must be BucketOwnerEnforced, BucketOwnerPreferred or "
                  "ObjectWriter");
        return false;
    }
    change->text[SETTING_OWNERSHIP] = document;

    bool by_policy = account_has_policies(s3->signer.account) &&
                     s3_may_share(s3, ACTION_PutBucketAcl, NULL) &&
                     s3_allows(s3, ACTION_PutBucketAcl, s3->key.bytes, s3->key.len) &&
                     s3_allows(s3, ACTION_PutBucketOwnershipControls, s3->key.bytes, s3->key.len);
    if (!by_policy && !s3_may(s3, RIGHT_ADMIN, &s3->key)) {
        bool needs_admin =
            has_grant_header(s3) || (ownership && strcmp(ownership, "BucketOwnerEnforced") != 0);
        if (needs_admin)
            return s3_check(s3, ST_DENIED,
                            "creating a bucket with grants, or with ACLs turned on, needs the "
                            "admin permission");
        warn_of_ignored_acl(s3);
        return true;
    }

    const char *canned = s3_nonempty_header(s3, "x-amz-acl");
    /* Earlier releases accepted any value, so an unknown one leaves the bucket private. */
    if (!has_grant_header(s3) && !(canned && acl_is_canned(canned)))
        return true;

    if (!read_acl(s3, NULL, (struct acl){}, acl))
        return false;
    if (!is_default(acl_in(acl)))
        change->text[SETTING_ACL] = acl->data;
    return true;
}

/* --- PutBucketAcl and PutObjectAcl --- */

/*
 * Refuses a private ACL, and returns false, if the credentials file would keep the object or the
 * bucket public anyway.
 */
static bool check_effect(struct s3 *s3, struct acl acl)
{
    if (!acl_is_private(acl) || !s3_credentials_make_public(s3))
        return true;
    s3_refuse(s3, S3_NotImplemented,
              "A private ACL would have no effect, because anonymous clients would keep their "
              "access. Change the 'anonymous' line in the master's --credentials file");
    return false;
}

/*
 * Stores a bucket's ACL. An account that may write to the bucket but not change its settings may
 * still confirm that a bucket without an ACL is private, as some clients do.
 */
static void change_bucket_acl(struct s3 *s3, const struct xml *document)
{
    struct acl previous = bucket_acl(s3_settings(s3));
    SCOPED_BUF acl = {};
    if (!read_acl(s3, document, previous, &acl) || !check_effect(s3, acl_in(&acl)))
        return;

    bool is_private = acl_is_private(acl_in(&acl));
    if (!is_private && !s3_may_share(s3, ACTION_PutBucketAcl, NULL))
        s3_fail(s3, ST_DENIED, NEEDS_POLICY_ACTION);
    else if (s3_allows(s3, ACTION_PutBucketAcl, s3->key.bytes, s3->key.len))
        s3_change_settings(s3, &(struct settings_change){.text[SETTING_ACL] = acl.data}, 200);
    else if (!previous.len && is_private)
        s3_respond(s3, 200);
    else
        s3_fail(s3, ST_DENIED, NULL);
}

/*
 * Returns true if the sender may write the object but not read it, or if its policy keeps it from
 * reading. Such an account must not be able to make the object readable.
 */
static bool is_write_only(const struct s3 *s3, const struct stored *object)
{
    if ((account_policy_text(s3->signer.account) || account_has_policies(s3->signer.account)) &&
        !s3_allows_object(s3, ACTION_GetObject, object))
        return true;

    enum right reading = s3_version(s3).kind ? RIGHT_READ : RIGHT_DOWNLOAD;
    return s3_may(s3, RIGHT_WRITE, &s3->key) && !s3_may(s3, reading, &s3->key);
}

static const char *why_not_shared(const struct s3 *s3)
{
    return account_policy_text(s3->signer.account)
               ? "an access key that may not read an object cannot share it. Both the policy of "
                 "this temporary access key and its parent must allow reading it"
               : "an access key that may not read an object cannot share it";
}

/* Returns the ACL whose owner the object's new ACL keeps. A restore brings back the owner that its
 * document names, and that ACL is built in `scratch`. */
static struct acl acl_with_owner(const struct s3 *s3, const struct stored *object,
                                 const struct xml *document, struct buf *scratch)
{
    const char *owner = document ? xml_text(xml_child(document, "Owner"), "ID") : NULL;
    if (!owner || !*owner || !account_is_restore_key(s3->signer.account))
        return object_acl(s3, object);

    acl_begin(scratch, owner);
    return acl_in(scratch);
}

static void change_object_acl(struct s3 *s3, const struct stored *object)
{
    const struct buf *body = &s3->document;
    SCOPED_XML *document = NULL;
    SCOPED_BUF acl = {}, scratch = {};

    if (body->len && xml_parse(&document, body->data, body->len)) {
        s3_refuse(s3, S3_MalformedACLError, NULL);
        return;
    }

    struct acl previous = acl_with_owner(s3, object, document, &scratch);
    if (!read_acl(s3, document, previous, &acl) || !check_effect(s3, acl_in(&acl)))
        return;

    bool shares = !acl_is_private(acl_in(&acl));
    if (shares && is_write_only(s3, object))
        s3_fail(s3, ST_DENIED, why_not_shared(s3));
    else if (shares && !s3_may_share(s3, ACTION_PutObjectAcl, object))
        s3_fail(s3, ST_DENIED, NEEDS_POLICY_ACTION);
    else if (publishes_unasked(s3, acl_in(&acl)))
        s3_fail(s3, ST_DENIED, NEEDS_ACLS_ON);
    else
        s3_change_property(s3, PROPERTY_ACL, is_default(acl_in(&acl)) ? "" : acl.data, 200);
}

/* The document is parsed again from s3->document once the object's present owner is known. */
static void find_object(struct s3 *s3, const struct xml *)
{
    s3_find_properties_eager(s3, change_object_acl);
}

static void put_acl(struct s3 *s3, void (*change)(struct s3 *s3, const struct xml *document))
{
    if (bucket_acl_use(s3_settings(s3)) == ACLS_OFF)
        s3_refuse(s3, S3_AccessControlListNotSupported, NULL);
    else if (http_request_has_body(s3->req))
        s3_read_optional_property(s3, "AccessControlPolicy", change);
    else
        change(s3, NULL);
}

void s3_put_bucket_acl(struct s3 *s3)
{
    put_acl(s3, change_bucket_acl);
}

void s3_put_object_acl(struct s3 *s3)
{
    put_acl(s3, find_object);
}
