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

/* The documents use ' for ". */
#define PROBLEM(code, refuses, more)                                                               \
    "{'problem':'" code "','advice':'Act','code':'" code "','refuses':'" refuses "'" more "}"
#define VOLUMES  PROBLEM("volumes-unavailable", "nothing", "")
#define REPLICAS PROBLEM("replicas-missing", "nothing", "")
#define ETCD(n)  PROBLEM("etcd-down", "nothing", ",'subject':'https://10.0.0." #n ":2998'")
#define SICK     PROBLEM("master-sick", "writes", ",'subject':'10.0.0.2:3000','cause':'it hangs'")
#define SAFE     "Your data is safe, and the store is serving"
#define START_2                                                                                    \
    "Start store2, or run 'larder join' on a replacement; see 'Replace a machine' in "             \
    "larder-disks(7)"
#define MOUNT "Mount it, and larder uses it again, or see 'Replace a disk' in larder-disks(7)"

/* It is 11:00 UTC. A volume that is down has been so for 1140 seconds, which is since 10:41. */
enum { NOW = 11 * 3600 };

/* Members that are NULL stand for health. */
struct store {
    const char *problems;   /* The items of the status's list of problems. */
    const char *survives;   /* JSON members that say how many more failures lose no data. */
    const char *masters[3]; /* The state of each machine's master. */
    /* The states of disk1 and disk2 on store1, then on store2 and store3. A volume that is "silent"
     * has been down since before the master started. */
    const char *volumes[6];
    const char *zone; /* The zone of the first machine. */
    const char *etcd; /* Replaces "down" as the state of a member of etcd. */
    bool restored, takeover, coded, sole_master;
};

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

/* Builds the status document. Its count of objects has 2 without a replica, and 7 with two. */
static struct json *status_of(const struct store *store)
{
    struct buf text = BUF_INIT;
    bool any_down = false;
    for (int i = 0; i < 3; i++)
        any_down = any_down || (store->masters[i] && strcmp(store->masters[i], "sick") != 0 &&
                                strcmp(store->masters[i], "refused") != 0);
    buf_addf(&text,
             "{'ready':true,'restored':%s,'takeover':%s,'problems':[%s],'survives':{'supervised':"
             "true,%s},"
             "'census':{'whole':"
             "true,'counted':9,'copies':[2,0,7]},%s,'machines':[",
             store->restored ? "true" : "false", store->takeover ? "true" : "false",
             store->problems,
             store->survives ? store->survives : "'known':true,'volumes':1,'disks':1",
             store->sole_master
                 ? "'availability':{'mode':'single'"
                 : "'cluster':{'address':'10.0.0.1:3000'},'availability':{'mode':'cluster'");
    for (int i = 0; i < 3; i++) {
        const char *master = store->masters[i], *etcd = store->etcd ? store->etcd : "down";
        buf_addf(
            &text,
            "%s{'address':'10.0.0.%d:3000','master':'%s','etcd':'%s','serves':%s,'critical':%s}",
            i ? "," : "", i + 1, master ? master : "follower",
            !master || strcmp(master, "sick") == 0 ? "up" : etcd, master ? "false" : "true",
            any_down && !master ? "true" : "false");
    }
    buf_adds(&text, store->coded ? "]},'erasure':{'code':'2+1'}}" : "]}}");
    return parse(&text);
}

static struct json *volumes_of(const struct store *store)
{
    struct buf text = BUF_INIT;
    buf_adds(&text, "{'volumes':");
    for (int i = 0; i < 6; i++) {
        const char *state = store->volumes[i] ? store->volumes[i] : "up";
        int machine = i / 2 + 1, disk = i % 2 + 1;
        buf_addf(&text, "%c{'name':'10.0.0.%d:300%d','down_seconds':1140,", i ? ',' : '[', machine,
                 disk);
        if (store->zone && machine == 1)
            buf_addf(&text, "'zone':'%s',", store->zone);
        else
            buf_addf(&text, "'zone':'store%d',", machine);
        if (strcmp(state, "silent") == 0)
            buf_adds(&text, "'state':'down'}");
        else
            buf_addf(&text,
                     "'host':'store%d','dir':'/mnt/disk%d/larder/"
                     "volume','state':'%s','subvolumes':{'':{'state':'%s'}}}",
                     machine, disk, strcmp(state, "full") == 0 ? "up" : state, state);
    }
    buf_adds(&text, "]}");
    return parse(&text);
}

