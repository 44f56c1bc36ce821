/* Whatever a mirror's list has, each entry has a state and a name, and no line exceeds the limit.
 */
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "tools/larder/offsite/mirror/old_list.h"

static void parse_line(void *list, const char *line)
{
    struct old_entry entry;
    const char *name = old_list_parse_line(list, line, &entry);
    check(strlen(line) <= OLD_LINE_MAX, "the line is limited");
    if (!name)
        return;

    SCOPED_BUF key = {};
    old_name_decode(&key, name);
    check(entry.state != OLD_UNLISTED, "it has a state");
    check(!*entry.md5 || strlen(entry.md5) == MD5_HEX, "its MD5 is complete");
    check(key.len && key.len == strlen(key.data), "its key is not empty, and has no NUL");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct old_list list = {};
    struct old_lines lines = {.each = parse_line, .arg = &list};
    (void)old_lines_add(&lines, (const char *)bytes, len);
    md5_free(list.digest);
    return 0;
}
