/* What S3 adds to the encryption of a PUT: the choice of the key, parts, deposits and checksums. */
#pragma once

#include "common/access/checksum.h"
#include "master/objects/encryption/encrypting.h"

struct s3;

/* Makes the label of an object or a part, and appends it to `headers`. `upload` is the marker of a
 * part's upload. Both functions return false if they have refused the request. */
[[nodiscard]] bool encrypting_begin(struct encrypting *encrypting, struct s3 *s3,
                                    const struct meta *upload, struct buf *headers);
/* Appends the label of a new upload's marker. */
[[nodiscard]] bool encrypting_begin_upload(struct encrypting *encrypting, struct s3 *s3,
                                           struct buf *headers);

/* Returns what to store of a checksum in its usual line, where it would identify the plain text. An
 * encrypted object stores none there. With a client's key, a part stores its checksum masked,
 * because the completion of the upload needs it. For the store's key, see masked_digests.h. */
struct checksum_value encrypting_hide_checksum(const struct encrypting *encrypting,
                                               struct checksum_value value);
/* Returns the checksum of a part, or none if it is masked and the request lacks the key. `part` is
 * the result of client_meta_of(). */
struct checksum_value s3_part_checksum(const struct s3 *s3, const struct meta *part);
