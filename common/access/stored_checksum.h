/*
 * How an S3 checksum is stored among the lines of an object's metadata (stored_headers.h):
 *
 *   Larder-Checksum: CRC32 y/Q5Jg==                       a full-object checksum
 *   Larder-Checksum: CRC32 Dd4Ywg==-2 y/Q5Jg== 4waSgw==   a composite one, and those of the parts
 *   Larder-Checksum: CRC32 FULL_OBJECT                    on the marker of an open upload
 *
 * The parts' checksums are left out if they do not fit, and the type if the client stated none.
 * Earlier releases stored "x-amz-checksum-crc32: y/Q5Jg==" in the index, which is still read. The
 * line has a Larder- name because older volume servers include exactly those unknown headers in the
 * signature of a request.
 */
#ifndef LARDER_COMMON_STORED_CHECKSUM_H
#define LARDER_COMMON_STORED_CHECKSUM_H

#include <stdbool.h>

#include "common/access/checksum.h"

struct buf;

struct stored_checksum {
    struct checksum_value value; /* all zero if there is none */
    enum checksum_type type;
    const char *parts; /* points into the lines, at the next part's checksum */
};

struct stored_checksum stored_checksum_of(const char *lines);
/* Reads the checksum of the next part. Returns false if there is none, or if it was not stored. */
bool stored_checksum_next_part(struct stored_checksum *saved,
                               struct checksum_value *part) MUST_CHECK;
/* Whether a line with this name holds a checksum, in either format. */
bool stored_checksum_is_line(const char *name);

/* Appends the line if there is a checksum and the volumes have space for it. `parts` is NULL, or
 * the checksums of the parts, each preceded by a space. */
void stored_checksum_add(struct buf *lines, const struct checksum_value *value, const char *parts);
/* Appends the line unless it is there already. This is for the index, which has no size limit. */
void stored_checksum_add_to_index(struct buf *lines, const struct checksum_value *value);
/* Appends the line for the marker of an upload, if `algorithm` is set. */
enum status stored_checksum_add_choice(struct buf *lines, enum checksum_algorithm algorithm,
                                       enum checksum_type type) MUST_CHECK;

#endif
