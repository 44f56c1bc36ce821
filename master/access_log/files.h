/* The files of the access log, with their rotation. Only the log's thread may use them. */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

struct log_directory {
    char path[PATH_MAX];
    int fd;          /* -1 while the directory is not open. */
    bool has_opened; /* It has been open before, and is therefore never created again. */
};

/* A file, and its older generations NAME.1 to NAME.3. */
struct log_series {
    const char *name;
    uint64_t size;  /* The limit for all generations together. */
    uint64_t floor; /* Nothing is written that would leave less free space than this. */
};

/* Opens the directory if it is not open. Returns false, and sets errno, on failure. */
bool log_directory_open(struct log_directory *directory);

/* Appends complete lines, and returns how many bytes it has written. If that is less than `len`,
 * errno gives the reason, and the file still ends with a complete line. */
size_t log_series_append(struct log_directory *directory, const struct log_series *series,
                         const char *lines, size_t len);
