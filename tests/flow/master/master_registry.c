/*
 * Tests that changes to volumes run one at a time, and that each sees the result of the last.
 *
 * The registry stores the facts about each volume in the index. The store begins with the volume
 * "v1:1", and the wall clock always shows 7. A commit stays in progress until the test calls
 * index_commits(). The trace has "decide" when a change sees the facts, "commit" when it begins to
 * store them, and "succeeded" or "failed" when it ends.
 */
#include "master/volumes/registry.h"
#include "tests/flow/fakes/fake_members.h"

/* A refusal is posted as a message, which arrives when the test says so. */
static struct loop_message *messages[8];
static size_t message_count;

void loop_post(struct loop *, struct loop_message *message)
{
    messages[message_count++] = message;
}

uint64_t loop_now_ms(void)
{
    return 1000;
}

uint64_t loop_wall_ms(void)
{
    return 7;
}

static void deliver_refusals(void)
{
    for (size_t i = 0; i < message_count; i++)
        messages[i]->fn(messages[i]->arg);
    message_count = 0;
}

enum decision { DRAIN, STOP_DRAINING, REMOVE, REFUSE };

struct seen_facts {
    bool known, draining, removed;
};

/* A change that a test submits, and what has become of it. */
struct submission {
    struct registry_change change;
    enum decision decision;
    unsigned ends;
    enum status st;
    /* What the change saw when it decided. */
    bool has_decided;
    struct seen_facts saw;
};

static enum status decide(void *arg, bool known, struct volume_facts *facts)
{
    struct submission *submission = arg;
    submission->has_decided = true;
    submission->saw =
        (struct seen_facts){.known = known, .draining = facts->draining, .removed = facts->removed};
    note("decide");
    if (submission->decision == REFUSE)
        return ST_CONFLICT;
    if (submission->decision == REMOVE)
        facts->removed = true;
    else
        facts->draining = submission->decision == DRAIN;
    return ST_OK;
}

static void done(void *arg, enum status st)
{
    struct submission *submission = arg;
    submission->ends++;
    submission->st = st;
    note("%s", st == ST_OK ? "succeeded" : "failed");
}

static void submit(struct submission *submission, const char *name, enum decision decision)
{
    memset(submission, 0, sizeof *submission);
    submission->decision = decision;
    (void)snprintf(submission->change.name, sizeof submission->change.name, "%s", name);
    submission->change.decide = decide;
    submission->change.done = done;
    submission->change.arg = submission;
    registry_submit(fake_master.registry, &submission->change);
    ck_assert_uint_eq(submission->ends, 0);
}

static void assert_saw(const struct submission *submission, struct seen_facts expected)
{
    ck_assert(submission->has_decided);
    ck_assert_int_eq(submission->saw.known, expected.known);
    ck_assert_int_eq(submission->saw.draining, expected.draining);
    ck_assert_int_eq(submission->saw.removed, expected.removed);
}

static struct submission first, second, third;

static void setup(void)
{
    members_begin();
    member_is("v1:1", ID_A, "");
    message_count = 0;
    first = (struct submission){};
    second = (struct submission){};
    third = (struct submission){};
}

static void teardown(void)
{
    registry_change_free(&first.change);
    registry_change_free(&second.change);
    registry_change_free(&third.change);
    members_end();
}

TEST(each_change_sees_the_result_of_the_previous_change)
{
    /* Only the first of three changes begins. */
    submit(&first, "v1:1", DRAIN);
    submit(&second, "v1:1", REMOVE);
    submit(&third, "v1:1", STOP_DRAINING);
    ck_trace("decide commit ");

    /* The second change sees the drain. */
    index_commits();
    ck_assert(facts_of("v1:1").draining);
    ck_trace("decide commit succeeded ");
    assert_saw(&second, (struct seen_facts){.known = true, .draining = true, .removed = false});

    /* The third change sees the removal. */
    index_commits();
    index_commits();
    assert_saw(&third, (struct seen_facts){.known = true, .draining = true, .removed = true});
    ck_trace("decide commit succeeded succeeded ");
    ck_index("v1:1={\"id\":\"" ID_A "\",\"added\":7,\"removed\":true}", "");
    ck_assert(facts_of("v1:1").removed);
    ck_assert(!facts_of("v1:1").draining);
}

/* A failed change does not affect the next change, and the table always agrees with the index. */
TEST(a_failed_change_is_skipped)
{
    fake_index.fail_at = 1;
    fake_index.fail_with = ST_NO_SPACE;
    submit(&first, "v1:1", DRAIN);
    submit(&second, "v1:1", REMOVE);

    /* The first commit fails, so the second change sees no drain. */
    index_commits();
    ck_assert_int_eq(first.st, ST_NO_SPACE);
    ck_assert(!facts_of("v1:1").draining);
    assert_saw(&second, (struct seen_facts){.known = true, .draining = false, .removed = false});

    index_commits();
    ck_assert_int_eq(second.st, ST_OK);
    ck_index("v1:1={\"id\":\"" ID_A "\",\"added\":7,\"removed\":true}", "");
}

TEST(a_refused_change_is_skipped)
{
    /* A refused change commits nothing, and does not hold up the next change. */
    submit(&first, "v1:1", REFUSE);
    ck_trace("decide ");
    submit(&second, "v1:1", DRAIN);
    submit(&third, "v1:1", REFUSE);
    ck_trace("decide commit ");
    deliver_refusals();
    ck_assert_uint_eq(first.ends, 1);
    ck_assert_int_eq(first.st, ST_CONFLICT);

    /* The same holds for a change that is refused after it has waited. */
    index_commits();
    assert_saw(&third, (struct seen_facts){.known = true, .draining = true, .removed = false});
    deliver_refusals();
    ck_assert_int_eq(third.st, ST_CONFLICT);
    ck_trace("failed decide succeeded failed ");

    submit(&first, "v1:1", STOP_DRAINING); /* Later changes still work. */
    ck_trace("decide commit ");
    index_commits();
}

TEST(a_change_keeps_an_id_that_a_health_check_has_seen_meanwhile)
{
    const size_t position_of_v2 = 1;
    member_is("v2:1", "", ""); /* Its ID is not known yet. */
    submit(&first, "v2:1", DRAIN);

    member_answers(position_of_v2, ID_B);
    index_commits();

    ck_assert_str_eq(facts_of("v2:1").id, ID_B);
    ck_assert(facts_of("v2:1").draining);
}

TEST(an_unknown_volume_is_added_after_the_commit)
{
    submit(&first, "v5:1", DRAIN);
    assert_saw(&first, (struct seen_facts){.known = false, .draining = false, .removed = false});
    ck_assert_uint_eq(volumes_count(members), 1);

    index_commits();
    ck_assert_uint_eq(volumes_count(members), 2);
    ck_index("v5:1={\"id\":\"\",\"added\":7,\"draining\":true,\"fresh\":true}", "");
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
