/* Compares the documents of buckets' settings. */
#pragma once

#include "common/base/buf.h"

struct json;

/* Returns a checksum of an XML or JSON document that does not depend on the order of its parts. */
uint64_t import_digest(const struct buf *document);
/* Returns import_digest() of the value's text. */
uint64_t import_digest_json(const struct json *value);
