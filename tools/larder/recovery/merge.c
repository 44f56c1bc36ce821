/*
 * Two rows in the same order become one, as in merge sort. Neither side is held in memory: one page
 * of records, one group of files.
 *
 * The sides are not of one moment: the scan was made before, the list comes while clients go on. So
 * a key on one side alone proves nothing; verify takes it for suspect only.
 */
#include "tools/larder/recovery/merge.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "tools/larder/api/info.h"
#include "tools/larder/recovery/scan.h"

struct merge {
    struct keylist *list; /* fetches with the caller's client */
    struct scan_reader *reader;
    struct info info;        /* of the list's next key */
    struct scan_group group; /* of the scan's */
    struct scan_group none;  /* for keys of which nothing was found */
    bool list_ended, scan_ended;
    int order; /* which key was given out: below 0 the list's, above the scan's, 0: that of both.
                  The side moves on at the next call, so that what was given out stays until then */
};

struct merge *merge_new(struct keylist *list, const struct scan *scan)
{
    struct merge *merge = calloc(1, sizeof *merge);
    if (!merge) {
        keylist_free(list);
        return NULL;
    }
    info_init(&merge->info);
    merge->list = list;
    merge->reader = scan_reader_new(scan);
    if (merge->list && merge->reader)
        return merge;
    merge_free(merge);
    return NULL;
}

void merge_free(struct merge *merge)
{
    if (!merge)
        return;
    info_free(&merge->info);
    scan_group_free(&merge->group);
    keylist_free(merge->list);
    scan_reader_free(merge->reader);
    free(merge);
}

/* The order of LevelDB, which both sides are in. A side that has ended comes last. */
static int compare_sides(const struct merge *merge)
{
    const struct key *a = &merge->info.key;
    const struct key *b = &merge->group.key;
    if (merge->list_ended || merge->scan_ended)
        return merge->list_ended ? 1 : -1;
    int order = memcmp(a->bytes, b->bytes, a->len < b->len ? a->len : b->len);
    return order ? order : (a->len > b->len) - (a->len < b->len);
}

enum status merge_next(struct merge *merge, const struct info **info, struct scan_group **group)
{
    enum status st = ST_OK;
    if (merge->order <= 0 && !merge->list_ended)
        st = keylist_next(merge->list, &merge->info);
    merge->list_ended = merge->list_ended || st == ST_NOT_FOUND;
    if (st && st != ST_NOT_FOUND)
        return st;
    st = ST_OK;
    if (merge->order >= 0 && !merge->scan_ended)
        st = scan_next(merge->reader, &merge->group);
    merge->scan_ended = merge->scan_ended || st == ST_NOT_FOUND;
    if ((st && st != ST_NOT_FOUND) || (merge->list_ended && merge->scan_ended))
        return st ? st : ST_NOT_FOUND;
    merge->order = compare_sides(merge);
    merge->none.key = merge->info.key;
    *info = merge->order <= 0 ? &merge->info : NULL;
    *group = merge->order >= 0 ? &merge->group : &merge->none;
    return ST_OK;
}
