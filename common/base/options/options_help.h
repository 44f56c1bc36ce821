/* Prints a program's --help. Only options.c uses this header. */
#pragma once

#include <stddef.h>

struct option_program;

enum { OPTIONS_MAX = 128 }; /* The limit on the options of one program. */

/* Prints the help with the program's first `count` options. The others are only for files. */
void options_help_print(const struct option_program *program, size_t count);
