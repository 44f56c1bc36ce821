/* Fakes the routing of a store with one master, which redirects no request to another shard. */
#pragma once

#include <check.h>

#include "master/api/pass_on.h"
#include "master/shards/route.h"

bool route_if_gone(struct worker *, struct http_request *, const struct key *)
{
    return false;
}

void pass_on_to_shard(struct worker *, struct http_request *, unsigned)
{
    ck_abort();
}
