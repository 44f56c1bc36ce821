/*
 * Compares an inventory with the member lists on the volumes. The master stores a list of the
 * store's volumes on every volume. The version of a list is the time at which it was written, and
 * the newest list counts.
 */
#include "tools/larder/recovery/missing_volumes.h"

#include <ctype.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/format/owner.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/terminal/output.h"

enum {
    TIMEOUT_MS = 5000,
    DEPTH_MAX = 16, /* The maximum depth of directories on a volume. */
    /* The maximum number of times that members_update() reads the lists. It reads them again after
     * adding a volume, because that volume may have a newer list. */
    ROUNDS = 8
};

/* The member lists found on the volumes of an inventory. */
struct lists {
    const struct inventory *inventory;
    struct http_fetcher *fetcher;
    struct json **by_volume; /* Each volume's list, or NULL if the volume has none. */
    size_t count;
    const struct json *newest; /* The newest list, or NULL if there is none. */
};

/* Returns the member list of a larder or WebDAV volume, or NULL if there is none. It prints no
 * error, because inventory_probe() reports unreachable volumes later. */
static struct json *read_list(struct http_fetcher *fetcher, const char *address)
{
    static const char *const paths[] = {"admin/members", ".larder/members"};
    static const char *const headers[] = {HEADER_INTERNAL ": 1", NULL};
    for (size_t i = 0; i < countof(paths); i++) {
        char url[VOLUME_NAME_MAX + 32];
        size_t len;
        (void)snprintf(url, sizeof url, "%s%s/%s", url_scheme(), address, paths[i]);
        const struct http_call_spec spec = {
            .method = "GET", .url = url, .headers = headers, .timeout_ms = TIMEOUT_MS};
        if (http_fetch(fetcher, &spec))
            return NULL;

        const char *body = http_fetch_body(fetcher, &len);
        if (http_fetch_status(fetcher) == 200)
            return json_parse(body, len, NULL);
    }
    return NULL;
}

static int64_t version_of(const struct json *list)
{
    return json_int(json_member(list, "version"), 0);
}

/* Reads the lists of all volumes that are not excluded. If `store` is not NULL, only a list of that
 * store can become `newest`. Call lists_free() even after a failure. */
static enum status lists_read(struct lists *lists, const struct inventory *inventory,
                              const char *store)
{
    size_t count = inventory_count(inventory);
    *lists = (struct lists){.inventory = inventory,
                            .fetcher = response_fetcher_new(),
                            .by_volume = (struct json **)xcalloc(count + 1, sizeof(struct json *))};
    if (!lists->fetcher)
        return ST_IO;

    for (; lists->count < count; lists->count++) {
        const struct inventory_volume *volume = inventory_volume(inventory, lists->count);
        if (inventory_excludes(inventory, volume->name))
            continue;
        struct json *list = read_list(lists->fetcher, volume->address);
        lists->by_volume[lists->count] = list;
        if (version_of(list) > version_of(lists->newest) &&
            (!store || strcmp(string_member(list, "store"), store) == 0))
            lists->newest = list;
    }
    return ST_OK;
}

static void lists_free(struct lists *lists)
{
    for (size_t i = 0; i < lists->count; i++)
        json_free(lists->by_volume[i]);
    free((void *)lists->by_volume);
    http_fetcher_free(lists->fetcher);
}

/* Returns the inventory's entry for a member, or NULL. A volume that has a new address is
 * recognized by the name that its own list gives as "self". Names take priority over addresses. */
static const struct inventory_volume *find_member(const struct lists *lists,
                                                  const struct json *member)
{
    const char *name = string_member(member, "name");
    const struct inventory_volume *found = NULL;
    for (size_t i = 0; i < lists->count; i++) {
        const struct inventory_volume *volume = inventory_volume(lists->inventory, i);
        if (strcmp(volume->name, name) == 0 ||
            strcmp(string_member(lists->by_volume[i], "self"), name) == 0)
            return volume;
        if (strcmp(volume->address, string_member(member, "address")) == 0)
            found = volume;
    }
    return found;
}

static bool is_given_up(const struct lists *lists, const char *name)
{
    const struct json *names = json_member(lists->newest, "given_up");
    for (size_t i = 0; i < json_count(names); i++) {
        const char *text = json_text(json_item(names, i));
        if (text && strcmp(text, name) == 0)
            return true;
    }
    return false;
}

/* Returns true if the server was a member that the store has given up since. A volume that was
 * emptied has no list, and one that joined again has the newest. */
static bool is_former_member(const struct lists *lists, size_t volume)
{
    return is_given_up(lists, string_member(lists->by_volume[volume], "self"));
}

