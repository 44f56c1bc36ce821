/* The default number of event loops fits the machine. */
#include "common/base/cores.h"
#include "tests/unit/rows.h"

/* There is one loop per core, but at most one per 64 file descriptors, and at most 64 in all. */
START_TEST(loops_fit_the_cores_and_descriptors)
{
    static const struct {
        const char *name;
        long cores;
        uint64_t descriptors;
        unsigned loops;
    } rows[] = {
        {"a laptop", 8, 1024, 8},
        {"many cores and few descriptors", 128, 1024, 16},
        {"many cores and no limit", 384, UINT64_MAX, 64},
        {"hardly any descriptors", 8, 40, 1},
        {"an unknown number of cores", -1, 1024, 1},
    };

    FOR_EACH (row, rows)
        ck_row(cores_loops_for(row->cores, row->descriptors) == row->loops);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {loops_fit_the_cores_and_descriptors, NULL};
    Suite *suite = suite_create("cores");
    suite_case(suite, "cores", tests);
    return suite_run(suite);
}
