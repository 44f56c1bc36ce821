/*
 * Tests that a shard map shares the keys evenly, gives each key one owner at any moment, and
 * survives as text.
 *
 * Each shard has its own map, and `self` is that shard's number. When a shard joins or leaves, keys
 * move in batches, in key order. A position is a key that says how far the move has got. A source
 * has handed over the keys before `given`, and those from there to `sent` are in flight. A
 * destination has received a source's keys before that source's `taken`.
 */
#include "common/format/placement/shard_map.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/objects/version.h"
#include "tests/unit/rows.h"

static unsigned seed = 16;

static unsigned random_below(size_t n)
{
    return (unsigned)((size_t)rand_r(&seed) % n);
}

enum { SHARDS = 4, MAP_VERSION = 7, NO_SHARD = 0 };

/* Returns the map that shard `self` has of the shards 1 to 4. Shard N is shards[N - 1]. */
static struct shard_map *map_of(unsigned self, unsigned joins, unsigned leaves)
{
    struct shard_map *map = shard_map_new(SHARDS);
    ck_assert_ptr_nonnull(map);
    for (unsigned name = 1; name <= SHARDS; name++)
        map->shards[name - 1] = (struct shard){.name = name, .masters = "host:1"};
    map->count = SHARDS;
    map->last = SHARDS;
    map->self = self;
    shard_map_begin(map, MAP_VERSION, joins, leaves);
    return map;
}

static struct shard_map *map_while_shard_4_joins(unsigned self)
{
    return map_of(self, 4, NO_SHARD);
}

static struct shard_map *map_while_shard_4_leaves(unsigned self)
{
    return map_of(self, NO_SHARD, 4);
}

static void set_position(char position[SHARD_POSITION], const char *to)
{
    (void)snprintf(position, SHARD_POSITION, "%s", to);
}

TEST(a_new_shard_takes_an_even_share_from_each)
{
    enum { KEYS = 12000, OLD_SHARDS = 3 };
    struct shard_map *map = map_while_shard_4_joins(1);
    unsigned keys_given_by[1 + OLD_SHARDS] = {};

    for (unsigned n = 0; n < KEYS; n++) {
        char key[16];
        size_t len = (size_t)snprintf(key, sizeof key, "/%u", n);
        struct shard_route route = shard_map_route(map, key, len);

        /* A key stays on its old shard, or moves to shard 4. */
        ck_assert_uint_le(route.from, OLD_SHARDS);
        bool moves = route.to != route.from;
        if (moves) {
            ck_assert_uint_eq(route.to, 4);
            keys_given_by[route.from]++;
        }

        /* This is shard 1's map, so only its own moving keys have a destination. */
        unsigned destination = shard_map_destination(map, key, len);
        ck_assert_uint_eq(destination, moves && route.from == 1 ? 4 : NO_SHARD);
    }

    /* Each old shard gives up a quarter of its keys, within 10%. */
    const unsigned share = KEYS / OLD_SHARDS / SHARDS;
    for (unsigned name = 1; name <= OLD_SHARDS; name++) {
        ck_assert_uint_gt(keys_given_by[name], share - share / 10);
        ck_assert_uint_lt(keys_given_by[name], share + share / 10);
    }
    free(map);
}

/* Returns the shard at which a request arrives after three redirects, or NO_SHARD. */
static unsigned follow_redirects(struct shard_map *const *map_by_name, unsigned first,
                                 const char *key)
{
    unsigned shard = first;
    for (int hops = 0; hops < 3 && shard != NO_SHARD; hops++)
        shard = shard_map_owner(map_by_name[shard], key, strlen(key));
    return shard;
}

