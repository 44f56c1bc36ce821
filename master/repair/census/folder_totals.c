/*
 * Adds up the objects and bytes of each bucket and of its folders. See folder_totals.h.
 *
 * Keys arrive in order, so nearly every key is in the same folder as the one before it. But a
 * bucket's versions, uploads and parts are elsewhere in the index (version.h, s3/names.h), so a
 * folder must also be found by its name.
 */
#include "master/repair/census/folder_totals.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "common/encryption/cipher_label.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/record.h"
#include "common/format/objects/version.h"
#include "master/index/cache/intern.h"

struct folder {
    const char *prefix;
    uint64_t figures[TOTAL_FIGURES];
    uint32_t children; /* The number of folders in it that are in the table. */
    bool unlisted;     /* Some folder in it is not in the table. */
};

/* All folders of one depth. */
struct level {
    struct intern *prefixes;
    struct folder *list; /* In the order of the prefixes' numbers, until the table is finished. */
    size_t count, capacity;
    size_t last, last_len; /* The index of the folder that was found last, and its prefix length. */
};

struct folder_totals {
    struct folder store;
    struct level buckets, folders;
};

/* --- Adding keys --- */

/* Finds or adds the folder whose prefix is the first `len` bytes of `key`. Returns NULL if it does
 * not fit. */
static struct folder *find_folder(struct level *level, struct folder *parent, const char *key,
                                  size_t len)
{
    char prefix[TOTALS_PREFIX_MAX + 1];
    if (len == level->last_len && memcmp(level->list[level->last].prefix, key, len) == 0)
        return &level->list[level->last];

    /* Prefixes are numbered from 1 in the order in which they first appear, so a number above
     * `count` belongs to a new folder. 0 means that the prefix does not fit. */
    uint16_t number = 0;
    if (len <= TOTALS_PREFIX_MAX) {
        *(char *)mempcpy(prefix, key, len) = 0;
        number = intern_number(level->prefixes, prefix);
    }

    if (!number) {
        parent->unlisted = true;
        return NULL;
    }

    if (number > level->count) {
        level->list = grow_list(level->list, level->count, &level->capacity, sizeof *level->list);
        level->list[level->count++] =
            (struct folder){.prefix = intern_text(level->prefixes, number)};
        parent->children++;
    }

    level->last = number - 1U;
    level->last_len = len;
    return &level->list[level->last];
}

/* Counts one key in `figure`. In enum totals_figure, the next two figures are the bytes of such
 * keys, and the number of those whose size is unknown. TOTAL_UPLOADS has no such figures. */
static void add_to(struct folder *folder, enum totals_figure figure, const struct meta *meta)
{
    folder->figures[figure]++;
    if (figure == TOTAL_UPLOADS)
        return;

    if (meta)
        folder->figures[figure + 1] += meta_client_size(meta);
    else
        folder->figures[figure + 2]++;
}

/* Adds to all folders that contain the client's key `key`. */
static void add_key(struct folder_totals *totals, const char *key, size_t len,
                    enum totals_figure figure, const struct meta *meta)
{
    const char *end = key + len, *slash = len > 1 ? memchr(key + 1, '/', len - 1) : NULL;
    add_to(&totals->store, figure, meta);

    if (!slash)
        return;

    const char *below = slash + 1;
    struct folder *bucket =
        find_folder(&totals->buckets, &totals->store, key, (size_t)(below - key));
    if (!bucket)
        return;
    add_to(bucket, figure, meta);
    if (bucket->unlisted)
        return;

    slash = memchr(below, '/', (size_t)(end - below));
    if (!slash)
        return;

    struct folder *folder = find_folder(&totals->folders, bucket, key, (size_t)(slash + 1 - key));
    if (folder)
        add_to(folder, figure, meta);
    bucket->unlisted |= bucket->children > TOTALS_PER_BUCKET;
}

/* Makes sure that an empty bucket is listed. `name` is "/BUCKET". */
static void add_bucket(struct folder_totals *totals, const char *name, size_t len)
{
    char prefix[KEY_BUCKET_MAX + 2];
    if (len >= sizeof prefix)
        return;

    *(char *)mempcpy(prefix, name, len) = '/';
    (void)find_folder(&totals->buckets, &totals->store, prefix, len + 1);
}

