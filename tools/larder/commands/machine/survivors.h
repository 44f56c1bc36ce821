/*
 * Finds out which of the store's machines are left, and whether that calls for a takeover.
 *
 * A volume is *missing* if it does not respond, or if this machine's master cannot use it.
 */
#pragma once

#include "tools/larder/commands/machine/job.h"

/* A machine of the roster. */
struct survivor {
    char host[NETWORK_HOST_SIZE];
    unsigned port; /* The port of its master. */
    bool is_self, has_seat;
    bool responds;   /* Its master accepts connections. */
    bool has_index;  /* That master has reported an index of the store. */
    bool is_sole;    /* It runs without a cluster. */
    bool has_leader; /* It has a quorum of etcd, and knows a leader. */
};

struct survivors {
    struct survivor *machines;
    size_t count;
    struct departure own;          /* What this machine's master has reported, if it runs. */
    struct member_volumes missing; /* The missing volumes of all machines. */
    size_t remaining;              /* The number of other volumes. */
};

/* Fills in a zeroed struct. The job's record must have a roster. Prints an error on failure. */
[[nodiscard]] bool survivors_find(struct survivors *survivors, const struct job *job);
void survivors_free(struct survivors *survivors);

enum survivors_verdict {
    SURVIVORS_NEED_TAKEOVER,
    SURVIVORS_SERVE,     /* The store has a leader or a sole master. */
    SURVIVORS_NEED_START /* This machine is stopped, and would complete a quorum. */
};
/* Judges the machines, and sets `*witness` to one that shows why no takeover is needed. It does no
 * I/O. */
[[nodiscard]] enum survivors_verdict survivors_judge(const struct survivor *machines, size_t count,
                                                     const struct survivor **witness);
