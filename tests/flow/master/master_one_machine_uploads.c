/*
 * Tests when an upload that only one machine has stored may be published. The machines
 * "a" and "b" have two volumes each, "c" has one, and all three run a master.
 *
 * An orchestrator such as Kubernetes could wipe that machine before it notices the risk. The upload
 * therefore waits, and the leader warns the masters on the other machines. These fail their
 * readiness probe, and reply for how long they have been failing it. The upload is published once a
 * reply reports at least 38 seconds. A reply is valid for 3 seconds, and an upload fails after
 * waiting for 55 seconds. one_machine_release() tells the module that an upload has ended.
 */
#include "master/cluster/cluster.h"
#include "master/cluster/one_machine_uploads.h"
#include "master/config.h"
#include "master/context.h"
#include "tests/unit/master/volumes/volumes_fixture.h"
#include "tests/unit/rows.h"

enum {
    REQUIRED_FAILURE_MS = 38000,
    LONG_ENOUGH_MS = REQUIRED_FAILURE_MS + 2000,
    TOO_SHORT_MS = REQUIRED_FAILURE_MS - 8000,
    SENT_WARNING_MS = 10000,    /* The leader warns for this long after the last upload. */
    RECEIVED_WARNING_MS = 6000, /* A master counts as warned for this long. */
};

static const char *const masters[] = {"a:3000", "b:3000", "c:3000"};

/* The volumes that have stored an upload. */
static const char *const on_a[] = {"a:1", "a:2"};
static const char *const on_b[] = {"b:1", "b:2"};
static const char *const on_a_and_c[] = {"a:1", "c:1"};

static const struct config config = {.replicas = 2, .min_replicas = 2};
static struct master this_master = {.config = &config};

bool cluster_running_master(struct cluster *, size_t i, struct cluster_master *master)
{
    if (i >= (size_t)ROW_COUNT(masters))
        return false;
    (void)snprintf(master->address, sizeof master->address, "%s", masters[i]);
    return true;
}

static void setup(void)
{
    const char *const names[] = {"a:1", "a:2", "b:1", "b:2", "c:1"};
    be_quiet();
    fake_now += 3600000; /* Any warning of an earlier test has ended. */
    volumes = volumes_new(1, 600000);
    this_master.volumes = volumes;
    for (size_t i = 0; i < (size_t)ROW_COUNT(names); i++) {
        struct volume_facts facts;
        ck_assert(!volumes_facts(volumes, names[i], &facts));
        facts.zoning.zone[0] = names[i][0]; /* The zone is the name of the machine. */
        volumes_set(volumes, names[i], &facts);
        (void)checked(i, ""); /* The volume passes a health check. */
    }
}

static enum one_machine_verdict judge(struct one_machine_upload *upload,
                                      const char *const locations[2])
{
    return one_machine_judge(&this_master, upload, locations, 2);
}

TEST(an_upload_on_two_machines_is_published_at_once)
{
    struct one_machine_upload upload = {};

    ck_assert_int_eq(judge(&upload, on_a_and_c), ONE_MACHINE_PUBLISH);

    ck_assert(!one_machine_warns(&this_master, "b:3000"));
}

TEST(an_upload_on_one_machine_waits_and_only_other_machines_are_warned)
{
    struct one_machine_upload upload = {};

    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_WAIT);

    ck_assert(one_machine_warns(&this_master, "b:3000"));
    ck_assert(!one_machine_warns(&this_master, "a:3000"));
    one_machine_release();
}

TEST(an_upload_is_published_only_while_a_reply_reports_a_long_failure)
{
    struct one_machine_upload upload = {};
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_WAIT);
    fake_now += 45000;

    one_machine_note_reply(TOO_SHORT_MS);
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_WAIT);

    one_machine_note_reply(LONG_ENOUGH_MS);
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_PUBLISH);

    fake_now += 15000; /* The reply is out of date, and the upload has waited for 60 seconds. */
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_FAIL);

    /* The warning ends some time after the last upload. */
    one_machine_release();
    fake_now += SENT_WARNING_MS + 5000;
    ck_assert(!one_machine_warns(&this_master, "b:3000"));
}

