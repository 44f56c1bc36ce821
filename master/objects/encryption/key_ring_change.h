/* Stores the keys of this process in the store's key ring (buckets/stored_key_ring.h). */
#pragma once

#include "common/base/status.h"

struct worker;

/* ST_OK means that every shard has all the keys, durably. `why` may be NULL. */
typedef void key_ring_changed(void *arg, enum status st, const char *why);

/* Creates the ring if there is none, and later calls `done` once. This master must be a leader. */
void key_ring_change(struct worker *worker, const char *request_id, key_ring_changed *done,
                     void *arg);
