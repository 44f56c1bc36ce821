/*
 * Who the volumes are: whether each is larder's or a plain WebDAV server, its identity, its name in
 * the store and the address at which it is reached, and its places (disks). A volume that cannot be
 * reached ends the work, unless it was left out on purpose: what is on it would be missing from the
 * result.
 */
#ifndef LARDER_TOOLS_INVENTORY_H
#define LARDER_TOOLS_INVENTORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/durable.h"
#include "common/base/status.h"
#include "common/format/placement.h"

struct client;
struct inventory;
struct option_list;
struct owner_list;
struct epoch;

/* Bytes of a place as it is reached: an address, "/svXX", and the NUL. */
enum { INVENTORY_PLACE = VOLUME_NAME_MAX + 64 };

/* Texts belong to the inventory. Those of the master are "" where it was not asked, or is an older
 * one. */
struct inventory_volume {
    char name[VOLUME_NAME_MAX + 1];    /* in the store: what records say */
    char address[VOLUME_NAME_MAX + 1]; /* where it is reached */
    bool name_confirmed;               /* whoever knows the name has said it */
    char identity[IDENTITY_SIZE + 1]; /* what it says itself, after inventory_call(); "": nothing */
    bool is_larder;                   /* the same; else a plain WebDAV server */
    const char *kind;                 /* as the master says: "larder", … */
    const char *state;                /* "up", … */
    const char *expected_identity;
    int64_t added_ms; /* when it joined the store; 0 if the master does not say */
    const char *why;  /* it may not be used; for people */
};

/* Takes the volumes as the operator wrote them (names, which are addresses as long as nothing else
 * is known), and those to leave out: volumes of the list, places of theirs, or volumes that are not
 * in it any more. ST_BAD_REQUEST (said) for a bad or doubled name. */
enum status inventory_new(struct inventory **created, const struct option_list *volumes,
                          const struct option_list *without) MUST_CHECK;
/* The same of the volumes that a running master has (GET /admin/volumes); `without` may be NULL.
 * Blocks; says why where it fails: as client_request(), or ST_PEER for an answer that is no list.
 */
enum status inventory_fetch(struct inventory **created, struct client *client,
                            const struct option_list *without) MUST_CHECK;
void inventory_free(struct inventory *inventory);

/* The volume `name` is reached at `address`, as an index says that is to be replaced. One of the
 * list that was written in either way is meant; one that the list does not have ends
 * inventory_call(), unless it was left out. */
enum status inventory_moved(struct inventory *inventory, const char *name,
                            const char *address) MUST_CHECK;

/* An index of this shard is to be made: inventory_call() is about its owners alone. */
void inventory_for_shard(struct inventory *inventory, unsigned shard);

/* Asks every volume for its kind, identity and places, and where nobody has said its name, for
 * that. Where no master told of them, none may use them: then an index is to be made of their
 * files. Says why where it fails, of every volume that is down: ST_BAD_REQUEST where the lists are
 * not right, ST_CONFLICT where a volume belongs to another store, ST_BUSY where a master uses it.
 */
enum status inventory_probe(struct inventory *inventory) MUST_CHECK;
/* Whether those that were called are the ones that the master means by their names. Says so of each
 * that is not: ST_CONFLICT. */
enum status inventory_confirm(const struct inventory *inventory, struct client *client) MUST_CHECK;

/* The names of all volumes, those left out too: placement counts them. */
const char *const *inventory_volumes(const struct inventory *inventory, size_t *count);
/* One of them, by its position there. */
const struct inventory_volume *inventory_volume(const struct inventory *inventory, size_t volume);

/* The places that can be walked, after inventory_call(); their numbers are those of a scan. */
const struct place *inventory_places(const struct inventory *inventory, size_t *count);
/* What follows the volume's name in that of a place: "svXX", or "" for its own directory. */
const char *inventory_disk(const struct inventory *inventory, size_t volume, const char *place);

/* The store whose volumes they are ("": none tells one), and the turns in which its index wrote to
 * them (larder-protocol(7), 'Owners'): one that is made of their files takes its place, so it must
 * know them. After inventory_call(), where no master told of the volumes. */
const char *inventory_store(const struct inventory *inventory, const struct epoch **epochs,
                            size_t *count);

/* The latest list of shards that a volume has, without addresses; empty where none has one. */
const struct owner_list *inventory_shards(const struct inventory *inventory);

/* A place (or volume) as it is reached (cut off where it is longer than any place); the same where
 * nothing else is known. Any thread, after inventory_call(). */
void inventory_reach(const struct inventory *inventory, const char *place,
                     char resolved[INVENTORY_PLACE]);

/* True where a place (or the volume that it is on) was left out, so nobody knows what it has. */
bool inventory_excludes(const struct inventory *inventory, const char *place);
/* True where anything was. */
bool inventory_has_exclusions(const struct inventory *inventory);

/* True for "svXX": at least two upper-case hex digits. */
bool inventory_is_disk_name(const char *name);

#endif
