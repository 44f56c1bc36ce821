/*
 * Placement with zones and weights, as the volume table computes it.
 *
 * A key's replicas are spread over the zones, and a volume's *share* of the keys follows its
 * weight. A volume cannot be chosen twice for a key, so placement uses corrected *effective
 * weights*. checked(i, id) records a health check in which volume i responds with that ID, or does
 * not respond if it is NULL.
 */
#include "master/volumes/volumes.h"

#include "common/format/placement/shares.h"
#include "master/volumes/placement/spread.h"
#include "tests/unit/master/volumes/volumes_fixture.h"

enum { REPLICAS = 3, VOLUMES_MAX = 12 };

/* Sets the zone and weight of the volume "vA:1", "vB:1" and so on, and adds it if necessary. */
static void set_volume(size_t number, const char *zone, unsigned weight)
{
    const char name[] = {'v', (char)('A' + number), ':', '1', 0};
    struct volume_facts facts;
    (void)volumes_facts(volumes, name, &facts);
    ck_assert_ptr_null(zoning_parse_zone(&facts.zoning, zone));
    facts.zoning.weight = (uint64_t)weight * WEIGHT_ONE;
    ck_assert_int_eq(volumes_set(volumes, name, &facts), ST_OK);
}

static struct volume_facts facts_of(size_t number)
{
    const char name[] = {'v', (char)('A' + number), ':', '1', 0};
    struct volume_facts facts;
    ck_assert(volumes_facts(volumes, name, &facts));
    return facts;
}

static void empty_table(void)
{
    be_quiet();
    fake_now = 1000;
    volumes = volumes_new(1, 600000);
    ck_assert_ptr_nonnull(volumes);
    volumes_set_replicas(volumes, REPLICAS);
}

/* Volumes 0 to 2 are in zone "a", 3 to 5 in "b" and 6 to 8 in "c", with the weights 1, 2 and 4. */
static void add_three_zones(void)
{
    static const char *const zones[] = {"a", "b", "c"};
    for (size_t i = 0; i < 9; i++)
        set_volume(i, zones[i / 3], 1U << i % 3);
}

static void set_key(unsigned number)
{
    key.len = (size_t)snprintf(key.bytes, sizeof key.bytes, "/photos/%u.jpg", number);
}

/* Returns a bit for each volume that gets a replica of the key with this number. */
static unsigned chosen_for(unsigned number, size_t replicas)
{
    struct ranked *list;
    size_t count;
    unsigned bits = 0;
    set_key(number);
    if (volumes_wanted(volumes, &key, replicas, &list, &count) || count != replicas)
        ck_abort_msg("no placement for key %u", number);
    for (size_t i = 0; i < count; i++)
        bits |= 1U << (list[i].location[1] - 'A');
    free(list);
    return bits;
}

START_TEST(each_volume_holds_its_share)
{
    enum { KEYS = 100000 };
    unsigned held[9] = {0};
    add_three_zones();

    /* Every key has a replica in each zone. One octal digit stands for a zone's volumes. */
    for (unsigned k = 0; k < KEYS; k++) {
        unsigned bits = chosen_for(k, REPLICAS);
        if (!(bits & 07) || !(bits & 070) || !(bits & 0700))
            ck_abort_msg("key %u lacks a zone: %o", k, bits);
        for (size_t i = 0; i < 9; i++)
            held[i] += bits >> i & 1;
    }

    /* The weights in each zone are 1, 2 and 4. */
    for (size_t i = 0; i < 9; i++)
        ck_assert_double_eq_tol(held[i] / (KEYS * (1U << i % 3) / 7.0), 1, 0.05);
}
END_TEST

/* Sets the volumes from a text such as "a1 b2 -4", which has each one's zone ("-" for none) and
 * weight. Returns their number. */
static size_t set_layout(const char *text)
{
    size_t count = 0;
    for (char *end; *text; text = end + (*end == ' ')) {
        const char zone[] = {(char)(*text == '-' ? 0 : *text), 0};
        set_volume(count++, zone, (unsigned)strtoul(text + 1, &end, 10));
    }
    return count;
}

#define THREE_ZONES "a1 a2 a4 b1 b2 b4 c1 c2 c4"