/* `expected` has these parts, separated by '|': the cause, the consequences, the next step, each
 * other problem as "PROBLEM: ADVICE", and "availability" if the status reports more about that. It
 * is "" if there is no text. */
static void expect_text(struct store store, const char *expected)
{
    SCOPED_STATUS status = {0};
    SCOPED_VOLUME_LIST volumes = {0};
    ck_assert(store_status_take(&status, status_of(&store)));
    ck_assert(volume_list_read(&volumes, volumes_of(&store)));
    struct outage_text outage_text;
    struct buf text = BUF_INIT;
    if (outage_text_compose(&outage_text, &status, &volumes, NOW))
        buf_addf(&text, "%s|%s|%s", buf_text(&outage_text.cause),
                 buf_text(&outage_text.consequences), buf_text(&outage_text.step));
    for (size_t i = 0; i < outage_text.other_count; i++)
        buf_addf(&text, "|%s: %s", buf_text(&outage_text.others[i].problem),
                 buf_text(&outage_text.others[i].advice));
    buf_adds(&text, outage_text.needs_availability ? "|availability" : "");
    ck_assert_str_eq(buf_text(&text), expected);
    buf_free(&text);
    outage_text_free(&outage_text);
}

#define DEAD_2 "|" SAFE ", but it cannot lose another machine.|" START_2 "."

START_TEST(a_dead_machine_is_named_instead_of_its_disks)
{
    struct store store = {VOLUMES "," ETCD(2) "," REPLICAS, .masters[1] = "down",
                          .volumes = {[2] = "down", "lost"}};
    expect_text(store, "store2 has been down since 10:41 UTC." DEAD_2);
    store.volumes[2] = store.volumes[3] = "silent";
    expect_text(store, "store2 has been down since 10:41 UTC or earlier." DEAD_2);
    /* If the zones are not the machines' names, only the address of store2 is known. */
    store.zone = "attic";
    expect_text(store,
                "10.0.0.2 has been down since 10:41 UTC or earlier.|" SAFE
                ", but it cannot lose another machine.|Start 10.0.0.2, or run 'larder join' on a "
                "replacement; see 'Replace a machine' "
                "in larder-disks(7).");
    /* The index was restored from a backup, and has not been compared with the disks yet. */
    store.restored = true;
    expect_text(store,
                "10.0.0.2 has been down since 10:41 UTC or earlier.|It is not known whether every "
                "object has a replica; the store is serving, but it cannot lose another machine.|"
                "Start 10.0.0.2, or run 'larder verify --repair --without MACHINE,...' to "
                "continue without those disks.");
    store.takeover = true;
    expect_text(store,
                "10.0.0.2 has been down since 10:41 UTC or earlier.|It is not known whether every "
                "object has a replica; the store is serving, but it cannot lose another machine.|"
                "Until the takeover is finished, start no machine that was restored from a "
                "snapshot. Otherwise, start 10.0.0.2, or run 'larder take-over' on the master's "
                "machine to continue without those disks.");
}
END_TEST

START_TEST(two_dead_machines_of_a_sole_master_are_named_together)
{
    struct store store = {VOLUMES, .masters = {NULL, "down", "down"},
                          .volumes = {[2] = "down", "down", "down", "down"}, .sole_master = true};
    expect_text(store,
                "store2 and store3 have been down since 10:41 UTC.|" SAFE
                ", but it stops if store1 fails.|Start store2 and store3, or run 'larder join' on "
                "a replacement; see 'Replace a machine' in larder-disks(7). To do without them "
                "for good, see 'Give up a dead machine' there.");
}
END_TEST

START_TEST(disks_that_the_master_holds_back_are_not_blamed)
{
    struct store store = {
        PROBLEM("volumes-silent", "writes", "") "," VOLUMES, .masters = {NULL, "down", "down"},
        .volumes = {"read-only", "read-only", "down", "down", "down", "down"}, .sole_master = true};
    expect_text(store,
                "store2 and store3 have been down since 10:41 UTC.|Your data is safe, but the "
                "store refuses writes. No data is lost if a disk fails now.|Start store2 and "
                "store3, or run 'larder join' on "
                "a replacement; see 'Replace a machine' in larder-disks(7). To do without them "
                "for good, see 'Give up a dead machine' there.");
}
END_TEST

