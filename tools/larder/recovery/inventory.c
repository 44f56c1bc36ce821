/*
 * Builds the list of volumes and disks that a command scans, and checks that the list is complete.
 *
 * Each volume has three identifiers:
 *
 * - Its name is what records and placement use.
 * - Its address is where it can be reached. The name and the address are the same unless the volume
 *   has moved.
 * - Its identity is a random ID that the volume server reports.
 *
 * On the command line, the user may give a volume's name or its address. If the old index or the
 * master lists the volume, the name comes from that list, and is called confirmed. Otherwise,
 * inventory_probe() uses the name that the volume server reports.
 *
 * If a scan silently skipped a volume, a rebuild would appear to succeed but lose that volume's
 * objects. Anything unexpected is therefore an error, such as a volume that is down, a disk that is
 * not mounted, or a misspelled or duplicate name. The message shows how to exclude the volume
 * deliberately.
 */
#include "tools/larder/recovery/inventory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/options/options.h"
#include "common/base/table.h"
#include "common/format/network/address.h"
#include "common/format/network/url.h"
#include "common/format/owner.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/old_release.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

struct name {
    char text[VOLUME_NAME_MAX + 1];
};

struct inventory {
    struct inventory_volume *volumes;
    const char **names; /* Pointers to the names in `volumes`, in the form that placement needs. */
    size_t count;
    struct name *excluded; /* The names or addresses in --without. */
    size_t excluded_count;
    struct name *unlisted; /* The store's volumes that are missing from `volumes`. */
    size_t unlisted_count, unlisted_capacity;
    struct name *given_up; /* The volumes and disks that the store has given up. */
    size_t given_up_count, given_up_capacity;
    struct location *locations;
    size_t location_count, location_capacity;
    char store[IDENTITY_SIZE + 1]; /* The store's ID, or "" if no volume has reported one. */
    struct epoch *epochs; /* The epochs in which the store's indexes wrote to the volumes. */
    size_t epoch_count, epoch_capacity;
    unsigned shard;           /* The only shard whose ownership is checked, or 0 for all shards. */
    struct owner_list shards; /* The newest shard list that any volume has. */
    /* The master's list of volumes. It is zeroed if the inventory did not come from a master. */
    struct volume_list reported;
};

/* --- Names --- */

/* Returns whether `location` is `volume` itself or one of its disks, "VOLUME/svXX". */
static bool is_on(const char *location, const char *volume)
{
    size_t len = strlen(volume);
    if (strncmp(location, volume, len) != 0)
        return false;
    return location[len] == 0 ||
           (location[len] == '/' && inventory_is_disk_name(location + len + 1));
}

/* Returns whether `location` is on one of the inventory's volumes. Both names and addresses match,
 * because the user may have typed either. */
static bool is_listed(const struct inventory *inventory, const char *location)
{
    for (size_t i = 0; i < inventory->count; i++)
        if (is_on(location, inventory->volumes[i].name) ||
            is_on(location, inventory->volumes[i].address))
            return true;
    return false;
}

/* Returns whether `location` equals a name in `list` or is a disk of one. */
static bool is_among(const struct name *list, size_t count, const char *location)
{
    for (size_t i = 0; i < count; i++)
        if (is_on(location, list[i].text))
            return true;
    return false;
}

const struct inventory_volume *inventory_find(const struct inventory *inventory,
                                              const char *location)
{
    for (size_t i = 0; i < inventory->count; i++)
        if (is_on(location, inventory->names[i]))
            return &inventory->volumes[i];
    return NULL;
}

bool inventory_excludes(const struct inventory *inventory, const char *location)
{
    char resolved[INVENTORY_LOCATION];
    if (!inventory->excluded_count)
        return false;
    inventory_address(inventory, location, resolved);
    return is_among(inventory->excluded, inventory->excluded_count, location) ||
           is_among(inventory->excluded, inventory->excluded_count, resolved);
}

/* One volume's name may be a prefix of another's, as with "host:1" and "host:1/path". The longest
 * match wins. */