/* Several replicas are chosen from one group here, so the weights need a correction. */
START_TEST(light_volumes_get_no_more_than_their_share)
{
    enum { KEYS = 30000 };
    static const struct {
        unsigned replicas;
        const char *layout;
        double keys_per_weight[VOLUMES_MAX]; /* A 0 repeats the previous value. */
    } cases[] = {{3, "a1 a2 a4 a1 a2 a4 a1 a2 a4", {3.0 / 21}},
                 {2, "-1 -1 -4 -4 -4", {2.0 / 14}},
                 {3, "a1 a2 a4 b1 b2 b4", {3.0 / 14}},
                 {3, "a1 a1 a1 b1 b1 c1 c1 d1 d1 e1", {3.0 / 10}},
                 /* A volume holds at most everything, and a zone of two holds at least that. */
                 {3, "a1 a1 a2 a20", {2.0 / 4, 0, 0, 1.0 / 20}},
                 {3, "a8 a8 a4 b1 b2", {2.0 / 20, 0, 0, 1.0 / 3}}};

    unsigned held[VOLUMES_MAX] = {0};
    size_t count = set_layout(cases[_i].layout);
    volumes_set_replicas(volumes, cases[_i].replicas);
    for (unsigned k = 0; k < KEYS; k++)
        for (unsigned bits = chosen_for(k, cases[_i].replicas); bits; bits &= bits - 1)
            held[__builtin_ctz(bits)]++;

    /* Each volume is within 5% of its share. */
    double rate = 0;
    for (size_t i = 0; i < count; i++) {
        struct volume_facts facts = facts_of(i);
        rate = cases[_i].keys_per_weight[i] > 0 ? cases[_i].keys_per_weight[i] : rate;
        double share = (double)KEYS * rate * (double)facts.zoning.weight / (double)WEIGHT_ONE;
        ck_assert_double_eq_tol(held[i] / share, 1, 0.05);
    }
}
END_TEST

/* The new volume's share is its part of the total weight. Moves between old volumes count too. */
START_TEST(a_new_volume_moves_little_more_than_its_share)
{
    enum { KEYS = 20000 };
    static const struct {
        const char *layout, *zone;
        unsigned weight;
        bool exact; /* Nothing moves between the old volumes. */
    } added[] = {{THREE_ZONES, "a", 1, true},
                 {THREE_ZONES, "b", 2, true},
                 {THREE_ZONES, "c", 4, true},
                 {THREE_ZONES, "a", 16, true},
                 {THREE_ZONES, "d", 7, false},
                 {THREE_ZONES, "d", 1, false},
                 {"a1 a2 a4 a1 a2 a4 a2 a4", "a", 1, false},
                 {"a2 a2 a2 a2", "a", 2, true}};

    static unsigned before[KEYS];
    unsigned moved = 0;
    size_t count = set_layout(added[_i].layout);
    for (unsigned k = 0; k < KEYS; k++)
        before[k] = chosen_for(k, REPLICAS);

    set_volume(count, added[_i].zone, added[_i].weight);
    for (unsigned k = 0; k < KEYS; k++) {
        unsigned gained = chosen_for(k, REPLICAS) & ~before[k];
        if (added[_i].exact && gained & ~(1U << count))
            ck_abort_msg("key %u moved between old volumes", k);
        moved += (unsigned)__builtin_popcount(gained);
    }

    double total = 0;
    for (size_t i = 0; i <= count; i++)
        total += (double)facts_of(i).zoning.weight / (double)WEIGHT_ONE;
    double share = (double)KEYS * (double)REPLICAS * added[_i].weight / total;
    ck_assert_double_le(moved / share, 1.2);
    ck_assert_double_ge(moved / share, 0.5);
}
END_TEST

START_TEST(only_a_removed_volume_changes_the_other_weights)
{
    enum { KEYS = 2000 };
    static unsigned without[KEYS], with[KEYS];
    size_t last = set_layout("a1 a2 a4 a4 a2");
    for (unsigned k = 0; k < KEYS; k++)
        without[k] = chosen_for(k, REPLICAS);
    set_volume(last, "a", 4);
    for (unsigned k = 0; k < KEYS; k++)
        with[k] = chosen_for(k, REPLICAS);

    /* A lost volume gives up its keys, and no other replica moves. The volume misses its checks for
     * longer than the table's 600,000 ms, and volumes_loss_count() then marks it as lost. */
    for (unsigned i = 0; i < 5; i++, fake_now += 700000)
        (void)checked(last, NULL);
    (void)volumes_loss_count(volumes);
    ck_assert(!volumes_keeps(volumes, "vF:1"));
    for (unsigned k = 0; k < KEYS; k++)
        ck_assert_uint_eq(with[k] & ~chosen_for(k, REPLICAS), with[k] & 1U << last);

    /* After its removal, placement is as if it had never existed. */
    struct volume_facts facts = facts_of(last);
    facts.removed = true;
    ck_assert_int_eq(volumes_set(volumes, "vF:1", &facts), ST_OK);
    for (unsigned k = 0; k < KEYS; k++)
        ck_assert_uint_eq(chosen_for(k, REPLICAS), without[k]);
}
END_TEST

