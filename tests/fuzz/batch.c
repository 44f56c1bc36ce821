/* Checks the batch parser: frames lie inside the input, writing them again gives the same bytes,
 * and a frame that is cut short counts as incomplete and never as malformed. */
#include <string.h>

#include "common/base/buf.h"
#include "common/http/client/http_response.h"
#include "common/http/http_batch_format.h"
#include "tests/fuzz/fuzz.h"

static void check_header(void *response, const char *name, const char *)
{
    check(*name && http_response_header(response, name), "every header can be looked up");
}

static void check_response(struct http_batch_frame frame)
{
    struct http_response response = {};
    const char *start = frame.data, *end = start + frame.len;
    if (http_batch_read_response(&frame, &response)) {
        check(response.status >= 200 && response.status <= 999, "the status is final");
        check(frame.data > start && frame.data + frame.len == end, "the body ends the frame");
        http_response_each_header(&response, check_header, &response);
    }
    http_response_free(&response);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    const char *input = (const char *)bytes;
    struct http_batch_frame frame, frames[HTTP_BATCH_REQUESTS_MAX];
    struct buf copy = {};
    size_t offset = 0, count = 0;
    bool consecutive = true;
    while (http_batch_read_frame(input, len, &offset, &frame) == HTTP_BATCH_FRAME) {
        check(frame.number < HTTP_BATCH_REQUESTS_MAX && frame.len <= HTTP_BATCH_FRAME_MAX,
              "the frame is within the limits");
        check(offset <= len && frame.data + frame.len == input + offset, "it is in the input");
        size_t start = copy.len, cut = start + len % (offset - start);
        check(http_batch_read_frame(input, cut, &start, frames) == HTTP_BATCH_INCOMPLETE &&
                  start == copy.len,
              "the beginning of a frame is incomplete");
        http_batch_begin_frame(&copy, frame.number, frame.len);
        buf_add(&copy, frame.data, frame.len);
        consecutive &= frame.number == count++;
        check_response(frame);
    }
    check(copy.len == offset && (!offset || memcmp(copy.data, input, offset) == 0),
          "a frame has only one spelling");
    check(http_batch_split(input, len, frames) == (consecutive && offset == len ? count : 0),
          "a request is accepted only if all of it is consecutive frames");
    buf_free(&copy);
    return 0;
}
