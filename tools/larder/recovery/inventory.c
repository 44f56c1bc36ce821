/*
 * The path: inventory_new (the lists as written), or inventory_fetch (the master's) →
 * inventory_moved (what an old index knows of addresses) → inventory_call (each volume is asked) →
 * answers. After inventory_call() nothing changes any more, so any thread may ask.
 *
 * Three things are held apart that look alike on a command line: the name (what records and
 * placement use), the address (where it is reached), and the identity (which volume it really is).
 * The name of a volume may change until it was said by one who knows (`named`): the index or the
 * master, else the volume itself.
 *
 * What shaped it: a walk that passes over a volume makes an index without its values, and that
 * looks like success. So everything that is not what it should be ends the work here, with the
 * option that leaves it out on purpose in the message: a volume that is down, a disk that is not
 * mounted, a name that is misspelt or doubled.
 */
#include "tools/larder/recovery/inventory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/options.h"
#include "common/base/table.h"
#include "common/format/address.h"
#include "common/format/owner.h"
#include "common/format/scheme.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/failure.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"

struct name {
    char text[VOLUME_NAME_MAX + 1];
};

struct inventory {
    struct inventory_volume *volumes;
    const char **names; /* of the volumes (their own memory); what placement wants */
    size_t count;
    struct name *excluded; /* names or addresses of volumes and places */
    size_t excluded_count;
    struct name *unlisted; /* volumes that an old index has, and the list does not */
    size_t unlisted_count, unlisted_capacity;
    struct place *places;
    size_t place_count, place_capacity;
    char store[IDENTITY_SIZE + 1]; /* "": no volume has told one */
    struct epoch *epochs;          /* of its index */
    size_t epoch_count, epoch_capacity;
    unsigned shard; /* whose owners count; 0: those of all */
    struct owner_list shards;
    struct json *reported; /* by the master; owns what volumes have of it. NULL: it was not asked */
};

/* --- names --- */

/* True where `place` is the volume, or "volume/svXX". */
static bool is_on(const char *place, const char *volume)
{
    size_t len = strlen(volume);
    if (strncmp(place, volume, len) != 0)
        return false;
    return place[len] == 0 || (place[len] == '/' && inventory_is_disk_name(place + len + 1));
}

/* By either, the name or the address: one does not know which an operator has written. */
static bool is_listed(const struct inventory *inventory, const char *place)
{
    for (size_t i = 0; i < inventory->count; i++)
        if (is_on(place, inventory->volumes[i].name) || is_on(place, inventory->volumes[i].address))
            return true;
    return false;
}

static bool is_among(const struct name *list, size_t count, const char *place)
{
    for (size_t i = 0; i < count; i++)
        if (is_on(place, list[i].text))
            return true;
    return false;
}

bool inventory_excludes(const struct inventory *inventory, const char *place)
{
    char resolved[INVENTORY_PLACE];
    if (!inventory->excluded_count)
        return false;
    inventory_reach(inventory, place, resolved);
    return is_among(inventory->excluded, inventory->excluded_count, place) ||
           is_among(inventory->excluded, inventory->excluded_count, resolved);
}

/* Of two volumes where one is a path below the other the longer name is meant. */
void inventory_reach(const struct inventory *inventory, const char *place,
                     char resolved[INVENTORY_PLACE])
{
    const char *address = "";
    size_t best = 0;
    for (size_t i = 0; i < inventory->count; i++) {
        size_t len = strlen(inventory->names[i]);
        if (len > best && strncmp(place, inventory->names[i], len) == 0 &&
            (place[len] == 0 || place[len] == '/')) {
            address = inventory->volumes[i].address;
            best = len;
        }
    }
    (void)snprintf(resolved, INVENTORY_PLACE, "%s%s", address, place + best);
}

bool inventory_is_disk_name(const char *name)
{
    return strncmp(name, "sv", 2) == 0 && strlen(name) >= 4 && strlen(name) <= 10 &&
           strspn(name + 2, "0123456789ABCDEF") == strlen(name + 2);
}

/* --- the lists --- */

/* A name twice would be two copies on one volume, so it is refused. */
static enum status add_volume(struct inventory *inventory, const char *text)
{
    struct inventory_volume *volume = &inventory->volumes[inventory->count];
    if (!arguments_volume(text, volume->name))
        return ST_BAD_REQUEST;
    for (size_t i = 0; i < inventory->count; i++)
        if (strcmp(inventory->names[i], volume->name) == 0) {
            output_error("the volume %s is listed twice", volume->name);
            return ST_BAD_REQUEST;
        }
    volume->kind = volume->state = volume->expected_identity = volume->why = "";
    memcpy(volume->address, volume->name, sizeof volume->address);
    inventory->names[inventory->count++] = volume->name;
    return ST_OK;
}

