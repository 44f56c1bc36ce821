/* Runs the suite of a unit test program, and returns its exit status. */
#ifndef LARDER_TESTS_UNIT_SUITE_H
#define LARDER_TESTS_UNIT_SUITE_H

#include <check.h>
#include <stdio.h>

/* check records the location of every assertion that passes, which costs a system call. A property
 * test passes millions of them, so only every 256th is recorded after the first 256. In such a
 * test, the location that check prints for a crash or a timeout is therefore approximate. */
static inline void suite_mark_point(const char *file, int line)
{
    static _Thread_local unsigned passed;
    if (++passed < 256 || passed % 256 == 0)
        _mark_point(file, line);
}
#define _mark_point suite_mark_point

/* Reports that this machine lacks what a test needs. The test must then return. check has no skips,
 * so run-unit.sh counts these lines. */
static inline void suite_skip(const char *program, const char *reason)
{
    (void)printf("skipped 1 in %s: %s\n", program, reason);
    (void)fflush(stdout);
}

/* Adds a case with these tests. The list ends with NULL. */
static inline TCase *suite_case(Suite *suite, const char *name, const TTest *const *tests)
{
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, 60);
    for (; *tests; tests++)
        tcase_add_test(tcase, *tests);
    suite_add_tcase(suite, tcase);
    return tcase;
}

/* Runs the suite and frees it. Returns 0 if every test has passed. */
static inline int suite_run(Suite *suite)
{
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed != 0;
}

#endif
