/* The console's requests for lasting links, which work like `larder share`, and the parts of other
 * pages that name such links. */
#pragma once

#include "common/base/buf.h"
#include "common/protocol/links.h"

struct console_page;
struct permissions;
struct visit;

/* The store's links, of which a page names the first `chosen`. */
struct shown_links {
    struct link_list list;
    size_t chosen;
    struct buf why; /* Why the links could not be listed, or empty. */
};

/* Lists the links into a zeroed struct, and chooses none. A user who may not manage links gets an
 * empty list. */
void shown_links_fetch(struct shown_links *links, struct visit *visit,
                       const struct permissions *may);
/* Also chooses the links to the object `key`, or to everything in the folder `key`. */
void shown_links_choose(struct shown_links *links, const char *key, bool is_folder);
void shown_links_free(struct shown_links *links);
/* Appends the section of an object's page that lists the chosen links, if there are any. */
void shown_links_add_section(struct console_page *page, const struct shown_links *links);
/* Appends what a deletion means for the chosen links, if there are any. */
void shown_links_add_warning(struct buf *out, const struct shown_links *links);

/* GET /links lists the store's lasting links. */
void route_links(struct visit *visit);
/* GET /add-link?key= shows the form for a new link. */
void route_ask_for_link(struct visit *visit);
/* POST /add-link?key= shows a new link that works for `seconds`. Its `name` may be empty. */
void route_add_link(struct visit *visit);
/* GET /revoke-link?name=&expires= asks for confirmation. */
void route_confirm_revoke_link(struct visit *visit);
/* POST /revoke-link revokes the link `name`, if its expiry time is still `expires`. */
void route_revoke_link(struct visit *visit);