/* Returns true if the inventory has a volume of this name that --without does not exclude. */
static bool is_scanned(const struct lists *lists, const char *name)
{
    for (size_t i = 0; i < lists->count; i++)
        if (strcmp(inventory_volume(lists->inventory, i)->name, name) == 0)
            return !inventory_excludes(lists->inventory, name);
    return false;
}

/* Returns true if `directory` and all its subdirectories could be listed and contain no files.
 * `known` is the directory's listing if it arrived with that of its parent, and NULL otherwise. */
static bool has_no_files(struct http_fetcher *fetcher, const char *address, const char *directory,
                         const struct listing *known, unsigned depth)
{
    char why[VOLUME_WHY];
    struct listing *fetched = NULL;
    if (depth > DEPTH_MAX)
        return false;
    if (!known && volume_list(fetcher, address, directory, LIST_BELOW, &fetched, why))
        return false;

    const struct listing *listing = known ? known : fetched;
    bool empty = true;
    for (size_t i = 0; i < listing_count(listing) && empty; i++) {
        struct listing_item item;
        SCOPED_BUF path = {};
        /* Skip lost+found and hidden entries. A dot and a digit begin a replica's name, because the
         * name of a long key's file can be split just before ".GENERATION". */
        if (!listing_item(listing, i, &item) ||
            (item.name[0] == '.' && !isdigit((unsigned char)item.name[1])) ||
            strcmp(item.name, "lost+found") == 0)
            continue;

        buf_addf(&path, "%s%s/", directory, item.name);
        if (item.directory)
            empty = has_no_files(fetcher, address, buf_text(&path), item.below, depth + 1);
        else
            empty = false;
    }

    listing_free(fetched);
    return empty;
}

/* Fails if a volume that the store has given up is among those to be scanned, and still has
 * files. */
static enum status refuse_former_members(const struct lists *lists)
{
    for (size_t i = 0; i < lists->count; i++) {
        const char *address = inventory_volume(lists->inventory, i)->address;
        if (!is_former_member(lists, i) || has_no_files(lists->fetcher, address, "", NULL, 0))
            continue;
        output_error("the store has given up the volume at %s, so its files could bring back "
                     "deleted or replaced objects. Add '--without %s'; see larder-recovery(7), 'A "
                     "disk returns too late'",
                     address, address);
        return ST_CONFLICT;
    }
    return ST_OK;
}

/* Appends the names of the volumes that were given up and are not scanned, each with its NUL. The
 * user need not list such a volume, but may still name it in --without. */
static void collect_given_up(const struct lists *lists, struct inventory *inventory,
                             struct buf *given_up)
{
    const struct json *names = json_member(lists->newest, "given_up");
    for (size_t i = 0; i < json_count(names); i++) {
        char name[VOLUME_NAME_MAX + 1];
        const char *text = json_text(json_item(names, i));
        if (!text || placement_volume_name(text, strlen(text), name) || is_scanned(lists, name))
            continue;

        buf_add(given_up, name, strlen(name) + 1);
        if (inventory_excludes(inventory, name))
            inventory_add_known(inventory, name, name);
    }
}

/* Returns the name of the member's `i`th disk that was given up, and writes its location. Returns
 * NULL after the last one. */
static const char *given_up_disk(const struct json *member, size_t i,
                                 char location[INVENTORY_LOCATION])
{
    const char *disk = json_text(json_item(json_member(member, "given_up"), i));
    if (disk)
        (void)snprintf(location, INVENTORY_LOCATION, "%s/%s", string_member(member, "name"), disk);
    return disk;
}

enum status members_require(struct inventory *inventory, struct buf *given_up)
{
    struct lists lists;
    enum status st = lists_read(&lists, inventory, NULL);
    if (!st)
        st = refuse_former_members(&lists);
    if (!st)
        collect_given_up(&lists, inventory, given_up);

    /* A member that the inventory lacks is required, unless it is known to have no files. */
    const struct json *members = json_member(lists.newest, "volumes");
    for (size_t i = 0; i < json_count(members) && !st; i++) {
        const struct json *member = json_item(members, i);
        const char *name = string_member(member, "name");
        const char *address = string_member(member, "address");
        const struct inventory_volume *volume = find_member(&lists, member);
        if (volume)
            inventory_set_zoning(inventory, volume->name, volume->address, member);
        else if (!has_no_files(lists.fetcher, address, "", NULL, 0))
            inventory_add_known(inventory, name, address);

        char location[INVENTORY_LOCATION];
        for (size_t j = 0; given_up_disk(member, j, location); j++)
            inventory_add_given_up(inventory, location);
    }

