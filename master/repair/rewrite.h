/*
 * Writes the replicas of a sidecar, or of a bucket's settings, again from the index. The index has
 * the complete content of those objects, so they can be repaired even if no replica is intact.
 */
#pragma once

struct key;
struct record;
struct worker;

/* Rewrites the replicas that `rec` lists as bad, and clears the marks of those that were stored.
 * If their volumes are gone, it adds another location to `rec`, and writes there.
 *
 * The caller holds the key's lock, and commits the record after `done` has been called. Returns
 * false, and never calls `done`, if the index lacks the content or nothing can be written now. */
[[nodiscard]] bool rewrite_start(struct worker *worker, const char *request, const struct key *key,
                                 struct record *rec, void (*done)(void *arg, bool stored),
                                 void *arg);
