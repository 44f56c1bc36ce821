/*
 * The text of an outage, from status documents of three machines with two directories each.
 *
 * `larder status` describes an outage by its cause, the consequences, and one next step. Each test
 * describes the machines store1 to store3, at 10.0.0.1 to 10.0.0.3, and compares the complete text.
 * The status comes from the master on store1.
 */
#include "tools/larder/diagnosis/outage_text.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"
#include "tests/unit/suite.h"

/* The documents use ' for ". A problem has a code, says which requests the store refuses because of
 * it, and may have more JSON members. Its advice is always "Act". */
#define PROBLEM(code, refuses, more)                                                               \
    "{'problem':'" code "','advice':'Act','code':'" code "','refuses':'" refuses "'" more "}"
#define VOLUMES_UNAVAILABLE PROBLEM("volumes-unavailable", "nothing", "")
#define REPLICAS_MISSING    PROBLEM("replicas-missing", "nothing", "")
#define ETCD_DOWN(machine)                                                                         \
    PROBLEM("etcd-down", "nothing", ",'subject':'https://10.0.0." #machine ":2998'")
#define STORE2_MASTER_SICK                                                                         \
    PROBLEM("master-sick", "writes", ",'subject':'10.0.0.2:3000','cause':'it hangs'")

/* The next steps that several tests expect. */
#define OR_REPLACE                                                                                 \
    "or see 'Replace a machine' in larder-disks(7) (without systemd: 'The jobs' in "               \
    "larder-by-hand(7))"
#define START_STORE2 "Start store2, " OR_REPLACE "."
#define IF_BUSY      "If a disk is too busy to unmount, stop larder on that machine first."
#define MOUNT_IT                                                                                   \
    "Mount it, and larder uses it again, or see 'Replace a disk' in larder-disks(7). " IF_BUSY
#define MOUNT_THEM                                                                                 \
    "Mount them, and larder uses them again, or see 'Replace a disk' in larder-disks(7). " IF_BUSY

/* It is 11:00 UTC. A volume that is down has been so for 1140 seconds, which is since 10:41. */
enum { NOW = 11 * 3600 };

enum { STORE1, STORE2, STORE3, MACHINES };
enum { STORE1_DISK1, STORE1_DISK2, STORE2_DISK1, STORE2_DISK2, STORE3_DISK1, STORE3_DISK2, DISKS };

/* Members that are NULL stand for health. */
struct store {
    const char *problems;          /* The items of the status's list of problems. */
    const char *survives;          /* JSON members that say how many more failures lose no data. */
    const char *masters[MACHINES]; /* The state of each machine's master. */
    /* The state of each disk's volume. A volume that is "silent" has been down since before the
     * master started, so the master knows neither its host nor its directory. */
    const char *volumes[DISKS];
    bool frozen[DISKS]; /* The disk's server accepts connections, but does not respond. */
    const char *zone;   /* The zone of the first machine. */
    const char *etcd;   /* Replaces "down" as the state of a member of etcd. */
    bool restored;      /* The index comes from a backup. */
    bool takeover;      /* A takeover is in progress. */
    bool coded;         /* The store uses the erasure code 2+1. */
    bool sole_master;   /* The store has no failover. */
};

/* Parses the text, and frees it. */
static struct json *parse(struct buf *text)
{
    for (size_t i = 0; i < text->len; i++)
        if (text->data[i] == '\'')
            text->data[i] = '"';
    struct json *json = json_parse(buf_text(text), text->len, NULL);
    ck_assert_msg(json, "%s", buf_text(text));
    buf_free(text);
    return json;
}

static const char *bool_text(bool value)
{
    return value ? "true" : "false";
}

static bool any_master_is_down(const struct store *store)
{
    for (int i = 0; i < MACHINES; i++) {
        const char *state = store->masters[i];
        if (state && strcmp(state, "sick") != 0 && strcmp(state, "refused") != 0)
            return true;
    }
    return false;
}

/* A machine's member of etcd is up if its master is healthy or only sick. If any master is down,
 * the healthy machines are critical. */
static void add_machine(struct buf *text, const struct store *store, int machine)
{
    bool is_healthy = store->masters[machine] == NULL;
    const char *master = is_healthy ? "follower" : store->masters[machine];
    const char *etcd = store->etcd ? store->etcd : "down";
    if (is_healthy || strcmp(master, "sick") == 0)
        etcd = "up";
    bool is_critical = is_healthy && any_master_is_down(store);

    buf_addf(text,
             "{'address':'10.0.0.%d:3000','master':'%s','etcd':'%s','serves':%s,'critical':%s}",
             machine + 1, master, etcd, bool_text(is_healthy), bool_text(is_critical));
}

/* Builds the status document. Its count of objects has 2 without a replica, and 7 with two. */
static struct json *status_of(const struct store *store)
{
    const char *survives = store->survives ? store->survives : "'known':true,'volumes':1,'disks':1";
    struct buf text = {};
    buf_addf(&text, "{'ready':true,'restored':%s,", bool_text(store->restored));
    buf_addf(&text, "'takeover':%s,", bool_text(store->takeover));
    buf_addf(&text, "'problems':[%s],", store->problems);
    buf_addf(&text, "'survives':{'supervised':true,%s},", survives);
    buf_adds(&text, "'census':{'whole':true,'counted':9,'copies':[2,0,7]},");
    if (store->coded)
        buf_adds(&text, "'erasure':{'code':'2+1'},");
    if (!store->sole_master)
        buf_adds(&text, "'cluster':{'address':'10.0.0.1:3000'},");

    const char *mode = store->sole_master ? "single" : "cluster";
    buf_addf(&text, "'availability':{'mode':'%s','machines':[", mode);
    for (int machine = 0; machine < MACHINES; machine++) {
        if (machine > 0)
            buf_addc(&text, ',');
        add_machine(&text, store, machine);
    }
    buf_adds(&text, "]}}");
    return parse(&text);
}

static struct json *volumes_of(const struct store *store)
{
    struct buf text = {};
    buf_adds(&text, "{'volumes':");
    for (int i = 0; i < DISKS; i++) {
        const char *state = store->volumes[i] ? store->volumes[i] : "up";
        int machine = i / 2 + 1;
        int disk = i % 2 + 1;
        buf_addf(&text, "%c{'name':'10.0.0.%d:300%d','down_seconds':1140,", i ? ',' : '[', machine,
                 disk);
        buf_addf(&text, "'frozen':%s,", bool_text(store->frozen[i]));
        if (store->zone && machine == 1)
            buf_addf(&text, "'zone':'%s',", store->zone);
        else
            buf_addf(&text, "'zone':'store%d',", machine);
        if (strcmp(state, "silent") == 0)
            buf_adds(&text, "'state':'down'}");
        else
            buf_addf(&text,
                     "'host':'store%d','dir':'/mnt/disk%d/larder/volume',"
                     "'state':'%s','subvolumes':{'':{'state':'%s'}}}",
                     machine, disk, strcmp(state, "full") == 0 ? "up" : state, state);
    }
    buf_adds(&text, "]}");
    return parse(&text);
}

struct expected_text {
    const char *cause, *consequences, *step;
    /* The problems that the cause does not explain. The list ends at an entry without a problem. */
    struct {
        const char *problem, *advice;
    } others[5];
    bool needs_availability; /* The status has more to report about availability. */
};

/* Returns whether there is a text. */
static bool compose(struct outage_text *text, const struct store *store)
{
    SCOPED_STATUS status = {};
    ck_assert(store_status_take(&status, status_of(store)));
    SCOPED_VOLUME_LIST volumes = {};
    ck_assert(volume_list_read(&volumes, volumes_of(store)));

    return outage_text_compose(text, &status, &volumes, NOW);
}

static void expect_text(const struct store *store, const struct expected_text *expected)
{
    struct outage_text text;
    ck_assert(compose(&text, store));

    ck_assert_str_eq(buf_text(&text.cause), expected->cause);
    ck_assert_str_eq(buf_text(&text.consequences), expected->consequences);
    ck_assert_str_eq(buf_text(&text.step), expected->step);
    ck_assert(text.needs_availability == expected->needs_availability);

    size_t other_count = 0;
    while (expected->others[other_count].problem)
        other_count++;
    ck_assert_uint_eq(text.other_count, other_count);
    for (size_t i = 0; i < other_count; i++) {
        ck_assert_str_eq(buf_text(&text.others[i].problem), expected->others[i].problem);
        ck_assert_str_eq(buf_text(&text.others[i].advice), expected->others[i].advice);
    }
    outage_text_free(&text);
}

static void expect_no_text(const struct store *store)
{
    struct outage_text text;
    ck_assert(!compose(&text, store));

    ck_assert_uint_eq(text.other_count, 0);
    ck_assert(!text.needs_availability);
    outage_text_free(&text);
}

TEST(a_dead_machine_is_named_instead_of_its_disks)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2) "," REPLICAS_MISSING,
        .masters = {[STORE2] = "down"},
        .volumes = {[STORE2_DISK1] = "down", [STORE2_DISK2] = "lost"},
    };

    const struct expected_text expected = {
        .cause = "store2 has been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving, but it cannot lose another machine.",
        .step = START_STORE2,
    };
    expect_text(&store, &expected);
}

