/*
 * Operations on the shard map: finding the owner of a key, tracking the addresses of masters, and
 * recovering the positions of a lost index. shard_map.h defines the terms.
 */
#include "common/format/placement/shard_map.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/hashes/md5.h"
#include "common/format/objects/version.h"

enum { GROUP_MAX = 7 }; /* The most master addresses that are kept for one shard. */

struct shard_map *shard_map_new(size_t capacity)
{
    struct shard_map *map = xmalloc(sizeof *map + capacity * sizeof map->shards[0]);
    memset(map, 0, sizeof *map);
    return map;
}

struct shard_map *shard_map_copy(const struct shard_map *map, size_t capacity)
{
    struct shard_map *copy = shard_map_new(capacity);
    memcpy(copy, map, sizeof *map + map->count * sizeof map->shards[0]);
    return copy;
}

struct shard *shard_map_find(const struct shard_map *map, unsigned name)
{
    for (size_t i = 0; i < map->count; i++)
        if (map->shards[i].name == name)
            return (struct shard *)&map->shards[i];
    return NULL;
}

unsigned shard_map_first(const struct shard_map *map)
{
    size_t first = map->shards[0].name == map->leaves ? 1 : 0;
    return map->shards[first].name;
}

bool shard_map_sent_all(const struct shard_map *map)
{
    for (size_t i = 0; i < map->count; i++)
        if (shard_map_sends(map, map->self, map->shards[i].name))
            return !strcmp(map->given, SHARD_END) || !shard_map_find(map, map->self);
    return true;
}

bool shard_map_received_all(const struct shard_map *map)
{
    for (const struct shard *shard = map->shards; shard < map->shards + map->count; shard++)
        if (shard_map_sends(map, shard->name, map->self) && strcmp(shard->taken, SHARD_END) != 0)
            return false;
    return true;
}

void shard_map_begin(struct shard_map *map, uint64_t number, unsigned joins, unsigned leaves)
{
    map->number = number;
    map->joins = joins;
    map->leaves = leaves;
    map->given[0] = map->sent[0] = 0;
    map->passed = map->moved = 0;
    for (size_t i = 0; i < map->count; i++)
        map->shards[i].taken[0] = 0;
}

/* Shards that are in both lists keep their ID, incarnation and addresses. Those are updated from
 * each shard's own reports, and not from another shard's list. */
void shard_map_adopt(struct shard_map *map, const struct shard_map *newer)
{
    size_t kept = 0;
    for (size_t i = 0; i < map->count; i++)
        if (shard_map_find(newer, map->shards[i].name))
            map->shards[kept++] = map->shards[i];

    /* Fill the list from its end, so that no kept shard is overwritten before it has moved. */
    for (size_t i = newer->count; i--;) {
        bool known = kept && map->shards[kept - 1].name == newer->shards[i].name;
        if (known)
            map->shards[i] = map->shards[--kept];
        else
            map->shards[i] = newer->shards[i];
    }

    map->count = newer->count;
    map->last = newer->last;
    map->since_ms = newer->since_ms;
    shard_map_begin(map, newer->number, newer->joins, newer->leaves);
}

/* --- Keys --- */

const char *shard_position_of(const char *key, size_t *len)
{
    size_t skip = strlen(KEY_HISTORY);
    if (*len <= skip || memcmp(key, KEY_HISTORY "/", skip + 1) != 0)
        return key;
    *len -= skip;
    return key + skip;
}

void shard_position_after(char to[SHARD_POSITION], const char *key, size_t len)
{
    /*
     * The byte 2 sorts just after the byte 1, which separates a key from the tail of its history
     * keys.
     */
    (void)stpcpy(mempcpy(to, key, len), "\2");
}

bool shard_is_before(const char *key, size_t len, const char *position)
{
    key = shard_position_of(key, &len);
    return key_order(key, len, position, strlen(position)) < 0;
}

static void compute_score(const char *key, size_t len, unsigned name, unsigned char score[MD5_SIZE])
{
    char digits[10];
    size_t at = sizeof digits;
    struct version_parts object;
    (void)version_key_split(key, len, &object);
    for (; name; name /= 10)
        digits[--at] = (char)('0' + name % 10);

    /* Abort if MD5 fails, because routing cannot report an error, and a wrong score would put the
     * key in the wrong shard. md5_pair() has logged the reason. */
    if (md5_pair(object.key, object.len, digits + at, sizeof digits - at, score))
        abort();
}

struct shard_route shard_map_route(const struct shard_map *map, const char *key, size_t len)
{
    struct shard_route route = {0, 0};
    unsigned char score[MD5_SIZE], from[MD5_SIZE] = {}, to[MD5_SIZE] = {};
    for (const struct shard *shard = map->shards; shard < map->shards + map->count; shard++) {
        compute_score(key, len, shard->name, score);
        if (shard->name != map->joins && memcmp(score, from, MD5_SIZE) >= 0) {
            memcpy(from, score, MD5_SIZE);
            route.from = shard->name;
        }
        if (shard->name != map->leaves && memcmp(score, to, MD5_SIZE) >= 0) {
            memcpy(to, score, MD5_SIZE);
            route.to = shard->name;
        }
    }
    return route;
}

/* Most keys stay when a shard joins. Comparing two scores detects that case without computing a
 * score for every shard. */