/* Whether there is such a volume is asked later, when an old index was read. */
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
    struct inventory *inventory = *created = calloc(1, sizeof *inventory);
    if (!inventory)
        return ST_NO_MEMORY;
    inventory->volumes = calloc(volumes->count + 1, sizeof *inventory->volumes);
    inventory->names = calloc(volumes->count + 1, sizeof *inventory->names);
    inventory->excluded = calloc(without->count + 1, sizeof *inventory->excluded);
    bool allocated = inventory->volumes && inventory->names && inventory->excluded;
    enum status st = allocated ? ST_OK : ST_NO_MEMORY;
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
    free(inventory->excluded);
    free(inventory->volumes);
    free((void *)inventory->names);
    free(inventory->places);
    free(inventory->epochs);
    json_free(inventory->reported);
    free(inventory);
}

void inventory_for_shard(struct inventory *inventory, unsigned shard)
{
    inventory->shard = shard;
}

/* By its name first: the address of one may have been the name of another. */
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

enum status inventory_moved(struct inventory *inventory, const char *name, const char *address)
{
    struct inventory_volume *volume = find_volume(inventory, name, address);
    if (strlen(name) > VOLUME_NAME_MAX || strlen(address) > VOLUME_NAME_MAX)
        return ST_OK;
    if (volume) {
        memcpy(volume->name, name, strlen(name) + 1);
        memcpy(volume->address, address, strlen(address) + 1);
        volume->name_confirmed = true;
        return ST_OK;
    }
    if (is_among(inventory->unlisted, inventory->unlisted_count, name))
        return ST_OK;
    struct name *unlisted = grow_list(inventory->unlisted, inventory->unlisted_count,
                                      &inventory->unlisted_capacity, sizeof *unlisted);
    if (!unlisted)
        return ST_NO_MEMORY;
    inventory->unlisted = unlisted;
    memcpy(unlisted[inventory->unlisted_count++].text, name, strlen(name) + 1);
    return ST_OK;
}

/* --- the master's list --- */

/* An older master tells names only. */
static void copy_master_entry(struct inventory_volume *volume, const struct json *reported)
{
    const char *address = string_member(reported, "address");
    if (*address && strlen(address) <= VOLUME_NAME_MAX) {
        memcpy(volume->address, address, strlen(address) + 1);
        volume->name_confirmed = true;
    }
    volume->kind = string_member(reported, "kind");
    volume->state = string_member(reported, "state");
    volume->expected_identity = string_member(reported, "id");
    volume->why = string_member(reported, "why");
    volume->added_ms = json_int(json_member(reported, "added"), 0);
}

/* A volume without a name is something that we do not know: to go on without it would be to
 * overlook a volume. */
enum status inventory_fetch(struct inventory **created, struct client *client,
                            const struct option_list *without)
{
    static const struct option_list none;
    *created = NULL;
    enum status st = client_request(client, "GET", "/admin/volumes");
    st = response_expect(client, st, 200, "list the volumes");
    if (st)
        return st;
    struct json *reported = client_json(client);
    const struct json *list = json_member(reported, "volumes");
    struct option_list names = {calloc(json_count(list) + 1, sizeof *names.items), 0};
    bool valid = list && names.items;
    for (; valid && names.count < json_count(list); names.count++) {
        names.items[names.count] = (char *)string_member(json_item(list, names.count), "name");
        valid = *names.items[names.count];
    }
    if (valid)
        st = inventory_new(created, &names, without ? without : &none);
    else
        output_error("could not parse the master's list of volumes");
    for (size_t i = 0; *created && i < names.count; i++)
        copy_master_entry(&(*created)->volumes[i], json_item(list, i));
    if (*created)
        (*created)->reported = reported;
    else
        json_free(reported);
    free((void *)names.items);
    return valid ? st : ST_PEER;
}

/* --- what is to be right before any volume is asked --- */

/* A name that is misspelt would else only be told after a volume that is down. */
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

/* Of an index that is not theirs every value would be a fault: said once, and of one volume. */
static enum status check_owners(const struct inventory *inventory)
{
    for (size_t i = 0; i < inventory->count; i++) {
        const struct inventory_volume *volume = &inventory->volumes[i];
        if (strcmp(volume->state, "foreign") != 0 || !*volume->why ||
            inventory_excludes(inventory, volume->name))
            continue;
        output_error("%s cannot be compared with this index: %s. To skip it, add '--without %s'",
                     volume->name, volume->why, volume->name);
        return ST_CONFLICT;
    }
    return ST_OK;
}

