/* A fake purge, which the tests call a burial. It stays in progress until the test ends it. */
#pragma once

#include "master/replicas/purge.h"
#include "tests/flow/fakes/fake_base.h"

static struct {
    bool cannot_start;
    bool careful;       /* The argument of purge_start(). */
    struct record *rec; /* NULL unless a purge is in progress. */
    void (*buried)(void *arg);
    void *arg;
} burial;

enum status purge_start(struct worker *, const char *, const struct key *, struct record *rec,
                        bool careful, void (*done)(void *arg), void *arg)
{
    ck_assert_ptr_null(burial.rec);
    if (burial.cannot_start)
        return ST_INTERNAL;
    burial.careful = careful;
    burial.rec = rec;
    burial.buried = done;
    burial.arg = arg;
    note("bury");
    return ST_OK;
}

/* Ends the purge, with the record as the test has left it. */
static inline void burial_is_over(void)
{
    burial.rec = NULL;
    burial.buried(burial.arg);
}