    lists_free(&lists);
    return st;
}

enum status members_find_unverified(struct inventory *inventory)
{
    struct lists lists;
    enum status st = lists_read(&lists, inventory, NULL);
    const struct json *members = json_member(lists.newest, "volumes");
    for (size_t i = 0; i < json_count(members) && !st; i++) {
        const struct json *member = json_item(members, i);
        const struct inventory_volume *volume = find_member(&lists, member);
        if (!volume || !json_bool(json_member(member, "unverified"), false))
            continue;

        int64_t since_ms = json_int(json_member(member, "trusted_since"), 0);
        inventory_set_unverified(inventory, volume->name,
                                 since_ms > 0 ? (uint64_t)since_ms : UINT64_MAX);
    }
    lists_free(&lists);
    return st;
}

enum status members_find_given_up(struct inventory *inventory)
{
    struct lists lists;
    enum status st = lists_read(&lists, inventory, NULL);
    const struct json *names = json_member(lists.newest, "given_up");
    for (size_t i = 0; i < json_count(names) && !st; i++) {
        const char *name = json_text(json_item(names, i));
        if (name && !inventory_find(inventory, name))
            inventory_add_given_up(inventory, name);
    }
    lists_free(&lists);
    return st;
}

static enum status add_volume(struct client *client, const char *address)
{
    output_error("the store also has the volume %s, which this index lacks; adding it", address);
    enum status st = client_post(client, ROUTE_ADD_VOLUME, address);
    return response_expect(client, st, 200, "add the volume");
}

static bool is_listed(const struct json *members, const struct inventory_volume *volume)
{
    for (size_t i = 0; i < json_count(members); i++) {
        const struct json *member = json_item(members, i);
        if (strcmp(string_member(member, "name"), volume->name) == 0 ||
            strcmp(string_member(member, "address"), volume->address) == 0)
            return true;
    }
    return false;
}

/* Makes the master forget a volume that left the store after the index was saved. The volume must
 * not be scanned, because its files are stale and could bring deleted keys back. */
static enum status remove_volume(struct client *client, const char *name)
{
    output_error("the volume %s was removed after this index was saved; removing it again", name);
    enum status st = client_post(client, ROUTE_REMOVE_VOLUME "?lost", name);
    return response_expect(client, st, 200, "remove the volume");
}

/* Removes the volumes that the master has but the newest list does not. A volume stays, with a
 * warning, if it may have joined after the list was written. It also stays if --without names it.
 * If it were removed, inventory_probe() would reject that option for naming an unknown volume. */
static enum status remove_unlisted(struct client *client, const struct lists *lists)
{
    const struct json *members = json_member(lists->newest, "volumes");
    enum status st = ST_OK;
    for (size_t i = 0; members && i < lists->count && !st; i++) {
        const struct inventory_volume *volume = inventory_volume(lists->inventory, i);
        /* A former member is removed even if it is listed. The list can have it again if --volumes
         * names its new address. */
        if (is_listed(members, volume) && !is_former_member(lists, i))
            continue;

        int64_t added_ms = (int64_t)volume->listed->added_ms;
        bool was_added_earlier = added_ms && added_ms < version_of(lists->newest);
        if ((was_added_earlier || is_former_member(lists, i)) &&
            !inventory_excludes(lists->inventory, volume->name))
            st = remove_volume(client, volume->name);
        else
            output_error(
                "this index has the volume %s, but the newest list on the volumes does not. It "
                "stays in the store; if you had removed it, remove it again after the repair",
                volume->name);
    }
    return st;
}

/* Tells the master of the volumes that were given up, in case they joined after the backup. */
static enum status remember_given_up(struct client *client, const struct lists *lists)
{
    const struct json *names = json_member(lists->newest, "given_up");
    enum status st = ST_OK;
    for (size_t i = 0; i < json_count(names) && !st; i++) {
        st = client_post(client, ROUTE_REMOVE_VOLUME "?remember", json_text(json_item(names, i)));
        st = response_expect(client, st, 200, "record a volume that was given up");
    }
    return st;
}

/* Fails if a disk that was given up is mounted, because a restored index would accept it. */
static enum status refuse_old_disks(const struct lists *lists, const struct json *member)
{
    char location[INVENTORY_LOCATION], why[VOLUME_WHY];
    const struct inventory_volume *volume = find_member(lists, member);
    SCOPED_VOLUME_HEALTH health = {};
    if (!volume || !json_member(member, "given_up"))
        return ST_OK;
    if (volume_get_health(lists->fetcher, volume->address, 0, &health, why))
        return ST_OK;

