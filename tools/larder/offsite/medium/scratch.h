/* Creates the temporary files that keep a large copy's lists and names out of memory. */
#pragma once

#include <stdio.h>

/* Returns TMPDIR, or else /var/tmp if that is writable, because /tmp is often in memory. */
const char *scratch_directory(void);
/* Opens a file without a name for reading and writing. Prints an error and returns NULL on
 * failure. */
[[nodiscard]] FILE *scratch_open(void);
/* Writes out the buffered bytes. Prints an error and returns false if any write has failed. */
[[nodiscard]] bool scratch_flush(FILE *file);
/* Flushes the file, and maps its first `size` bytes for reading. Release them with munmap(). Prints
 * an error and returns NULL on failure. */
[[nodiscard]] char *scratch_map(FILE *file, size_t size);
/* Prints that a temporary file has failed with the present errno, and returns false. */
bool scratch_fail(void);
/* Accepts NULL. */
void scratch_close(FILE *file);