/* --- what a volume says of itself --- */

/* x1 */
struct probe {
    struct inventory *inventory;
    struct inventory_volume *volume;
    struct http_fetcher *fetcher;
    struct owner busy; /* x2 */
    enum status st;    /* x3 */
};

/* Called for each disk of a health answer. */
static void check_disk(void *arg, const char *name, const struct json *disk)
{
    struct probe *probe = arg;
    char place[INVENTORY_PLACE];
    (void)snprintf(place, sizeof place, "%s%s%.40s", probe->volume->name, *name ? "/" : "", name);
    if (strcmp(string_member(disk, "state"), "missing") != 0 ||
        inventory_excludes(probe->inventory, place))
        return;
    output_error("the disk %s is missing (not mounted?). Mount it, or add '--without %s' to ignore "
                 "its files",
                 place, place);
    probe->st = ST_UNAVAILABLE;
}

/* The volume was told its name by the master, and may have got another address since. */
static enum status apply_health(struct probe *probe, const struct json *health)
{
    struct inventory_volume *volume = probe->volume;
    char name[VOLUME_NAME_MAX + 1];
    const char *reported = string_member(health, "name");
    if (!volume->name_confirmed && !placement_volume_name(reported, strlen(reported), name) &&
        strcmp(name, volume->name) != 0) {
        output_error("the volume at %s is named %s in the store", volume->address, name);
        memcpy(volume->name, name, sizeof name);
    }
    volume->is_larder = true;
    const char *id = string_member(health, "id");
    if (strlen(id) == IDENTITY_SIZE && strspn(id, "0123456789abcdef") == IDENTITY_SIZE)
        memcpy(volume->identity, id, sizeof volume->identity);
    json_each(json_member(health, "subvolumes"), check_disk, probe);
    return probe->st;
}

/* Places that were left out do not become places at all. */
static enum status add_place(struct inventory *inventory, size_t volume, const char *subvolume)
{
    struct place place = {.volume = volume};
    (void)snprintf(place.name, sizeof place.name, "%s%s%s", inventory->names[volume],
                   *subvolume ? "/" : "", subvolume);
    if (inventory_excludes(inventory, place.name))
        return ST_OK;
    struct place *places = grow_list(inventory->places, inventory->place_count,
                                     &inventory->place_capacity, sizeof *places);
    if (!places)
        return ST_NO_MEMORY;
    inventory->places = places;
    places[inventory->place_count++] = place;
    return ST_OK;
}

/* --- whose they are --- */

enum {
    TRIES = 10, /* a master that was killed counts as heard for a second */
    WAIT_MS = 300,
    WEBDAV_TIMEOUT_MS = 10000, /* for an answer of a plain server */
    WEBDAV_WAIT_MS = 2500      /* until a master that lives has written there again */
};

/* Each disk tells its own number of a turn; the highest holds. */
static enum status add_epoch(struct inventory *inventory, const struct epoch *epoch)
{
    for (size_t i = 0; i < inventory->epoch_count; i++)
        if (strcmp(inventory->epochs[i].id, epoch->id) == 0) {
            if (epoch->number > inventory->epochs[i].number)
                inventory->epochs[i].number = epoch->number;
            return ST_OK;
        }
    struct epoch *epochs = grow_list(inventory->epochs, inventory->epoch_count,
                                     &inventory->epoch_capacity, sizeof *epochs);
    if (!epochs)
        return ST_NO_MEMORY;
    inventory->epochs = epochs;
    epochs[inventory->epoch_count++] = *epoch;
    return ST_OK;
}

/* As the volume has it in a line of text. */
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
        probe->st = add_epoch(probe->inventory, &owner.turn);
        return;
    }
    output_error("%s belongs to store %s, but other volumes belong to store %s; list the volumes "
                 "of only one store",
                 probe->volume->name, owner.store, store);
    probe->st = ST_CONFLICT;
}

static void add_disk_owner(void *arg, const char *name UNUSED, const struct json *disk)
{
    add_owner(arg, string_member(disk, "owner"), json_bool(json_member(disk, "heard"), false));
}

