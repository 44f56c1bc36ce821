/*
 * This file handles PUT /admin/replica-info, with which a volume server asks for the MD5 and
 * metadata of a file that has lost its attributes (larder-protocol(7), 'Missing attributes').
 * The volume server quarantines a file that does not match the response. The master therefore
 * returns the MD5 only if its index is up to date and the record refers to exactly that file.
 *
 * The request changes nothing. It is a PUT so that it reaches the leader: a follower may still have
 * the record of an earlier object with the same file name.
 *
 * For a fragment, the MD5 and the size are its own, and Larder-Manifest has its seal.
 *
 * The response is 204 if the index has no MD5 for the key, or if the record does not name this
 * replica and generation. It is 503 if the index may be outdated, the identity is unknown, or the
 * shard or its leader is unavailable.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/format/objects/name.h"
#include "common/http/server/http_server.h"
#include "common/http/server/http_text.h"
#include "common/protocol/headers.h"
#include "master/admin/admin.h"
#include "master/context.h"
#include "master/http/input.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/repair/locked_record.h"
#include "master/shards/route.h"
#include "master/volumes/volumes.h"

#define EXPECTED "expected {\"id\":\"IDENTITY\",\"place\":\"/svXX\",\"path\":\"aa/bb/NAME\"}"

enum { BODY_MAX = 4096, DISK_MAX = 8 };

struct replica {
    struct worker *worker;
    struct http_request *req;
    struct key key;
    uint64_t generation;
    enum naming naming;
    struct label label;
    char location[VOLUME_NAME_MAX + DISK_MAX + 1];
};

/* Returns true if the record lists a file at this location, and that file has exactly this name. */
static bool is_recorded(const struct replica *replica, const struct record *rec)
{
    return record_has_file(rec, (struct object_file){replica->location, replica->label}) &&
           record_names_file(rec, &replica->key, replica->generation, replica->naming,
                             replica->label);
}

/* Appends the MD5 and, if the index has it, the metadata. */
static enum status add_description(struct buf *out, struct index *index, const struct key *key,
                                   const struct record *rec, struct label label)
{
    const char *md5 = record_file_md5(rec, label);
    SCOPED_BUF text = {};
    struct meta meta;
    enum status st = index_get_meta(index, key, rec, &text, &meta);

    buf_addf(out, "%s\n", md5);
    if (!st) {
        meta.stored_size = label_file_size(label, meta.stored_size);
        meta_encode(out, &meta, rec->generation, md5);
    }
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static void describe(const struct replica *replica)
{
    const struct master *master = replica->worker->master;
    const struct key *key = &replica->key;
    struct http_request *req = replica->req;
    SCOPED_BUF text = {}, manifest = {};
    SCOPED_RECORD rec = {};
    if (trust_miss(master) != ST_NOT_FOUND || !shards_has_history(master->shards, key)) {
        http_reply_status(req, ST_UNAVAILABLE, "the index may be outdated. Try again later");
        return;
    }

    struct key holder = *key; /* The key of the record that has the file. */
    enum status st =
        locked_record_locate(master->index, &holder, replica->generation, replica->naming);
    if (!st)
        st = index_get(master->index, &holder, &rec);
    if (!st && record_file_md5(&rec, replica->label)[0] && is_recorded(replica, &rec))
        st = add_description(&text, master->index, &holder, &rec, replica->label);
    else if (!st)
        st = ST_NOT_FOUND;

    if (!st && label_is_fragment(replica->label))
        manifest_encode(&manifest, record_manifest(&rec, replica->label.code));
    bool is_unlinked = !st && rec.state == KEY_UNLINKED;

    if (route_if_gone(replica->worker, req, key))
        return;

    if (!st && manifest.len)
        http_reply_header(req, HEADER_MANIFEST, buf_text(&manifest));
    if (is_unlinked)
        http_reply_header(req, HEADER_UNLINKED, "1");
    if (st == ST_NOT_FOUND)
        http_reply(req, 204, NULL, 0);
    else if (st)
        http_reply_status(req, st, NULL);
    else
        http_text_reply(req, 200, "text/plain", &text);
}

/* Responds once the key's shard is known. `shard` is 0 for this shard, and after a failure. */
static void located(void *arg, enum status st, unsigned shard)
{
    struct replica *replica = arg;
    if (st && st != ST_SHARD_UNAVAILABLE)
        http_reply_status(replica->req, st, NULL);
    else if (st || shard)
        route_to_shard(replica->worker, replica->req, shard);
    else
        describe(replica);
    free(replica);
}

static enum status parse(struct replica *replica, struct volumes *volumes, const struct json *json)
{
    char name[VOLUME_NAME_MAX + 1];
    const char *id = json_text(json_member(json, "id"));
    const char *disk = json_text(json_member(json, "place"));
    const char *path = json_text(json_member(json, "path"));
    if (!id || !id[0] || !disk || strlen(disk) > DISK_MAX || !path ||
        name_parse(path, strlen(path), &replica->key, &replica->generation, &replica->naming,
                   &replica->label))
        return ST_BAD_REQUEST;

    if (!volumes_with_id(volumes, id, name))
        return ST_UNAVAILABLE;
    (void)snprintf(replica->location, sizeof replica->location, "%s%s", name, disk);
    return ST_OK;
}

static void body_read(struct worker *worker, struct http_request *req, enum status st,
                      const struct buf *text, int)
{
    struct replica *replica = xmalloc(sizeof *replica);
    SCOPED_JSON *json = st ? NULL : json_parse(buf_text(text), text->len, NULL);
    if (!st)
        st = parse(replica, worker->master->volumes, json);

    if (st) {
        const char *why = NULL;
        if (st == ST_UNAVAILABLE)
            why = "no volume server has this identity";
        else if (st == ST_BAD_REQUEST)
            why = EXPECTED;
        http_reply_status(req, st, why);
        free(replica);
        return;
    }

    replica->worker = worker;
    replica->req = req;
    shards_locate_eager(worker, &replica->key, located, replica);
}

void replica_info_start(struct worker *worker, struct http_request *req)
{
    input_body(worker, req, BODY_MAX, body_read, 0, EXPECTED);
}