void inventory_address(const struct inventory *inventory, const char *location,
                       char resolved[INVENTORY_LOCATION])
{
    const char *address = "";
    size_t best = 0;
    for (size_t i = 0; i < inventory->count; i++) {
        size_t len = strlen(inventory->names[i]);
        if (len > best && strncmp(location, inventory->names[i], len) == 0 &&
            (location[len] == 0 || location[len] == '/')) {
            address = inventory->volumes[i].address;
            best = len;
        }
    }
    (void)snprintf(resolved, INVENTORY_LOCATION, "%s%s", address, location + best);
}

bool inventory_is_disk_name(const char *name)
{
    return strncmp(name, "sv", 2) == 0 && strlen(name) >= 4 && strlen(name) <= 10 &&
           strspn(name + 2, "0123456789ABCDEF") == strlen(name + 2);
}

/* --- Creating an inventory --- */

/* Adds a volume. A duplicate is rejected, because each of its files would count as two replicas. */
static enum status add_volume(struct inventory *inventory, const char *text)
{
    static const struct listed_volume unlisted = {
        .name = "",
        .address = "",
        .now = {.state = VOLUME_UNRECOGNIZED, .state_text = ""},
        .kind_text = "",
        .id = "",
        .host = "",
        .dir = "",
        .why = ""};

    struct inventory_volume *volume = &inventory->volumes[inventory->count];
    if (!arguments_volume(text, volume->name))
        return ST_BAD_REQUEST;
    for (size_t i = 0; i < inventory->count; i++)
        if (strcmp(inventory->names[i], volume->name) == 0) {
            output_error("the volume %s is listed twice", volume->name);
            return ST_BAD_REQUEST;
        }

    volume->listed = &unlisted;
    memcpy(volume->address, volume->name, sizeof volume->address);
    inventory->names[inventory->count++] = volume->name;
    return ST_OK;
}

/* Adds an item of --without. check_exclusions() checks later that it exists, because it may name a
 * volume that only the old index has. */
static enum status add_exclusion(struct inventory *inventory, const char *text)
{
    struct name *name = &inventory->excluded[inventory->excluded_count++];
    const char *why = address_volume_name(text, strlen(text), name->text);
    if (why)
        output_error("--without %s: %s. Use host:port, host:port/path or host:port/svXX", text,
                     why);
    return why ? ST_BAD_REQUEST : ST_OK;
}

enum status inventory_new(struct inventory **created, const struct option_list *volumes,
                          const struct option_list *without)
{
    struct inventory *inventory = xcalloc(1, sizeof *inventory);
    *created = inventory;

    inventory->volumes = xcalloc(volumes->count + 1, sizeof *inventory->volumes);
    inventory->names = xcalloc(volumes->count + 1, sizeof *inventory->names);
    inventory->excluded = xcalloc(without->count + 1, sizeof *inventory->excluded);

    enum status st = ST_OK;
    for (size_t i = 0; i < volumes->count && !st; i++)
        st = add_volume(inventory, volumes->items[i]);
    for (size_t i = 0; i < without->count && !st; i++)
        st = add_exclusion(inventory, without->items[i]);

    if (st) {
        inventory_free(inventory);
        *created = NULL;
    }
    return st;
}

void inventory_free(struct inventory *inventory)
{
    if (!inventory)
        return;
    free(inventory->unlisted);
    free(inventory->given_up);
    free(inventory->excluded);
    free(inventory->volumes);
    free((void *)inventory->names);
    free(inventory->locations);
    free(inventory->epochs);
    volume_list_free(&inventory->reported);
    free(inventory);
}

void inventory_for_shard(struct inventory *inventory, unsigned shard)
{
    inventory->shard = shard;
}

/* Returns the volume with this name, or otherwise one with this address whose name is not
 * confirmed. Returns NULL if there is none. Names take priority, because one volume's address may
 * be another volume's name. */
static struct inventory_volume *find_volume(const struct inventory *inventory, const char *name,
                                            const char *address)
{
    for (size_t i = 0; i < inventory->count; i++)
        if (strcmp(inventory->names[i], name) == 0)
            return &inventory->volumes[i];
    for (size_t i = 0; i < inventory->count; i++)
        if (!inventory->volumes[i].name_confirmed &&
            strcmp(inventory->volumes[i].address, address) == 0)
            return &inventory->volumes[i];
    return NULL;
}

