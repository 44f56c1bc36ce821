/* Another store's listing: every entry of an accepted page is read, and fits into a request. */
#include "common/format/xml.h"
#include "tests/fuzz/fuzz.h"
#include "tools/larder/import/page.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct import_page page;
    struct import_page_entry entry;
    size_t count = 0;
    bool is_valid = import_page_parse(&page, (const char *)bytes, len);
    for (; import_page_next(&page, &entry); count++) {
        check(strlen(entry.key) <= KEY_MAX && (*entry.key || !entry.is_storable), "a valid key");
        check(!strpbrk(entry.etag, "\"\r\n"), "the ETag fits into a header");
    }
    size_t entries = page.has_versions
                         ? xml_count(page.root, "Version") + xml_count(page.root, "DeleteMarker")
                         : xml_count(page.root, "Contents");
    check(count == (is_valid ? entries : 0), "no entry is skipped");
    import_page_free(&page);
    return 0;
}