TEST(redirects_end_at_the_one_owner)
{
    /* Shard 4 has handed over its keys before "/3", and those from there to "/6" are in flight.
     * Only shard 1 has taken that batch. */
    struct shard_map *map_by_name[1 + SHARDS];
    for (unsigned name = 1; name <= SHARDS; name++) {
        map_by_name[name] = map_while_shard_4_leaves(name);
        set_position(shard_map_find(map_by_name[name], 4)->taken, "/3");
    }
    set_position(shard_map_find(map_by_name[1], 4)->taken, "/6");
    set_position(map_by_name[4]->given, "/3");
    set_position(map_by_name[4]->sent, "/6");

    for (unsigned n = 0; n < 1000; n++) {
        char key[16];
        size_t len = (size_t)snprintf(key, sizeof key, "/%u", n);
        struct shard_route route = shard_map_route(map_by_name[1], key, len);
        bool is_sent = strcmp(key, "/6") < 0;
        bool is_in_flight = route.from == 4 && is_sent && strcmp(key, "/3") >= 0;
        unsigned owner = is_sent ? route.to : route.from;
        if (is_in_flight && route.to != 1)
            owner = NO_SHARD;

        for (unsigned first = 1; first <= SHARDS; first++) {
            unsigned reached = follow_redirects(map_by_name, first, key);
            /* Shard 4 does not know yet that shard 1 has taken the batch. */
            if (is_in_flight && first == 4)
                ck_assert_uint_eq(reached, NO_SHARD);
            else
                ck_assert_uint_eq(reached, owner);
        }
    }

    for (unsigned name = 1; name <= SHARDS; name++)
        free(map_by_name[name]);
}

/* The recovery returns RECOVERED, or the shard from which it needs a newer report. Each step builds
 * on the reports and positions of the earlier ones. */
TEST(a_shard_that_lost_its_index_recovers_its_positions_from_the_others)
{
    enum { RECOVERED = 0 };
    struct peer_status reports[SHARDS] = {{.number = MAP_VERSION, .sent = "/a", .taken = "/6"},
                                          {.number = MAP_VERSION - 1, .sent = "/b", .taken = "/3"},
                                          {.number = MAP_VERSION, .stale = true}};
    struct peer_status *from_shard_1 = &reports[0];
    struct peer_status *from_shard_2 = &reports[1];
    struct peer_status *from_shard_3 = &reports[2];

    /* A source needs a report from shard 2 about the current map. */
    struct shard_map *source = map_while_shard_4_leaves(4);
    ck_assert_uint_eq(shard_map_recover_positions(source, reports), 2);
    from_shard_2->number = MAP_VERSION;
    ck_assert_uint_eq(shard_map_recover_positions(source, reports), RECOVERED);
    ck_assert_str_eq(source->given, "/3");
    ck_assert_str_eq(source->sent, "/6");

    /* A destination needs a report from shard 3, whose own index is stale. */
    struct shard_map *destination = map_while_shard_4_joins(4);
    ck_assert_uint_eq(shard_map_recover_positions(destination, reports), 3);
    from_shard_3->stale = false;
    ck_assert_uint_eq(shard_map_recover_positions(destination, reports), RECOVERED);
    ck_assert_str_eq(shard_map_find(destination, 2)->taken, "/b");

    /* A shard's incarnation rises when its index is replaced. Reports about an earlier incarnation
     * do not count, so shard 1 is the first that must report again. */
    shard_map_find(destination, 4)->incarnation++;
    ck_assert_uint_eq(shard_map_recover_positions(destination, reports), 1);

    /* If all other shards are stale, nothing is in flight. */
    from_shard_1->stale = true;
    from_shard_2->stale = true;
    from_shard_3->stale = true;
    ck_assert_uint_eq(shard_map_recover_positions(source, reports), RECOVERED);
    ck_assert_str_eq(source->given, "/3");
    ck_assert_str_eq(source->sent, "/3");

    free(source);
    free(destination);
}

static struct shard_map *read_text(const struct buf *text)
{
    struct json *json = json_parse(text->data, text->len, NULL);
    struct shard_map *map = shard_map_read(json);
    json_free(json);
    return map;
}