TEST(a_machine_that_was_never_seen_may_have_been_down_for_longer)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2) "," REPLICAS_MISSING,
        .masters = {[STORE2] = "down"},
        .volumes = {[STORE2_DISK1] = "silent", [STORE2_DISK2] = "silent"},
    };

    const struct expected_text expected = {
        .cause = "store2 has been down since 10:41 UTC or earlier.",
        .consequences =
            "Your data is safe, and the store is serving, but it cannot lose another machine.",
        .step = START_STORE2,
    };
    expect_text(&store, &expected);
}

/* If the zones are not the machines' names, only the address of store2 is known. */
TEST(a_machine_that_was_never_seen_is_named_by_its_address)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2) "," REPLICAS_MISSING,
        .masters = {[STORE2] = "down"},
        .volumes = {[STORE2_DISK1] = "silent", [STORE2_DISK2] = "silent"},
        .zone = "attic",
    };

    const struct expected_text expected = {
        .cause = "10.0.0.2 has been down since 10:41 UTC or earlier.",
        .consequences =
            "Your data is safe, and the store is serving, but it cannot lose another machine.",
        .step = "Start 10.0.0.2, " OR_REPLACE ".",
    };
    expect_text(&store, &expected);
}

/* The index was restored from a backup, and has not been compared with the disks yet. */
TEST(after_a_restore_the_state_of_the_data_is_unknown)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2) "," REPLICAS_MISSING,
        .masters = {[STORE2] = "down"},
        .volumes = {[STORE2_DISK1] = "silent", [STORE2_DISK2] = "silent"},
        .zone = "attic",
        .restored = true,
    };

    const struct expected_text expected = {
        .cause = "10.0.0.2 has been down since 10:41 UTC or earlier.",
        .consequences = "It is not known whether every object has a replica; the store is serving, "
                        "but it cannot lose another machine.",
        .step = "Start 10.0.0.2, or run 'larder verify --repair --without MACHINE,...' to continue "
                "without those disks.",
    };
    expect_text(&store, &expected);
}

