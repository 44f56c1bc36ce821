/* Reads the extended attributes of a file on an old disk (larder-files(5), 'Attributes'). */
#pragma once

#include "common/base/buf.h"
#include "common/base/hashes/block_digest.h"
#include "tools/larder/recovery/scan.h"

/* Sets the members of `file` that come from attributes. Those that are missing stay zero, and so
 * does `created` if no master wrote the file. `file->headers` points into `headers`. */
void old_attributes_read(const char *path, struct scan_file *file, struct buf *headers);

enum old_check { OLD_UNVERIFIABLE, OLD_INTACT, OLD_CORRUPT };

/* Checks a replica against its own MD5 attribute, or else against the block digest that it has
 * while its MD5 is pending. `md5` is the MD5 of the file's actual content. */
[[nodiscard]] enum old_check old_attributes_check(int fd, const char *md5);