/* Masters and `larder rebuild` list the volumes in different orders, and may be different builds.
 * Each run therefore uses another order, and must get exactly these numbers. */
START_TEST(effective_weights_are_always_the_same)
{
    static const char *const names[] = {"vA:1", "vB:1", "vC:1", "vD:1", "vE:1"};
    static const struct zoning zonings[] = {{"a", 1}, {"b", 2}, {"a", 4}, {"b", 2}, {"a", 3}};
    static const uint64_t expected[] = {284319325, 193445127, 3059670664, 193445127, 903469695};
    struct share list[5];
    for (size_t i = 0; i < 5; i++) {
        size_t v = (i * 2 + (size_t)_i) % 5;
        list[i] = (struct share){.volume = v, .name = names[v], .zoning = &zonings[v]};
    }
    shares_compute(list, 5, REPLICAS);
    for (size_t i = 0; i < 5; i++)
        ck_assert_uint_eq(list[i].effective_weight, expected[list[i].volume]);
}
END_TEST

/* Equal weights of any size rank the volumes as placement without weights does, and the table
 * chooses the first three of that ranking. */
START_TEST(equal_weights_keep_the_order_of_the_scores)
{
    static const char *const names[] = {"vA:1", "vB:1", "vC:1", "vD:1", "vE:1"};
    static const uint64_t weights[] = {1, WEIGHT_ONE, 1000000ULL * WEIGHT_ONE};
    const uint64_t w = weights[_i], equal[] = {w, w, w, w, w};
    for (size_t i = 0; i < 5; i++)
        set_volume(i, "", 0);

    for (unsigned k = 0; k < 3000; k++) {
        struct location plain[5], weighted[5];
        unsigned bits = chosen_for(k, REPLICAS);
        bool same = !placement_rank(&key, names, 5, 10, plain) &&
                    !placement_rank_weighted(&key, names, equal, 5, 10, weighted);
        for (size_t i = 0; i < 5 && same; i++)
            same = !strcmp(plain[i].name, weighted[i].name) &&
                   (bits >> plain[i].volume & 1) == (i < REPLICAS);
        if (!same)
            ck_abort_msg("key %u is placed differently", k);
    }
}
END_TEST

/* The weights do not outweigh the zones. The bits 07 are the volumes of "big", and 070 those of
 * "small". */
START_TEST(two_zones_share_the_replicas_evenly)
{
    for (size_t i = 0; i < 6; i++)
        set_volume(i, i < 3 ? "big" : "small", i < 3 ? 100 : 1);
    for (unsigned k = 0; k < 500; k++) {
        unsigned three = chosen_for(k, 3);
        ck_assert(three & 07 && three & 070);
        ck_assert_int_eq(__builtin_popcount(chosen_for(k, 4) & 07), 2);
    }
}
END_TEST

/* Reads use placement_offer() and writes use spread_choose(), so the two must agree:
 * volumes_lookup() returns true if the locations are those that a write would choose. The memo
 * caches that result. It is carried from one layout to the next, and must not keep an outdated
 * result. */
