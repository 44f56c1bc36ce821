/*
 * Placement with zones and weights, as the volume table computes it.
 *
 * A key's replicas are spread over the zones, and a volume's *share* of the keys follows its
 * weight. A volume cannot be chosen twice for a key, so placement uses corrected *effective
 * weights*. Each test starts with an empty table (`volumes`) for three replicas. Its volumes are
 * numbered from 0 in the order in which they are added.
 */
#include "master/volumes/volumes.h"

#include "common/format/placement/shares.h"
#include "master/volumes/placement/spread.h"
#include "tests/unit/master/volumes/volumes_fixture.h"
#include "tests/unit/rows.h"

enum { REPLICAS = 3, VOLUMES_MAX = 12, DOWN_AFTER_MS = 600000, DEFAULT_WEIGHT = 0 };

#define NO_ZONE "" /* The volume is then a zone of its own. */

static const char *const names[VOLUMES_MAX] = {"vA:1", "vB:1", "vC:1", "vD:1", "vE:1", "vF:1",
                                               "vG:1", "vH:1", "vI:1", "vJ:1", "vK:1", "vL:1"};

static void empty_table(void)
{
    be_quiet();
    fake_now = 1000;
    volumes = volumes_new(/*subvolumes=*/1, DOWN_AFTER_MS);
    ck_assert_ptr_nonnull(volumes);
    volumes_set_replicas(volumes, REPLICAS);
}

/* Sets the volume's zone and weight, and adds the volume if necessary. */
static void set_volume(size_t number, const char *zone, unsigned weight)
{
    struct volume_facts facts;
    (void)volumes_facts(volumes, names[number], &facts);
    ck_assert_ptr_null(zoning_parse_zone(&facts.zoning, zone));
    facts.zoning.weight = (uint64_t)weight * WEIGHT_ONE;
    volumes_set(volumes, names[number], &facts);
}

/* A layout is an array of these, which ends at an entry without a zone. */
struct layout_volume {
    const char *zone;
    unsigned weight;
};

#define THREE_ZONES                                                                                \
    {{"a", 1}, {"a", 2}, {"a", 4}, {"b", 1}, {"b", 2}, {"b", 4}, {"c", 1}, {"c", 2}, {"c", 4}}

/* Returns the number of volumes. */
static size_t add_layout(const struct layout_volume *layout)
{
    size_t count = 0;
    for (; layout[count].zone; count++)
        set_volume(count, layout[count].zone, layout[count].weight);
    return count;
}

static void pass_health_check(size_t number)
{
    (void)checked(number, /*id=*/"");
}

static void miss_health_check(size_t number)
{
    (void)checked(number, /*id=*/NULL);
}

static struct key numbered_key(unsigned number)
{
    struct key result = {};
    result.len = (size_t)snprintf(result.bytes, sizeof result.bytes, "/photos/%u.jpg", number);
    return result;
}

/* Says which volumes get a replica of a key. */
struct choice {
    bool has[VOLUMES_MAX];
};

static struct choice choose(unsigned key_number, size_t replicas)
{
    const struct key object = numbered_key(key_number);
    struct ranked *list;
    size_t count;
    ck_assert_int_eq(volumes_wanted(volumes, &object, replicas, &list, &count), ST_OK);
    ck_assert_uint_eq(count, replicas);

    struct choice choice = {};
    for (size_t i = 0; i < count; i++) {
        int number = list[i].location[1] - 'A'; /* See `names`. */
        choice.has[number] = true;
    }
    free(list);
    return choice;
}

static unsigned replicas_in_zone(const struct choice *choice, const struct layout_volume *layout,
                                 const char *zone)
{
    unsigned count = 0;
    for (size_t i = 0; layout[i].zone; i++)
        if (choice->has[i] && strcmp(layout[i].zone, zone) == 0)
            count++;
    return count;
}

/* Checks that the number of replicas is within 5% of the expected one. */
static void expect_about(unsigned held, double expected)
{
    ck_assert_double_eq_tol(held / expected, 1, 0.05);
}

