/* Whatever lines a copy's list has, each of its entries has a state, and is found by its name. */
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "tools/larder/offsite/list/list.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF text = BUF_INIT;
    struct copy_list list = {0};
    buf_add(&text, bytes, len);
    for (char *rest = text.data; rest;)
        list_parse_line(&list, strsep(&rest, "\n"));

    for (size_t i = 0; i < list.count; i++) {
        const struct list_entry *entry = &list.entries[i];
        check(entry->state != LIST_UNLISTED, "it has a state");
        check(list_find(&list, list_name(&list, entry)) == entry, "it is found");
    }
    list_free(&list);
    return 0;
}
