/*
 * Moves the versions of an object to the keys under which the index keeps them (history.h).
 *
 * A scan returns an object's null version first, and then the other versions from newest to oldest.
 * The first of those that still exists is compared with the null version, which settles what the
 * object's key holds. The entries that this affects are stored together, after all others of the
 * object. An interrupted reconciliation may thus leave a version under two keys, but never under
 * none.
 *
 * Until then, struct recovery_history holds back two entries: `own` for the object's key, and
 * `null` for the null version's version key. The null version starts out in `own`, and
 * displace_null() moves it. An entry is stored only if its flag `changed` is set.
 */
#include "tools/larder/recovery/history.h"

#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/placement/shard_map.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/resolve.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/output.h"

enum { UNREADABLE_SHOWN = 20 };

static const struct version_id null_id = {VERSION_NULL, 0};

bool history_alternate_key(struct key *alternate, const struct key *home)
{
    if (!key_is_internal(home->bytes, home->len))
        return version_key(alternate, home, null_id) == ST_OK;
    /* A delete marker never moves, but its files are listed under the object's key while they are
     * being written. */
    enum version_kind kind = version_key_object(alternate, home).kind;
    return kind == VERSION_OBJECT || kind == VERSION_MARKER;
}

const struct record *history_find(const struct key *home, struct version_records records)
{
    struct version_parts parts;

    /* Any key but a version key is the home of a null version. */
    if (!version_key_split(home->bytes, home->len, &parts) || parts.id.kind == VERSION_SIDECAR)
        parts.id = null_id;

    const struct record *const both[] = {records.home, records.alternate};
    for (size_t i = 0; i < 2; i++)
        if (info_is_visible(both[i]) &&
            version_id_equal(parts.id, version_id_of(both[i]->generation, both[i]->naming)))
            return both[i];
    return NULL;
}

void history_name(struct buf *out, const struct key *home, char id[VERSION_ID_TEXT])
{
    struct version_parts parts;
    if (version_key_split(home->bytes, home->len, &parts) && parts.id.kind == VERSION_SIDECAR)
        parts = (struct version_parts){.key = home->bytes, .len = home->len};
    key_encode(out, parts.key, parts.len);
    (void)version_id_text(parts.id, id);
}

void history_full_name(struct buf *out, const struct key *home)
{
    char id[VERSION_ID_TEXT];
    history_name(out, home, id);
    if (id[0])
        buf_addf(out, ", version %s", id);
}

/* Keys move between shards in order, so it is enough to test the object's first and last possible
 * keys. The last is that of the sidecar of generation 0, because newer generations sort first. */
bool history_is_held(const struct shard_map *map, const struct key *home)
{
    struct key key;
    if (!map)
        return true;
    (void)version_key_object(&key, home);
    return shard_map_holds(map, key.bytes, key.len) ||
           (!version_sidecar_key(&key, &key, 0) && shard_map_holds(map, key.bytes, key.len));
}

/* --- The earlier index --- */

/* Returns the earlier record as resolve() needs it: the version's replicas from either key, and the
 * remaining work of the home key. The result shares its memory with the records. */
static struct record earlier_record(const struct key *home, struct version_records records)
{
    const struct record *version = history_find(home, records);
    struct record view = version ? *version : (struct record){};
    const struct record work = records.home ? *records.home : (struct record){};
    if (version == records.home)
        return view;

    /* The version is under its alternate key, or the earlier index lacks it. In both cases, the
     * garbage and the tombstone come from the record of the home key. */
    view.garbage = work.garbage;
    view.has_tombstone = work.has_tombstone;
    view.tombstone = work.tombstone;
    view.holders = work.holders;
    view.holder_count = work.holder_count;
    view.maybes = work.maybes;
    view.maybe_count = work.maybe_count;

    /* Without the version, the home key's state applies too, such as KEY_DELETED. But if that key
     * is live or unlinked, its state belongs to another version. */
    if (!version && !info_is_visible(&work))
        view.state = work.state;
    return view;
}

/* --- Moving records --- */

/* Moves the version in `from` to `to`, which must have none, with the garbage of its generation.
 * The tombstone and all other garbage stay behind. */
