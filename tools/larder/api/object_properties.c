/* Reads an object's tags and lock, and describes them; see object_properties.h. */
#include "tools/larder/api/object_properties.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json_writer.h"
#include "common/format/xml.h"
#include "tools/larder/api/bucket_route.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/settings.h"

static const char *text_of(const struct xml *parent, const char *name)
{
    const char *text = xml_text(parent, name);
    return text ? text : "";
}

enum fetched {
    FETCHED,       /* The property was read, or the object does not have it. */
    FETCH_NO_LOCK, /* The bucket has no object lock. */
    FETCH_FAILED
};

static enum fetched classify_error(int http, const struct xml *error)
{
    const char *code = text_of(error, "Code");
    if (!strcmp(code, "InvalidRequest"))
        return FETCH_NO_LOCK;
    bool unset =
        http == 404 || bucket_route_is_too_old(http, error) || !strcmp(code, "InvalidBucketName");
    return unset ? FETCHED : FETCH_FAILED;
}

static enum fetched fetch_one(struct client *client, const struct key *key,
                              struct version_id version, const char *name, struct xml **document,
                              struct buf *why)
{
    char query[32 + VERSION_ID_TEXT], id[VERSION_ID_TEXT];
    struct xml *root;
    (void)snprintf(query, sizeof query, "%s%s%s", name, version.kind ? "&versionId=" : "",
                   version.kind ? version_id_text(version, id) : "");
    enum status st = bucket_route_get(client, key->bytes + 1, query, &root);
    int http = st ? 0 : client_status(client);
    if (http == 200 && root) {
        *document = root;
        return FETCHED;
    }
    enum fetched result = classify_error(http, root);
    if (result == FETCH_FAILED)
        bucket_route_why(client, st, root, why);
    xml_free(root);
    return result;
}

void object_properties_fetch(struct client *client, const struct key *key,
                             struct version_id version, struct object_properties *properties)
{
    char bucket[KEY_BUCKET_MAX + 1];
    /* For the key "/BUCKET/", S3 would return the tags of the bucket. */
    if (key_is_internal(key->bytes, key->len) || !settings_bucket_of(key->bytes, bucket) ||
        key->len == strlen(bucket) + 2)
        return;
    struct buf *why = &properties->why;
    enum fetched result = fetch_one(client, key, version, "retention", &properties->retention, why);
    if (result == FETCHED)
        result = fetch_one(client, key, version, "legal-hold", &properties->legal_hold, why);
    if (result != FETCH_FAILED)
        (void)fetch_one(client, key, version, "tagging", &properties->tagging, why);
}

void object_properties_free(struct object_properties *properties)
{
    xml_free(properties->retention);
    xml_free(properties->legal_hold);
    xml_free(properties->tagging);
    buf_free(&properties->why);
}

static const struct xml *first_tag(const struct object_properties *properties)
{
    return xml_child(xml_child(properties->tagging, "TagSet"), "Tag");
}

/* Appends a tag's key or value. Bytes beyond ASCII are percent-encoded as in an object's key,
 * because they may be controls or change the direction of the text. So is `separator`. A tag cannot
 * contain '%'. */
static void add_tag_text(struct buf *out, const char *text, char separator)
{
    for (; *text; text++)
        if ((unsigned char)*text >= 0x80 || *text == separator)
            key_encode(out, text, 1);
        else
            buf_addc(out, *text);
}

void object_properties_text(const struct object_properties *properties, struct buf *out)
{
    if (properties->retention)
        buf_addf(out, "retention:  %s until %s\n", text_of(properties->retention, "Mode"),
                 text_of(properties->retention, "RetainUntilDate"));
    if (properties->legal_hold)
        buf_addf(out, "legal hold: %s\n", text_of(properties->legal_hold, "Status"));
    for (const struct xml *tag = first_tag(properties); tag; tag = tag->next) {
        buf_adds(out, "tag:        ");
        add_tag_text(out, text_of(tag, "Key"), '=');
        buf_addc(out, '=');
        add_tag_text(out, text_of(tag, "Value"), 0);
        buf_addc(out, '\n');
    }
    if (properties->why.len)
        buf_addf(out, "tags, lock: not known%s\n", buf_text(&properties->why));
}

void object_properties_json(const struct object_properties *properties, struct buf *out)
{
    const struct xml *first = first_tag(properties);
    if (properties->retention) {
        json_open_object(out, "retention");
        json_put_text(out, "mode", text_of(properties->retention, "Mode"));
        json_put_text(out, "until", text_of(properties->retention, "RetainUntilDate"));
        json_close_object(out);
    }
    if (properties->legal_hold)
        json_put_text(out, "legal_hold", text_of(properties->legal_hold, "Status"));
    if (first) {
        json_open_object(out, "tags");
        for (const struct xml *tag = first; tag; tag = tag->next)
            json_put_text(out, text_of(tag, "Key"), text_of(tag, "Value"));
        json_close_object(out);
    }
    if (properties->why.len) {
        const char *why = buf_text(&properties->why);
        json_put_text(out, "not_known", why + strspn(why, ": "));
    }
}
