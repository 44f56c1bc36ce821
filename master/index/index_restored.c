/* Reads the mark of a restored index. trust.h says what follows from it. */
#include "master/index/index_state.h"

bool index_restored(const struct index *index)
{
    return index->mark != MARK_NONE;
}

bool index_outdated(const struct index *index)
{
    return index->mark == MARK_OUTDATED;
}

bool index_is_takeover(const struct index *index)
{
    return index->mark == MARK_TAKEOVER;
}

uint64_t index_restored_made_ms(const struct index *index)
{
    return index->restored_made_ms;
}