static void move_version(struct record *to, struct record *from)
{
    record_copy_version(to, from);
    for (size_t i = from->garbage.count; i-- > 0;) {
        const struct garbage_entry *file = &from->garbage.list[i];
        if (file->generation != to->generation)
            continue;
        record_add_garbage(to, file->generation, file->naming, garbage_file(file));
        record_drop_file(from, file);
    }

    from->under_replicated = from->suspect = false;
    from->md5_pending = 0;
    from->state = from->has_tombstone ? KEY_DELETED : KEY_ABSENT;
    record_clear_files(from);
}

/* Passes an entry to the caller, unless its key belongs to another shard. */
static enum status store(const struct recovery_history *history, struct history_entry entry)
{
    if (history->map && !shard_map_holds(history->map, entry.key->bytes, entry.key->len))
        return ST_OK;
    return history->store(history->arg, &entry);
}

/* Moves the null version, if there is one, from the object's key to its version key. An unlinked
 * object is deleted instead, as the master does when it writes a newer version. */
static void displace_null(struct recovery_history *history)
{
    if (!info_is_visible(&history->own.record))
        return;
    if (history->own.record.state == KEY_UNLINKED) {
        history->own.changed = history->own.reread = true;
        record_mark_deleted(&history->own.record);
        return;
    }

    /* If the earlier index has no entry under the null version's version key (`had_null`), the move
     * is new. Both entries must then be stored, and the metadata for that key must be read.
     * Otherwise the version only takes along the flags that it had in `own`. */
    history->null.changed = history->own.changed || !history->had_null;
    history->null.reread = history->own.reread || !history->had_null;
    history->null.is_known = history->own.is_known;
    history->own.changed |= !history->had_null;
    move_version(&history->null.record, &history->own.record);
}

/* Stores the entries that were held back for the current object. */
static enum status store_held(struct recovery_history *history)
{
    struct held_record *own = &history->own;
    struct held_record *null = &history->null;
    enum status st = ST_OK;

    /* A delete marker never stays under the object's key. */
    if (naming_is_marker(own->record.naming))
        displace_null(history);

    /* The earlier index has an entry under the null version's version key, but that version is now
     * gone or belongs under the object's key. Storing the empty `null` removes the old entry, and
     * the object's key is stored again with it. */
    if (history->had_null && !info_is_visible(&null->record))
        null->changed = own->changed = own->reread = true;

    /* All entries but the last have `more` set, so that they are committed together. */
    if (history->vacated.len)
        st = store(history,
                   (struct history_entry){&history->vacated, &(struct record){}, .more = true});
    if (!st && null->changed) {
        struct key key;
        st = version_key(&key, &history->object, null_id);
        if (!st)
            st = store(history, (struct history_entry){&key, &null->record, null->reread,
                                                       own->changed, null->is_known});
    }
    if (!st && own->changed)
        st = store(history, (struct history_entry){&history->object, &own->record, own->reread,
                                                   false, own->is_known});
    return st;
}

static bool has_generation(const struct record *record, uint64_t generation)
{
    return info_is_visible(record) && record->generation == generation;
}

/* Returns the earliest time that the files of generation 0 have, by the master's clock or a volume
 * server's. Returns 0 if there is no such file, or if one lacks a time. */
static uint64_t first_written(const struct scan_list *files)
{
    uint64_t earliest = UINT64_MAX;
    for (size_t i = 0; i < files->count; i++) {
        const struct scan_file *file = &files->items[i];
        uint64_t time = file->created < file->modified ? file->created : file->modified;
        if (file->generation == 0 && time < earliest)
            earliest = time;
    }
    return earliest == UINT64_MAX ? 0 : earliest;
}

/* Generation 0 is used again after a deletion. A sidecar that was in quarantine before the present
 * object was written belongs to an earlier one, and is dropped from the group. */
