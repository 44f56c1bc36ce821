/* PUT /admin/replica-info: tells a volume server what one of its files should contain. */
#ifndef LARDER_MASTER_REPLICA_INFO_H
#define LARDER_MASTER_REPLICA_INFO_H

struct http_request;
struct worker;

void replica_info_start(struct worker *worker, struct http_request *req);

#endif
