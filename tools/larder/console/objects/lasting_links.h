/* The console's requests for lasting links, which work like `larder share`. */
#ifndef LARDER_TOOLS_CONSOLE_LASTING_LINKS_H
#define LARDER_TOOLS_CONSOLE_LASTING_LINKS_H

struct visit;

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

#endif
