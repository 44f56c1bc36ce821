/* Stubs for tests of lists and watches in a store without shards. They must not be called. */
#pragma once

#include <check.h>

#include "master/shards/merge.h"
#include "master/shards/merged_watch.h"
#include "tests/flow/fakes/fake_route.h"

void merge_start(struct merge *)
{
    ck_abort();
}

void merged_watch_start(struct worker *, struct http_request *, const struct buf *,
                        const struct watch_id *, bool, watch_check *)
{
    ck_abort();
}

void merged_watch_range(struct worker *, struct http_request *)
{
    ck_abort();
}
