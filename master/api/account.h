/* The route with which a client finds out who it is and what it may do. */
#ifndef LARDER_MASTER_ACCOUNT_H
#define LARDER_MASTER_ACCOUNT_H

struct http_request;
struct worker;

/* Handles GET /admin/account[?prefix=P]. It authenticates the request itself, because any account
 * may ask. */
void account_start(struct worker *worker, struct http_request *req);

#endif
