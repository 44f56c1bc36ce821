/*
 * Knows the passphrase with which larder encrypts a TARGET. It comes from --passphrase-file, or
 * from the saved configuration of this machine's copy.
 */
#pragma once

#include "common/base/buf.h"

enum { PASSPHRASE_MAX = 1024 };

/* Appends the passphrase in a file's content, without the white space around it. Returns NULL, or
 * the reason why the file has none. */
[[nodiscard]] const char *passphrase_parse(struct buf *passphrase, const char *content, size_t len);

/* Reads a passphrase, which then applies to every TARGET. Prints an error and returns false on
 * failure. */
[[nodiscard]] bool passphrase_use_file(const char *path);
/* Notes the saved passphrase, which may be "". It applies only to the saved TARGET. */
void passphrase_note_saved(const char *location, const char *passphrase);
/* Returns the passphrase for a result of offsite_target_normalize(), or "" if there is none. */
const char *passphrase_for(const char *location);
