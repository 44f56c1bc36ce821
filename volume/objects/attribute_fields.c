/* Validates the fields of an object's attributes (attribute_fields.h). */
#include "volume/objects/attribute_fields.h"

#include <string.h>

#include "common/base/hashes/md5.h"
#include "common/base/text.h"

/* Parses a numeric attribute. Numbers above INT64_MAX are rejected, because JSON parsers would
 * refuse a whole listing that contained one. */
static bool read_decimal(const char *text, uint64_t *number)
{
    return decimal_parse(text, number) && *number <= INT64_MAX;
}

void attribute_fields_parse(struct compact_fields fields, bool compact,
                            struct store_attributes *attributes)
{
    if (strlen(fields.md5) != MD5_HEX || md5_parse(fields.md5, attributes->md5))
        attributes->md5[0] = '\0';
    attributes->has_size = read_decimal(fields.size, &attributes->size);

    bool has_bad_md5 = (compact || fields.md5[0]) && !attributes->md5[0];
    bool has_bad_size = (compact || fields.size[0]) && !attributes->has_size;
    attributes->malformed = has_bad_md5 || has_bad_size;

    if (!read_decimal(fields.created, &attributes->created))
        attributes->created = 0;
    attributes->no_epoch = fields.created[0] == '0';
}
