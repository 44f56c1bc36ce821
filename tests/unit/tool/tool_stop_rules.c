/*
 * `larder ok-to-stop` lets a machine stop only if no object and no client depends on it, and a
 * refusal has fitting advice.
 *
 * The store has four volumes on the machines "a", "b" and "c", and the question is always whether
 * "a" may stop. A zone is a group of volumes that may fail together.
 */
#include "common/base/attr.h"
#include "tools/larder/commands/maintenance/stop_rules.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/format/roster.h"
#include "tests/unit/rows.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/terminal/output.h"

/* The machine "a" has the first two volumes. */
static struct listed_volume volumes[4];
static struct chosen_volume chosen[] = {{.entry = &volumes[0]}, {.entry = &volumes[1]}};
static const struct volume_choice machine_a = {chosen, 2};
static char last_error[1024]; /* The last message that was printed. */

typeof(output_error) __wrap_output_error PRINTF_LIKE(1, 2);
void __wrap_output_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(last_error, sizeof last_error, format, args);
    va_end(args);
}

/* Returns a store with two replicas and the code 2+1. `zones` has a letter for the zone of each of
 * the volumes a:1, a:2, b:1 and c:1, or '-' if that volume is down. */
static struct departure store_of(const char *zones)
{
    static const char *const addresses[] = {"a:1", "a:2", "b:1", "c:1"};
    for (size_t i = 0; i < 4; i++)
        volumes[i] = (struct listed_volume){.address = addresses[i],
                                            .kind = VOLUME_LARDER,
                                            .zoning.zone = {zones[i]},
                                            .now.state = zones[i] == '-' ? VOLUME_DOWN : VOLUME_UP};
    return (struct departure){
        .volumes = {.items = volumes, .count = 4}, .replicas = 2, .status.erasure.code = "2+1"};
}

enum { UNKNOWN = -1 };

static const struct {
    const char *name, *layout; /* See store_of(). */
    /* How many zones or volumes may fail without losing an object. */
    int64_t spare_zones, spare_volumes;
    uint64_t readable, unreadable; /* The objects that have no available replica outside "a". */
    const char *critical;          /* A machine without which the store may stop. */
    bool is_uncounted;             /* The master has not counted those objects. */
    bool is_restored, is_partial, accepts_one_replica;
    enum stop_obstacle expected;
} obstacles[] = {
    {"a spare zone", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1, .expected = STOP_NONE},
    {"two spare volumes", .layout = "aabc", .spare_zones = UNKNOWN, .spare_volumes = 2,
     .expected = STOP_NONE},
    {"one spare volume", .layout = "aabc", .spare_zones = UNKNOWN, .spare_volumes = 1,
     .expected = STOP_NO_MARGIN},
    {"a machine in two zones", .layout = "axbc", .spare_zones = 1, .spare_volumes = 1,
     .expected = STOP_NO_MARGIN},
    {"a dead machine", .layout = "--bc", .spare_zones = 0, .spare_volumes = 0,
     .accepts_one_replica = true, .expected = STOP_NONE},
    {"a dead machine with objects", .layout = "--bc", .spare_zones = 0, .spare_volumes = 0,
     .unreadable = 1, .expected = STOP_LAST_REPLICAS},
    {"last replicas despite a spare zone", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1,
     .readable = 1, .expected = STOP_LAST_REPLICAS},
    {"an unknown margin", .layout = "aabc", .spare_zones = UNKNOWN, .spare_volumes = UNKNOWN,
     .expected = STOP_UNKNOWN},
    {"no count", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1, .is_uncounted = true,
     .expected = STOP_UNKNOWN},
    {"a restored index", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1,
     .is_restored = true, .expected = STOP_UNKNOWN},
    {"a shard is down", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1, .is_partial = true,
     .expected = STOP_UNKNOWN},
    {"--min-replicas 1", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1,
     .accepts_one_replica = true, .expected = STOP_SINGLE_WRITES},
    {"the only master", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1,
     .critical = "a:3000", .expected = STOP_CRITICAL},
    {"the only master is elsewhere", .layout = "aabc", .spare_zones = 1, .spare_volumes = 1,
     .critical = "b:3000", .expected = STOP_NONE},
    {"one volume would remain", .layout = "aab-", .spare_zones = 1, .spare_volumes = 1,
     .expected = STOP_TOO_FEW_VOLUMES},
};

TEST(each_obstacle_is_found)
{
    FOR_EACH (row, obstacles) {
        struct status_machine critical = {.address = row->critical, .critical = true};
        const struct last_keys last = {.is_known = !row->is_uncounted,
                                       .readable = row->readable,
                                       .unreadable = row->unreadable};
        struct departure store = store_of(row->layout);
        store.status = (struct store_status){
            .survives = {.known = row->spare_volumes != UNKNOWN,
                         .zones = row->spare_zones,
                         .volumes = row->spare_volumes},
            .availability = {.machines = &critical, .machine_count = row->critical != NULL},
            .min_replicas = row->accepts_one_replica ? 1 : 2,
            .restored = row->is_restored,
            .partial = row->is_partial};

        ck_row(stop_rules_obstacle(&store, &machine_a, &last) == row->expected);
    }
}

