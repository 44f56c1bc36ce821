/* /admin/members: the list of all volumes of the store, which the volume keeps for its master. */
#ifndef LARDER_VOLUME_MEMBERS_H
#define LARDER_VOLUME_MEMBERS_H

struct http_request;
struct service;

/* GET returns the list, or 404 if there is none. PUT replaces it, and is for the owner of the
 * volume only. */
void admin_members_start(struct service *service, struct http_request *req);

#endif
