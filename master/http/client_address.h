/* Determines the address that a request comes from, for the conditions of bucket policies. */
#pragma once

struct http_request;

/* Returns the client's "ADDRESS[:PORT]", which is valid as long as the request. It is the other end
 * of the connection, unless a trusted intermediary has sent the request for someone else. Returns
 * NULL if a trusted proxy has sent a malformed address. */
const char *client_address(const struct http_request *req);
