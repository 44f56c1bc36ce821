/* This header declares the console's handlers for versions and for the settings of buckets. */
#ifndef LARDER_TOOLS_VERSION_ROUTES_H
#define LARDER_TOOLS_VERSION_ROUTES_H

struct visit;

/* GET /versions?key=&start= shows one page of an object's versions. */
void route_versions(struct visit *visit);
/* GET /deleted?prefix=&start= shows the keys of a folder whose newest version is a delete marker.
 */
void route_deleted(struct visit *visit);
/* POST /restore?key=&version=&newest= brings back a version, or the previous one if `version` is
 * empty. It responds with 409 unless `newest`, which the user saw, is still the newest version. */
void route_restore(struct visit *visit);
/* GET /bucket?prefix= shows the settings of the bucket that contains the folder. */
void route_bucket(struct visit *visit);

#endif
