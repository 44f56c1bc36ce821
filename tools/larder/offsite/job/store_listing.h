/* Lists the store key by key, with all versions and their headers. A function that returns false or
 * LIST_BROKE has printed why. */
#pragma once

#include "tools/larder/offsite/copy/list_file.h"

struct client;

/* The caller sets the first member, and zeroes the rest. */
struct store_listing {
    struct client *client;

    struct key prefix; /* Unless this is empty, only the keys that begin with it are listed. */
    struct version_report page;
    struct wire_memory memory;
    size_t position; /* That of the page's next entry. */
};

/* Replaces `lines` with those of the next key. They have their tags, but lack their files. */
[[nodiscard]] enum list_step store_listing_next(struct store_listing *listing,
                                                struct key_lines *lines);
void store_listing_free(struct store_listing *listing);

/* Replaces the lines of `lines->key` likewise. A key that the store lacks gets none. */
[[nodiscard]] bool store_listing_find(struct client *client, struct key_lines *lines);
