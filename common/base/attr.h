/* This file gives a readable name to a compiler attribute. */
#pragma once

/* Makes the compiler check the arguments as for printf(). `f` is the position of the format, and
 * `a` is that of the first argument to be formatted. */
#define PRINTF_LIKE(f, a) __attribute__((format(printf, f, a)))
