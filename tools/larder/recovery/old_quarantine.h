/* Identifies the files in an old disk's quarantine. volume/scrub/quarantine.h has the format. */
#pragma once

#include "common/base/buf.h"

#define OLD_QUARANTINE "/.larder/quarantine"

/* Returns false if the entry `name` in the quarantine of `disk` is no replica or fragment, or if it
 * has since been replaced or deleted on that disk. Otherwise, it appends the file's former path
 * "aa/bb/NAME" to `former`, or nothing if that path is lost. */
[[nodiscard]] bool old_quarantine_identify(const char *disk, const char *name, struct buf *former);