static void drop_earlier_sidecars(const struct recovery_history *history, struct scan_group *group,
                                  const struct version_parts *parts)
{
    struct scan_list *list = &group->quarantined;
    size_t kept = 0;
    if (parts->id.generation ||
        key_order(parts->key, parts->len, history->object.bytes, history->object.len) != 0)
        return;

    for (size_t i = 0; i < list->count; i++)
        if (!list->items[i].modified || list->items[i].modified >= history->first_written_ms)
            list->items[kept++] = list->items[i];
    list->count = kept;
}

/* Stores the sidecar that was held back, if there is one. It is deleted unless its version exists.
 * `next` is the version that follows it in the scan, or NULL. */
static enum status store_sidecar(struct recovery_history *history, const struct record *next)
{
    const struct key *key = &history->sidecar_key;
    struct record *record = &history->sidecar.record;
    struct version_parts parts;
    if (!key->len)
        return ST_OK;

    (void)version_key_split(key->bytes, key->len, &parts);
    bool has_version = has_generation(next, parts.id.generation) ||
                       has_generation(&history->own.record, parts.id.generation) ||
                       has_generation(&history->null.record, parts.id.generation);
    if (!has_version)
        record_mark_deleted(record);
    else if (history->sidecar_is_lost)
        history->lost_count++;
    else
        history->report_uncertain(history->arg, key);

    enum status st =
        store(history, (struct history_entry){key, record, .reread = history->sidecar.reread});
    record_free(record);
    history->sidecar_key.len = 0;
    return st;
}

enum status history_finish(struct recovery_history *history, enum status st)
{
    if (!st)
        st = store_sidecar(history, NULL);
    if (!st)
        st = store_held(history);

    record_free(&history->own.record);
    record_free(&history->null.record);
    record_free(&history->sidecar.record);
    history->own = history->null = (struct held_record){};
    history->object.len = history->vacated.len = history->sidecar_key.len = 0;
    history->had_null = history->found_newest = false;
    history->first_written_ms = 0;
    return st;
}

/* Stores a sidecar or a version other than the null version, or holds the version back for the
 * object's key. `stored` are its records in the earlier index. */
static enum status place_version(struct recovery_history *history, const struct key *home,
                                 struct version_records stored, struct held_record *version)
{
    struct held_record *own = &history->own;
    struct record *record = &version->record;

    /* The version was current if the earlier index had it under the object's key. */
    bool was_current = history_find(home, (struct version_records){NULL, stored.alternate});

    /* The first version that exists is the newest, unless the null version is newer. */
    bool is_newest = false;
    if (!history->found_newest && info_is_visible(record) && !naming_is_null(record->naming)) {
        history->found_newest = true;
        is_newest = !info_is_visible(&own->record) || own->record.generation < record->generation;
    }
    if (is_newest)
        displace_null(history);

    /*
     * The newest version moves to the object's key, unless it is a delete marker. Any entry that
     * the earlier index has under its version key is removed.
     */
    if (is_newest && !naming_is_marker(record->naming)) {
        if (stored.home)
            history->vacated = *home;

        /* The object's key must be stored, unless the earlier index has this version unchanged,
         * under that key and only there. If the version is new to that key, the metadata that the
         * index has for the key does not describe it. */
        own->changed |= version->changed || !was_current || stored.home;
        own->reread = version->reread || !was_current;
        own->is_known = version->is_known;
        move_version(&own->record, record);
        return ST_OK;
    }

    /* Any other version belongs under its home key. If it was current, it moves there from the
     * object's key, so both entries must be stored even if the version itself is unchanged. */
    own->changed |= was_current;
    if (!version->changed && !was_current)
        return ST_OK;
    return store(history,
                 (struct history_entry){home, record, version->reread, false, version->is_known});
}

static void print_problem(const struct key *home, const char *problem)
{
    SCOPED_BUF name = {};
    history_full_name(&name, home);
    output_error("%s: %s", buf_text(&name), problem);
}

/* Prints why a coded object cannot be read, and how to recover it. Once clients have written, a
 * second copy of the disks would undo their changes. */
static void name_unreadable(const struct key *home, bool lacks_manifest)
{
    SCOPED_BUF name = {};
    history_full_name(&name, home);
    output_error("%s: cannot be read, because %s", buf_text(&name),
                 lacks_manifest
                     ? "its fragments lack the attribute with their manifest. Before any client "
                       "writes, copy the disks again with 'rsync -aX' and repeat the recovery. "
                       "Otherwise, see larder-erasure(7), 'Recover an object with cat'"
                     : "too few of its fragments were found; see "
                       "larder-recovery(7), 'Recover objects from an old disk'");
}

