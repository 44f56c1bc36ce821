/*
 * Uploads from HTML forms (PostObject). A form is translated into the PutObject request that it
 * stands for, which then takes the same route as any other.
 */
#pragma once

#include "master/s3/errors.h"

struct post_object;
struct http_source;
struct s3;

/* Returns whether the request is a POST with a form's Content-Type, and a query that selects no
 * operation. It is an upload form if its target is a bucket. */
[[nodiscard]] bool s3_may_be_post_object(const struct s3 *s3);
/*
 * Reads the fields, and checks their signature and their policy. Unless it refuses the request, it
 * then calls `ready` with the struct s3, in which it has set these members:
 *
 * - `head` is the equivalent PUT.
 * - `signer` is the account that signed the form. It stays zero for an unsigned form.
 * - `document` is the part of the body that has been read, which forwarding must send first.
 */
void s3_read_post_object(struct s3 *s3, void (*ready)(void *s3));

/* Returns the source of the file's bytes. */
struct http_source *post_object_source(struct post_object *post);
/* Returns the error that made that source fail and sets *why, or returns S3_OK. */
enum s3_error post_object_error(const struct post_object *post, const char **why);
/* Adds the limit to an error response, if the file is too large or too small for the policy. */
void s3_xml_post_limit(struct s3 *s3);
/* Prepares the response that the form asks for after a successful upload, and returns its
 * status. */
int s3_post_result(struct s3 *s3, const char *md5);
void post_object_free(struct post_object *post); /* Accepts NULL. */
/* Returns the field of the form that begins with the access key, or NULL. */
const char *post_object_credential(const struct s3 *s3);
