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
#include "tests/unit/suite.h"

static unsigned seed = 16;

static unsigned below(size_t n)
{
    return (unsigned)((size_t)rand_r(&seed) % n);
}

/* Returns version 7 of a map of the shards 1 to 4. `joins` or `leaves` names the shard that does
 * so, and is otherwise 0. */
static struct shard_map *map_of(unsigned self, unsigned joins, unsigned leaves)
{
    struct shard_map *map = shard_map_new(4);
    ck_assert_ptr_nonnull(map);
    while (map->count < 4)
        map->shards[map->count++] = (struct shard){.name = ++map->last, .masters = "host:1"};
    map->self = self;
    shard_map_begin(map, 7, joins, leaves);
    return map;
}

static void set(char position[SHARD_POSITION], const char *to)
{
    (void)snprintf(position, SHARD_POSITION, "%s", to);
}

START_TEST(a_new_shard_takes_an_even_share_from_each)
{
    struct shard_map *map = map_of(1, 4, 0);
    unsigned given[4] = {0};

    for (unsigned n = 0; n < 12000; n++) {
        char key[16];
        struct shard_route way =
            shard_map_route(map, key, (size_t)snprintf(key, sizeof key, "/%u", n));
        ck_assert(way.from < 4 && (way.to == way.from || way.to == 4));
        ck_assert_uint_eq(shard_map_destination(map, key, strlen(key)),
                          way.from == 1 && way.to == 4 ? 4 : 0);
        given[way.from] += way.to == 4;
    }

    /* Each shard gives up a quarter of its 4,000 keys. */
    for (unsigned name = 1; name < 4; name++)
        ck_assert(given[name] > 900 && given[name] < 1100);
    free(map);
}
END_TEST

/* Shard 4 leaves, and only shard 1 has taken the batch in flight. */
START_TEST(redirects_end_at_the_one_owner)
{
    struct shard_map *maps[5];
    for (unsigned name = 1; name <= 4; name++) {
        maps[name] = map_of(name, 0, 4);
        set(maps[name]->shards[3].taken, name == 1 ? "/6" : "/3");
    }
    set(maps[4]->given, "/3");
    set(maps[4]->sent, "/6");

    for (unsigned n = 0; n < 1000; n++) {
        char key[16];
        size_t len = (size_t)snprintf(key, sizeof key, "/%u", n);
        struct shard_route way = shard_map_route(maps[1], key, len);
        bool in_flight = way.from == 4 && key[1] >= '3' && key[1] < '6';
        unsigned owner = key[1] >= '6' ? way.from : in_flight && way.to != 1 ? 0 : way.to;

        /* Wherever a request starts, it reaches the owner, or no owner while its key is in
         * flight. */
        for (unsigned first = 1; first <= 4; first++) {
            unsigned at = first;
            for (int hops = 0; at && hops < 3; hops++)
                at = shard_map_owner(maps[at], key, len);
            ck_assert_uint_eq(at, in_flight && first == 4 ? 0 : owner);
        }
    }

    for (unsigned name = 1; name <= 4; name++)
        free(maps[name]);
}
END_TEST

/* A shard that has lost its index recovers its positions from the others. news[i] is the report of
 * shard i + 1, and `number` is the version of its map. The recovery returns 0, or the shard from
 * which it needs a newer report. */
START_TEST(a_lost_index_is_placed_by_the_others)
{
    struct shard_map *source = map_of(4, 0, 4), *destination = map_of(4, 4, 0);
    struct peer_status news[4] = {{.number = 7, .sent = "/a", .taken = "/6"},
                                  {.number = 6, .sent = "/b", .taken = "/3"},
                                  {.number = 7, .stale = true}};

    /* The source needs news from shard 2 about the current map before it knows its positions. */
    ck_assert_uint_eq(shard_map_recover_positions(source, news), 2);
    news[1].number = 7;
    ck_assert_uint_eq(shard_map_recover_positions(source, news), 0);
    ck_assert_str_eq(source->given, "/3");
    ck_assert_str_eq(source->sent, "/6");

    /* The destination needs news from shard 3, whose own index is stale. */
    ck_assert_uint_eq(shard_map_recover_positions(destination, news), 3);
    news[2].stale = false;
    ck_assert_uint_eq(shard_map_recover_positions(destination, news), 0);
    ck_assert_str_eq(destination->shards[1].taken, "/b");

    /* A shard's incarnation rises when its index is replaced. News about an earlier incarnation
     * does not count. */
    destination->shards[3].incarnation++;
    ck_assert_uint_eq(shard_map_recover_positions(destination, news), 1);

    /* If all other shards are stale, nothing is in flight. */
    news[0].stale = news[1].stale = news[2].stale = true;
    ck_assert_uint_eq(shard_map_recover_positions(source, news), 0);
    ck_assert(!strcmp(source->given, "/3") && !strcmp(source->sent, "/3"));

    free(source);
    free(destination);
}
END_TEST

