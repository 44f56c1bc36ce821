/*
 * A presigned URL carries headers such as x-amz-meta-owner as query parameters, because the client
 * that uses the URL sends no special headers. This module turns them back into headers.
 */
#pragma once

#include "common/format/network/query.h"
#include "common/http/http_head.h"

/* Returns whether the parameter stands for a header or belongs to a signature. Such a parameter is
 * not one of the S3 operation's own parameters. */
[[nodiscard]] bool query_headers_covers(const struct parameter *parameter);

/*
 * Sets `*merged` to a copy of `head` that also has the headers from the query, or to NULL if the
 * query has none. The caller frees the copy, which points into the same bytes as `head`.
 *
 * Returns ST_BAD_REQUEST if a name or a value is not valid in a header, or if an x-amz- name has
 * two different values. Returns ST_METADATA_TOO_LARGE if there are too many headers.
 */
[[nodiscard]] enum status query_headers_merge(const struct http_head *head,
                                              struct http_head **merged);
