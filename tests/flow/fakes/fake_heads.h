/* Fakes the HEAD requests for the replicas of several keys. The test responds for one key at a
 * time. */
#pragma once

#include "master/replicas/fanout.h"
#include "tests/flow/fakes/fake_base.h"

#define MD5 "0123456789abcdef0123456789abcdef" /* The MD5 of every object. */

enum { QUESTIONS_MAX = 16 };

struct question {
    size_t items;
    void (*answered)(void *arg, const struct fanout_response *answers, size_t count);
    void *arg;
};

static struct {
    struct question list[QUESTIONS_MAX];
    unsigned count, asked;
} asks;

void fanout_start(struct worker *, const char *, const char *method, const struct key *,
                  const struct fanout_item *items, size_t count, unsigned,
                  void (*done)(void *arg, const struct fanout_response *answers, size_t count),
                  void *arg)
{
    ck_assert_str_eq(method, "HEAD");
    ck_assert_uint_lt(asks.count, QUESTIONS_MAX);
    if (asks.asked++ == 0) /* Only the first key's locations are traced. */
        for (size_t i = 0; i < count; i++)
            note("%s", items[i].location);
    asks.list[asks.count++] = (struct question){count, done, arg};
}

/* Responds with `first` for the first replica, and with 200 for the others. */
static inline void copies_are(struct fanout_response first)
{
    struct fanout_response answers[3] = {
        first, {.http = 200, .md5 = MD5}, {.http = 200, .md5 = MD5}};
    ck_assert_uint_gt(asks.count, 0);
    struct question question = asks.list[--asks.count];
    question.answered(question.arg, answers, question.items);
}

static const struct fanout_response well = {.http = 200, .md5 = MD5};
static const struct fanout_response missing = {.http = 404};
