/* What all fakes share: a trace of their calls. */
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

/* --- Running the tests --- */

/* Turns the log off, because these tests cause failures on purpose. */
static inline void be_quiet(void)
{
    log_set_level((enum log_level)(LOG_ERROR + 1));
}
