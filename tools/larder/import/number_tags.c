/* Writes and parses the tags that hold a list of numbers; see number_tags.h. */
#include "tools/larder/import/number_tags.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/text.h"
#include "common/format/objects/key.h"

enum { DIGITS = 2 * sizeof(uint64_t), NUMBERS_PER_TAG = TAG_VALUE_MAX / DIGITS };

static_assert(NUMBER_LIST_MAX == NUMBERS_PER_TAG * TAGS_PER_OBJECT, "a full list fills the tags");

void number_tags_encode(char tags[NUMBER_TAGS_SIZE], const struct number_list *list)
{
    char *end = tags;
    *end = '\0';
    for (size_t i = 0; i < list->count; i++) {
        if (i % NUMBERS_PER_TAG == 0)
            end += snprintf(end, DIGITS, "%s%c=", i ? "&" : "", (char)('0' + i / NUMBERS_PER_TAG));
        end += snprintf(end, DIGITS + 1, "%016" PRIx64, list->numbers[i]);
    }
}

/* Appends the numbers in a tag's value, and returns whether that is valid. */
static bool decode_value(const char *value, struct number_list *list)
{
    for (; *value; value += DIGITS) {
        unsigned char bytes[sizeof(uint64_t)];
        if (strlen(value) < DIGITS || !hex_decode(bytes, value, sizeof bytes))
            return false;
        list->numbers[list->count++] = big_endian_decode(bytes, sizeof bytes);
    }
    return true;
}

bool number_tags_decode(struct number_list *list, const char *tags, size_t len)
{
    *list = (struct number_list){};
    for (int i = 0; i < TAGS_PER_OBJECT; i++) {
        const char name[] = {(char)('0' + i), '\0'};
        char value[TAG_VALUE_MAX + 1];
        if (key_query(tags, len, name, value, sizeof value) < 0)
            break;
        if (!decode_value(value, list))
            return false;
    }
    return list->count > 0;
}
