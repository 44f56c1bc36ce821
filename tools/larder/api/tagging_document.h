/* Writes the <Tagging> document with which an S3 request sets an object's tags. */
#pragma once

#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/tags.h"
#include "common/format/xml.h"

/* Appends the document for a stored tag set. If the set is malformed, this writes only the tags
 * before the flaw, and returns false. */
static inline bool tagging_document_add(struct buf *out, const char *tags, size_t len)
{
    struct tag tag;
    size_t at = 0;
    buf_adds(out, "<Tagging><TagSet>");
    while (tags_next(tags, len, &at, &tag)) {
        buf_adds(out, "<Tag><Key>");
        xml_add_text(out, tag.key, strlen(tag.key));
        buf_adds(out, "</Key><Value>");
        xml_add_text(out, tag.value, strlen(tag.value));
        buf_adds(out, "</Value></Tag>");
    }
    buf_adds(out, "</TagSet></Tagging>");
    return at >= len;
}