TEST(each_zone_gets_a_replica_and_each_volume_its_share)
{
    enum { KEYS = 100000, ZONE_WEIGHT = 1 + 2 + 4 };
    static const struct layout_volume layout[VOLUMES_MAX] = THREE_ZONES;
    size_t count = add_layout(layout);

    unsigned held[VOLUMES_MAX] = {};
    for (unsigned k = 0; k < KEYS; k++) {
        const struct choice choice = choose(k, REPLICAS);
        ck_assert_uint_eq(replicas_in_zone(&choice, layout, "a"), 1);
        ck_assert_uint_eq(replicas_in_zone(&choice, layout, "b"), 1);
        ck_assert_uint_eq(replicas_in_zone(&choice, layout, "c"), 1);
        for (size_t i = 0; i < count; i++)
            held[i] += choice.has[i];
    }

    for (size_t i = 0; i < count; i++)
        expect_about(held[i], (double)KEYS * layout[i].weight / ZONE_WEIGHT);
}

/* Several replicas are chosen from one group of volumes here, so the weights need a correction. */
static const struct share_row {
    const char *name;
    unsigned replicas;
    struct layout_volume layout[VOLUMES_MAX];
    /* The fraction of the keys that each volume should hold. It is the volume's weight, times the
     * replicas that its group gets, divided by the group's weight. */
    double shares[VOLUMES_MAX];
} share_rows[] = {
    {.name = "one zone",
     .replicas = 3,
     .layout =
         {{"a", 1}, {"a", 2}, {"a", 4}, {"a", 1}, {"a", 2}, {"a", 4}, {"a", 1}, {"a", 2}, {"a", 4}},
     .shares = {1 * 3.0 / 21, 2 * 3.0 / 21, 4 * 3.0 / 21, 1 * 3.0 / 21, 2 * 3.0 / 21, 4 * 3.0 / 21,
                1 * 3.0 / 21, 2 * 3.0 / 21, 4 * 3.0 / 21}},
    {.name = "no zones",
     .replicas = 2,
     .layout = {{NO_ZONE, 1}, {NO_ZONE, 1}, {NO_ZONE, 4}, {NO_ZONE, 4}, {NO_ZONE, 4}},
     .shares = {1 * 2.0 / 14, 1 * 2.0 / 14, 4 * 2.0 / 14, 4 * 2.0 / 14, 4 * 2.0 / 14}},
    {.name = "fewer zones than replicas",
     .replicas = 3,
     .layout = {{"a", 1}, {"a", 2}, {"a", 4}, {"b", 1}, {"b", 2}, {"b", 4}},
     .shares = {1 * 3.0 / 14, 2 * 3.0 / 14, 4 * 3.0 / 14, 1 * 3.0 / 14, 2 * 3.0 / 14,
                4 * 3.0 / 14}},
    {.name = "more zones than replicas",
     .replicas = 3,
     .layout = {{"a", 1},
                {"a", 1},
                {"a", 1},
                {"b", 1},
                {"b", 1},
                {"c", 1},
                {"c", 1},
                {"d", 1},
                {"d", 1},
                {"e", 1}},
     .shares = {1 * 3.0 / 10, 1 * 3.0 / 10, 1 * 3.0 / 10, 1 * 3.0 / 10, 1 * 3.0 / 10, 1 * 3.0 / 10,
                1 * 3.0 / 10, 1 * 3.0 / 10, 1 * 3.0 / 10, 1 * 3.0 / 10}},
    {.name = "a heavy volume holds at most one replica of every key",
     .replicas = 3,
     .layout = {{"a", 1}, {"a", 1}, {"a", 2}, {"a", 20}},
     .shares = {1 * 2.0 / 4, 1 * 2.0 / 4, 2 * 2.0 / 4, 20 * 1.0 / 20}},
    {.name = "the lighter of two zones holds a replica of every key",
     .replicas = 3,
     .layout = {{"a", 8}, {"a", 8}, {"a", 4}, {"b", 1}, {"b", 2}},
     .shares = {8 * 2.0 / 20, 8 * 2.0 / 20, 4 * 2.0 / 20, 1 * 1.0 / 3, 2 * 1.0 / 3}},
};

