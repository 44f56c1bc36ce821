/* A fake of index_prefetch.h, for an index whose reads are never slow. */
#pragma once

#include "master/index/cache/index_prefetch.h"
#include "tests/flow/fakes/fake_base.h"

bool index_should_prefetch(struct index *index UNUSED, const struct index_lookup *lookup UNUSED)
{
    return false;
}

bool index_prefetch(struct index *index UNUSED, const struct index_lookup *lookup UNUSED,
                    struct loop *on UNUSED, void (*done)(void *arg) UNUSED, void *arg UNUSED)
{
    ck_abort_msg("a fast index needs no prefetch");
    return false;
}
