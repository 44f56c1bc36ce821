/* Reads the mark of a restored index. trust.h says what follows from it. */
#include "master/index/index_state.h"

bool index_restored(const struct index *index)
{
    return index->restored;
}

bool index_outdated(const struct index *index)
{
    return index->restored && !index->requested;
}

uint64_t index_restored_made_ms(const struct index *index)
{
    return index->restored_made_ms;
}
