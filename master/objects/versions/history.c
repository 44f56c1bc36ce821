/* This file reads the versions of a locked key, and decides how versioning affects an edit. */
#include "master/objects/versions/history.h"

#include <string.h>

#include "common/base/alloc.h"
#include "common/base/table.h"
#include "master/context.h"

/* Reads the record under the version key for `id`. Returns ST_NOT_FOUND if it has no version. */
static enum status read_version(const struct edit *edit, struct version_id id,
                                struct edit_version *found)
{
    record_init(&found->rec);
    if (version_key(&found->key, &edit->key, id))
        return ST_NOT_FOUND;
    return index_get(edit->worker->master->index, &found->key, &found->rec);
}

enum status history_before(const struct edit *edit, uint64_t generation, struct edit_version *found)
{
    struct index *index = edit->worker->master->index;
    struct version_id id = {VERSION_NONE, 0};
    record_init(&found->rec);
    if (!index_may_have_history(index, &edit->key))
        return ST_NOT_FOUND;

    enum status st = index_version_before(index, &edit->key, generation, &id);
    if (st && st != ST_NOT_FOUND)
        return st;

    /* The null version's key does not show its generation, so it is always a candidate. */
    st = read_version(edit, (struct version_id){VERSION_NULL, 0}, found);
    if (st && st != ST_NOT_FOUND)
        return st;
    if (!st && found->rec.generation < generation && found->rec.generation >= id.generation)
        return ST_OK;

    record_free(&found->rec);
    return id.kind == VERSION_NONE ? ST_NOT_FOUND : read_version(edit, id, found);
}

/* Gets the generation of the version that history_before() finds. */
static enum status generation_before(const struct edit *edit, uint64_t generation, uint64_t *before)
{
    struct edit_version version;
    enum status st = history_before(edit, generation, &version);
    *before = version.rec.generation;
    record_free(&version.rec);
    return st;
}

enum status history_null_generation(const struct edit *edit, uint64_t *generation)
{
    struct edit_version null;
    *generation = edit->rec.generation;
    if (edit->rec.location_count && naming_is_null(edit->rec.naming))
        return ST_OK;

    enum status st = read_version(edit, (struct version_id){VERSION_NULL, 0}, &null);
    *generation = null.rec.generation;
    record_free(&null.rec);
    return st;
}

enum status history_mode(struct edit *edit, struct history_mode *mode)
{
    *mode = (struct history_mode){.versioning = VERSIONING_NEVER};
    if (key_is_internal(edit->key.bytes, edit->key.len))
        return ST_OK;

    const struct bucket_settings *settings =
        bucket_settings_of(edit->worker->master, edit->key.bytes, edit->key.len);
    const char *lock = settings->text[SETTING_OBJECT_LOCK];
    if (settings->unknown) {
        edit->why = SETTINGS_UNKNOWN;
        return ST_LAGGING;
    }

    mode->versioning = settings->versioning;
    if (edit->op.ignores_suspension && mode->versioning == VERSIONING_SUSPENDED)
        mode->versioning = VERSIONING_ENABLED;
    mode->lock_fingerprint = lock ? hash_bytes(0, lock, strlen(lock)) : 0;
    if (mode->versioning != VERSIONING_NEVER)
        return ST_OK;

    /*
     * A key can have versions although its bucket has no versioning, if the settings were lost or
     * an earlier release's DeleteBucket has cleared them during a write. Such a key is treated as
     * if versioning were suspended, so that its versions stay, and stay in order.
     *
     * If the key's own record is not a null version, that proves that the key has versions.
     * Otherwise its version keys are searched, unless the bucket has never had settings.
     */
    uint64_t newest;
    enum status st = ST_OK;
    if (naming_is_null(edit->rec.naming))
        st = settings->number ? generation_before(edit, UINT64_MAX, &newest) : ST_NOT_FOUND;

