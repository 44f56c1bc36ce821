/*
 * This file manipulates records in memory: their states, lists and invariants. Their text form is
 * in record_text.c.
 *
 * The lists are arrays that are searched linearly, because they normally have only a few items.
 */
#include "common/format/objects/record.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "common/format/objects/version.h"

/*
 * A transition that is not in the table is a bug. The assertion stops the process before the wrong
 * state reaches the index.
 *
 * Every state except ABSENT can lead to itself, when a version is replaced or only the work
 * changes. A key that has a version never becomes PENDING, because readers see the old version
 * until the new one is complete.
 */
void record_move(struct record *rec, enum key_state to)
{
    static const bool moves[5][5] = {
        [KEY_ABSENT] = {[KEY_PENDING] = true},
        /* The write succeeded, or it failed and its files got a tombstone or have been removed. */
        [KEY_PENDING] = {[KEY_PENDING] = true,
                         [KEY_LIVE] = true,
                         [KEY_DELETED] = true,
                         [KEY_ABSENT] = true},
        /* The object was overwritten, unlinked or deleted. */
        [KEY_LIVE] = {[KEY_LIVE] = true, [KEY_UNLINKED] = true, [KEY_DELETED] = true},
        [KEY_UNLINKED] = {[KEY_UNLINKED] = true, [KEY_LIVE] = true, [KEY_DELETED] = true},
        /* The key was written again, or all its replicas have been removed. */
        [KEY_DELETED] = {[KEY_DELETED] = true, [KEY_LIVE] = true, [KEY_ABSENT] = true},
    };
    assert(moves[rec->state][to]);
    rec->state = to;
}

const char *key_state_text(enum key_state state)
{
    static const char *const texts[] = {"absent", "pending", "live", "unlinked", "deleted"};
    return texts[state];
}

void record_init(struct record *rec)
{
    memset(rec, 0, sizeof *rec);
}

static void free_strings(char **list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        free(list[i]);
    free(list);
}

void record_free(struct record *rec)
{
    free_strings(rec->locations, rec->location_count);
    free_strings(rec->holders, rec->holder_count);
    free_strings(rec->maybes, rec->maybe_count);
    for (size_t i = 0; i < rec->garbage.count; i++)
        free(rec->garbage.list[i].location);
    free(rec->garbage.list);
    free(rec->manifests);
    record_init(rec);
}

/* --- Lists --- */

/* Appends a copy of `text`. */
static void add_string(char ***list, size_t *count, const char *text)
{
    *list = xreallocarray(*list, *count + 1, sizeof **list);
    (*list)[(*count)++] = xstrdup(text);
}

/* Removes `text` if it is present, and preserves the order of the other items. Returns the
 * removed item for the caller to free, or NULL. */
static char *take_string(char **list, size_t *count, const char *text)
{
    for (size_t i = 0; i < *count; i++)
        if (strcmp(list[i], text) == 0) {
            char *item = list[i];
            memmove(list + i, list + i + 1, (*count - i - 1) * sizeof *list);
            (*count)--;
            return item;
        }
    return NULL;
}

bool object_file_equal(struct object_file a, struct object_file b)
{
    return label_equal(a.label, b.label) && strcmp(a.location, b.location) == 0;
}

/* The new list is built first, because `files` may point into the old one. */
enum status record_set_files(struct record *rec, const struct object_file *files, size_t count)
{
    char **list = NULL;
    size_t n = 0;
    if (count > RECORD_REPLICAS_MAX)
        return ST_TOO_LARGE;

    for (size_t i = 0; i < count; i++)
        add_string(&list, &n, files[i].location);

    free_strings(rec->locations, rec->location_count);
    rec->locations = list;
    rec->location_count = n;
    for (size_t i = 0; i < count; i++)
        rec->labels[i] = files[i].label;
    rec->bad = (struct bad_replicas){};
    return ST_OK;
}

enum status record_set_replicas(struct record *rec, const char *const *locations, size_t count)
{
    struct object_file files[RECORD_REPLICAS_MAX];
    for (size_t i = 0; i < count && i < RECORD_REPLICAS_MAX; i++)
        files[i] = replica_at(locations[i]);
    enum status st = record_set_files(rec, count ? files : NULL, count);
    if (!st)
        rec->manifest_count = 0;
    return st;
}

void record_clear_files(struct record *rec)
{
    free_strings(rec->locations, rec->location_count);
    rec->locations = NULL;
    rec->location_count = rec->manifest_count = 0;
    rec->bad = (struct bad_replicas){};
}

