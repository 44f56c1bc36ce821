/* See rewrite.h. The files keep their names and locations, so no intent is needed. */
#include "master/repair/rewrite.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/format/guard_keys.h"
#include "common/format/properties.h"
#include "common/format/stored_headers.h"
#include "master/buckets/table.h"
#include "master/buckets/value.h"
#include "master/context.h"
#include "master/copies/replicate.h"
#include "master/index/index.h"
#include "master/volumes/volumes.h"

struct rewrite {
    const char *request;
    struct record *rec;
    struct buf body, path;
    size_t sent;
    const char *targets[RECORD_REPLICAS_MAX];
    size_t count;
    struct replicate *rep;
    void (*done)(void *arg, bool stored);
    void *arg;
};

static void rewrite_free(struct rewrite *rewrite)
{
    replicate_free(rewrite->rep);
    buf_free(&rewrite->body);
    buf_free(&rewrite->path);
    free(rewrite);
}

/* Appends what the index has of the object's content. */
static void read_content(const struct master *master, const struct key *key,
                         const struct record *rec, struct buf *body)
{
    struct buf text = BUF_INIT;
    struct meta meta;
    uint64_t generation;
    if (key_is_settings(key)) {
        const char *name = key->bytes + strlen(KEY_SETTINGS);
        const struct bucket_settings *settings = buckets_find(master->buckets, name, strlen(name));
        if (settings && settings->copy)
            buf_adds(body, settings_in_copy(settings->copy, &generation));
    } else if (!index_get_meta(master->index, key, rec, &text, &meta)) {
        properties_select(body, meta.headers);
    }
    buf_free(&text);
}

static bool has_md5(const struct buf *body, const char *md5)
{
    unsigned char digest[MD5_SIZE];
    char hex[MD5_HEX + 1];
    if (!buf_ok(body) || md5_pair(buf_text(body), body->len, NULL, 0, digest))
        return false;
    md5_hex(digest, hex);
    return !strcmp(hex, md5);
}

static void send_body(void *arg)
{
    struct rewrite *rewrite = arg;
    const struct buf *body = &rewrite->body;
    if (rewrite->sent < body->len)
        rewrite->sent +=
            replicate_data(rewrite->rep, body->data + rewrite->sent, body->len - rewrite->sent);
    if (rewrite->sent == body->len)
        replicate_end(rewrite->rep);
}

static void written(void *arg, enum status st)
{
    struct rewrite *rewrite = arg;
    struct record *rec = rewrite->rec;
    for (size_t i = 0; i < rewrite->count && !st; i++) {
        if (replicate_result(rewrite->rep, i) != REPLICA_STORED)
            continue;
        uint64_t bit = record_place_bit(rec, rewrite->targets[i]);
        rec->bad.missing &= ~bit;
        rec->bad.corrupt &= ~bit;
    }
    log_event(LOG_WARN, "janitor", "request=%s event=rewrite-from-index path=\"%s\" result=\"%s\"",
              rewrite->request, buf_text(&rewrite->path), status_text(st));
    rewrite->done(rewrite->arg, !st);
    rewrite_free(rewrite);
}

bool rewrite_start(struct worker *worker, const char *request, const struct key *key,
                   struct record *rec, void (*done)(void *arg, bool stored), void *arg)
{
    bool is_sidecar = key_is_sidecar(key);
    struct rewrite *rewrite = is_sidecar || key_is_settings(key) ? malloc(sizeof *rewrite) : NULL;
    if (!rewrite)
        return false;
    *rewrite = (struct rewrite){.request = request, .rec = rec, .done = done, .arg = arg};
    for (size_t i = 0; i < rec->place_count; i++) {
        enum volume_state state = volumes_state(worker->master->volumes, rec->places[i]);
        /* These objects may use the reserve of a full disk. */
        if (record_bad_bits(rec) >> i & 1 && (volume_writable(state) || state == VOLUME_FULL))
            rewrite->targets[rewrite->count++] = rec->places[i];
    }
    read_content(worker->master, key, rec, &rewrite->body);
    if (rewrite->count && has_md5(&rewrite->body, rec->md5) &&
        !name_path(&rewrite->path, key, rec->generation, rec->naming)) {
        bool fits = rewrite->body.len <= STORED_HEADERS_MAX;
        rewrite->rep = replicate_start(
            &(struct replicate_spec){.worker = worker,
                                     .request = request,
                                     .path = buf_text(&rewrite->path),
                                     .candidates = rewrite->targets,
                                     .candidate_count = rewrite->count,
                                     .wanted = rewrite->count,
                                     .minimum = 1,
                                     .length = (int64_t)rewrite->body.len,
                                     .type = is_sidecar ? NULL : "application/json",
                                     .headers = is_sidecar && fits ? rewrite->body.data : NULL,
                                     .digest = true,
                                     .expected_md5 = rec->md5,
                                     .resume = send_body,
                                     .done = written,
                                     .arg = rewrite});
    }
    if (!rewrite->rep) {
        rewrite_free(rewrite);
        return false;
    }
    send_body(rewrite);
    return true;
}
