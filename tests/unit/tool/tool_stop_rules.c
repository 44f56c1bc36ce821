/*
 * `larder ok-to-stop` lets a machine stop only if no object and no client depends on it, and a
 * refusal has fitting advice.
 *
 * The store has four volumes on the machines "a", "b" and "c", and the question is always whether
 * "a" may stop. A zone is a group of volumes that may fail together.
 */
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
static const struct volume_choice machine = {chosen, 2};
static char error[1024]; /* The last message that was printed. */

__typeof__(output_error) __wrap_output_error PRINTF_LIKE(1, 2);
void __wrap_output_error(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(error, sizeof error, format, args);
    va_end(args);
}

/* `zones` has a letter for each volume's zone, or '-' if the volume is down. */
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

static const struct {
    const char *name, *layout; /* See store_of(). */
    int64_t zones, volumes;    /* How many may fail without losing an object, or -1 if unknown. */
    enum stop_obstacle expected;
    uint64_t readable, unreadable; /* The objects that have no available replica outside "a". */
    const char *critical;          /* A machine without which the store may stop. */
    bool is_uncounted;             /* The master has not counted those objects. */
    bool is_restored, is_partial, writes_one;
} obstacles[] = {
    {"a spare zone", "aabc", 1, 1, .expected = STOP_NONE},
    {"two spare volumes", "aabc", -1, 2, .expected = STOP_NONE},
    {"one spare volume", "aabc", -1, 1, .expected = STOP_NO_MARGIN},
    {"a machine in two zones", "axbc", 1, 1, .expected = STOP_NO_MARGIN},
    {"a dead machine", "--bc", 0, 0, STOP_NONE, .writes_one = true},
    {"a dead machine with objects", "--bc", 0, 0, STOP_LAST_REPLICAS, .unreadable = 1},
    {"last replicas despite a spare zone", "aabc", 1, 1, STOP_LAST_REPLICAS, .readable = 1},
    {"an unknown margin", "aabc", -1, -1, .expected = STOP_UNKNOWN},
    {"no count", "aabc", 1, 1, STOP_UNKNOWN, .is_uncounted = true},
    {"a restored index", "aabc", 1, 1, STOP_UNKNOWN, .is_restored = true},
    {"a shard is down", "aabc", 1, 1, STOP_UNKNOWN, .is_partial = true},
    {"--min-replicas 1", "aabc", 1, 1, STOP_SINGLE_WRITES, .writes_one = true},
    {"the only master", "aabc", 1, 1, STOP_CRITICAL, .critical = "a:3000"},
    {"the only master is elsewhere", "aabc", 1, 1, STOP_NONE, .critical = "b:3000"},
    {"one volume would remain", "aab-", 1, 1, .expected = STOP_TOO_FEW_VOLUMES},
};

START_TEST(each_obstacle_is_found)
{
    FOR_EACH (row, obstacles) {
        struct status_machine critical = {.address = row->critical, .critical = true};
        const struct last_keys last = {!row->is_uncounted, row->readable, row->unreadable};
        struct departure store = store_of(row->layout);
        store.status = (struct store_status){
            .survives = {.known = row->volumes >= 0, .zones = row->zones, .volumes = row->volumes},
            .availability = {.machines = &critical, .machine_count = row->critical != NULL},
            .min_replicas = row->writes_one ? 1 : 2,
            .restored = row->is_restored,
            .partial = row->is_partial};

        ck_row(stop_rules_obstacle(&store, &machine, &last) == row->expected);
    }
}
END_TEST

