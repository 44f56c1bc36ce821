/*
 * The key filter is an in-memory Bloom filter that lets most lookups of missing keys skip LevelDB.
 * It never reports an existing key as missing. Every key is added before it becomes visible in the
 * index, and keys are never removed.
 *
 * The filter takes effect only after the keys that existed at startup have been added
 * (index_warm.c). It is disabled permanently if the database is replaced, or if it is too full to
 * be useful. All functions are thread-safe, except for those that create and free it.
 */
#pragma once

#include <stddef.h>

struct key;
struct key_filter;

/* Creates a filter that grows to the given size. With ten bits per key, fewer than 2% of missing
 * keys are false positives. It is useful down to about 3.5 bits per key. Returns NULL if out of
 * memory. */
[[nodiscard]] struct key_filter *key_filter_new(size_t bytes);
/* Frees the filter, which may be NULL. */
void key_filter_free(struct key_filter *key_filter);

/* Adds a key that is in the index or is about to be written. */
void key_filter_add(struct key_filter *key_filter, const char *key, size_t len);
/* Enables the filter, after all existing keys have been added. */
void key_filter_complete(struct key_filter *key_filter);
/* Disables the filter permanently, because the database may be replaced. */
void key_filter_disable(struct key_filter *key_filter);
[[nodiscard]] bool key_filter_is_disabled(const struct key_filter *key_filter);

/* Returns true if the key is certainly not in the index. */
[[nodiscard]] bool key_filter_lacks(const struct key_filter *key_filter, const char *key,
                                    size_t len);
/* Returns true if the index certainly has no history key (common/format/objects/version.h) for
 * `key`. */
[[nodiscard]] bool key_filter_lacks_history(const struct key_filter *key_filter,
                                            const struct key *key);