LOOP_TEST(light_volumes_get_no_more_than_their_share, ROW_COUNT(share_rows))
{
    enum { KEYS = 30000 };
    const struct share_row *row = &share_rows[_i];
    size_t count = add_layout(row->layout);
    volumes_set_replicas(volumes, row->replicas);

    unsigned held[VOLUMES_MAX] = {};
    for (unsigned k = 0; k < KEYS; k++) {
        const struct choice choice = choose(k, row->replicas);
        for (size_t i = 0; i < count; i++)
            held[i] += choice.has[i];
    }

    for (size_t i = 0; i < count; i++)
        expect_about(held[i], (double)KEYS * row->shares[i]);
}

static const struct addition_row {
    const char *name;
    struct layout_volume layout[VOLUMES_MAX];
    struct layout_volume added;
    bool old_volumes_gain_nothing;
} addition_rows[] = {
    {.name = "a light volume in an old zone",
     .layout = THREE_ZONES,
     .added = {.zone = "a", .weight = 1},
     .old_volumes_gain_nothing = true},
    {.name = "a medium volume in an old zone",
     .layout = THREE_ZONES,
     .added = {.zone = "b", .weight = 2},
     .old_volumes_gain_nothing = true},
    {.name = "a heavy volume in an old zone",
     .layout = THREE_ZONES,
     .added = {.zone = "c", .weight = 4},
     .old_volumes_gain_nothing = true},
    {.name = "a volume that outweighs its zone",
     .layout = THREE_ZONES,
     .added = {.zone = "a", .weight = 16},
     .old_volumes_gain_nothing = true},
    {.name = "a new zone of the same weight",
     .layout = THREE_ZONES,
     .added = {.zone = "d", .weight = 7},
     .old_volumes_gain_nothing = false},
    {.name = "a light new zone",
     .layout = THREE_ZONES,
     .added = {.zone = "d", .weight = 1},
     .old_volumes_gain_nothing = false},
    {.name = "one zone with unequal weights",
     .layout = {{"a", 1}, {"a", 2}, {"a", 4}, {"a", 1}, {"a", 2}, {"a", 4}, {"a", 2}, {"a", 4}},
     .added = {.zone = "a", .weight = 1},
     .old_volumes_gain_nothing = false},
    {.name = "one zone with equal weights",
     .layout = {{"a", 2}, {"a", 2}, {"a", 2}, {"a", 2}},
     .added = {.zone = "a", .weight = 2},
     .old_volumes_gain_nothing = true},
};

/* The new volume's share is its part of the total weight. Moves between old volumes count too. */
LOOP_TEST(a_new_volume_moves_little_more_than_its_share, ROW_COUNT(addition_rows))
{
    enum { KEYS = 20000 };
    const struct addition_row *row = &addition_rows[_i];
    const size_t old_count = add_layout(row->layout);
    static struct choice before[KEYS];
    for (unsigned k = 0; k < KEYS; k++)
        before[k] = choose(k, REPLICAS);

    const size_t new_volume = old_count;
    set_volume(new_volume, row->added.zone, row->added.weight);

    unsigned moved = 0;
    unsigned moved_to_old_volumes = 0;
    for (unsigned k = 0; k < KEYS; k++) {
        const struct choice after = choose(k, REPLICAS);
        for (size_t i = 0; i <= new_volume; i++) {
            if (!after.has[i] || before[k].has[i])
                continue;
            moved++;
            if (i != new_volume)
                moved_to_old_volumes++;
        }
    }
    if (row->old_volumes_gain_nothing)
        ck_row(moved_to_old_volumes == 0);

    unsigned total_weight = row->added.weight;
    for (size_t i = 0; i < old_count; i++)
        total_weight += row->layout[i].weight;
    double share = (double)KEYS * (double)REPLICAS * row->added.weight / total_weight;
    ck_assert_double_le(moved / share, 1.2);
    ck_assert_double_ge(moved / share, 0.5);
}

