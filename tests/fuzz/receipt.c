/* Fuzzes the parser of receipts. Whatever it accepts must fit in a header, and be parsed again. */
#include "master/s3/objects/receipt.h"

#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *text = xstrndup((const char *)bytes, len);
    struct receipt *receipt = receipt_parse(text);
    free(text);
    if (!receipt)
        return 0;
    check(deposit_id_is_valid(receipt->id), "the ID is valid");
    check(receipt->body.length > 0, "the object is not empty");
    struct buf line = {};
    receipt_encode(&line, receipt);
    check(!strpbrk(buf_text(&line), "\r\n"), "a receipt is one line");
    struct receipt *again = receipt_parse(buf_text(&line));
    check(again && !strcmp(again->id, receipt->id) && again->age_ms == receipt->age_ms &&
              again->body.length == receipt->body.length &&
              again->at.location_count == receipt->at.location_count &&
              !strcmp(again->checksum.base64, receipt->checksum.base64),
          "an encoded receipt says the same");
    receipt_free(again);
    receipt_free(receipt);
    buf_free(&line);
    return 0;
}
