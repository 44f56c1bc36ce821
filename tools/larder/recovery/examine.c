/*
 * A comparison has three passes: the copies of the record (there? whole? alike?), the tombstones
 * against the record, and each file against everything that accounts for it: the record's places,
 * or its garbage, which is what keeps a PUT or a removal under way from being a finding.
 *
 * A look: examiner_run → examine_once → fetch (the record before) → look_at_copies,
 * look_at_tombstones → fetch (the record after) → examine_compare.
 *
 * The trap that shaped it: between the list of keys and a request for a copy, clients write and
 * delete. Whatever was seen counts only if the record says the same before and after; otherwise it
 * is all done again, with longer pauses, a few times. A key that never rests is ST_BUSY, and
 * counted as unchecked, not as wrong.
 */
#include "tools/larder/recovery/examine.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/table.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/tombstones.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

const char *problem_word(enum problem problem)
{
    static const char *const words[PROBLEM_COUNT] = {"missing", "extra", "size",
                                                     "md5",     "few",   "tombstone"};
    return words[problem];
}

/* Whether the file is of that version. Both namings of a first version may give the same path: then
 * a file tells no more than that. */
static bool is_version(const struct key *key, const struct scan_file *file, uint64_t generation,
                       enum naming naming)
{
    return file->generation == generation &&
           (file->naming == naming || (generation == 0 && name_same(key)));
}

/* The copy that the record means at a place; NULL: it is not there. */
static struct scan_file *find_replica(const struct scan_group *group, const struct record *record,
                                      const char *place)
{
    for (size_t i = 0; i < group->files.count; i++) {
        struct scan_file *file = &group->files.items[i];
        if (strcmp(file->place, place) == 0 &&
            is_version(&group->key, file, record->generation, record->naming))
            return file;
    }
    return NULL;
}

/* --- comparing --- */

/* What one comparison looks at. */
struct comparison {
    const struct inventory *inventory;
    const struct record *record; /* NULL: the index has none */
    const struct scan_group *group;
    struct findings *findings;
    enum status st; /* a failed allocation is told once, at the end */
};

PRINTF_LIKE(5, 6)
static void add_finding(struct comparison *comparison, enum problem problem, const char *place,
                        uint64_t generation, const char *format, ...)
{
    struct findings *findings = comparison->findings;
    struct finding *list =
        grow_list(findings->list, findings->count, &findings->capacity, sizeof *list);
    if (!list) {
        comparison->st = ST_NO_MEMORY;
        return;
    }
    findings->list = list;
    struct finding *finding = &list[findings->count++];
    finding->problem = problem;
    finding->generation = generation;
    (void)snprintf(finding->place, sizeof finding->place, "%s", place);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(finding->detail, sizeof finding->detail, format, args);
    va_end(args);
}

/* By itself: its size against its attribute, its MD5 against the index. True where it is sound. */
static bool check_replica(struct comparison *comparison, const struct scan_file *file)
{
    const char *md5 = comparison->record->md5;
    if (file->has_expected && file->expected != file->size)
        add_finding(comparison, PROBLEM_SIZE, file->place, file->generation,
                    "%" PRIu64 " bytes, but should have %" PRIu64, file->size, file->expected);
    else if (file->size == 0 && !file->has_expected && strcmp(md5, MD5_OF_NOTHING) != 0)
        add_finding(comparison, PROBLEM_SIZE, file->place, file->generation,
                    "empty, but the object is not");
    else if (md5[0] && file->md5[0] && strcmp(md5, file->md5) != 0)
        add_finding(comparison, PROBLEM_MD5, file->place, file->generation,
                    "its MD5 is %s, but the index has %s", file->md5, md5);
    else
        return true;
    return false;
}

/* Against another sound copy: all copies of a version are the same. */
static void check_against(struct comparison *comparison, const struct scan_file *file,
                          const struct scan_file *other)
{
    if (file->size != other->size)
        add_finding(comparison, PROBLEM_SIZE, file->place, file->generation,
                    "%" PRIu64 " bytes, but the replica on %s has %" PRIu64, file->size,
                    other->place, other->size);
    else if (file->md5[0] && other->md5[0] && strcmp(file->md5, other->md5) != 0)
        add_finding(comparison, PROBLEM_MD5, file->place, file->generation,
                    "its MD5 is %s, but the replica on %s has %s", file->md5, other->place,
                    other->md5);
}

/* Returns the first of the replicas that agree with the most others. That is no proof that it is
 * intact, but it makes the output name the replica that stands out. */