void record_copy_files(struct record *to, const struct record *from)
{
    assert(to != from);
    record_clear_files(to);

    for (size_t i = 0; i < from->location_count; i++) {
        to->labels[i] = from->labels[i];
        add_string(&to->locations, &to->location_count, from->locations[i]);
    }
    for (size_t i = 0; i < from->manifest_count; i++)
        record_set_manifest(to, &from->manifests[i]);
}

void record_copy_version(struct record *to, const struct record *from)
{
    record_copy_files(to, from);

    to->state = from->state;
    to->generation = from->generation;
    to->naming = from->naming;
    memcpy(to->md5, from->md5, sizeof to->md5);
    to->bad = from->bad;
    to->under_replicated = from->under_replicated;
    to->suspect = from->suspect;
    to->loss_acknowledged = from->loss_acknowledged;
    to->since = from->since;
    to->md5_pending = from->md5_pending;
    to->inherited |= from->inherited;
}

enum status record_add_file(struct record *rec, struct object_file file)
{
    if (rec->location_count == RECORD_REPLICAS_MAX)
        return ST_TOO_LARGE;
    rec->labels[rec->location_count] = file.label;
    add_string(&rec->locations, &rec->location_count, file.location);
    return ST_OK;
}

static struct manifest *find_manifest(const struct record *rec, struct code code)
{
    for (size_t i = 0; i < rec->manifest_count; i++)
        if (code_equal(rec->manifests[i].code, code))
            return &rec->manifests[i];
    return NULL;
}

const struct manifest *record_manifest(const struct record *rec, struct code code)
{
    return find_manifest(rec, code);
}

void record_set_manifest(struct record *rec, const struct manifest *manifest)
{
    assert(manifest->code.data);
    struct manifest *slot = find_manifest(rec, manifest->code);
    if (!slot) {
        rec->manifests = xreallocarray(rec->manifests, rec->manifest_count + 1, sizeof *slot);
        slot = &rec->manifests[rec->manifest_count++];
    }

    *slot = *manifest;
}

const char *record_file_md5(const struct record *rec, struct label label)
{
    if (!label_is_fragment(label))
        return rec->md5;
    const struct manifest *manifest = find_manifest(rec, label.code);
    return manifest ? manifest->fragments[label.number - 1] : "";
}

bool record_names_file(const struct record *rec, const struct key *key, uint64_t generation,
                       enum naming naming, struct label label)
{
    if (generation != rec->generation)
        return false;
    if (naming == rec->naming)
        return true;

    /* In these cases, larder's naming and minikeyvalue's give the same name. */
    return !generation && (label_is_fragment(label) || name_is_same_in_both(key));
}

/* Returns the garbage entry for a file, or NULL. The list has at most one. */
static struct garbage_entry *find_garbage(const struct record *rec, uint64_t generation,
                                          enum naming naming, struct object_file file)
{
    for (size_t i = 0; i < rec->garbage.count; i++) {
        struct garbage_entry *copy = &rec->garbage.list[i];
        if (copy->generation == generation && copy->naming == naming &&
            object_file_equal(garbage_file(copy), file))
            return copy;
    }
    return NULL;
}

void record_add_garbage(struct record *rec, uint64_t generation, enum naming naming,
                        struct object_file file)
{
    record_add_late_garbage(rec, generation, naming, file, 0);
}

void record_add_late_garbage(struct record *rec, uint64_t generation, enum naming naming,
                             struct object_file file, uint64_t due)
{
    struct garbage_list *garbage = &rec->garbage;
    struct garbage_entry *listed = find_garbage(rec, generation, naming, file);
    if (listed) {
        listed->due = due > listed->due ? due : listed->due;
        return;
    }

    garbage->list = xreallocarray(garbage->list, garbage->count + 1, sizeof *garbage->list);
    garbage->list[garbage->count++] =
        (struct garbage_entry){generation, naming, file.label, xstrdup(file.location), due};
}

bool garbage_is_due(const struct garbage_entry *file, uint64_t now)
{
    enum { KEPT_MAX_MS = 25 * 3600 * 1000 }; /* --grace and --upload-pause are at most a day. */
    return file->due <= now || (file->due - now > KEPT_MAX_MS && file->due != UINT64_MAX);
}

bool record_has_due(const struct record *rec, uint64_t now)
{
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (garbage_is_due(&rec->garbage.list[i], now))
            return true;

    bool needs_repair =
        rec->under_replicated || rec->suspect || record_bad_bits(rec) || rec->md5_pending;
    bool has_tombstone_work = rec->has_tombstone || rec->holder_count || rec->maybe_count;
    bool only_repair = needs_repair && !has_tombstone_work;
    return rec->garbage.count == 0 && !only_repair;
}