static struct shard_map *read_text(const struct buf *text)
{
    struct json *json = json_parse(text->data, text->len, NULL);
    struct shard_map *map = shard_map_read(json);
    json_free(json);
    return map;
}

START_TEST(what_was_written_is_read_and_damage_does_no_harm)
{
    for (unsigned n = 0; n < 2000; n++) {
        struct shard_map *map = map_of(1 + below(4), 0, below(5));
        struct buf text = BUF_INIT;
        map->sent[0] = '/';
        for (size_t i = n % 50 ? below(8) : SHARD_POSITION - 2; i; i--)
            map->sent[i] = (char)(1 + below(255));

        shard_map_write(map, &text);
        struct shard_map *read = read_text(&text);
        ck_assert(read && read->self == map->self && read->leaves == map->leaves);
        ck_assert_str_eq(read->sent, map->sent);
        free(read);

        /* A corrupt map is refused, or still routes to a shard that it has. */
        text.data[below(text.len)] = "0123459-%/\","[below(12)];
        read = read_text(&text);
        ck_assert(!read || shard_map_find(read, shard_map_route(read, "/k", 2).to));

        free(read);
        free(map);
        buf_free(&text);
    }
}
END_TEST

/* The last argument says whether the shard is a cluster of masters. A cluster keeps its seven
 * newest addresses, and a single master replaces all others. */
START_TEST(a_group_keeps_its_newest_masters)
{
    struct shard shard = {.name = 1};
    for (char address[] = "a:1"; address[0] <= 'i'; address[0]++)
        shard_add_master(&shard, address, true);
    shard_add_master(&shard, "e:1", true);
    ck_assert_str_eq(shard.masters, "i:1,h:1,g:1,f:1,e:1,d:1,c:1");
    shard_add_master(&shard, "e:1", false);
    ck_assert_str_eq(shard.masters, "e:1");
}
END_TEST

/* Shard 4 leaves, and the batch that the destination has taken ends within a history. The history
 * is the keys of an object's versions, which move after the object, newest first. */
START_TEST(a_history_follows_its_object)
{
    struct shard_map *map = map_of(1, 0, 4);
    struct key key, newer, older;
    for (unsigned n = 0;; n++) {
        key.len = (size_t)snprintf(key.bytes, sizeof key.bytes, "/b/%u", n);
        struct shard_route route = shard_map_route(map, key.bytes, key.len);
        if (route.from == 4 && route.to == 1)
            break;
    }
    char *taken = shard_map_find(map, 4)->taken;
    ck_assert_int_eq(version_key(&newer, &key, (struct version_id){VERSION_MARKER, 9}), ST_OK);
    ck_assert_int_eq(version_key(&older, &key, (struct version_id){VERSION_OBJECT, 8}), ST_OK);
    set(taken, key.bytes);
    ck_assert_uint_eq(shard_map_owner(map, newer.bytes, newer.len), 4);

    set(taken, older.bytes + strlen(KEY_HISTORY));
    ck_assert_uint_eq(shard_map_owner(map, key.bytes, key.len), 1);
    ck_assert_uint_eq(shard_map_owner(map, newer.bytes, newer.len), 1);
    ck_assert_uint_eq(shard_map_owner(map, older.bytes, older.len), 4);
    ck_assert(shard_map_awaits_history(map, &key));
    ck_assert(!shard_map_awaits_history(map, &newer));

    shard_position_after(taken, key.bytes, key.len);
    ck_assert_uint_eq(shard_map_owner(map, older.bytes, older.len), 1);
    ck_assert(!shard_map_awaits_history(map, &key));
    free(map);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_new_shard_takes_an_even_share_from_each,
                                  redirects_end_at_the_one_owner,
                                  a_lost_index_is_placed_by_the_others,
                                  what_was_written_is_read_and_damage_does_no_harm,
                                  a_group_keeps_its_newest_masters,
                                  a_history_follows_its_object,
                                  NULL};
    Suite *suite = suite_create("shard map");
    suite_case(suite, "shard map", tests);
    return suite_run(suite);
}
