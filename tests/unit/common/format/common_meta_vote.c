/*
 * Tests how an object's metadata is chosen among what its replicas say.
 *
 * A replica supports every replica of the same size that has all its headers, and the replica with
 * the most support wins. A replica without intact extended attributes wins only if there is no
 * other. The earliest time counts. Each struct meta here is {size, time, headers}.
 */
#include "common/format/objects/meta_vote.h"
#include "tests/unit/suite.h"

/* LABEL marks an encrypted object, and LOST one that only seems to be encrypted. */
#define TYPE  "Content-Type: text/odd\n"
#define LOCK  "Larder-Retention: COMPLIANCE 5000\n"
#define OTHER "Larder-Retention: COMPLIANCE 1000\n"
#define LOST  "Larder-Encrypted: lost\n"
#define LABEL "Larder-Encrypted: 1 a b c\n"

enum { REPLICAS = 3 };

static const struct example {
    struct {
        struct meta meta;
        bool has_attributes;
    } replicas[REPLICAS];
    uint64_t generation; /* Unless this is 0, it is also the time of the version. */
    enum meta_verdict verdict;
    struct meta result; /* `headers` is NULL if the verdict leaves them open. */
} examples[] = {
    /* One replica with attributes outweighs two copies without them, and their time is ignored. */
    {{{{5, 7, ""}, false}, {{5, 7, ""}, false}, {{5, 9, LOCK}, true}},
     8,
     META_CERTAIN,
     {5, 9, LOCK}},
    /* In generation 0, a file without attributes may be minikeyvalue's, so its time counts. */
    {{{{5, 7, ""}, false}, {{5, 9, TYPE}, true}}, 0, META_CERTAIN, {5, 7, TYPE}},
    /* Replicas that lack a header support the replica that has it. */
    {{{{5, 9, TYPE}, true}, {{5, 8, TYPE}, true}, {{5, 9, TYPE LOCK}, true}},
     8,
     META_CERTAIN,
     {5, 8, TYPE LOCK}},
    /* The majority decides between two locks. */
    {{{{5, 9, OTHER}, true}, {{5, 9, LOCK}, true}, {{5, 9, LOCK}, true}},
     8,
     META_CERTAIN,
     {5, 9, LOCK}},
    /* Two locks have the same support. */
    {{{{5, 9, OTHER}, true}, {{5, 9, LOCK}, true}, {{5, 9, ""}, true}},
     8,
     META_DISPUTED,
     {5, 9, NULL}},
    /* A lock that cannot be parsed loses. */
    {{{{5, 9, "Larder-Retention: rot\n"}, true}, {{5, 9, LOCK}, true}},
     8,
     META_CERTAIN,
     {5, 9, LOCK}},
    /* The larger size wins a tie, and the time 0 means unknown. */
    {{{{3, 9, ""}, false}, {{5, 0, ""}, false}}, 0, META_NO_ATTRIBUTES, {5, 9, ""}},
    /* The tags "&" mean that the tags were lost, so the other replica wins. */
    {{{{5, 9, "Larder-Tags: &\n"}, true}, {{5, 9, TYPE}, true}}, 8, META_CERTAIN, {5, 9, TYPE}},
    /* If only a later copy is left, the generation gives the time. */
    {{{{5, 99, ""}, false}}, 8, META_NO_ATTRIBUTES, {5, 8, ""}},
    /* LOST wins among replicas without attributes, but loses to any intact replica. */
    {{{{5, 9, ""}, false}, {{5, 9, ""}, false}, {{5, 9, LOST}, false}},
     0,
     META_NO_ATTRIBUTES,
     {5, 9, LOST}},
    {{{{5, 9, LOST}, false}, {{5, 9, ""}, true}}, 0, META_CERTAIN, {5, 9, ""}},
    {{{{5, 9, LOST}, true}, {{5, 9, LOST}, true}, {{5, 9, LABEL}, true}},
     0,
     META_CERTAIN,
     {5, 9, LABEL}},
};

/* Adds the replicas starting at `first`, and going up or down. */
static void check_order(const struct example *example, size_t first, size_t step)
{
    const struct record rec = {.generation = example->generation,
                               .naming = example->generation ? NAMING_VERSION : NAMING_LARDER};
    struct meta_votes votes = {0};
    struct buf text = BUF_INIT;
    struct meta meta;
    enum meta_verdict verdict;
    for (size_t n = 0, i = first; n < REPLICAS; n++, i = (i + step) % REPLICAS)
        if (example->replicas[i].meta.headers)
            meta_votes_add(&votes, &example->replicas[i].meta, example->replicas[i].has_attributes);
    ck_assert_int_eq(meta_votes_count(&votes, &rec, &text, &meta, &verdict), ST_OK);
    ck_assert_int_eq(verdict, example->verdict);
    ck_assert_uint_eq(meta.stored_size, example->result.stored_size);
    ck_assert_uint_eq(meta.time_ms, example->result.time_ms);
    if (example->result.headers)
        ck_assert_str_eq(meta.headers, example->result.headers);
    meta_votes_free(&votes);
    buf_free(&text);
}

START_TEST(the_result_is_the_same_in_every_order)
{
    for (size_t i = 0; i < sizeof examples / sizeof examples[0]; i++)
        for (size_t first = 0; first < REPLICAS; first++) {
            check_order(&examples[i], first, 1);
            check_order(&examples[i], first, REPLICAS - 1);
        }
}
END_TEST

START_TEST(a_hold_keeps_the_other_headers)
{
    struct buf text = BUF_INIT;
    buf_adds(&text, "Larder-Legal-Hold: OFF\n" LOCK TYPE);
    struct meta meta = {.headers = buf_text(&text)};
    ck_assert_int_eq(meta_add_hold(&meta, &text), ST_OK);
    ck_assert_str_eq(meta.headers, TYPE LOCK "Larder-Legal-Hold: ON\n");
    buf_free(&text);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_result_is_the_same_in_every_order,
                                  a_hold_keeps_the_other_headers, NULL};
    Suite *suite = suite_create("meta_vote");
    suite_case(suite, "meta_vote", tests);
    return suite_run(suite);
}
