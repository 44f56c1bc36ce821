/*
 * Tests that an iterator never skips an entry that it should see, whatever gaps are known.
 *
 * A gap is a range that has only deleted entries, so that an iterator may jump to its end. A range
 * becomes a gap when two iterators have reported it. An iterator's horizon says which writes it is
 * certain to see.
 */
#include "common/format/leveldb/ldb_gaps.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/format/leveldb/ldb.h"
#include "tests/unit/suite.h"

enum { KEYS = 24, READERS = 3, WRITERS = 2, OPS_PER_WRITE = 3 };

static unsigned random_below(unsigned *seed, unsigned limit)
{
    return (unsigned)rand_r(seed) % limit;
}

/* The keys are "a", "a\0", "b", "b\0" and so on, so some of them have no other key between them. */
static struct buf *set_key(struct buf *key, unsigned number)
{
    buf_clear(key);
    buf_addc(key, (char)('a' + number / 2));
    if (number % 2)
        buf_addc(key, '\0');
    return key;
}

/* Returns the number of the first key that is not less than the given one. */
static unsigned number_of(const char *key, size_t len)
{
    return 2 * (unsigned)(key[0] - 'a') + (unsigned)len - 1;
}

/* --- A model, in which the steps of writes and iterators happen in any order --- */

struct model_write {
    enum { IDLE, ANNOUNCED, VISIBLE } state;
    bool has_gaps; /* The result of ldb_gaps_begin_write(). If it is false, nothing is reported. */
    unsigned keys[OPS_PER_WRITE];
    bool is_put[OPS_PER_WRITE]; /* The other operations are deletions. */
};

struct model_reader {
    enum { CLOSED, OPENING, OPEN } state;
    uint64_t horizon;
    bool live[KEYS]; /* The keys that exist in the reader's snapshot. */
};

struct model {
    unsigned seed;
    unsigned skips; /* How often a reader has jumped over a gap. */
    struct ldb_gaps *gaps;
    bool live[KEYS];       /* The keys that exist in the database. */
    struct buf key, other; /* Scratch space. */
};

/* Chooses random operations, a quarter of which are puts, and announces the puts. */
static void announce_write(struct model *model, struct model_write *write)
{
    write->has_gaps = ldb_gaps_begin_write(model->gaps);
    for (int i = 0; i < OPS_PER_WRITE; i++) {
        write->keys[i] = random_below(&model->seed, KEYS);
        write->is_put[i] = random_below(&model->seed, 4) == 0;
        const struct buf *key = set_key(&model->key, write->keys[i]);
        if (write->has_gaps && write->is_put[i])
            ldb_gaps_put(model->gaps, key->data, key->len);
    }
}

/* Reports the puts again, and the deletions for the first time. */
static void end_write(struct model *model, const struct model_write *write)
{
    for (int i = 0; write->has_gaps && i < OPS_PER_WRITE; i++) {
        const struct buf *key = set_key(&model->key, write->keys[i]);
        if (write->is_put[i])
            ldb_gaps_put(model->gaps, key->data, key->len);
        else
            ldb_gaps_deleted(model->gaps, key->data, key->len);
    }
    ldb_gaps_end_write(model->gaps);
}

/* Takes the next of a write's three steps: it is announced, becomes visible, and ends. */
static void step_write(struct model *model, struct model_write *write)
{
    switch (write->state) {
    case IDLE:
        announce_write(model, write);
        write->state = ANNOUNCED;
        break;
    case ANNOUNCED:
        for (int i = 0; i < OPS_PER_WRITE; i++)
            model->live[write->keys[i]] = write->is_put[i];
        write->state = VISIBLE;
        break;
    case VISIBLE:
        end_write(model, write);
        write->state = IDLE;
        break;
    }
}

/* Seeks to a random key, and checks that no skip passes the next entry in the reader's snapshot.
 * Then reports the empty range before that entry. */
static void seek(struct model *model, const struct model_reader *reader)
{
    unsigned first = random_below(&model->seed, KEYS);
    unsigned found = first;
    while (found < KEYS && !reader->live[found])
        found++;

    /* A skip advances `position` to the end of the gap. */
    struct buf *position = set_key(&model->key, first);
    if (ldb_gaps_skip(model->gaps, reader->horizon, position, &model->other)) {
        model->skips++;
        ck_assert_uint_le(number_of(position->data, position->len), found);
    }

    const struct buf *end = set_key(&model->other, found);
    uint64_t weight = 1 + random_below(&model->seed, 8);
    ldb_gaps_report(model->gaps, reader->horizon, position, end->data, end->len, weight);
}

/* A reader gets its horizon, then takes its snapshot, and then seeks until it closes. */
static void step_reader(struct model *model, struct model_reader *reader)
{
    switch (reader->state) {
    case CLOSED:
        reader->horizon = ldb_gaps_horizon(model->gaps);
        reader->state = OPENING;
        break;
    case OPENING:
        memcpy(reader->live, model->live, sizeof reader->live);
        reader->state = OPEN;
        break;
    case OPEN:
        if (random_below(&model->seed, 4) == 0)
            reader->state = CLOSED;
        else
            seek(model, reader);
        break;
    }
}

TEST(no_order_of_steps_hides_an_entry)
{
    struct model model = {};
    for (unsigned round = 0; round < 1000; round++) {
        struct model_write writes[WRITERS] = {};
        struct model_reader readers[READERS] = {};
        model.seed = round;
        model.gaps = ldb_gaps_new();
        unsigned active_writers = 1 + round % WRITERS;

        for (int step = 0; step < 1000; step++) {
            if (random_below(&model.seed, 5) == 0)
                step_write(&model, &writes[random_below(&model.seed, active_writers)]);
            else
                step_reader(&model, &readers[random_below(&model.seed, READERS)]);
        }
        ldb_gaps_free(model.gaps);
    }

    /* Enough gaps were skipped for the test to mean something. */
    ck_assert_uint_gt(model.skips, 10000);
    buf_free(&model.key);
    buf_free(&model.other);
}