    const char *name;
    for (size_t i = 0; (name = given_up_disk(member, i, location)); i++) {
        const struct disk_health *disk = volume_health_disk(&health, name);
        struct owner owner;
        if (disk && disk->state != SUBVOLUME_MISSING && owner_parse(&owner, disk->owner)) {
            output_error(
                "the store has given up the disk %s, so its files could bring back deleted "
                "or replaced objects. Unmount it, and add '--without %s'",
                location, location);
            return ST_CONFLICT;
        }
    }
    return ST_OK;
}

/* Gives a volume the zone and weight that it has in the newest list, if they have changed since the
 * index was saved. The master responds with 409 if the volume's own options take precedence. */
static enum status restore_zoning(struct client *client, const struct lists *lists,
                                  const struct json *member)
{
    const struct inventory_volume *volume = find_member(lists, member);
    SCOPED_BUF path = {};
    char weight[WEIGHT_TEXT];
    struct zoning listed;
    zoning_read(&listed, member);
    if (!volume || zoning_equal(&listed, &volume->zoning))
        return ST_OK;

    buf_adds(&path, ROUTE_ADD_VOLUME);
    url_put_text(&path, "zone", listed.zone);
    url_put_text(&path, "weight", zoning_weight_text(&listed, weight));
    enum status st = client_post(client, buf_text(&path), volume->address);
    if (!st && client_status(client) == 409)
        return ST_OK;
    return response_expect(client, st, 200, "restore the zone and weight of a volume");
}

/* Adds the members that the master lacks, and counts them in `*added`. If there are none, restores
 * their zones and weights, and removes the volumes that are no longer members. */
static enum status update_once(struct client *client, const struct option_list *without,
                               const char *store, size_t *added)
{
    struct inventory *inventory;
    struct lists lists;
    enum status st = inventory_fetch(&inventory, client, without);
    if (st)
        return st;

    st = lists_read(&lists, inventory, store);
    const struct json *members = json_member(lists.newest, "volumes");
    for (size_t i = 0; i < json_count(members) && !st; i++)
        if (!find_member(&lists, json_item(members, i))) {
            st = add_volume(client, string_member(json_item(members, i), "address"));
            ++*added;
        }

    /*
     * A volume that was just added may have a newer list, so the rest waits for a round that adds
     * none.
     */
    for (size_t i = 0; i < json_count(members) && !st && !*added; i++) {
        st = restore_zoning(client, &lists, json_item(members, i));
        if (!st)
            st = refuse_old_disks(&lists, json_item(members, i));
    }
    if (!st && !*added)
        st = remove_unlisted(client, &lists);
    if (!st && !*added)
        st = remember_given_up(client, &lists);

    lists_free(&lists);
    inventory_free(inventory);
    return st;
}

enum status members_update(struct client *client, const struct option_list *without)
{
    enum status st;
    SCOPED_JSON *report = client_get_json(client, ROUTE_SHARDS, &st);
    if (!report)
        return client_explain(client, st, "get the ID of the store", NULL);

    const char *store = string_member(report, "store");

    /* `added` starts at 1 to begin the first round. Without a store ID, no round runs. */
    size_t added = *store != '\0';
    for (int i = 0; i < ROUNDS && added && !st; i++) {
        added = 0;
        st = update_once(client, without, store, &added);
    }

    if (st || !added)
        return st;
    output_error("the master does not list the volumes that were added; see 'larder status'");
    return ST_CONFLICT;
}

/* Tells the master which of the member's disks were given up. */
static enum status send_disks(struct client *client, const struct json *member)
{
    char location[INVENTORY_LOCATION];
    const char *disk;
    SCOPED_BUF body = {};
    json_begin(&body);
    json_put_text(&body, "volume", string_member(member, "name"));
    json_open_array(&body, "given_up");
    for (size_t i = 0; (disk = given_up_disk(member, i, location)); i++)
        json_put_text(&body, NULL, disk);
    json_close_array(&body);
    json_close_object(&body);

    enum status st = client_post(client, ROUTE_RECONCILE, buf_text(&body));
    return response_expect(client, st, 204, "record which disks were given up");
}

enum status members_update_disks(struct client *client, const struct inventory *inventory)
{
    struct lists lists;
    enum status st = lists_read(&lists, inventory, NULL);
    const struct json *members = json_member(lists.newest, "volumes");
    for (size_t i = 0; i < json_count(members) && !st; i++)
        st = send_disks(client, json_item(members, i));
    for (size_t i = 0; i < json_count(members) && !st; i++)
        st = refuse_old_disks(&lists, json_item(members, i));

    lists_free(&lists);
    return st;
}
