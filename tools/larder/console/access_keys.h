/* This header declares the console's handlers for access keys, which work like `larder key`. */
#ifndef LARDER_TOOLS_ACCESS_KEYS_PAGE_H
#define LARDER_TOOLS_ACCESS_KEYS_PAGE_H

struct visit;

/* GET /access-keys lists them, or asks for confirmation if `rotate` or `remove` names one. With
 * `edit`, it shows the form for POST /edit-access-key. */
void route_access_keys(struct visit *visit);
/* POST /add-access-key and POST /rotate-access-key respond with the only page that has the new
 * secret key. Like POST /remove-access-key, they take the access key in `name`. A new access
 * key gets a random secret key, unless `secret` has one. */
void route_add_access_key(struct visit *visit);
void route_rotate_access_key(struct visit *visit);
void route_remove_access_key(struct visit *visit);
void route_edit_access_key(struct visit *visit);
/* GET /policy shows the policy `name`, or a form that starts from `template`. POST /policy adds a
 * policy, unless it has `replace` or `remove`. */
void route_policy(struct visit *visit);
void route_change_policy(struct visit *visit);

#endif
