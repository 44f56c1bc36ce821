/* Reads the versions of one object; see versions.h. */
#include "tools/larder/api/versions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "tools/larder/api/client.h"

const char *versions_query(struct version_id version, char query[VERSIONS_QUERY])
{
    char id[VERSION_ID_TEXT];
    (void)snprintf(query, VERSIONS_QUERY, "?relay&versionId=%s", version_id_text(version, id));
    return version.kind ? query : "";
}

bool versions_added_marker(const struct client *client)
{
    return client_header(client, HEADER_DELETE_MARKER) != NULL;
}

bool versions_find(struct client *client, const struct key *key, struct version_id version,
                   struct listed_object *object, struct buf *why)
{
    char query[VERSIONS_QUERY];
    enum status st = client_key_request(client, "HEAD", key, versions_query(version, query));
    int http = st ? 0 : client_status(client);

    if (http == 404)
        buf_adds(why, versions_added_marker(client) ? VERSIONS_IS_MARKER : VERSIONS_NO_SUCH);
    else if (http != 200)
        client_why(client, st, why);
    if (http != 200)
        return false;

    const char *size = client_header(client, "Content-Length");
    const char *md5 = client_header(client, "Content-MD5");
    object->size = size ? strtoull(size, NULL, 10) : 0;
    if (!decimal_parse(client_header(client, HEADER_ENCRYPTED_SIZE), &object->encrypted_size))
        object->encrypted_size = 0;
    if (!md5 || md5_parse(md5, object->md5))
        object->md5[0] = 0;

    if (!decimal_parse(client_header(client, HEADER_STORED_SIZE), &object->stored_size))
        object->stored_size = object->encrypted_size ? object->encrypted_size : object->size;
    const char *stored_md5 = client_header(client, HEADER_STORED_MD5);
    if (!stored_md5 || md5_parse(stored_md5, object->stored_md5))
        memcpy(object->stored_md5, object->md5, sizeof object->md5);
    return true;
}

/* The index separates a key from its versions with the byte 1 (version.h). A longer key whose next
 * byte is 1 may therefore be listed before or among the wanted key's versions, and does not end
 * them. */
bool versions_is_past(size_t len, const struct key *listed)
{
    return listed->len > len && listed->bytes[len] != '\1';
}

void versions_begin(struct version_list *list, struct client *client, const struct key *key)
{
    *list = (struct version_list){
        .objects = {.client = client, .prefix = &list->key, .quiet = true, .versions = true}};
    buf_add(&list->key, key->bytes, key->len);
}

enum status versions_next(struct version_list *list, struct listed_object *entry)
{
    for (;;) {
        enum status st = object_list_next(&list->objects, entry);
        if (st || entry->key.len == list->key.len)
            return st;
        if (versions_is_past(list->key.len, &entry->key))
            return ST_NOT_FOUND;
    }
}

void versions_end(struct version_list *list)
{
    object_list_free(&list->objects);
    buf_free(&list->key);
}

/*
 * object_list_next() also returns ST_PEER for a response that is no list of versions. The HTTP
 * status of that response is then the reason.
 */
void versions_why_unlisted(const struct client *client, enum status st, struct buf *why)
{
    if (st == ST_PEER && client_status(client) == 200)
        buf_addf(why, ": %s sent an invalid response", client_responder(client));
    else
        client_why(client, st == ST_PEER && client_status(client) ? ST_OK : st, why);
}

void versions_advise(const char *path, enum bucket_versioning state, struct buf *why)
{
    char bucket[KEY_BUCKET_MAX + 1];
    buf_adds(why,
             state == BUCKET_UNVERSIONED
                 ? "The bucket has no versioning, so it keeps no deleted or overwritten objects"
                 : "Only a bucket with versioning keeps deleted and overwritten objects");
    if (!settings_bucket_of(path, bucket))
        return;

    buf_adds(why, ". To keep them from now on, run 'larder bucket ");
    key_encode(why, bucket, strlen(bucket));
    buf_addf(why, "%s --versioning on'", state == BUCKET_ABSENT ? " --create" : "");
}
