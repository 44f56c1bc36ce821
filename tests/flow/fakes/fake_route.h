/* Fakes the routing of a store with one master, which redirects no request to another shard. */
#pragma once

#include <check.h>

#include "master/api/pass_on.h"
#include "master/shards/route.h"

bool route_if_gone(struct worker *worker UNUSED, struct http_request *req UNUSED,
                   const struct key *key UNUSED)
{
    return false;
}

void pass_on_to_shard(struct worker *worker UNUSED, struct http_request *req UNUSED,
                      unsigned shard UNUSED)
{
    ck_abort();
}
