/*
 * These tests check the health summary for various states of volumes and disks. The store keeps
 * three replicas, a write needs two of them, and each volume has three disks.
 */
#define WALL_MS 1700000000000

#include "common/base/alloc.h"
#include "common/protocol/reports/store_status.h"
#include "master/health/health.h"

#include "master/accounts/accounts.h"
#include "master/cluster/cluster.h"
#include "master/cluster/etcd.h"
#include "master/repair/census/census.h"
#include "master/shards/view.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/unit/master/volumes/volumes_fixture.h"

/* These stubs report that everything other than the volumes is healthy. */
bool shards_view(struct shards *, struct shard_view *)
{
    return false;
}

bool index_outdated(const struct index *)
{
    return false;
}

bool index_restored(const struct index *)
{
    return false;
}

bool index_is_takeover(const struct index *)
{
    return false;
}

enum status index_health(struct index *)
{
    return ST_OK;
}

const char *index_path(const struct index *)
{
    return ".";
}

uint64_t index_corrupt_count(struct index *)
{
    return 0;
}

void health_of_webhooks(struct master *, const struct shard_view *, struct health *)
{
}

void health_of_issuer(const struct master *, struct health *)
{
}

void health_of_certificates(struct master *, struct health *)
{
}

void health_of_encryption(const struct master *, struct health *)
{
}

void health_of_wake_hours(struct master *, struct health *)
{
}

void health_of_sickness(struct master *, struct health *)
{
}

void health_of_erasure(const struct master *, struct health *)
{
}

void health_of_lasting_codes(const struct master *, const char *, struct health *)
{
}

static bool is_starting;

unsigned accounts_percent_full(const struct master *)
{
    return 0;
}
void accounts_name_slips(const struct master *, enum account_slip, struct buf *)
{
}
bool accounts_need_rotation(const struct master *)
{
    return false;
}
bool accounts_have_oversized_file(const struct master *)
{
    return false;
}
bool accounts_have_unstored_edits(const struct master *)
{
    return false;
}
bool cluster_is_starting(struct cluster *)
{
    return is_starting;
}

enum status cluster_ready(struct cluster *)
{
    return is_starting ? ST_LAGGING : ST_OK;
}

bool cluster_awaits_index(struct cluster *)
{
    return false;
}

const char *cluster_why_no_index(struct cluster *)
{
    return NULL;
}

bool cluster_reaches_etcd(struct cluster *)
{
    return !is_starting;
}

static enum release worst_release = RELEASE_CURRENT; /* that of the master "m:1" */

enum release cluster_worst_release(struct cluster *, char address[CLUSTER_ADDRESS_MAX])
{
    (void)stpcpy(address, "m:1");
    return worst_release;
}

bool cluster_is_attaching(struct cluster *)
{
    return false;
}

bool cluster_options_differ(struct cluster *, char text[CLUSTER_DIFFERENCE_MAX])
{
    *text = 0;
    return false;
}

bool cluster_etcd_member(struct cluster *, size_t, struct cluster_etcd *)
{
    return false;
}

bool etcd_is_emptied(void)
{
    return false;
}

bool etcd_problem(char[ETCD_PROBLEM_MAX])
{
    return false;
}

void census_get_report(struct census *, struct census_report *report)
{
    memset(report, 0, sizeof *report);
}

uint64_t census_below(const struct census_count *, unsigned)
{
    return 0;
}

static struct health verdict;
static char sentence[HEALTH_TEXT];

static const char *look(void)
{
    fake_master.volumes = volumes;
    health_assess(&fake_master, &verdict);
    health_summary(&verdict, sentence);
    return sentence;
}

#define ck_sentence(text) ck_assert_str_eq(look(), text)

static void setup(void)
{
    is_starting = false;
    master_is_new();
    three_volumes();
}

static void all_are_up(void)
{
    for (size_t i = 0; i < 3; i++)
        (void)checked(i, "");
}

