/* Tests how drain, remove-volume, add-volume --replace, repair and scrub interpret the master's
 * responses, and when they stop waiting. */
#include "tests/flow/tool/tool_fixture.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/terminal/commands.h"

#define VOLUME_KEYS "http://m:1/admin/volume-keys?volume=a%3A1"

/* The state of the fake master. Each poll of its status advances it by one round of repairs. */
static struct {
    unsigned rounds;
    unsigned queue; /* It is reported from the third round on. The first two report 0. */
    unsigned queue_shrinks;
    unsigned slow; /* The third round lasts for this many polls, and then the master restarts. */
    unsigned keys; /* The keys on the draining volume. */
    unsigned keys_shrink;
    unsigned sweeps_left, audits_left; /* The polls for which each is still running. */
    unsigned suspects;
    unsigned volume_left; /* The polls for which a volume is still scrubbing. */
    bool sweep_helps;     /* Keys can be moved only after POST /admin/repair. */
} master;

static unsigned less(unsigned *number, unsigned by)
{
    unsigned before = *number;
    *number -= by < *number ? by : *number;
    return before;
}

static void show_status(void)
{
    char text[400];
    bool slow = master.rounds == 3 && master.slow;
    if (slow && --master.slow == 0)
        master.rounds = 1;
    unsigned queue = slow                ? master.queue
                     : master.rounds > 2 ? less(&master.queue, master.queue_shrinks)
                                         : 0;
    (void)snprintf(text, sizeof text,
                   "{\"work\":%u,\"settled\":0,\"replicas\":2,"
                   "\"repair\":{\"queue\":%u,\"oldest_seconds\":0,\"rounds\":%u},"
                   "\"sweep\":{\"running\":%s,\"keys\":9,\"flagged\":%u,\"finished\":1},"
                   "\"audit\":{\"running\":%s,\"keys\":9,\"suspects\":%u,\"files\":18,"
                   "\"orphans\":0,\"rounds\":1,\"finished\":1}}",
                   queue, queue, slow ? master.rounds : master.rounds++,
                   less(&master.sweeps_left, 1) ? "true" : "false", queue,
                   less(&master.audits_left, 1) ? "true" : "false", master.suspects);
    (void)fake_answer("http://m:1/admin/status", 200, text);
}

static void show_keys(void)
{
    char text[40];
    bool moves = !master.sweep_helps || fake_find("POST", "http://m:1/admin/repair")->requests;
    unsigned keys = moves ? less(&master.keys, master.keys_shrink) : master.keys;
    (void)snprintf(text, sizeof text, "{\"keys\":%u}", keys);
    (void)fake_answer(VOLUME_KEYS, 200, text);
}

/* Sets the response, including its body, for one method and URL. */
static void answer(const char *method, const char *url, int status, const char *body)
{
    struct fake_entry *entry = fake_method(method, url, status, NULL);
    free(entry->body);
    entry->body = strdup(body);
}

static void show_scrub(void)
{
    answer("GET", "http://a:1/admin/scrub", 200,
           less(&master.volume_left, 1)
               ? "{\"running\":true,\"forced\":true,\"values\":1,\"bytes\":10,\"damaged\":0,"
                 "\"total_bytes_estimate\":20,\"untold\":0}"
               : "{\"running\":false,\"forced\":false,\"values\":2,\"bytes\":20,\"damaged\":1,"
                 "\"total_bytes_estimate\":20,\"untold\":1}");
}

static void before(const char *method, const char *url)
{
    if (strcmp(method, "GET") != 0)
        return;
    if (strcmp(url, "http://m:1/admin/status") == 0)
        show_status();
    else if (strcmp(url, VOLUME_KEYS) == 0)
        show_keys();
    else if (strcmp(url, "http://a:1/admin/scrub") == 0)
        show_scrub();
}

static void setup(void)
{
    memset(&master, 0, sizeof master);
    fake_server("m:1");
    fake_server("a:1");
    fake_before = before;
    answer("POST", "http://m:1/admin/repair", 204, "");
    answer("POST", "http://m:1/admin/scrub", 204, "");
    answer("POST", "http://m:1/admin/drain", 200, "it begins\n");
    answer("POST", "http://m:1/admin/drain?stop", 200, "it stays\n");
    answer("POST", "http://a:1/admin/scrub", 200, "{\"running\":true}");
    (void)fake_answer(
        "http://m:1/admin/volumes", 200,
        "{\"volumes\":[{\"name\":\"a:1\",\"check_age_ms\":0,\"state\":\"draining\",\"kind\":"
        "\"larder\"},"
        "{\"name\":\"b:1\",\"check_age_ms\":0,\"state\":\"up\",\"kind\":\"plain\"}]}");
}

static void teardown(void)
{
    fake_clear();
}

static unsigned posts(const char *url)
{
    return fake_find("POST", url)->requests;
}

/* --- drain --- */

