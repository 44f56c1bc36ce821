/* Lists the options that the operator has given, as text, with the place where each was set. */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/options/options.h"

/* A list is a pointer to its first entry, and is NULL if it is empty. */
struct given {
    struct given *next;
    struct buf name, value; /* The items of a list are separated by commas. */
    struct buf file;        /* An absolute path, or empty for the command line. */
    struct buf lines;       /* The line numbers, such as "8", or "8,9" for a list. */
    uint64_t file_version;  /* given_file_version() of the file when it was read. */
};

/* Adds a value as the parser applies it (options_trace.h). */
void given_add(struct given **list, const struct option_spec *option, const char *value,
               const char *file, unsigned line);
/* Works like that as the `note` of a trace, whose `arg` is the address of the list. It always
 * returns true. */
bool given_note(void *list, const struct option_spec *option, const char *value, const char *file,
                unsigned line);
/* Works like given_add() for a value that is plain text, and comes from no file. */
void given_set(struct given **list, const char *name, const char *value);
/* These return the entry or its value, or NULL if the option was not given. */
const struct given *given_find(const struct given *list, const char *name);
const char *given_text(const struct given *list, const char *name);
/* Warns that an entry has no effect, because of `why`. It does nothing if `entry` is NULL. */
void given_warn_ignored(const struct given *entry, const char *why);
void given_free(struct given *list);

/* Returns a number that changes with the file's settings, or 0 if it is not a readable regular
 * file. Comments, blank lines and `forget`, which acts only once, do not count. */
uint64_t given_file_version(const char *file);
