/* Lets other commands use the parser of `larder server`. */
#pragma once

#include "common/base/attr.h"

/* Parses a file of --config, and starts nothing. Returns false after printing the mistake. */
bool server_check_config(const char *file) MUST_CHECK;