static void add_once(char ***list, size_t *count, const char *text)
{
    if (!text_is_listed(*list, *count, text))
        add_string(list, count, text);
}

/* A location is either a holder or a maybe, not both. */
void record_add_holder(struct record *rec, const char *location)
{
    add_once(&rec->holders, &rec->holder_count, location);
    free(take_string(rec->maybes, &rec->maybe_count, location));
}

void record_add_maybe(struct record *rec, const char *location)
{
    if (!text_is_listed(rec->holders, rec->holder_count, location))
        add_once(&rec->maybes, &rec->maybe_count, location);
}

/* Turns all holders into maybes, because the tombstone now covers a later generation than their
 * tombstone files do. */
static void demote_holders(struct record *rec)
{
    for (size_t i = 0; i < rec->holder_count; i++)
        add_once(&rec->maybes, &rec->maybe_count, rec->holders[i]);

    free_strings(rec->holders, rec->holder_count);
    rec->holders = NULL;
    rec->holder_count = 0;
}

void record_drop_file(struct record *rec, const struct garbage_entry *file)
{
    struct garbage_list *garbage = &rec->garbage;
    struct garbage_entry *copy =
        find_garbage(rec, file->generation, file->naming, garbage_file(file));
    if (!copy)
        return;

    free(copy->location);
    garbage->count--;
    memmove(copy, copy + 1, (size_t)(garbage->list + garbage->count - copy) * sizeof *copy);
}

/* Nothing is freed until all entries have been compared, because `file` may belong to one. */
void record_drop_garbage(struct record *rec, uint64_t generation, struct object_file file)
{
    struct garbage_entry *list = rec->garbage.list;
    size_t kept = 0;

    /* Move the entries that stay to the front, and the others to the end. */
    for (size_t i = 0; i < rec->garbage.count; i++) {
        struct garbage_entry entry = list[i];
        if (entry.generation == generation && object_file_equal(garbage_file(&entry), file))
            continue;
        list[i] = list[kept];
        list[kept++] = entry;
    }

    while (rec->garbage.count > kept)
        free(list[--rec->garbage.count].location);
}

/* The holder is freed last, because `location` may point to it. */
void record_drop_holder(struct record *rec, const char *location)
{
    char *holder = take_string(rec->holders, &rec->holder_count, location);
    free(take_string(rec->maybes, &rec->maybe_count, location));
    free(holder);
}

enum status record_fingerprint(const struct record *rec, char hex[MD5_HEX + 1])
{
    SCOPED_BUF text = {};
    unsigned char digest[MD5_SIZE];
    char label[LABEL_TEXT];
    buf_addf(&text, "%s\n", rec->md5);
    for (size_t i = 0; i < rec->location_count; i++)
        buf_addf(&text, "%s%s\n", rec->locations[i],
                 label_is_fragment(rec->labels[i]) ? label_text(rec->labels[i], label) : "");

    enum status st = md5_pair(text.data, text.len, NULL, 0, digest);
    if (!st)
        md5_hex(digest, hex);
    return st;
}

uint64_t record_file_bit(const struct record *rec, struct object_file file)
{
    for (size_t i = 0; i < rec->location_count && i < RECORD_REPLICAS_MAX; i++)
        if (object_file_equal(record_file(rec, i), file))
            return UINT64_C(1) << i;
    return 0;
}

uint64_t record_bad_bits(const struct record *rec)
{
    return rec->bad.missing | rec->bad.corrupt;
}

bool record_is_lost(const struct record *rec)
{
    return rec->location_count &&
           !form_is_readable(rec->labels, rec->location_count, ~record_bad_bits(rec));
}

uint64_t record_suspect_since(const struct record *rec)
{
    if (!rec->suspect)
        return 0;
    return rec->since ? rec->since : 1;
}

bool bad_replicas_equal(struct bad_replicas a, struct bad_replicas b)
{
    return a.missing == b.missing && a.corrupt == b.corrupt;
}

/* Tombstone files from an earlier deletion name an older generation, so they would not cover this
 * version in a rebuild. demote_holders() causes them to be written again. */
void record_entomb(struct record *rec, uint64_t generation)
{
    if (rec->has_tombstone && rec->tombstone >= generation)
        return;

    rec->has_tombstone = true;
    rec->tombstone = generation;
    demote_holders(rec);
}

