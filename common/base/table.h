/* What tables in memory are made of: hashes, lists that grow, large pieces of memory. */
#ifndef LARDER_COMMON_TABLE_H
#define LARDER_COMMON_TABLE_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"

/* A number that strangers do not know, so that they cannot choose what collides. */
uint64_t hash_seed(void);
/* Each bit of it depends on many of the bytes and of the seed. Not for what is kept or sent. */
uint64_t hash_bytes(uint64_t seed, const char *bytes, size_t len);

/* Makes sure that one more item of `size` bytes fits behind the `count` ones of `list`, which has
 * *room items' room (both may be nothing yet); it doubles. Returns the list, which may have moved:
 * the caller owns it instead of the old one. NULL: no memory; list and *room are as before. */
void *grow_list(void *list, size_t count, size_t *capacity, size_t size) MUST_CHECK;

/* `len` bytes of zeros, at the beginning of a page, for a table that is filled little by little: no
 * page is taken before it is written to. NULL: there is no room. */
void *pages_map(size_t len) MUST_CHECK;
/* What pages_map() gave, with the same length; NULL is fine. */
void pages_unmap(void *memory, size_t len);

#endif