unsigned shard_map_destination(const struct shard_map *map, const char *key, size_t len)
{
    if (map->joins) {
        unsigned char ours[MD5_SIZE], theirs[MD5_SIZE];
        compute_score(key, len, map->self, ours);
        compute_score(key, len, map->joins, theirs);
        if (memcmp(theirs, ours, MD5_SIZE) < 0)
            return 0;
    }

    struct shard_route route = shard_map_route(map, key, len);
    return route.from == map->self && route.to != map->self ? route.to : 0;
}

unsigned shard_map_owner(const struct shard_map *map, const char *key, size_t len)
{
    struct shard_route route = shard_map_route(map, key, len);
    if (route.from == route.to)
        return route.to;

    /* The destination serves a moving key once it has received that key. */
    if (map->self == route.to) {
        const struct shard *source = shard_map_find(map, route.from);
        return source && shard_is_before(key, len, source->taken) ? route.to : route.from;
    }

    /* The source serves the key until it sends it. Any other shard asks the destination. */
    if (map->self != route.from || shard_is_before(key, len, map->given))
        return route.to;
    return shard_is_before(key, len, map->sent) ? 0 : route.from;
}

bool shard_map_awaits_history(const struct shard_map *map, const struct key *key)
{
    struct version_parts parts;
    char after[SHARD_POSITION];
    if (!shard_map_receives(map, map->self) || version_key_split(key->bytes, key->len, &parts))
        return false;

    struct shard_route route = shard_map_route(map, key->bytes, key->len);
    const struct shard *source = route.from == map->self ? NULL : shard_map_find(map, route.from);
    shard_position_after(after, key->bytes, key->len);
    return source && route.to == map->self && strcmp(source->taken, after) < 0;
}

/* --- Addresses --- */

bool shard_master(const struct shard *shard, size_t i, char address[SHARD_ADDRESS])
{
    const char *at = shard->masters;
    for (; *at && i; at++)
        if (*at == ',')
            i--;
    (void)snprintf(address, SHARD_ADDRESS, "%.*s", (int)strcspn(at, ","), at);
    return *at;
}

bool shard_has_master(const struct shard *shard, const char *address)
{
    char known[SHARD_ADDRESS];
    for (size_t i = 0; shard_master(shard, i, known); i++)
        if (!strcmp(known, address))
            return true;
    return false;
}

void shard_add_master(struct shard *shard, const char *address, bool group)
{
    char masters[SHARD_MASTERS] = "", known[SHARD_ADDRESS];
    if (!*address || (group && shard_has_master(shard, address)))
        return;

    char *end = stpcpy(masters, address);
    for (size_t i = 0; group && i < GROUP_MAX - 1 && shard_master(shard, i, known); i++)
        if ((size_t)(end - masters) + 1 + strlen(known) < sizeof masters)
            end = stpcpy(stpcpy(end, ","), known);
    memcpy(shard->masters, masters, sizeof masters);
}

/* --- Recovering a lost index --- */

void peer_status_from_report(struct peer_status *news, const struct shard_report *report,
                             unsigned self)
{
    const struct shard *us = shard_map_find(report->map, self);
    bool sent_all =
        !report->stale && report->map->state == SHARD_NORMAL && shard_map_sent_all(report->map);
    *news = (struct peer_status){.number = report->map->number,
                                 .volumes_digest = report->volumes_digest,
                                 .buckets_digest = report->buckets_digest,
                                 .owning_ms = report->owning_ms,
                                 .our_incarnation = us ? us->incarnation : 0,
                                 .stale = report->stale,
                                 .ready = report->ready,
                                 .sent_all = sent_all};
    news->worst_release = report->worst_release;
    news->has_events = report->has_events;

    memcpy(news->sent, report->map->sent, SHARD_POSITION);
    if (us)
        memcpy(news->taken, us->taken, SHARD_POSITION);
}

/*
 * The positions are recovered from the other shards' reports:
 *
 * - A destination sets its `taken` for each source to that source's `sent`, so the batch in flight
 *   counts as received. That batch must not be accepted again, because the source's records in it
 *   may be outdated: before the destination lost its index, it may have received the batch and then
 *   changed those keys.
 * - A source sets `given` to the lowest and `sent` to the highest `taken` of its destinations. The
 *   keys between the two, which only some destinations have received, are in flight. Destinations
 *   that are stale are ignored.
 * - If a source and all its destinations have lost their indexes, the source recovers first. It
 *   uses the `given` in its restored index, so it keeps all keys from that position on. The
 *   destinations wait until the source is no longer stale.
 */
unsigned shard_map_recover_positions(struct shard_map *map, const struct peer_status *news)
{
    const struct shard *self = shard_map_find(map, map->self);
    const char *lowest = NULL, *highest = NULL;
    for (size_t i = 0; self && i < map->count; i++) {
        struct shard *other = &map->shards[i];
        bool gives = shard_map_sends(map, other->name, map->self);
        if (other == self)
            continue;

        bool is_current =
            news[i].number == map->number && news[i].our_incarnation == self->incarnation;
        if (!is_current || (gives && news[i].stale))
            return other->name;

        if (gives)
            memcpy(other->taken, news[i].sent, SHARD_POSITION);

        if (!shard_map_sends(map, map->self, other->name) || news[i].stale)
            continue;
        if (!lowest || strcmp(news[i].taken, lowest) < 0)
            lowest = news[i].taken;
        if (!highest || strcmp(news[i].taken, highest) > 0)
            highest = news[i].taken;
    }

    if (lowest)
        memcpy(map->given, lowest, SHARD_POSITION);
    memcpy(map->sent, highest ? highest : map->given, SHARD_POSITION);
    return 0;
}
