/* Describes the requests of the native API and the admin routes in the access log. */
#ifndef LARDER_MASTER_API_LOGGING_H
#define LARDER_MASTER_API_LOGGING_H

struct http_request;
struct master;

/* Logs a request whose response is complete, unless it is routine between servers. */
void api_log_request(const struct master *master, struct http_request *req);

#endif
