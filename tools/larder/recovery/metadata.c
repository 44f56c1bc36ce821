/* Recovers the metadata of objects, and keeps track of what is lost (metadata.h). */
#include "tools/larder/recovery/metadata.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/format/objects/guard_keys.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/meta_vote.h"
#include "common/format/objects/version.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/stored_settings.h"
#include "tools/larder/terminal/output.h"

enum { LOST_SHOWN = 20 };

/* What the replicas of one version show, in addition to their votes. */
struct evidence {
    bool unlisted;    /* A replica may have headers that its volume server did not list. */
    bool on_larder;   /* A replica is on a larder-volume. */
    bool bad_headers; /* A replica has malformed headers. */
    /* If there is no manifest, these are the sizes of the last data fragment and of any other. */
    uint64_t last_size, width;
};

/*
 * Works out from the times of the objects how far a rebuilt store has certainly come. The master
 * starts from that time (master/index/clock.h).
 *
 * The newest object's time is not reliable, because a clock that was ahead may have set it. The
 * result is therefore the last time before the first pause of more than 31 days. After a real
 * pause, that only means that an operator has to confirm the clock.
 */
enum { LAST_TIME_DAYS = 1 << 16 };

/* A zeroed struct is empty. */
struct last_time {
    /* For each day since 1970, one more than the latest millisecond of an object, or 0. */
    uint32_t days[LAST_TIME_DAYS];
};

struct metadata {
    const struct inventory *inventory;
    struct scan_reader *reader;
    struct stored_settings *settings;
    /* No master has used the disks, so they come from minikeyvalue, and no object has had tags. */
    bool is_from_mkv;
    /* These members describe the current version. */
    const struct record *record;
    bool is_empty; /* The version is known to be empty. */
    struct meta_votes votes;
    struct evidence evidence;
    struct meta meta;
    struct buf text; /* The memory for the headers in `meta`. */
    /* The totals. metadata_report() describes the counts. */
    struct last_time times;
    uint64_t lost, held, without_attributes, unknown_tags;
    uint64_t stripped; /* See metadata_count_stripped(). */
    struct buf notes;  /* A line for each of the first objects whose metadata is lost. */
};

/* Returns whether a master has used the disks. It checks the files' names as well as the owners,
 * because a copy of a disk may lack its hidden directory. */
static bool has_had_master(const struct inventory *inventory, const struct scan *scan)
{
    for (size_t i = 0; i < inventory_count(inventory); i++)
        if (inventory_volume(inventory, i)->has_owner)
            return true;
    return scan_has_larder_names(scan);
}

struct metadata *metadata_new(const struct inventory *inventory, const struct scan *scan)
{
    struct metadata *metadata = xcalloc(1, sizeof *metadata);
    metadata->inventory = inventory;
    metadata->is_from_mkv = !has_had_master(inventory, scan);
    metadata->reader = scan_reader_new(scan);
    metadata->settings = stored_settings_new(inventory, scan);
    if (metadata->settings)
        return metadata;

    metadata_free(metadata);
    return NULL;
}

void metadata_free(struct metadata *metadata)
{
    if (!metadata)
        return;
    scan_reader_free(metadata->reader);
    stored_settings_free(metadata->settings);
    meta_votes_free(&metadata->votes);
    buf_free(&metadata->text);
    buf_free(&metadata->notes);
    free(metadata);
}

/* Keeps the largest size seen for the last data fragment, and the largest for all other
 * fragments. */
static void measure_fragment(void *arg, const struct scan_file *file)
{
    struct evidence *evidence = arg;
    uint64_t *size =
        file->label.number == file->label.code.data ? &evidence->last_size : &evidence->width;
    *size = file->size > *size ? file->size : *size;
}

/* Derives the size of a coded object without an MD5 from its fragments. An object without a
 * manifest is lost, but a listing of its bucket still needs its size. */
static enum status measure_object(struct metadata *metadata, const struct key *key)
{
    const struct record *record = metadata->record;
    if (record->md5[0] || !record->location_count)
        return ST_OK;
    for (size_t i = 0; i < record->location_count; i++)
        if (!label_is_fragment(record->labels[i]) ||
            !code_equal(record->labels[i].code, record->labels[0].code))
            return ST_OK;
    return scan_each_replica(metadata->reader, key, record, measure_fragment, &metadata->evidence);
}

/* Returns the size of the object that has fragments of this code, or 0 if it is not known. Without
 * a manifest, it adds up the sizes that measure_object() found, if they fit together. */
