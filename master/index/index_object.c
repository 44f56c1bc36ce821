/*
 * Reads an object's record together with its metadata, and uses the record cache for both. They are
 * two entries, so a write can come between their reads. The ticket is older than both reads, so the
 * cache then refuses the pair.
 */
#include "master/index/index_object.h"

#include <string.h>

#include "master/index/index_state.h"

/* Fills in a record from a view. The view comes from the cache, so it has no fragments. */
static enum status copy_view(struct record *rec, const struct record_view *view)
{
    rec->state = view->state;
    rec->generation = view->generation;
    rec->naming = view->naming;
    memcpy(rec->md5, view->md5, sizeof rec->md5);
    return record_set_replicas(rec, view->locations, view->location_count);
}

/* Fills in a view that points into `rec`. */
static void view_record(struct record_view *view, const struct record *rec)
{
    view->state = rec->state;
    view->generation = rec->generation;
    view->naming = rec->naming;
    view->has_dirs = false;
    memcpy(view->md5, rec->md5, sizeof view->md5);
    view->location_count = rec->location_count;
    for (size_t i = 0; i < rec->location_count; i++)
        view->locations[i] = rec->locations[i];
    memcpy(view->labels, rec->labels, rec->location_count * sizeof *rec->labels);
}

enum status index_get_object(struct index *index, const struct key *key, struct record *rec,
                             struct buf *text, struct meta *meta)
{
    struct record_cache *cache = index->record_cache;
    struct record_cache_ticket ticket = {.found = false};
    struct record_view view;
    record_init(rec);

    bool has_meta = cache && record_cache_find_object(cache, key, &view, text, meta, &ticket);
    if (!ticket.found && index->key_filter &&
        key_filter_lacks(index->key_filter, key->bytes, key->len))
        return ST_NOT_FOUND;

    enum status st = ticket.found ? copy_view(rec, &view) : index_get(index, key, rec);
    if (st || has_meta)
        return st;

    st = index_get_meta(index, key, rec, text, meta);
    if (!st && cache) {
        if (!ticket.found)
            view_record(&view, rec);
        record_cache_put_object(cache, key, &view, meta, &ticket);
    }
    return st == ST_NOT_FOUND ? ST_NO_METADATA : st;
}
