/* Examines the source with requests that need only the `read` permission; see follow_source.h. */
#include "tools/larder/follow/follow_source.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/table.h"
#include "common/format/bucket_name.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/object_list.h"
#include "tools/larder/files/name_claims.h"
#include "tools/larder/follow/follow_extras.h"
#include "tools/larder/follow/rclone.h"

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
    return kind == RCLONE_NAME_VERBATIM ? SOURCE_KEY_VERBATIM : SOURCE_KEY_ENCODED;
}

void source_log_skipped(const struct buf *prefix, const char *name, const char *why)
{
    SCOPED_BUF key = {};
    key_encode(&key, prefix->data, prefix->len);
    key_encode(&key, name, strlen(name));
    log_event(LOG_WARN, "follow", "event=skipped key=%s why=\"%s\"", buf_text(&key), why);
}

/* Returns whether the master's index is complete, by asking for a random key. A master whose index
 * may lack keys still serves listings, but returns 503 instead of 404 for an unknown key. */
static bool knows_all_keys(struct client *client, const struct buf *prefix)
{
    SCOPED_BUF path = {};
    key_encode(&path, prefix->data, prefix->len);
    buf_addf(&path, "larder-follow-%016" PRIx64, hash_seed());
    enum status st = client_request(client, "GET", path.data);
    if (!st && client_status(client) < 500)
        return true;

    client_explain(client, st, "confirm that SOURCE lists all its objects", NULL);
    return false;
}

/* Sets `clash` if a folder of `key` has the name of an object. */
static void find_clash(struct key key, size_t prefix_len, const struct extras *listed,
                       struct key *clash)
{
    char *name = key.bytes + prefix_len;
    for (char *slash; !clash->len && (slash = strrchr(name, '/'));) {
        *slash = '\0';
        key.len = (size_t)(slash - key.bytes);
        if (extras_source_has(listed, name))
            *clash = key;
    }
}

static bool survey_objects(struct client *client, const struct buf *prefix,
                           const struct extras *listed, struct source_survey *survey)
{
    struct object_list list = {.client = client, .prefix = prefix, .retry = true};
    struct listed_object object;
    size_t count = 0, common = 0;
    enum status st;

    while (!(st = object_list_next(&list, &object))) {
        const char *name = object.key.bytes + prefix->len;
        enum source_key kind = source_classify(prefix, name, object.size);
        count += kind == SOURCE_KEY_VERBATIM || kind == SOURCE_KEY_ENCODED;
        /* rclone spells an encoded name differently, so such a name is assumed to be listed. */
        common += kind == SOURCE_KEY_ENCODED || extras_source_has(listed, name);

        if (kind == SOURCE_KEY_VERBATIM)
            find_clash(object.key, prefix->len, listed, &survey->clash);
        if (kind == SOURCE_KEY_VERBATIM && object.encrypted_size)
            buf_addf(survey->encrypted, "%s\n", name);
        survey->has_encoded_encrypted |= kind == SOURCE_KEY_ENCODED && object.encrypted_size;

        SCOPED_BUF why = {};
        bool has_file = kind == SOURCE_KEY_VERBATIM || kind == SOURCE_KEY_ENCODED;
        bool shares_file = has_file && !name_claims_add(survey->claims, object.key.bytes, &why);
        if (has_file && object_has_store_key(&object) && !survey->encrypting.len)
            buf_add(&survey->encrypting, object.key.bytes + 1, strcspn(object.key.bytes + 1, "/"));
        if (kind == SOURCE_KEY_IMPOSSIBLE || shares_file) {
            if (survey->impossible_keys < LOGGED_KEYS_MAX)
                source_log_skipped(prefix, name,
                                   shares_file ? buf_text(&why) : SOURCE_RENAME_ADVICE);
            survey->impossible_keys++;
        }
    }

    /* The listings disagree if they share less than half of either one. */
    survey->disagrees = 2 * common < count || 2 * common < listed->source_count;
    object_list_free(&list);
    return st == ST_NOT_FOUND;
}

bool source_survey(const char *masters, const struct buf *prefix, const struct extras *listed,
                   struct source_survey *survey)
{
    *survey = (struct source_survey){.encrypted = survey->encrypted, .claims = survey->claims};
    name_claims_clear(survey->claims);
    struct client *client = client_new(masters);
    bool good = client && knows_all_keys(client, prefix);
    if (good)
        good = survey_objects(client, prefix, listed, survey);
    client_free(client);
    return good;
}
