/* Reads a bucket's settings, and describes them as text; see settings.h. */
#include "tools/larder/api/buckets/settings.h"

#include <stdio.h>
#include <string.h>

#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/client.h"

enum { XML_DEPTH_MAX = 8 };

static const char *const names[BUCKET_SETTINGS][2] = {
    {"versioning", "Versioning"},
    {"object-lock", "Object lock"},
    {"lifecycle", "Lifecycle rules"},
    {"policy", "Policy"},
    {"acl", "ACL"},
    {"ownershipControls", "Ownership controls"},
    {"publicAccessBlock", "Public access block"},
    {"cors", "CORS rules"},
    {"notification", "Notifications"},
    {"tagging", "Tags"},
    {"quota", "Quota"},
    {"encryption", "Encryption"},
};

bool settings_bucket_of(const char *path, char bucket[KEY_BUCKET_MAX + 1])
{
    size_t len = strcspn(path + 1, "/");
    (void)snprintf(bucket, KEY_BUCKET_MAX + 1, "%.*s", (int)len, path + 1);
    return len && len <= KEY_BUCKET_MAX && path[len + 1] == '/' && *bucket != '.';
}

bool settings_is_in_bucket(const struct key *key)
{
    char bucket[KEY_BUCKET_MAX + 1];
    return settings_bucket_of(key->bytes, bucket) && key->len > strlen(bucket) + 2;
}

enum bucket_versioning settings_versioning(struct client *client, const char *path)
{
    char bucket[KEY_BUCKET_MAX + 1];
    SCOPED_XML *root = NULL;
    if (!settings_bucket_of(path, bucket))
        return BUCKET_ABSENT;

    enum status st = bucket_route_get(client, bucket, "versioning", &root);
    int http = st ? 0 : client_status(client);
    if (http == 400 || http == 404)
        return BUCKET_ABSENT;
    if (http != 200 || !root)
        return BUCKET_UNKNOWN;

    if (xml_has_text(root, "Status", "Enabled"))
        return BUCKET_VERSIONED;
    return xml_has_text(root, "Status", "Suspended") ? BUCKET_SUSPENDED : BUCKET_UNVERSIONED;
}

void settings_add_outline(struct buf *out, const struct xml *root)
{
    const struct xml *parents[XML_DEPTH_MAX];
    int depth = 0;
    for (const struct xml *at = root->first; at;) {
        buf_addf(out, "%*s%s%s%s\n", 2 * depth, "", at->name, *at->text ? ": " : "", at->text);

        if (at->first && depth < XML_DEPTH_MAX) {
            parents[depth++] = at;
            at = at->first;
            continue;
        }

        while (!at->next && depth)
            at = parents[--depth];
        at = at->next;
    }
}

/* Appends the lines of a policy, whatever their line endings are. */
static void add_lines(struct buf *out, const char *text)
{
    for (text += strspn(text, "\r\n"); *text; text += strspn(text, "\r\n")) {
        int len = (int)strcspn(text, "\r\n");
        buf_addf(out, "%.*s\n", len, text);
        text += len;
    }
}

/* S3 describes a bucket without an ACL as having one grant, which gives its owner full control. */
static bool is_default_acl(const struct xml *root)
{
    const struct xml *list = xml_child(root, "AccessControlList");
    const struct xml *grant = xml_child(list, "Grant");
    const char *owner = xml_text(xml_child(root, "Owner"), "ID");
    return owner && grant && !grant->next && xml_has_text(grant, "Permission", "FULL_CONTROL") &&
           xml_has_text(xml_child(grant, "Grantee"), "ID", owner);
}

/* Fills in one setting. It is no failure if the setting is not configured, or is `denied`. */
static bool fetch_one(struct client *client, const char *bucket, struct shown_setting *setting,
                      struct buf *why)
{
    SCOPED_XML *root = NULL;
    size_t len;
    enum status st = bucket_route_get(client, bucket, setting->name, &root);
    int http = st ? 0 : client_status(client);
    bool unset = bucket_route_is_unset(http, root);
    setting->denied = bucket_route_is_denied(http, root);

    if (unset) {
        buf_adds(&setting->text, "not configured\n");
    } else if (http == 200) {
        const char *body = client_body(client, &len);
        buf_add(&setting->document, body, len);
        if (is_default_acl(root))
            buf_adds(&setting->text, "private\n");
        else if (root)
            settings_add_outline(&setting->text, root);
        else
            add_lines(&setting->text, buf_text(&setting->document));
    } else {
        buf_adds(&setting->text, "this access key may not read it\n");
        bucket_route_why(client, st, root, why);
    }

    return http == 200 || unset || setting->denied;
}

bool settings_fetch(struct client *client, const char *bucket, struct shown_settings *settings)
{
    bool any = false;
    *settings = (struct shown_settings){};
    for (size_t i = 0; i < BUCKET_SETTINGS; i++) {
        struct shown_setting *setting = &settings->list[i];
        setting->name = names[i][0];
        setting->title = names[i][1];
        if (!fetch_one(client, bucket, setting, &settings->why))
            return false;
        any |= !setting->denied;
    }
    return any;
}

void settings_free(struct shown_settings *settings)
{
    for (size_t i = 0; i < BUCKET_SETTINGS; i++) {
        buf_free(&settings->list[i].document);
        buf_free(&settings->list[i].text);
    }
    buf_free(&settings->why);
}