TEST(a_map_is_read_back_and_a_corrupt_map_routes_to_no_unknown_shard)
{
    for (unsigned round = 0; round < 2000; round++) {
        unsigned self = 1 + random_below(SHARDS);
        unsigned leaves = random_below(SHARDS + 1); /* This may be NO_SHARD. */
        struct shard_map *map = map_of(self, NO_SHARD, leaves);

        /* The position has any bytes but NUL, and sometimes the maximum length. */
        size_t random_bytes = round % 50 == 0 ? SHARD_POSITION - 2 : random_below(8);
        map->sent[0] = '/';
        for (size_t i = 1; i <= random_bytes; i++)
            map->sent[i] = (char)(1 + random_below(255));

        SCOPED_BUF text = {};
        shard_map_write(map, &text);
        struct shard_map *copy = read_text(&text);
        ck_assert_ptr_nonnull(copy);
        ck_assert_uint_eq(copy->self, map->self);
        ck_assert_uint_eq(copy->leaves, map->leaves);
        ck_assert_str_eq(copy->sent, map->sent);

        /* A corrupt map is refused, or still routes to a shard that it has. */
        static const char replacements[] = "0123459-%/\",";
        text.data[random_below(text.len)] = replacements[random_below(strlen(replacements))];
        struct shard_map *corrupt = read_text(&text);
        if (corrupt) {
            struct shard_route route = shard_map_route(corrupt, "/k", strlen("/k"));
            ck_assert_ptr_nonnull(shard_map_find(corrupt, route.to));
        }

        free(corrupt);
        free(copy);
        free(map);
    }
}

TEST(a_cluster_keeps_its_seven_newest_masters_and_a_single_master_replaces_them)
{
    static const char *const addresses[] = {"a:1", "b:1", "c:1", "d:1", "e:1",
                                            "f:1", "g:1", "h:1", "i:1"};
    struct shard shard = {.name = 1};

    bool is_cluster = true;
    FOR_EACH (address, addresses)
        shard_add_master(&shard, *address, is_cluster);
    shard_add_master(&shard, "e:1", is_cluster); /* A known address keeps its place. */
    ck_assert_str_eq(shard.masters, "i:1,h:1,g:1,f:1,e:1,d:1,c:1");

    is_cluster = false;
    shard_add_master(&shard, "e:1", is_cluster);
    ck_assert_str_eq(shard.masters, "e:1");
}

static struct key key_that_moves_from_shard_4_to_1(const struct shard_map *map)
{
    struct key key;
    for (unsigned n = 0;; n++) {
        key.len = (size_t)snprintf(key.bytes, sizeof key.bytes, "/b/%u", n);
        struct shard_route route = shard_map_route(map, key.bytes, key.len);
        if (route.from == 4 && route.to == 1)
            return key;
    }
}

/* Shard 4 leaves, and the batch that the destination has taken ends within a history. The history
 * is the keys of an object's versions, which move after the object, newest first. */
TEST(a_history_follows_its_object)
{
    struct shard_map *map = map_while_shard_4_leaves(1);
    char *taken = shard_map_find(map, 4)->taken;
    struct key key = key_that_moves_from_shard_4_to_1(map);
    struct key newer;
    const struct version_id newer_id = {VERSION_MARKER, .generation = 9};
    ck_assert_int_eq(version_key(&newer, &key, newer_id), ST_OK);
    struct key older;
    const struct version_id older_id = {VERSION_OBJECT, .generation = 8};
    ck_assert_int_eq(version_key(&older, &key, older_id), ST_OK);

    /* Shard 1 has taken only the keys before the object. */
    set_position(taken, key.bytes);
    ck_assert_uint_eq(shard_map_owner(map, newer.bytes, newer.len), 4);

    /* It has now taken the object and the newer version, but not the older version. */
    set_position(taken, older.bytes + strlen(KEY_HISTORY));
    ck_assert_uint_eq(shard_map_owner(map, key.bytes, key.len), 1);
    ck_assert_uint_eq(shard_map_owner(map, newer.bytes, newer.len), 1);
    ck_assert_uint_eq(shard_map_owner(map, older.bytes, older.len), 4);
    ck_assert(shard_map_awaits_history(map, &key));
    ck_assert(!shard_map_awaits_history(map, &newer));

    /* It has now taken the complete history. */
    shard_position_after(taken, key.bytes, key.len);
    ck_assert_uint_eq(shard_map_owner(map, older.bytes, older.len), 1);
    ck_assert(!shard_map_awaits_history(map, &key));
    free(map);
}

int main(void)
{
    return run_tests();
}