TEST(during_a_takeover_the_step_warns_of_snapshots)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2) "," REPLICAS_MISSING,
        .masters = {[STORE2] = "down"},
        .volumes = {[STORE2_DISK1] = "silent", [STORE2_DISK2] = "silent"},
        .zone = "attic",
        .restored = true,
        .takeover = true,
    };

    const struct expected_text expected = {
        .cause = "10.0.0.2 has been down since 10:41 UTC or earlier.",
        .consequences = "It is not known whether every object has a replica; the store is serving, "
                        "but it cannot lose another machine.",
        .step = "Until the takeover is finished, start no machine that was restored from a "
                "snapshot. Otherwise, start 10.0.0.2, or run 'larder take-over' on the master's "
                "machine to continue without those disks.",
    };
    expect_text(&store, &expected);
}

TEST(two_dead_machines_of_a_sole_master_are_named_together)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .masters = {[STORE2] = "down", [STORE3] = "down"},
        .volumes = {[STORE2_DISK1] = "down",
                    [STORE2_DISK2] = "down",
                    [STORE3_DISK1] = "down",
                    [STORE3_DISK2] = "down"},
        .sole_master = true,
    };

    const struct expected_text expected = {
        .cause = "store2 and store3 have been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving, but it stops if store1 fails.",
        .step = "Start store2 and store3, " OR_REPLACE
                ". To do without them for good, see 'Give up a dead "
                "machine' there.",
    };
    expect_text(&store, &expected);
}

