/* A fake of index_prefetch.h, for an index whose reads are never slow. */
#pragma once

#include "master/index/cache/index_prefetch.h"
#include "tests/flow/fakes/fake_base.h"

bool index_should_prefetch(struct index *, const struct index_lookup *)
{
    return false;
}

bool index_prefetch(struct index *, const struct index_lookup *, struct loop *, void (*)(void *arg),
                    void *)
{
    ck_abort_msg("a fast index needs no prefetch");
    return false;
}
