/* Objects that have the store's key (common/store_key/key_ring.h) can be restored only with a
 * night that has that key. A list of keys is a text with each key's ID, followed by a space. */
#pragma once

struct buf;
struct json;
struct key_lines;

/* Adds the keys of the lines' objects, unless the list has them. */
void needed_keys_add(struct buf *needed, const struct key_lines *lines);
/* Returns whether `text` has the ID of each key in the list. */
[[nodiscard]] bool needed_keys_are_in(const struct buf *needed, const char *text);
/* Returns the list of the keys that the member `store` of a night's head has. That may be NULL. */
const char *needed_keys_saved(const struct json *store);
