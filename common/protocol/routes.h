/* The paths of the admin routes. larder-protocol(7) and larder-shard-protocol(7) describe them, and
 * master/router.c and volume/requests/routes.c serve them. */
#pragma once

/* --- Both masters and volume servers have these --- */

#define ROUTE_HEALTH  "/admin/health"
#define ROUTE_METRICS "/admin/metrics"
#define ROUTE_SCRUB   "/admin/scrub"
#define ROUTE_SHARDS  "/admin/shards"

/* --- A master's routes for clients and for the other programs --- */

#define ROUTE_ACCOUNT          "/admin/account"
#define ROUTE_ACCOUNTS         "/admin/accounts"
#define ROUTE_ACKNOWLEDGE_LOSS "/admin/acknowledge-loss"
#define ROUTE_ADD_VOLUME       "/admin/add-volume"
#define ROUTE_BUCKETS          "/admin/buckets" /* An S3 path and query follow. */
#define ROUTE_CHECKPOINT       "/admin/checkpoint"
#define ROUTE_CONFIRM_CLOCK    "/admin/confirm-clock"
#define ROUTE_DAMAGED          "/admin/damaged"
#define ROUTE_DIGEST           "/admin/digest"
#define ROUTE_DRAIN            "/admin/drain"
#define ROUTE_DROP_EVENTS      "/admin/drop-events"
#define ROUTE_END_SESSIONS     "/admin/end-sessions"
#define ROUTE_EPOCH            "/admin/epoch"
#define ROUTE_FINDINGS         "/admin/findings"
#define ROUTE_KEYS             "/admin/keys"
#define ROUTE_MACHINES         "/admin/machines"
#define ROUTE_OIDC             "/admin/oidc"
#define ROUTE_OIDC_CODE        "/admin/oidc-code"
#define ROUTE_READY            "/admin/ready"
#define ROUTE_RECONCILE        "/admin/reconcile"
#define ROUTE_REMOVE_VOLUME    "/admin/remove-volume"
#define ROUTE_REPAIR           "/admin/repair"
#define ROUTE_REPLICA_INFO     "/admin/replica-info"
#define ROUTE_STATUS           "/admin/status"
#define ROUTE_TOTALS           "/admin/totals"
#define ROUTE_TRAFFIC          "/admin/traffic"
#define ROUTE_VOLUME_KEYS      "/admin/volume-keys"
#define ROUTE_VOLUMES          "/admin/volumes"

/* --- A master's routes for other masters --- */

#define ROUTE_CATALOG         "/admin/catalog"
#define ROUTE_EVENTS          "/admin/events"
#define ROUTE_SETTINGS        "/admin/settings/" /* The bucket's name follows. */
#define ROUTE_SETTINGS_COPIES "/admin/settings-copies"
#define ROUTE_STORED          "/admin/stored" /* The key follows. */
#define ROUTE_TAKE            "/admin/take"
#define ROUTE_VERSIONS        "/admin/versions"
/* This precedes the path of an S3 request that another master has forwarded. */
#define ROUTE_FORWARDED "/admin/forwarded"
/* This does the same for an upload with a receipt. */
#define ROUTE_DEPOSITED "/admin/deposited"

/* --- A volume server's routes --- */

#define ROUTE_BATCH      "/admin/batch"
#define ROUTE_MEMBERS    "/admin/members"
#define ROUTE_NAME       "/admin/name"
#define ROUTE_OWNER      "/admin/owner"
#define ROUTE_QUARANTINE "/admin/quarantine"
#define ROUTE_ROSTER     "/admin/roster"
#define ROUTE_TOMBSTONES "/admin/tombstones"
