/* Compares the documents of buckets' settings. */
#ifndef LARDER_TOOLS_IMPORT_DIGEST_H
#define LARDER_TOOLS_IMPORT_DIGEST_H

#include "common/base/buf.h"

/* Returns a checksum of an XML or JSON document that does not depend on the order of its parts. */
uint64_t import_digest(const struct buf *document);

#endif
