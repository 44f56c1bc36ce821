/* Parses the settings that control access to a bucket, and checks the rules between them. */
#include "master/buckets/access_settings.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/alloc.h"
#include "common/format/xml.h"
#include "master/buckets/policy.h"

/* Returns true if the setting has been added or replaced. A removal does not count. */
static bool has_changed(const struct bucket_settings *before, const struct bucket_settings *after,
                        enum setting setting)
{
    const char *old = before->text[setting], *now = after->text[setting];
    return now && (!old || strcmp(old, now) != 0);
}

static void *copy_of(const void *value, size_t size)
{
    return memcpy(xmalloc(size), value, size);
}

/* --- The policy --- */

static bool parse_policy(const char *bucket, const char *text, size_t len, void **parsed,
                         struct setting_error *error)
{
    char why[POLICY_WHY];
    *parsed = policy_parse(bucket, text, len, why);
    if (!*parsed)
        return setting_refuse(error, "MalformedPolicy", "%s", why);
    return true;
}

static void free_policy(void *parsed)
{
    policy_free(parsed);
}

bool public_access_blocks_policy(const struct bucket_settings *settings)
{
    return public_access_has(settings, BLOCK_PUBLIC_POLICY) &&
           policy_is_public(settings->parsed[SETTING_POLICY]);
}

static bool check_policy(const struct bucket_settings *before, const struct bucket_settings *after,
                         struct setting_error *error)
{
    if (has_changed(before, after, SETTING_POLICY) && public_access_blocks_policy(after))
        return setting_refuse(error, "AccessDenied", BLOCKED_POLICY);
    return true;
}

const struct setting_kind policy_kind = {parse_policy, free_policy, check_policy};

/* --- The ACL, which is evaluated in its text form --- */

static struct acl stored_acl(const struct bucket_settings *settings)
{
    const char *text = settings->text[SETTING_ACL];
    return (struct acl){text, text ? strlen(text) : 0};
}

struct acl bucket_acl(const struct bucket_settings *settings)
{
    return bucket_acl_use(settings) == ACLS_OFF ? (struct acl){} : stored_acl(settings);
}

static bool parse_acl(const char *, const char *text, size_t len, void **,
                      struct setting_error *error)
{
    if (!acl_is_valid((struct acl){text, len}))
        return setting_refuse(error, "MalformedACLError", "the ACL is not valid");
    return true;
}

static bool check_acl(const struct bucket_settings *before, const struct bucket_settings *after,
                      struct setting_error *error)
{
    if (bucket_acl_use(after) == ACLS_OFF && !acl_is_private(stored_acl(after)))
        return setting_refuse(error, "InvalidBucketAclWithObjectOwnership",
                              "a bucket with BucketOwnerEnforced cannot have an ACL that grants "
                              "access to others; make its ACL private");
    if (has_changed(before, after, SETTING_ACL) && public_access_has(after, BLOCK_PUBLIC_ACLS) &&
        acl_is_public(stored_acl(after)))
        return setting_refuse(error, "AccessDenied", BLOCKED_ACL);
    return true;
}

const struct setting_kind acl_kind = {parse_acl, free, check_acl};

/* --- Ownership controls --- */

#define NAME_AND_DOCUMENT(name)                                                                    \
    name, "<OwnershipControls><Rule>"                                                              \
          "<ObjectOwnership>" name "</ObjectOwnership></Rule></OwnershipControls>"

static const struct ownership {
    const char *name, *document;
    enum acl_use use;
} ownerships[] = {{NAME_AND_DOCUMENT("BucketOwnerEnforced"), ACLS_OFF},
                  {NAME_AND_DOCUMENT("BucketOwnerPreferred"), ACLS_ON},
                  {NAME_AND_DOCUMENT("ObjectWriter"), ACLS_ON}};

static const struct ownership *find_ownership(const char *name)
{
    for (size_t i = 0; i < countof(ownerships); i++)
        if (!strcmp(name, ownerships[i].name))
            return &ownerships[i];
    return NULL;
}

const char *ownership_document(const char *ownership)
{
    const struct ownership *found = find_ownership(ownership);
    return found ? found->document : NULL;
}

enum acl_use bucket_acl_use(const struct bucket_settings *settings)
{
    const enum acl_use *use = settings->parsed[SETTING_OWNERSHIP];
    if (use)
        return *use;
    return acl_is_private(stored_acl(settings)) ? ACLS_UNDECIDED : ACLS_ON;
}

static bool parse_ownership(const char *, const char *text, size_t len, void **parsed,
                            struct setting_error *error)
{
    SCOPED_XML *root = NULL;
    const struct ownership *found = NULL;
    enum status st = xml_parse(&root, text, len);
    if (!st && !strcmp(root->name, "OwnershipControls") && xml_has_shape(root, "Rule/") &&
        xml_has_shape(root->first, "ObjectOwnership"))
        found = find_ownership(root->first->first->text);
    if (!found)
        return setting_refuse(error, "MalformedXML",
                              "the body must be <OwnershipControls> with one <Rule>, whose "
                              "<ObjectOwnership> is BucketOwnerEnforced, BucketOwnerPreferred or "
                              "ObjectWriter");

    *parsed = copy_of(&found->use, sizeof found->use);
    return true;
}

const struct setting_kind ownership_kind = {parse_ownership, free, NULL};

/* --- The public access block --- */

const char *const public_access_names[PUBLIC_ACCESS_SWITCHES] = {
    "BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"};

bool public_access_has(const struct bucket_settings *settings, enum public_access which)
{
    const bool *switches = settings->parsed[SETTING_PUBLIC_ACCESS];
    return switches && switches[which];
}

static bool parse_public_access(const char *, const char *text, size_t len, void **parsed,
                                struct setting_error *error)
{
    bool switches[PUBLIC_ACCESS_SWITCHES] = {};
    SCOPED_XML *root = NULL;
    enum status st = xml_parse(&root, text, len);
    bool valid = !st && !strcmp(root->name, "PublicAccessBlockConfiguration") &&
                 xml_has_shape(root, "BlockPublicAcls? IgnorePublicAcls? BlockPublicPolicy? "
                                     "RestrictPublicBuckets?");

    for (size_t i = 0; valid && i < PUBLIC_ACCESS_SWITCHES; i++) {
        const char *value = xml_text(root, public_access_names[i]);
        switches[i] = value && !strcasecmp(value, "true");
        valid = !value || switches[i] || !strcasecmp(value, "false");
    }

    if (!valid)
        return setting_refuse(error, "MalformedXML",
                              "the body must be a <PublicAccessBlockConfiguration> in which each "
                              "of S3's four switches is true, false or absent");

    *parsed = copy_of(switches, sizeof switches);
    return true;
}

const struct setting_kind public_access_kind = {parse_public_access, free, NULL};