TEST(not_asked_yet)
{
    (void)checked(0, "");
    ck_sentence(
        "writes are refused: the master is still checking the volumes and claiming their disks");
    ck_assert(!health_is_ready(&verdict));
    all_are_up();
    ck_sentence("ready");
    ck_assert(health_is_ready(&verdict));
}

TEST(etcd_not_polled_yet)
{
    all_are_up();
    is_starting = true;
    ck_sentence("writes and reads are refused: this master is starting, and has not read the log "
                "in etcd yet");
}

TEST(a_master_of_a_refused_release_that_starts_later_is_reported)
{
    all_are_up();
    fake_master.cluster = (struct cluster *)&worst_release; /* The fakes never read it. */
    fake_master.may_write = cluster_reaches_etcd;

    worst_release = RELEASE_BEHIND;
    ck_sentence("ready");

    worst_release = RELEASE_REFUSED;
    ck_sentence("ready, but the master m:1 " RELEASE_REFUSAL
                ", and may misread what the others store");
}

TEST(too_few_volumes)
{
    volumes_free(volumes);
    volumes = volumes_new(3, 600000);
    add("a:1", NULL);
    (void)checked(0, "");
    ck_sentence("writes are refused: a write needs 2 volumes, but the store has 1");
    ck_assert(strstr(verdict.list[0].advice, "or lower --replicas") != NULL);
    add("b:1", NULL);
    (void)checked(1, "");
    ck_sentence("ready, but --replicas 3 requires 3 volumes, and the store has only 2");
    ck_assert(strstr(verdict.list[0].advice, "or lower --replicas") != NULL);
}

TEST(down)
{
    all_are_up();
    volumes_failed(volumes, "a:1/sv00");
    ck_sentence("ready, but 1 volume is down (a:1)");
    ck_assert_int_eq(health_effect(&verdict), HEALTH_WARNING);
    volumes_failed(volumes, "b:1/sv00");
    ck_sentence(
        "writes are refused: 2 volumes are down (a:1, b:1), and a write needs 2 available volumes");
    ck_assert(strstr(verdict.list[0].advice, "Start the volume server") != NULL);
    volumes_failed(volumes, "b:1/sub/sv00");
    ck_sentence("writes and reads are refused: 3 volumes are down (a:1, b:1, b:1/sub), and a write "
                "needs 2 available volumes");
}

/* A full disk affects only the keys that are placed on it. */
TEST(full_disks)
{
    all_are_up();
    checked_subvolume(0, "sv00", VOLUME_FULL);
    ck_sentence("ready, but 1 disk is full (a:1/sv00)");
    checked_subvolume(1, "sv01", VOLUME_FULL);
    ck_sentence("ready, but some writes are refused: 2 disks are full (a:1/sv00, "
                "b:1/sv01), and a write needs 2 available volumes");
    ck_assert(health_is_ready(&verdict));
    /* sv03 is not used, because the volumes have only three disks. */
    checked_subvolume(0, "sv03", VOLUME_FULL);
    checked_subvolume(1, "sv03", VOLUME_FULL);
    ck_sentence("ready");
}

/* Disks that do not exist yet will be created in the volume's root directory. */
TEST(full_volumes)
{
    all_are_up();
    checked_subvolume(0, "", VOLUME_FULL);
    checked_subvolume(2, "", VOLUME_READ_ONLY);
    ck_sentence("writes are refused: 1 volume is read-only (b:1/sub), 1 volume is full (a:1), and "
                "a write needs 2 available volumes");
}

TEST(drained)
{
    struct volume_facts facts;
    all_are_up();

    /* With one volume draining, the store is ready but warns that the drain cannot finish. */
    for (size_t i = 0; i < 2; i++) {
        ck_assert(volumes_facts(volumes, volumes_name(volumes, i), &facts));
        facts.draining = true;
        volumes_set(volumes, volumes_name(volumes, i), &facts);
        if (!i)
            ck_sentence("ready, but the drain cannot finish: --replicas 3 requires 3 other "
                        "volumes, and the store has 2");
    }

    /* With two, writes are refused, and the advice is to add a volume. */
    ck_sentence("writes are refused: 2 volumes are being drained (a:1, b:1), and a write needs 2 "
                "available volumes");
    ck_assert(strstr(verdict.list[0].advice, "larder add-volume") != NULL);
}

