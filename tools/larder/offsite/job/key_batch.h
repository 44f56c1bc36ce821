/*
 * Gives a *batch* of keys their files. It copies each content that TARGET lacks, and reads a file
 * before it adopts it, unless a list has vouched for that file. A function that returns false has
 * printed why, and the job cannot continue.
 */
#pragma once

#include "tools/larder/offsite/job/copy_job.h"

struct batch_key {
    struct key_lines lines;   /* What the store has. */
    struct key_lines earlier; /* What TARGET's latest state has, as far as the caller knows. */
    struct key_lines before;  /* The caller may use this, and the batch frees it. */

    /* key_batch_run() sets the rest. */
    bool has_new_file; /* A file was copied or adopted. */
    uint64_t lacking;  /* The versions that lack their file or their present headers. */
    uint64_t outdated; /* The versions that have the copy's earlier headers. */
    struct buf why;    /* The reason why a transfer has failed. */
    unsigned stalls;   /* How often the key has failed although it had not changed. */
};

/* The caller sets the first member, and zeroes the rest. */
struct key_batch {
    struct copy_job *job;
    struct batch_key *keys;
    size_t count, capacity;

    uint64_t bytes;   /* The size of the contents that must be read or copied. */
    uint64_t lacking; /* The sum of `lacking` over all runs. */
    uint64_t named;   /* How many incomplete keys have been printed. */
};

/* Takes over the key's lines, and leaves it zeroed. */
void key_batch_add(struct key_batch *batch, struct batch_key *key);
[[nodiscard]] bool key_batch_is_full(const struct key_batch *batch);
/* Completes the lines, and names the first few incomplete keys. A key that changes meanwhile gets
 * new lines, or none. */
[[nodiscard]] bool key_batch_run(struct key_batch *batch);
void key_batch_clear(struct key_batch *batch); /* Frees the keys, but keeps the counts. */

void batch_key_free(struct batch_key *key);
