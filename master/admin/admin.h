/*
 * The handlers of the administrative routes, which router.c calls. A handler takes over the request
 * and responds to it, at once or later. larder-protocol(7) describes the routes.
 */
#pragma once

struct http_request;
struct key;
struct worker;

typedef void admin_handler(struct worker *worker, struct http_request *req);

admin_handler admin_health;          /* GET /admin/health */
admin_handler admin_ready;           /* GET /admin/ready */
admin_handler admin_volumes;         /* GET /admin/volumes */
admin_handler admin_digest;          /* GET /admin/digest */
admin_handler admin_confirm_clock;   /* POST /admin/confirm-clock */
admin_handler admin_repair;          /* POST /admin/repair */
admin_handler admin_scrub;           /* POST /admin/scrub */
admin_handler admin_drop_events;     /* POST /admin/drop-events */
admin_handler admin_damaged;         /* POST /admin/damaged */
admin_handler admin_shards;          /* POST /admin/shards */
admin_handler admin_take;            /* POST /admin/take */
admin_handler status_page_start;     /* GET /admin/status */
admin_handler status_page_metrics;   /* GET /admin/metrics */
admin_handler keys_start;            /* GET /admin/keys */
admin_handler machines_show;         /* GET /admin/machines */
admin_handler machines_change;       /* PUT /admin/machines */
admin_handler checkpoint_start;      /* GET /admin/checkpoint */
admin_handler findings_start;        /* POST /admin/findings */
admin_handler losses_acknowledge;    /* POST /admin/acknowledge-loss */
admin_handler reconcile_start;       /* POST /admin/reconcile */
admin_handler volume_changes_add;    /* POST /admin/add-volume */
admin_handler volume_changes_drain;  /* POST /admin/drain */
admin_handler volume_changes_remove; /* POST /admin/remove-volume */
admin_handler volume_changes_count;  /* GET /admin/volume-keys */
admin_handler epoch_route_start;     /* GET /admin/epoch */
admin_handler replica_info_start;    /* PUT /admin/replica-info */
admin_handler accounts_show;         /* GET ROUTE_ACCOUNTS */
admin_handler accounts_edit;         /* POST ROUTE_ACCOUNTS */
admin_handler store_backup_start;    /* GET ROUTE_STORE_BACKUP */
admin_handler oidc_show;             /* GET ROUTE_OIDC */
admin_handler oidc_redeem_code;      /* POST ROUTE_OIDC_CODE */
admin_handler oidc_end_sessions;     /* POST ROUTE_END_SESSIONS */

/* Handles GET /KEY?record. */
void keys_record(struct worker *worker, struct http_request *req, const struct key *key);

/* Reads the parameter `key` of a request that changes a record. If the key is invalid, or the index
 * accepts no such change, it responds and returns false. */
bool findings_accept_key(struct worker *worker, struct http_request *req, struct key *key);

/* Continues volume_changes_add() after the request's body has been read. `address` must have been
 * normalized by placement_volume_name(), and is copied. */
void add_volume_start(struct worker *worker, struct http_request *req, const char *address);