void record_mark_deleted(struct record *rec)
{
    /* All files of the version become garbage, and the tombstone must cover all garbage. */
    for (size_t i = 0; i < rec->location_count; i++)
        record_add_garbage(rec, rec->generation, rec->naming, record_file(rec, i));
    for (size_t i = 0; i < rec->garbage.count; i++)
        record_entomb(rec, rec->garbage.list[i].generation);
    record_clear_files(rec);

    record_move(rec, KEY_DELETED);
    rec->generation = 0;
    rec->md5[0] = 0;
    rec->md5_pending = 0;
    rec->under_replicated = rec->suspect = false;
    rec->since = 0;

    /* The files of a deleted key are not kept for readers (--grace). */
    for (size_t i = 0; i < rec->garbage.count; i++)
        rec->garbage.list[i].due = 0;
}

/* A rebuilt index may have forgotten earlier generations. Using the current time as a minimum
 * avoids repeating them. A clock that goes backwards is harmless, because the result also exceeds
 * every generation in the record. */
bool record_is_intent(const struct record *rec, const struct garbage_entry *file)
{
    if (record_entombs(rec, file->generation))
        return false;
    if (!rec->location_count)
        return true;

    /* A later version does not supersede one that has an ID, and takes its garbage along. */
    if (!naming_is_null(file->naming))
        return file->generation != rec->generation;
    return file->generation > rec->generation;
}

uint64_t record_next_generation(const struct record *rec, uint64_t now_ms)
{
    if (rec->state == KEY_ABSENT)
        return 0;

    uint64_t known = rec->generation;
    if (rec->has_tombstone && rec->tombstone > known)
        known = rec->tombstone;
    for (size_t i = 0; i < rec->garbage.count; i++)
        if (rec->garbage.list[i].generation > known)
            known = rec->garbage.list[i].generation;

    return known + 1 > now_ms ? known + 1 : now_ms;
}

/* --- Invariants, which are numbered in record.h --- */

static bool lists_current_replica_as_garbage(const struct record *rec, const struct key *key)
{
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct garbage_entry *copy = &rec->garbage.list[i];
        if (record_names_file(rec, key, copy->generation, copy->naming, copy->label) &&
            record_has_file(rec, garbage_file(copy)))
            return true;
    }
    return false;
}

static bool has_wrong_manifest(const struct record *rec)
{
    for (size_t i = 0; i < rec->manifest_count; i++) {
        const struct manifest *manifest = &rec->manifests[i];
        bool is_right = rec->md5[0] && strcmp(manifest->md5, rec->md5) == 0;
        for (size_t n = 0; n < code_fragments(manifest->code); n++)
            is_right &= strlen(manifest->fragments[n]) == MD5_HEX;
        if (!is_right && form_files(rec->labels, rec->location_count, manifest->code))
            return true;
    }
    return false;
}

unsigned record_violations(const struct record *rec, const struct key *key)
{
    if (rec->state != KEY_LIVE && rec->state != KEY_UNLINKED)
        return rec->location_count ? 1U << 2 : 0;

    unsigned violations = 0;
    if (rec->location_count == 0 || rec->location_count > RECORD_REPLICAS_MAX)
        violations |= 1U << 1;
    if (lists_current_replica_as_garbage(rec, key))
        violations |= 1U << 3;

    /*
     * The tombstone of an object's own key covers only null versions, while that of a history key
     * covers any naming.
     */
    struct version_parts parts;
    if (rec->has_tombstone && rec->tombstone >= rec->generation &&
        (naming_is_null(rec->naming) || version_key_split(key->bytes, key->len, &parts)))
        violations |= RECORD_ENTOMBS_CURRENT;
    if (has_wrong_manifest(rec))
        violations |= 1U << 5;
    return violations;
}

bool record_check(const struct record *rec, const struct key *key)
{
    static const char *const errors[RECORD_INVARIANTS + 1] = {
        [1] = "the object has no replicas, or too many",
        [2] = "the key has replicas but no object",
        [3] = "a replica of the current version is on the garbage list",
        [4] = "a tombstone covers the current version",
        [5] = "a manifest is incomplete, or describes another object"};
    unsigned violations = record_violations(rec, key) & ~rec->inherited;
    if (!violations)
        return true;

    SCOPED_BUF text = {};
    key_encode(&text, key->bytes, key->len);
    for (unsigned n = 1; n <= RECORD_INVARIANTS; n++)
        if (violations >> n & 1)
            log_event(LOG_ERROR, "index",
                      "event=invariant-violated key=\"%s\" invariant=%u error=\"%s\" advice=\"The "
                      "change was refused. This is a bug in larder; please report it\"",
                      buf_text(&text), n, errors[n]);
    return false;
}
