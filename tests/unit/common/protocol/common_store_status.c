/* Tests how the master's JSON report of the store's status is read and written. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/protocol/reports/store_status.h"
#include "tests/unit/suite.h"

#define MEMBERS "{\"address\":\"a:1\",\"applied\":7,\"role\":\"writer\"}"

/* This status has every optional member. */
static const char full[] =
    "{\"ready\":true,\"verdict\":\"ready, but x\",\"problems\":[\n"
    "{\"problem\":\"x y\",\"advice\":\"Wait\",\"refuses\":\"some reads\","
    "\"code\":\"master-sick\",\"subject\":\"a:1\",\"cause\":\"disk\"},\n"
    "{\"problem\":\"y\",\"advice\":\"\",\"refuses\":\"nothing\","
    "\"suggests_lost\":true}],\n"
    "\"survives\":{\"known\":true,\"zones\":null,\"disks\":0,\"volumes\":1,"
    "\"machines\":false,\"crowded\":2,\"confined\":3,\"single_master\":true,"
    "\"supervised\":true,\n"
    "\"text\":\"any one volume\",\"notes\":[\"A.\",\"B.\"],\"disclaimers\":1},\n"
    "\"availability\":{\"ready\":false,\"wanted\":true,\"mode\":\"cluster\","
    "\"text\":\"stops\",\"notes\":[\n"
    "\"C.\"],\"disclaimers\":0,\"machines\":[\n"
    "{\"address\":\"a\",\"master\":\"leader\",\"etcd\":\"up\",\"serves\":true,"
    "\"critical\":false,\"release\":\"1.3.0\"}]},\n"
    "\"version\":\"1.3.0\",\"id\":\"ab\",\"sequence\":7,\"uptime\":8,\"restored\":true,"
    "\"restored_made\":9,\"takeover\":true,\n"
    "\"replicas\":2,\"min_replicas\":1,\"subvolumes\":10,\"volumes\":3,\n"
    "\"index\":\"ok\",\"damaged_records\":0,\"queues\":{\"commits\":1,\"pool\":2,"
    "\"locked_keys\":3},\n"
    "\"work\":4,\"settled\":5,\n"
    "\"census\":{\"keys\":9,\"unlinked\":1,\"whole\":true,\"counted\":9,"
    "\"age_seconds\":2,\"wanted\":2,\"below\":3,\"own\":4,\"own_below\":1,"
    "\"unreadable\":1,\"acknowledged\":1,\"doubtful\":2,\"own_doubtful\":3,"
    "\"reported\":4,\"own_reported\":5,\"coded\":1,\"coded_below\":0,\"own_coded\":2,"
    "\"own_coded_below\":1,\"copies\":[1,2,5]},\n"
    "\"erasure\":{\"code\":\"4+2\",\"stored_codes\":[\"4+2\",\"99+9\"],"
    "\"lasting_codes\":[\"4+2\"],\"coded_keys\":3,\"awaiting_keys\":1,"
    "\"awaiting_bytes\":2,\"converted\":3,\"failures\":4,\"failed_proofs\":5,\n"
    "\"waiting\":\"w\",\"failure\":\"f\",\"warning\":\"\"},\n"
    "\"room\":{\"total\":9,\"free\":8,\"values_estimate\":1,\"at_most\":false,"
    "\"exact\":true,\"used\":1,\"usable\":7,\"fits\":3,\"fits_replicas\":2,"
    "\"fits_in_zones\":1,\"fits_coded\":4},\n"
    "\"buckets\":{\"whole\":true,\"current\":true,\"age_seconds\":1,"
    "\"total\":{\"objects\":9,\"bytes\":0,\"uploads\":1},\"listed\":true,\"next\":\"\","
    "\"folders\":[\n"
    "{\"prefix\":\"/a%20b/\",\"objects\":9,\"bytes\":0}]},\n"
    "\"webhooks\":[{\"name\":\"t\",\"configured\":true,\"backlog\":0,"
    "\"oldest_seconds\":1,\"delivered\":2,\"dropped\":3,\"error\":\"e\"}],\n"
    "\"repair\":{\"queue\":1,\"unrepairable\":2,\"oldest_seconds\":3,\"rounds\":4},\n"
    "\"sweep\":{\"running\":true,\"keys\":1,\"flagged\":2,\"finished\":3},\n"
    "\"audit\":{\"running\":false,\"forced\":true,\"keys\":1,\"suspects\":2,"
    "\"files\":3,\"orphans\":4,\"rounds\":5,\"finished\":6,\"skipped\":7,"
    "\"behind\":true},\n"
    "\"partial\":true,\"shards\":[\n"
    "{\"name\":1,\"state\":\"leaving\",\"masters\":[\"a:1\",\"b:1\"],\"keys\":9,"
    "\"list\":2,\"rounds\":4},\n"
    "{\"name\":2,\"state\":\"asleep\",\"masters\":[\"c:1\"]}],\n"
    "\"move\":{\"joins\":0,\"leaves\":1,\"passed\":2,\"total\":3,\"moved\":1,"
    "\"awaited\":2},\n"
    "\"part\":{\"writes\":1,\"serves\":1,\"awaited\":2,\"passed\":2,\"total\":3,"
    "\"moved\":1,\"own_unreadable\":0},\n"
    "\"shard\":1,\"cluster\":{\"role\":\"follower\",\"address\":\"a:1\","
    "\"writer\":\"b:1\",\"term\":2,\"head\":8,\"applied\":7,\"synced\":6,\"lag\":1,"
    "\"members\":[" MEMBERS "],\"etcd\":[{\"url\":\"u\",\"healthy\":true,\"version\":\"3\"}],"
    "\"options_differ\":\"o\"},\n"
    "\"requests\":{\"connections\":1,\"total\":14,\"refused\":0,\"2xx\":2,\"3xx\":3,"
    "\"4xx\":4,\"5xx\":5}}\n";

