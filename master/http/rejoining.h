/*
 * Decides when a machine that has started is a full member of its cluster again, so that the next
 * machine may be restarted or wiped. Until then, the machine fails the readiness probe,
 * /admin/ready?serving.
 *
 * To pass the probe, the machine's etcd and one of its volumes must work, the other masters must
 * have reached it, and no object may be at risk (replica_risk.h). After it has passed, the machine
 * searches only for RISKS_OWN. If it finds such a risk, it must rejoin again, but only the replicas
 * are checked this time. It also fails the probe while the leader warns that an upload is about to
 * be at risk (one_machine_uploads.h).
 *
 * An orchestrator does not probe the machines that it has removed by scaling down. So while two
 * machines are gone, the followers search for RISKS_ALL on their behalf. The leader does not, and
 * stays in service. With two replicas or an erasure code, even one absent machine can leave no
 * redundancy, so two followers search on its behalf. If only one follower is left, the Helm chart's
 * disruption budget already allows no eviction.
 *
 * While no other master passes the probe, the leader "stands in": it passes although it has not
 * rejoined. Otherwise clients would reach no machine, and could not even free the space that repair
 * needs. The leader "stands back" as soon as another master passes.
 *
 * An orchestrator still considers the leader ready for some time after it has stood back. That is
 * safe, because every other master searches for RISKS_ALL before it passes. So if an object is on
 * only one machine, a third machine fails the probe and blocks the orchestrator. LEAD_MS covers the
 * case in which that third machine is the next to stand in.
 *
 * This is a background job on the first event loop. A process has only one such job.
 */
#pragma once

struct master;
struct rejoining;
struct worker;

/* The index is examined only while `can_serve` is true. */
[[nodiscard]] struct rejoining *rejoining_new(struct worker *worker,
                                              bool (*can_serve)(struct master *master));
void rejoining_stop(void *arg);
bool rejoining_idle(const void *arg);
void rejoining_free(void *arg);

/* Returns why the machine must fail the probe, or NULL. May be called from any thread. */
const char *rejoining_obstacle(const struct master *master);
