/*
 * ROUTE_ACCOUNTS with this parameter concerns the key ring (common/store_key/key_ring.h). The body
 * of a POST is a plain form, whose keys the store adds to its ring. Both that and a GET respond
 * with the report.
 */
#pragma once

#define KEY_RING_QUERY "key-ring"

struct buf;
struct json;

struct key_ring_report {
    const char *wrapped;    /* The stored ring, or "" if there is none. */
    const char *usable_ids; /* key_ring_list_ids() of the keys that the master has. */
    const char *obstacle;   /* Why the store cannot protect keys, or "" if it can. */
};

void key_ring_report_write(struct buf *out, struct key_ring_report report);
/* `json` may be NULL, and owns the text of the result. */
struct key_ring_report key_ring_report_read(const struct json *json);