TEST(only_a_removed_volume_changes_the_other_weights)
{
    enum { KEYS = 2000 };
    static const struct layout_volume layout[VOLUMES_MAX] = {
        {"a", 1}, {"a", 2}, {"a", 4}, {"a", 4}, {"a", 2}};
    const size_t old_count = add_layout(layout);
    static struct choice without_extra[KEYS];
    for (unsigned k = 0; k < KEYS; k++)
        without_extra[k] = choose(k, REPLICAS);

    const size_t extra = old_count;
    set_volume(extra, "a", /*weight=*/4);
    static struct choice with_extra[KEYS];
    for (unsigned k = 0; k < KEYS; k++)
        with_extra[k] = choose(k, REPLICAS);

    /* The extra volume misses its checks for too long, and volumes_loss_count() marks it as lost.
     */
    for (unsigned i = 0; i < 5; i++) {
        miss_health_check(extra);
        fake_now += DOWN_AFTER_MS + 100000;
    }
    (void)volumes_loss_count(volumes);
    ck_assert(!volumes_keeps(volumes, names[extra]));

    /* The lost volume gives up its keys, and no other replica moves. */
    for (unsigned k = 0; k < KEYS; k++) {
        const struct choice now = choose(k, REPLICAS);
        ck_assert(!now.has[extra]);
        for (size_t i = 0; i < old_count; i++)
            if (with_extra[k].has[i])
                ck_assert(now.has[i]);
    }

    /* After its removal, placement is as if it had never existed. */
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, names[extra], &facts));
    facts.removed = true;
    volumes_set(volumes, names[extra], &facts);
    for (unsigned k = 0; k < KEYS; k++) {
        const struct choice now = choose(k, REPLICAS);
        ck_assert_mem_eq(now.has, without_extra[k].has, sizeof now.has);
    }
}

/* Masters and `larder rebuild` list the volumes in different orders, and may be different builds.
 * Every order must therefore give exactly these numbers. */
TEST(effective_weights_are_always_the_same)
{
    enum { COUNT = 5 };
    static const struct {
        struct zoning zoning;
        uint64_t effective_weight;
    } expected[COUNT] = {
        {.zoning = {.zone = "a", .weight = 1}, .effective_weight = 284319325},
        {.zoning = {.zone = "b", .weight = 2}, .effective_weight = 193445127},
        {.zoning = {.zone = "a", .weight = 4}, .effective_weight = 3059670664},
        {.zoning = {.zone = "b", .weight = 2}, .effective_weight = 193445127},
        {.zoning = {.zone = "a", .weight = 3}, .effective_weight = 903469695},
    };
    static const size_t orders[][COUNT] = {
        {0, 2, 4, 1, 3}, {1, 3, 0, 2, 4}, {2, 4, 1, 3, 0}, {3, 0, 2, 4, 1}, {4, 1, 3, 0, 2}};

    FOR_EACH (order, orders) {
        struct share list[COUNT];
        for (size_t i = 0; i < COUNT; i++) {
            size_t number = (*order)[i];
            list[i] = (struct share){
                .volume = number, .name = names[number], .zoning = &expected[number].zoning};
        }

        shares_compute(list, COUNT, REPLICAS);

        for (size_t i = 0; i < COUNT; i++)
            ck_assert_uint_eq(list[i].effective_weight, expected[list[i].volume].effective_weight);
    }
}

static const uint64_t equal_weights[] = {1, WEIGHT_ONE, 1000000ULL * WEIGHT_ONE};

/* Equal weights of any size rank the volumes as placement without weights does, and the table
 * chooses the first three of that ranking. */
LOOP_TEST(equal_weights_keep_the_order_of_the_scores, ROW_COUNT(equal_weights))
{
    enum { COUNT = 5, SUBVOLUMES = 10 };
    uint64_t weights[COUNT];
    for (size_t i = 0; i < COUNT; i++) {
        weights[i] = equal_weights[_i];
        set_volume(i, NO_ZONE, DEFAULT_WEIGHT);
    }

    for (unsigned k = 0; k < 3000; k++) {
        const struct key object = numbered_key(k);
        struct location plain[COUNT];
        ck_assert_int_eq(placement_rank(&object, names, COUNT, SUBVOLUMES, plain), ST_OK);
        struct location weighted[COUNT];
        ck_assert_int_eq(
            placement_rank_weighted(&object, names, weights, COUNT, SUBVOLUMES, weighted), ST_OK);
        const struct choice choice = choose(k, REPLICAS);

        for (size_t rank = 0; rank < COUNT; rank++) {
            ck_assert_str_eq(weighted[rank].name, plain[rank].name);
            ck_assert(choice.has[plain[rank].volume] == (rank < REPLICAS));
        }
    }
}

