/*
 * An edit: a request that changes one key. What PUT, DELETE, UNLINK and REBALANCE have in common,
 * whatever they do with the key: who may begin, how the index is told, and the one end.
 */
#ifndef LARDER_MASTER_EDIT_H
#define LARDER_MASTER_EDIT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"
#include "common/format/key.h"
#include "common/format/record.h"
#include "master/index/index.h"

struct edit_flow;
struct http_request;
struct loop_timer;
struct put_operation;
struct worker;

/* Once, when the key is unlocked. `why`: as of edit_end(); `md5`: of the key's value now. */
typedef void edit_done(void *arg, enum status st, const char *why, const char *md5);

/* The outcome of rebalance_flow. The caller zeroes it beforehand. */
struct rebalance_result {
    bool committed;        /* The replicas have been placed, and the new record is durable. */
    bool under_replicated; /* Fewer than --replicas are available even now. */
    uint64_t moved;        /* the number of bytes copied */
};

/* Who wants an edit. What it points to stays until `done`. */
struct edit_operation {
    const char *request;                         /* the id for logs */
    const char *match, *none_match, *unmodified; /* its conditions; NULL: none */
    const struct put_operation *put;             /* for put_flow */
    struct rebalance_result *rebalance;          /* receives the outcome of rebalance_flow */
    /* If set, the edit fails with ST_CONFLICT when another client is changing the key, and a PUT
     * keeps the key locked while its source pauses. Otherwise the edit waits for other clients,
     * and lets them go first while its own source pauses. */
    bool exclusive;
    edit_done *done;
    void *arg;
};

struct edit {
    struct worker *worker;
    struct edit_operation op;
    struct key key;
    struct record rec; /* of the key, as the index has it or is to have it */
    /* edit.c's own: */
    const struct edit_flow *flow;
    bool locked; /* the key */
    struct loop_message message;
    struct loop_timer *timer;
    uint64_t wait_start_ms; /* of loop_now_ms(): to wait */
    struct buf conditions; /* that the volumes are asked about: fields, each with a NUL behind it */
    struct index_change change;
};

/* What one kind of edit does. All of them get its own struct, which begins with the struct edit. */
struct edit_flow {
    size_t size; /* of that struct, which is all zero at first */
    /* Whether it is refused for what its head and the record say. */
    enum status (*check)(void *edit);
    /* The key is locked, and its conditions hold. From here on the flow goes its way, to
     * edit_end(). */
    void (*begin)(void *edit);
    void (*free)(void *edit); /* what the flow has allocated; NULL: nothing */
};

extern const struct edit_flow put_flow, delete_flow, unlink_flow, rebalance_flow;

/* An edit for who answers by himself, or not at all: with put_flow or delete_flow. It waits for
 * other changes of the key. Never calls `done` before it returns; after an error not at all. */
enum status edit_submit(struct worker *worker, const struct key *key, const struct edit_flow *flow,
                        const struct edit_operation *op) MUST_CHECK;
/* Works like edit_submit(), but starts at once, and so may call `done` before it returns. */
enum status edit_submit_eager(struct worker *worker, const struct key *key,
                              const struct edit_flow *flow,
                              const struct edit_operation *op) MUST_CHECK;

/* Has the index take the record as it is now, then calls committed(edit). `lazy`: it may get lost
 * with the machine's power. */
void edit_commit(struct edit *edit, bool lazy, void (*committed)(void *edit, enum status st));
/* The same, and tells watchers what has become of the key; `meta`: of a value that was put. */
void edit_publish(struct edit *edit, enum changes_event event, const struct meta *meta,
                  void (*committed)(void *edit, enum status st));

/* Unlocks, and forgets the record. edit_again() goes the whole way to the flow's `check` and
 * `begin` once more, from the loop's next turn on; the flow must not end it meanwhile. */
void edit_yield(struct edit *edit);
void edit_again(struct edit *edit);

/* Unlocks, answers, frees. `why`: of a refusal, for people; NULL: what is wrong with the store as a
 * whole, or the text of the status. */
void edit_end(struct edit *edit, enum status st, const char *why);

#endif
