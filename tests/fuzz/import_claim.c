/* An import's claim: what is accepted fits into one stored header, and has a multipart ETag. */
#include <string.h>

#include "common/base/buf.h"
#include "common/protocol/import_claim.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    SCOPED_BUF text = {};
    struct import_claim claim;
    buf_add(&text, bytes, len);
    if (!import_claim_parse(&claim, buf_text(&text), 37))
        return 0;

    check(!claim.runs[strspn(claim.runs, " x0123456789")], "the runs have only numbers");
    check(*claim.etag || !*claim.runs, "runs come with an ETag");
    check(!*claim.etag || *claim.runs || strchr(buf_text(&text), '?'),
          "an ETag comes with its runs, or says that they are unknown");
    check(!*claim.etag || import_claim_count_parts(claim.etag), "the ETag names its parts");
    return 0;
}
