/* S3's operations, by their files, and what they need of each other. Each ends by answering. */
#ifndef LARDER_MASTER_S3_OPERATIONS_H
#define LARDER_MASTER_S3_OPERATIONS_H

#include <stdbool.h>

#include "master/objects/edit.h"

struct http_request;
struct s3;

/* buckets.c */
void s3_list_buckets(struct s3 *s3);
void s3_create_bucket(struct s3 *s3);
void s3_head_bucket(struct s3 *s3);
void s3_delete_bucket(struct s3 *s3);
/* Whether the bucket of a key exists: ST_OK, ST_NOT_FOUND; perhaps before it returns. `marks`, for
 * the request's own: it is to stay when its keys have gone. */
void s3_find_bucket_eager(struct s3 *s3, const struct key *key, bool will_mark,
                          void (*found)(struct s3 *s3, enum status st));
/* s3_fail() that tells a missing key from a missing bucket. */
void s3_fail_reading(struct s3 *s3, const struct key *key, enum status st);
/* Like s3_answer(), for a request that has changed something in its bucket. If the bucket has no
 * marker yet, it gets one first, so that it remains when its last key is deleted. `status` is 200
 * or 204. */
void s3_answer_change(struct s3 *s3, int status);

/* Gives the bucket that marker before keys are deleted, so that it does not vanish in between.
 * `done` gets `s3` as its argument, and should ignore the status. */
void s3_keep_bucket(struct s3 *s3, edit_done *done);

/* settings.c */
void s3_get_setting(struct s3 *s3);
void s3_put_acl(struct s3 *s3);
void s3_delete_setting(struct s3 *s3);
/* Returns the name of the bucket setting that the query names, or NULL. */
const char *s3_named_setting(const struct s3 *s3);

/* lists.c */
void s3_list_objects(struct s3 *s3);
void s3_list_versions(struct s3 *s3);
void s3_list_uploads(struct s3 *s3);

/* get_object.c, attributes.c */
void s3_get_object(struct s3 *s3);
void s3_get_attributes(struct s3 *s3);

/* put_object.c */
void s3_put_object(struct s3 *s3);
void s3_create_upload(struct s3 *s3);
void s3_upload_part(struct s3 *s3);
/* Stores `put`, or deletes the key where that is NULL; a client's key under the request's
 * conditions and --overwrite. Calls `done` once; with an error perhaps before it returns.
 * ST_WRONG_SHARD, where `put` has a source: see s3_follow(). */
void s3_edit(struct s3 *s3, const struct key *key, struct put_operation *put, edit_done *done,
             void *arg);
/* s3_fail() for that: an If-Match where there is no value is a missing key. */
void s3_fail_writing(struct s3 *s3, enum status st, const char *why);

/* delete_objects.c */
void s3_delete_object(struct s3 *s3);
void s3_delete_objects(struct s3 *s3);
edit_done s3_deleted; /* answers; its `arg` is the struct s3 */

/* uploads.c, complete.c */
void s3_list_parts(struct s3 *s3);
void s3_abort_upload(struct s3 *s3);
void s3_complete_upload(struct s3 *s3);
/* The mark of the upload that the request names. False: that is no upload's id. */
bool s3_name_upload(const struct s3 *s3, struct key *upload) MUST_CHECK;
/* The part that it names. False: it names none. */
bool s3_name_part(const struct s3 *s3, struct key *part) MUST_CHECK;
/* Looks for that mark; `found` gets the struct s3, perhaps before this returns. */
void s3_find_upload(struct s3 *s3, void (*found)(void *s3, enum status st));
/* For `found`. False: the request was answered. */
bool s3_is_open(struct s3 *s3, enum status st) MUST_CHECK;

/* forward.c */
/* To that shard; 0: to the writer of this one. */
void s3_forward(struct s3 *s3, unsigned shard);
/* The key that the operation writes has left: it is dropped here, and begins anew at the key's
 * shard. 503 where its body is gone. */
void s3_follow(struct s3 *s3, const struct key *key);
/* Whether this master takes it as one that was passed on. */
bool s3_is_wrapped(const struct worker *worker, const struct http_request *req) MUST_CHECK;
/* Gives a request that was passed on the head that its client sent. False: it was answered. */
bool s3_unwrap(struct s3 *s3) MUST_CHECK;

#endif
