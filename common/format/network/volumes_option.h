/* Lets the command lines of the master and of `larder rebuild` separate volumes with spaces. */
#pragma once

/* Returns a copy of the arguments in which "-v URL URL" has become "-v URL -v URL". Updates `argc`.
 * The caller frees the array, but not its strings. */
[[nodiscard]] char **volumes_option_repeat(int *argc, char **argv);
