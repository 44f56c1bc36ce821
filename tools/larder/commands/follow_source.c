/* Examines the source with requests that need only the `read` permission; see follow_source.h. */
#include "tools/larder/commands/follow_source.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/format/bucket_name.h"
#include "common/format/iso_time.h"
#include "common/format/key.h"
#include "common/format/xml.h"
#include "tools/larder/api/bucket_route.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/commands/rclone.h"

enum { LOGGED_KEYS_MAX = 100 };

enum source_key source_classify(const struct buf *prefix, const char *name, uint64_t size)
{
    /* If SOURCE names no bucket, it consists of those that ListBuckets shows. */
    size_t len = strspn(name, BUCKET_NAME_LISTED);
    if (prefix->len == 1 && (!len || len > KEY_BUCKET_MAX || name[len] != '/'))
        return SOURCE_KEY_OUTSIDE;
    if (!size && (!*name || name[strlen(name) - 1] == '/'))
        return SOURCE_KEY_FOLDER;
    enum rclone_name kind = rclone_classify(name);
    if (kind == RCLONE_NAME_IMPOSSIBLE)
        return SOURCE_KEY_IMPOSSIBLE;
    return kind == RCLONE_NAME_PLAIN ? SOURCE_KEY_PLAIN : SOURCE_KEY_ENCODED;
}

void source_log_skipped(const struct buf *prefix, const char *name, const char *why)
{
    struct buf key = BUF_INIT;
    key_encode(&key, prefix->data, prefix->len);
    key_encode(&key, name, strlen(name));
    log_event(LOG_WARN, "follow", "event=skipped key=%s why=\"%s\"", buf_text(&key), why);
    buf_free(&key);
}

/* A master whose index may lack keys can still serve listings, but it returns 503 instead of 404
 * for a key that it does not know. */
static bool knows_all_keys(struct client *client, const struct buf *prefix)
{
    struct buf path = BUF_INIT;
    key_encode(&path, prefix->data, prefix->len);
    buf_addf(&path, "larder-follow-%016" PRIx64, hash_seed());
    enum status st = buf_ok(&path) ? client_request(client, "GET", path.data) : ST_NO_MEMORY;
    buf_free(&path);
    if (!st && client_status(client) < 500)
        return true;
    client_explain(client, st, "confirm that SOURCE lists all its objects", NULL);
    return false;
}

static void note_time(struct source_survey *survey, uint64_t ms)
{
    if (ms && ms < survey->oldest_ms)
        survey->oldest_ms = ms;
}

/* A master that refuses to list its buckets only looks younger, which is the safe side. */
static bool survey_buckets(struct client *client, struct source_survey *survey)
{
    struct xml *root = NULL;
    enum status st = bucket_route_get(client, "", NULL, &root);
    const struct xml *bucket = xml_child(xml_child(root, "Buckets"), "Bucket");
    for (; bucket; bucket = xml_next(bucket)) {
        const char *created = xml_text(bucket, "CreationDate");
        uint64_t ms;
        if (created && iso_time_parse(created, &ms))
            note_time(survey, ms);
    }
    xml_free(root);
    if (!st && client_status(client) != 503)
        return true;
    client_explain(client, st, "list the buckets", NULL);
    return false;
}

static bool survey_objects(struct client *client, const struct buf *prefix,
                           struct source_survey *survey)
{
    struct object_list list = {.client = client, .prefix = prefix, .retry = true};
    struct listed_object object;
    enum status st;
    while (!(st = object_list_next(&list, &object))) {
        const char *name = object.key.bytes + prefix->len;
        note_time(survey, object.time_ms);
        if (source_classify(prefix, name, object.size) == SOURCE_KEY_IMPOSSIBLE &&
            survey->impossible_keys++ < LOGGED_KEYS_MAX)
            source_log_skipped(prefix, name, SOURCE_RENAME_ADVICE);
    }
    object_list_free(&list);
    return st == ST_NOT_FOUND;
}

bool source_survey(const char *masters, const struct buf *prefix, struct source_survey *survey)
{
    *survey = (struct source_survey){.oldest_ms = UINT64_MAX};
    struct client *client = client_new(masters);
    bool good = client && knows_all_keys(client, prefix) && survey_buckets(client, survey) &&
                survey_objects(client, prefix, survey);
    client_free(client);
    return good;
}