TEST(drain_waits_until_it_is_empty)
{
    master.keys = 5;
    master.keys_shrink = 2;
    ck_assert_int_eq(fake_run(drain_run, "-m m:1 --wait a:1"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/drain"), 1);
    ck_assert_uint_eq(master.keys, 0);
}

TEST(drain_does_not_wait)
{
    master.keys = 5;
    ck_assert_int_eq(fake_run(drain_run, "-m m:1 --no-wait http://a:1/"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/drain"), 1);
    ck_assert_int_eq(fake_run(drain_run, "-m m:1 --wait --stop a:1"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/drain?stop"), 1);
    ck_assert_uint_eq(posts("http://m:1/admin/drain"), 1);
}

TEST(drain_tells_of_keys_that_cannot_be_moved)
{
    master.keys = 5;
    master.queue = 5;
    ck_assert_int_eq(fake_run(drain_run, "-m m:1 --wait --patience 500ms a:1"), EXIT_FAILED);
}

/* The master's sweep skips a key that is being written, so the command asks for another sweep. */
TEST(drain_has_the_master_look_again)
{
    master.keys = 5;
    master.keys_shrink = 5;
    master.sweep_helps = true;
    ck_assert_int_eq(fake_run(drain_run, "-m m:1 --wait a:1"), EXIT_OK);
    ck_assert_uint_ge(posts("http://m:1/admin/repair"), 1);
}

TEST(drain_of_nothing)
{
    answer("POST", "http://m:1/admin/drain", 404, "");
    ck_assert_int_eq(fake_run(drain_run, "-m m:1 --wait a:1"), EXIT_FAILED);
    ck_assert_int_eq(fake_run(drain_run, "-m m:1 c"), EXIT_TROUBLE);
    ck_assert_int_eq(fake_run(drain_run, "-m m:1"), EXIT_TROUBLE);
    ck_assert_int_eq(fake_run(drain_run, "-m n:1 a:1"), EXIT_FAILED);
}

/* --- Adding and removing volumes --- */

TEST(an_ambiguous_name_changes_nothing)
{
    (void)fake_answer("http://m:1/admin/keys?limit=1000&start=/", 200,
                      "{\"next\":\"\",\"records\":[]}");
    answer("POST", "http://m:1/admin/remove-volume?lost", 200, "removed\n");
    (void)fake_answer(
        "http://m:1/admin/volumes", 200,
        "{\"volumes\":[{\"name\":\"a:1\",\"check_age_ms\":0,\"host\":\"twin\",\"dir\":\"/d/"
        "volume\"},"
        "{\"name\":\"a:2\",\"check_age_ms\":0,\"host\":\"twin\",\"dir\":\"/e/volume\"},"
        "{\"name\":\"[::1]:1\",\"check_age_ms\":0,\"host\":\"twin\",\"dir\":\"/d/volume\"}]}");
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost twin"), EXIT_TROUBLE);
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost /d"), EXIT_TROUBLE);
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost twin:/d"), EXIT_TROUBLE);
    ck_assert_uint_eq(posts("http://m:1/admin/remove-volume?lost"), 0);
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost ::1:/d"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/remove-volume?lost"), 1);
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost a"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/remove-volume?lost"), 3);

    (void)fake_answer(
        "http://m:1/admin/volumes", 200,
        "{\"volumes\":[{\"name\":\"a:1\",\"check_age_ms\":0,\"state\":\"up\",\"dir\":\"/d\"},"
        "{\"name\":\"b:1\",\"check_age_ms\":0,\"state\":\"down\",\"dir\":\"\"}]}");
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost /d"), EXIT_TROUBLE);
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost a:/d"), EXIT_OK);
}

TEST(a_volume_with_keys_is_not_removed)
{
    answer("POST", "http://m:1/admin/remove-volume", 409, "5 keys still have a copy there\n");
    answer("POST", "http://m:1/admin/remove-volume?lost", 200, "removed\n");
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 a:1"), EXIT_FAILED);
    ck_assert_uint_eq(posts("http://m:1/admin/remove-volume?lost"), 0);
    /* The volume is running, so --lost must be able to check its keys. */
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 --lost a:1"), EXIT_FAILED);
    ck_assert_uint_eq(posts("http://m:1/admin/remove-volume?lost"), 0);
    (void)fake_answer("http://m:1/admin/keys?limit=1000&start=/", 200,
                      "{\"next\":\"\",\"records\":[]}");
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 --lost a:1"), EXIT_OK);
}

TEST(an_uncounted_loss_needs_allow_loss)
{
    answer("POST", "http://m:1/admin/remove-volume?lost", 200, "removed\n");
    (void)fake_answer("http://m:1/admin/volumes", 200,
                      "{\"volumes\":[{\"name\":\"a:1\",\"check_age_ms\":0,\"state\":\"down\"}]}");
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 --lost a:1"), EXIT_FAILED);
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 -y --lost a:1"), EXIT_FAILED);
    ck_assert_uint_eq(posts("http://m:1/admin/remove-volume?lost"), 0);
    ck_assert_int_eq(fake_run(remove_volume_run, "-m m:1 --allow-loss --lost a:1"), EXIT_OK);
}

TEST(a_replaced_volume_is_accepted)
{
    answer("POST", "http://m:1/admin/add-volume", 200, "it was there\n");
    answer("POST", "http://m:1/admin/add-volume?replace", 200, "accepted\n");
    ck_assert_int_eq(fake_run(add_volume_run, "-m m:1 a:1"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/add-volume?replace"), 0);
    ck_assert_int_eq(fake_run(add_volume_run, "-m m:1 --replace a:1"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/add-volume"), 1);
}

/* --- repair --- */

TEST(repair_waits_for_sweep_and_queue)
{
    master.sweeps_left = 2;
    master.queue = 3;
    master.queue_shrinks = 1;
    ck_assert_int_eq(fake_run(repair_run, "-m m:1 --wait"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/repair"), 1);
    ck_assert_uint_eq(master.queue, 0); /* The command did not trust the 0 of the first rounds. */
}

/* A follower knows nothing of the repair queue, so the command asks the leader. */
TEST(repair_waits_for_the_master_that_writes)
{
    fake_server("n:1");
    (void)fake_answer("http://n:1/admin/status", 200,
                      "{\"work\":0,\"repair\":{\"queue\":0,\"rounds\":0},"
                      "\"cluster\":{\"role\":\"follower\",\"writer\":\"m:1\"}}");
    answer("POST", "http://n:1/admin/repair", 204, "");
    master.queue = 3;
    master.queue_shrinks = 1;
    ck_assert_int_eq(fake_run(repair_run, "-m n:1 --wait"), EXIT_OK);
    ck_assert_uint_eq(master.queue, 0);
}

/* The queue stays the same for longer than --patience, but within a single round. */
TEST(repair_waits_for_large_values)
{
    master.queue = 2;
    master.queue_shrinks = 1;
    master.slow = 5;
    ck_assert_int_eq(fake_run(repair_run, "-m m:1 --wait --patience 700ms"), EXIT_OK);
    ck_assert_uint_eq(master.queue, 0);
}

TEST(repair_gives_up)
{
    master.queue = 3;
    ck_assert_int_eq(fake_run(repair_run, "-m m:1 --wait --patience 500ms"), EXIT_FAILED);
    ck_assert_int_eq(fake_run(repair_run, "-m m:1 --no-wait"), EXIT_OK);
    answer("POST", "http://m:1/admin/repair", 404, "");
    ck_assert_int_eq(fake_run(repair_run, "-m m:1 --wait"), EXIT_FAILED);
}

/* --- scrub --- */

TEST(scrub_of_all)
{
    master.volume_left = 2;
    master.audits_left = 2;
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --wait"), EXIT_OK);
    ck_assert_uint_eq(posts("http://a:1/admin/scrub"), 1);
    ck_assert_uint_eq(posts("http://m:1/admin/scrub"), 1);
    ck_assert_uint_eq(master.volume_left, 0);
    ck_assert_uint_eq(master.audits_left, 0);
}

/* The restarted master shows no audit, although the requested one has not finished. */
TEST(scrub_is_requested_again_after_a_restart)
{
    master.rounds = 3;
    master.slow = 2;
    master.audits_left = 1;
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --wait --master-only"), EXIT_OK);
    ck_assert_uint_eq(posts("http://m:1/admin/scrub"), 2);
}

TEST(scrub_of_one_part)
{
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --no-wait --master-only"), EXIT_OK);
    ck_assert_uint_eq(posts("http://a:1/admin/scrub"), 0);
    ck_assert_uint_eq(posts("http://m:1/admin/scrub"), 1);
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --no-wait --volumes-only"), EXIT_OK);
    ck_assert_uint_eq(posts("http://a:1/admin/scrub"), 1);
    ck_assert_uint_eq(posts("http://m:1/admin/scrub"), 1);
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --volumes-only --master-only"), EXIT_TROUBLE);
    ck_assert_int_eq(fake_run(scrub_run, "-m n:1 --wait"), EXIT_TROUBLE);
}

/* A volume has found a corrupt replica, but no master knows of it. */
TEST(damage_that_nobody_repairs_is_told)
{
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --wait --volumes-only"), EXIT_FAILED);
    master.suspects = 1;
    master.queue = 1;
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --wait --patience 500ms"), EXIT_FAILED);
}

TEST(a_volume_that_refuses_makes_the_scrub_incomplete)
{
    answer("POST", "http://a:1/admin/scrub", 404, "");
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --wait"), EXIT_TROUBLE);
    ck_assert_uint_eq(posts("http://m:1/admin/scrub"), 1);
}

TEST(a_volume_that_is_down_makes_the_scrub_incomplete)
{
    (void)fake_answer(
        "http://m:1/admin/volumes", 200,
        "{\"volumes\":[{\"name\":\"c:1\",\"check_age_ms\":0,\"state\":\"down\",\"kind\":\"larder\"}"
        ","
        "{\"name\":\"a:1\",\"check_age_ms\":0,\"state\":\"up\",\"kind\":\"larder\"}]}");
    ck_assert_int_eq(fake_run(scrub_run, "-m m:1 --no-wait"), EXIT_TROUBLE);
    ck_assert_uint_eq(posts("http://a:1/admin/scrub"), 1);
    ck_assert_uint_eq(posts("http://m:1/admin/scrub"), 1);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
