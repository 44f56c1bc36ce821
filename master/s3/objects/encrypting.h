/* The part of an upload or a copy that concerns the client's key. Without a key, it changes
 * nothing. */
#pragma once

#include "common/access/checksum.h"
#include "common/encryption/cipher_label.h"

struct put_operation;
struct s3;

struct encrypting {
    struct cipher_label label;
    unsigned char id[OBJECT_ID_SIZE]; /* The ID in the frames. */
    unsigned part;                    /* The caller sets the number of a part. */
    uint64_t arrived; /* The bytes that have reached the source; see struct put_operation. */
    struct http_source *source; /* The caller frees it with cipher_source_free(). */
};

/* Makes the label of an object or a part, and appends it to `headers`. `upload` is the marker of a
 * part's upload. Both functions return false if they have refused the request. */
[[nodiscard]] bool encrypting_begin(struct encrypting *encrypting, struct s3 *s3,
                                    const struct meta *upload, struct buf *headers);
/* Appends the label of a new upload's marker. */
[[nodiscard]] bool encrypting_begin_upload(struct s3 *s3, struct buf *headers);
/* Makes the PUT store its source encrypted. The MD5 that it expects then applies to the plain
 * text. */
[[nodiscard]] enum status encrypting_wrap(struct encrypting *encrypting, struct s3 *s3,
                                          struct put_operation *put);

/* Returns what to store of a checksum, which would identify the plain text. An object stores none.
 * A part stores its checksum masked, because the completion of the upload needs it. */
struct checksum_value encrypting_hide_checksum(const struct encrypting *encrypting,
                                               const struct s3 *s3, struct checksum_value value);
/* Returns the checksum of a stored part, or none if it is masked and the request lacks the key. */
struct checksum_value s3_part_checksum(const struct s3 *s3, const struct meta *part);
