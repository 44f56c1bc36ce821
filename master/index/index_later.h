/*
 * Commits that no client waits for. Each group of changes costs a write to the index, and in a
 * cluster an append to the log in etcd. The next group waits for both. Such a commit therefore
 * stays in the queue for a few milliseconds, so that it can join the group of the next change.
 */
#pragma once

struct index;
struct index_change;

/* Works like index_commit(), but lets the change wait for another one. Changes are still committed
 * in the order of their submission. */
void index_commit_later(struct index *index, struct index_change *change);
/* Ends the wait of the changes from index_commit_later(). */
void index_hurry(struct index *index);
/* Calls index_hurry(), and blocks until those changes have ended, but at most for a few seconds.
 * The caller must hold no lock of the index. */
void index_await_later(struct index *index);