void inventory_add_known(struct inventory *inventory, const char *name, const char *address)
{
    struct inventory_volume *volume = find_volume(inventory, name, address);
    if (strlen(name) > VOLUME_NAME_MAX || strlen(address) > VOLUME_NAME_MAX)
        return;

    if (volume) {
        memcpy(volume->name, name, strlen(name) + 1);
        memcpy(volume->address, address, strlen(address) + 1);
        volume->name_confirmed = true;
        return;
    }

    if (is_among(inventory->unlisted, inventory->unlisted_count, name))
        return;
    inventory->unlisted = grow_list(inventory->unlisted, inventory->unlisted_count,
                                    &inventory->unlisted_capacity, sizeof *inventory->unlisted);
    memcpy(inventory->unlisted[inventory->unlisted_count++].text, name, strlen(name) + 1);
}

void inventory_add_given_up(struct inventory *inventory, const char *location)
{
    inventory->given_up = grow_list(inventory->given_up, inventory->given_up_count,
                                    &inventory->given_up_capacity, sizeof *inventory->given_up);
    struct name *name = &inventory->given_up[inventory->given_up_count++];
    (void)snprintf(name->text, sizeof name->text, "%s", location);
}

bool inventory_is_given_up(const struct inventory *inventory, const char *location)
{
    return is_among(inventory->given_up, inventory->given_up_count, location);
}

void inventory_describe_given_up(const struct inventory *inventory, const char *volume,
                                 struct buf *out)
{
    size_t count = 0, len = strlen(volume);
    for (size_t i = 0; i < inventory->given_up_count; i++) {
        const char *location = inventory->given_up[i].text;
        if (!is_on(location, volume) || !location[len])
            continue;
        if (!count)
            json_open_array(out, "given_up");
        json_put_text(out, NULL, location + len + 1);
        count++;
    }
    if (count)
        json_close_array(out);
}

void inventory_set_zoning(struct inventory *inventory, const char *name, const char *address,
                          const struct json *object)
{
    struct inventory_volume *volume = find_volume(inventory, name, address);
    if (volume)
        zoning_read(&volume->zoning, object);
}

void inventory_set_unverified(struct inventory *inventory, const char *name, uint64_t until_ms)
{
    struct inventory_volume *volume = find_volume(inventory, name, "");
    if (volume)
        volume->unverified_ms = until_ms;
}

/* --- The master's list of volumes --- */

/* Copies the details that probing may change from the volume's entry in the master's list. */
static void copy_master_entry(struct inventory_volume *volume, const struct listed_volume *listed)
{
    if (strlen(listed->address) <= VOLUME_NAME_MAX) {
        memcpy(volume->address, listed->address, strlen(listed->address) + 1);
        volume->name_confirmed = true;
    }
    volume->listed = listed;
    volume->zoning = listed->zoning;
    volume->unswept = listed->unswept;
}

/* An entry without a name makes the whole list invalid, because skipping the entry would omit a
 * volume. */
enum status inventory_fetch_list(struct volume_list *list, struct client *client)
{
    enum status st = client_request(client, "GET", ROUTE_VOLUMES);
    st = response_expect(client, st, 200, "list the volumes");
    if (st)
        return st;

    bool valid = volume_list_read(list, client_json(client));
    for (size_t i = 0; valid && i < list->count; i++)
        valid = *list->items[i].name;
    if (valid)
        return ST_OK;

    output_error("could not parse the master's list of volumes");
    volume_list_free(list);
    return ST_PEER;
}

enum status inventory_fetch(struct inventory **created, struct client *client,
                            const struct option_list *without)
{
    static const struct option_list none;
    struct volume_list reported = {};
    *created = NULL;
    enum status st = inventory_fetch_list(&reported, client);
    if (st)
        return st;

    struct option_list names = {xcalloc(reported.count + 1, sizeof *names.items), 0};
    for (; names.count < reported.count; names.count++)
        names.items[names.count] = (char *)reported.items[names.count].name;
    st = inventory_new(created, &names, without ? without : &none);

    for (size_t i = 0; *created && i < names.count; i++)
        copy_master_entry(&(*created)->volumes[i], &reported.items[i]);
    if (*created)
        (*created)->reported = reported;
    else
        volume_list_free(&reported);
    free((void *)names.items);
    return st;
}