static const struct scan_file *most_common(const struct scan_file *const *files, size_t count)
{
    const struct scan_file *best = NULL;
    size_t most = 0;
    for (size_t i = 0; i < count; i++) {
        size_t alike = 0;
        for (size_t j = 0; j < count; j++)
            alike += scan_files_match(files[i], files[j]);
        if (alike > most) {
            most = alike;
            best = files[i];
        }
    }
    return best;
}

static void check_replicas(struct comparison *comparison)
{
    const struct record *record = comparison->record;
    const struct scan_file **intact = calloc(record->place_count + 1, sizeof(struct scan_file *));
    size_t intact_count = 0;
    if (!intact) {
        comparison->st = ST_NO_MEMORY;
        return;
    }
    for (size_t i = 0; i < record->place_count; i++) {
        const char *place = record->places[i];
        uint64_t bit = record_place_bit(record, place);
        struct bad_replicas *bad = &comparison->findings->bad;
        if (inventory_excludes(comparison->inventory, place)) {
            bad->missing |= record->bad.missing & bit;
            bad->corrupt |= record->bad.corrupt & bit;
            continue;
        }
        const struct scan_file *file = find_replica(comparison->group, record, place);
        if (!file) {
            add_finding(comparison, PROBLEM_MISSING, place, record->generation,
                        "the replica does not exist");
            bad->missing |= bit;
        } else if (!check_replica(comparison, file)) {
            bad->corrupt |= bit;
        } else {
            intact[intact_count++] = file;
        }
    }
    /* A difference does not show which one is corrupt, so none is marked. */
    const struct scan_file *reference = most_common(intact, intact_count);
    for (size_t i = 0; i < intact_count; i++)
        check_against(comparison, intact[i], reference);
    free(intact);
    comparison->findings->generation = record->generation;
    if (record_fingerprint(record, comparison->findings->fingerprint))
        comparison->findings->fingerprint[0] = '\0'; /* The master will refuse the report. */
    comparison->findings->differs_from_record =
        !bad_replicas_equal(comparison->findings->bad, record->bad);
    if (record->few_copies)
        add_finding(comparison, PROBLEM_FEW, "", record->generation, "too few replicas (%zu)",
                    record->place_count);
}

/* New versions have higher generations than any tombstone, so one that reaches the live version
 * is left over from a lost index. */
static void check_tombstones(struct comparison *comparison)
{
    const struct scan_list *list = &comparison->group->tombstones;
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].generation >= comparison->record->generation)
            add_finding(
                comparison, PROBLEM_TOMBSTONE, list->items[i].place, comparison->record->generation,
                "its tombstone covers generation %" PRIu64 ", so a rebuild would lose the object",
                list->items[i].generation);
}

/* Without a record nothing is: not even garbage, which is a part of it. */
static bool is_accounted_for(const struct comparison *comparison, const struct scan_file *file)
{
    const struct record *record = comparison->record;
    const struct key *key = &comparison->group->key;
    if (info_is_visible(record) && is_version(key, file, record->generation, record->naming) &&
        record_has_place(record, file->place))
        return true;
    for (size_t i = 0; record && i < record->garbage.count; i++) {
        const struct copy *copy = &record->garbage.list[i];
        if (strcmp(copy->place, file->place) == 0 &&
            is_version(key, file, copy->generation, copy->naming))
            return true;
    }
    return false;
}

/* Only a visible version has copies to be missed; files are looked at in any case. */
enum status examine_compare(const struct inventory *inventory, const struct info *info,
                            const struct scan_group *group, struct findings *findings)
{
    struct comparison comparison = {inventory, info ? &info->record : NULL, group, findings, ST_OK};
    *findings = (struct findings){.list = findings->list, .capacity = findings->capacity};
    if (info_is_visible(comparison.record)) {
        check_replicas(&comparison);
        check_tombstones(&comparison);
    }
    for (size_t i = 0; i < group->files.count; i++) {
        const struct scan_file *file = &group->files.items[i];
        if (!is_accounted_for(&comparison, file))
            add_finding(&comparison, PROBLEM_EXTRA, file->place, file->generation,
                        "%" PRIu64 " bytes that the index does not refer to", file->size);
    }
    return comparison.st;
}

/* --- a fresh look --- */

/* The pauses, doubled each time, add up to 1.5 s. */
enum { TRIES = 6, PAUSE_MS = 50 };

