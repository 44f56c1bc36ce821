/* The file to which a command writes an object. A regular file is either written completely or left
 * unchanged. These functions print their own errors. */
#pragma once

#include <stdint.h>

#include "tools/larder/terminal/control_filter.h"

struct destination {
    int fd;
    int dir;           /* The directory to which `file` and `temp` are relative. */
    const char *shown; /* The name to use in messages. */
    char *file;        /* The final name of the file. */
    char *temp;        /* The temporary name, or NULL if the output is written directly. */
    uint64_t written;  /* The number of bytes written since the start or the last rewind. */
    bool only_creates; /* Set this after opening if an existing file must not be replaced. */
    bool full; /* Whether the last failure was caused by a full disk or an exceeded quota. */
    struct control_filter filter; /* Used for text that goes to a terminal. */
};

/* Prints the error in errno, and returns false. */
bool destination_fail(struct destination *output, const char *what);

/* Opens the output. A symbolic link that the user named is resolved first, so that the rename
 * replaces the link's target and not the link. "-" is standard output. If `name` is not NULL, it
 * names the file within `dir`, and `file` is used only in messages. */
bool destination_open(struct destination *output, const char *file, int dir, const char *name);

/* Closes the output, and deletes the temporary file if it was not finished. */
void destination_close(struct destination *output);

/* Writes all of the data, continuing after partial writes. Returns false on an error or a
 * signal. */
bool destination_write(struct destination *output, const char *data, size_t len);

/* Writes to a terminal. A call with `data` NULL marks the end of the text. */
bool destination_show(struct destination *output, const char *data, size_t len);

/* Returns whether the writer can start over without leaving wrong data in the output. */
bool destination_can_rewind(const struct destination *output);

/* Discards everything that was written, or returns false if that is impossible. The file offset is
 * reset too, or the file would begin with a hole. */
bool destination_rewind(struct destination *output);

/* Renames the temporary file to its final name. Like cp and curl, this does not call fsync(). The
 * file is closed first, because close() may report a delayed write error (NFS, quotas). */
bool destination_finish(struct destination *output);