/* --- Checks before the volumes are probed --- */

/* Checks that every item of --without is a known volume or one of its disks. This check comes
 * before the volumes are probed. Otherwise, a user who misspelled the name of an offline volume
 * would be told that the volume is offline, and not that the name is wrong. */
static enum status check_exclusions(const struct inventory *inventory)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < inventory->excluded_count; i++) {
        const char *name = inventory->excluded[i].text;
        bool known = is_listed(inventory, name);
        for (size_t j = 0; j < inventory->unlisted_count && !known; j++)
            known = is_on(name, inventory->unlisted[j].text);
        if (known)
            continue;
        output_error("--without %s: there is no such volume or disk", name);
        st = ST_BAD_REQUEST;
    }
    return st;
}

/*
 * Fails if the master reports a volume as foreign, which means that the server at its address is
 * not the expected volume. Without this check, every object on that volume would be listed as a
 * problem.
 *
 * Only the first foreign volume is reported. The check skips a volume that is excluded, or for
 * which the master gives no reason in `why`.
 */
static enum status check_owners(const struct inventory *inventory)
{
    for (size_t i = 0; i < inventory->count; i++) {
        const struct inventory_volume *volume = &inventory->volumes[i];
        if (volume->listed->now.state != VOLUME_FOREIGN || !*volume->listed->why ||
            inventory_excludes(inventory, volume->name))
            continue;
        output_error(
            "%s cannot be compared with this index: %s. If it is lost for good, add '--without %s'",
            volume->name, volume->listed->why, volume->name);
        return ST_CONFLICT;
    }
    return ST_OK;
}

/* --- A volume's health response --- */

/* The state of the probe of one volume. */
struct probe {
    struct inventory *inventory;
    struct inventory_volume *volume;
    struct http_fetcher *fetcher;
    /* The running master that uses the volume. `busy.store` is "" if there is none. */
    struct owner busy;
    enum status st; /* The error that a callback has found, or ST_OK. */
};

/* Fails the probe if a disk is missing or was given up, and is not excluded. An unmounted disk
 * looks like an empty directory, so a scan would not notice it. */
static void check_disk(struct probe *probe, const struct disk_health *disk)
{
    const char *name = disk->name;
    const struct listed_disk *listed = volume_list_disk(probe->volume->listed, name);
    char location[INVENTORY_LOCATION];
    (void)snprintf(location, sizeof location, "%s%s%.40s", probe->volume->name, *name ? "/" : "",
                   name);

    /*
     * A mounted disk is looked up by the location in its owner line. A new disk that has replaced a
     * given-up one has no owner yet, and so is not mistaken for it.
     */
    struct owner owner;
    bool is_missing = disk->state == SUBVOLUME_MISSING;
    bool is_given_up = listed && listed->given_up;
    if (is_missing)
        is_given_up |= inventory_is_given_up(probe->inventory, location);
    else if (owner_parse(&owner, disk->owner))
        is_given_up |= inventory_is_given_up(probe->inventory, owner.location);
    if ((!is_missing && !is_given_up) || inventory_excludes(probe->inventory, location))
        return;

    if (is_given_up)
        output_error(
            "the store has given up the disk %s, so its files are outdated. Add '--without %s'",
            location, location);
    else
        output_error("the disk %s is missing (not mounted?). Mount it, or add '--without %s' if it "
                     "is lost for good",
                     location, location);
    probe->st = ST_UNAVAILABLE;
}

/* Copies the identity from a health response, and checks the disks. If the volume's name is not
 * confirmed, it also adopts the name in the response, which the volume server once received from
 * the master. */
static enum status apply_health(struct probe *probe, const struct volume_health *health)
{
    struct inventory_volume *volume = probe->volume;
    char name[VOLUME_NAME_MAX + 1];
    const char *reported = health->name;
    if (!volume->name_confirmed && !placement_volume_name(reported, strlen(reported), name) &&
        strcmp(name, volume->name) != 0) {
        output_error("the volume at %s is named %s in the store", volume->address, name);
        memcpy(volume->name, name, sizeof name);
    }

