/*
 * Finds readable objects by their keys, with one request for up to 1,000 of them. It follows a
 * listing of their prefix, so it saves requests only if the keys come mostly in ascending order.
 *
 * This is only a shortcut. If it does not find an object, the caller must look it up.
 */
#pragma once

#include "tools/larder/api/object_list.h"

/* The caller sets `list.client` and `list.prefix`, and zeroes the rest. */
struct readable_objects {
    struct object_list list;
    enum { LISTING_CLOSED, LISTING_OPEN, LISTING_ENDED, LISTING_FAILED } state;
    struct listed_object current; /* The entry that an open listing has reached. */
    struct key previous;          /* The key of the previous call. */
    unsigned found;               /* How many objects were found in the current page. */
    unsigned paused_for;          /* How many calls must pass before the next page is fetched. */
};

/* Returns the object if the master has listed it as readable, and otherwise NULL. The result is
 * valid until the next call. A failed request prints nothing. */
[[nodiscard]] const struct listed_object *readable_objects_find(struct readable_objects *objects,
                                                                const struct key *key);
void readable_objects_free(struct readable_objects *objects);
