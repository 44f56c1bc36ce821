/* Validates the tags of a bucket. */
#include "master/buckets/bucket_tags.h"

#include "common/base/buf.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"

enum { TAGS_PER_BUCKET = 50 };

static bool check_tags(const struct xml *root, struct setting_error *error)
{
    const struct xml *set = xml_child(root, "TagSet");
    SCOPED_BUF tags = {};
    const char *refusal = NULL;
    bool valid = xml_has_shape(root, "TagSet/") && xml_has_shape(set, "Tag/*");
    if (valid && xml_count(set, "Tag") > TAGS_PER_BUCKET)
        return setting_refuse(error, "InvalidTag", "A bucket can have at most %d tags",
                              TAGS_PER_BUCKET);

    for (const struct xml *tag = xml_child(set, "Tag"); tag && valid && !refusal; tag = tag->next) {
        valid = xml_has_shape(tag, "Key Value");
        if (valid)
            refusal =
                tags_add(&tags, xml_text(tag, "Key"), xml_text(tag, "Value"), TAGS_PER_BUCKET);
    }

    if (!valid)
        return setting_refuse(error, "MalformedXML",
                              "<Tagging> must contain one <TagSet>, in which each <Tag> has one "
                              "<Key> and one <Value>");
    if (refusal)
        return setting_refuse(error, "InvalidTag", "%s", refusal);
    return true;
}

static bool parse(const char *, const char *text, size_t len, void **, struct setting_error *error)
{
    SCOPED_XML *root = setting_parse_xml("Tagging", text, len, error);
    return root && check_tags(root, error);
}

const struct setting_kind bucket_tags_kind = {.parse = parse};
