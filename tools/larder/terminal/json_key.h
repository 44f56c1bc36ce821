/* Writes a key into JSON. Keys are percent-encoded there, because they may contain any bytes. */
#ifndef LARDER_TOOLS_JSON_KEY_H
#define LARDER_TOOLS_JSON_KEY_H

#include <stddef.h>

struct buf;

/* Adds the member "key" to the open object; see json_writer.h. */
void json_key_put(struct buf *out, const void *key, size_t len);

#endif