static uint64_t coded_size(const struct metadata *metadata, struct code code)
{
    const struct manifest *manifest = record_manifest(metadata->record, code);
    const struct evidence *evidence = &metadata->evidence;
    uint64_t size = (code.data - 1U) * evidence->width + evidence->last_size;
    if (manifest)
        return manifest->size;
    return fragment_width(code, size) == evidence->width ? size : 0;
}

/* Counts a file's size, time and headers as a vote for the object's metadata. A truncated file gets
 * no vote, and neither does an empty one without a size attribute, which a crash may have left. */
static void add_vote(void *arg, const struct scan_file *file)
{
    struct metadata *metadata = arg;
    uint64_t size = file->size;
    if (label_is_fragment(file->label)) {
        size = coded_size(metadata, file->label.code);
        if (!size)
            return;
    }

    struct meta meta = {size, file->modified, file->headers ? file->headers : ""};
    bool has_attributes = file->md5[0] || file->has_expected || meta.headers[0];
    bool has_wrong_size = file->has_expected
                              ? file->expected != file->size
                              : !file->size && !metadata->is_empty && !file->is_needed;
    if (has_wrong_size)
        return;

    /* A file that seems to be encrypted, but has no label, votes for the label "lost". */
    if (file->lost_label && !lost_label_is_in(meta.headers))
        meta.headers = LOST_LABEL_LINE;
    metadata->evidence.unlisted |= file->unreadable || (has_attributes && !file->headers);
    metadata->evidence.on_larder |= inventory_volume(metadata->inventory, file->volume)->is_larder;
    metadata->evidence.bad_headers |= file->bad_headers;
    meta_votes_add(&metadata->votes, &meta, has_attributes && !file->bad_headers);
}

/* Returns whether the version has a sidecar, which overrides the lock in its own headers. */
static bool has_sidecar(struct metadata *metadata, const struct key *object, uint64_t generation)
{
    struct key key;
    struct scan_group group = {};
    if (version_sidecar_key(&key, object, generation))
        return false;

    enum status st = scan_lookup(metadata->reader, &key, &group);
    bool found = !st && group.files.count;
    scan_group_free(&group);
    return found;
}

static const char *why_lost(const struct meta *meta, enum meta_verdict verdict)
{
    if (lost_label_is_in(meta->headers))
        return LOST_LABEL_WHY;
    return verdict == META_DISPUTED ? "its replicas have different headers"
                                    : "no replica has intact attributes";
}

/* Counts an object whose metadata is lost, and names the first few for metadata_report(). */
static void note_loss(struct metadata *metadata, const struct key *object,
                      const struct record *record, enum meta_verdict verdict, bool held)
{
    char id[VERSION_ID_TEXT];
    struct buf *notes = &metadata->notes;
    metadata->held += held;
    metadata->lost++;
    if (metadata->lost > LOST_SHOWN)
        return;

    buf_adds(notes, "  ");
    key_encode(notes, object->bytes, object->len);
    if (!naming_is_null(record->naming))
        buf_addf(notes, ", version %s",
                 version_id_text(version_id_of(record->generation, record->naming), id));
    buf_addf(notes, ": %s%s\n", why_lost(&metadata->meta, verdict),
             held ? "; it has a legal hold now" : "");
}

/* Handles an object whose headers are not certain. Delete markers and internal objects do not need
 * theirs, and WebDAV volumes never had any. A file of generation 0 that has no attributes at all
 * may come from minikeyvalue, so it does not count as a loss, unless it seems encrypted. */
static void handle_doubt(struct metadata *metadata, const struct key *key,
                         const struct record *record, enum meta_verdict verdict)
{
    struct key object;
    (void)version_key_object(&object, key);
    if (!key_is_client_object(key) || naming_is_marker(record->naming) ||
        !metadata->evidence.on_larder)
        return;

    bool had_headers = metadata->evidence.bad_headers || lost_label_is_in(metadata->meta.headers);
    bool may_be_mkv = verdict == META_NO_ATTRIBUTES && !record->generation && !had_headers;
    bool is_mkv = may_be_mkv && metadata->is_from_mkv;

    /* Without its tags, the object could escape a Deny that depends on them. A disk that cannot
     * store tags is no exception, because its files may be copies. */
    bool has_lost_tags =
        verdict == META_NO_ATTRIBUTES && !is_mkv && !lost_label_is_in(metadata->meta.headers);
    if (has_lost_tags)
        meta_mark_tags_lost(&metadata->meta, &metadata->text);
    metadata->unknown_tags += has_lost_tags;
    metadata->stripped += verdict == META_NO_ATTRIBUTES && !is_mkv;

    if (may_be_mkv) {
        metadata->without_attributes++;
        return;
    }

    /* A version that may have been locked gets a legal hold. */
    bool held = record->naming == NAMING_VERSION &&
                stored_settings_may_lock(metadata->settings, &object) &&
                !has_sidecar(metadata, &object, record->generation);
    note_loss(metadata, &object, record, verdict, held);
    if (held)
        meta_add_hold(&metadata->meta, &metadata->text);
}

