/*
 * Merges a list of the index's keys with a scan of the volumes. Both are sorted by key, so only one
 * page of records and the files of one key are in memory at a time.
 *
 * The scan is made before the keys are listed, and clients may write in between. A key that appears
 * on only one side is therefore not proof of a problem.
 */
#include "tools/larder/recovery/merge.h"

#include "tools/larder/api/info.h"
#include "tools/larder/recovery/scan.h"

/* Handles the result of reading one side. ST_NOT_FOUND sets `*ended` and is not an error. */
static enum status check_end(enum status st, bool *ended)
{
    *ended = st == ST_NOT_FOUND;
    return *ended ? ST_OK : st;
}

enum status merge_run(struct keylist *list, const struct scan *scan, merge_visit *visit, void *arg)
{
    struct scan_reader *reader = scan_reader_new(scan);
    struct scan_group group = {0}, empty = {0};
    struct info info;
    bool list_ended = false, scan_ended = false;
    /* Negative if only the list has the current key, positive if only the scan has it, and 0 if
     * both have it. Each side that has the key advances in the next iteration. */
    int order = 0;
    info_init(&info);
    enum status st = list && reader ? ST_OK : ST_NO_MEMORY;
    while (!st) {
        if (order <= 0)
            st = check_end(keylist_next(list, &info), &list_ended);
        if (!st && order >= 0)
            st = check_end(scan_next(reader, &group), &scan_ended);
        if (st || (list_ended && scan_ended))
            break;
        if (list_ended || scan_ended)
            order = list_ended ? 1 : -1;
        else
            order = key_order(info.key.bytes, info.key.len, group.key.bytes, group.key.len);
        empty.key = info.key;
        st = visit(arg, order <= 0 ? &info : NULL, order >= 0 ? &group : &empty);
    }
    info_free(&info);
    scan_group_free(&group);
    scan_reader_free(reader);
    keylist_free(list);
    return st;
}
