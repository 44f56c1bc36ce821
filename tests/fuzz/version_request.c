/* The headers in a copy's list: whatever they are, the restore's request is only an upload. */
#include "common/base/hashes/md5.h"
#include "common/format/objects/key.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/version_request_checks.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF headers = {};
    key_encode(&headers, bytes, len);
    const struct version_entry version = {
        .key = "/docs/x", .md5 = MD5_OF_EMPTY, .headers = buf_text(&headers)};

    for (unsigned place = PLACE_NATIVE; place <= PLACE_LOCKED; place++) {
        struct version_request request = {};
        const struct version_order order = {.place = place, .claim = CLAIM_ALL, .now_ms = 5000};
        if (version_request_build(&request, &version, &order)) {
            check(version_request_only_uploads(&request), "the headers describe the object");
            check(place >= PLACE_CLOSED || !request.acl.len, "an ACL needs a closed bucket");
        }
        version_request_free(&request);
    }
    return 0;
}
