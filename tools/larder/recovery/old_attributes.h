/* Reads the extended attributes of a file on an old disk (larder-files(5), 'Attributes'). */
#ifndef LARDER_TOOLS_OLD_ATTRIBUTES_H
#define LARDER_TOOLS_OLD_ATTRIBUTES_H

#include "common/base/buf.h"
#include "common/base/hashes/block_digest.h"
#include "tools/larder/recovery/scan.h"

/* Sets the members of `file` that come from attributes. Those that are missing stay zero, and so
 * does `created` if no master wrote the file. `file->headers` points into `headers`. */
void old_attributes_read(const char *path, struct scan_file *file, struct buf *headers);

/* Returns true if the file has a block digest in place of its MD5, and its content matches. */
bool old_attributes_check_digest(int fd) MUST_CHECK;

#endif
