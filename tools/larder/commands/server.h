/* Lets other commands use the parser of `larder server`. */
#pragma once

#include <stdbool.h>

#include "common/base/attr.h"

/* Parses a file of --config, and starts nothing. Returns false after printing the mistake. */
bool server_check_config(const char *file) MUST_CHECK;