    /* ST_OK here means that the key has versions, and ST_NOT_FOUND that it has none. */
    if (!st)
        mode->versioning = VERSIONING_SUSPENDED;
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* If the object's own key has a version, that is the newest. Otherwise the newest is a marker. */
enum status history_is_newest(const struct edit *edit, bool *newest)
{
    const struct record *named = &edit->named->rec;
    uint64_t generation = edit->rec.generation;
    enum status st = ST_OK;
    *newest = false;
    if (!edit->rec.location_count && !naming_is_marker(named->naming))
        return ST_OK;
    if (!edit->rec.location_count)
        st = generation_before(edit, UINT64_MAX, &generation);
    *newest = !st && generation == named->generation;
    return st;
}

/* A generation is a time in milliseconds. If it is less than BURST_MS ahead of the clock, quick
 * writes explain that. A larger lead is rounded up to a multiple of STRIDE_MS. */
enum { STRIDE_MS = 65536, BURST_MS = 1000 /* Many writes in a row can be this far ahead. */ };

/*
 * Returns the generation of a new version, which must be at least `lowest`. That is normally the
 * present time. It is `lowest` itself if that is only slightly ahead, or if `now_ms` is 0.
 *
 * If `lowest` is far ahead, the key was last written under a clock that was ahead. The result is
 * then the present time plus enough multiples of STRIDE_MS, so that it still advances with the
 * clock. Returning `lowest` would repeat the ID of the newest version after that version has been
 * deleted.
 */
static uint64_t generation_from(uint64_t lowest, uint64_t now_ms)
{
    if (lowest <= now_ms)
        return now_ms;
    uint64_t lead = lowest - now_ms;
    if (!now_ms || lead < BURST_MS)
        return lowest;
    return now_ms + (lead + STRIDE_MS - 1) / STRIDE_MS * STRIDE_MS;
}

bool history_could_repeat(uint64_t generation, uint64_t now_ms)
{
    /* generation_from() may add any multiple of STRIDE_MS to the present time. A generation that is
     * far ahead can therefore be chosen again whenever its lead is close to such a multiple. */
    return now_ms && generation >= now_ms && (generation - now_ms) % STRIDE_MS < BURST_MS;
}

enum status history_next_generation(const struct edit *edit, enum naming naming, uint64_t now_ms,
                                    uint64_t *generation)
{
    uint64_t newest = 0;
    enum status st = ST_OK;
    if (!edit->rec.location_count)
        st = generation_before(edit, UINT64_MAX, &newest);
    if (st && st != ST_NOT_FOUND)
        return st;

    uint64_t lowest = record_next_generation(&edit->rec, 0);
    *generation = generation_from(lowest > newest ? lowest : newest + 1, now_ms);

    /* Skip the ID of a deleted version whose tombstone is still there. This looks up one key at a
     * time, because a scan of the work would have to pass the entries of all recent writes. */
    for (st = ST_OK; !st && !naming_is_null(naming); ++*generation) {
        struct edit_version used;
        record_init(&used.rec);
        st = version_key(&used.key, &edit->key, version_id_of(*generation, naming));
        if (!st)
            st = index_get_all(edit->worker->master->index, &used.key, &used.rec);
        bool is_unused = used.rec.state == KEY_ABSENT;
        record_free(&used.rec);
        if (is_unused)
            break;
    }
    return st;
}

/* Sets edit->named to the version that the operation names, which is stored either under the key
 * itself or under its version key. */
static enum status find_named(struct edit *edit)
{
    const struct record *rec = &edit->rec;
    edit->named = xcalloc(1, sizeof *edit->named);

