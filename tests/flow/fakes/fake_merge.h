/* Stubs for tests of lists and watches in a store without shards. They must not be called. */
#pragma once

#include <check.h>

#include "master/shards/merge.h"
#include "master/shards/merged_watch.h"
#include "tests/flow/fakes/fake_route.h"

void merge_start(struct merge *merge UNUSED)
{
    ck_abort();
}

void merged_watch_start(struct worker *worker UNUSED, struct http_request *req UNUSED,
                        const struct buf *prefix UNUSED, const struct watch_id *since UNUSED,
                        bool begun UNUSED, watch_check *is_permitted UNUSED)
{
    ck_abort();
}

void merged_watch_range(struct worker *worker UNUSED, struct http_request *req UNUSED)
{
    ck_abort();
}
