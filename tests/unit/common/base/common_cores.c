/* The default number of event loops fits the machine. */
#include "common/base/cores.h"
#include "tests/unit/rows.h"

/* There is one loop per core, but at most one per 64 file descriptors, and at most 64 in all. */
TEST(loops_fit_the_cores_and_descriptors)
{
    static const struct {
        const char *name;
        long cores;
        uint64_t descriptors;
        unsigned loops;
    } rows[] = {
        {"a laptop", .cores = 8, .descriptors = 1024, .loops = 8},
        {"many cores and few descriptors", .cores = 128, .descriptors = 1024, .loops = 1024 / 64},
        {"many cores and no limit", .cores = 384, .descriptors = UINT64_MAX, .loops = 64},
        {"hardly any descriptors", .cores = 8, .descriptors = 40, .loops = 1},
        {"an unknown number of cores", .cores = -1, .descriptors = 1024, .loops = 1},
    };

    FOR_EACH (row, rows)
        ck_row(cores_loops_for(row->cores, row->descriptors) == row->loops);
}

int main(void)
{
    return run_tests();
}
