/* Parses canned ACLs, x-amz-grant- headers and <AccessControlPolicy> documents. */
#include "master/buckets/acl_input.h"

#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/format/xml.h"

/* The grants that each canned ACL has in addition to the owner's FULL_CONTROL. An account as the
 * grantee stands for the bucket's owner. */
static const struct canned_acl {
    const char *name;
    enum acl_grantee grantee;
    enum acl_permission permissions[2];
} canned[] = {
    {"private", ACL_ACCOUNT, {0}},
    {"public-read", ACL_GROUP_EVERYONE, {ACL_READ}},
    {"public-read-write", ACL_GROUP_EVERYONE, {ACL_READ, ACL_WRITE}},
    {"authenticated-read", ACL_GROUP_AUTHENTICATED, {ACL_READ}},
    {"bucket-owner-read", ACL_ACCOUNT, {ACL_READ}},
    {"bucket-owner-full-control", ACL_ACCOUNT, {ACL_FULL_CONTROL}},
};

static const struct canned_acl *find_canned(const char *name)
{
    for (size_t i = 0; i < countof(canned); i++)
        if (!strcasecmp(name, canned[i].name))
            return &canned[i];
    return NULL;
}

bool acl_is_canned(const char *name)
{
    return find_canned(name) != NULL;
}

bool acl_add_canned(struct buf *out, const char *name, const char *owner, const char *bucket_owner,
                    struct setting_error *error)
{
    const struct canned_acl *acl = find_canned(name);
    if (!acl) {
        bool in_s3 = !strcasecmp(name, "aws-exec-read") || !strcasecmp(name, "log-delivery-write");
        return setting_refuse(error, in_s3 ? "NotImplemented" : "InvalidArgument",
                              "x-amz-acl must be private, public-read, public-read-write, "
                              "authenticated-read, bucket-owner-read or bucket-owner-full-control");
    }

    /* A grant to the bucket's owner is left out if that account is also the ACL's owner. */
    bool to_other = acl->grantee != ACL_ACCOUNT || strcmp(owner, bucket_owner) != 0;
    for (size_t i = 0; to_other && i < 2 && acl->permissions[i]; i++)
        acl_add(out, acl->permissions[i], acl->grantee, bucket_owner);
    acl_add(out, ACL_FULL_CONTROL, ACL_ACCOUNT, owner);
    return true;
}

/* `kind` is "id", "uri" or "emailAddress". */
static bool add_grantee(struct buf *out, enum acl_permission permission, const char *kind,
                        const char *name, struct setting_error *error)
{
    bool is_uri = !strcasecmp(kind, "uri");
    if (!strcasecmp(kind, "id") && *name && strlen(name) < ACL_NAME_SIZE)
        acl_add(out, permission, ACL_ACCOUNT, name);
    else if (is_uri && !strcmp(name, ACL_URI_EVERYONE))
        acl_add(out, permission, ACL_GROUP_EVERYONE, NULL);
    else if (is_uri && !strcmp(name, ACL_URI_AUTHENTICATED))
        acl_add(out, permission, ACL_GROUP_AUTHENTICATED, NULL);
    else
        return setting_refuse(error,
                              strcasecmp(kind, "emailAddress") ? "InvalidArgument"
                                                               : "UnresolvableGrantByEmailAddress",
                              "a grantee must be an access key as its ID, or the URI of the group "
                              "AllUsers or AuthenticatedUsers");
    return true;
}

bool acl_add_header(struct buf *out, enum acl_permission permission, const char *value,
                    struct setting_error *error)
{
    do {
        char kind[16], name[ACL_NAME_SIZE];
        int end = 0;
        /* The name may be in quotes or not. */
        int found = sscanf(value, " %15[a-zA-Z] = \"%255[^\"]\" %n", kind, name, &end);
        if (found != 2)
            found = sscanf(value, " %15[a-zA-Z] = %255[^\", ] %n", kind, name, &end);
        if (found != 2)
            end = 0;
        if (!end || (value[end] && value[end] != ','))
            return setting_refuse(error, "InvalidArgument",
                                  "an x-amz-grant- header must list grantees such as "
                                  "id=\"ACCESS-KEY\" or uri=\"GROUP\", separated by commas");

        if (!add_grantee(out, permission, kind, name, error))
            return false;
        value += end;
    } while (*value++);
    return true;
}

static bool refuse_document(struct setting_error *error)
{
    return setting_refuse(error, "MalformedACLError",
                          "the body must be an <AccessControlPolicy> with up to 100 <Grant>s, each "
                          "with one <Grantee> and one of S3's five permissions");
}

static bool add_grant(struct buf *out, const struct xml *grant, struct setting_error *error)
{
    static const struct {
        const char *element, *type;
    } kinds[] = {
        {"ID", "CanonicalUser"}, {"URI", "Group"}, {"EmailAddress", "AmazonCustomerByEmail"}};

    const struct xml *grantee = xml_child(grant, "Grantee");
    if (!xml_has_shape(grant, "Grantee/ Permission") ||
        !xml_has_shape(grantee, "ID? URI? EmailAddress? DisplayName? Type?"))
        return refuse_document(error);

    const char *text = xml_text(grant, "Permission");
    enum acl_permission permission = acl_permission_parse(text, strlen(text));
    for (size_t i = 0; permission && i < countof(kinds); i++) {
        const char *name = xml_text(grantee, kinds[i].element);
        if (!name)
            continue;

        /* A grantee without a type counts as the first kind for which it has a name. */
        bool is_of_kind = grantee->type ? !strcmp(grantee->type, kinds[i].type) : *name != 0;
        if (is_of_kind)
            return add_grantee(out, permission, kinds[i].element, name, error);
    }
    return refuse_document(error);
}

bool acl_add_document(struct buf *out, const struct xml *root, const char *owner,
                      struct setting_error *error)
{
    const struct xml *list = xml_child(root, "AccessControlList");
    const char *named = xml_text(xml_child(root, "Owner"), "ID");
    if (strcmp(root->name, "AccessControlPolicy") != 0 ||
        !xml_has_shape(root, "Owner/? AccessControlList/?") ||
        !xml_has_shape(xml_child(root, "Owner"), "ID? DisplayName?") ||
        !xml_has_shape(list, "Grant/*") || xml_count(list, "Grant") > ACL_GRANTS_MAX)
        return refuse_document(error);
    if (named && *named && strcmp(named, owner) != 0)
        return setting_refuse(error, "AccessDenied",
                              "an ACL cannot change the owner; use the <Owner> of the current ACL");

    for (const struct xml *grant = xml_child(list, "Grant"); grant; grant = xml_next(grant))
        if (!add_grant(out, grant, error))
            return false;
    return true;
}
