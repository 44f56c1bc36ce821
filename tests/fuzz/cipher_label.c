/* The label of an encrypted object, after a line with the object's stored size. */
#include "common/encryption/cipher_label.h"

#include "common/base/text.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    struct cipher_label label;
    struct segment_cursor first;
    uint64_t stored;
    buf_add(&input, bytes, len);
    const char *text = buf_text(&input);
    if (!decimal_next(&text, &stored) || stored > INT64_MAX || !*text ||
        !cipher_label_parse(&label, text + 1) || !cipher_label_segments(&label, stored, &first))
        return 0;
    uint64_t size = first.segment.size;
    unsigned part = first.segment.part;
    check(!part == (label.kind == CIPHER_SINGLE), "only a single PUT has the part number 0");
    for (struct segment_cursor each = first; segments_next(&each); part = each.segment.part) {
        check(each.segment.part > part && each.segment.part <= 10000, "the part numbers rise");
        size += each.segment.size;
    }
    const struct frame_span span = segments_span(first, stored, size / 2, size - size / 2);
    check(span.offset < span.end && span.end <= stored, "a span is within the stored object");
    return 0;
}
