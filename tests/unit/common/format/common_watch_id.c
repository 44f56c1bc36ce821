/*
 * The ID of a watch is read as it was written, and no other text is accepted.
 *
 * A watch streams changes to a client, which resumes it with the ID. For example, "1.120-3.55"
 * means that the client has seen shard 1 up to change 120, and shard 3 up to change 55. If the
 * highest shard, `last`, has left the store, it has no position, and the ID ends like "4.left".
 */
#include <stdcountof.h>
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/watch_id.h"
#include "tests/unit/suite.h"

enum { ROUNDS = 1000, SEED = 35 };

/* Returns a random ID. Its number of positions cycles from 0 to SHARDS_MAX as `round` grows. */
static struct watch_id random_id(size_t round, unsigned *seed)
{
    struct watch_id id = {.count = round % (SHARDS_MAX + 1)};
    unsigned shard = 0;
    for (size_t i = 0; i < id.count; i++) {
        shard += 1 + (unsigned)rand_r(seed) % 100000;
        int shift = rand_r(seed) % 64; /* This varies the number of digits. */
        id.positions[i] = (struct watch_position){.shard = shard, .seen = UINT64_MAX >> shift};
    }

    bool last_has_left = id.count == 0 || rand_r(seed) % 2 == 1;
    id.last = last_has_left ? shard + 1 : shard;
    return id;
}

static void assert_parses_as(const char *text, const struct watch_id *expected)
{
    struct watch_id parsed;
    ck_assert(watch_id_parse(&parsed, text));
    ck_assert_uint_eq(parsed.last, expected->last);
    ck_assert_uint_eq(parsed.count, expected->count);
    for (size_t i = 0; i < expected->count; i++) {
        const struct watch_position *got = &parsed.positions[i];
        const struct watch_position *wanted = &expected->positions[i];
        if (got->shard != wanted->shard || got->seen != wanted->seen)
            ck_abort_msg("position %zu differs", i);
    }
}

TEST(valid_ids_are_read)
{
    const struct watch_id two_shards = {
        .last = 3, .count = 2, .positions = {{.shard = 1, .seen = 120}, {.shard = 3, .seen = 55}}};
    assert_parses_as("1.120-3.55", &two_shards);

    const struct watch_id last_has_left = {
        .last = 4, .count = 1, .positions = {{.shard = 1, .seen = 120}}};
    assert_parses_as("1.120-4.left", &last_has_left);
}

TEST(a_random_id_survives_a_round_trip)
{
    unsigned seed = SEED;
    for (size_t round = 0; round < ROUNDS; round++) {
        const struct watch_id id = random_id(round, &seed);
        SCOPED_BUF text = {};
        watch_id_write(&id, &text);

        assert_parses_as(text.data, &id);
    }
}

TEST(the_text_fits_into_its_buffer)
{
    unsigned seed = SEED;
    for (size_t round = 0; round < ROUNDS; round++) {
        const struct watch_id id = random_id(round, &seed);
        SCOPED_BUF text = {};
        watch_id_write(&id, &text);

        ck_assert_uint_lt(text.len, WATCH_ID_TEXT);
    }
}

TEST(another_position_is_accepted_unless_the_id_is_full_or_ends_in_left)
{
    unsigned seed = SEED;
    for (size_t round = 0; round < ROUNDS; round++) {
        const struct watch_id id = random_id(round, &seed);
        bool is_full = id.count == SHARDS_MAX;
        bool ends_in_left = watch_id_find(&id, id.last) == NULL;
        SCOPED_BUF text = {};
        watch_id_write(&id, &text);
        buf_addf(&text, "-%u.0", id.last + 1);

        struct watch_id parsed;
        if (is_full || ends_in_left)
            ck_assert(!watch_id_parse(&parsed, text.data));
        else
            ck_assert(watch_id_parse(&parsed, text.data));
    }
}

TEST(a_space_anywhere_is_refused)
{
    unsigned seed = SEED;
    for (size_t round = 0; round < ROUNDS; round++) {
        const struct watch_id id = random_id(round, &seed);
        SCOPED_BUF text = {};
        watch_id_write(&id, &text);
        text.data[(size_t)rand_r(&seed) % text.len] = ' ';

        struct watch_id parsed;
        ck_assert(!watch_id_parse(&parsed, text.data));
    }
}

TEST(malformed_ids_are_refused)
{
    static const char *const texts[] = {
        "",
        "-1",
        "1.",           /* no change number */
        "0.1",          /* shards count from 1 */
        "1.1-",         /* a trailing dash */
        "1.1-2",        /* a shard without a position */
        "1.1-1.2",      /* a repeated shard */
        "1.+1",         /* a sign */
        "4294967297.1", /* shard 1 if cut to 32 bits */
    };
    struct watch_id id;
    for (size_t i = 0; i < countof(texts); i++)
        ck_assert_msg(!watch_id_parse(&id, texts[i]), "%s", texts[i]);
}

int main(void)
{
    return run_tests();
}