TEST(two_zones_share_the_replicas_evenly_whatever_their_weights)
{
    static const struct layout_volume layout[VOLUMES_MAX] = {
        {"big", 100}, {"big", 100}, {"big", 100}, {"small", 1}, {"small", 1}, {"small", 1}};
    (void)add_layout(layout);

    for (unsigned k = 0; k < 500; k++) {
        const struct choice three = choose(k, /*replicas=*/3);
        ck_assert_uint_ge(replicas_in_zone(&three, layout, "big"), 1);
        ck_assert_uint_ge(replicas_in_zone(&three, layout, "small"), 1);

        const struct choice four = choose(k, /*replicas=*/4);
        ck_assert_uint_eq(replicas_in_zone(&four, layout, "big"), 2);
    }
}

/* --- Reads and writes --- */

/* Reads use placement_offer() and writes use spread_choose(), so the two must agree. */

static void add_all_volumes_without_zones(void)
{
    for (size_t i = 0; i < VOLUMES_MAX; i++)
        set_volume(i, NO_ZONE, DEFAULT_WEIGHT);
}

static void change_a_random_volume(unsigned *seed)
{
    static const char *const zones[] = {NO_ZONE, "a", "b", "c"};
    size_t number = (size_t)rand_r(seed) % VOLUMES_MAX;
    const char *zone = zones[rand_r(seed) % ROW_COUNT(zones)];
    unsigned weight = (unsigned)rand_r(seed) % 5;
    set_volume(number, zone, weight);
}

/* The locations of a key's replicas, in the order of placement. */
struct placement {
    size_t count;
    char locations[VOLUMES_MAX][sizeof "vA:1"];
};

static struct placement placement_for_write(const struct key *object, size_t wanted)
{
    struct placement placement = {};
    struct ranked *list;
    ck_assert_int_eq(volumes_wanted(volumes, object, wanted, &list, &placement.count), ST_OK);
    for (size_t i = 0; i < placement.count; i++)
        memcpy(placement.locations[i], list[i].location, sizeof placement.locations[i]);
    free(list);
    return placement;
}

/* Returns whether a read finds that a write would choose these locations. `memo` caches that
 * result, and is 0 at first. */
static bool read_agrees(const struct key *object, size_t wanted, const struct placement *placement,
                        uint64_t *memo)
{
    const char *locations[VOLUMES_MAX];
    for (size_t i = 0; i < placement->count; i++)
        locations[i] = placement->locations[i];

    SCOPED_BUF text = {};
    struct replica_status replicas[VOLUMES_MAX];
    return volumes_lookup(volumes, object, wanted, locations, placement->count, &text, replicas,
                          memo);
}

TEST(reads_agree_with_writes_in_random_layouts)
{
    add_all_volumes_without_zones();
    unsigned seed = 1;

    for (unsigned round = 0; round < 2000; round++) {
        change_a_random_volume(&seed);
        const struct key object = numbered_key(round);
        size_t wanted = 1 + (size_t)rand_r(&seed) % VOLUMES_MAX;

        const struct placement placement = placement_for_write(&object, wanted);

        uint64_t empty_memo = 0;
        ck_assert(read_agrees(&object, wanted, &placement, &empty_memo));
    }
}