TEST(disks_that_the_master_holds_back_are_not_blamed)
{
    const struct store store = {
        .problems = PROBLEM("volumes-silent", "writes", "") "," VOLUMES_UNAVAILABLE,
        .masters = {[STORE2] = "down", [STORE3] = "down"},
        .volumes = {[STORE1_DISK1] = "read-only",
                    [STORE1_DISK2] = "read-only",
                    [STORE2_DISK1] = "down",
                    [STORE2_DISK2] = "down",
                    [STORE3_DISK1] = "down",
                    [STORE3_DISK2] = "down"},
        .sole_master = true,
    };

    const struct expected_text expected = {
        .cause = "store2 and store3 have been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, but the store refuses writes. No data is lost if a disk fails now.",
        .step = "Start store2 and store3, " OR_REPLACE
                ". To do without them for good, see 'Give up a dead "
                "machine' there.",
    };
    expect_text(&store, &expected);
}

TEST(a_machine_with_an_unknown_master_and_no_disks_is_dead)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .masters = {[STORE2] = "unknown"},
        .etcd = "none",
        .volumes = {[STORE2_DISK1] = "down", [STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "store2 has been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving, but it cannot lose another machine.",
        .step = START_STORE2,
    };
    expect_text(&store, &expected);
}

/* This release does not know the state "resting", so it blames only the disks. */
TEST(a_newer_master_state_does_not_mean_a_dead_machine)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .masters = {[STORE2] = "resting"},
        .etcd = "none",
        .volumes = {[STORE2_DISK1] = "down", [STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disks of /mnt/disk1/larder on store2 and /mnt/disk2/larder on store2 have "
                 "been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving, but it stops if store1 or store3 fails.",
        .step = MOUNT_THEM,
        .needs_availability = true,
    };
    expect_text(&store, &expected);
}

TEST(a_dead_disk_explains_a_missing_index)
{
    const struct store store = {
        .problems = PROBLEM("index-missing", "all", "") "," VOLUMES_UNAVAILABLE,
        .masters = {[STORE1] = "unknown", [STORE2] = "unknown", [STORE3] = "unknown"},
        .volumes = {[STORE1_DISK1] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk1/larder on store1 has been down since 10:41 UTC, and the "
                 "master on store1 is down too.",
        .consequences = "It is not known whether every object has a replica; this master refuses "
                        "reads and writes.",
        .step = MOUNT_IT,
    };
    expect_text(&store, &expected);
}

TEST(a_dead_disk_is_named_by_its_directory_and_machine)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," REPLICAS_MISSING,
        .volumes = {[STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving. No data is lost if a disk fails now.",
        .step = MOUNT_IT,
    };
    expect_text(&store, &expected);
}

TEST(a_frozen_server_is_told_apart_from_a_dead_disk)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," REPLICAS_MISSING,
        .volumes = {[STORE2_DISK2] = "lost", [STORE3_DISK2] = "down"},
        .frozen = {[STORE2_DISK2] = true},
    };

    const struct expected_text expected = {
        .cause = "The volume server of /mnt/disk2/larder on store2 has not responded since 10:41 "
                 "UTC.",
        .consequences =
            "Your data is safe, and the store is serving. No data is lost if a disk fails now.",
        .step = "Check whether its process is stopped or stuck, or its machine is overloaded, and "
                "restart it if necessary.",
        .others = {{.problem = "the disk of /mnt/disk2/larder on store3 has been down since 10:41 "
                               "UTC",
                    .advice = "Mount it, and larder uses it again, or see 'Replace a disk' in "
                              "larder-disks(7). If a disk is too busy to unmount, stop larder on "
                              "that machine first"}},
    };
    expect_text(&store, &expected);
}

/* When a machine is cut off, the checks on its open connections time out too. */
TEST(a_dead_machine_is_named_although_its_servers_seem_frozen)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2),
        .masters = {[STORE2] = "down"},
        .volumes = {[STORE2_DISK1] = "down", [STORE2_DISK2] = "down"},
        .frozen = {[STORE2_DISK1] = true, [STORE2_DISK2] = true},
    };

    const struct expected_text expected = {
        .cause = "store2 has been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving, but it cannot lose another machine.",
        .step = START_STORE2,
    };
    expect_text(&store, &expected);
}

TEST(a_dead_disk_explains_an_absent_master_on_its_machine)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2),
        .masters = {[STORE2] = "none"},
        .volumes = {[STORE2_DISK1] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk1/larder on store2 has been down since 10:41 UTC, and the "
                 "master on store2 is down too.",
        .consequences =
            "Your data is safe, and the store is serving, but it stops if store1 or store3 fails.",
        .step = MOUNT_IT,
    };
    expect_text(&store, &expected);
}

