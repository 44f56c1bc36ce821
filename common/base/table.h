/*
 * These are the building blocks of in-memory tables: a hash function, growable arrays, a
 * comparator and large allocations.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Returns a random seed for hash_bytes(), so that clients cannot choose keys that collide. */
uint64_t hash_seed(void);
/* Returns a fast, non-cryptographic hash. The result depends on the machine's byte order, so it
 * must not be stored or sent. */
uint64_t hash_bytes(uint64_t seed, const char *bytes, size_t len);

/* Ensures that `list`, which holds `count` items of `size` bytes, has space for one more. If
 * necessary, it doubles *capacity and reallocates the list. A new list is NULL with a capacity of
 * 0. Returns the list, which may have moved. */
[[nodiscard]] void *grow_list(void *list, size_t count, size_t *capacity, size_t size);

/* Compares two items of type uint64_t, for qsort() and bsearch(). */
int compare_uint64(const void *a, const void *b);

/* Maps `len` bytes of zeroed, page-aligned memory for a table that fills gradually. A page uses no
 * physical memory until it is written. Returns NULL on failure. */
[[nodiscard]] void *pages_map(size_t len);
/* Releases memory from pages_map(). `len` must be the original length. Accepts NULL. */
void pages_unmap(void *memory, size_t len);