/* --- Limits --- */

static struct buf *set_numbered_key(struct buf *key, unsigned number)
{
    buf_clear(key);
    buf_addf(key, "%06u", number);
    return key;
}

/* Reports a range twice, which makes it a gap. `weight` is its cost in slow steps. */
static void learn_gap(struct ldb_gaps *gaps, unsigned first, unsigned end, uint64_t weight)
{
    struct buf from = {};
    struct buf to = {};
    set_numbered_key(&from, first);
    set_numbered_key(&to, end);
    for (int i = 0; i < 2; i++)
        ldb_gaps_report(gaps, ldb_gaps_horizon(gaps), &from, to.data, to.len, weight);
    buf_free(&from);
    buf_free(&to);
}

static bool is_skipped(struct ldb_gaps *gaps, unsigned number)
{
    struct buf key = {};
    struct buf next = {};
    bool skipped =
        ldb_gaps_skip(gaps, ldb_gaps_horizon(gaps), set_numbered_key(&key, number), &next);
    buf_free(&key);
    buf_free(&next);
    return skipped;
}

TEST(the_oldest_gaps_are_forgotten)
{
    struct ldb_gaps *gaps = ldb_gaps_new();
    const uint64_t weight = 1;

    /* Each even number becomes a gap of its own. */
    for (unsigned i = 0; i < 10000; i += 2)
        learn_gap(gaps, i, i + 1, weight);

    ck_assert(!is_skipped(gaps, 0));
    ck_assert(is_skipped(gaps, 5000));
    ck_assert(is_skipped(gaps, 9998));
    ldb_gaps_free(gaps);
}

TEST(a_gap_that_is_filled_again_leaves_few_pieces)
{
    enum { GAP_END = 9000, FILLED_END = 2000, WEIGHT = 100 };
    struct ldb_gaps *gaps = ldb_gaps_new();
    learn_gap(gaps, 0, GAP_END, WEIGHT);

    /* Every odd number gets an entry, which could cut the gap into 1,000 pieces. */
    SCOPED_BUF key = {};
    for (unsigned i = 1; i < FILLED_END; i += 2) {
        set_numbered_key(&key, i);
        ldb_gaps_put(gaps, key.data, key.len);
    }

    unsigned pieces = 0;
    for (unsigned i = 0; i < FILLED_END; i++)
        if (is_skipped(gaps, i))
            pieces++;
    ck_assert_uint_le(pieces, 10);

    /* The first piece and the unfilled rest are still gaps. */
    ck_assert(is_skipped(gaps, 0));
    ck_assert(is_skipped(gaps, FILLED_END));
    ldb_gaps_free(gaps);
}

/* --- A real database, with a concurrent writer --- */

static struct ldb *db;
static atomic_bool scans_ended;

/* Every write moves one entry, so an iterator must always find exactly one. */
static void *move_entry(void *)
{
    struct buf key = {};
    struct ldb_batch *batch = ldb_batch_new();
    set_key(&key, 0);
    unsigned seed = 1;
    while (!scans_ended) {
        ldb_batch_clear(batch);
        ldb_batch_delete(batch, key.data, key.len);
        set_key(&key, random_below(&seed, KEYS));
        ldb_batch_put(batch, key.data, key.len, "", 0);
        ck_assert_int_eq(ldb_write(db, batch, false, NULL), ST_OK);
        (void)nanosleep(&(struct timespec){.tv_nsec = random_below(&seed, 4000000)}, NULL);
    }
    ldb_batch_free(batch);
    buf_free(&key);
    return NULL;
}

TEST(an_iterator_sees_one_state)
{
    char path[] = "/tmp/larder-gaps.XXXXXX";
    pthread_t writer;
    ck_assert_ptr_nonnull(mkdtemp(path));
    ck_assert_int_eq(ldb_open(&db, path, &(struct ldb_options){.create = true}, NULL), ST_OK);

    struct ldb_batch *batch = ldb_batch_new();
    ldb_batch_put(batch, "0", 1, "", 0); /* The fixed entry, at which every scan starts. */
    ldb_batch_put(batch, "a", 1, "", 0); /* The entry that moves. */
    ck_assert_int_eq(ldb_write(db, batch, false, NULL), ST_OK);
    ldb_batch_free(batch);

    /* While an entry moves, each scan finds it exactly once, beside the fixed entry. */
    ck_assert_int_eq(pthread_create(&writer, NULL, move_entry, NULL), 0);
    for (int scan = 0; scan < 500; scan++) {
        struct ldb_iter *iter = ldb_iter_new(db);
        unsigned found = 0;
        for (ldb_iter_seek(iter, "0", 1); ldb_iter_valid(iter); ldb_iter_next(iter)) {
            found++;
            (void)nanosleep(&(struct timespec){.tv_nsec = 500000}, NULL); /* The step is slow. */
        }
        ck_assert_uint_eq(found, 2);
        ldb_iter_free(iter);
    }

    scans_ended = true;
    ck_assert_int_eq(pthread_join(writer, NULL), 0);
    ldb_close(db);
    ck_assert_int_eq(ldb_destroy(path), ST_OK);
    (void)rmdir(path);
}

int main(void)
{
    return run_tests();
}
