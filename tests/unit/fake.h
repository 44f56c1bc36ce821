/* Lets a test replace a function that the code under test calls in another file. */
#pragma once

/* Begins the definition of a function that the linker puts in the place of `name`. The compiler
 * checks that both have the same type. */
#define FAKE(type, name, ...)                                                                      \
    typeof(name) __wrap_##name;                                                                    \
    type __wrap_##name(__VA_ARGS__)
