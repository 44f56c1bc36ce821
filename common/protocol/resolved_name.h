/*
 * The response to GET ROUTE_MACHINES?resolve=NAME, with which a joining machine asks a master where
 * its host name leads.
 */
#ifndef LARDER_COMMON_RESOLVED_NAME_H
#define LARDER_COMMON_RESOLVED_NAME_H

#define RESOLVE_PARAMETER "resolve"

struct buf;
struct json;

/* `address` is the name's first IP address, or "" if the name does not resolve. */
void resolved_name_write(struct buf *out, const char *address);
/* Returns that address, which belongs to `json`, or NULL if `json` is NULL or another message. */
const char *resolved_name_read(const struct json *json);

#endif