    if (!rec->location_count ||
        !version_id_equal(edit->op.version, version_id_of(rec->generation, rec->naming)))
        return read_version(edit, edit->op.version, edit->named);
    edit->named->key = edit->key;
    return index_get_all(edit->worker->master->index, &edit->key, &edit->named->rec);
}

/* Compares the generation and time that the caller saw with those of a record. */
static enum status check_identity(const struct edit *edit, const struct key *key,
                                  const struct record *rec)
{
    const struct version_seen *seen = edit->op.seen;
    SCOPED_BUF text = {};
    struct meta meta;
    if (rec->state != KEY_LIVE || rec->generation != seen->generation)
        return ST_CONDITION;
    if (!seen->time_ms)
        return ST_OK;

    enum status st = index_get_meta(edit->worker->master->index, key, rec, &text, &meta);
    if (st == ST_NOT_FOUND)
        return ST_CONDITION;
    if (st)
        return st;
    return meta.time_ms == seen->time_ms ? ST_OK : ST_CONDITION;
}

/* Every change of a property gives the version's sidecar (sidecar.h) a higher generation. The
 * revision is that generation plus 2, or 1 if there is no sidecar. */
enum status history_properties_revision(struct index *index, const struct key *key,
                                        uint64_t generation, uint64_t *revision)
{
    struct edit_version sidecar;
    *revision = 1;
    if (version_sidecar_key(&sidecar.key, key, generation))
        return ST_OK;
    enum status st = index_get(index, &sidecar.key, &sidecar.rec);
    if (!st)
        *revision = sidecar.rec.generation + 2;
    record_free(&sidecar.rec);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

static enum status check_properties(const struct edit *edit)
{
    const struct version_seen *seen = edit->op.seen;
    uint64_t revision;
    if (!seen->properties_revision)
        return ST_OK;
    enum status st = history_properties_revision(edit->worker->master->index, &edit->key,
                                                 seen->generation, &revision);
    if (st)
        return st;
    return revision == seen->properties_revision ? ST_OK : ST_CONDITION;
}

/* Returns ST_CONDITION unless all versions in `seen->newer` are still noncurrent objects. An object
 * is noncurrent if it is under a version key. The null version may have been replaced by a delete
 * marker since. */
static enum status check_newer(const struct edit *edit)
{
    const struct version_seen *seen = edit->op.seen;
    enum status st = ST_OK;
    for (size_t i = 0; i < seen->newer_count && !st; i++) {
        struct edit_version newer;
        st = read_version(edit, seen->newer[i], &newer);
        if (st == ST_NOT_FOUND || (!st && naming_is_marker(newer.rec.naming)))
            st = ST_CONDITION;
        record_free(&newer.rec);
    }
    return st;
}

/* Returns ST_CONDITION if the key has a version that is older than the named one. */
static enum status check_none_older(const struct edit *edit)
{
    uint64_t older;
    enum status st = generation_before(edit, edit->named->rec.generation, &older);
    if (st == ST_NOT_FOUND)
        return ST_OK;
    if (st)
        return st;
    return ST_CONDITION;
}

/* Checks that what a background job saw (struct version_seen) is still true. */
static enum status check_seen(const struct edit *edit)
{
    const struct version_seen *seen = edit->op.seen;
    const struct edit_version *named = edit->named;
    enum status st = named ? check_identity(edit, &named->key, &named->rec)
                           : check_identity(edit, &edit->key, &edit->rec);
    if (!st)
        st = check_properties(edit);
    if (st || !named)
        return st;

    st = check_newer(edit);
    if (st)
        return st;

    bool newest;
    st = history_is_newest(edit, &newest);
    if (st)
        return st;

    if (seen->noncurrent && newest)
        return ST_CONDITION;
    if (seen->alone && !newest)
        return ST_CONDITION;
    return seen->alone ? check_none_older(edit) : ST_OK;
}

/*
 * Checks that a delete may share the key's lock with other deletes (delete_batch.h). Returns
 * ST_CONFLICT if it might change the key's own record, which is so in these cases:
 *
 * - The delete names no version.
 * - It names the null version, whose tombstone goes into that record.
 * - That record has a tombstone, or garbage such as the files of a failed write.
 * - It names the newest version.
 *
 * `found` is the result of find_named(). An error in it is returned unless one of the first three
 * cases applies.
 */
static enum status check_sharing(const struct edit *edit, enum status found)
{
    bool newest = false;
    if (!edit->named || edit->op.version.kind == VERSION_NULL || edit->rec.garbage.count ||
        edit->rec.has_tombstone)
        return ST_CONFLICT;
    enum status st = found ? found : history_is_newest(edit, &newest);
    return !st && newest ? ST_CONFLICT : st;
}

/* Returns ST_CONDITION unless the operation's predecessor is the key's newest version. */
static enum status check_predecessor(const struct edit *edit)
{
    struct version_id newest = version_id_of(edit->rec.generation, edit->rec.naming);
    if (!edit->rec.location_count) {
        struct edit_version found;
        enum status st = history_before(edit, UINT64_MAX, &found);
        newest = st ? (struct version_id){VERSION_NONE, 0}
                    : version_id_of(found.rec.generation, found.rec.naming);
        record_free(&found.rec);
        if (st && st != ST_NOT_FOUND)
            return st;
    }
    return version_id_equal(newest, edit->op.predecessor) ? ST_OK : ST_CONDITION;
}

enum status history_prepare(struct edit *edit, const struct edit_flow **flow)
{
    struct history_mode mode;
    enum status st = ST_OK;
    if (edit->op.version.kind != VERSION_NONE)
        st = find_named(edit);
    if (edit->op.shares_lock)
        st = check_sharing(edit, st);
    if (!st && edit->op.seen)
        st = check_seen(edit);
    if (!st && edit->op.has_predecessor)
        st = check_predecessor(edit);

    bool removes = *flow == &delete_flow || *flow == &unlink_flow;
    if (st || !removes)
        return st;
    st = history_mode(edit, &mode);
    if (st)
        return st;

    if (edit->named && *flow == &unlink_flow) {
        edit->why = "a version cannot be unlinked. Delete it instead, or unlink the key";
        return ST_BAD_REQUEST;
    }
    if (edit->named)
        *flow = &delete_version_flow;
    else if (mode.versioning != VERSIONING_NEVER)
        *flow = *flow == &delete_flow ? &delete_marker_flow : &unlink_marker_flow;
    return ST_OK;
}
