/* The parts of buckets.c that the other files in this folder use. */
#pragma once

#include "master/objects/edit.h"

struct s3;

/* Writes the marker of the request's bucket, or deletes it if `exists` is false. */
void s3_change_marker(struct s3 *s3, bool exists, edit_done *done);
/* Returns whether a new bucket may have the name in the request. */
bool s3_is_valid_bucket_name(const struct s3 *s3);
/* Writes the name of the request's bucket, without its slashes. */
void s3_bucket_name(const struct s3 *s3, char name[KEY_BUCKET_MAX + 1]);
/* Searches for any object, version or delete marker in the request's bucket. */
void s3_search_contents(struct s3 *s3, void (*found)(struct s3 *s3, enum status st));
