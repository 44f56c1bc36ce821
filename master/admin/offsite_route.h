/* Remembers the store's offsite copies (common/protocol/offsite_copies.h). */
#pragma once

#include "common/base/status.h"
#include "common/protocol/offsite_copies.h"

struct http_request;
struct master;
struct worker;

/* Handles all requests for ROUTE_OFFSITE. */
void offsite_route_start(struct worker *worker, struct http_request *req);

/* Reads and assesses the copies in this master's index. It blocks. On failure, there are none. */
enum status offsite_route_read(struct master *master, struct offsite_copies *copies);
void offsite_route_add_metrics(const struct offsite_copies *copies, struct buf *out);
