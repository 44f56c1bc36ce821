/*
 * Sends larder the objects and delete markers that keep their former properties. The import and the
 * restore of a backup both write through these functions.
 *
 * They block, and send one request, because only the caller knows whether a repetition could add a
 * second version. After a failure, the remote has the reason.
 */
#pragma once

#include <inttypes.h>

#include "common/format/objects/import_stamp.h"
#include "tools/larder/import/remote.h"

/* Appends the beginning of the header line that claims a stamp and a time (import_claim.h). The
 * caller may add the claim to an ETag, and must end the line. */
static inline void kept_upload_claim(struct buf *lines, const char *stamp, uint64_t modified_ms)
{
    buf_addf(lines, IMPORT_HEADER ": %s %" PRIu64, stamp, modified_ms);
}

struct kept_upload {
    const char *bucket, *key;
    const char *headers; /* Lines that each end with '\n'. */
    uint64_t size;
    /* Supplies between 1 and `max` of the object's next bytes, or returns HTTP_READ_ABORT. */
    size_t (*read)(void *arg, char *to, size_t max);
    void *arg;
    bool adds_crc; /* A CRC in a trailer protects the bytes on their way to larder. */
};

[[nodiscard]] bool kept_upload_put(struct remote *larder, const struct kept_upload *upload);
/* Returns whether the object in the last response has kept the time that its upload has claimed. */
[[nodiscard]] bool kept_upload_has_time(const struct remote *larder);

struct kept_marker {
    const char *bucket, *key;
    const char *headers; /* Further lines, or NULL. */
    const char *stamp;
    uint64_t modified_ms; /* 0 for the present time. */
};

/* Deletes the key's current object. In a bucket with versioning, that adds the delete marker. */
[[nodiscard]] bool kept_upload_marker(struct remote *larder, const struct kept_marker *marker);
