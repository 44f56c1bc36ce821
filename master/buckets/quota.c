/* Parses the quota of a bucket. */
#include "master/buckets/quota.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/text.h"
#include "common/format/xml.h"

#define SPACE " \t\r\n"

static bool read_bytes(const struct xml *root, uint64_t *bytes, struct setting_error *error)
{
    if (!xml_has_shape(root, "Bytes"))
        return setting_refuse(error, "MalformedXML", "<BucketQuota> must contain only one <Bytes>");

    const char *text = xml_text(root, "Bytes");
    text += strspn(text, SPACE);
    size_t len = strcspn(text, SPACE);
    bool has_second_word = text[len + strspn(text + len, SPACE)] != 0;
    if (decimal_parse_bytes(text, len, bytes) && !has_second_word && *bytes && *bytes <= INT64_MAX)
        return true;
    return setting_refuse(error, "InvalidArgument",
                          "<Bytes> must be a whole number from 1 to 2^63 - 1, without a unit. To "
                          "remove the quota, send a DELETE");
}

static bool parse(const char *, const char *text, size_t len, void **parsed,
                  struct setting_error *error)
{
    *parsed = xmalloc(sizeof(uint64_t));

    SCOPED_XML *root = setting_parse_xml("BucketQuota", text, len, error);
    return root && read_bytes(root, *parsed, error);
}

const struct setting_kind quota_kind = {.parse = parse, .free = free};
