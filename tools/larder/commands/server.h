/* Lets other commands use the parser of `larder server`. */
#pragma once

/* Parses a file of --config, and starts nothing. Returns false after printing the mistake. */
[[nodiscard]] bool server_check_config(const char *file);