START_TEST(a_newer_master_state_does_not_mean_a_dead_machine)
{
    struct store store = {VOLUMES, .masters[1] = "unknown", .etcd = "none",
                          .volumes = {[2] = "down", "down"}};
    expect_text(store, "store2 has been down since 10:41 UTC." DEAD_2);
    /* This release does not know the state "resting", so it blames only the disks. */
    store.masters[1] = "resting";
    expect_text(store,
                "The disks of /mnt/disk1/larder on store2 and /mnt/disk2/larder on store2 have "
                "been down since 10:41 UTC.|" SAFE ", but it stops if store1 or store3 fails.|"
                "Mount them, and larder uses them again, or see 'Replace a disk' in "
                "larder-disks(7).|availability");
}
END_TEST

START_TEST(a_dead_disk_is_named_with_its_effect_on_the_master)
{
    expect_text(
        (struct store){PROBLEM("index-missing", "all", "") "," VOLUMES,
                       .masters = {"unknown", "unknown", "unknown"}, .volumes[0] = "down"},
        "The disk of /mnt/disk1/larder on store1 has been down since 10:41 UTC, and the master "
        "on store1 is down too.|It is not known whether every object has a replica; this master "
        "refuses reads and writes.|" MOUNT ".");
    expect_text((struct store){VOLUMES "," REPLICAS, .volumes[3] = "down"},
                "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.|" SAFE
                ". No data is lost if a disk fails now.|" MOUNT ".");
    expect_text(
        (struct store){VOLUMES "," ETCD(2), .masters[1] = "none", .volumes[2] = "down"},
        "The disk of /mnt/disk1/larder on store2 has been down since 10:41 UTC, and the master "
        "on store2 is down too.|" SAFE ", but it stops if store1 or store3 fails.|" MOUNT ".");
}
END_TEST

#define MOUNT_BOTH                                                                                 \
    "Mount them, and larder uses them again, or see 'Replace a disk' in larder-disks(7)."

START_TEST(dead_disks_explain_sick_masters_and_a_lost_quorum)
{
    expect_text(
        (struct store){
            VOLUMES "," ETCD(2) "," PROBLEM("master-sick", "nothing", ",'subject':'10.0.0.2:3000'"),
            .masters[1] = "sick", .volumes = {[2] = "down", "down"}},
        "The disks of /mnt/disk1/larder on store2 and /mnt/disk2/larder on store2 have been down "
        "since 10:41 UTC, and the master on store2 is down too.|" SAFE
        ". No data is lost if a disk fails now.|" MOUNT_BOTH);
    expect_text(
        (struct store){PROBLEM("no-quorum", "all", "") "," VOLUMES,
                       .masters = {"unknown", "unknown", "unknown"},
                       .volumes = {[2] = "down", [4] = "down"}},
        "The disks of /mnt/disk1/larder on store2 and /mnt/disk1/larder on store3 have been down "
        "since 10:41 UTC, and store1 has no quorum.|Until the quorum is back, this master refuses "
        "requests, and cannot tell the state of your data.|" MOUNT_BOTH);
}
END_TEST

START_TEST(a_full_disk_explains_a_full_index)
{
    expect_text(
        (struct store){VOLUMES "," PROBLEM("index-disk-full", "nothing", ""), .volumes[0] = "full"},
        "The disk of /mnt/disk1/larder on store1 is full, and the master on store1 has no space "
        "for its index.|" SAFE ". No data is lost if a disk fails now.|Free up space on it, or see "
        "'Add a disk' in larder-disks(7).");
}
END_TEST

START_TEST(a_sick_leader_is_named_with_its_cause)
{
    expect_text((struct store){SICK, .masters[1] = "sick"},
                "The master on store2 is sick: it hangs.|Your data is safe, but the store refuses "
                "writes. No data is lost if a disk fails now.|Act.");
}
END_TEST

START_TEST(a_lost_quorum_leaves_the_state_of_the_data_unknown)
{
    expect_text(
        (struct store){PROBLEM("no-quorum", "all",
                               "") "," VOLUMES "," PROBLEM("master-lacks-volumes", "writes", ""),
                       .masters = {"unknown", "unknown", "unknown"},
                       .volumes = {[2] = "down", "down", "down", "down"}},
        "store2 and store3 have been down since 10:41 UTC, so store1 has no quorum.|Until the "
        "quorum is back, this master refuses requests, and cannot tell the state of your "
        "data.|Start store2 and store3, or check the network. Only if two are lost for good or "
        "wiped, run "
        "'larder take-over' on a machine that is left; see larder-failover(7).");
    expect_text(
        (struct store){.problems = PROBLEM("no-quorum", "writes", "")},
        "No-quorum.|Until the quorum is back, this master refuses writes, and cannot tell the "
        "state of your data.|See the log of 'larder server' on each machine (as a service: "
        "'journalctl -u larder-server'), and check that they "
        "can reach the two ports below the master's.");
}
END_TEST

