/*
 * In a PUT of `larder import`, the stamp in IMPORT_HEADER (import_stamp.h) is followed by a *claim*
 * to the time and the multipart ETag that the object has at its source:
 *
 *   STAMP MILLISECONDS [ETAG RUN...]
 *
 * Each run is COUNTxSIZE, and describes consecutive parts of one size. The sizes are those that
 * clients see, also in an upload of ciphertext. If they are not known, "?" replaces the runs. The
 * response has the ETag that the object has got, and STORED_MODIFIED (modified_time.h) if the time
 * was kept.
 *
 * A restore sends IMPORT_NO_STAMP as its stamp, so that no import takes the object for its own. It
 * may also send the header in a native PUT, which keeps no stamp. The ETag of a native response is
 * always the MD5, so that response has STORED_MULTIPART (stored_headers.h) if the ETag was kept.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/objects/meta.h"

#define IMPORT_NO_STAMP "-"
/* In a message, this follows the header's name. */
#define IMPORT_CLAIM_MALFORMED " is malformed, or its parts do not have the object's size"

struct buf;

struct import_claim {
    uint64_t modified_ms; /* 0 if no time is claimed. */
    char etag[META_ETAG]; /* It has no quotes, and is "" if no ETag is claimed. */
    const char *runs;     /* Each run, if any, follows a space. This points into the parsed text. */
};

/* Returns the number of parts that an ETag without quotes names, or 0 if it is not the ETag of a
 * multipart upload. */
[[nodiscard]] uint64_t import_claim_count_parts(const char *etag);

/* Appends the claim to an ETag. `part_ends` has the offset at which each of its parts ends. Appends
 * nothing if the runs would be too long for a header. */
void import_claim_add_parts(struct buf *out, const char *etag, const uint64_t *part_ends);

/* Parses the whole value of IMPORT_HEADER, which may lack a claim. Returns false if the claim is
 * malformed, or if its parts do not make up `size` bytes. */
[[nodiscard]] bool import_claim_parse(struct import_claim *claim, const char *text, uint64_t size);
