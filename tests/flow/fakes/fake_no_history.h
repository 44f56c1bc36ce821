/* The key filter of a fake index in which no key has versions. */
#pragma once

#include "master/index/index.h"

bool index_may_have_history(const struct index *, const struct key *)
{
    return false;
}
