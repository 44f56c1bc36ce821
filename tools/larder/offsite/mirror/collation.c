/* In the temporary file, each record is a key, a NUL, a byte for the source, a text and a NUL. */
#include "tools/larder/offsite/mirror/collation.h"

#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/table.h"
#include "tools/larder/offsite/medium/scratch.h"

void collation_add(struct collation *collation, const char *key, enum collation_source source,
                   const char *text)
{
    if (!collation->file && !collation->has_failed)
        collation->file = scratch_open();
    collation->has_failed |= !collation->file;
    if (collation->has_failed)
        return;

    collation->offsets = grow_list(collation->offsets, collation->count, &collation->capacity,
                                   sizeof *collation->offsets);
    collation->offsets[collation->count++] = collation->size;

    collation->size += fwrite(key, 1, strlen(key) + 1, collation->file);
    collation->size += fwrite(&(char){(char)source}, 1, 1, collation->file);
    collation->size += fwrite(text, 1, strlen(text) + 1, collation->file);
}

static int order_records(const void *first, const void *second, void *mapped)
{
    const size_t *a = first, *b = second;
    int order = strcmp((char *)mapped + *a, (char *)mapped + *b);
    return order ? order : (*a > *b) - (*a < *b);
}

bool collation_sort(struct collation *collation)
{
    if (collation->has_failed || !collation->count)
        return !collation->has_failed;

    collation->mapped = scratch_map(collation->file, collation->size);
    if (!collation->mapped)
        return false;

    qsort_r(collation->offsets, collation->count, sizeof *collation->offsets, order_records,
            collation->mapped);
    return true;
}

struct collated_key collation_take(const struct collation *collation, size_t *position)
{
    struct collated_key found = {.key = collation->mapped + collation->offsets[*position]};
    for (; *position < collation->count; ++*position) {
        const char *key = collation->mapped + collation->offsets[*position];
        if (strcmp(key, found.key) != 0)
            break;

        const char *source = key + strlen(key) + 1;
        found.texts[(size_t)*source] = source + 1;
    }
    return found;
}

void collation_free(struct collation *collation)
{
    if (collation->mapped)
        (void)munmap(collation->mapped, collation->size);
    scratch_close(collation->file);
    free(collation->offsets);
    *collation = (struct collation){};
}
