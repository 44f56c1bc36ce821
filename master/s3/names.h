/*
 * Buckets, multipart uploads and parts are stored as objects under internal keys. They are
 * therefore replicated, repaired, moved, backed up, rebuilt and cleaned up after a crash like any
 * other object.
 *
 *   /admin/s3/b/BUCKET                    a bucket marker
 *   /admin/s3/u/BUCKET/NAME \1 ID         an upload marker
 *   /admin/s3/p/BUCKET/NAME \1 ID/00001   a part
 *
 * Markers are empty objects. An upload marker exists while the upload is open, and has the stored
 * headers of the future object. Parts are stored at the replica locations of /BUCKET/NAME.
 *
 * "\1" is the byte 0x01, with no spaces around it. An upload ID has 32 hex digits, of which the
 * first 12 are the time at which the upload began. Its last 8 may bind it to the object's key.
 */
#pragma once

#include <stdint.h>

#include "common/format/objects/key.h"

#define NAMES_BUCKETS KEY_INTERNAL "b"

enum { UPLOAD_ID = 32, UPLOAD_TAIL = 1 + UPLOAD_ID, PART_TAIL = 6, PARTS_MAX = 10000 };

/* Build the internal key of a bucket marker, an upload marker or a part. `key` is a client's key.
 * names_upload() returns false if `id` is not a valid upload ID. */
void names_bucket_marker(struct key *to, const struct key *key);
[[nodiscard]] bool names_upload(struct key *to, const struct key *key, const char *id);
void names_part(struct key *to, const struct key *upload, unsigned number);

/* Generates an upload ID. Returns false if no random bytes are available. */
[[nodiscard]] bool names_new_id(uint64_t now_ms, char id[UPLOAD_ID + 1]);
/* Replaces the end of a new upload ID with a mark and a checksum of the object's key. */
void names_bind_id(char id[UPLOAD_ID + 1], const struct key *key);
/* Returns whether a valid upload ID is bound to another key. Unlike a lookup, this tells a wrong
 * key from an upload that has ended. It misses one wrong key in 65,536. */
[[nodiscard]] bool names_id_is_of_other_key(const char *id, const struct key *key);
/* Returns the upload's start time, in milliseconds since 1970. */
uint64_t names_time(const char *id);
/* Sets `to` to the upload marker's key, given the internal key of a part or of the marker itself.
 * Returns false if the key is neither. */
[[nodiscard]] bool names_upload_of(struct key *to, const char *internal, size_t len);
/* Returns the part number in a part's internal key. */
unsigned names_number(const char *part, size_t len);
