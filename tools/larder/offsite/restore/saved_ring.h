/* Opens the key ring that a night has saved with the root password. A restore needs it for the
 * objects that have the store's key. */
#pragma once

struct source;

/* Adds the keys in `plain`, which comes from a night's content, to the ring of the process. */
void saved_ring_add(const char *plain);
/* Gives the ring of the process the source's `needed_keys`, and may ask for the password.
 * `dir` is as for store_keys_open(). Returns NULL, or the reason for a failure. */
[[nodiscard]] const char *saved_ring_open(struct source *source, const char *dir);
