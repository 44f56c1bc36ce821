/*
 * Implements the part of MinIO's admin API that init scripts use through `mc admin` and `mc quota`.
 * Each command is an operation of the S3 endpoint, which authenticates, forwards and logs it like
 * any other operation. Errors are sent as S3's XML with MinIO's error codes, because mc accepts XML
 * as well as JSON.
 */
#pragma once

#include "master/s3/dispatch.h"

struct http_head;

/* Returns whether the method, the path and the parameters are those of a supported command. */
[[nodiscard]] bool mc_is_command(const struct http_head *head);

/* Sets the operation and the target of a request for which s3_is_minio_admin() holds. Returns false
 * if the request was refused. */
[[nodiscard]] bool mc_dispatch(struct s3 *s3);
