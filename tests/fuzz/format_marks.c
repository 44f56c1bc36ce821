/* The marks after the ID of an index or a disk. */
#include "common/format/format_marks.h"

#include "common/base/buf.h"
#include "common/base/text.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF input = {};
    char text[FORMAT_MARKS_TEXT];
    buf_add(&input, bytes, len);
    const char *start = buf_text(&input), *end = start;
    const char *written = format_marks_text(format_marks_read(&end, ' '), ' ', text);
    check(text_equals(start, (size_t)(end - start), written),
          "only the names of the marks are consumed");
    return 0;
}