    (void)zoning_merge(&volume->zoning, &health->zoning);
    const char *id = health->id;
    if (strlen(id) == IDENTITY_SIZE && strspn(id, "0123456789abcdef") == IDENTITY_SIZE)
        memcpy(volume->identity, id, sizeof volume->identity);

    for (size_t i = 0; i < health->disk_count; i++)
        check_disk(probe, &health->disks[i]);
    return probe->st;
}

/* Adds a location to scan, unless it is excluded. `subvolume` is "" for the volume's top
 * directory. */
static void add_location(struct inventory *inventory, size_t volume, const char *subvolume)
{
    struct location location = {.volume = volume};
    (void)snprintf(location.name, sizeof location.name, "%s%s%s", inventory->names[volume],
                   *subvolume ? "/" : "", subvolume);
    if (inventory_excludes(inventory, location.name))
        return;

    inventory->locations = grow_list(inventory->locations, inventory->location_count,
                                     &inventory->location_capacity, sizeof location);
    inventory->locations[inventory->location_count++] = location;
}

/* --- Ownership --- */

enum {
    TRIES = 10, /* A killed master still appears active for a second, so the check is repeated. */
    WAIT_MS = 300,
    WEBDAV_TIMEOUT_MS = 10000, /* The timeout for a request to a WebDAV volume. */
    WEBDAV_WAIT_MS = 2500      /* Long enough for a running master to rewrite its owner file. */
};

/* Adds an epoch. Each disk reports an epoch together with a sequence number of the index. If disks
 * report different sequence numbers for the same epoch, the highest is kept. */
static void add_epoch(struct inventory *inventory, const struct epoch *epoch)
{
    for (size_t i = 0; i < inventory->epoch_count; i++)
        if (strcmp(inventory->epochs[i].id, epoch->id) == 0) {
            if (epoch->number > inventory->epochs[i].number)
                inventory->epochs[i].number = epoch->number;
            return;
        }

    inventory->epochs = grow_list(inventory->epochs, inventory->epoch_count,
                                  &inventory->epoch_capacity, sizeof *epoch);
    inventory->epochs[inventory->epoch_count++] = *epoch;
}

/* Processes one owner line (common/format/owner.h), and ignores it if it is invalid. `active` is
 * set if the master in that line is running. All owner lines must name the same store, or the probe
 * fails. */
static void add_owner(struct probe *probe, const char *text, bool active)
{
    struct owner owner;
    char *store = probe->inventory->store;
    if (probe->st || !owner_parse(&owner, text))
        return;

    if (active)
        probe->busy = owner;
    if (!store[0])
        memcpy(store, owner.store, sizeof owner.store);

    if (strcmp(store, owner.store) == 0) {
        add_epoch(probe->inventory, &owner.epoch);
        return;
    }
    output_error("%s belongs to store %s, but other volumes belong to store %s; list the volumes "
                 "of only one store",
                 probe->volume->name, owner.store, store);
    probe->st = ST_CONFLICT;
}

/* Appends the content of /.larder/FILE on a WebDAV volume to `text`. Appends nothing if the
 * response is not 200. */
static enum status read_webdav_file(const struct probe *probe, const char *file, struct buf *text)
{
    const struct inventory_volume *volume = probe->volume;
    struct http_fetcher *fetcher = probe->fetcher;
    SCOPED_BUF url = {};
    url_begin(&url, volume->address, "/.larder/");
    buf_adds(&url, file);

    const struct http_call_spec spec = {
        .method = "GET", .url = buf_text(&url), .timeout_ms = WEBDAV_TIMEOUT_MS};
    enum status st = http_fetch(fetcher, &spec);
    if (st) {
        output_error("%s: could not read /.larder/%s: %s", volume->name, file,
                     http_fetch_why(fetcher));
        return st;
    }

    if (http_fetch_status(fetcher) == 200) {
        size_t len;
        const char *body = http_fetch_body(fetcher, &len);
        buf_add(text, body, len);
    }
    return ST_OK;
}

/* Reads the volume's shard list into `list`, and keeps it in the inventory if it is the newest so
 * far. The addresses are dropped, because they point into temporary text. */
static enum status read_shards(const struct probe *probe, const struct volume_health *health,
                               struct owner_list *list)
{
    SCOPED_BUF text = {};
    enum status st = ST_OK;
    if (!health)
        st = read_webdav_file(probe, OWNER_LIST_FILE, &text);
    (void)owner_parse_list(list, health ? health->shard_list : buf_text(&text));

