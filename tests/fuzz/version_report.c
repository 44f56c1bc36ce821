/* A page of versions: what is accepted has valid keys, and headers that are complete lines. */
#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/key.h"
#include "common/protocol/reports/version_report.h"
#include "tests/fuzz/fuzz.h"

static void check_entry(const struct version_entry *entry)
{
    struct key key;
    SCOPED_BUF lines = {};
    check(!key_from_path(&key, entry->key, strlen(entry->key)), "the key is valid");
    check(version_entry_headers(entry, &lines), "the headers can be decoded");
    check(strlen(buf_text(&lines)) == lines.len, "the headers have no NUL");
    check(!lines.len || lines.data[lines.len - 1] == '\n', "the last line is complete");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct version_report report;
    struct wire_memory memory = {};
    if (!version_report_parse(&report, &memory, (const char *)bytes, len))
        for (size_t i = 0; i < report.count; i++)
            check_entry(&report.entries[i]);

    wire_memory_free(&memory);
    return 0;
}
