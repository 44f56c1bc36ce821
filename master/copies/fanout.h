/*
 * Sends a small request without a body to each of several places at once, and collects the answers:
 * deletes, tombstones, unlinks, questions whether a copy is there; and PUTs, by which volumes fetch
 * a copy from another one (larder-protocol(7), 'Copies').
 */
#ifndef LARDER_MASTER_FANOUT_H
#define LARDER_MASTER_FANOUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/md5.h"
#include "common/base/status.h"
#include "common/format/name.h"

struct key;
struct worker;

/* One question: about the file of a version of the key at a place. */
struct fanout_item {
    const char *place;
    uint64_t generation;
    enum naming naming;
    const char *field; /* a "Name: value" line of the request, or NULL */
};

struct fanout_answer {
    enum status st; /* ST_OK: there was an answer */
    int http;
    int64_t length;        /* of the value, -1 where it is not told */
    char md5[MD5_HEX + 1]; /* of the value, as it is told; "" where it is not */
};

/*
 * `answered` is called once, with an answer for each item in their order (its to look at only), on
 * the loop, never before fanout_start() returned; the items are the caller's again by then. With 0
 * items it is called too. Silence longer than `timeout_ms` is an answer with ST_PEER_TIMEOUT; the
 * place's volume then counts as down, but for a PUT: it may wait for the source. ST_NO_MEMORY:
 * nothing was begun, and nothing will be called. Where another master may write by now, only HEAD
 * is sent: else each answer is ST_NOT_LEADER.
 */
enum status
fanout_start(struct worker *worker, const char *request, const char *method, const struct key *key,
             const struct fanout_item *items, size_t count, unsigned timeout_ms,
             void (*done)(void *arg, const struct fanout_answer *responses, size_t count),
             void *arg) MUST_CHECK;

#endif
