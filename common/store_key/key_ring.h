/*
 * The *store's key* encrypts objects for which the client sends no key (SSE-S3). It is derived from
 * the cluster secret, so whatever gives that secret back gives the key back too.
 *
 * A *key ring* also has the keys of former cluster secrets, and those of a store that was restored
 * into this one. Rings are only ever merged. Their *plain form* has a line with each key. Their
 * *wrapped form* has a line with each key's ID, and that key encrypted with a cluster secret.
 */
#pragma once

#include "common/encryption/client_key.h"

struct buf;
struct cluster_secret;

enum { KEY_RING_MAX = 256, KEY_RING_WRAPPED_MAX = KEY_RING_MAX * 128 };
enum { STORE_KEY_ID_TEXT = 2 * STORE_KEY_ID_SIZE + 1 };

/* A zeroed struct is an empty ring. Any thread may read a ring while another adds to it. */
struct key_ring {
    _Atomic size_t count;
    struct client_key keys[KEY_RING_MAX];
};

/* Returns the keys that this process knows. */
struct key_ring *key_ring_of_process(void);

/* These two return the key in the ring. They return NULL if there is no such secret, or if the ring
 * is full. The previous secret is that of secret_setup_previous(). */
const struct client_key *key_ring_add_secret(struct key_ring *ring,
                                             const struct cluster_secret *secret);
const struct client_key *key_ring_add_previous_secret(struct key_ring *ring);
/* Returns NULL if the ring lacks the key. */
const struct client_key *key_ring_find(const struct key_ring *ring,
                                       const unsigned char id[STORE_KEY_ID_SIZE]);

/* Appends each key's ID, followed by a space. */
void key_ring_list_ids(const struct key_ring *ring, struct buf *out);
/* Appends the plain form. */
void key_ring_format(const struct key_ring *ring, struct buf *out);
/* Adds the keys in a plain form. Returns false if it is malformed, or if the ring is full. */
[[nodiscard]] bool key_ring_parse(struct key_ring *ring, const char *text);

/* Adds each key of a wrapped form that `secret`, or the previous secret, opens. Returns how many
 * keys it has opened. */
size_t key_ring_unwrap(struct key_ring *ring, const char *wrapped,
                       const struct cluster_secret *secret);
/* Appends the wrapped form of the ring's union with `earlier`, which is a wrapped form too. Its
 * lines stay as they are if `secret` opens them, or if the ring lacks their keys. The result
 * therefore equals `earlier` if nothing needs to be saved. */
[[nodiscard]] bool key_ring_wrap(const struct key_ring *ring, const char *earlier,
                                 const struct cluster_secret *secret, struct buf *out);
/* Returns whether key_ring_wrap() would change a wrapped form. */
[[nodiscard]] bool key_ring_needs_saving(const struct key_ring *ring, const char *wrapped,
                                         const struct cluster_secret *secret);
/* Finds the ID of a key that a wrapped form has, but the ring lacks. Returns false if there is
 * none. */
[[nodiscard]] bool key_ring_find_missing(const struct key_ring *ring, const char *wrapped,
                                         char id[STORE_KEY_ID_TEXT]);
/* Returns whether one wrapped form has every ID of another. */
[[nodiscard]] bool key_ring_includes(const char *wrapped, const char *other);
