/* Compares an old volume's owners with the store's lineage. See known_files.h. */
#include "tools/larder/recovery/recover/known_files.h"

#include <dirent.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/base/json.h"
#include "common/format/owner.h"
#include "tools/larder/api/client.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/topology.h"

/* A rebuild or a restore sets the sequence number to the time in microseconds. No index counts this
 * far by itself, so the number shows such a break even if a clock was years behind. */
#define SEQUENCE_AFTER_BREAK UINT64_C(100000000000000)

/* A file and a break may have been dated by different clocks. The master warns of a larger skew. */
enum { SKEW_MS = 3600 * 1000 };

uint64_t known_files_since(const struct json *lineage, const struct owner *owner)
{
    uint64_t sequence = json_unsigned(lineage, "sequence");
    uint64_t created = json_unsigned(lineage, "created");
    uint64_t reconciled = json_unsigned(lineage, "reconciled");

    /*
     * The index must belong to the owner's store, know its creation time, and not await
     * reconciliation.
     */
    if (strcmp(string_member(lineage, "store"), owner->store) != 0 || !created ||
        json_bool(json_member(lineage, "restored"), true))
        return UINT64_MAX;

    /* The index must have come at least as far in the owner's epoch as the volume has recorded. */
    bool is_current = !strcmp(string_member(lineage, "epoch"), owner->epoch.id);
    uint64_t reached = is_current ? sequence : json_unsigned(lineage, "reached");
    if (!reached || reached < owner->epoch.number)
        return UINT64_MAX;

    /*
     * If the index has been replaced since the owner was saved, the owner belongs to an earlier
     * one.
     */
    bool was_replaced = sequence >= SEQUENCE_AFTER_BREAK;
    if (was_replaced && owner->epoch.number < SEQUENCE_AFTER_BREAK)
        return UINT64_MAX;

    /* After a break, the history begins with the latest recovery, plus a margin for the clocks. */
    if (!was_replaced && !reconciled)
        return created;
    return (created > reconciled ? created : reconciled) + SKEW_MS;
}

/* Adds the evidence of one owner file. Returns the store's number of shards, or 0 on failure. */
static size_t add_owner(struct known_files_span *span, struct client *client, int dir,
                        const char *name)
{
    SCOPED_BUF text = {};
    struct owner owner;
    struct stat saved;
    if (durable_read(dir, name, &text) || !owner_parse(&owner, buf_text(&text)) ||
        fstatat(dir, name, &saved, 0))
        return 0;

    /* The owners' numbers say nothing about the files that were written after their last save. */
    uint64_t saved_ms = (uint64_t)saved.st_mtime * 1000 + (uint64_t)saved.st_mtim.tv_nsec / 1000000;
    if (saved_ms > span->until_ms)
        span->until_ms = saved_ms;

    char path[128];
    (void)snprintf(path, sizeof path, "/?list&limit=1&lineage&epoch=%s", owner.epoch.id);
    SCOPED_JSON *json = client_get_json(client, path, NULL);
    const struct json *shards = json_member(json, "lineage");
    for (size_t i = 0; i < json_count(shards); i++) {
        if (json_unsigned(json_item(shards, i), "shard") != owner_shard_of_file(name))
            continue;
        uint64_t since = known_files_since(json_item(shards, i), &owner);
        if (since > span->from_ms)
            span->from_ms = since;
        return json_count(shards);
    }
    return 0;
}

/* Returns true if no shard has ever left the store. A shard that has left took its lineage with it,
 * and may have lost keys while it had them. */
static bool has_every_shard(struct client *client)
{
    struct topology topology = {};
    enum status st = topology_fetch(&topology, client);
    bool has_all = !st && (!topology.map || topology.map->count == topology.map->last);
    topology_free(&topology);
    return has_all;
}

/* Keys move between shards, so the store must have exactly the shards that owned the volume. */
struct known_files_span known_files_find(struct client *client, const char *volume)
{
    struct known_files_span span = {};
    SCOPED_BUF path = {};
    buf_addf(&path, "%s/.larder", volume);
    DIR *dir = opendir(buf_text(&path));
    if (!dir)
        return span;

    /* `shards` starts at 1 only to enter the loop, and becomes 0 after a failure. */
    size_t owners = 0, shards = 1;
    for (const struct dirent *entry; shards && (entry = readdir(dir));) {
        if (!owner_shard_of_file(entry->d_name))
            continue;
        owners++;
        shards = add_owner(&span, client, dirfd(dir), entry->d_name);
    }
    (void)closedir(dir);

    if (owners != shards || !has_every_shard(client))
        return (struct known_files_span){};
    return span;
}

bool known_files_include(struct known_files_span span, const struct scan_file *file)
{
    return file->created && file->created >= span.from_ms && file->created <= span.until_ms &&
           file->modified >= span.from_ms;
}