enum {
    DAY_MS = 24 * 3600 * 1000,
    FIRST_DAY = 10957, /* 2000-01-01. Earlier times come from a clock that was never set. */
    PAUSE_DAYS = 31
};

static void last_time_add(struct last_time *times, uint64_t time_ms)
{
    uint64_t day = time_ms / DAY_MS;
    uint32_t mark = (uint32_t)(time_ms % DAY_MS) + 1;
    if (day < LAST_TIME_DAYS && mark > times->days[day])
        times->days[day] = mark;
}

/* Returns Unix milliseconds, or 0 if no object had a plausible time. */
static uint64_t last_time_ms(const struct last_time *times)
{
    uint64_t last = 0;
    for (uint64_t day = FIRST_DAY; day < LAST_TIME_DAYS && (!last || day - last <= PAUSE_DAYS);
         day++)
        if (times->days[day])
            last = day;
    return last ? last * DAY_MS + times->days[last] - 1 : 0;
}

enum status metadata_find(struct metadata *metadata, const struct key *key,
                          const struct record *record, const struct meta **meta)
{
    enum meta_verdict verdict;
    *meta = NULL;
    meta_votes_free(&metadata->votes);
    metadata->evidence = (struct evidence){};
    metadata->record = record;
    metadata->is_empty = strcmp(record->md5, MD5_OF_EMPTY) == 0;

    enum status st = measure_object(metadata, key);
    if (!st)
        st = scan_each_replica(metadata->reader, key, record, add_vote, metadata);
    if (!st)
        st = meta_votes_count(&metadata->votes, record, &metadata->text, &metadata->meta, &verdict);
    if (st)
        return st == ST_NOT_FOUND ? ST_OK : st;

    last_time_add(&metadata->times, metadata->meta.time_ms);

    /* If a volume server did not list the headers, the master compares the replicas later. */
    if (metadata->evidence.unlisted)
        return ST_OK;
    if (verdict != META_CERTAIN)
        handle_doubt(metadata, key, record, verdict);

    *meta = &metadata->meta;
    return ST_OK;
}

enum status metadata_put_json(struct metadata *metadata, const struct key *key,
                              const struct record *record, struct buf *out)
{
    const struct meta *meta = NULL;
    if (!info_is_visible(record))
        return ST_OK;
    enum status st = metadata_find(metadata, key, record, &meta);
    if (!meta)
        return st;

    SCOPED_BUF text = {}, encoded = {};
    meta_encode(&text, meta, record->generation, record->md5);
    key_encode(&encoded, buf_text(&text), text.len);
    json_put_text(out, "meta", buf_text(&encoded));
    return ST_OK;
}

uint64_t metadata_last_time_ms(const struct metadata *metadata)
{
    return last_time_ms(&metadata->times);
}

uint64_t metadata_count_stripped(const struct metadata *metadata)
{
    return metadata ? metadata->stripped : 0;
}

bool metadata_any_lost(const struct metadata *metadata)
{
    return metadata && metadata->lost;
}

void metadata_report(const struct metadata *metadata)
{
    if (!metadata)
        return;
    progress_row(16, "no attributes", metadata->without_attributes,
                 "objects without headers, from minikeyvalue or copied without attributes");
    progress_row(16, "metadata lost", metadata->lost,
                 "objects whose headers, tags, ACL or lock could not be recovered");

    if (metadata->lost)
        say("Objects whose metadata is lost%s:\n%s",
            metadata->lost > LOST_SHOWN ? " (first 20)" : "", buf_text(&metadata->notes));
    if (metadata->unknown_tags)
        say("The tags of objects without attributes are unknown. If a policy depends on an\n"
            "object's tags, it refuses access until you set or delete those tags.\n");
    if (metadata->held)
        say("In buckets with object lock, a legal hold now protects each version whose lock is\n"
            "unknown. Set the version's retention again, and then lift the hold.\n");
}