    for (size_t i = 0; i < list->count; i++)
        list->shards[i] = (struct owner_shard){.name = list->shards[i].name};
    if (list->count && list->number >= probe->inventory->shards.number)
        probe->inventory->shards = *list;
    return st;
}

/*
 * Reads the owner files of a WebDAV volume, and appends their lines to `lines`. If the inventory is
 * for one shard, it reads only that shard's file. Otherwise, it reads the files of shard 1 and of
 * every shard in `list`. Returns true if any owner has not released the volume.
 *
 * `before` is NULL or holds the lines of an earlier call. An owner whose line has changed since
 * then is active.
 */
static bool read_owners(struct probe *probe, const struct owner_list *list, const char *before,
                        struct buf *lines)
{
    unsigned only = probe->inventory->shard;
    bool held = false;
    for (size_t i = 0; i <= (only ? 0 : list->count) && !probe->st; i++) {
        char file[OWNER_FILE_SIZE];
        struct owner owner;
        size_t start = lines->len;
        unsigned shard = only;
        if (!only)
            shard = i == 0 ? 1 : list->shards[i - 1].name;
        owner_file(shard, file);

        probe->st = read_webdav_file(probe, file, lines);
        buf_addc(lines, '\n');
        const char *line = buf_text(lines) + start;
        held |= owner_parse(&owner, line) && !owner_has_released(&owner);
        add_owner(probe, line, before && !strstr(before, line));
    }
    return held;
}

/* Checks whether a running master uses a WebDAV volume. A running master changes its owner file
 * every second, so the files are read twice with a pause in between. */
static void check_webdav_owners(struct probe *probe, const struct owner_list *list)
{
    SCOPED_BUF lines = {}, later = {};
    if (read_owners(probe, list, NULL, &lines)) {
        interrupt_sleep(WEBDAV_WAIT_MS);
        (void)read_owners(probe, list, buf_text(&lines), &later);
    }
}

/* Fetches the volume's health report, and sets `is_larder` unless it is a WebDAV volume, which has
 * none. For a rebuild, it also records the volume's owners, and returns ST_BUSY if a master is
 * still using the volume after a few attempts. On failure, `why` holds the reason, or is empty if
 * an error has been printed. */
static enum status fetch_health(struct probe *probe, struct volume_health *health, char *why)
{
    const struct inventory *inventory = probe->inventory;
    struct inventory_volume *volume = probe->volume;
    for (int i = 0; i < TRIES && !interrupt_seen(); i++) {
        struct owner_list list;
        if (i)
            interrupt_sleep(WAIT_MS);
        enum status st =
            volume_get_health(probe->fetcher, volume->address, inventory->shard, health, why);
        if (st && st != ST_NOT_FOUND)
            return st;
        why[0] = '\0'; /* A WebDAV server's 404 for the health check is not a failure. */

        char refusal[OLD_RELEASE_WHY];
        if (old_release_responded(probe->fetcher, refusal)) {
            output_error("cannot use the volume %s: %s", volume->name, refusal);
            return ST_PEER;
        }

        volume->is_larder = !st;
        for (size_t j = 0; j < health->disk_count; j++)
            volume->has_owner |= health->disks[j].owner[0] != '\0';
        st = read_shards(probe, volume->is_larder ? health : NULL, &list);
        /* An inventory is for a rebuild if it has no list from a master, or is for one shard. */
        bool is_for_rebuild = !inventory->reported.memory.json || inventory->shard;
        if (st || !is_for_rebuild)
            return st;

        /* Record the volume's owners, and find out whether the master of any is still running. */
        probe->busy.store[0] = 0;
        if (!volume->is_larder)
            check_webdav_owners(probe, &list);
        for (size_t j = 0; j < health->disk_count; j++)
            add_owner(probe, health->disks[j].owner, health->disks[j].heard);
        for (size_t j = 0; j < health->other_count; j++)
            add_owner(probe, health->others[j].owner, health->others[j].heard);
        if (probe->st || !probe->busy.store[0])
            return probe->st;
        if (!volume->is_larder)
            break; /* check_webdav_owners() has already waited. */
    }

