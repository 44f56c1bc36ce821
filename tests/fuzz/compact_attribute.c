/* The attribute user.larder.info: any value is either malformed or has a valid MD5 and size, and an
 * attribute that is written from those is read back with the same ones. Packing loses nothing. */
#include "common/format/objects/compact_attribute.h"

#include <string.h>
#include <strings.h>

#include "tests/fuzz/fuzz.h"
#include "volume/objects/attribute_fields.h"

static struct store_attributes parse(char *text)
{
    struct store_attributes attributes = {};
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

/* Returns false if the three cannot be packed. */
static bool check_packing(const char *text, const char *type, const char *headers)
{
    char value[COMPACT_INODE_MAX];
    struct compact_content again;
    size_t len = compact_attribute_pack(value, text, type, headers);
    if (!len)
        return false;
    compact_attribute_decode(&again, value, len);
    check(again.packed && !strcmp(again.text, text) && !strcmp(again.type, type) &&
              !strcmp(again.headers, headers),
          "a packed attribute is read back");
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct compact_content content;
    char text[COMPACT_ATTRIBUTE_SIZE];
    if (len >= COMPACT_ATTRIBUTE_SIZE)
        return 0;
    compact_attribute_decode(&content, (const char *)bytes, len);
    memcpy(text, content.text, strlen(content.text) + 1);
    struct store_attributes got = parse(text);
    check(got.malformed == !(got.md5[0] && got.has_size), "it needs both the MD5 and the size");
    check(got.created <= INT64_MAX, "the time fits into a JSON number");
    if (!got.malformed)
        check_valid(&got, content.text);
    if (!content.packed) /* The input also serves as an object's stored headers. */
        (void)check_packing(MD5_OF_EMPTY " 0 17", "text/plain", content.text);
    else if (got.malformed)
        check(!content.type[0] && !content.headers[0], "an invalid value has no headers");
    else
        check(check_packing(content.text, content.type, content.headers), "it can be packed again");
    return 0;
}
