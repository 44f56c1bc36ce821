/*
 * Answers questions about the shard map: which shard serves a key, where that shard is, and why a
 * request cannot be served.
 *
 * The map in memory is a copy of an index entry. The index passes the entry to shards_load_map()
 * after each write to it, before the next write starts and before any callback runs. This also
 * keeps the map current on the followers of a master cluster.
 */
#include "master/shards/map/shards.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "master/index/trust.h"
#include "master/shards/map/state.h"

bool shards_active(struct shards *shards)
{
    return shards && shards->active;
}

const struct shard_map *shards_hold(struct shards *shards)
{
    (void)pthread_rwlock_rdlock(&shards->lock);
    return shards->map;
}

void shards_release(struct shards *shards)
{
    (void)pthread_rwlock_unlock(&shards->lock);
}

unsigned shards_self(struct shards *shards)
{
    if (!shards_active(shards))
        return 1;
    const struct shard_map *map = shards_hold(shards);
    unsigned self = shard_map_find(map, map->self) ? map->self : 0;
    shards_release(shards);
    return self;
}

uint64_t shards_since_ms(struct shards *shards)
{
    if (!shards_active(shards))
        return 0;
    const struct shard_map *map = shards_hold(shards);
    uint64_t since_ms = shard_map_is_moving(map) ? UINT64_MAX : map->since_ms;
    shards_release(shards);
    return since_ms;
}

void shards_note_unknown(struct shards *shards)
{
    if (shards)
        shards->unknown = true;
}

bool shards_are_unknown(struct shards *shards)
{
    return shards && shards->unknown && !shards->active && shards->restored;
}

bool shards_refuse_clients(struct shards *shards)
{
    return shards && shards->emptied && shards->master->credentials;
}

bool shards_keep_volumes(struct shards *shards)
{
    const struct shard_map *map = shards_hold(shards);
    bool is_first = shard_map_first(map) == map->self;
    shards_release(shards);
    return is_first;
}

/* --- updates from the index --- */

/* Parses the index's entry. Returns NULL if it is invalid. */
static struct shard_map *read_map(const struct shards *shards, const char *text)
{
    if (*text) {
        SCOPED_JSON *json = json_parse(text, strlen(text), NULL);
        return shard_map_read(json);
    }

    /* The index has no map, so this store has a single shard, or this master has yet to join. */
    struct shard_map *map = shard_map_new(1);
    map->count = map->last = 1;
    map->self = !shards->wants_to_join; /* This is shard 1, or has no name yet (0). */
    map->shards[0] = (struct shard){.name = 1};
    return map;
}

/* Installs a new map. The state of each peer is carried over, but its last reported status is
 * discarded if its incarnation has changed. */
static void replace(struct shards *shards, struct shard_map *map, struct peer *peers)
{
    struct shard_map *old = shards->map;
    for (size_t i = 0; old && i < map->count; i++) {
        const struct shard *previous = shard_map_find(old, map->shards[i].name);
        if (previous)
            peers[i] = shards->peers[previous - old->shards];
        if (previous && previous->incarnation != map->shards[i].incarnation)
            peers[i].status = (struct peer_status){.number = 0};
    }

    if (map->number != (old ? old->number : 0))
        log_event(LOG_INFO, "shards",
                  "event=%s number=%" PRIu64 " shard=%u shards=%zu joins=%u leaves=%u",
                  shard_map_find(map, map->self) ? "list" : "removed", map->number, map->self,
                  map->count, map->joins, map->leaves);

    /* A new shard list, or a batch of keys that has been handed over, counts as progress. */
    if (!old || map->number != old->number || strcmp(map->given, old->given) != 0)
        shards->advanced_ms = loop_now_ms();

    free(old);
    free(shards->peers);
    shards->map = map;
    shards->peers = peers;

    /* This shard is emptied if it has left the list, or is leaving and has sent all its keys. A
     * master that has not joined yet (`self` is 0) does not count. */
    shards->emptied = map->self && (!shard_map_find(map, map->self) ||
                                    (map->leaves == map->self && shard_map_sent_all(map)));
}

bool shards_load_map(void *arg, const char *text, bool restored)
{
    struct shards *shards = arg;
    struct shard_map *map = text ? read_map(shards, text) : NULL;

    /* If the entry is unreadable or invalid, the old map stays, but `map_unreadable` keeps this
     * shard from serving keys. */
    (void)pthread_rwlock_wrlock(&shards->lock);
    if (map)
        replace(shards, map, xcalloc(map->count, sizeof *shards->peers));
    shards->map_unreadable = !map;
    shards->restored = restored;
    if (text && *text)
        shards->active = true;
    shards_release(shards);
    return map != NULL;
}

/* --- keys --- */

struct peer *shards_peer(const struct shards *shards, unsigned name)
{
    const struct shard *shard = shard_map_find(shards->map, name);
    return shard ? &shards->peers[shard - shards->map->shards] : NULL;
}

/* A shard that is not in the map counts as down. */
static bool is_down(const struct shards *shards, unsigned name)
{
    const struct peer *peer = shards_peer(shards, name);
    return !peer || peer->down;
}

/* SHARD_PLACED is accepted because the map's positions are correct in that state. Whether the
 * records still need a reconciliation is shown by `restored`. */
bool shards_serves(const struct shards *shards)
{
    const struct shard_map *map = shards->map;
    return map->number && !shards->map_unreadable && !shards->restored &&
           (map->state == SHARD_NORMAL || map->state == SHARD_PLACED);
}

