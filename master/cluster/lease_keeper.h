/*
 * Keeps the leader's lease alive while the network is congested (http_congestion.h).
 *
 * The election thread sends its keepalives and polls one after the other on one connection, so a
 * few lost packets can outlast the lease. During congestion, one thread for each member of etcd
 * therefore sends further keepalives, and any of them suffices. The lease does not get longer, so a
 * dead leader is replaced just as quickly.
 */
#pragma once

#include "common/base/status.h"

struct cluster;

[[nodiscard]] enum status lease_keepers_start(struct cluster *cluster);
/* Stops and frees the threads, even after a failed start. It is safe to call this twice. */
void lease_keepers_stop(struct cluster *cluster);
