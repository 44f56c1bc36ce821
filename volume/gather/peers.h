/*
 * The peers are the volume servers in the member list, which the master saves on each volume. If
 * there is no cluster secret, a gatherer connects only to peers, because any client could then
 * write a plan with any address. The functions may be called on any thread.
 */
#pragma once

#include "common/base/status.h"

#define PEERS_FILE "members" /* The member list, in DIR/.larder. */

struct buf;
struct peers;

/* Reads the saved list, which blocks. */
[[nodiscard]] struct peers *peers_new(int meta_fd);
void peers_free(struct peers *peers); /* Accepts NULL. */

/* Replaces the peers with those in a member list. A malformed list has none. */
void peers_set(struct peers *peers, const struct buf *list);

/* Returns true if `location` is the address of a peer, optionally followed by a disk. */
[[nodiscard]] bool peers_include(struct peers *peers, const char *location);
