/* When a download changes to stripes, and which bytes each lane has. */
#include "common/protocol/stride.h"
#include "master/objects/stripes.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

enum { MIB = 1024 * 1024, START_MS = 5000 };

TEST(only_a_long_read_that_waits_for_its_disk_gets_stripes)
{
    static const struct {
        const char *name;
        uint64_t read_mib, left_mib, waited_ms, passed_ms;
        bool has_started, is_due;
    } rows[] = {
        {"a hard disk", 3, 100, 40, 45, false, true},
        {"an SSD", 3, 100, 3, 4, false, false},
        {"a slow client", 3, 100, 40, 300, false, false},
        {"a player that has only begun", 2, 100, 40, 45, false, false},
        {"just enough is left", 3, 24, 40, 45, false, true},
        {"too little is left", 3, 23, 40, 45, false, false},
        {"a second attempt", 3, 100, 40, 45, true, false},
    };
    FOR_EACH (row, rows) {
        const uint64_t position = row->read_mib * MIB, end = position + row->left_mib * MIB;
        struct stripes_meter meter = {.has_started = row->has_started};
        ck_row(!stripes_measure(&meter, 0, end, 0, START_MS));
        ck_row(stripes_measure(&meter, position, end, row->waited_ms, START_MS + row->passed_ms) ==
               row->is_due);
    }
}

TEST(the_wait_for_the_first_byte_does_not_count)
{
    struct stripes_meter meter = {};
    ck_assert(!stripes_measure(&meter, 0, 100ULL * MIB, 900, START_MS));
    ck_assert(!stripes_measure(&meter, 3ULL * MIB, 100ULL * MIB, 902, START_MS + 3));
}

TEST(the_lanes_cover_a_range_exactly)
{
    static const struct {
        const char *name;
        uint64_t length;
    } rows[] = {
        {"whole rounds", 12ULL * STRIPE_BYTES},
        {"one byte more", 12ULL * STRIPE_BYTES + 1},
        {"one byte less", 12ULL * STRIPE_BYTES - 1},
        {"an end between two lanes", 13ULL * STRIPE_BYTES},
        {"more than 32 bits", (5ULL << 40) + 77},
    };
    FOR_EACH (row, rows) {
        for (unsigned stride = 1; stride <= STRIDE_MAX; stride++) {
            uint64_t total = 0, last = 0;
            for (uint64_t start = 0; start < (uint64_t)stride * STRIPE_BYTES;
                 start += STRIPE_BYTES) {
                uint64_t length = stride_length(row->length - start, stride);
                uint64_t end = start + stride_offset(length - 1, stride);
                total += length;
                last = end > last ? end : last;
            }
            ck_row(total == row->length && last == row->length - 1);
        }
    }
}

int main(void)
{
    return run_tests();
}
