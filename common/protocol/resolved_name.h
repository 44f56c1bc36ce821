/*
 * The response to GET ROUTE_MACHINES?resolve=NAME, with which a joining machine asks a master where
 * its host name leads.
 */
#pragma once

#define RESOLVE_PARAMETER "resolve"

struct buf;
struct json;

/* `address` is the name's first IP address, or "" if the name does not resolve. */
void resolved_name_write(struct buf *out, const char *address);
/* Returns that address, which belongs to `json`, or NULL if `json` is NULL or another message. */
const char *resolved_name_read(const struct json *json);
