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
TEST(the_unit_limits_the_paths)
{
    static const struct {
        const char *name;
        const char *path, *writable;
        bool is_allowed;
    } cases[] = {
        {.name = "below the second directory",
         .path = "/mnt/a",
         .writable = "-/srv -/mnt",
         .is_allowed = true},
        {.name = "the directory itself", .path = "/mnt", .writable = "/mnt/", .is_allowed = true},
        {.name = "a longer name", .path = "/mnt2/a", .writable = "-/mnt", .is_allowed = false},
        {.name = "an empty list", .path = "/data", .writable = "", .is_allowed = false},
        {.name = "the root directory", .path = "/data", .writable = "/srv /", .is_allowed = true},
        {.name = "a prefix without a path", .path = "/data", .writable = "- ", .is_allowed = false},
        {.name = "a quoted directory",
         .path = "/my disks/a",
         .writable = "\"-/my disks\" /srv",
         .is_allowed = true},
        {.name = "the first word of a quoted directory",
         .path = "/my/a",
         .writable = "\"-/my disks\"",
         .is_allowed = false},
        {.name = "both prefixes",
         .path = "/srv/a",
         .writable = "\"/my disks\" -+/srv",
         .is_allowed = true},
    };
    FOR_EACH (row, cases)
        ck_row(disk_rules_is_writable(row->path, row->writable) == row->is_allowed);
}

/* Each path is on the root file system. A mounted neighbor is another directory of the machine that
 * is on another file system. The service's own state directory is never suspected. */
TEST(the_root_file_system_suggests_a_missing_mount)
{
    static const struct {
        const char *name;
        const char *path;
        bool has_mounted_neighbor;
        bool seems_unmounted;
    } cases[] = {
        {.name = "below /mnt",
         .path = "/mnt/disk1/larder",
         .has_mounted_neighbor = false,
         .seems_unmounted = true},
        {.name = "below /media",
         .path = "/media/usb",
         .has_mounted_neighbor = false,
         .seems_unmounted = true},
        {.name = "elsewhere",
         .path = "/srv/larder",
         .has_mounted_neighbor = false,
         .seems_unmounted = false},
        {.name = "elsewhere, beside a mounted disk",
         .path = "/srv/larder",
         .has_mounted_neighbor = true,
         .seems_unmounted = true},
        {.name = "the state directory",
         .path = "/var/lib/larder/store",
         .has_mounted_neighbor = true,
         .seems_unmounted = false},
    };
    FOR_EACH (row, cases)
        ck_row(disk_rules_seems_unmounted(row->path, row->has_mounted_neighbor) ==
               row->seems_unmounted);
}

/* The census is the master's count of replicas. It may be incomplete (not `whole`), and the status
 * may lack a shard (`partial`). Neither casts doubt on a sign of missing replicas. */
TEST(any_sign_of_missing_replicas_means_a_refill)
{
    static const struct {
        const char *name;
        bool unswept;              /* The keys of a replaced disk are not all flagged yet. */
        unsigned below, own_below; /* The census's two counts of under-replicated keys. */
    } rows[] = {
        {.name = "an unswept disk", .unswept = true},
        {.name = "only below", .below = 2},
        {.name = "only own_below", .own_below = 4},
        {.name = "both counts", .below = 2, .own_below = 4},
        {.name = "a disk and below", .unswept = true, .below = 2},
        {.name = "a disk and own_below", .unswept = true, .own_below = 4},
        {.name = "all signs", .unswept = true, .below = 2, .own_below = 4},
    };

    FOR_EACH (row, rows) {
        struct listed_volume items[] = {{.unswept = false}, {.unswept = row->unswept}};
        const struct volume_list volumes = {.items = items, .count = 2};
        struct store_status status = {.census = {.below = row->below, .own_below = row->own_below}};
        ck_row(disk_rules_refill(&status, &volumes) == REFILL_NEEDED);

        status.census.whole = true;
        ck_row(disk_rules_refill(&status, &volumes) == REFILL_NEEDED);

        status.partial = true;
        ck_row(disk_rules_refill(&status, &volumes) == REFILL_NEEDED);
    }
}

TEST(only_a_complete_census_of_every_shard_rules_out_a_refill)
{
    struct listed_volume items[] = {{.unswept = false}, {.unswept = false}};
    const struct volume_list volumes = {.items = items, .count = 2};
    const struct store_status incomplete = {.census.whole = false};
    const struct store_status complete = {.census.whole = true};
    const struct store_status lacks_a_shard = {.census.whole = true, .partial = true};

    ck_assert_int_eq(disk_rules_refill(&incomplete, &volumes), REFILL_UNKNOWN);
    ck_assert_int_eq(disk_rules_refill(&complete, &volumes), REFILL_NONE);
    ck_assert_int_eq(disk_rules_refill(&lacks_a_shard, &volumes), REFILL_UNKNOWN);
}

