/* Reads objects from a fake index, which has no record cache. */
#pragma once

#include "master/index/index_object.h"

enum status index_get_object(struct index *index, const struct key *key, struct record *rec,
                             struct buf *text, struct meta *meta)
{
    enum status st = index_get(index, key, rec);
    if (st)
        return st;
    st = index_get_meta(index, key, rec, text, meta);
    return st == ST_NOT_FOUND ? ST_NO_METADATA : st;
}
