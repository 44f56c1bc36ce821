/* Reads sidecars, and applies them to the objects that they describe (sidecar.h). */
#include "master/objects/versions/sidecar.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/format/objects/import_stamp.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/objects/tags.h"
#include "master/context.h"
#include "master/index/index_object.h"
#include "master/objects/failed_write.h"
#include "master/objects/reader.h"
#include "master/objects/stored.h"
#include "master/shards/map/shards.h"

enum {
    BODY_MAX = 64 * 1024, /* Ten tags of the largest size take 35 KiB. */
    TRIES = 3             /* attempts to read a sidecar that keeps being replaced */
};

/* Replaces the properties in the object's headers with those among the lines in `properties`. */
static void override(struct stored *object, const char *properties)
{
    struct buf lines = {};
    properties_omit(&lines, object->meta.headers);
    properties_select(&lines, properties);

    buf_free(&object->text);
    object->text = lines;
    object->meta.headers = buf_text(&object->text);
}

/* Replaces the import's stamp in the lines that override() has made. */
static void override_stamp(struct stored *object, const struct meta *sidecar)
{
    size_t old_len, len;
    const char *old = stored_headers_find(object->meta.headers, IMPORT_STAMP, &old_len);
    const char *stamp = old ? stored_headers_find(sidecar->headers, IMPORT_STAMP, &len) : NULL;
    if (stamp && len == old_len)
        memcpy(object->text.data + (old - object->meta.headers), stamp, len);
}

/* Applies the properties in the sidecar's stored headers. Returns ST_NO_METADATA if those are
 * shorter or longer than its body, which must then be read instead. */
static enum status override_from_headers(struct stored *object, const struct meta *sidecar)
{
    SCOPED_BUF properties = {};
    properties_select(&properties, sidecar->headers);
    if (properties.len != sidecar->stored_size)
        return ST_NO_METADATA;

    override(object, buf_text(&properties));
    override_stamp(object, sidecar);
    return ST_OK;
}

bool sidecar_lock_is_lost(const struct stored *object)
{
    size_t len;
    const char *hold = stored_headers_find(object->meta.headers, PROPERTY_LEGAL_HOLD, &len);
    return hold && len == strlen(SIDECAR_LOST) && !memcmp(hold, SIDECAR_LOST, len);
}

/* Gives the object the properties that stand for a lost sidecar (sidecar.h). Returns ST_NO_METADATA
 * unless the sidecar is lost. The retention with which the version was stored is kept, because only
 * a bypass can have shortened it. */
static enum status override_if_lost(const struct master *master, struct stored *object,
                                    const struct key *sidecar)
{
    SCOPED_RECORD rec = {};
    bool is_lost = !index_get_all(master->index, sidecar, &rec) && record_is_lost(&rec);
    if (!is_lost)
        return ST_NO_METADATA;

    SCOPED_BUF lines = {};
    size_t len;
    const char *retention = stored_headers_find(object->meta.headers, PROPERTY_RETENTION, &len);
    if (retention)
        buf_addf(&lines, PROPERTY_RETENTION ": %.*s\n", (int)len, retention);
    buf_adds(&lines, PROPERTY_LEGAL_HOLD ": " SIDECAR_LOST "\n");
    buf_adds(&lines, PROPERTY_TAGS ": " TAGS_LOST "\n");
    override(object, buf_text(&lines));
    return ST_OK;
}

/* Applies the object's sidecar, if it has one, from the local index alone. Returns ST_NO_METADATA
 * if that does not suffice. */
static enum status apply_from_index(const struct master *master, struct stored *object)
{
    struct key key;
    SCOPED_BUF text = {};
    SCOPED_RECORD rec = {};
    struct meta meta;

    /* A sidecar that has not arrived may hold a stricter ACL or a longer retention. */
    if (shards_awaits_history(master->shards, &object->key) &&
        (version_sidecar_key(&key, &object->key, object->rec.generation) ||
         !shards_is_here(master->shards, &key)))
        return ST_SHARD_UNAVAILABLE;