START_TEST(independent_problems_remain)
{
    expect_text(
        (struct store){PROBLEM("volumes-unavailable", "writes", ""),
                       .volumes = {"draining", [3] = "down"}},
        "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.|Your data is "
        "safe, but the store refuses writes. No data is lost if a disk fails now.|" MOUNT
        ".|volumes-unavailable: ");
    struct store store = {
        VOLUMES
        "," ETCD(2) "," ETCD(3) ",{'problem':'clock','advice':'Set it','refuses':'nothing'}",
        .masters[1] = "down", .volumes = {"full", [2] = "down", "down", "foreign"}};
    expect_text(
        store,
        "store2 has been down since 10:41 UTC." DEAD_2
        "|the disk of /mnt/disk1/larder on store1 is full: Free up space on it, or see 'Add a "
        "disk' in larder-disks(7)|volumes-unavailable: |etcd-down: Act|clock: Set it");
    expect_text((struct store){VOLUMES, .masters[2] = "refused", .volumes[3] = "down"},
                "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.|" SAFE
                ". No data is lost if a disk fails now.|" MOUNT ".|availability");
}
END_TEST

#define DISK_2(consequences)                                                                       \
    "The disk of /mnt/disk2/larder on store2 has been down since 10:41 UTC.|" consequences         \
    "|" MOUNT "."

START_TEST(coded_objects_may_need_the_old_disks)
{
    expect_text(
        (struct store){VOLUMES, "'known':false", .volumes[3] = "down", .coded = true},
        DISK_2("It is not known whether every object can be read; the store is serving. Erase no "
               "disk until that is known."));
    expect_text(
        (struct store){VOLUMES, .volumes = {[1] = "read-only", [3] = "read-only"}, .coded = true},
        "The disks of /mnt/disk2/larder on store1 and /mnt/disk2/larder on store2 are "
        "read-only.|" SAFE
        ". No data is lost if a disk fails now.|Remount them and restart their servers, or see "
        "'Replace a disk' in larder-disks(7). Keep the old disks until you have run 'larder "
        "recover DIR', because coded objects may need them.");
}
END_TEST

START_TEST(data_is_called_safe_only_if_it_is)
{
    struct store store = {VOLUMES, "'known':true,'volumes':1,'disks':0", .volumes[3] = "down"};
    expect_text(store,
                DISK_2("Every object still has a replica, and the store is serving. A further "
                       "disk failure could lose data."));
    store.survives = "'known':false";
    expect_text(
        store, DISK_2("It is not known whether every object has a replica; the store is serving."));
    store.survives = NULL;
    store.problems = PROBLEM("objects-unavailable", "some reads", "") "," VOLUMES;
    expect_text(
        store,
        DISK_2("2 of 9 objects have no available replica, and the store refuses some reads. "
               "Do not erase or give up the disks that are down: they hold the only replicas."));
    store.problems = "{'problem':'corrupt','refuses':'some reads'}," VOLUMES;
    expect_text(store,
                DISK_2("It is not known whether every object has a replica; the store refuses "
                       "some reads.") "|corrupt: ");
}
END_TEST

START_TEST(a_healthy_store_and_an_older_master_give_no_text)
{
    expect_text((struct store){.problems = ""}, "");
    expect_text(
        /* The problem of an older master has no code. */
        (struct store){"{'problem':'1 volume is down','refuses':'nothing'}", .volumes[3] = "down"},
        "");
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_dead_machine_is_named_instead_of_its_disks,
                                  a_newer_master_state_does_not_mean_a_dead_machine,
                                  a_dead_disk_is_named_with_its_effect_on_the_master,
                                  dead_disks_explain_sick_masters_and_a_lost_quorum,
                                  a_full_disk_explains_a_full_index,
                                  a_sick_leader_is_named_with_its_cause,
                                  a_lost_quorum_leaves_the_state_of_the_data_unknown,
                                  two_dead_machines_of_a_sole_master_are_named_together,
                                  disks_that_the_master_holds_back_are_not_blamed,
                                  independent_problems_remain,
                                  coded_objects_may_need_the_old_disks,
                                  data_is_called_safe_only_if_it_is,
                                  a_healthy_store_and_an_older_master_give_no_text,
                                  NULL};
    if (setenv("TZ", "UTC", 1))
        return 1;
    Suite *suite = suite_create("tool/outage_text");
    (void)suite_case(suite, "outage_text", tests);
    return suite_run(suite);
}