/* Appends a file that a master keeps on a plain server; nothing where there is none. */
static enum status read_webdav_file(const struct probe *probe, const char *file, struct buf *text)
{
    const struct inventory_volume *volume = probe->volume;
    struct http_fetcher *fetcher = probe->fetcher;
    struct buf url = BUF_INIT;
    buf_addf(&url, "%s%s/.larder/%s", url_scheme(), volume->address, file);
    const struct http_call_spec spec = {
        .method = "GET", .url = buf_text(&url), .timeout_ms = WEBDAV_TIMEOUT_MS};
    enum status st = buf_ok(&url) ? http_fetch(fetcher, &spec) : ST_NO_MEMORY;
    if (st) {
        output_error("%s: could not read /.larder/%s: %s", volume->name, file,
                     http_fetch_why(fetcher));
    } else if (http_fetch_status(fetcher) == 200) {
        size_t len;
        const char *body = http_fetch_body(fetcher, &len);
        buf_add(text, body, len);
    }
    buf_free(&url);
    return st ? st : buf_ok(text) ? ST_OK : ST_NO_MEMORY;
}

static enum status read_shards(const struct probe *probe, const struct json *health,
                               struct owner_list *list)
{
    struct buf text = BUF_INIT;
    enum status st = health ? ST_OK : read_webdav_file(probe, OWNER_LIST_FILE, &text);
    (void)!owner_parse_list(list, health ? string_member(health, "list") : buf_text(&text));
    for (size_t i = 0; i < list->count; i++)
        list->shards[i] = (struct owner_shard){.name = list->shards[i].name};
    if (list->count && list->number >= probe->inventory->shards.number)
        probe->inventory->shards = *list;
    buf_free(&text);
    return st;
}

/* Takes the owners that count, and appends their lines. With `before`, those of a while ago, one
 * whose line has changed is heard. True where one has not let go. */
static bool read_owners(struct probe *probe, const struct owner_list *list, const char *before,
                        struct buf *lines)
{
    unsigned only = probe->inventory->shard;
    bool held = false;
    for (size_t i = 0; i <= (only ? 0 : list->count) && !probe->st; i++) {
        char file[OWNER_FILE_SIZE];
        struct owner owner;
        size_t start = lines->len;
        owner_file(only ? only : i ? list->shards[i - 1].name : 1, file);
        probe->st = read_webdav_file(probe, file, lines);
        buf_addc(lines, '\n');
        const char *line = buf_text(lines) + start;
        held |= owner_parse(&owner, line) && !owner_has_released(&owner);
        add_owner(probe, line, before && !strstr(before, line));
    }
    return held;
}

/* A master writes its line anew every second, each time a little different. */
static void check_webdav_owners(struct probe *probe, const struct owner_list *list)
{
    struct buf lines = BUF_INIT, later = BUF_INIT;
    if (read_owners(probe, list, NULL, &lines)) {
        interrupt_sleep(WEBDAV_WAIT_MS);
        (void)read_owners(probe, list, buf_text(&lines), &later);
    }
    buf_free(&lines);
    buf_free(&later);
}

/* Asks for the health of the volume, until no master uses it where none may. Without `why` it was
 * said what fails. */
static enum status fetch_health(struct probe *probe, struct json **health, char *why)
{
    const struct inventory *inventory = probe->inventory;
    const struct inventory_volume *volume = probe->volume;
    for (int i = 0; i < TRIES && !interrupt_seen(); i++) {
        struct owner_list list;
        if (i)
            interrupt_sleep(WAIT_MS);
        json_free(*health);
        enum status st =
            volume_health(probe->fetcher, volume->address, inventory->shard, health, why);
        if (st)
            return st;
        why[0] = '\0'; /* a WebDAV server's 404 for the health check is not a failure */
        st = read_shards(probe, *health, &list);
        if (st || (inventory->reported && !inventory->shard))
            return st;
        probe->busy.store[0] = 0;
        if (*health)
            json_each(json_member(*health, "subvolumes"), add_disk_owner, probe);
        else
            check_webdav_owners(probe, &list);
        const struct json *others = json_member(*health, "others");
        for (size_t j = 0; j < json_count(others); j++)
            add_disk_owner(probe, "", json_item(others, j));
        if (probe->st || !probe->busy.store[0])
            return probe->st;
        if (!*health)
            break; /* that took long enough */
    }
    if (!interrupt_seen())
        output_error("%s is in use by the master %s; stop it first%s", volume->name,
                     probe->busy.master,
                     inventory->shard || inventory->shards.count < 2
                         ? ""
                         : ". To rebuild the whole store, stop all shards. To rebuild one shard, "
                           "leave the others running and use 'larder rebuild --db DIR --join URL'");
    return ST_BUSY;
}

/* --- asking all --- */

