/* Decodes the input as a stored notification. One that is accepted must survive being encoded and
 * decoded again. */
#include <string.h>

#include "common/base/buf.h"
#include "common/format/notification_entry.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct buf input = {}, encoded = {}, json = {};
    struct notification_entry first, second;
    buf_add(&input, bytes, len);
    if (input.data && notification_entry_decode(&first, input.data)) {
        notification_entry_encode(&encoded, &first);
        check(notification_entry_decode(&second, encoded.data) && !strcmp(first.key, second.key) &&
                  !strcmp(first.rule, second.rule) && first.time_ms == second.time_ms,
              "the entry is the same again");
        notification_entry_json(&json, &first, 1);
        for (size_t i = 0; i < json.len; i++)
            check((unsigned char)json.data[i] >= ' ', "the JSON has no control character");
    }
    buf_free(&input);
    buf_free(&encoded);
    buf_free(&json);
    return 0;
}
