/* Moves one object's bytes from the source to larder, and verifies them before they are stored. */
#pragma once

#include "tools/larder/import/description.h"
#include "tools/larder/import/job.h"

/* A larger object is read in ranges of this size. */
enum { TRANSFER_PIECE = 4 * 1024 * 1024 };

struct transfer_order {
    struct import_job *job;
    const char *key;
    const char *version; /* The original's ID, or NULL for the current object. */
    const struct description *original;
    bool has_bytes; /* job->bytes holds the whole object. */
};

/* Returns whether the ETag should be the MD5 of the object. */
[[nodiscard]] bool transfer_knows_md5(const struct transfer_order *order);

/* These two functions return NULL, or the remote that has failed. */

/* Stores the object if the `conditions` hold, which are header lines. */
[[nodiscard]] struct remote *transfer_store(const struct transfer_order *order,
                                            const char *conditions);
/* Reads the object, and sets *matches to whether it has this MD5. */
[[nodiscard]] struct remote *transfer_compare(const struct transfer_order *order, const char *md5,
                                              bool *matches);
