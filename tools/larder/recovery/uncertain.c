/* Compares the volumes' quarantines with the index (uncertain.h). */
#include "tools/larder/recovery/uncertain.h"

#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/output.h"

struct search {
    struct client *client;
    struct http_fetcher *fetcher;
    uint64_t recovered_ms; /* The result of fetch_recovery_time(), or 0 until it is needed. */
    uncertain_visit *visit;
    void *arg;
};

static bool is_being_removed(const struct record *record, uint64_t generation)
{
    for (size_t i = 0; record && i < record->garbage.count; i++)
        if (record->garbage.list[i].generation == generation)
            return true;
    return false;
}

bool uncertain_is_explained(const struct key *home, struct version_records records,
                            const struct scan_file *file)
{
    const struct record *version = history_find(home, records);
    return (version && version->generation >= file->generation) ||
           is_being_removed(records.home, file->generation) ||
           is_being_removed(records.alternate, file->generation);
}

/* Returns when an index of the store was last created or reconciled, or UINT64_MAX if the request
 * fails. An index cannot have forgotten an object that was quarantined later. */
static uint64_t fetch_recovery_time(struct client *client)
{
    enum status st;
    SCOPED_JSON *json = client_get_json(client, "/?list&limit=1&lineage", &st);
    const struct json *shards = json_member(json, "lineage");

    /*
     * The result is at least 1, because 0 means that it has not been fetched. An empty lineage
     * counts as a failure.
     */
    int64_t last = json_count(shards) ? 1 : INT64_MAX;
    for (size_t i = 0; i < json_count(shards); i++) {
        int64_t created = json_int(json_member(json_item(shards, i), "created"), 0);
        int64_t reconciled = json_int(json_member(json_item(shards, i), "reconciled"), 0);
        last = created > last ? created : last;
        last = reconciled > last ? reconciled : last;
    }
    return last == INT64_MAX ? UINT64_MAX : (uint64_t)last;
}

/* Checks one entry of a quarantine's list. Internal keys are skipped, because a recovery has its
 * own rules for sidecars and settings, and the others hold no object. */
static enum status check_entry(struct search *search, const char *location,
                               const struct json *entry)
{
    const char *path = json_text(json_member(entry, "path"));
    struct scan_file file = {.location = location};
    struct key key, space, alternate;
    if (!path || json_bool(json_member(entry, "obsolete"), false) ||
        name_parse(path, strlen(path), &key, &file.generation, &file.naming, &file.label) ||
        key_is_internal(key.bytes, key.len))
        return ST_OK;

    /* An index cannot have forgotten a file that was quarantined after the last recovery. */
    if (!search->recovered_ms)
        search->recovered_ms = fetch_recovery_time(search->client);
    if ((uint64_t)json_int(json_member(entry, "found"), 0) > search->recovered_ms)
        return ST_OK;

    SCOPED_INFO at_home = {}, at_alternate = {};
    const struct key *home = scan_home_key(&space, &key, file.generation, file.naming);
    enum status st = info_fetch(search->client, home, &at_home);
    if ((!st || st == ST_NOT_FOUND) && history_alternate_key(&alternate, home))
        st = info_fetch(search->client, &alternate, &at_alternate);
    if (st && st != ST_NOT_FOUND)
        return st;

    const struct version_records records = {&at_home.record, &at_alternate.record};
    if (!uncertain_is_explained(home, records, &file))
        search->visit(search->arg, home, &file);
    return ST_OK;
}

static enum status check_disk(struct search *search, const struct listed_volume *volume,
                              const char *disk, const char *location)
{
    char why[VOLUME_WHY];
    SCOPED_JSON *json = NULL;
    enum status st = volume_quarantine(search->fetcher, volume->address, disk, &json, why);
    if (st)
        output_error("could not check the quarantine of %s: %s. Keep its files, and try again "
                     "from a machine that can reach the volume",
                     location, why);

    const struct json *list = json_member(json, "quarantine");
    for (size_t i = 0; i < json_count(list) && !st; i++)
        st = check_entry(search, location, json_item(list, i));
    return st;
}

enum status uncertain_find(struct client *client, const struct inventory *inventory,
                           uncertain_visit *visit, void *arg)
{
    SCOPED_VOLUME_LIST volumes = {};
    struct search search = {client, response_fetcher_new(), 0, visit, arg};
    if (!search.fetcher)
        return ST_IO;
    enum status st = inventory_fetch_list(&volumes, client);

    for (size_t i = 0; i < volumes.count; i++) {
        const struct listed_volume *volume = &volumes.items[i];
        for (size_t j = 0; j < volume->disk_count; j++) {
            const struct listed_disk *disk = &volume->disks[j];
            char location[INVENTORY_LOCATION];
            (void)snprintf(location, sizeof location, "%s%s%s", volume->name,
                           disk->name[0] ? "/" : "", disk->name);
            if (!volume_can_scrub(volume) || !volume_readable(disk->now.state) || disk->given_up ||
                (inventory && inventory_excludes(inventory, location)))
                continue;

            /* Continue after a failure, and return the first one. */
            enum status checked = check_disk(&search, volume, disk->name, location);
            if (!st)
                st = checked;
        }
    }

    http_fetcher_free(search.fetcher);
    return st;
}
