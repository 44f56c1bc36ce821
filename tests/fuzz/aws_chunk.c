/* aws-chunked bodies: each value fits into the parser's line buffer, and an error is final. */
#include "common/access/aws_chunk.h"

#include <string.h>

#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct aws_chunk chunk = {};
    bool broken = false;
    for (size_t i = 0; i < len; i++) {
        if (chunk.left) {
            chunk.left--;
            continue;
        }
        enum aws_chunk_event event = aws_chunk_next(&chunk, (char)bytes[i]);
        check(!broken || event == AWS_CHUNK_BAD, "broken stays broken");
        broken = event == AWS_CHUNK_BAD;
        if (event == AWS_CHUNK_END || event == AWS_CHUNK_TRAILER)
            check(strlen(chunk.value) < sizeof chunk.line, "a value is within the line");
        check(!aws_chunk_complete(&chunk) || (!broken && !chunk.left), "complete is whole");
    }
    return 0;
}
