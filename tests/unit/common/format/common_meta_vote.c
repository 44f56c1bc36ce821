/*
 * Tests how an object's metadata is chosen among what its replicas say.
 *
 * A replica supports every replica of the same size that has all its headers, and the replica with
 * the most support wins. A replica without intact extended attributes wins only if there is no
 * other. The earliest time counts.
 */
#include "common/format/objects/meta_vote.h"
#include "tests/unit/rows.h"

#define TYPE       "Content-Type: text/odd\n"
#define LOCK       "Larder-Retention: COMPLIANCE 5000\n"
#define OTHER_LOCK "Larder-Retention: COMPLIANCE 1000\n"
/* LABEL marks an encrypted object, and LOST_LABEL one that only seems to be encrypted. */
#define LABEL      "Larder-Encrypted: 1 a b c\n"
#define LOST_LABEL "Larder-Encrypted: lost\n"

enum { REPLICAS = 3, SIZE = 5 };

/* What one replica says. A row with fewer than REPLICAS leaves the other `headers` NULL. */
struct replica {
    uint64_t size, time_ms;
    const char *headers;
    bool lacks_attributes;
};

static const struct example {
    const char *name;
    struct replica replicas[REPLICAS];
    uint64_t generation; /* Unless this is 0, it is also the time of the version. */
    enum meta_verdict verdict;
    struct meta result; /* `headers` is NULL if the verdict leaves them open. */
} examples[] = {
    {"a replica with attributes outweighs two without, whose time is ignored",
     .replicas = {{SIZE, .time_ms = 7, .headers = "", .lacks_attributes = true},
                  {SIZE, .time_ms = 7, .headers = "", .lacks_attributes = true},
                  {SIZE, .time_ms = 9, .headers = LOCK}},
     .generation = 8, .verdict = META_CERTAIN, .result = {SIZE, .time_ms = 9, .headers = LOCK}},
    {"in generation 0, a file without attributes may be minikeyvalue's, so its time counts",
     .replicas = {{SIZE, .time_ms = 7, .headers = "", .lacks_attributes = true},
                  {SIZE, .time_ms = 9, .headers = TYPE}},
     .generation = 0, .verdict = META_CERTAIN, .result = {SIZE, .time_ms = 7, .headers = TYPE}},
    {"replicas that lack a header support the replica that has it",
     .replicas = {{SIZE, .time_ms = 9, .headers = TYPE},
                  {SIZE, .time_ms = 8, .headers = TYPE},
                  {SIZE, .time_ms = 9, .headers = TYPE LOCK}},
     .generation = 8, .verdict = META_CERTAIN,
     .result = {SIZE, .time_ms = 8, .headers = TYPE LOCK}},
    {"the majority decides between two locks",
     .replicas = {{SIZE, .time_ms = 9, .headers = OTHER_LOCK},
                  {SIZE, .time_ms = 9, .headers = LOCK},
                  {SIZE, .time_ms = 9, .headers = LOCK}},
     .generation = 8, .verdict = META_CERTAIN, .result = {SIZE, .time_ms = 9, .headers = LOCK}},
    {"two locks with the same support are disputed",
     .replicas = {{SIZE, .time_ms = 9, .headers = OTHER_LOCK},
                  {SIZE, .time_ms = 9, .headers = LOCK},
                  {SIZE, .time_ms = 9, .headers = ""}},
     .generation = 8, .verdict = META_DISPUTED, .result = {SIZE, .time_ms = 9, .headers = NULL}},
    {"a lock that cannot be parsed loses",
     .replicas = {{SIZE, .time_ms = 9, .headers = "Larder-Retention: rot\n"},
                  {SIZE, .time_ms = 9, .headers = LOCK}},
     .generation = 8, .verdict = META_CERTAIN, .result = {SIZE, .time_ms = 9, .headers = LOCK}},
    {"the larger size wins a tie, and the time 0 means unknown",
     .replicas = {{SIZE - 2, .time_ms = 9, .headers = "", .lacks_attributes = true},
                  {SIZE, .time_ms = 0, .headers = "", .lacks_attributes = true}},
     .generation = 0, .verdict = META_NO_ATTRIBUTES, .result = {SIZE, .time_ms = 9, .headers = ""}},
    {"the tags '&' mean that the tags were lost, so the other replica wins",
     .replicas = {{SIZE, .time_ms = 9, .headers = "Larder-Tags: &\n"},
                  {SIZE, .time_ms = 9, .headers = TYPE}},
     .generation = 8, .verdict = META_CERTAIN, .result = {SIZE, .time_ms = 9, .headers = TYPE}},
    {"if only a later copy is left, the generation gives the time",
     .replicas = {{SIZE, .time_ms = 99, .headers = "", .lacks_attributes = true}}, .generation = 8,
     .verdict = META_NO_ATTRIBUTES, .result = {SIZE, .time_ms = 8, .headers = ""}},
    {"a lost label wins among replicas without attributes",
     .replicas = {{SIZE, .time_ms = 9, .headers = "", .lacks_attributes = true},
                  {SIZE, .time_ms = 9, .headers = "", .lacks_attributes = true},
                  {SIZE, .time_ms = 9, .headers = LOST_LABEL, .lacks_attributes = true}},
     .generation = 0, .verdict = META_NO_ATTRIBUTES,
     .result = {SIZE, .time_ms = 9, .headers = LOST_LABEL}},
    {"a lost label loses to an intact replica without a label",
     .replicas = {{SIZE, .time_ms = 9, .headers = LOST_LABEL, .lacks_attributes = true},
                  {SIZE, .time_ms = 9, .headers = ""}},
     .generation = 0, .verdict = META_CERTAIN, .result = {SIZE, .time_ms = 9, .headers = ""}},
    {"two lost labels lose to one intact label",
     .replicas = {{SIZE, .time_ms = 9, .headers = LOST_LABEL},
                  {SIZE, .time_ms = 9, .headers = LOST_LABEL},
                  {SIZE, .time_ms = 9, .headers = LABEL}},
     .generation = 0, .verdict = META_CERTAIN, .result = {SIZE, .time_ms = 9, .headers = LABEL}},
};

