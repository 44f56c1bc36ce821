/*
 * The rules by which `larder disk` and `larder join` accept or refuse a change.
 *
 * A *refill* is the repair that gives a new or replaced disk its replicas.
 */
#include <stdio.h>

#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/server/disks/membership.h"
#include "tools/larder/service/disk_rules.h"

/* `writable` is the value of ReadWritePaths= in the systemd unit, whose paths may be quoted and may
 * have the prefixes '-' and '+'. */
START_TEST(the_unit_limits_the_paths)
{
    static const struct {
        const char *path, *writable;
        bool expected;
    } cases[] = {
        {"/mnt/a", "-/srv -/mnt", true},
        {"/mnt", "/mnt/", true},
        {"/mnt2/a", "-/mnt", false},
        {"/data", "", false},
        {"/data", "/srv /", true},
        {"/data", "- ", false},
        {"/my disks/a", "\"-/my disks\" /srv", true},
        {"/my/a", "\"-/my disks\"", false},
        {"/srv/a", "\"/my disks\" -+/srv", true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        ck_assert_msg(disk_rules_is_writable(cases[i].path, cases[i].writable) == cases[i].expected,
                      "case %zu", i);
}
END_TEST

/* Each path is on the root file system, and `expected` says that its disk seems not to be mounted.
 * A mounted neighbor is another directory of the machine that is on another file system. The
 * service's own state directory is never suspected. */
START_TEST(the_root_file_system_suggests_a_missing_mount)
{
    static const struct {
        const char *path;
        bool has_mounted_neighbor, expected;
    } cases[] = {
        {"/mnt/disk1/larder", false, true},     {"/media/usb", false, true},
        {"/srv/larder", false, false},          {"/srv/larder", true, true},
        {"/var/lib/larder/store", true, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        ck_assert_msg(disk_rules_seems_unmounted(cases[i].path, cases[i].has_mounted_neighbor) ==
                          cases[i].expected,
                      "case %zu", i);
}
END_TEST

/* The three bits are the signs of missing replicas: a replaced disk whose keys are not all flagged
 * yet, and the two counts of under-replicated keys. Without any sign, only a complete count
 * (`whole`) that covers every shard (not `partial`) rules a refill out. */
START_TEST(any_missing_replica_is_a_refill)
{
    for (unsigned bits = 0; bits < 8; bits++) {
        struct listed_volume items[] = {{.unswept = false}, {.unswept = bits & 1}};
        const struct volume_list volumes = {.items = items, .count = 2};
        struct store_status status = {.census = {.below = bits & 2, .own_below = bits & 4}};
        ck_assert_int_eq(disk_rules_refill(&status, &volumes),
                         bits ? REFILL_NEEDED : REFILL_UNKNOWN);

        status.census.whole = true;
        ck_assert_int_eq(disk_rules_refill(&status, &volumes), bits ? REFILL_NEEDED : REFILL_NONE);

        status.partial = true;
        ck_assert_int_eq(disk_rules_refill(&status, &volumes),
                         bits ? REFILL_NEEDED : REFILL_UNKNOWN);
    }
}
END_TEST

START_TEST(absent_machines_limit_a_refill)
{
    /* Each letter is a volume of that machine, and a capital is down. The refill is on "a".
     * `expected` is the number of replicas that it can reach, or 0 if no limit applies, or if "a"
     * itself lacks a volume. */
    static const struct {
        const char *name, *volumes;
        unsigned replicas, expected;
    } rows[] = {
        {"all are up", "abc", 3, 0},
        {"one is absent", "abC", 3, 2},
        {"a machine counts once", "aabbCC", 3, 2},
        {"two are absent", "aaBC", 3, 1},
        {"the absent one may have two replicas", "aaBB", 3, 1},
        {"another machine lacks one disk", "aabBcc", 3, 2},
        {"there is only one replica", "abC", 1, 1},
        {"the third was given up", "ab", 3, 2},
        {"the machine itself lacks a disk", "aAbC", 3, 0},
    };
    FOR_EACH (row, rows) {
        struct listed_volume items[8];
        char addresses[8][8];
        struct volume_list volumes = {.items = items};
        for (const char *at = row->volumes; *at; at++) {
            char *address = addresses[volumes.count];
            (void)snprintf(address, sizeof *addresses, "%c:3001", *at);
            items[volumes.count++] = (struct listed_volume){
                .address = address, .now.state = *at < 'a' ? VOLUME_DOWN : VOLUME_UP};
        }

        ck_assert_msg(disk_rules_reachable_replicas(&volumes, row->replicas, "a") == row->expected,
                      "%s", row->name);
    }
}
END_TEST

/* The disk needs the smaller of its used space and the size of all objects, plus a reserve of 5% of
 * its total size, but at most 1 GiB. */
START_TEST(a_refill_needs_space_beside_the_old_files)
{
    static const struct {
        const char *name;
        uint64_t total, used, objects, expected;
    } rows[] = {
        {"the disk has a share of the objects", 1000, 300, 900, 350},
        {"the disk has other files too", 1000, 700, 100, 150},
        {"the reserve has a limit", UINT64_C(1) << 40, 0, 0, UINT64_C(1) << 30},
    };
    FOR_EACH (row, rows)
        ck_assert_msg(disk_rules_refill_space(row->total, row->used, row->objects) == row->expected,
                      "%s", row->name);
}
END_TEST

/* `expected` says whether the store survives the loss of `lost` more disks. Together with those
 * that are being given up, they must be fewer than the replicas, and at most the code's parity.
 * Some volume must remain, and no rebalance may be due. */
START_TEST(the_layout_decides_without_an_index)
{
    static const struct {
        const char *volumes; /* 'u' is in use, 'l' is being given up, and 'r' was removed. */
        const char *erasure;
        unsigned replicas, lost;
        bool needs_rebalance, expected;
    } cases[] = {
        {"uu", "", 1, 1, false, false},       {"uu", "", 2, 1, false, true},
        {"uu", "", 2, 1, true, false},        {"uuu", "off", 3, 2, false, true},
        {"uuuu", "", 3, 3, false, false},     {"uur", "", 3, 2, false, false},
        {"uul", "", 2, 1, false, false},      {"uur", "", 2, 1, false, true},
        {"uuuuuu", "4+2", 3, 2, false, true}, {"uuuuuu", "4+1", 3, 2, false, false},
    };
    static struct membership members;
    static struct member_volume items[8];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        members.volumes = (struct member_volumes){items, 0};
        for (const char *at = cases[i].volumes; *at; at++)
            items[members.volumes.count++] =
                (struct member_volume){.lost = *at != 'u', .removed = *at == 'r'};
        members.replicas = cases[i].replicas;
        members.needs_rebalance = cases[i].needs_rebalance;
        (void)snprintf(members.erasure, sizeof members.erasure, "%s", cases[i].erasure);
        ck_assert_msg(disk_rules_survives(&members, cases[i].lost) == cases[i].expected, "case %zu",
                      i);
    }
}
END_TEST

/* The status lists the first `machines` of the two machines below, and `address` is the one that
 * restarts. A machine is critical if the store would stop without it. */
START_TEST(a_restart_interrupts_those_who_need_the_machine)
{
    static const struct {
        const char *name, *address;
        size_t machines;
        bool ready;
        enum restart_effect expected;
    } rows[] = {
        {"failover is ready", "spare:3000", 1, true, INTERRUPTS_MACHINE},
        {"replicas are missing", "spare:3000", 1, false, INTERRUPTS_SOME},
        {"another machine is critical", "spare:3000", 2, false, INTERRUPTS_SOME},
        {"this machine is critical", "needed:3000", 2, false, INTERRUPTS_STORE},
        {"the roster lacks the machine", "", 1, true, INTERRUPTS_UNKNOWN},
        {"the store did not respond", "spare:3000", 0, false, INTERRUPTS_UNKNOWN},
    };
    struct status_machine machines[] = {{.address = "spare:3000"},
                                        {.address = "needed:3000", .critical = true}};
    FOR_EACH (row, rows) {
        const struct store_status status = {.availability = {.ready = row->ready,
                                                             .machines = machines,
                                                             .machine_count = row->machines}};
        ck_assert_msg(disk_rules_restart_effect(&status, row->address) == row->expected, "%s",
                      row->name);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {the_unit_limits_the_paths,
                                  the_root_file_system_suggests_a_missing_mount,
                                  any_missing_replica_is_a_refill,
                                  absent_machines_limit_a_refill,
                                  a_refill_needs_space_beside_the_old_files,
                                  the_layout_decides_without_an_index,
                                  a_restart_interrupts_those_who_need_the_machine,
                                  NULL};
    Suite *suite = suite_create("disk_rules");
    (void)suite_case(suite, "disk_rules", tests);
    return suite_run(suite);
}
