/*
 * Changes to volumes run one at a time, and each sees the result of the previous change.
 *
 * The registry stores the facts about each volume in the index. The store begins with the volume
 * "v1:1", and the wall clock always shows 7. A commit stays in progress until the test calls
 * index_commits(). The trace has "decide" when a change sees the facts, "commit" when it begins to
 * store them, and "done:1" or "done:0" when it succeeds or fails.
 */
#include "master/volumes/registry.h"
#include "tests/flow/fakes/fake_members.h"

/* A refusal is posted as a message, which arrives when the test says so. */
static struct loop_message *messages[8];
static size_t message_count;

void loop_post(struct loop *loop UNUSED, struct loop_message *message)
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

static void messages_arrive(void)
{
    for (size_t i = 0; i < message_count; i++)
        messages[i]->fn(messages[i]->arg);
    message_count = 0;
}

enum what { DRAIN, KEEP, REMOVE, REFUSE };

struct asked {
    struct registry_change change;
    enum what what;
    unsigned answers;
    enum status st;
    /* The facts at the time of the decision, as digits for known, draining and removed. For
     * example, "110" is a known volume that is draining. */
    char saw[8];
};

static enum status decide(void *arg, bool known, struct volume_facts *facts)
{
    struct asked *asked = arg;
    (void)snprintf(asked->saw, sizeof asked->saw, "%d%d%d", known, facts->draining, facts->removed);
    note("decide");
    if (asked->what == REFUSE)
        return ST_CONFLICT;
    if (asked->what == REMOVE)
        facts->removed = true;
    else
        facts->draining = asked->what == DRAIN;
    return ST_OK;
}

static void done(void *arg, enum status st)
{
    struct asked *asked = arg;
    asked->answers++;
    asked->st = st;
    note("done:%d", st == ST_OK);
}

static void submit(struct asked *asked, const char *name, enum what what)
{
    memset(asked, 0, sizeof *asked);
    asked->what = what;
    (void)snprintf(asked->change.name, sizeof asked->change.name, "%s", name);
    asked->change.decide = decide;
    asked->change.done = done;
    asked->change.arg = asked;
    registry_submit(fake_master.registry, &asked->change);
    ck_assert_uint_eq(asked->answers, 0);
}

static struct asked one, two, three;

static void setup(void)
{
    members_begin();
    member_is("v1:1", ID_A, "");
    message_count = 0;
    one = two = three = (struct asked){0};
}

static void teardown(void)
{
    registry_change_free(&one.change);
    registry_change_free(&two.change);
    registry_change_free(&three.change);
    members_end();
}

START_TEST(each_change_sees_the_result_of_the_previous_change)
{
    /* Only the first of three changes begins. */
    submit(&one, "v1:1", DRAIN);
    submit(&two, "v1:1", REMOVE);
    submit(&three, "v1:1", KEEP);
    ck_trace("decide commit ");

    /* The second change sees the drain. */
    index_commits();
    ck_assert(facts_of("v1:1").draining);
    ck_trace("decide commit done:1 ");
    ck_assert_str_eq(two.saw, "110");

    /* The third change sees the removal. */
    index_commits();
    index_commits();
    ck_assert_str_eq(three.saw, "111");
    ck_trace("decide commit done:1 done:1 ");
    ck_index("v1:1={\"id\":\"" ID_A "\",\"added\":7,\"removed\":true}", "");
    ck_assert(facts_of("v1:1").removed && !facts_of("v1:1").draining);
}
END_TEST

/* A failed change does not affect the next change, and the table always agrees with the index. */
START_TEST(a_failed_change_is_skipped)
{
    fake_index.fail_at = 1;
    fake_index.fail_with = ST_NO_SPACE;
    submit(&one, "v1:1", DRAIN);
    submit(&two, "v1:1", REMOVE);
    index_commits();
    ck_assert_int_eq(one.st, ST_NO_SPACE);
    ck_assert(!facts_of("v1:1").draining);
    ck_assert_str_eq(two.saw, "100");
    index_commits();
    ck_assert_int_eq(two.st, ST_OK);
    ck_index("v1:1={\"id\":\"" ID_A "\",\"added\":7,\"removed\":true}", "");
}
END_TEST

START_TEST(a_refused_change_is_skipped)
{
    /* A refused change commits nothing, and does not hold up the next change. */
    submit(&one, "v1:1", REFUSE);
    ck_trace("decide ");
    submit(&two, "v1:1", DRAIN);
    submit(&three, "v1:1", REFUSE);
    ck_trace("decide commit ");
    messages_arrive();
    ck_assert_uint_eq(one.answers, 1);
    ck_assert_int_eq(one.st, ST_CONFLICT);

    /* The same holds for a change that is refused after it has waited. */
    index_commits();
    ck_assert_str_eq(three.saw, "110");
    messages_arrive();
    ck_assert_int_eq(three.st, ST_CONFLICT);
    ck_trace("done:0 decide done:1 done:0 ");

    submit(&one, "v1:1", KEEP); /* Later changes still work. */
    ck_trace("decide commit ");
    index_commits();
}
END_TEST

/* A change in progress does not undo an ID that a health check has seen meanwhile. */
START_TEST(an_identity_that_is_seen_meanwhile_stays)
{
    member_is("v2:1", "", "");
    submit(&one, "v2:1", DRAIN);
    member_answers(1, ID_B); /* The volume with the index 1 is v2. */
    index_commits();
    ck_assert_str_eq(facts_of("v2:1").id, ID_B);
    ck_assert(facts_of("v2:1").draining);
}
END_TEST

START_TEST(an_unknown_volume_is_added_after_the_commit)
{
    submit(&one, "v5:1", DRAIN);
    ck_assert_str_eq(one.saw, "000");
    ck_assert_uint_eq(volumes_count(members), 1);
    index_commits();
    ck_assert_uint_eq(volumes_count(members), 2);
    ck_index("v5:1={\"id\":\"\",\"added\":7,\"draining\":true,\"fresh\":true}", "");
}
END_TEST

/* memory_sweep() calls this with k = 1, 2 and so on, and the k-th allocation fails. */
static void play_without_memory(unsigned k)
{
    setup();
    memory_arm(k);
    submit(&one, "v5:1", DRAIN);
    submit(&two, "v1:1", DRAIN);
    while (fake_index.pending)
        index_commits();
    messages_arrive();
    memory.left = 0;
    ck_assert_uint_eq(one.answers, 1);
    ck_assert_uint_eq(two.answers, 1);
    ck_assert_int_eq(facts_of("v5:1").draining, one.st == ST_OK);
    ck_assert_int_eq(facts_of("v1:1").draining, two.st == ST_OK);
    ck_assert_int_eq(one.st || two.st, memory.failed);
    teardown();
}

START_TEST(memory_may_run_out_anywhere)
{
    teardown(); /* Each round of the sweep has its own setup and teardown. */
    memory_sweep(play_without_memory);
    setup();
}
END_TEST

int main(void)
{
    const struct played tests[] = {{each_change_sees_the_result_of_the_previous_change, 1},
                                   {a_failed_change_is_skipped, 1},
                                   {a_refused_change_is_skipped, 1},
                                   {an_identity_that_is_seen_meanwhile_stays, 1},
                                   {an_unknown_volume_is_added_after_the_commit, 1},
                                   {memory_may_run_out_anywhere, 1},
                                   {NULL, 0}};
    return play_all("master_registry", tests, setup, teardown);
}
