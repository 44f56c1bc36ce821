/* Reads an object's tags and lock, and describes them; see object_properties.h. */
#include "tools/larder/api/object_properties.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json_writer.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/bucket_route.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/tagging_document.h"

const char *object_properties_part(const struct xml *parent, const char *name)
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
    const char *code = object_properties_part(error, "Code");
    if (!strcmp(code, "InvalidRequest"))
        return FETCH_NO_LOCK;
    bool unset = http == 404 || !strcmp(code, "InvalidBucketName");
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

/* Returns whether the key is that of an object in a bucket. The key "/BUCKET/" is not, because S3
 * would use the tags of the bucket for it. */
static bool has_properties(const struct key *key)
{
    return !key_is_internal(key->bytes, key->len) && settings_is_in_bucket(key);
}

void object_properties_fetch(struct client *client, const struct key *key,
                             struct version_id version, struct object_properties *properties)
{
    if (!has_properties(key))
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

const struct xml *object_properties_first_tag(const struct object_properties *properties)
{
    return xml_child(xml_child(properties->tagging, "TagSet"), "Tag");
}

bool object_properties_set_tags(struct client *client, const struct key *key,
                                const struct buf *tags, struct buf *why)
{
    SCOPED_BUF document = {};
    if (!has_properties(key)) {
        buf_adds(why, ": only an object in a bucket can have tags");
        return false;
    }

    (void)tagging_document_add(&document, buf_text(tags), tags->len);
    return bucket_route_change(client, "PUT", key->bytes + 1, "tagging", &document, why);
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
        buf_addf(out, "retention:  %s until %s\n",
                 object_properties_part(properties->retention, "Mode"),
                 object_properties_part(properties->retention, "RetainUntilDate"));
    if (properties->legal_hold)
        buf_addf(out, "legal hold: %s\n", object_properties_part(properties->legal_hold, "Status"));

    for (const struct xml *tag = object_properties_first_tag(properties); tag; tag = tag->next) {
        buf_adds(out, "tag:        ");
        add_tag_text(out, object_properties_part(tag, "Key"), '=');
        buf_addc(out, '=');
        add_tag_text(out, object_properties_part(tag, "Value"), 0);
        buf_addc(out, '\n');
    }

    if (properties->why.len)
        buf_addf(out, "tags, lock: not known%s\n", buf_text(&properties->why));
}

void object_properties_json(const struct object_properties *properties, struct buf *out)
{
    const struct xml *first = object_properties_first_tag(properties);
    if (properties->retention) {
        json_open_object(out, "retention");
        json_put_text(out, "mode", object_properties_part(properties->retention, "Mode"));
        json_put_text(out, "until",
                      object_properties_part(properties->retention, "RetainUntilDate"));
        json_close_object(out);
    }

    if (properties->legal_hold)
        json_put_text(out, "legal_hold", object_properties_part(properties->legal_hold, "Status"));

    if (first) {
        json_open_object(out, "tags");
        for (const struct xml *tag = first; tag; tag = tag->next)
            json_put_text(out, object_properties_part(tag, "Key"),
                          object_properties_part(tag, "Value"));
        json_close_object(out);
    }

    if (properties->why.len) {
        const char *why = buf_text(&properties->why);
        json_put_text(out, "not_known", why + strspn(why, ": "));
    }
}