static void parse(struct store_status *status, const char *text)
{
    ck_assert(store_status_take(status, json_parse(text, strlen(text), NULL)));
}

TEST(a_status_survives_a_round_trip)
{
    SCOPED_STATUS status = {};
    parse(&status, full);
    /* The reader does not keep the JSON of the cluster's members, so the test supplies it. */
    status.cluster.members_json = MEMBERS;

    SCOPED_BUF out = {};
    store_status_write(&status, &out);

    ck_assert_str_eq(buf_text(&out), full);
}

TEST(a_problem_is_found_by_its_code)
{
    SCOPED_STATUS status = {};
    parse(&status, full);

    ck_assert_ptr_eq(problems_find(&status.problems, PROBLEM_CODE_MASTER_SICK),
                     &status.problems.list[0]);
}

/* The second problem, "y", has no advice, and the first problem, "x y", already quotes it. */
TEST(a_problem_that_another_problem_quotes_is_a_repetition)
{
    SCOPED_STATUS status = {};
    parse(&status, full);

    ck_assert(!problems_is_repetition(&status.problems, 0));
    ck_assert(problems_is_repetition(&status.problems, 1));
}

TEST(words_are_read_as_their_constants)
{
    SCOPED_STATUS status = {};
    parse(&status, full);

    ck_assert_int_eq(status.problems.list[0].refuses, HEALTH_SOME_READS);
    ck_assert(status.availability.is_cluster);
    ck_assert_int_eq(status.availability.machines[0].master, MASTER_LEADER);
    ck_assert_int_eq(status.shards[0].state, SHARD_IS_LEAVING);
    ck_assert_int_eq(status.shards[1].state, SHARD_IS_OTHER); /* "asleep" is no known state. */
}

TEST(an_impossible_erasure_code_is_skipped)
{
    SCOPED_STATUS status = {};
    parse(&status, full); /* Its stored codes are 4+2 and 99+9. */

    const struct code valid = {.data = 4, .parity = 2};
    ck_assert_uint_eq(status_code_set(&status.erasure.stored_codes), code_set_of(valid));
}

TEST(the_roles_in_the_cluster_are_read)
{
    SCOPED_STATUS status = {};
    parse(&status, full);

    /* The master that has sent the status calls itself a follower. */
    ck_assert(!store_status_is_leader(&status));

    /* The list of members is read separately. There, "writer" means the leader. */
    ck_assert_str_eq(status.cluster.member_addresses.list[0], "a:1");
    ck_assert_int_eq(status_member_role(&status.cluster, "a:1"), CLUSTER_ROLE_LEADER);
    ck_assert_int_eq(status_member_role(&status.cluster, "z:1"), CLUSTER_ROLE_OTHER);
}

/* This status lacks most members, and its problem has words that this release does not know. */
static const char sparse[] = "{\"problems\":[{\"problem\":\"p\",\"advice\":\"Use --lost\","
                             "\"refuses\":\"deletes\",\"code\":\"new\"}],\"room\":{\"total\":5}}";

TEST(a_problem_of_another_release_gets_fallbacks)
{
    SCOPED_STATUS status = {};
    parse(&status, sparse);

    const struct status_problem *problem = &status.problems.list[0];
    ck_assert(!problem->suggests_lost);
    ck_assert(!problem->code);
    ck_assert_int_eq(problem->refuses, HEALTH_ALL);
    ck_assert_str_eq(problem->refuses_text, "deletes");
}

TEST(missing_members_get_fallbacks)
{
    SCOPED_STATUS status = {};
    parse(&status, sparse);

    ck_assert(status.has_room);
    ck_assert(!status.room.has_fits);

    ck_assert(!status.has_survives);
    ck_assert_int_eq(status.survives.disks, -1);

    const size_t replicas = 0;
    ck_assert(!status.has_census);
    ck_assert_uint_eq(status_copies(&status.census, replicas), 0);

    /* A master without a cluster counts as the leader. */
    ck_assert(store_status_is_leader(&status));

    ck_assert_str_eq(status.cluster.leader, "");
    ck_assert_str_eq(status.erasure.warning, "");
    ck_assert_str_eq(status.buckets.next, "");
}

int main(void)
{
    return run_tests();
}
