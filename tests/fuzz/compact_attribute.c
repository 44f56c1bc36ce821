/* The attribute user.larder.info: any text is either malformed or has a valid MD5 and size, and an
 * attribute that is written from those is read back with the same ones. */
#include "volume/disk/compact_attribute.h"

#include <string.h>
#include <strings.h>

#include "tests/fuzz/fuzz.h"
#include "volume/objects/attribute_fields.h"

static struct store_attributes parse(char *text)
{
    struct store_attributes attributes = {0};
    attribute_fields_parse(compact_attribute_split(text), true, &attributes);
    return attributes;
}

static void check_valid(const struct store_attributes *got, const char *input)
{
    char text[COMPACT_ATTRIBUTE_SIZE];
    check(strspn(got->md5, "0123456789abcdef") == MD5_HEX, "the MD5 has 32 lower-case digits");
    check(!strncasecmp(input, got->md5, MD5_HEX) && input[MD5_HEX] == ' ',
          "the MD5 is the first field");
    check(got->size <= INT64_MAX && got->size == strtoull(input + MD5_HEX, NULL, 10),
          "the size is the second field");
    bool written = compact_attribute_format(text, got->md5, got->size, !got->no_epoch);
    check(written == (got->size <= COMPACT_OBJECT_MAX), "only small objects get the attribute");
    if (!written)
        return;
    struct store_attributes again = parse(text);
    check(!again.malformed && !strcmp(again.md5, got->md5) && again.size == got->size &&
              again.no_epoch == got->no_epoch && again.created,
          "a written attribute is read back");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *text = strndup((const char *)bytes, len);
    if (!text)
        return 0;
    struct store_attributes got = parse(text);
    free(text);
    check(got.malformed == !(got.md5[0] && got.has_size), "it needs both the MD5 and the size");
    check(got.created <= INT64_MAX, "the time fits into a JSON number");
    if (!got.malformed && (text = strndup((const char *)bytes, len))) {
        check_valid(&got, text);
        free(text);
    }
    return 0;
}