    bool is_whole_sharded_store = !inventory->shard && inventory->shards.count >= 2;
    if (!interrupt_seen())
        output_error("%s is in use by the master %s; stop it first%s", volume->name,
                     probe->busy.master,
                     is_whole_sharded_store
                         ? ". To rebuild the whole store, stop all shards. To rebuild one shard, "
                           "leave the others running and use 'larder rebuild --db DIR --join URL'"
                         : "");
    return ST_BUSY;
}

/* --- Probing all volumes --- */

/* Probes one volume and adds its locations. The volume's top directory is also a location, because
 * it holds all objects if the store uses --subvolumes=1. */
static enum status probe_volume(struct inventory *inventory, size_t i, struct http_fetcher *fetcher)
{
    char why[VOLUME_WHY] = "";
    SCOPED_VOLUME_HEALTH health = {};
    struct listing *root = NULL;
    struct inventory_volume *volume = &inventory->volumes[i];
    struct probe probe = {.inventory = inventory, .volume = volume, .fetcher = fetcher};

    enum status st = fetch_health(&probe, &health, why);
    if (!st)
        st = volume_list(fetcher, volume->address, "", 0, &root, why);
    enum http_fault fault = http_fetch_fault(fetcher);

    /* The other volumes would refuse the command too, so this ends the probing. */
    if (st && fault == HTTP_FAULT_SIGNATURE && !secret_is_set()) {
        output_error("the volumes' files cannot be listed without the cluster secret. Run the "
                     "command as root on a machine of the store, or add '--secret FILE'");
        return ST_CONFLICT;
    }

    if (st && (fault == HTTP_FAULT_PROXY || http_fault_is_rejection(fault)))
        output_error("the volume %s cannot be read: %s", volume->name, why);
    else if (st && *why && inventory_may_be_mistyped(volume))
        output_error("the volume %s cannot be read: %s. Start it, or add '--without %s' if it is "
                     "lost for good. " INVENTORY_IF_MISTYPED,
                     volume->name, why, volume->name, volume->name);
    else if (st && *why)
        output_error("the volume %s cannot be read: %s. Start it, or add '--without %s' if it is "
                     "lost for good",
                     volume->name, why, volume->name);

    if (!st && volume->is_larder)
        st = apply_health(&probe, &health);
    if (!st)
        add_location(inventory, i, "");
    for (size_t j = 0; j < listing_count(root) && !st; j++) {
        struct listing_item item;
        if (listing_item(root, j, &item) && item.directory && inventory_is_disk_name(item.name))
            add_location(inventory, i, item.name);
    }

    listing_free(root);
    return st;
}

/* Fails if two entries have the same identity, because their files would count twice. Also fails if
 * two have the same name, which can happen if a volume runs at the former address of another. */
static enum status check_duplicates(const struct inventory *inventory)
{
    for (size_t i = 0; i < inventory->count; i++)
        for (size_t j = 0; j < i; j++) {
            const struct inventory_volume *a = &inventory->volumes[i];
            const struct inventory_volume *b = &inventory->volumes[j];
            if (a->identity[0] && strcmp(a->identity, b->identity) == 0)
                output_error(
                    "%s and %s are the same volume; list it only once, under its name in the store",
                    b->name, a->name);
            else if (strcmp(a->name, b->name) == 0)
                output_error("%s and %s both claim to be the volume %s; list only the real one",
                             b->address, a->address, a->name);
            else
                continue;
            return ST_BAD_REQUEST;
        }
    return ST_OK;
}

bool inventory_may_be_mistyped(const struct inventory_volume *volume)
{
    return volume->listed->now.state == VOLUME_DOWN && !*volume->listed->id;
}

/* Fails if a volume of the store is neither listed nor excluded. Users easily forget volumes that
 * were added while the master was running. This check comes last, because probing may change the
 * names of the volumes. */
static enum status check_unlisted(const struct inventory *inventory)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < inventory->unlisted_count; i++) {
        const char *name = inventory->unlisted[i].text;
        if (is_listed(inventory, name) || inventory_excludes(inventory, name))
            continue;
        output_error("the store also has the volume %s. Add it to --volumes, or add '--without %s' "
                     "if it is permanently lost or was added by mistake. While its master runs, "
                     "'larder remove-volume --lost %s' removes such a volume",
                     name, name, name);
        st = ST_BAD_REQUEST;
    }
    return st;
}

