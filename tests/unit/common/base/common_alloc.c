/* A process that cannot allocate memory prints one line, and exits with status 1. */
#include "common/base/alloc.h"

#include <stdcountof.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/protocol/wire.h"
#include "tests/unit/suite.h"

/* This is volatile, so that the compiler does not reject the calls below. */
static volatile size_t far_too_much = SIZE_MAX / 4 * 3;

/* The sanitizers would end the process themselves if malloc() got such a size. */
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
#define MALLOC_MAY_FAIL

static void allocate_a_block(void)
{
    void *volatile block = xmalloc(far_too_much);
    free(block);
}
#endif

static void fail_in_a_library(void)
{
    (void)allocated(NULL);
}

static void overflow_a_buffer(void)
{
    SCOPED_BUF text = {};
    buf_reserve(&text, far_too_much);
}

static void overflow_a_message(void)
{
    struct wire_memory memory = {};
    (void)wire_allocate(&memory, far_too_much, 16);
}

static void (*const failures[])(void) = {
#ifdef MALLOC_MAY_FAIL
    allocate_a_block,
#endif
    fail_in_a_library, overflow_a_buffer, overflow_a_message};

LOOP_TEST(a_failed_allocation_ends_the_process_with_one_line, countof(failures))
{
    int errors[2];
    ck_assert_int_eq(pipe(errors), 0);
    pid_t child = fork();
    ck_assert_int_ge(child, 0);
    if (!child) {
        (void)dup2(errors[1], STDERR_FILENO);
        failures[_i]();
        _exit(0);
    }

    int status;
    char text[512] = "";
    (void)close(errors[1]);
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_gt(read(errors[0], text, sizeof text - 1), 0);
    (void)close(errors[0]);

    ck_assert(WIFEXITED(status));
    ck_assert_int_eq(WEXITSTATUS(status), 1);
    ck_assert_ptr_eq(strstr(text, "common_alloc: stopped, because"), text);
    ck_assert_ptr_nonnull(strstr(text, "memory"));
    ck_assert_str_eq(strchrnul(text, '\n'), "\n");
}

int main(void)
{
    return run_tests();
}
