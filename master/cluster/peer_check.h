/*
 * Checks that this master can reach the other masters of its cluster. A lease in etcd does not show
 * that, because it needs only outgoing connections to other ports. The results are published
 * (roll_call.c), so that every master knows of every broken link.
 *
 * The check is a background job on the first event loop.
 */
#pragma once

struct cluster;
struct peer_check;
struct worker;

/* The job does nothing in a master without a cluster. */
[[nodiscard]] struct peer_check *peer_check_new(struct worker *worker);
void peer_check_free(void *job);

/* Records that a check from this master has arrived. Any thread may call this and the next
 * function. */
void peer_check_note(struct cluster *cluster, const char *checker);
/* Returns true if every other running master has reached this one since it started. */
[[nodiscard]] bool peer_check_all_arrived(struct cluster *cluster);
