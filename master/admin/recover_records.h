/* Gives the index the record of a version from an old disk; see common/protocol/revival.h. */
#pragma once

struct http_request;
struct key;
struct worker;

void recover_records_start(struct worker *worker, struct http_request *req, const struct key *key);
