/*
 * Finds readable objects in the pages of a listing; see readable_objects.h.
 *
 * Each page starts at a key that the caller wants, so the objects between the pages cost nothing.
 * A page can still be nearly useless, if most of its objects are not wanted, or if the master does
 * not say which are readable. The listing then pauses, so that it never costs much more than the
 * caller's own lookups.
 */
#include "tools/larder/api/readable_objects.h"

#include <string.h>

enum {
    USEFUL_PAGE = 32, /* A page must find this many objects to be worth its time. */
    PAUSE_CALLS = 500
};

static void read_entry(struct readable_objects *objects)
{
    enum status st = object_list_next(&objects->list, &objects->current);
    if (!st)
        objects->state = LISTING_OPEN;
    else
        objects->state = st == ST_NOT_FOUND ? LISTING_ENDED : LISTING_FAILED;
}

static void open_page(struct readable_objects *objects, const struct key *key)
{
    SCOPED_BUF start = {};
    key_encode(&start, key->bytes, key->len);

    struct object_list *list = &objects->list;
    list->start = buf_text(&start);
    list->quiet = true;
    list->readable = true;
    list->nowait = true; /* A pending MD5 may belong to an object that the caller does not want. */
    read_entry(objects);
    list->start = NULL;
}

static void close_page(struct readable_objects *objects)
{
    object_list_free(&objects->list);
    objects->state = LISTING_CLOSED;
    objects->paused_for = objects->found < USEFUL_PAGE ? PAUSE_CALLS : 0;
    objects->found = 0;
}

/* Skips the entries before `key`. Closes the page if the key is not within it. */
static void seek_in_page(struct readable_objects *objects, const struct key *key)
{
    bool has_page = objects->state == LISTING_OPEN || objects->state == LISTING_ENDED;
    if (has_page && strcmp(key->bytes, objects->previous.bytes) < 0)
        close_page(objects);

    while (objects->state == LISTING_OPEN && strcmp(objects->current.key.bytes, key->bytes) < 0) {
        if (object_list_needs_page(&objects->list))
            close_page(objects);
        else
            read_entry(objects);
    }
    objects->previous = *key;
}

const struct listed_object *readable_objects_find(struct readable_objects *objects,
                                                  const struct key *key)
{
    seek_in_page(objects, key);
    if (objects->paused_for) {
        objects->paused_for--;
        return NULL;
    }
    if (objects->state == LISTING_CLOSED)
        open_page(objects, key);

    const struct listed_object *object = &objects->current;
    bool is_listed = objects->state == LISTING_OPEN && strcmp(object->key.bytes, key->bytes) == 0;
    if (!is_listed || !object->is_readable)
        return NULL;

    objects->found++;
    return object;
}

void readable_objects_free(struct readable_objects *objects)
{
    object_list_free(&objects->list);
}