struct examiner {
    struct examine_options options; /* what they point to is shared by all threads */
    struct client *client;
    struct http_fetcher *fetcher;
    struct scan_reader *reader;
    struct scan_group scanned; /* what the walk found of the key at hand */
    struct scan_group fresh;   /* what is there now */
};

struct examiner *examiner_new(const struct examine_options *options)
{
    struct examiner *examiner = calloc(1, sizeof *examiner);
    if (!examiner)
        return NULL;
    examiner->options = *options;
    examiner->client = client_new(options->masters);
    examiner->fetcher = http_fetcher_new();
    examiner->reader = scan_reader_new(options->scan);
    if (examiner->client && examiner->fetcher && examiner->reader)
        return examiner;
    examiner_free(examiner);
    return NULL;
}

void examiner_free(struct examiner *examiner)
{
    if (!examiner)
        return;
    scan_group_free(&examiner->scanned);
    scan_group_free(&examiner->fresh);
    scan_reader_free(examiner->reader);
    http_fetcher_free(examiner->fetcher);
    client_free(examiner->client);
    free(examiner);
}

/* A reader that must keep a rate sleeps here; the volume waits meanwhile. */
static void throttle_read(void *arg, size_t bytes)
{
    throttle_moved(arg, bytes);
}

/* Asks for the file, or reads it, and corrects what is known of it; *there is false where it is
 * gone. A volume does not serve a file of the wrong size; then what the walk saw tells more than
 * that it is missing. */
static enum status refresh_file(struct examiner *examiner, struct scan_file *file, bool deep,
                                bool *exists)
{
    struct volume_copy copy;
    char why[VOLUME_WHY];
    char address[INVENTORY_PLACE];
    const struct key *key = &examiner->fresh.key;
    inventory_reach(examiner->options.inventory, file->place, address);
    enum status st =
        deep ? volume_read(examiner->fetcher, address, key, file->generation, file->naming, &copy,
                           throttle_read, examiner->options.throttle, why)
             : volume_head(examiner->fetcher, address, key, file->generation, file->naming, &copy,
                           why);
    if (st && !interrupt_seen())
        output_error("could not check a replica: %s", why);
    if (st)
        return st;
    *exists = copy.there || (file->has_expected && file->expected != file->size);
    if (copy.there) {
        file->size = copy.size;
        file->has_expected = false;
        memcpy(file->md5, copy.md5, sizeof file->md5);
    }
    return ST_OK;
}

/* Candidates are the files that the walk found, and the copies that readers are sent to. With
 * --deep these are read, and so is a copy that is known to be corrupt. What is no copy is only
 * asked for. */
static enum status refresh_files(struct examiner *examiner, const struct record *record, bool deep)
{
    struct scan_group *fresh = &examiner->fresh;
    size_t kept = 0;
    enum status st = ST_OK;
    fresh->files.count = 0;
    for (size_t i = 0; i < examiner->scanned.files.count && !st; i++)
        st = scan_list_add(&fresh->files, &examiner->scanned.files.items[i]);
    for (size_t i = 0; i < record->place_count && !st; i++) {
        const struct scan_file copy = {
            .place = record->places[i], .generation = record->generation, .naming = record->naming};
        if (!inventory_excludes(examiner->options.inventory, copy.place) &&
            !find_replica(fresh, record, copy.place))
            st = scan_list_add(&fresh->files, &copy);
    }
    for (size_t i = 0; i < fresh->files.count && !st; i++) {
        struct scan_file file = fresh->files.items[i];
        bool is_replica = is_version(&fresh->key, &file, record->generation, record->naming) &&
                          record_has_place(record, file.place);
        bool exists = false;
        bool reads = deep || (record->bad.corrupt & record_place_bit(record, file.place));
        st = refresh_file(examiner, &file, is_replica && reads, &exists);
        if (exists)
            fresh->files.items[kept++] = file;
    }
    fresh->files.count = kept;
    return st;
}

/* Returns true if replicas differ in size and the record's MD5 can tell which are intact. */
static bool needs_reading(const struct scan_group *group, const struct record *record)
{
    const struct scan_file *previous = NULL;
    for (size_t i = 0; i < record->place_count && record->md5[0]; i++) {
        const struct scan_file *file = find_replica(group, record, record->places[i]);
        if (file && previous && file->size != previous->size)
            return true;
        previous = file ? file : previous;
    }
    return false;
}

/* The tombstone that is looked for. */
struct tombstone_search {
    const struct key *key;
    struct scan_file tombstone;
    bool found;
};

