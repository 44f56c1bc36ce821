/*
 * These functions explain to an operator why a file or a directory cannot be used, and what to do
 * about it. They block, so they are meant for the startup of a server and for the CLI.
 */
#pragma once

#include "common/base/status.h"

struct buf;

/* Returns the cause and the remedy for a file that could not be read with errno `err`. The text
 * remains valid until this thread calls the function again. */
const char *file_advice_unreadable(const char *path, int err);

/* Returns what a message calls a file that should contain a secret. That is `path`, unless the user
 * may have typed the secret itself in its place. It preserves errno. */
const char *file_advice_secret_name(const char *path);

/* Examines the data directory `dir` after opening it has failed with `st`, and appends the cause
 * and the remedy. Returns false, and appends nothing, if the file system shows no cause. `subdir`
 * is the subdirectory in which the program keeps its own files, or NULL if they are in `dir`
 * itself. */
[[nodiscard]] bool file_advice_directory(const char *dir, const char *subdir, enum status st,
                                         struct buf *cause, struct buf *remedy);
