/* Digest headers are refused with a reason, or accepted and then verified. */
#include "common/access/digests.h"
#include "common/base/buf.h"
#include "common/http/http_head.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf text = {};
    struct digests *digests;
    const char *why;
    buf_add(&text, bytes, len);
    const char *value = buf_text(&text);
    const struct http_head head = {.headers = {{"Content-Digest", value}, {"Digest", value}},
                                   .header_count = 2};
    bool refused = digests_new(&digests, &head, &why) != ST_OK;
    check(refused == (why != NULL), "a refusal has a reason");
    check((digests != NULL) == (*value && !refused), "a header is never ignored");
    digests_add(digests, "a", 1);
    bool matches = digests && !digests_check(digests);
    check(!matches || digests_check_empty(&head, &why), "two different bodies do not both match");
    digests_free(digests);
    buf_free(&text);
    return 0;
}
