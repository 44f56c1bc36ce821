/* Decrypts a file of the copy whose object has the store's key, as its bytes arrive. */
#pragma once

#include <stddef.h>

struct destination;
struct key;
struct meta;
struct plain_frames;

/* Returns NULL unless the ring of the process has the key, and the label is valid for `name`. */
[[nodiscard]] struct plain_frames *plain_frames_new(const struct meta *meta, const struct key *name,
                                                    struct destination *output);
/* Writes each frame once it is complete and authentic. Returns false if the output has failed.
 * After a frame that is not authentic, it writes nothing more. */
[[nodiscard]] bool plain_frames_add(struct plain_frames *plain, const char *data, size_t len);
/* Returns whether all of the object has been written. */
[[nodiscard]] bool plain_frames_are_complete(const struct plain_frames *plain);
void plain_frames_free(struct plain_frames *plain); /* Accepts NULL. */