TEST(the_other_members_of_etcd_must_form_a_quorum)
{
    static const struct {
        const char *name;
        enum seat_state on_a, on_b, on_c; /* The member of etcd on each machine. */
        enum stop_obstacle expected;
    } rows[] = {
        {"all are up", .on_a = SEAT_UP, .on_b = SEAT_UP, .on_c = SEAT_UP, .expected = STOP_NONE},
        {"only this member is down", .on_a = SEAT_DOWN, .on_b = SEAT_UP, .on_c = SEAT_UP,
         .expected = STOP_NONE},
        {"this member has missed a probe", .on_a = SEAT_DOWN, .on_b = SEAT_UP, .on_c = SEAT_DOWN,
         .expected = STOP_CRITICAL},
        {"etcd elects a leader", .on_a = SEAT_DOWN, .on_b = SEAT_DOWN, .on_c = SEAT_DOWN,
         .expected = STOP_CRITICAL},
        {"the machine has no member", .on_a = SEAT_NONE, .on_b = SEAT_UP, .on_c = SEAT_DOWN,
         .expected = STOP_NONE},
    };

    FOR_EACH (row, rows) {
        struct status_machine machines[] = {{.address = "a:3000", .etcd = row->on_a},
                                            {.address = "b:3000", .etcd = row->on_b},
                                            {.address = "c:3000", .etcd = row->on_c}};
        const struct last_keys last = {.is_known = true};
        struct departure store = store_of("aabc");
        store.status = (struct store_status){
            .survives = {.known = true, .zones = 1},
            .availability = {.is_cluster = true, .machines = machines, .machine_count = 3},
            .min_replicas = 2};
        ck_row(stop_rules_obstacle(&store, &machine_a, &last) == row->expected);
    }
}

TEST(masters_that_have_crashed_do_not_count)
{
    /* Nothing can listen on port 0. */
    struct status_machine machines[] = {
        {.address = "a:3000", .master = MASTER_SINGLE, .serves = true},
        {.address = "127.0.0.1:0", .master = MASTER_FOLLOWER, .serves = true}};
    const struct last_keys last = {.is_known = true};
    struct departure store = store_of("aabc");
    store.status = (struct store_status){
        .survives = {.known = true, .zones = 1},
        .availability = {.is_cluster = true, .machines = machines, .machine_count = 2},
        .min_replicas = 2};
    ck_assert(stop_rules_obstacle(&store, &machine_a, &last) == STOP_NONE);

    /* This tries to connect to the follower and marks it as down, so only "a" is left to serve. */
    departure_check_masters(&store);
    ck_assert(stop_rules_obstacle(&store, &machine_a, &last) == STOP_CRITICAL);
}

/* A scrub checks the stored data for corruption. It is needed if a coded object could not survive
 * the loss of the machine and of one more volume, because a corrupt block could then not be
 * repaired. */
TEST(a_scrub_is_needed_without_a_spare_fragment)
{
    static const struct {
        const char *name, *layout, *code;
        int64_t spare_zones, spare_volumes; /* How many may fail without losing an object. */
        bool expected;
    } rows[] = {
        {"nothing to spare", .layout = "aabc", .code = "4+2", .spare_zones = 1, .spare_volumes = 2,
         .expected = true},
        {"a spare zone", .layout = "aabc", .code = "4+2", .spare_zones = 2, .spare_volumes = 2,
         .expected = false},
        {"a spare volume", .layout = "aabc", .code = "6+3", .spare_zones = 1, .spare_volumes = 3,
         .expected = false},
        {"replicas", .layout = "aabc", .code = "off", .spare_zones = 1, .spare_volumes = 1,
         .expected = false},
        {"a dead machine", .layout = "--bc", .code = "4+2", .spare_zones = 0, .spare_volumes = 0,
         .expected = false},
    };

    FOR_EACH (row, rows) {
        struct departure store = store_of(row->layout);
        store.status.erasure.code = row->code;
        store.status.survives.zones = row->spare_zones;
        store.status.survives.volumes = row->spare_volumes;
        ck_row(stop_rules_needs_scrub(&store, &machine_a) == row->expected);
    }
}

/* Without "a", two volumes remain for objects with the three fragments of 2+1. The advice is to
 * turn erasure coding off. If the roster, which has the shared settings, shows that this has been
 * done, the advice is to wait. */
TEST(turning_erasure_coding_off_is_advised_only_while_it_is_on)
{
    static char old[] = "2+1";
    static char off[] = "off";
    static struct roster roster;
    struct departure store = store_of("aabc");
    store.roster = &roster;
    store.codes = code_set_of((struct code){.data = 2, .parity = 1});

    roster.options[SHARED_ERASURE] = old;
    ck_assert(departure_lacks_volumes(&store, &machine_a));
    ck_assert_ptr_nonnull(strstr(last_error, "use --erasure off"));

    roster.options[SHARED_ERASURE] = off;
    ck_assert(departure_lacks_volumes(&store, &machine_a));
    ck_assert_ptr_null(strstr(last_error, "use --erasure off"));
    ck_assert_ptr_nonnull(strstr(last_error, "Wait until"));
}

int main(void)
{
    return run_tests();
}
