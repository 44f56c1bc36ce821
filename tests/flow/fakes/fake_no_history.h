/* The key filter of a fake index in which no key has versions. */
#ifndef LARDER_TESTS_FLOW_FAKE_NO_HISTORY_H
#define LARDER_TESTS_FLOW_FAKE_NO_HISTORY_H

#include "master/index/index.h"

bool index_may_have_history(const struct index *index UNUSED, const struct key *key UNUSED)
{
    return false;
}

#endif
