/* Implements GetObjectTagging, PutObjectTagging, DeleteObjectTagging and x-amz-tagging. */
#include <string.h>
#include <strings.h>

#include "common/format/objects/import_stamp.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"
#include "master/objects/stored.h"
#include "master/s3/allows.h"
#include "master/s3/objects/properties.h"
#include "master/s3/objects/versions.h"
#include "master/s3/s3.h"

static void send_tags(struct s3 *s3, const struct stored *object)
{
    size_t len = 0;
    const char *tags = stored_headers_find(object->meta.headers, PROPERTY_TAGS, &len);
    struct tag tag;

    s3_version_header(s3, stored_version(object));
    s3_xml_begin(s3, "Tagging");
    buf_adds(&s3->xml, "<TagSet>");
    for (size_t at = 0; tags && tags_next(tags, len, &at, &tag);) {
        buf_adds(&s3->xml, "<Tag>");
        s3_xml(s3, "Key", tag.key);
        s3_xml(s3, "Value", tag.value);
        buf_adds(&s3->xml, "</Tag>");
    }
    buf_adds(&s3->xml, "</TagSet>");
    s3_respond(s3, 200);
}

void s3_get_object_tagging(struct s3 *s3)
{
    s3_find_properties_eager(s3, send_tags);
}

static void tagging_parsed(struct s3 *s3, const struct xml *root)
{
    const struct xml *set = xml_child(root, "TagSet");
    SCOPED_BUF tags = {};
    const char *why = NULL;
    bool well_formed = xml_has_shape(root, "TagSet/") && xml_has_shape(set, "Tag/*");
    for (const struct xml *tag = xml_child(set, "Tag"); tag && well_formed && !why;
         tag = xml_next(tag)) {
        well_formed = xml_has_shape(tag, "Key Value");
        if (well_formed)
            why = tags_add(&tags, xml_text(tag, "Key"), xml_text(tag, "Value"), TAGS_PER_OBJECT);
    }

    if (!well_formed)
        s3_refuse(s3, S3_MalformedXML,
                  "the body must have a TagSet, in which each Tag has a Key and a Value");
    else if (why)
        s3_refuse(s3, S3_InvalidTag, why);
    else if (s3_check_new_tags(s3, buf_text(&tags)))
        s3_change_property(s3, PROPERTY_TAGS, buf_text(&tags), 200);
}

void s3_put_object_tagging(struct s3 *s3)
{
    s3_read_property(s3, "Tagging", tagging_parsed);
}

void s3_delete_object_tagging(struct s3 *s3)
{
    s3_change_property(s3, PROPERTY_TAGS, "", 204);
}

bool s3_collect_tags(struct s3 *s3, const struct stored *original, struct buf *tags)
{
    const char *directive = original ? s3_header(s3, "x-amz-tagging-directive") : "REPLACE";
    const char *why = NULL;

    if (!directive || !*directive || !strcasecmp(directive, "COPY")) {
        if (!s3_check_inherited_tags(s3, original))
            return false;
        size_t len;
        const char *text = stored_headers_find(original->meta.headers, PROPERTY_TAGS, &len);
        if (text)
            buf_add(tags, text, len);
    } else if (strcasecmp(directive, "REPLACE") != 0) {
        s3_refuse(s3, S3_InvalidArgument, "x-amz-tagging-directive must be COPY or REPLACE");
        return false;
    } else {
        /* An import marks the tags as lost if it must send them in a second request. */
        const char *text = s3_header(s3, "x-amz-tagging");
        if (text && !strcmp(text, TAGS_LOST) && s3_nonempty_header(s3, IMPORT_HEADER))
            buf_adds(tags, TAGS_LOST);
        else if (text)
            why = tags_add_header(tags, text);
    }

    if (why) {
        s3_refuse(s3, S3_InvalidTag, why);
        return false;
    }
    return true;
}
