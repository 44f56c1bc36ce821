/*
 * Decides when the leader tests whether its commits can return to this machine's member of etcd. A
 * client keeps using another member after its own has failed, which costs each commit a round trip
 * between machines. This module does no I/O.
 */
#pragma once

#include <stdint.h>

/* The state of this machine's member just before a commit. */
enum own_member {
    OWN_IN_USE,  /* The commit goes there anyway. */
    OWN_HEALTHY, /* It has passed its last probe (etcd_health.c). */
    OWN_PROBED,  /* A probe has only just begun. */
    OWN_SICK     /* It fails its probes, keeps one waiting, or has a slow disk. */
};

/* The state of the decision, which is initially zeroed. */
struct etcd_return {
    uint64_t paused_ms; /* when the current pause began */
    uint64_t tested_ms; /* when the last test began */
    unsigned doublings; /* how often the pause has doubled */
};

/* Returns true if the member should be tested now, and then records that a test has begun. A test
 * is due after a pause of ten seconds since the member was last used, tested or sick. Each test
 * doubles the pause, up to about ten minutes, so a member that passes its probes but fails commits
 * is rarely tried. The pause returns to ten seconds if the member is in use ten minutes after its
 * last test. */
[[nodiscard]] bool etcd_return_is_due(struct etcd_return *state, enum own_member member,
                                      uint64_t now_ms);
