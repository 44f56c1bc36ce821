/*
 * A *form* of an object is either the set of its replicas, or the set of its fragments of one code.
 * A record normally lists one form, but may list several. This module groups and counts an object's
 * files by their labels alone.
 *
 * `labels` has the labels of the `count` files in a record or a view. A set of files is a bit mask,
 * in which bit N stands for labels[N].
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/erasure/fragment.h"

#define ALL_FILES UINT64_MAX

/* Returns the files of one form. NO_CODE selects the replicas. */
[[nodiscard]] uint64_t form_files(const struct label *labels, size_t count, struct code code);

/* Removes the files of one form from *files, returns them, and sets *code. Returns 0 if no file is
 * left. A loop over this function visits each form once. */
[[nodiscard]] uint64_t form_next(const struct label *labels, size_t count, uint64_t *files,
                                 struct code *code);

/* Counts the replicas, or the different fragments of `code`, among `files`. */
[[nodiscard]] unsigned form_count(const struct label *labels, size_t count, uint64_t files,
                                  struct code code);

/* Returns the strength of the strongest form among `files`, which is how many of its files must be
 * lost to make it unreadable. Each replica adds 1. K different fragments have the strength 1, and
 * each further fragment adds 1. */
[[nodiscard]] unsigned form_strength(const struct label *labels, size_t count, uint64_t files);

/* Returns true if `files` include a replica, or K different fragments of one code. */
static inline bool form_is_readable(const struct label *labels, size_t count, uint64_t files)
{
    return form_strength(labels, count, files) > 0;
}

static inline bool form_has_fragments(const struct label *labels, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (label_is_fragment(labels[i]))
            return true;
    return false;
}
