/* A page of keys with their sizes and times, and of the folders that a delimiter makes of keys. */
#ifndef LARDER_MASTER_CATALOG_H
#define LARDER_MASTER_CATALOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/md5.h"
#include "common/format/meta.h"
#include "master/objects/window.h"
#include "master/shards/pager.h"

enum catalog_kind {
    CATALOG_VALUE,
    CATALOG_FOLDER, /* stands for all keys that begin so */
    CATALOG_NAME    /* no more was wanted; else the key went while the page was made */
};

struct catalog_entry {
    enum catalog_kind kind;
    const char *key; /* a NUL is behind it */
    size_t len;
    uint64_t size, time_ms;
    char md5[MD5_HEX + 1], etag[META_ETAG];
};

/* The caller's; all zero at first. */
struct catalog {
    /* What is wanted: */
    struct buf prefix;    /* "/" at least */
    struct buf start;     /* nothing that is before it; with a NUL at its end: nor itself */
    struct buf delimiter; /* the first one behind the prefix ends a folder's name */
    size_t tail;          /* bytes at the end of keys that count neither for that nor as prefix */
    size_t limit;
    bool names_only;
    bool own;  /* the store's own keys, too */
    bool here; /* of this shard alone */
    /* What was found, in the order of its bytes: */
    struct catalog_entry *entries;
    size_t count;
    struct buf next; /* the start of the next page; empty: there is none */
    /* Its own: */
    struct pager pager;
    struct window lookups;
    struct buf names; /* The keys of the entries, each followed by a NUL. */
    struct buf why;   /* The text that catalog_why() returns. */
    void (*done)(void *arg, enum status st);
    void *arg;
};

/* Calls `done` once; with an error perhaps before it returns. May be started again then. */
void catalog_start(struct catalog *page, struct worker *worker,
                   void (*done)(void *arg, enum status st), void *arg);
/* Appends the page as another master merges it. */
void catalog_add_rows(const struct catalog *page, struct buf *rows);
/* All zero again. */
void catalog_free(struct catalog *page);

/* What there is to say of an error besides its status, or NULL. */
static inline const char *catalog_why(const struct catalog *page)
{
    return page->why.len ? page->why.data : NULL;
}

#endif
