/* Finds a bucket's settings in the table. table.c explains why readers need no lock. */
#include <string.h>

#include "master/buckets/table.h"
#include "master/context.h"

size_t bucket_list_position(const struct bucket_list *list, const char *name, size_t len)
{
    size_t low = 0, high = list->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const char *other = list->entries[middle]->bucket;
        if (key_order(other, strlen(other), name, len) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct bucket_settings *buckets_find(const struct buckets *buckets, const char *name,
                                           size_t len)
{
    const struct bucket_list *list = buckets->list;
    size_t at = bucket_list_position(list, name, len);
    const struct bucket_settings *found = at < list->count ? list->entries[at] : NULL;
    return found && !key_order(found->bucket, strlen(found->bucket), name, len) ? found : NULL;
}

bool bucket_settings_incomplete(const struct master *master)
{
    const struct buckets *buckets = master->buckets;
    if (!buckets)
        return false;
    const struct bucket_list *list = buckets->list;
    return list->incomplete || buckets->left_behind || (buckets->expects_copies && !list->count);
}

static const struct bucket_settings none, unknown = {.unknown = true};

const struct bucket_settings *bucket_settings_named(const struct master *master, const char *name,
                                                    size_t len)
{
    if (bucket_settings_incomplete(master))
        return &unknown;
    const struct bucket_settings *found = buckets_find(master->buckets, name, len);
    return found ? found : &none;
}

const struct bucket_settings *bucket_settings_of(const struct master *master, const char *path,
                                                 size_t len)
{
    const char *end = master->buckets && len > 1 ? memchr(path + 1, '/', len - 1) : NULL;
    if (!end || key_is_admin(path, len))
        return &none;
    return bucket_settings_named(master, path + 1, (size_t)(end - path) - 1);
}

const struct bucket_settings *bucket_settings_next(const struct master *master, const char *after)
{
    if (!master->buckets)
        return NULL;
    const struct bucket_list *list = master->buckets->list;
    /* The name with its NUL sorts directly after the name itself. */
    size_t at = bucket_list_position(list, after, strlen(after) + 1);
    return at < list->count ? list->entries[at] : NULL;
}
