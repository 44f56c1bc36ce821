/* Lets other commands use the parser of `larder server`. */
#ifndef LARDER_TOOLS_COMMANDS_SERVER_H
#define LARDER_TOOLS_COMMANDS_SERVER_H

#include <stdbool.h>

#include "common/base/attr.h"

/* Parses a file of --config, and starts nothing. Returns false after printing the mistake. */
bool server_check_config(const char *file) MUST_CHECK;

#endif