START_TEST(reads_agree_with_writes_in_random_layouts)
{
    static const char *const zones[] = {"", "a", "b", "c"};
    unsigned seed = 1;
    char old[REPLICAS][8] = {""};
    const char *const old_locations[] = {old[0], old[1], old[2]};
    uint64_t memo = 0;
    for (size_t i = 0; i < VOLUMES_MAX; i++)
        set_volume(i, "", 0);

    for (unsigned round = 0; round < 2000; round++) {
        struct ranked *list;
        struct replica_status replicas[VOLUMES_MAX];
        const char *locations[VOLUMES_MAX];
        struct buf text = BUF_INIT;
        size_t count, wanted = round % 2 ? REPLICAS : 1 + (size_t)rand_r(&seed) % VOLUMES_MAX;

        size_t changed = (size_t)rand_r(&seed) % VOLUMES_MAX;
        const char *zone = zones[rand_r(&seed) % 4];
        set_volume(changed, zone, (unsigned)rand_r(&seed) % 5);
        set_key(round % 2 ? 0 : round);

        ck_assert_int_eq(volumes_wanted(volumes, &key, wanted, &list, &count), ST_OK);
        for (size_t i = 0; i < count; i++)
            locations[i] = list[i].location;
        ck_assert(volumes_lookup(volumes, &key, wanted, locations, count, &text, replicas,
                                 &(uint64_t){0}));

        /* Every other round asks about the same key and locations, with the old memo. */
        if (round % 2) {
            bool same = true;
            for (size_t i = 0; i < REPLICAS; i++) {
                if (round == 1)
                    memcpy(old[i], locations[i], sizeof "vA:1");
                same = same && !strcmp(old[i], locations[i]);
            }
            ck_assert_int_eq(
                volumes_lookup(volumes, &key, wanted, old_locations, count, &text, replicas, &memo),
                same);
        }

        buf_free(&text);
        free(list);
    }
}
END_TEST

static enum spread_fit always_fits(const void *arg UNUSED, const struct ranked *location UNUSED)
{
    return SPREAD_FIT;
}

START_TEST(every_chosen_zone_has_a_spare)
{
    add_three_zones();
    for (unsigned k = 0; k < 200; k++) {
        struct ranked *list;
        struct spread spread = {.fit = always_fits};
        unsigned zones = 0;

        set_key(k);
        ck_assert_int_eq(volumes_rank(volumes, &key, &list, &spread.ranked_count), ST_OK);
        spread.ranked = list;
        spread_choose(&spread, REPLICAS);
        spread_add_spares(&spread);
        ck_assert_uint_eq(spread.count, 6);

        /* The three spares, which replace a volume that fails during a write, are in three
         * different zones. A zone's number is that of its first volume: 0, 3 or 6. */
        for (size_t i = REPLICAS; i < spread.count; i++)
            zones |= 1U << spread.chosen[i]->zone / 3;
        ck_assert_uint_eq(zones, 07);
        free(list);
    }
}
END_TEST

/* A rise of the loss count makes the master sweep the index for keys to repair. "a" and "A" are the
 * same zone, so the three replicas span only two. Zone "c" is down at first. */
START_TEST(a_zone_that_returns_causes_one_sweep)
{
    const char *const locations[] = {"vA:1", "vB:1", "vC:1"};
    static const char *const zones[] = {"a", "A", "b", "c"};
    set_key(0);
    for (size_t i = 0; i < 4; i++) {
        set_volume(i, zones[i], 0);
        (void)checked(i, i < 3 ? "" : NULL);
    }

    /* The replicas lack a zone, but cannot be spread while that zone is down. */
    uint64_t count = volumes_loss_count(volumes);
    ck_assert(volumes_lack_zones(volumes, locations, 3, REPLICAS));
    ck_assert(!volumes_lack_zones(volumes, locations, 3, 2));
    ck_assert_int_eq(volumes_spreading(volumes, &key, locations, 3, REPLICAS), SPREADING_DONE);
    ck_assert_uint_eq(volumes_loss_count(volumes), count);

    /* The zone's return counts once. */
    (void)checked(3, "");
    ck_assert_int_eq(volumes_spreading(volumes, &key, locations, 3, REPLICAS), SPREADING_POSSIBLE);
    ck_assert_uint_eq(volumes_loss_count(volumes), count + 1);
    ck_assert_uint_eq(volumes_loss_count(volumes), count + 1);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{each_volume_holds_its_share, 1},
                                   {light_volumes_get_no_more_than_their_share, 6},
                                   {a_new_volume_moves_little_more_than_its_share, 8},
                                   {only_a_removed_volume_changes_the_other_weights, 1},
                                   {effective_weights_are_always_the_same, 5},
                                   {equal_weights_keep_the_order_of_the_scores, 3},
                                   {two_zones_share_the_replicas_evenly, 1},
                                   {reads_agree_with_writes_in_random_layouts, 1},
                                   {every_chosen_zone_has_a_spare, 1},
                                   {a_zone_that_returns_causes_one_sweep, 1},
                                   {NULL, 0}};
    return play_all("master_volumes_zones", tests, empty_table, no_volumes);
}
