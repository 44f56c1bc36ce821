/*
 * This module corrects the weights for placement. Weighted rendezvous hashing is only proportional
 * if it chooses one volume. If it chooses several, light volumes get too much, because a heavy one
 * cannot be chosen twice. The "effective weights" make up for that. See larder-design(7),
 * 'Placement'.
 *
 * Within the limits that the zones set, every volume gets its share to within about 5%. A volume
 * that is down or draining does not change where the other replicas belong.
 *
 * Adding or removing a volume can change the effective weights of the others, so a rebalance may
 * also move replicas between them. That never happens with one replica, with as many zones as
 * replicas before and after the change, or with equal weights in one zone or without zones. In
 * simulations of 4 to 12 volumes with weights from 1 to 10, a rebalance moves this multiple of the
 * new volume's share:
 *
 *   The volume joins the only zone, or there are none   1.04 on average, and up to 1.2
 *   It joins a new zone                                 1.05 on average, and up to 1.3
 *   It joins one of several zones                       1.12 on average, and up to 1.6
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/placement/placement.h"
#include "common/format/placement/zoning.h"

/* An event with its chance, and the chances that exactly 0, 1, 2... other events occur. */
struct share_event {
    uint64_t chance;
    uint64_t others[PLACEMENT_BEST_MAX];
};

struct share {
    /* The caller sets these members. */
    size_t volume; /* Any number by which the caller recognizes the entry. */
    const char *name;
    const struct zoning *zoning;
    /* The result, for placement_rank_weighted() and placement_offer(). */
    uint64_t effective_weight;
    /* The remaining members are working memory, so that shares_compute() cannot fail. */
    size_t zone_size; /* In a zone's first entry: the number of its entries. */
    uint64_t weight, target, density, total, chosen;
    struct share_event events[2];
};

/* Reorders `list`, and sets the effective weights for a store with this number of replicas. The
 * result does not depend on the order of the list or on the machine. Weights that need no
 * correction are returned unchanged, which includes equal weights in one zone or without zones. */
void shares_compute(struct share *list, size_t count, size_t replicas);
