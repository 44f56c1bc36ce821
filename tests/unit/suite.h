/*
 * Defines and runs the tests of a C test program.
 *
 * Define each test with TEST() or LOOP_TEST(), and let main() return run_tests(). A program that
 * needs several fixtures, another timeout or an expected signal builds its suite with check's own
 * functions instead.
 */
#pragma once

#include <check.h>
#include <errno.h>
#include <stdio.h>

/* check records the location of every assertion that passes, which costs a system call. A property
 * test passes millions of them, so only every 256th is recorded after the first 256. In such a
 * test, the location that check prints for a crash or a timeout is therefore approximate. */
static inline void suite_mark_point(const char *file, int line)
{
    static thread_local unsigned passed;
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

/* Returns the case that has this program's tests. */
static inline TCase *suite_registered(void)
{
    static TCase *tcase;
    if (!tcase) {
        tcase = tcase_create(program_invocation_short_name);
        tcase_set_timeout(tcase, 60);
    }
    return tcase;
}

/* Defines a test that runs `times` times, with `_i` counting from 0. */
#define LOOP_TEST(name, times)                                                                     \
    static const TTest *name;                                                                      \
    __attribute__((constructor)) static void register_##name(void)                                 \
    {                                                                                              \
        tcase_add_loop_test(suite_registered(), name, 0, times);                                   \
    }                                                                                              \
    START_TEST(name)

#define TEST(name) LOOP_TEST(name, 1)

/* Runs each test between `setup` and `teardown`, which may be NULL. Returns the exit status. */
static inline int run_tests_with_fixture(void (*setup)(void), void (*teardown)(void))
{
    Suite *suite = suite_create(program_invocation_short_name);
    tcase_add_checked_fixture(suite_registered(), setup, teardown);
    suite_add_tcase(suite, suite_registered());
    return suite_run(suite);
}

static inline int run_tests(void)
{
    return run_tests_with_fixture(NULL, NULL);
}
