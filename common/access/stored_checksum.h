/*
 * An object's S3 checksum is kept as one line of its stored headers (stored_headers.h):
 *
 *   Larder-Checksum: CRC32 y/Q5Jg==                       a full-object checksum
 *   Larder-Checksum: CRC32 Dd4Ywg==-2 y/Q5Jg== 4waSgw==   a composite checksum, then each part's
 *   Larder-Checksum: CRC32 FULL_OBJECT                    on an upload marker
 *
 * The checksums of the parts follow a multipart object's full-object checksum too. They are omitted
 * if they do not fit. An upload marker is the empty object that represents a multipart upload in
 * progress. Its line has the algorithm that the client chose, and the checksum type if the client
 * stated one.
 *
 * Earlier releases stored "x-amz-checksum-crc32: y/Q5Jg==" in the index, and that form is still
 * read.
 *
 * The new name starts with "Larder-" for the sake of older volume servers. The signature of a
 * request from the master (secret.h) covers all stored headers. An older volume server includes an
 * unknown header in the signature only if the name starts with "Larder-". With any other name, it
 * would compute a different signature and refuse the request.
 */
#pragma once

#include "common/access/checksum.h"

struct buf;

struct stored_checksum {
    struct checksum_value value; /* The checksum, or zero if there is none. */
    enum checksum_type type;
    const char *parts; /* The position of the next part's checksum in the stored headers. */
};

/* Finds the checksum in an object's stored headers. The result points into `lines`. */
struct stored_checksum stored_checksum_of(const char *lines);
/* Reads the checksum of the next part. Returns false if there are no more, or if they were not
 * stored. */
[[nodiscard]] bool stored_checksum_next_part(struct stored_checksum *saved,
                                             struct checksum_value *part);
/* Returns whether a stored header with this name holds a checksum, in either format. */
bool stored_checksum_is_line(const char *name);

/* Appends the checksum line if there is a checksum and the line fits within the volume servers'
 * limit on stored headers. `parts` is NULL, or the checksums of the parts, each preceded by a
 * space. */
void stored_checksum_add(struct buf *lines, const struct checksum_value *value, const char *parts);
/* Appends the checksum line unless it is already present. Use this only for the index, which has no
 * size limit. */
void stored_checksum_add_to_index(struct buf *lines, const struct checksum_value *value);
/* Appends the line for an upload marker, if `algorithm` is set. */
[[nodiscard]] enum status stored_checksum_add_choice(struct buf *lines,
                                                     enum checksum_algorithm algorithm,
                                                     enum checksum_type type);
