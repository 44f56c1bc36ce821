/* One round of the work that keeps a store highly available. machine.h gives an overview. */
#pragma once

#include <stdint.h>

#include "tools/larder/server/failover/announcer.h"
#include "tools/larder/server/failover/planner.h"
#include "tools/larder/server/failover/returning.h"
#include "tools/larder/server/failover/set_aside.h"
#include "tools/larder/server/monitor.h"
#include "tools/larder/server/processes/services.h"

/* Set `services`, also in `returning`, and zero the rest. */
struct failover {
    struct services *services;
    struct planner planner;
    struct returning returning;
    struct set_aside set_aside;
    struct announcer *announcer;
    bool is_follower; /* This machine's master was ready in the last round, but did not lead. */
    bool is_leader;   /* This machine had the sole master or the leader in the last round. */
    bool is_settled;  /* The roster has this machine, and no change of mode is due. */
    /* roster_digest_settings() for the master's present command line. */
    char settings[ROSTER_DIGEST_SIZE];
    /* The roster whose consequences the operator has been told, and the files reflect. */
    uint64_t log, revision;
    enum roster_mode mode;
};

/* Follows the roster, adds this machine's entry to it, and makes the programs match. Returns true
 * if the master is starting, so that `seen` is out of date. */
[[nodiscard]] bool failover_check(struct failover *failover, const struct observation *seen);

/* Makes the programs match the roster, like services_apply(), and notes the master's settings. */
bool failover_apply(struct failover *failover);
/* Returns whether every master that serves clients has restarted with the roster's settings. The
 * machines of another release do not count. */
[[nodiscard]] bool failover_masters_have_settings(const struct failover *failover);
