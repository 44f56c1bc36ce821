/*
 * Starts and stops this master's shard. server.c calls these functions in the order in which they
 * are declared.
 */
#pragma once

#include "master/shards/map/shards.h"

struct config;
struct master;

/* Creates the shard state. */
[[nodiscard]] struct shards *shards_new(struct master *master);

/* Handles --join, and adopts the store's settings for the options that were not given. Call it once
 * the index is open. It may block on the network, and it logs any failure. */
[[nodiscard]] enum status shards_open(struct shards *shards, struct config *config);

/* Starts the heartbeat and the key sender. Call it after the workers are listening, and before
 * their threads start. */
void shards_start(struct shards *shards);

/* shards_stop() stops the heartbeat and the key sender, and shards_idle() returns true once their
 * work has ended. Call both on the first event loop. */
void shards_stop(void *job);
[[nodiscard]] bool shards_idle(const void *job);

/* Frees the shard state. Call it after the loops have stopped and the index is closed. Accepts
 * NULL. */
void shards_free(struct shards *shards);