TEST(absent_machines_limit_a_refill)
{
    enum { NO_LIMIT = 0 };
    /* The refill is on the machine "a". */
    static const struct {
        const char *name;
        struct {
            const char *machine;
            enum volume_state state;
        } volumes[7]; /* The list ends at an entry without a machine. */
        unsigned replicas;
        unsigned reachable; /* The number of replicas that the refill can reach. */
    } rows[] = {
        {.name = "all are up",
         .volumes = {{"a", VOLUME_UP}, {"b", VOLUME_UP}, {"c", VOLUME_UP}},
         .replicas = 3,
         .reachable = NO_LIMIT},
        {.name = "one is absent",
         .volumes = {{"a", VOLUME_UP}, {"b", VOLUME_UP}, {"c", VOLUME_DOWN}},
         .replicas = 3,
         .reachable = 2},
        {.name = "a machine counts once",
         .volumes = {{"a", VOLUME_UP},
                     {"a", VOLUME_UP},
                     {"b", VOLUME_UP},
                     {"b", VOLUME_UP},
                     {"c", VOLUME_DOWN},
                     {"c", VOLUME_DOWN}},
         .replicas = 3,
         .reachable = 2},
        {.name = "two are absent",
         .volumes = {{"a", VOLUME_UP}, {"a", VOLUME_UP}, {"b", VOLUME_DOWN}, {"c", VOLUME_DOWN}},
         .replicas = 3,
         .reachable = 1},
        {.name = "the absent one may have two replicas",
         .volumes = {{"a", VOLUME_UP}, {"a", VOLUME_UP}, {"b", VOLUME_DOWN}, {"b", VOLUME_DOWN}},
         .replicas = 3,
         .reachable = 1},
        {.name = "another machine lacks one disk",
         .volumes = {{"a", VOLUME_UP},
                     {"a", VOLUME_UP},
                     {"b", VOLUME_UP},
                     {"b", VOLUME_DOWN},
                     {"c", VOLUME_UP},
                     {"c", VOLUME_UP}},
         .replicas = 3,
         .reachable = 2},
        {.name = "there is only one replica",
         .volumes = {{"a", VOLUME_UP}, {"b", VOLUME_UP}, {"c", VOLUME_DOWN}},
         .replicas = 1,
         .reachable = 1},
        {.name = "the third was given up",
         .volumes = {{"a", VOLUME_UP}, {"b", VOLUME_UP}},
         .replicas = 3,
         .reachable = 2},
        {.name = "the machine itself lacks a disk",
         .volumes = {{"a", VOLUME_UP}, {"a", VOLUME_DOWN}, {"b", VOLUME_UP}, {"c", VOLUME_DOWN}},
         .replicas = 3,
         .reachable = NO_LIMIT},
    };
    FOR_EACH (row, rows) {
        struct listed_volume items[8];
        char addresses[8][8];
        struct volume_list volumes = {.items = items};
        for (size_t i = 0; row->volumes[i].machine; i++) {
            (void)snprintf(addresses[i], sizeof addresses[i], "%s:3001", row->volumes[i].machine);
            items[i] =
                (struct listed_volume){.address = addresses[i], .now.state = row->volumes[i].state};
            volumes.count++;
        }

        ck_row(disk_rules_reachable_replicas(&volumes, row->replicas, "a") == row->reachable);
    }
}

/* The disk needs the smaller of its used space and the size of all objects, plus a reserve of 5% of
 * its total size, but at most 1 GiB. */
TEST(a_refill_needs_space_beside_the_old_files)
{
    static const struct {
        const char *name;
        uint64_t total, used, objects, expected;
    } rows[] = {
        {.name = "the disk has a share of the objects",
         .total = 1000,
         .used = 300,
         .objects = 900,
         .expected = 300 + 1000 / 20},
        {.name = "the disk has other files too",
         .total = 1000,
         .used = 700,
         .objects = 100,
         .expected = 100 + 1000 / 20},
        {.name = "the reserve has a limit",
         .total = UINT64_C(1) << 40,
         .used = 0,
         .objects = 0,
         .expected = UINT64_C(1) << 30},
    };
    FOR_EACH (row, rows)
        ck_row(disk_rules_refill_space(row->total, row->used, row->objects) == row->expected);
}

/* The disks that are lost now, together with those that are being given up, must be fewer than the
 * replicas, and at most the code's parity. Some volume must remain, and no rebalance may be due. */