TEST(dead_disks_explain_a_sick_master)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE
        "," ETCD_DOWN(2) "," PROBLEM("master-sick", "nothing", ",'subject':'10.0.0.2:3000'"),
        .masters = {[STORE2] = "sick"},
        .volumes = {[STORE2_DISK1] = "down", [STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disks of /mnt/disk1/larder on store2 and /mnt/disk2/larder on store2 have "
                 "been down since 10:41 UTC, and the master on store2 is down too.",
        .consequences =
            "Your data is safe, and the store is serving. No data is lost if a disk fails now.",
        .step = MOUNT_THEM,
    };
    expect_text(&store, &expected);
}

TEST(dead_disks_explain_a_lost_quorum)
{
    const struct store store = {
        .problems = PROBLEM("no-quorum", "all", "") "," VOLUMES_UNAVAILABLE,
        .masters = {[STORE1] = "unknown", [STORE2] = "unknown", [STORE3] = "unknown"},
        .volumes = {[STORE2_DISK1] = "down", [STORE3_DISK1] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disks of /mnt/disk1/larder on store2 and /mnt/disk1/larder on store3 have "
                 "been down since 10:41 UTC, and store1 has no quorum.",
        .consequences = "Until the quorum is back, this master refuses requests, and cannot tell "
                        "the state of your data.",
        .step = MOUNT_THEM,
    };
    expect_text(&store, &expected);
}

TEST(a_full_disk_explains_a_full_index)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," PROBLEM("index-disk-full", "nothing", ""),
        .volumes = {[STORE1_DISK1] = "full"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk1/larder on store1 is full, and the master on store1 has no "
                 "space for its index.",
        .consequences =
            "Your data is safe, and the store is serving. No data is lost if a disk fails now.",
        .step = "Free up space on it, or see 'Add a disk' in larder-disks(7).",
    };
    expect_text(&store, &expected);
}

TEST(a_sick_leader_is_named_with_its_cause)
{
    const struct store store = {
        .problems = STORE2_MASTER_SICK,
        .masters = {[STORE2] = "sick"},
    };

    const struct expected_text expected = {
        .cause = "The master on store2 is sick: it hangs.",
        .consequences =
            "Your data is safe, but the store refuses writes. No data is lost if a disk fails now.",
        .step = "Act.",
    };
    expect_text(&store, &expected);
}

TEST(two_dead_machines_explain_a_lost_quorum)
{
    const struct store store = {
        .problems = PROBLEM("no-quorum", "all", "") "," VOLUMES_UNAVAILABLE "," PROBLEM(
            "master-lacks-volumes", "writes", ""),
        .masters = {[STORE1] = "unknown", [STORE2] = "unknown", [STORE3] = "unknown"},
        .volumes = {[STORE2_DISK1] = "down",
                    [STORE2_DISK2] = "down",
                    [STORE3_DISK1] = "down",
                    [STORE3_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "store2 and store3 have been down since 10:41 UTC, so store1 has no quorum.",
        .consequences = "Until the quorum is back, this master refuses requests, and cannot tell "
                        "the state of your data.",
        .step = "Start store2 and store3, or check the network. Only if two are lost for good or "
                "wiped, run 'larder take-over' on a machine that is left; see larder-failover(7).",
    };
    expect_text(&store, &expected);
}

TEST(an_unexplained_loss_of_the_quorum_refers_to_the_logs)
{
    const struct store store = {
        .problems = PROBLEM("no-quorum", "writes", ""),
    };

    const struct expected_text expected = {
        .cause = "No-quorum.",
        .consequences = "Until the quorum is back, this master refuses writes, and cannot tell the "
                        "state of your data.",
        .step = "See the log of 'larder server' on each machine (as a service: 'journalctl -u "
                "larder-server'), and check that they can reach the two ports below the master's.",
    };
    expect_text(&store, &expected);
}

TEST(a_draining_disk_keeps_the_problem_of_unavailable_volumes_listed)
{
    const struct store store = {
        .problems = PROBLEM("volumes-unavailable", "writes", ""),
        .volumes = {[STORE1_DISK1] = "draining", [STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, but the store refuses writes. No data is lost if a disk fails now.",
        .step = MOUNT_IT,
        .others = {{.problem = "volumes-unavailable", .advice = ""}},
    };
    expect_text(&store, &expected);
}

TEST(problems_that_a_dead_machine_does_not_explain_are_listed)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE "," ETCD_DOWN(2) "," ETCD_DOWN(
            3) ",{'problem':'clock','advice':'Set it','refuses':'nothing'}",
        .masters = {[STORE2] = "down"},
        .volumes = {[STORE1_DISK1] = "full",
                    [STORE2_DISK1] = "down",
                    [STORE2_DISK2] = "down",
                    [STORE3_DISK1] = "foreign"},
    };

    const struct expected_text expected = {
        .cause = "store2 has been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving, but it cannot lose another machine.",
        .step = START_STORE2,
        .others = {{.problem = "the disk of /mnt/disk1/larder on store1 is full",
                    .advice = "Free up space on it, or see 'Add a disk' in larder-disks(7)"},
                   {.problem = "volumes-unavailable", .advice = ""},
                   {.problem = "etcd-down", .advice = "Act"},
                   {.problem = "clock", .advice = "Set it"}},
    };
    expect_text(&store, &expected);
}

TEST(a_refused_master_on_another_machine_needs_the_availability_report)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .masters = {[STORE3] = "refused"},
        .volumes = {[STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences =
            "Your data is safe, and the store is serving. No data is lost if a disk fails now.",
        .step = MOUNT_IT,
        .needs_availability = true,
    };
    expect_text(&store, &expected);
}

TEST(no_disk_may_be_erased_while_coded_objects_may_be_unreadable)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .survives = "'known':false",
        .volumes = {[STORE2_DISK2] = "down"},
        .coded = true,
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences = "It is not known whether every object can be read; the store is serving. "
                        "Erase no disk until that is known.",
        .step = MOUNT_IT,
    };
    expect_text(&store, &expected);
}

