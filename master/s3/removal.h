/* Deletes many keys, some at a time. */
#ifndef LARDER_MASTER_S3_REMOVAL_H
#define LARDER_MASTER_S3_REMOVAL_H

#include "common/base/buf.h"
#include "master/objects/window.h"

/* The caller's. */
struct removal {
    struct worker *worker;
    const char *request; /* the id for logs */
    /* A missing key counts as ST_OK, unless it had to match an entity tag. May be NULL. */
    void (*each)(void *arg, const char *key, enum status st, const char *why);
    void (*done)(void *arg, enum status st);
    void *arg;
    struct buf list; /* what was added; freed before `done` */
    size_t count;    /* The number of keys in `list`. */
    size_t offset;   /* The position in `list` of the next key to delete. */
    struct window window;
};

/* `match`: the entity tag that it must have, or "". */
void removal_add(struct removal *removal, const char *key, const char *match);
/* Calls `done` once, perhaps before it returns. */
void removal_start(struct removal *removal);

#endif
