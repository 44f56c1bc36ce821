/* The text of a search on the first line, and a name after it. */
#include "common/format/objects/name_filter.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char text[KEY_CAPACITY + 1] = "";
    struct name_filter filter;
    memcpy(text, bytes, len < KEY_CAPACITY ? len : KEY_CAPACITY);
    char *name = strchrnul(text, '\n');
    if (*name)
        *name++ = 0;

    name_filter_init(&filter, text);
    bool is_found = name_filter_matches(&filter, name);
    bool is_globbed = name_filter_matches_glob(&filter, name);
    check(name_filter_matches(&filter, text), "a name contains itself");

    struct name_hint hint;
    name_hint_init(&hint, text);
    bool is_admitted = name_hint_admit(&hint, name);
    check(is_admitted || !(is_found || is_globbed), "a hint keeps every match");

    for (char *at = name; *at; at++)
        if (*at == 'a')
            *at = 'A';
    check(name_filter_matches(&filter, name) == is_found, "letter case does not matter");
    check(name_filter_matches_glob(&filter, name) == is_globbed, "nor does it in a glob");
    return 0;
}