/* The reply may have come from "b", whose own failing probe does not keep it from being wiped. */
TEST(a_reply_counts_only_for_the_machine_of_its_warning)
{
    struct one_machine_upload upload_on_a = {}, upload_on_b = {};
    ck_assert_int_eq(judge(&upload_on_a, on_a), ONE_MACHINE_WAIT);
    one_machine_note_reply(LONG_ENOUGH_MS);

    /* The upload on "b" can neither use that reply nor take over the warning about "a". */
    ck_assert_int_eq(judge(&upload_on_b, on_b), ONE_MACHINE_FAIL);
    ck_assert(!upload_on_b.keeps_warning);
    ck_assert(one_machine_warns(&this_master, "b:3000"));
    ck_assert_int_eq(judge(&upload_on_a, on_a), ONE_MACHINE_PUBLISH);
    one_machine_release();

    /* Once the first upload has ended, a new warning about "b" begins, without the old reply. */
    ck_assert_int_eq(judge(&upload_on_b, on_b), ONE_MACHINE_WAIT);
    ck_assert(one_machine_warns(&this_master, "a:3000"));
    ck_assert(!one_machine_warns(&this_master, "b:3000"));
    one_machine_note_reply(0);
    ck_assert_int_eq(judge(&upload_on_b, on_b), ONE_MACHINE_WAIT);
    one_machine_release();
}

/* The machine is back before the upload is judged again, so it is never seen offline. */
TEST(an_upload_fails_if_its_machine_was_wiped_meanwhile)
{
    struct one_machine_upload upload = {};
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_WAIT);

    /* Both disks of "a" are replaced, and their volumes are up. */
    for (int i = 0; i < ROW_COUNT(on_a); i++) {
        struct volume_facts facts;
        ck_assert(volumes_facts(volumes, on_a[i], &facts));
        facts.replaced_ms = loop_wall_ms();
        volumes_set(volumes, on_a[i], &facts);
        ck_state(on_a[i], VOLUME_UP);
    }

    one_machine_note_reply(LONG_ENOUGH_MS);
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_FAIL);
    one_machine_release();
}

/* Masters of earlier releases do not reply. */
TEST(a_warning_without_a_reply_counts_after_38_seconds)
{
    struct one_machine_upload upload = {};
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_WAIT);
    fake_now += REQUIRED_FAILURE_MS - 1;
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_WAIT);
    fake_now++;
    ck_assert_int_eq(judge(&upload, on_a), ONE_MACHINE_PUBLISH);

    /* The warning lasts for 10 more seconds. A machine without volumes, such as "d", is not
     * warned. */
    one_machine_release();
    fake_now += SENT_WARNING_MS - 1;
    ck_assert(one_machine_warns(&this_master, "b:3000"));
    ck_assert(!one_machine_warns(&this_master, "d:3000"));
}

TEST(a_warned_master_reports_only_an_unbroken_failure)
{
    const bool probe_passes = true;
    const bool probe_fails = false;
    one_machine_note_warning();

    /* The probe fails until the last millisecond of the warning. */
    one_machine_note_probe(probe_fails);
    fake_now += RECEIVED_WARNING_MS - 1;
    one_machine_note_probe(probe_fails);
    ck_assert(one_machine_is_warned());
    ck_assert_uint_eq(one_machine_failing_ms(), RECEIVED_WARNING_MS - 1);

    /* The probe passes once, and the warning ends. */
    one_machine_note_probe(probe_passes);
    fake_now++;
    ck_assert(!one_machine_is_warned());
    ck_assert_uint_eq(one_machine_failing_ms(), 0);
}

int main(void)
{
    return run_tests_with_fixture(setup, no_volumes);
}
