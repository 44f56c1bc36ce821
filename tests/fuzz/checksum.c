/* A stored checksum that can be read can be written again, and is then read as the same. */
#include <string.h>

#include "common/access/stored_checksum.h"
#include "common/base/buf.h"
#include "common/format/objects/stored_headers.h"
#include "common/http/http_head.h"
#include "tests/fuzz/fuzz.h"

static void read_as_headers(char *lines)
{
    struct http_head head = {.header_count = 0};
    struct checksum_request request;
    const char *why;
    for (const char *name, *value;
         head.header_count < 8 && stored_headers_next(&lines, &name, &value);)
        head.headers[head.header_count++] = (struct http_header){name, value};
    bool refused = checksum_read_request(&request, &head, &why) != ST_OK;
    check(refused == (why != NULL), "a refusal has a reason");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf lines = {}, again = {};
    struct checksum_value part;
    buf_adds(&lines, STORED_CHECKSUM ": CRC32 ");
    buf_add(&lines, bytes, len);
    struct stored_checksum kept = stored_checksum_of(lines.data);
    while (stored_checksum_next_part(&kept, &part))
        check(part.algorithm == kept.value.algorithm, "a part has the object's algorithm");
    stored_checksum_add(&again, &kept.value, NULL);
    const struct checksum_value read = stored_checksum_of(buf_text(&again)).value;
    check(!kept.value.base64[0] || checksum_matches(&kept.value, &read), "it is read as the same");
    read_as_headers(lines.data);
    buf_free(&lines);
    buf_free(&again);
    return 0;
}
