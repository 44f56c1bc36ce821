/*
 * The rules that decide whether files from an old disk may enter the store.
 *
 * An arrival announces files that `larder recover` is about to put on a volume. They are accepted
 * only if they hold the version that the index has for their key. A generation is the number of a
 * version.
 */
#include "common/protocol/arrival.h"

#include <stdio.h>

#include "common/format/objects/meta.h"
#include "tests/unit/rows.h"

#define FILES_MD5 MD5_OF_EMPTY
#define OTHER_MD5 "0123456789abcdef0123456789abcdef"
#define NO_MD5    ""

enum { FILES_SIZE = 5, FILES_TIME_MS = 1000 };

/* The index's metadata, compared with that of the arriving files. */
static const struct meta same_meta = {
    .stored_size = FILES_SIZE, .time_ms = FILES_TIME_MS, .headers = ""};
static const struct meta later_meta = {
    .stored_size = FILES_SIZE, .time_ms = FILES_TIME_MS + 1, .headers = ""};
static const struct meta larger_meta = {
    .stored_size = FILES_SIZE + 1, .time_ms = FILES_TIME_MS, .headers = ""};
static const struct meta *const no_meta = NULL;

static struct arrival files_of_generation(uint64_t generation)
{
    return (struct arrival){
        .generation = generation, .md5 = FILES_MD5, .size = FILES_SIZE, .time_ms = FILES_TIME_MS};
}

TEST(files_with_the_generation_and_md5_of_the_index_match)
{
    const struct arrival files = files_of_generation(0);
    const struct record record = {.state = KEY_LIVE, .generation = 0, .md5 = FILES_MD5};

    ck_assert(arrival_matches(&files, &record, no_meta));
    /* The time does not count, because a copy of the disk may have lost the times. */
    ck_assert(arrival_matches(&files, &record, &later_meta));
}

/* An unlinked key is hidden, but its object is kept. */
TEST(the_files_of_an_unlinked_key_match)
{
    const struct arrival files = files_of_generation(7);
    const struct record record = {.state = KEY_UNLINKED, .generation = 7, .md5 = FILES_MD5};

    ck_assert(arrival_matches(&files, &record, &same_meta));
}

TEST(files_of_another_generation_do_not_match)
{
    const struct arrival files = files_of_generation(0);
    const struct record record = {.state = KEY_LIVE, .generation = 7, .md5 = FILES_MD5};

    ck_assert(!arrival_matches(&files, &record, &same_meta));
}

TEST(files_with_another_md5_do_not_match)
{
    const struct arrival files = files_of_generation(0);
    const struct record record = {.state = KEY_LIVE, .generation = 0, .md5 = OTHER_MD5};

    ck_assert(!arrival_matches(&files, &record, &same_meta));
}

TEST(no_files_match_a_key_without_an_object)
{
    static const enum key_state states[] = {KEY_ABSENT, KEY_PENDING, KEY_DELETED};
    const struct arrival files = files_of_generation(0);

    FOR_EACH (state, states) {
        const struct record record = {.state = *state, .generation = 0, .md5 = NO_MD5};
        ck_assert_msg(!arrival_matches(&files, &record, &same_meta), "state %d", (int)*state);
    }
}

/* Generation 0 is reused after a deletion, so it does not identify an object. */
TEST(without_an_md5_generation_0_needs_the_same_time)
{
    const struct arrival files = files_of_generation(0);
    const struct record record = {.state = KEY_LIVE, .generation = 0, .md5 = NO_MD5};

    ck_assert(arrival_matches(&files, &record, &same_meta));
    ck_assert(!arrival_matches(&files, &record, &later_meta));
    ck_assert(!arrival_matches(&files, &record, no_meta));
}

TEST(without_an_md5_a_later_generation_matches_unless_the_size_differs)
{
    const struct arrival files = files_of_generation(7);
    const struct record record = {.state = KEY_LIVE, .generation = 7, .md5 = NO_MD5};

    ck_assert(arrival_matches(&files, &record, no_meta));
    ck_assert(!arrival_matches(&files, &record, &larger_meta));
}

/* An arrival lists its files as a set of these bits. Fragments count from 1. */
#define REPLICA          UINT64_C(1)
#define FRAGMENT(number) (UINT64_C(1) << (number))

static bool is_valid(struct code code, uint64_t files)
{
    const struct arrival arrival = {.code = code, .files = files};
    return arrival_is_valid(&arrival);
}

TEST(an_arrival_without_an_erasure_code_must_be_one_replica)
{
    const uint64_t no_files = 0;
    ck_assert(is_valid(NO_CODE, REPLICA));
    ck_assert(!is_valid(NO_CODE, no_files));
    ck_assert(!is_valid(NO_CODE, REPLICA | FRAGMENT(1)));
}

TEST(an_arrival_with_an_erasure_code_may_have_only_its_fragments)
{
    const struct code three_fragments = {.data = 2, .parity = 1};
    ck_assert(is_valid(three_fragments, FRAGMENT(1) | FRAGMENT(2) | FRAGMENT(3)));
    ck_assert(!is_valid(three_fragments, REPLICA));
    ck_assert(!is_valid(three_fragments, FRAGMENT(4)));

    const struct code twelve_fragments = {.data = 8, .parity = 4};
    ck_assert(is_valid(twelve_fragments, FRAGMENT(12)));
    ck_assert(!is_valid(twelve_fragments, UINT64_MAX));
}

int main(void)
{
    return run_tests();
}