/* Quarantined replicas and missing extended attributes cause warnings, but no refusals. */
TEST(disks_that_need_a_look)
{
    struct volume_report report = {
        .address = "a:1", .responded = true, .kind = VOLUME_LARDER, .subvolume_count = 1};
    all_are_up();
    report.subvolumes = xcalloc(1, sizeof *report.subvolumes);
    *report.subvolumes = (struct subvolume_report){
        .name = "sv00", .state = VOLUME_UP, .quarantined = 3, .no_xattrs = true};
    (void)volumes_checked(volumes, 0, &report);

    ck_sentence("ready, but corruption is not detected on disks without extended attributes (a:1)");
    ck_assert_uint_eq(verdict.count, 2);
    ck_assert_str_eq(verdict.list[1].what, "3 corrupt replicas were quarantined (a:1)");
    ck_assert_int_eq(health_effect(&verdict), HEALTH_WARNING);
}

TEST(a_shards_advice_to_give_up_a_volume_is_replaced)
{
    struct status_problem list[] = {
        {.problem = "a", .advice = "Give it up", .refuses = HEALTH_ALL, .suggests_lost = true},
        {.problem = "b", .advice = "Do not use --lost", .refuses = HEALTH_WRITES}};
    verdict.count = 0;
    health_merge_shard(&verdict, &(struct status_problems){list, 2}, 2, "x:1");
    ck_assert_uint_eq(verdict.count, 2);
    ck_assert_int_eq(verdict.list[0].effect, HEALTH_SOME_KEYS);
    ck_assert_ptr_nonnull(strstr(verdict.list[0].advice, "Check that the shard can reach"));
    ck_assert_int_eq(verdict.list[1].effect, HEALTH_SOME_WRITES);
    ck_assert_str_eq(verdict.list[1].advice, "Do not use --lost");
}

TEST(the_worst_comes_first)
{
    struct buf text = {};
    verdict.count = 0;
    health_add(&verdict, HEALTH_WARNING, NULL, "a");
    health_add(&verdict, HEALTH_WRITES, "Do it", "\"%s\"", "b");
    health_add(&verdict, HEALTH_WARNING, NULL, "c");

    /* The refusal becomes the verdict, and precedes the warnings. */
    SCOPED_STATUS status = {};
    health_fill_status(&verdict, false, &status);
    ck_assert(!status.ready);
    ck_assert_str_eq(status.verdict, "writes are refused: \"b\"");
    struct wire wire = wire_writer(&text);
    wire_problems(&wire, &status.problems);
    ck_assert_str_eq(buf_text(&text),
                     "{\"problems\":["
                     "\n{\"problem\":\"\\\"b\\\"\",\"advice\":\"Do it\",\"refuses\":\"writes\"},"
                     "\n{\"problem\":\"a\",\"advice\":\"\",\"refuses\":\"nothing\"},"
                     "\n{\"problem\":\"c\",\"advice\":\"\",\"refuses\":\"nothing\"}]\n");
    buf_free(&text);

    /* A worse problem is kept even if the list is already full. */
    for (size_t i = 0; i <= HEALTH_FINDINGS; i++)
        health_add(&verdict, HEALTH_WARNING, NULL, "many");
    health_add(&verdict, HEALTH_ALL, NULL, "worse");
    ck_assert_uint_eq(verdict.count, HEALTH_FINDINGS);
    ck_assert_int_eq(health_effect(&verdict), HEALTH_ALL);
}

int main(void)
{
    return run_tests_with_fixture(setup, no_volumes);
}