TEST(coded_objects_may_need_the_old_disks)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .volumes = {[STORE1_DISK2] = "read-only", [STORE2_DISK2] = "read-only"},
        .coded = true,
    };

    const struct expected_text expected = {
        .cause = "The disks of /mnt/disk2/larder on store1 and /mnt/disk2/larder on store2 are "
                 "read-only.",
        .consequences =
            "Your data is safe, and the store is serving. No data is lost if a disk fails now.",
        .step = "Stop their servers, check and remount them, and start the servers, or see "
                "'Replace a disk' in larder-disks(7). Keep the old disks until you have run "
                "'larder recover DIR', because coded objects may need them.",
    };
    expect_text(&store, &expected);
}

TEST(data_is_not_called_safe_if_another_failure_could_lose_it)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .survives = "'known':true,'volumes':1,'disks':0",
        .volumes = {[STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences = "Every object still has a replica, and the store is serving. A further "
                        "disk failure could lose data.",
        .step = MOUNT_IT,
    };
    expect_text(&store, &expected);
}

TEST(data_is_not_called_safe_if_the_master_does_not_know)
{
    const struct store store = {
        .problems = VOLUMES_UNAVAILABLE,
        .survives = "'known':false",
        .volumes = {[STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences = "It is not known whether every object has a replica; the store is serving.",
        .step = MOUNT_IT,
    };
    expect_text(&store, &expected);
}

TEST(objects_without_an_available_replica_are_counted)
{
    const struct store store = {
        .problems = PROBLEM("objects-unavailable", "some reads", "") "," VOLUMES_UNAVAILABLE,
        .volumes = {[STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences =
            "2 of 9 objects have no available replica, and the store refuses some reads. Do not "
            "erase or give up the disks that are down: they hold the only replicas.",
        .step = MOUNT_IT,
    };
    expect_text(&store, &expected);
}

TEST(data_is_not_called_safe_if_another_problem_refuses_reads)
{
    const struct store store = {
        .problems = "{'problem':'corrupt','refuses':'some reads'}," VOLUMES_UNAVAILABLE,
        .volumes = {[STORE2_DISK2] = "down"},
    };

    const struct expected_text expected = {
        .cause = "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.",
        .consequences =
            "It is not known whether every object has a replica; the store refuses some reads.",
        .step = MOUNT_IT,
        .others = {{.problem = "corrupt", .advice = ""}},
    };
    expect_text(&store, &expected);
}

TEST(a_healthy_store_gives_no_text)
{
    const struct store store = {
        .problems = "",
    };

    expect_no_text(&store);
}

TEST(a_problem_without_a_code_gives_no_text)
{
    const struct store store = {
        .problems = "{'problem':'1 volume is down','refuses':'nothing'}",
        .volumes = {[STORE2_DISK2] = "down"},
    };

    expect_no_text(&store);
}

int main(void)
{
    if (setenv("TZ", "UTC", 1))
        return 1;
    return run_tests();
}
