/* The table of all kinds of setting, and the helpers that their parsers share. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/format/xml.h"
#include "master/buckets/access_settings.h"
#include "master/buckets/bucket_tags.h"
#include "master/buckets/cors_rules.h"
#include "master/buckets/deletion_mark.h"
#include "master/buckets/encrypted_accounts.h"
#include "master/buckets/encryption.h"
#include "master/buckets/lifecycle.h"
#include "master/buckets/notification.h"
#include "master/buckets/object_lock.h"
#include "master/buckets/quota.h"
#include "master/buckets/settings.h"
#include "master/buckets/stored_key_ring.h"
#include "master/buckets/versioning.h"

static const struct {
    const char *name;
    const struct setting_kind *kind;
} kinds[SETTING_COUNT] = {
    [SETTING_VERSIONING] = {"versioning", &versioning_kind},
    [SETTING_TAGS] = {"tagging", &bucket_tags_kind},

    [SETTING_CORS] = {"cors", &cors_rules_kind},

    [SETTING_POLICY] = {"policy", &policy_kind},
    [SETTING_ACL] = {"acl", &acl_kind},
    [SETTING_OWNERSHIP] = {"ownershipControls", &ownership_kind},
    [SETTING_PUBLIC_ACCESS] = {"publicAccessBlock", &public_access_kind},

    [SETTING_OBJECT_LOCK] = {"object-lock", &object_lock_kind},

    [SETTING_LIFECYCLE] = {"lifecycle", &lifecycle_kind},
    [SETTING_QUOTA] = {"quota", &quota_kind},
    [SETTING_ENCRYPTION] = {"encryption", &encryption_kind},
    [SETTING_NOTIFICATION] = {"notification", &notification_kind},

    [SETTING_DELETING] = {"deleting", &deletion_mark_kind},
    [SETTING_ACCOUNTS] = {"accounts", &encrypted_accounts_kind},
    [SETTING_KEY_RING] = {"key-ring", &stored_key_ring_kind},
};

const char *setting_name(enum setting setting)
{
    return kinds[setting].name;
}

const struct setting_kind *setting_kind(enum setting setting)
{
    return kinds[setting].kind;
}

bool setting_refuse(struct setting_error *error, const char *code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)snprintf(error->code, sizeof error->code, "%s", code);
    (void)vsnprintf(error->why, sizeof error->why, format, args);
    va_end(args);
    return false;
}

struct xml *setting_parse_xml(const char *name, const char *text, size_t len,
                              struct setting_error *error)
{
    struct xml *root;
    enum status st = xml_parse(&root, text, len);
    if (!st && !strcmp(root->name, name))
        return root;

    xml_free(root);
    (void)setting_refuse(error, "MalformedXML", "The body is not a valid <%s> document", name);
    return NULL;
}
