/* This header declares the console's handlers for buckets and their settings. */
#ifndef LARDER_TOOLS_BUCKET_ROUTES_H
#define LARDER_TOOLS_BUCKET_ROUTES_H

struct visit;

/* GET /buckets lists the buckets. */
void route_buckets(struct visit *visit);
/* POST /create-bucket creates the bucket `name`. */
void route_create_bucket(struct visit *visit);
/* GET /bucket?prefix= shows the settings of the bucket that contains the folder. */
void route_bucket(struct visit *visit);
/* POST /bucket?prefix= stores each setting NAME that differs from `was-NAME`, the value that the
 * form showed. It therefore keeps what others have changed in the meantime. */
void route_change_bucket(struct visit *visit);
/* GET /bucket-policy?prefix= shows the editor for the bucket's policy, which starts from `template`
 * if there is no policy. With `remove`, it asks for confirmation instead. */
void route_bucket_policy(struct visit *visit);
/* POST /bucket-policy?prefix= stores `document`, or deletes the policy if it has `remove`. It does
 * neither if the policy's digest differs from `was`, because someone else has changed it. */
void route_change_bucket_policy(struct visit *visit);

#endif
