/* Reads the objects that hold the settings of buckets (stored_settings.h). Their content is
 * described in master/buckets/value.h. */
#include "tools/larder/recovery/stored_settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/index_keys.h"
#include "common/http/client/http_fetch.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/recovery/scan.h"

struct stored_settings {
    const struct inventory *inventory;
    struct http_fetcher *fetcher;
    struct scan_reader *reader;
    /* These cache the last result of stored_settings_may_lock(), and that bucket's files. */
    struct scan_group group;
    bool may_lock;
};

struct stored_settings *stored_settings_new(const struct inventory *inventory,
                                            const struct scan *scan)
{
    struct http_fetcher *fetcher = response_fetcher_new();
    if (!fetcher)
        return NULL;

    struct stored_settings *settings = xcalloc(1, sizeof *settings);
    settings->inventory = inventory;
    settings->fetcher = fetcher;
    settings->reader = scan_reader_new(scan);
    return settings;
}

void stored_settings_free(struct stored_settings *settings)
{
    if (!settings)
        return;
    http_fetcher_free(settings->fetcher);
    scan_reader_free(settings->reader);
    scan_group_free(&settings->group);
    free(settings);
}

/* Reads a replica into `text`, and parses it. Returns NULL unless it has valid settings, and has
 * the MD5 `md5` if that is not "". */
static struct json *read_replica(struct stored_settings *settings, const struct key *key,
                                 const struct scan_file *file, const char *md5, struct buf *text)
{
    char address[INVENTORY_LOCATION], why[VOLUME_WHY];
    inventory_address(settings->inventory, file->location, address);
    const struct volume_file replica = {address, key, file->generation, file->naming,
                                        REPLICA_LABEL};
    if (volume_file_get(settings->fetcher, &replica, md5, text, why))
        return NULL;

    struct json *json = json_parse(buf_text(text), text->len, NULL);
    if (json_int(json_member(json, "number"), 0) > 0)
        return json;
    json_free(json);
    return NULL;
}

enum status stored_settings_read(struct stored_settings *settings, const struct key *key,
                                 const struct record *record, struct buf *json)
{
    struct scan_file file = {.generation = record->generation, .naming = record->naming};
    for (size_t i = 0; i < record->location_count; i++) {
        file.location = record->locations[i];
        SCOPED_JSON *parsed = read_replica(settings, key, &file, record->md5, json);
        if (parsed)
            return ST_OK;
    }
    return ST_UNAVAILABLE;
}

/* Returns true if the newest settings have object lock, or cannot be read. Object lock cannot be
 * turned off, so the newest settings decide. */
static bool newest_may_lock(struct stored_settings *settings)
{
    const struct scan_list *files = &settings->group.files;
    SCOPED_BUF text = {};
    SCOPED_JSON *json = NULL;
    for (size_t i = files->count; i-- > 0 && !json;) {
        const struct scan_file *file = &files->items[i];
        if (file->generation == files->items[files->count - 1].generation)
            json = read_replica(settings, &settings->group.key, file, file->md5, &text);
    }
    return !json || json_member(json, "object-lock");
}

bool stored_settings_may_lock(struct stored_settings *settings, const struct key *key)
{
    struct key name;
    const char *bucket = key->bytes + 1;
    size_t len = strcspn(bucket, "/");

    /* No bucket can have such a long name. */
    if (len > KEY_BUCKET_MAX)
        return false;

    name.len =
        (size_t)snprintf(name.bytes, sizeof name.bytes, KEY_SETTINGS "%.*s", (int)len, bucket);
    if (strcmp(name.bytes, settings->group.key.bytes) != 0) {
        enum status st = scan_lookup(settings->reader, &name, &settings->group);
        settings->may_lock = st || newest_may_lock(settings);
    }
    return settings->may_lock;
}