TEST(the_layout_decides_without_an_index)
{
    static const struct {
        const char *name;
        unsigned in_use, being_given_up, removed; /* Numbers of volumes. */
        const char *erasure;
        unsigned replicas;
        bool needs_rebalance;
        unsigned lost_now;
        bool survives;
    } cases[] = {
        {.name = "the only replica",
         .in_use = 2,
         .erasure = "",
         .replicas = 1,
         .lost_now = 1,
         .survives = false},
        {.name = "one of two replicas",
         .in_use = 2,
         .erasure = "",
         .replicas = 2,
         .lost_now = 1,
         .survives = true},
        {.name = "a rebalance is due",
         .in_use = 2,
         .erasure = "",
         .replicas = 2,
         .lost_now = 1,
         .needs_rebalance = true,
         .survives = false},
        {.name = "two of three replicas",
         .in_use = 3,
         .erasure = "off",
         .replicas = 3,
         .lost_now = 2,
         .survives = true},
        {.name = "all three replicas",
         .in_use = 4,
         .erasure = "",
         .replicas = 3,
         .lost_now = 3,
         .survives = false},
        {.name = "no volume remains",
         .in_use = 2,
         .removed = 1,
         .erasure = "",
         .replicas = 3,
         .lost_now = 2,
         .survives = false},
        {.name = "another disk is being given up",
         .in_use = 2,
         .being_given_up = 1,
         .erasure = "",
         .replicas = 2,
         .lost_now = 1,
         .survives = false},
        {.name = "a removed disk does not count",
         .in_use = 2,
         .removed = 1,
         .erasure = "",
         .replicas = 2,
         .lost_now = 1,
         .survives = true},
        {.name = "as many as the parity",
         .in_use = 6,
         .erasure = "4+2",
         .replicas = 3,
         .lost_now = 2,
         .survives = true},
        {.name = "more than the parity",
         .in_use = 6,
         .erasure = "4+1",
         .replicas = 3,
         .lost_now = 2,
         .survives = false},
    };
    static struct membership members;
    static struct member_volume items[8];
    FOR_EACH (row, cases) {
        size_t count = 0;
        for (unsigned i = 0; i < row->in_use; i++)
            items[count++] = (struct member_volume){.lost = false};
        for (unsigned i = 0; i < row->being_given_up; i++)
            items[count++] = (struct member_volume){.lost = true};
        for (unsigned i = 0; i < row->removed; i++)
            items[count++] = (struct member_volume){.lost = true, .removed = true};
        members.volumes = (struct member_volumes){.items = items, .count = count};
        members.replicas = row->replicas;
        members.needs_rebalance = row->needs_rebalance;
        (void)snprintf(members.erasure, sizeof members.erasure, "%s", row->erasure);

        ck_row(disk_rules_survives(&members, row->lost_now) == row->survives);
    }
}

/* The status lists the first `machines` of the two machines below, and `address` is the one that
 * restarts. A machine is critical if the store would stop without it. */
TEST(a_restart_interrupts_those_who_need_the_machine)
{
    static const struct {
        const char *name, *address;
        size_t machines;
        bool ready;
        enum restart_effect expected;
    } rows[] = {
        {.name = "failover is ready",
         .address = "spare:3000",
         .machines = 1,
         .ready = true,
         .expected = INTERRUPTS_MACHINE},
        {.name = "replicas are missing",
         .address = "spare:3000",
         .machines = 1,
         .ready = false,
         .expected = INTERRUPTS_SOME},
        {.name = "another machine is critical",
         .address = "spare:3000",
         .machines = 2,
         .ready = false,
         .expected = INTERRUPTS_SOME},
        {.name = "this machine is critical",
         .address = "needed:3000",
         .machines = 2,
         .ready = false,
         .expected = INTERRUPTS_STORE},
        {.name = "the roster lacks the machine",
         .address = "",
         .machines = 1,
         .ready = true,
         .expected = INTERRUPTS_UNKNOWN},
        {.name = "the store did not respond",
         .address = "spare:3000",
         .machines = 0,
         .ready = false,
         .expected = INTERRUPTS_UNKNOWN},
    };
    struct status_machine machines[] = {{.address = "spare:3000"},
                                        {.address = "needed:3000", .critical = true}};
    FOR_EACH (row, rows) {
        const struct store_status status = {.availability = {.ready = row->ready,
                                                             .machines = machines,
                                                             .machine_count = row->machines}};
        ck_row(disk_rules_restart_effect(&status, row->address) == row->expected);
    }
}

int main(void)
{
    return run_tests();
}
