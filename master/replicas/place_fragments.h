/*
 * This module does the work of place_replicas.h for a record that has fragments. It completes the
 * record's best form (forms.h), and never begins a new one.
 */
#pragma once

#include "master/replicas/place_replicas.h"

/* Works like place_replicas_start(), except that `request` must stay valid too. If the best form
 * turns out to be the replicas, it writes no file, and calls `use_replicas` instead of `done`. */
[[nodiscard]] enum status place_fragments_start(struct worker *worker, const char *request,
                                                const struct key *key, struct record *rec,
                                                place_replicas_done *done,
                                                void (*use_replicas)(void *arg), void *arg);

[[nodiscard]] bool place_fragments_would_help(struct worker *worker, const struct key *key,
                                              const struct record *rec);
