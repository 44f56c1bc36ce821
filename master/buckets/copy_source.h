/* Reads the header x-amz-copy-source. Copies and policies both use this module, so that no spelling
 * of a source evades a Deny. */
#pragma once

struct buf;

/* Splits "[/]BUCKET/KEY[?versionId=ID]". Appends the percent-encoded path, with its leading slash,
 * to `path`. Returns ID, which points into `source`, or NULL if there is none. */
const char *copy_source_split(const char *source, struct buf *path);