/* A master that has not joined yet (`self` is 0) still has all its keys to receive. */
bool shards_lack_space(const struct shards *shards)
{
    return shards->low_on_space && (!shards->map->self || !shard_map_received_all(shards->map));
}

bool shards_may_change(struct shards *shards, const struct key *key)
{
    if (!shards_active(shards))
        return !shards_are_unknown(shards);

    const struct shard_map *map = shards_hold(shards);
    bool has = shards_serves(shards) && shard_map_owner(map, key->bytes, key->len) == map->self;

    /* `closed` is the position at which the batch ends that is being prepared for sending. A key
     * before it may change only if it stays on this shard, and so has no destination. */
    if (has && shard_is_before(key->bytes, key->len, shards->closed))
        has = !shard_map_destination(map, key->bytes, key->len);
    has = has && !shard_map_awaits_history(map, key);
    shards_release(shards);
    return has;
}

bool shards_awaits_history(struct shards *shards, const struct key *key)
{
    if (!shards_active(shards))
        return false;
    bool awaits = shard_map_awaits_history(shards_hold(shards), key);
    shards_release(shards);
    return awaits;
}

bool shards_has_history(struct shards *shards, const struct key *key)
{
    if (!shards_active(shards))
        return true;
    const struct shard_map *map = shards_hold(shards);
    bool has = shard_map_owner(map, key->bytes, key->len) == map->self &&
               !shard_map_awaits_history(map, key);
    shards_release(shards);
    return has;
}

/* A shard that is neither the source nor the destination of a moving key cannot determine which of
 * the two has it. It names the destination, or the source if the destination is down. */
bool shards_find(struct shards *shards, const struct key *key, unsigned *other)
{
    *other = 0;
    if (shards && !trust_may_read(shards->master))
        return false;
    if (!shards_active(shards))
        return !shards_are_unknown(shards);

    const struct shard_map *map = shards_hold(shards);
    unsigned owner = shards_serves(shards) ? shard_map_owner(map, key->bytes, key->len) : 0;
    if (owner != map->self)
        *other = owner;
    if (*other && is_down(shards, owner)) {
        unsigned source = shard_map_route(map, key->bytes, key->len).from;
        if (source != map->self)
            *other = source;
    }
    shards_release(shards);
    return owner != 0;
}

bool shards_is_here(struct shards *shards, const struct key *key)
{
    unsigned other;
    return shards_find(shards, key, &other) && !other;
}

unsigned shards_other(struct shards *shards, const struct key *key)
{
    unsigned other;
    return shards_find(shards, key, &other) ? other : 0;
}

/* --- other shards --- */

bool shards_address(struct shards *shards, unsigned name, char address[SHARD_ADDRESS])
{
    const struct shard_map *map = shards_hold(shards);
    const struct shard *shard = shard_map_find(map, name);
    const struct peer *peer = shards_peer(shards, name);
    address[0] = 0;
    bool up = false;
    if (peer) {
        memcpy(address, name == map->self ? shards->address : peer->address, SHARD_ADDRESS);
        bool has_address = address[0] != 0;
        if (!has_address)
            has_address = shard_master(shard, 0, address);
        up = has_address && !peer->down;
    }
    shards_release(shards);
    return up;
}

unsigned shards_laggard(const struct shards *shards)
{
    const struct shard_map *map = shards->map;
    for (size_t i = 0; i < map->count; i++) {
        const struct peer *peer = &shards->peers[i];
        if (map->shards[i].name != map->self &&
            (peer->down || !peer->knows_us || !peer->status.ready ||
             peer->status.number != map->number))
            return map->shards[i].name;
    }
    return 0;
}

const char *shards_why(struct shards *shards, unsigned shard, char text[SHARDS_WHY])
{
    char address[SHARD_ADDRESS];
    const char *why = "does not respond: start its master, or see 'larder status'";
    bool unknown = shards_are_unknown(shards);

    /* If this shard's index may not be read, trust.h has the explanation. */
    if (!shard && !trust_may_read(shards->master) && trust_why(shards->master, text))
        return text;

    /* Choose the address and the reason for the usual message. The default reason is for another
     * shard that is down. If this shard itself is meant, both are replaced. */
    if (shards_address(shards, shard, address))
        why = "is not serving requests now; try again, or see 'larder status'";
    const struct shard_map *map = shards_hold(shards);
    const struct peer *peer = shards_peer(shards, shard);
    if (peer && peer->release == RELEASE_REFUSED)
        why = RELEASE_REFUSAL ": " RELEASE_UPGRADE_STEP;
    if (!shard) {
        memcpy(address, shards->address, SHARD_ADDRESS);
        if (shards->map_unreadable)
            why = "cannot read its index: see its log";
        else if (!shards_serves(shards))
            why = "has an index that is out of date: run 'larder verify --repair'";
        else
            why = "is moving these keys to another shard; try again, or see 'larder status'";
    }

    /* Three states of this master have their own messages, which take precedence. */
    if (unknown)
        (void)snprintf(text, SHARDS_WHY, SHARDS_UNKNOWN ". " SHARDS_UNKNOWN_ADVICE);
    else if (!shard && shards_refuse_clients(shards))
        (void)snprintf(text, SHARDS_WHY,
                       "shard %u was removed from the store, so this master cannot check "
                       "permissions. Use a master of another shard",
                       map->self);
    else if (!map->self)
        (void)snprintf(text, SHARDS_WHY,
                       "this master has not joined the store at %s yet; its log says why",
                       shards->contact);
    else
        (void)snprintf(text, SHARDS_WHY, "shard %u (%s) %s", shard ? shard : map->self, address,
                       why);
    shards_release(shards);
    return text;
}
