/*
 * Protects the user metadata that rclone would turn into a file's attributes, such as s3fs's "uid"
 * and "mode". In a request with HEADER_FILE_OWNER, such names travel with the prefix "larder-".
 */
#pragma once

#include "common/base/buf.h"

struct http_head;

/* Both functions may return the text of `scratch`, an empty buffer that the caller checks. */

/* Returns the name under which the response to `head` has a stored header. */
const char *file_metadata_sent_name(const struct http_head *head, const char *name,
                                    struct buf *scratch);
/* Returns the name under which a header of the upload `head` is stored. Returns "" if the header
 * only describes the file in the copy. */
const char *file_metadata_stored_name(const struct http_head *head, const char *name,
                                      struct buf *scratch);
