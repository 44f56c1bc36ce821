/* The tags of an import's record or journal: an accepted list fits, and survives a round trip. */
#include "tools/larder/import/number_tags.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct number_list list, again;
    if (!number_tags_decode(&list, (const char *)bytes, len))
        return 0;
    check(list.count && list.count <= NUMBER_LIST_MAX, "the list fits");

    char tags[NUMBER_TAGS_SIZE];
    number_tags_encode(tags, &list);
    check(number_tags_decode(&again, tags, strlen(tags)), "the encoded list is valid");
    check(!memcmp(&again, &list, sizeof list), "it has the same numbers");
    return 0;
}