enum status history_add(struct recovery_history *history, struct scan_group *group,
                        const struct version_records *earlier, struct resolution *resolution)
{
    const struct version_records stored = earlier ? *earlier : (struct version_records){};
    const struct record known = earlier_record(&group->key, stored);
    struct version_parts parts;
    bool is_history = version_key_split(group->key.bytes, group->key.len, &parts);
    bool is_sidecar = key_is_sidecar(&group->key);

    if (is_sidecar)
        drop_earlier_sidecars(history, group, &parts);
    enum status st = resolve(history->resolver, group, earlier ? &known : NULL, resolution);
    struct held_record version = {.record = resolution->record,
                                  .changed = !earlier || resolution->change != RESOLVE_SAME ||
                                             resolution->reread,
                                  .reread = resolution->reread};

    /* The earlier index's metadata still applies if generation and MD5 are unchanged. */
    version.is_known = !resolution->reread && info_is_visible(&known) &&
                       has_generation(&version.record, known.generation) &&
                       strcmp(known.md5, version.record.md5) == 0;
    record_init(&resolution->record); /* `version` owns the record now. */

    if (!st && resolution->may_hide_newer)
        print_problem(&group->key, "a file that is not served may be newer; see "
                                   "larder-recovery(7), 'Extra files'");
    if (!st && resolution->may_be_abandoned)
        print_problem(&group->key, "left out a version, because only disks that missed a takeover "
                                   "have it; see larder-recovery(7), 'A machine returns'");
    if (!st && resolution->lacks_fragments) {
        history->unreadable_count++;
        if (history->unreadable_count <= UNREADABLE_SHOWN)
            name_unreadable(&group->key, resolution->unproven && !version.record.manifest_count);
    }

    /* RESOLVE_KEPT yields the earlier record, without any files that were spared (resolve.h). It
     * must be stored only if there may be such files, which `may_hide_newer` says. */
    if (!st && resolution->change == RESOLVE_KEPT)
        version.changed = resolution->may_hide_newer;

    /* If this group belongs to the next object, store what was held back for the previous one. */
    if (!st && key_order(parts.key, parts.len, history->object.bytes, history->object.len) != 0) {
        st = history_finish(history, ST_OK);
        (void)version_key_object(&history->object, &group->key);
    }

    /* If the previous group was a sidecar that was held back, this group may be its version. */
    if (!st)
        st = store_sidecar(history, is_sidecar ? NULL : &version.record);

    /* Hold back a sidecar that is lost or may be old, until store_sidecar() knows whether its
     * version exists. A delete is acknowledged before its sidecar has a tombstone, so a sidecar
     * that may be old is often just a leftover of a deleted version. If the scan excludes volumes,
     * it may miss the version, so a sidecar that may be old is reported at once instead. */
    bool may_be_leftover = resolution->may_be_old && !history->has_exclusions;
    if (!st && is_sidecar && (resolution->lost || may_be_leftover)) {
        history->sidecar_key = group->key;
        history->sidecar = version;
        history->sidecar_is_lost = resolution->lost;
        return ST_OK;
    }

    if (!st && resolution->may_be_old)
        history->report_uncertain(history->arg, &group->key);
    history->lost_count += resolution->lost;

    /* Hold back the entry for the object's key, because a newer version may take its place. */
    if (!st && !is_history) {
        history->own = version;
        history->first_written_ms = first_written(&group->files);
        history->had_null = stored.alternate;

        /* The earlier index has an entry under the null version's version key, but the version was
         * not taken from that entry. Store the object's key again, and reread its metadata. */
        if (stored.alternate && history_find(&group->key, stored) != stored.alternate)
            history->own.changed = history->own.reread = true;
        return ST_OK;
    }

    if (!st)
        st = place_version(history, &group->key, stored, &version);
    record_free(&version.record);
    return st;
}
