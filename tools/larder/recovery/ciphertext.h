/* Reads the files of one encrypted object as a single stream, and finds its name and label. */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "common/format/objects/key.h"
#include "common/format/objects/stored_headers.h"

struct ciphertext {
    char *const *paths;
    int count, opened; /* The number of `paths`, and of those that have been opened so far. */
    FILE *file;        /* The file that is being read, or NULL. */
    bool failed;       /* An error has been printed. */
    char *fragments[UINT8_MAX + 1];      /* The path of each fragment, by its number. */
    char fields[STORED_HEADERS_MAX + 1]; /* The memory for ciphertext_label(). */
};

/* If the files are named like fragments, this picks the data fragments in their order. It prints an
 * error if one is missing. */
[[nodiscard]] bool ciphertext_open(struct ciphertext *input, char *const *paths, int count);
void ciphertext_close(struct ciphertext *input);
/* Returns less than `len` only at the end of the last file, or after a failure. */
size_t ciphertext_read(struct ciphertext *input, unsigned char *to, size_t len);
/* Returns the encryption label in the files' attributes, or NULL. */
const char *ciphertext_label(struct ciphertext *input);

/* Sets `name` to each name that a suffix of the path could stand for, until `fits` accepts it. */
[[nodiscard]] bool ciphertext_find_name(const char *path, struct key *name, bool (*fits)(void *),
                                        void *arg);
