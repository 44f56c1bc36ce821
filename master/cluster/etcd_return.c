/* Decides when to test this machine's member of etcd. See etcd_return.h. */
#include "master/cluster/etcd_return.h"

enum { PAUSE_MS = 10000, DOUBLINGS_MAX = 6 };

bool etcd_return_is_due(struct etcd_return *state, enum own_member member, uint64_t now_ms)
{
    if (member == OWN_IN_USE && now_ms - state->tested_ms >= (uint64_t)PAUSE_MS << DOUBLINGS_MAX)
        state->doublings = 0;
    if (member == OWN_IN_USE || member == OWN_SICK)
        state->paused_ms = now_ms;

    if (member != OWN_HEALTHY || now_ms - state->paused_ms < (uint64_t)PAUSE_MS << state->doublings)
        return false;

    state->paused_ms = state->tested_ms = now_ms;
    if (state->doublings < DOUBLINGS_MAX)
        state->doublings++;
    return true;
}