    if (!index_may_have_history(master->index, &object->key) ||
        key_is_internal(object->key.bytes, object->key.len) ||
        version_sidecar_key(&key, &object->key, object->rec.generation))
        return ST_OK;

    /* Unlike index_get(), this consults the key filter, which rules out most sidecars. */
    enum status st = index_get_object(master->index, &key, &rec, &text, &meta);
    if (!st)
        st = override_from_headers(object, &meta);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

bool sidecar_occupies_generation_0(const struct master *master, const struct key *key)
{
    struct key sidecar;
    SCOPED_RECORD rec = {};
    if (!index_may_have_history(master->index, key) || key_is_internal(key->bytes, key->len) ||
        version_sidecar_key(&sidecar, key, 0))
        return false;

    return index_get_all(master->index, &sidecar, &rec) || rec.state != KEY_ABSENT;
}

bool sidecar_has_failed_write(const struct master *master, const struct stored *object)
{
    struct key key;
    SCOPED_RECORD rec = {};
    if (version_sidecar_key(&key, &object->key, object->rec.generation))
        return false;
    return index_get_all(master->index, &key, &rec) || failed_write_outranks(&rec);
}

/* --- Asking the volumes --- */

struct loading {
    struct worker *worker;
    struct stored *object;
    struct stored sidecar;
    struct http_source *reader;
    struct buf body;
    unsigned tries;
    void (*done)(void *arg, enum status st);
    void *arg;
};

static void sidecar_found(void *arg, enum status st);

static void finish(struct loading *loading, enum status st)
{
    loading->done(loading->arg, st);
    reader_free(loading->reader);
    stored_free(&loading->sidecar);
    buf_free(&loading->body);
    free(loading);
}

static void body_ended(void *arg, enum status st)
{
    struct loading *loading = arg;
    if (!st) {
        override(loading->object, buf_text(&loading->body));
        finish(loading, ST_OK);
        return;
    }

    loading->tries++;
    if (loading->tries >= TRIES ||
        !stored_may_be_outdated(loading->worker->master, &loading->sidecar)) {
        finish(loading, st);
        return;
    }

    reader_free(loading->reader);
    loading->reader = NULL;
    stored_find_eager(loading->worker, &loading->sidecar, sidecar_found, loading);
}

static void sidecar_found(void *arg, enum status st)
{
    struct loading *loading = arg;
    if (st) {
        /* The sidecar was there a moment ago, so it would be wrong to report a missing key. */
        finish(loading, st == ST_NOT_FOUND ? ST_UNAVAILABLE : st);
        return;
    }

    st = override_from_headers(loading->object, &loading->sidecar.meta);
    if (st != ST_NO_METADATA) {
        finish(loading, st);
        return;
    }

    /* The headers do not suffice, so read the sidecar's body. */
    if (loading->sidecar.meta.stored_size > BODY_MAX) {
        finish(loading, ST_CORRUPT);
        return;
    }
    loading->reader = reader_collect(loading->worker, "-", &loading->sidecar, &loading->body,
                                     body_ended, loading);
}

void sidecar_apply_eager(struct worker *worker, struct stored *object,
                         void (*done)(void *arg, enum status st), void *arg)
{
    struct key key;
    enum status st = apply_from_index(worker->master, object);
    if (st == ST_NO_METADATA) {
        st = version_sidecar_key(&key, &object->key, object->rec.generation);
        if (!st)
            st = override_if_lost(worker->master, object, &key);
    }
    if (st != ST_NO_METADATA) {
        done(arg, st);
        return;
    }

    struct loading *loading = xmalloc(sizeof *loading);
    *loading = (struct loading){.worker = worker, .object = object, .done = done, .arg = arg};
    loading->sidecar.key = key;
    stored_find_eager(worker, &loading->sidecar, sidecar_found, loading);
}
