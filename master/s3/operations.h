/*
 * Declares the S3 operations and the helpers that they share, grouped by source file. An operation
 * takes over the request, and eventually sends its response.
 */
#pragma once

#include "master/buckets/action.h"
#include "master/objects/edit.h"

struct http_request;
struct s3;

/* --- buckets.c, delete_bucket.c, list_buckets.c --- */
void s3_list_buckets(struct s3 *s3);
void s3_create_bucket(struct s3 *s3);
void s3_create_with_policy(struct s3 *s3);
void s3_head_bucket(struct s3 *s3);
void s3_delete_bucket(struct s3 *s3);
/* Refuses a DeleteBucket for a bucket that does not exist, once a rebuild would agree. */
void s3_delete_missing_bucket(struct s3 *s3);
/* Checks whether the bucket of `key` exists, and calls `found` with ST_OK, ST_NOT_FOUND or another
 * error. If `will_mark` is set and the bucket exists without a marker, sets s3->bucket_unmarked.
 * Use `will_mark` only for the request's own bucket. */
void s3_find_bucket_eager(struct s3 *s3, const struct key *key, bool will_mark,
                          void (*found)(struct s3 *s3, enum status st));
/* Works like s3_fail() for a failed read of `key`, but distinguishes a missing key from a missing
 * bucket. */
void s3_fail_reading(struct s3 *s3, const struct key *key, enum status st);
/* Works like s3_respond() for a request that has changed something in its bucket. If the bucket has
 * no marker yet, writes one first, so that the bucket remains when its last key is deleted. */
void s3_respond_to_change(struct s3 *s3, int status);
/* Writes the bucket marker, if it is missing, before keys are deleted, so that the bucket does not
 * vanish with its last key. `done` receives `s3` as its argument, and should ignore the status. */
void s3_keep_bucket_eager(struct s3 *s3, edit_done *done);

/* --- bucket_summary.c --- */
/* This operation is not part of S3, so s3_dispatch() never chooses it. */
extern const struct s3_operation s3_bucket_summary;

/* --- bucket_cors.c --- */
/* Adds the CORS headers to the future response. Returns true if it has responded and freed `s3`,
 * as it does for a preflight request (OPTIONS). Only the master that the client has connected to
 * calls it, after the path is parsed and before the request is authenticated. */
[[nodiscard]] bool s3_cors_respond(struct s3 *s3);

/* --- setting_operations.c --- */
void s3_get_setting(struct s3 *s3);
/* Accepts the document that turns off a feature that larder does not have. */
void s3_put_empty_setting(struct s3 *s3);
void s3_put_notification(struct s3 *s3);
void s3_put_policy(struct s3 *s3);
void s3_delete_setting(struct s3 *s3);
/* Handles PUT /BUCKET?give-up-lost-settings, which is not part of S3. */
void s3_give_up_settings(struct s3 *s3);
/* Returns the name of the bucket setting that the query names, or NULL. */
const char *s3_named_setting(const struct s3 *s3);
/* Returns the action for reading or deleting that setting, or S3_NO_ACTION if S3 has none. */
enum action s3_setting_action(const struct s3 *s3);

/* --- list_objects.c --- */
void s3_list_objects(struct s3 *s3);
void s3_list_versions(struct s3 *s3);
void s3_list_uploads(struct s3 *s3);

/* --- get_object.c, attributes.c --- */
void s3_get_object(struct s3 *s3);
void s3_get_attributes(struct s3 *s3);

/* --- put_object.c --- */
void s3_put_object(struct s3 *s3);
void s3_create_upload(struct s3 *s3);
void s3_upload_part(struct s3 *s3);
/*
 * Stores `put` under `key`, or deletes the key if `put` is NULL, and calls `done` once. The
 * request's conditions and --no-overwrite apply, unless the key is internal (names.h).
 *
 * If the key belongs to another shard, a deletion or the write of an empty marker is sent there
 * automatically. A write that reads its bytes from `put->source` is not. In that case, `done`
 * receives ST_WRONG_SHARD and should call s3_follow_key().
 */
void s3_edit(struct s3 *s3, const struct key *key, struct put_operation *put, edit_done *done,
             void *arg);
/* Works like s3_fail() for an error from s3_edit(), but reports a failed If-Match on a missing
 * object as NoSuchKey. */
void s3_fail_writing(struct s3 *s3, enum status st, const char *why);

/* --- delete_objects.c --- */
void s3_delete_object(struct s3 *s3);
void s3_delete_objects(struct s3 *s3);
edit_done s3_deleted; /* Sends the response to a deletion. Its `arg` is the struct s3. */

/* --- uploads.c, complete.c --- */
void s3_list_parts(struct s3 *s3);
void s3_abort_upload(struct s3 *s3);
void s3_complete_upload(struct s3 *s3);
/* Builds the key of the upload marker that the request names. Returns false if the upload ID is
 * missing or malformed. */
[[nodiscard]] bool s3_name_upload(const struct s3 *s3, struct key *upload);
/* Builds the key of the part that the request names. Returns false if the upload ID is invalid, or
 * if the part number is malformed or greater than PARTS_MAX. A part number that is missing or 0 is
 * not detected here. */
[[nodiscard]] bool s3_name_part(const struct s3 *s3, struct key *part);
/* Checks whether the request's upload marker exists, and calls `found` with the struct s3 and the
 * result. */
void s3_find_upload(struct s3 *s3, void (*found)(void *s3, enum status st));
/* Returns true if `st`, the result of looking up an upload marker, is ST_OK. Otherwise refuses the
 * request and returns false. */
[[nodiscard]] bool s3_is_open(struct s3 *s3, enum status st);

/* --- forward.c --- */
/* Forwards the request to a shard, or to the leader of the local shard if `shard` is 0. */
void s3_forward(struct s3 *s3, unsigned shard);
/* Waits for a leader, which may be this master, and forwards the request to it. */
void s3_forward_to_leader(struct s3 *s3);
/* Abandons the operation because `key` has moved, and forwards the request to the key's new shard.
 * Responds with 503 if the body has already been read and was not saved. */
void s3_follow_key(struct s3 *s3, const struct key *key);
/* Returns whether this is a forwarded S3 request that this master accepts. */
[[nodiscard]] bool s3_is_wrapped(const struct worker *worker, const struct http_request *req);
/* Restores the path and headers that the client sent, in a forwarded request. Returns false if the
 * request was refused. */
[[nodiscard]] bool s3_unwrap(struct s3 *s3);