/* Every round asks about the key's first locations, with the memo from the previous layout. */
TEST(a_change_of_the_layout_outdates_the_memo)
{
    add_all_volumes_without_zones();
    unsigned seed = 1;
    change_a_random_volume(&seed);
    const struct key object = numbered_key(0);
    const struct placement first = placement_for_write(&object, REPLICAS);
    uint64_t memo = 0;
    ck_assert(read_agrees(&object, REPLICAS, &first, &memo));

    unsigned rounds_with_other_locations = 0;
    for (unsigned round = 0; round < 2000; round++) {
        change_a_random_volume(&seed);
        const struct placement now = placement_for_write(&object, REPLICAS);
        uint64_t empty_memo = 0;
        ck_assert(read_agrees(&object, REPLICAS, &now, &empty_memo));

        bool is_unchanged = memcmp(now.locations, first.locations, sizeof now.locations) == 0;
        ck_assert(read_agrees(&object, REPLICAS, &first, &memo) == is_unchanged);
        if (!is_unchanged)
            rounds_with_other_locations++;
    }
    ck_assert_uint_gt(rounds_with_other_locations, 0);
}

/* --- Failures --- */

static enum spread_fit always_fits(const void *, const struct ranked *)
{
    return SPREAD_FIT;
}

/* A spare replaces a volume that fails during a write. */
TEST(every_chosen_zone_has_a_spare)
{
    enum { SPARES = 3 };
    static const struct layout_volume layout[VOLUMES_MAX] = THREE_ZONES;
    (void)add_layout(layout);

    for (unsigned k = 0; k < 200; k++) {
        const struct key object = numbered_key(k);
        struct spread spread = {.fit = always_fits};
        struct ranked *list;
        ck_assert_int_eq(volumes_rank(volumes, &object, &list, &spread.ranked_count), ST_OK);
        spread.ranked = list;

        spread_choose(&spread, REPLICAS);
        spread_add_spares(&spread);

        /* The spares follow the replicas. A zone's number is that of its first volume. */
        ck_assert_uint_eq(spread.count, REPLICAS + SPARES);
        struct choice spare_zones = {};
        for (size_t i = REPLICAS; i < spread.count; i++)
            spare_zones.has[spread.chosen[i]->zone] = true;
        ck_assert_uint_eq(replicas_in_zone(&spare_zones, layout, "a"), 1);
        ck_assert_uint_eq(replicas_in_zone(&spare_zones, layout, "b"), 1);
        ck_assert_uint_eq(replicas_in_zone(&spare_zones, layout, "c"), 1);
        free(list);
    }
}

/* A rise of the loss count makes the master sweep the index for keys to repair. */
TEST(a_zone_that_returns_causes_one_sweep)
{
    /* The key is on the first three volumes. They span only two zones, because "a" and "A" are the
     * same zone. Zone "c" is down. */
    enum { VOLUME_IN_C = 3 };
    static const struct layout_volume layout[VOLUMES_MAX] = {
        {"a", DEFAULT_WEIGHT}, {"A", DEFAULT_WEIGHT}, {"b", DEFAULT_WEIGHT}, {"c", DEFAULT_WEIGHT}};
    (void)add_layout(layout);
    for (size_t i = 0; i < VOLUME_IN_C; i++)
        pass_health_check(i);
    miss_health_check(VOLUME_IN_C);
    const struct key object = numbered_key(0);
    const char *const locations[] = {"vA:1", "vB:1", "vC:1"};
    const size_t count = ROW_COUNT(locations);

    /* The replicas lack a zone, but cannot be spread while that zone is down. */
    const uint64_t losses = volumes_loss_count(volumes);
    ck_assert(volumes_lack_zones(volumes, locations, count, REPLICAS));
    ck_assert(!volumes_lack_zones(volumes, locations, count, /*wanted=*/2));
    ck_assert_int_eq(volumes_spreading(volumes, &object, locations, count, REPLICAS),
                     SPREADING_DONE);
    ck_assert_uint_eq(volumes_loss_count(volumes), losses);

    /* The zone's return counts once, however often the count is read. */
    pass_health_check(VOLUME_IN_C);
    ck_assert_int_eq(volumes_spreading(volumes, &object, locations, count, REPLICAS),
                     SPREADING_POSSIBLE);
    ck_assert_uint_eq(volumes_loss_count(volumes), losses + 1);
    ck_assert_uint_eq(volumes_loss_count(volumes), losses + 1);
}

int main(void)
{
    return run_tests_with_fixture(empty_table, no_volumes);
}