START_TEST(the_other_members_of_etcd_must_form_a_quorum)
{
    static const struct {
        const char *name;
        enum seat_state own, second, third; /* The members of etcd on "a", "b" and "c". */
        enum stop_obstacle expected;
    } rows[] = {
        {"all are up", SEAT_UP, SEAT_UP, SEAT_UP, STOP_NONE},
        {"only this member is down", SEAT_DOWN, SEAT_UP, SEAT_UP, STOP_NONE},
        {"this member has missed a probe", SEAT_DOWN, SEAT_UP, SEAT_DOWN, STOP_CRITICAL},
        {"etcd elects a leader", SEAT_DOWN, SEAT_DOWN, SEAT_DOWN, STOP_CRITICAL},
        {"the machine has no member", SEAT_NONE, SEAT_UP, SEAT_DOWN, STOP_NONE},
    };

    FOR_EACH (row, rows) {
        struct status_machine machines[] = {{.address = "a:3000", .etcd = row->own},
                                            {.address = "b:3000", .etcd = row->second},
                                            {.address = "c:3000", .etcd = row->third}};
        const struct last_keys last = {.is_known = true};
        struct departure store = store_of("aabc");
        store.status = (struct store_status){
            .survives = {.known = true, .zones = 1},
            .availability = {.is_cluster = true, .machines = machines, .machine_count = 3},
            .min_replicas = 2};
        ck_row(stop_rules_obstacle(&store, &machine, &last) == row->expected);
    }
}
END_TEST

START_TEST(masters_that_have_crashed_do_not_count)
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
    ck_assert(stop_rules_obstacle(&store, &machine, &last) == STOP_NONE);

    /* This tries to connect to the follower and marks it as down, so only "a" is left to serve. */
    departure_check_masters(&store);
    ck_assert(stop_rules_obstacle(&store, &machine, &last) == STOP_CRITICAL);
}
END_TEST

/* A scrub checks the stored data for corruption. It is needed if a coded object could not survive
 * the loss of the machine and of one more volume, because a corrupt block could then not be
 * repaired. */
START_TEST(a_scrub_is_needed_without_a_spare_fragment)
{
    static const struct {
        const char *name, *layout, *code;
        int64_t zones, volumes; /* How many may fail without losing an object. */
        bool expected;
    } rows[] = {
        {"nothing to spare", "aabc", "4+2", 1, 2, true},
        {"a spare zone", "aabc", "4+2", 2, 2, false},
        {"a spare volume", "aabc", "6+3", 1, 3, false},
        {"replicas", "aabc", "off", 1, 1, false},
        {"a dead machine", "--bc", "4+2", 0, 0, false},
    };

    FOR_EACH (row, rows) {
        struct departure store = store_of(row->layout);
        store.status.erasure.code = row->code;
        store.status.survives.zones = row->zones;
        store.status.survives.volumes = row->volumes;
        ck_row(stop_rules_needs_scrub(&store, &machine) == row->expected);
    }
}
END_TEST

/* Without "a", two volumes remain for objects with the three fragments of 2+1. The advice is to
 * turn erasure coding off. If the roster, which has the shared settings, shows that this has been
 * done, the advice is to wait. */
START_TEST(a_code_that_was_just_set_is_not_advised)
{
    static char old[] = "2+1", off[] = "off";
    static struct roster roster;
    struct departure store = store_of("aabc");
    store.roster = &roster;
    store.codes = code_set_of((struct code){2, 1});

    roster.options[SHARED_ERASURE] = old;
    ck_assert(departure_lacks_volumes(&store, &machine));
    ck_assert_ptr_nonnull(strstr(error, "use --erasure off"));

    roster.options[SHARED_ERASURE] = off;
    ck_assert(departure_lacks_volumes(&store, &machine));
    ck_assert_ptr_null(strstr(error, "use --erasure off"));
    ck_assert_ptr_nonnull(strstr(error, "Wait until"));
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {each_obstacle_is_found,
                                  masters_that_have_crashed_do_not_count,
                                  the_other_members_of_etcd_must_form_a_quorum,
                                  a_scrub_is_needed_without_a_spare_fragment,
                                  a_code_that_was_just_set_is_not_advised,
                                  NULL};
    Suite *suite = suite_create("tool_stop_rules");
    (void)suite_case(suite, "rules", tests);
    return suite_run(suite);
}
