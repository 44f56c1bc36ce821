/*
 * What all fakes share: a trace of their calls, and allocations that fail when a test wants them
 * to. The Makefile wraps the allocators of these programs.
 */
#pragma once

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/attr.h"
#include "common/base/log.h"
#include "tests/unit/suite.h"

/* --- The trace: words, each followed by a space --- */

static char trace[8192];

static inline void note(const char *format, ...) PRINTF_LIKE(1, 2);

static inline void note(const char *format, ...)
{
    size_t len = strlen(trace);
    va_list values;
    va_start(values, format);
    int n = vsnprintf(trace + len, sizeof trace - len, format, values);
    va_end(values);
    ck_assert_uint_lt(len + (size_t)n + 2, sizeof trace);
    memcpy(trace + len + n, " ", 2);
}

/* Compares the trace since the last comparison, and then clears it. */
#define ck_trace(expected)                                                                         \
    do {                                                                                           \
        ck_assert_str_eq(trace, expected);                                                         \
        trace[0] = 0;                                                                              \
    } while (0)

/* Returns how often a word occurs in a text. */
static inline unsigned count_words(const char *text, const char *word)
{
    unsigned count = 0;
    size_t len = strlen(word);
    for (const char *at = strstr(text, word); at; at = strstr(at + 1, word))
        count += (at == text || at[-1] == ' ') && at[len] == ' ';
    return count;
}

/* --- Memory --- */

static struct {
    _Atomic unsigned left; /* The allocations until the failing one, or 0 if none fails. */
    bool failed;
} memory;

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *old, size_t size);
char *__real_strdup(const char *text);
char *__real_strndup(const char *text, size_t len);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *old, size_t size);
char *__wrap_strdup(const char *text);
char *__wrap_strndup(const char *text, size_t len);

static inline bool memory_is_short(void)
{
    if (memory.left == 0 || --memory.left)
        return false;
    memory.failed = true;
    return true;
}

void *__wrap_malloc(size_t size)
{
    return memory_is_short() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return memory_is_short() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *old, size_t size)
{
    return memory_is_short() ? NULL : __real_realloc(old, size);
}

char *__wrap_strdup(const char *text)
{
    return memory_is_short() ? NULL : __real_strdup(text);
}

char *__wrap_strndup(const char *text, size_t len)
{
    return memory_is_short() ? NULL : __real_strndup(text, len);
}

/* check allocates memory to record a test's position. Those allocations must not fail. */
void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

void __wrap__mark_point(const char *file, int line)
{
    unsigned left = memory.left;
    memory.left = 0;
    __real__mark_point(file, line);
    memory.left = left;
}

/* Makes the k-th allocation from now fail, or none if k is 0. */
static inline void memory_arm(unsigned k)
{
    memory.left = k;
    memory.failed = false;
}

/* Calls `play` with k = 1, 2 and so on, until a call ends without a failed allocation. Each time,
 * `play` sets the test up again, calls memory_arm(k), and checks the outcome. */
static inline void memory_sweep(void (*play)(unsigned k))
{
    unsigned k = 1;
    for (; k < 1000; k++) {
        trace[0] = 0;
        play(k);
        if (!memory.failed)
            break;
    }
    ck_assert_uint_gt(k, 1); /* At least one allocation has failed. */
    ck_assert_uint_lt(k, 1000);
}

/* --- Running the tests --- */

/* Turns the log off, because these tests cause failures on purpose. */
static inline void be_quiet(void)
{
    log_set_level((enum log_level)(LOG_ERROR + 1));
}