void folder_totals_add(struct folder_totals *totals, const char *key, size_t len,
                       const struct record_view *view, const struct meta *meta)
{
    const size_t skip = strlen(KEY_INTERNAL) + 1; /* The letter after the prefix is the kind. */
    struct version_parts version;
    if (!key_is_internal(key, len)) {
        add_key(totals, key, len, TOTAL_OBJECTS, meta);
    } else if (version_key_split(key, len, &version)) {
        if (version.id.kind != VERSION_SIDECAR && !naming_is_marker(view->naming))
            add_key(totals, version.key, version.len, TOTAL_VERSIONS, meta);
    } else if (len > skip) {
        /* The kinds are 'b' for a bucket's marker, 'u' for an upload and 'p' for a part. The last
         * two count in the folder of the future object, whose key ends at the byte 0x01. */
        const char kind = key[skip - 1], *name = key + skip;
        const char *upload_id = memrchr(name, '\1', len - skip);
        if (kind == 'b')
            add_bucket(totals, name, len - skip);
        else if (upload_id && (kind == 'p' || kind == 'u'))
            add_key(totals, name, (size_t)(upload_id - name),
                    kind == 'p' ? TOTAL_PARTS : TOTAL_UPLOADS, meta);
    }
}

/* --- Reading --- */

static int by_prefix(const void *a, const void *b)
{
    return strcmp(((const struct folder *)a)->prefix, ((const struct folder *)b)->prefix);
}

void folder_totals_finish(struct folder_totals *totals)
{
    if (totals->buckets.count)
        qsort(totals->buckets.list, totals->buckets.count, sizeof(struct folder), by_prefix);
    if (totals->folders.count)
        qsort(totals->folders.list, totals->folders.count, sizeof(struct folder), by_prefix);
}

/* Returns the index of the first folder whose prefix is not less than `prefix`. */
static size_t first_from(const struct level *level, const char *prefix)
{
    size_t low = 0, high = level->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(level->list[middle].prefix, prefix) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Returns true if one of the first `shown` figures is not 0. A caller that may see all figures also
 * sees empty folders. */
static bool is_shown(const struct folder *folder, size_t shown)
{
    for (size_t i = 0; i < shown; i++)
        if (folder->figures[i])
            return true;
    return shown == TOTAL_FIGURES;
}

static void read_rows(const struct level *level, struct totals_page *page)
{
    size_t len = strlen(page->prefix);
    const char *start = strcmp(page->start, page->prefix) > 0 ? page->start : page->prefix;
    for (size_t i = first_from(level, start); i < level->count; i++) {
        const struct folder *folder = &level->list[i];
        if (strncmp(folder->prefix, page->prefix, len) != 0)
            return;
        if (!is_shown(folder, page->shown))
            continue;
        if (page->count == page->limit) {
            (void)stpcpy(page->next, folder->prefix);
            return;
        }

        struct totals_row *row = &page->rows[page->count++];
        (void)stpcpy(row->prefix, folder->prefix);
        memcpy(row->figures, folder->figures, sizeof row->figures);
    }
}

void folder_totals_read(const struct folder_totals *totals, struct totals_page *page)
{
    const struct level *buckets = &totals->buckets;
    const struct folder *folder = &totals->store;
    bool is_store = !page->prefix[1];
    if (!is_store) {
        size_t at = first_from(buckets, page->prefix);
        if (at == buckets->count || strcmp(buckets->list[at].prefix, page->prefix) != 0) {
            /* The bucket is empty, unless it is one of those that did not fit. */
            page->complete = page->listed = !totals->store.unlisted;
            return;
        }
        folder = &buckets->list[at];
    }

    memcpy(page->total, folder->figures, sizeof page->total);
    page->complete = true;
    page->listed = !folder->unlisted;
    if (is_store || page->listed)
        read_rows(is_store ? buckets : &totals->folders, page);
}

struct folder_totals *folder_totals_new(void)
{
    struct folder_totals *totals = xcalloc(1, sizeof *totals);
    totals->buckets.prefixes = intern_new();
    totals->folders.prefixes = intern_new();
    return totals;
}

void folder_totals_free(struct folder_totals *totals)
{
    if (!totals)
        return;

    intern_free(totals->buckets.prefixes);
    intern_free(totals->folders.prefixes);
    free(totals->buckets.list);
    free(totals->folders.list);
    free(totals);
}
