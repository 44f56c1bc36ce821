/* Counts the large uploads in progress, and bridges the gaps between them (large_uploads.h). */
#include "master/repair/large_uploads.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdint.h>

#include "common/base/loop.h"

enum {
    GAP_MS = 2000, /* A client may take this long to begin its next upload. */
    /* The leader learns of a deposit only after its last byte, so this gap includes the body. */
    DEPOSIT_GAP_MS = 5000
};

static atomic_uint in_progress;
static _Atomic uint64_t gap_ends_ms, deposit_gap_ends_ms;

void large_uploads_begin(void)
{
    in_progress++;
}

void large_uploads_end(bool was_deposited)
{
    assert(in_progress > 0);
    if (was_deposited)
        deposit_gap_ends_ms = loop_now_ms() + DEPOSIT_GAP_MS;
    else
        gap_ends_ms = loop_now_ms() + GAP_MS;
    in_progress--;
}

bool large_uploads_are_active(void)
{
    uint64_t now = loop_now_ms();
    return in_progress || now < gap_ends_ms || now < deposit_gap_ends_ms;
}