/* Adds the votes of the row's replicas in this order, and checks the result. */
static void check_order(const struct example *row, const size_t order[REPLICAS])
{
    struct meta_votes votes = {};
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct replica *replica = &row->replicas[order[i]];
        const struct meta vote = {
            .stored_size = replica->size, .time_ms = replica->time_ms, .headers = replica->headers};
        if (replica->headers)
            meta_votes_add(&votes, &vote, !replica->lacks_attributes);
    }
    const struct record record = {.generation = row->generation,
                                  .naming = row->generation ? NAMING_VERSION : NAMING_LARDER};

    SCOPED_BUF text = {};
    struct meta meta;
    enum meta_verdict verdict;
    ck_row(meta_votes_count(&votes, &record, &text, &meta, &verdict) == ST_OK);

    ck_row(verdict == row->verdict);
    ck_row(meta.stored_size == row->result.stored_size);
    ck_row(meta.time_ms == row->result.time_ms);
    if (row->result.headers)
        ck_row(strcmp(meta.headers, row->result.headers) == 0);
    meta_votes_free(&votes);
}

TEST(the_result_is_the_same_in_every_order)
{
    static const size_t orders[][REPLICAS] = {{0, 1, 2}, {0, 2, 1}, {1, 0, 2},
                                              {1, 2, 0}, {2, 0, 1}, {2, 1, 0}};
    FOR_EACH (example, examples)
        FOR_EACH (order, orders)
            check_order(example, *order);
}

TEST(a_hold_keeps_the_other_headers)
{
    struct buf text = {};
    buf_adds(&text, "Larder-Legal-Hold: OFF\n" LOCK TYPE);
    struct meta meta = {.headers = buf_text(&text)};
    meta_add_hold(&meta, &text);
    ck_assert_str_eq(meta.headers, TYPE LOCK "Larder-Legal-Hold: ON\n");
    buf_free(&text);
}

int main(void)
{
    return run_tests();
}
