/* This file gives readable names to the compiler attributes that larder uses. */
#pragma once

/* Makes the compiler warn if a caller ignores the function's result. */
#define MUST_CHECK __attribute__((warn_unused_result))

/* Makes the compiler check the arguments as for printf(). `f` is the position of the format, and
 * `a` is that of the first argument to be formatted. */
#define PRINTF_LIKE(f, a) __attribute__((format(printf, f, a)))
