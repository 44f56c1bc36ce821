/* Looks up parts of a multipart upload by their numbers, a few at a time, on any shard. */
#ifndef LARDER_MASTER_S3_PART_FETCH_H
#define LARDER_MASTER_S3_PART_FETCH_H

#include <stddef.h>

#include "common/base/loop.h"
#include "common/base/status.h"

struct key;
struct stored;
struct worker;

/* The caller owns it, and sets the members up to `arg`. The others start as zero. */
struct part_fetch {
    struct worker *worker;
    const struct key *upload;
    size_t count;
    unsigned (*number)(void *arg, size_t i);
    /* Called in any order for each part that exists. `part` is valid only during the call. */
    void (*found)(void *arg, size_t i, const struct stored *part);
    void (*done)(void *arg, enum status st);
    void *arg;
    size_t started, pending;
    struct loop_later turn;
    enum status st;
};

/* Calls `done` once, possibly before it returns. */
void part_fetch_start(struct part_fetch *fetch);

#endif
