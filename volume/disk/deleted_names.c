/* Keeps the names of recently deleted files in two Bloom filters, of which the older expires. Each
 * name sets four bits in one word. */
#include "volume/disk/deleted_names.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/table.h"

/* With 30,000 names in a filter, fewer than 1% of all other names match. */
enum { WORDS = 8192, BITS_PER_NAME = 4 };

struct place {
    size_t word;
    uint64_t bits;
};

static struct place place_of(const char *file)
{
    uint64_t hash = hash_bytes(0, file, strlen(file));
    struct place place = {.word = (hash >> 32) % WORDS};
    for (int i = 0; i < BITS_PER_NAME; i++, hash /= 64)
        place.bits |= UINT64_C(1) << hash % 64;
    return place;
}

void deleted_names_add(struct deleted_names *names, const char *file)
{
    const struct place place = place_of(file);
    if (!names->newer)
        names->newer = xcalloc(WORDS, sizeof *names->newer);
    names->newer[place.word] |= place.bits;
}

static bool has(const uint64_t *filter, struct place place)
{
    return filter && (filter[place.word] & place.bits) == place.bits;
}

bool deleted_names_may_have(const struct deleted_names *names, const char *file)
{
    const struct place place = place_of(file);
    return has(names->newer, place) || has(names->older, place);
}

void deleted_names_age(struct deleted_names *names)
{
    free(names->older);
    *names = (struct deleted_names){.older = names->newer};
}

void deleted_names_free(struct deleted_names *names)
{
    free(names->newer);
    free(names->older);
    *names = (struct deleted_names){};
}
