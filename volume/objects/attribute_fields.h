/* Parses an object's MD5, size and creation time, from the compact attribute or separate ones. */
#pragma once

#include "common/format/objects/compact_attribute.h"
#include "volume/objects/store.h"

/* Sets `md5`, `has_size`, `size`, `created`, `no_epoch` and `malformed` in `attributes`. A separate
 * attribute may be absent, but the compact one is malformed unless it has the MD5 and the size. */
void attribute_fields_parse(struct compact_fields fields, bool compact,
                            struct store_attributes *attributes);
