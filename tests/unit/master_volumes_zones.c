/* Placement with zones and weights, as the volume table computes it. */
#include "master/volumes/volumes.h"

#include "master/volumes/spread.h"
#include "tests/unit/volumes_fixture.h"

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

static void empty_table(void)
{
    be_quiet();
    fake_now = 1000;
    volumes = volumes_new(1, 600000);
    ck_assert_ptr_nonnull(volumes);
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
        bits |= 1U << (list[i].place[1] - 'A');
    free(list);
    return bits;
}

START_TEST(each_volume_holds_its_share)
{
    enum { KEYS = 100000 };
    unsigned held[9] = {0};
    add_three_zones();
    for (unsigned k = 0; k < KEYS; k++) {
        unsigned bits = chosen_for(k, REPLICAS);
        if (!(bits & 07) || !(bits & 070) || !(bits & 0700))
            ck_abort_msg("key %u lacks a zone: %o", k, bits);
        for (size_t i = 0; i < 9; i++)
            held[i] += bits >> i & 1;
    }
    for (size_t i = 0; i < 9; i++)
        ck_assert_double_eq_tol(held[i] / (KEYS * (1U << i % 3) / 7.0), 1, 0.05);
}
END_TEST

/* The new volume's share is its part of the total weight. Only the replicas that it gets are moved.
 * A new zone that is much lighter than the others gets more; see 'Limits' in larder-placement(7).
 */
START_TEST(a_new_volume_moves_little_more_than_its_share)
{
    enum { KEYS = 20000 };
    static const struct {
        const char *zone;
        unsigned weight;
        double limit;
    } added[] = {{"a", 1, 1.2},  {"b", 2, 1.2}, {"c", 4, 1.2},
                 {"a", 16, 1.2}, {"d", 7, 1.2}, {"d", 1, 1.7}};
    static unsigned before[KEYS];
    unsigned moved = 0;
    add_three_zones();
    for (unsigned k = 0; k < KEYS; k++)
        before[k] = chosen_for(k, REPLICAS);
    set_volume(9, added[_i].zone, added[_i].weight);
    for (unsigned k = 0; k < KEYS; k++) {
        unsigned gained = chosen_for(k, REPLICAS) & ~before[k];
        if (gained & 0777)
            ck_abort_msg("key %u moved between old volumes", k);
        moved += gained != 0;
    }
    double share = (double)KEYS * REPLICAS * added[_i].weight / (21 + added[_i].weight);
    ck_assert_double_le(moved / share, added[_i].limit);
    ck_assert_double_ge(moved / share, 0.5);
}
END_TEST

START_TEST(equal_weights_keep_the_order_of_the_scores)
{
    static const char *const names[] = {"vA:1", "vB:1", "vC:1", "vD:1", "vE:1"};
    static const uint64_t weights[] = {1, WEIGHT_ONE, 1000000ULL * WEIGHT_ONE};
    const uint64_t w = weights[_i], equal[] = {w, w, w, w, w};
    for (size_t i = 0; i < 5; i++)
        set_volume(i, "", 0);
    for (unsigned k = 0; k < 3000; k++) {
        struct place plain[5], weighted[5];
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

/* Reads use placement_offer() and writes use spread_choose(), so the two must agree. The stamp is
 * carried from one layout to the next, and must not keep an outdated result. */
START_TEST(reads_agree_with_writes_in_random_layouts)
{
    static const char *const zones[] = {"", "a", "b", "c"};
    unsigned seed = 1;
    char old[REPLICAS][8] = {""};
    const char *const old_places[] = {old[0], old[1], old[2]};
    uint64_t stamp = 0;
    for (size_t i = 0; i < VOLUMES_MAX; i++)
        set_volume(i, "", 0);
    for (unsigned round = 0; round < 2000; round++) {
        struct ranked *list;
        struct replica_status replicas[VOLUMES_MAX];
        const char *places[VOLUMES_MAX];
        struct buf text = BUF_INIT;
        size_t count, wanted = round % 2 ? REPLICAS : 1 + (size_t)rand_r(&seed) % VOLUMES_MAX;
        size_t changed = (size_t)rand_r(&seed) % VOLUMES_MAX;
        const char *zone = zones[rand_r(&seed) % 4];
        set_volume(changed, zone, (unsigned)rand_r(&seed) % 5);
        set_key(round % 2 ? 0 : round);
        ck_assert_int_eq(volumes_wanted(volumes, &key, wanted, &list, &count), ST_OK);
        for (size_t i = 0; i < count; i++)
            places[i] = list[i].place;
        ck_assert(
            volumes_lookup(volumes, &key, wanted, places, count, &text, replicas, &(uint64_t){0}));
        if (round % 2) {
            bool same = true;
            for (size_t i = 0; i < REPLICAS; i++) {
                if (round == 1)
                    memcpy(old[i], places[i], sizeof "vA:1");
                same = same && !strcmp(old[i], places[i]);
            }
            ck_assert_int_eq(
                volumes_lookup(volumes, &key, wanted, old_places, count, &text, replicas, &stamp),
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
        for (size_t i = REPLICAS; i < spread.count; i++)
            zones |= 1U << spread.chosen[i]->zone / 3;
        ck_assert_uint_eq(zones, 07);
        free(list);
    }
}
END_TEST

START_TEST(a_zone_that_returns_causes_one_sweep)
{
    const char *const places[] = {"vA:1", "vB:1", "vC:1"};
    static const char *const zones[] = {"a", "A", "b", "c"};
    set_key(0);
    for (size_t i = 0; i < 4; i++) {
        set_volume(i, zones[i], 0);
        (void)checked(i, i < 3 ? "" : NULL);
    }
    uint64_t count = volumes_loss_count(volumes);
    ck_assert(volumes_lack_zones(volumes, places, 3, REPLICAS));
    ck_assert(!volumes_lack_zones(volumes, places, 3, 2));
    ck_assert(!volumes_can_spread(volumes, &key, places, 3, REPLICAS));
    ck_assert_uint_eq(volumes_loss_count(volumes), count);
    (void)checked(3, "");
    ck_assert(volumes_can_spread(volumes, &key, places, 3, REPLICAS));
    ck_assert_uint_eq(volumes_loss_count(volumes), count + 1);
    ck_assert_uint_eq(volumes_loss_count(volumes), count + 1);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{each_volume_holds_its_share, 1},
                                   {a_new_volume_moves_little_more_than_its_share, 6},
                                   {equal_weights_keep_the_order_of_the_scores, 3},
                                   {two_zones_share_the_replicas_evenly, 1},
                                   {reads_agree_with_writes_in_random_layouts, 1},
                                   {every_chosen_zone_has_a_spare, 1},
                                   {a_zone_that_returns_causes_one_sweep, 1},
                                   {NULL, 0}};
    return play_all("master_volumes_zones", tests, empty_table, no_volumes);
}