/* Health before the listing, so that a missing disk is told as such and not as an empty one. The
 * volume's own directory is a place as well: with one subvolume all values are there. */
static enum status probe_volume(struct inventory *inventory, size_t i, struct http_fetcher *fetcher)
{
    char why[VOLUME_WHY] = "";
    struct json *health = NULL;
    struct listing *root = NULL;
    struct inventory_volume *volume = &inventory->volumes[i];
    struct probe probe = {.inventory = inventory, .volume = volume, .fetcher = fetcher};
    enum status st = fetch_health(&probe, &health, why);
    if (!st)
        st = volume_list(fetcher, volume->address, "", false, &root, why);
    if (st && (proxy_is_at_fault(why) || failure_is_rejection(why)))
        output_error("the volume %s cannot be read: %s", volume->name, why);
    else if (st && *why)
        output_error(
            "the volume %s cannot be read: %s. Start it, or add '--without %s' to ignore its files",
            volume->name, why, volume->name);
    if (!st && health)
        st = apply_health(&probe, health);
    if (!st)
        st = add_place(inventory, i, "");
    for (size_t j = 0; j < listing_count(root) && !st; j++) {
        struct listing_item item;
        if (listing_item(root, j, &item) && item.directory && inventory_is_disk_name(item.name))
            st = add_place(inventory, i, item.name);
    }
    listing_free(root);
    json_free(health);
    return st;
}

/* One volume under two names would count as two copies. Two under one name: one is at the old
 * address of the other, which has moved. */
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

/* Volumes that were added while the master ran are easily forgotten on the command line, and with
 * them all that stands on them alone. Asked last, when all have told their names. */
static enum status check_unlisted(const struct inventory *inventory)
{
    enum status st = ST_OK;
    for (size_t i = 0; i < inventory->unlisted_count; i++) {
        const char *name = inventory->unlisted[i].text;
        if (is_listed(inventory, name) || inventory_excludes(inventory, name))
            continue;
        output_error("the store also has the volume %s. Add it to --volumes, or add '--without %s' "
                     "if it is permanently lost",
                     name, name);
        st = ST_BAD_REQUEST;
    }
    return st;
}

/* Blocks for two requests a volume, one volume after the other. All of them are asked, so that all
 * that are down are said at once; but one that is in use, or another store's, is enough. */
enum status inventory_probe(struct inventory *inventory)
{
    enum status first = check_exclusions(inventory);
    if (!first)
        first = check_owners(inventory);
    if (first)
        return first;
    struct http_fetcher *fetcher = http_fetcher_new();
    if (!fetcher)
        return ST_NO_MEMORY;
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
    return first ? first : check_unlisted(inventory);
}

/* Two volumes may have changed places, or one been made anew: then what is there tells nothing of
 * the one that the master means. The list is asked for anew, as the master's own view of who
 * answers where may have changed while the volumes were called. */
enum status inventory_confirm(const struct inventory *inventory, struct client *client)
{
    struct inventory *now;
    enum status st = inventory_fetch(&now, client, NULL);
    for (size_t i = 0; now && i < now->count; i++) {
        const struct inventory_volume *reported = &now->volumes[i];
        const struct inventory_volume *probed = find_volume(inventory, reported->name, "");
        bool same = strcmp(reported->state, "foreign") != 0 &&
                    (!probed || !*reported->expected_identity ||
                     strcmp(probed->identity, reported->expected_identity) == 0);
        if (!probed) {
            output_error("%s has the volume %s, which was not in the store's list; add it with "
                         "'larder add-volume', and run this command again",
                         client_masters(client)[0], reported->name);
            st = ST_CONFLICT;
        }
        if (same || inventory_excludes(inventory, reported->name))
            continue;
        output_error("a different volume responds at the address of %s. Correct that with 'larder "
                     "add-volume', or add '--without %s'",
                     reported->name, reported->name);
        st = ST_CONFLICT;
    }
    inventory_free(now);
    return st;
}

/* --- answers --- */

/* Their order is the operator's; placement does not depend on it. */
const char *const *inventory_volumes(const struct inventory *inventory, size_t *count)
{
    *count = inventory->count;
    return inventory->names;
}

const struct inventory_volume *inventory_volume(const struct inventory *inventory, size_t volume)
{
    return &inventory->volumes[volume];
}

const struct place *inventory_places(const struct inventory *inventory, size_t *count)
{
    *count = inventory->place_count;
    return inventory->places;
}

const char *inventory_disk(const struct inventory *inventory, size_t volume, const char *place)
{
    const char *rest = place + strlen(inventory->names[volume]);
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