/* The volumes are probed one at a time. Probing continues after a volume that is down, so that all
 * such volumes are reported together. It stops early if the first failure is a volume that is in
 * use, belongs to another store, or demands the cluster secret. */
enum status inventory_probe(struct inventory *inventory)
{
    enum status first = check_exclusions(inventory);
    if (!first)
        first = check_owners(inventory);
    if (first)
        return first;

    struct http_fetcher *fetcher = response_fetcher_new();
    if (!fetcher)
        return ST_IO;
    for (size_t i = 0; i < inventory->count && first != ST_BUSY && first != ST_CONFLICT; i++) {
        if (inventory_excludes(inventory, inventory->names[i]))
            continue;
        enum status st = probe_volume(inventory, i, fetcher);
        if (!first)
            first = st;
    }
    http_fetcher_free(fetcher);

    if (!first)
        first = check_duplicates(inventory);
    if (!first)
        first = check_unlisted(inventory);
    return first;
}

/* The identities are compared because the scan would see the wrong files if two volumes have
 * swapped addresses, or if one was replaced. The master's list is fetched again, because it may
 * have changed while the volumes were being probed. */
enum status inventory_confirm(const struct inventory *inventory, struct client *client)
{
    struct inventory *now;
    enum status st = inventory_fetch(&now, client, NULL);
    for (size_t i = 0; now && i < now->count; i++) {
        const struct inventory_volume *reported = &now->volumes[i];
        const struct inventory_volume *probed = find_volume(inventory, reported->name, "");

        /*
         * There is nothing to compare if the volume was not probed, or the master knows no
         * identity.
         */
        bool same = reported->listed->now.state != VOLUME_FOREIGN &&
                    (!probed || !*reported->listed->id ||
                     strcmp(probed->identity, reported->listed->id) == 0);
        if (!probed) {
            output_error("the master %s has the volume %s, which was not in the store's list when "
                         "this command started; add it to the store with 'larder add-volume', and "
                         "run this command again",
                         client_masters(client)[0], reported->name);
            st = ST_CONFLICT;
        }

        if (same || inventory_excludes(inventory, reported->name))
            continue;
        output_error("a different volume responds at the address of %s. If its disk was replaced, "
                     "run 'larder add-volume --replace %s'. If it has moved, run 'larder "
                     "add-volume' with its new address. If it is lost for good, add '--without %s'",
                     reported->name, reported->address, reported->name);
        st = ST_CONFLICT;
    }

    inventory_free(now);
    return st;
}

enum status inventory_update_unswept(struct inventory *inventory, struct client *client)
{
    struct inventory *now;
    enum status st = inventory_fetch(&now, client, NULL);
    for (size_t i = 0; now && i < inventory->count; i++) {
        const struct inventory_volume *reported = inventory_find(now, inventory->names[i]);
        inventory->volumes[i].unswept |= reported && reported->unswept;
    }
    inventory_free(now);
    return st;
}

/* --- Accessors --- */

const char *const *inventory_volumes(const struct inventory *inventory)
{
    return inventory->names;
}

size_t inventory_count(const struct inventory *inventory)
{
    return inventory->count;
}

const struct inventory_volume *inventory_volume(const struct inventory *inventory, size_t volume)
{
    return &inventory->volumes[volume];
}

const struct location *inventory_locations(const struct inventory *inventory, size_t *count)
{
    *count = inventory->location_count;
    return inventory->locations;
}

const char *inventory_disk(const struct inventory *inventory, size_t volume, const char *location)
{
    const char *rest = location + strlen(inventory->names[volume]);
    return *rest ? rest + 1 : "";
}

const char *inventory_store(const struct inventory *inventory, const struct epoch **epochs,
                            size_t *count)
{
    *epochs = inventory->epochs;
    *count = inventory->epoch_count;
    return inventory->store;
}

const struct owner_list *inventory_shards(const struct inventory *inventory)
{
    return &inventory->shards;
}

bool inventory_has_exclusions(const struct inventory *inventory)
{
    return inventory->excluded_count > 0;
}
