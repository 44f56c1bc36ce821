/*
 * Decides when the store forms a cluster, moves a seat (a member of etcd), or returns to one master
 * (larder-design(7), 'Failover'). Only the machine with the sole master or with the leader decides.
 * It puts its decisions into the roster, and every machine then acts on them (services.h).
 */
#pragma once

#include <stdint.h>

#include "tools/larder/server/machine.h"

struct store_status;

/* The times, from loop_now_ms(), since which a condition has held, or 0. A zeroed struct is the
 * initial state. */
struct planner {
    uint64_t machine_gone_ms, forming_ms, seat_down_ms[ROSTER_SEATS];
    uint64_t retry_ms; /* No cluster is formed before this time. */
};

/* In these functions, `status` is the /admin/status of this machine's master, or NULL. */

[[nodiscard]] bool planner_is_leader(const struct machine *machine,
                                     const struct store_status *status);
/* Makes at most one decision, by changing `next`. The record's list of volumes must be fresh. */
void planner_decide(struct planner *planner, struct machine *machine,
                    const struct store_status *status, struct roster *next);
/* Returns true if this machine is the founder of a cluster that dissolves, and no other master can
 * become the leader any more. */
[[nodiscard]] bool planner_may_go_alone(const struct machine *machine,
                                        const struct store_status *status);
/* Returns true if a cluster is about to be formed, or is being formed. */
[[nodiscard]] bool planner_expects_cluster(const struct membership *members);
/* Returns whether the store has none of the machine's volumes any more. */
[[nodiscard]] bool planner_is_gone(const struct membership *members,
                                   const struct roster_machine *machine);
