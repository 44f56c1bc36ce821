/*
 * Identifies the content of a multipart object from the responses of its replicas. If all replicas
 * go bad while the MD5 is pending, the index has no hash with which their intact blocks could be
 * assembled. But each file has the join's block digest, or else the MD5, and its server reports
 * that even in the 404 for a corrupt file.
 *
 * An earlier object may have had the same file name, so a response counts only if it names the
 * object's upload.
 */
#pragma once

#include <stdint.h>

#include "common/base/hashes/md5.h"

struct meta;

/* Unknown members are zero. */
struct joined_content {
    uint64_t upload; /* A hash of the STORED_MULTIPART header. */
    char md5[MD5_HEX + 1], digest[MD5_HEX + 1];
};

/* Parses a response's STORED_MULTIPART, ETag and HEADER_DIGEST, each of which may be NULL. */
[[nodiscard]] struct joined_content joined_content_parse(const char *upload, const char *etag,
                                                         const char *digest);

/* Returns true if the file comes from the same upload as the object. */
[[nodiscard]] bool joined_content_matches(const struct joined_content *file,
                                          const struct meta *object);

/* Adds the file's hashes to `known` if the file matches the object. */
void joined_content_learn(struct joined_content *known, const struct joined_content *file,
                          const struct meta *object);

/* Returns the index's MD5, or else a replica's MD5, or else the block digest, or else "". */
[[nodiscard]] const char *joined_content_hash(const struct joined_content *known,
                                              const char *recorded_md5);
