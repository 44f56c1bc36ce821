/* The lists of slots that masters exchange are read as they were written, and stay in range. */
#include "common/protocol/read_slots.h"

#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

static void check_round_trip(const uint64_t *numbers, size_t count)
{
    SCOPED_BUF out = {};
    uint64_t again[READ_SLOTS_ASKED];
    read_slots_write(&out, numbers, count);
    check(read_slots_parse_response(buf_text(&out), count, again), "a list is read again");
    check(!memcmp(numbers, again, count * sizeof *again), "and has the same numbers");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    uint64_t numbers[READ_SLOTS_ASKED];
    check(read_slot_of_change((const char *)bytes, len) <= READ_SLOT_NONE, "a change has a slot");
    char *text = xstrndup((const char *)bytes, len);
    size_t count = read_slots_parse_request(text, numbers);
    for (size_t i = 0; i < count; i++)
        check(numbers[i] < READ_SLOTS, "a request names only slots that exist");
    if (count)
        check_round_trip(numbers, count);
    if (read_slots_parse_response(text, 3, numbers))
        check_round_trip(numbers, 3);
    free(text);
    return 0;
}