static enum status compare_tombstone(void *arg, const struct key *key, uint64_t generation)
{
    struct tombstone_search *search = arg;
    if (key_order(key->bytes, key->len, search->key->bytes, search->key->len) == 0) {
        search->found = true;
        search->tombstone.generation = generation;
    }
    return ST_OK;
}

/* Those that the walk found are asked for again where they would be a finding. The whole list has
 * to be read for it, but a tombstone over a live value is a rare thing. */
static enum status refresh_tombstones(struct examiner *examiner, const struct record *record)
{
    const struct inventory *inventory = examiner->options.inventory;
    const struct scan_list *list = &examiner->scanned.tombstones;
    enum status st = ST_OK;
    for (size_t i = 0; i < list->count && info_is_visible(record) && !st; i++) {
        struct tombstone_search search = {&examiner->fresh.key, list->items[i], false};
        size_t volume = search.tombstone.volume;
        char why[VOLUME_WHY];
        if (search.tombstone.generation < record->generation)
            continue;
        st = tombstones_read(examiner->fetcher, inventory_volume(inventory, volume),
                             inventory_disk(inventory, volume, search.tombstone.place),
                             compare_tombstone, &search, why);
        if (st)
            output_error("could not read the tombstones: %s", why);
        else if (search.found)
            st = scan_list_add(&examiner->fresh.tombstones, &search.tombstone);
    }
    return st;
}

/* A key that the master does not have is one whose record is absent. */
static enum status fetch_record(struct examiner *examiner, const struct key *key, struct info *info)
{
    info_init(info);
    enum status st = info_fetch(examiner->client, key, info);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* ST_BUSY where something happened to the key meanwhile. */
static enum status examine_once(struct examiner *examiner, const struct key *key,
                                struct findings *findings)
{
    struct info before, after;
    info_init(&after);
    scan_group_clear(&examiner->fresh);
    examiner->fresh.key = *key;
    enum status st = fetch_record(examiner, key, &before);
    if (!st)
        st = refresh_files(examiner, &before.record, examiner->options.deep);
    if (!st && !examiner->options.deep && needs_reading(&examiner->fresh, &before.record))
        st = refresh_files(examiner, &before.record, true);
    if (!st)
        st = refresh_tombstones(examiner, &before.record);
    if (!st)
        st = fetch_record(examiner, key, &after);
    if (!st && !info_same(&before, &after))
        st = ST_BUSY;
    if (!st)
        st = examine_compare(examiner->options.inventory, &after, &examiner->fresh, findings);
    info_free(&before);
    info_free(&after);
    return st;
}

enum status examiner_run(struct examiner *examiner, const struct key *key,
                         struct findings *findings)
{
    enum status st = scan_lookup(examiner->reader, key, &examiner->scanned);
    if (st)
        return st;
    st = ST_BUSY;
    for (int i = 0; i < TRIES && st == ST_BUSY && !interrupt_seen(); i++) {
        if (i)
            interrupt_sleep((unsigned long long)PAUSE_MS << (i - 1));
        st = examine_once(examiner, key, findings);
    }
    return st;
}

bool examiner_report(struct examiner *examiner, const struct key *key,
                     const struct findings *findings, bool print_error)
{
    struct buf path = BUF_INIT;
    buf_addf(&path,
             "/admin/findings?generation=%" PRIu64 "&missing=%" PRIu64 "&corrupt=%" PRIu64
             "&fingerprint=%s&key=",
             findings->generation, findings->bad.missing, findings->bad.corrupt,
             findings->fingerprint);
    key_encode(&path, key->bytes, key->len);
    enum status st =
        buf_ok(&path) ? client_post(examiner->client, buf_text(&path), NULL) : ST_NO_MEMORY;
    buf_free(&path);
    bool accepted = !st && client_status(examiner->client) == 204;
    if (!accepted && print_error)
        client_explain(examiner->client, st, "report the findings for", key);
    return accepted;
}

/* A REBALANCE mends whatever is wrong with copies. */
bool examiner_repair(struct examiner *examiner, const struct key *key,
                     const struct findings *findings)
{
    bool repairable = false;
    for (size_t i = 0; i < findings->count; i++)
        repairable |= findings->list[i].problem != PROBLEM_EXTRA &&
                      findings->list[i].problem != PROBLEM_TOMBSTONE;
    return repairable && !client_key_request(examiner->client, "REBALANCE", key, "") &&
           client_status(examiner->client) == 204;
}
