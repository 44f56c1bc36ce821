/*
 * Buckets, uploads and parts are values under keys of the store's own. So they have copies, and are
 * repaired, moved, backed up, rebuilt and cleared away after a crash like any other.
 *
 *   /admin/s3/b/BUCKET                    the mark of a bucket: empty
 *   /admin/s3/u/BUCKET/NAME \1 ID         that of an open upload: empty, with the value's fields
 *   /admin/s3/p/BUCKET/NAME \1 ID/00001   a part, at the places of /BUCKET/NAME
 *
 * An ID has 32 hex digits, the first 12 of them the time at which the upload began.
 */
#ifndef LARDER_MASTER_S3_NAMES_H
#define LARDER_MASTER_S3_NAMES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/format/key.h"

#define NAMES_BUCKETS KEY_INTERNAL "b"
#define NAMES_PARTS   KEY_INTERNAL "p"
#define NAMES_UPLOADS KEY_UPLOADS

enum { UPLOAD_ID = 32, UPLOAD_TAIL = 1 + UPLOAD_ID, PART_TAIL = 6, PARTS_MAX = 10000 };

/* `of` is a key in a bucket. False: that is no id. */
void names_bucket(struct key *to, const struct key *key);
bool names_upload(struct key *to, const struct key *key, const char *id) MUST_CHECK;
void names_part(struct key *to, const struct key *upload, unsigned number);

bool names_new_id(char id[UPLOAD_ID + 1]) MUST_CHECK;
uint64_t names_time(const char *id); /* unix milliseconds */
/* The mark of the upload that a part or a mark is of. False: it is neither. */
bool names_upload_of(struct key *to, const char *internal, size_t len) MUST_CHECK;
unsigned names_number(const char *part, size_t len);

#endif
