/*
 * This header declares the handler of PUT /admin/replica-info, which returns the expected MD5 and
 * metadata of a file on a volume server.
 */
#ifndef LARDER_MASTER_REPLICA_INFO_H
#define LARDER_MASTER_REPLICA_INFO_H

struct http_request;
struct worker;

void replica_info_start(struct worker *worker, struct http_request *req);

#endif
