/*
 * Finds the differences between a key's record and its files on the volumes.
 *
 * examine_compare() makes three checks:
 *
 * 1. Each replica in the record must exist, be intact, and match the others. A fragment must be
 *    sealed, and match the manifest.
 * 2. No tombstone may cover the current version, that is, record its generation or a later one as
 *    deleted.
 * 3. Each file must be either a replica or on the record's garbage list. The garbage list accounts
 *    for the files of writes and deletions that are in progress.
 *
 * examiner_run() fetches current data for that comparison. Clients may change the key at any time,
 * so it reads the record before and after it queries the volumes. If the two records differ, it
 * tries again after a pause. A key that keeps changing results in ST_BUSY, and counts as unchecked
 * rather than as a problem.
 */
#include "tools/larder/recovery/examine.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/attr.h"
#include "common/base/buf.h"
#include "common/base/table.h"
#include "common/format/network/url.h"
#include "common/format/objects/lost_label.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/tombstones.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

const char *problem_name(enum problem problem)
{
    static const char *const words[PROBLEM_COUNT] = {"missing", "extra",     "size",    "md5",
                                                     "few",     "tombstone", "unknown", "label"};
    return words[problem];
}

/* Returns whether the file belongs to the version with this generation and naming scheme. A file is
 * named by either larder's scheme or minikeyvalue's (common/format/objects/name.h). For some keys,
 * both schemes give generation 0 the same path, so the file matches either scheme. So does a
 * fragment. */
static bool is_version(const struct key *key, const struct scan_file *file, uint64_t generation,
                       enum naming naming)
{
    return file->generation == generation &&
           (file->naming == naming ||
            (generation == 0 && (label_is_fragment(file->label) || name_is_same_in_both(key))));
}

/* Returns the record's file with this position, or NULL if the group lacks it. */
static struct scan_file *find_file(const struct scan_group *group, const struct record *record,
                                   size_t position)
{
    for (size_t i = 0; i < group->files.count; i++) {
        struct scan_file *file = &group->files.items[i];
        if (object_file_equal(scan_object_file(file), record_file(record, position)) &&
            is_version(&group->key, file, record->generation, record->naming))
            return file;
    }
    return NULL;
}

/* --- Comparing a record with files --- */

/* The inputs and results of one comparison. */
struct comparison {
    const struct inventory *inventory;
    const struct record *record; /* The one that has the version's replicas, or NULL. */
    const struct scan_group *group;
    struct findings *findings;
};

PRINTF_LIKE(5, 6)
static void add_finding(struct comparison *comparison, enum problem problem,
                        struct object_file file, uint64_t generation, const char *format, ...)
{
    struct findings *findings = comparison->findings;
    findings->list =
        grow_list(findings->list, findings->count, &findings->capacity, sizeof *findings->list);

    struct finding *finding = &findings->list[findings->count++];
    *finding = (struct finding){.problem = problem, .generation = generation, .label = file.label};
    (void)snprintf(finding->location, sizeof finding->location, "%s", file.location);

    va_list args;
    va_start(args, format);
    (void)vsnprintf(finding->detail, sizeof finding->detail, format, args);
    va_end(args);
}

/*
 * Returns true if a file appears intact. Adds a finding and returns false in these cases:
 *
 * - The file's size differs from the size in its extended attribute, or in the manifest.
 * - The file is empty, its attribute is not known, and the index does not have the MD5 of an empty
 *   object for this key.
 * - The file's MD5 differs from the one in the index, and both are known.
 */
static bool check_file(struct comparison *comparison, const struct scan_file *file)
{
    const char *md5 = record_file_md5(comparison->record, file->label);
    const struct manifest *manifest = record_manifest(comparison->record, file->label.code);

    /* The size must match the file's attribute, and if it does, the manifest too. */
    uint64_t expected = file->has_expected ? file->expected : file->size;
    if (manifest && expected == file->size)
        expected = label_file_size(file->label, manifest->size);

    if (expected != file->size)
        add_finding(comparison, PROBLEM_SIZE, scan_object_file(file), file->generation,
                    "%" PRIu64 " bytes, but should have %" PRIu64, file->size, expected);
    else if (file->size == 0 && !file->has_expected && !naming_is_marker(file->naming) &&
             strcmp(md5, MD5_OF_EMPTY) != 0)
        add_finding(comparison, PROBLEM_SIZE, scan_object_file(file), file->generation,
                    "empty, but the object is not");
    else if (md5[0] && file->md5[0] && strcmp(md5, file->md5) != 0)
        add_finding(comparison, PROBLEM_MD5, scan_object_file(file), file->generation,
                    "its MD5 is %s, but the index has %s", file->md5, md5);
    else
        return true;
    return false;
}

/* Adds a finding if a replica's size or MD5 differs from that of the replica `other`. */
static void check_against(struct comparison *comparison, const struct scan_file *file,
                          const struct scan_file *other)
{
    if (file->size != other->size)
        add_finding(comparison, PROBLEM_SIZE, scan_object_file(file), file->generation,
                    "%" PRIu64 " bytes, but the replica on %s has %" PRIu64, file->size,
                    other->location, other->size);
    else if (file->md5[0] && other->md5[0] && strcmp(file->md5, other->md5) != 0)
        add_finding(comparison, PROBLEM_MD5, scan_object_file(file), file->generation,
                    "its MD5 is %s, but the replica on %s has %s", file->md5, other->location,
                    other->md5);
}

/* Returns the replica that matches the largest number of other replicas, or the first of them in a
 * tie. That replica is not necessarily intact, but using it as the reference makes the output name
 * the odd one out. */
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

/* Returns why the record's file with this label counts as missing, or NULL if it does not. */
static const char *why_missing(const struct record *record, struct label label,
                               const struct scan_file *file)
{
    if (!label_is_fragment(label))
        return file ? NULL : "the replica does not exist";
    if (!file)
        return "the fragment does not exist";
    if (!record_manifest(record, label.code))
        return "the index has no manifest for the fragment; see larder-recovery(7), "
               "'What a rebuild cannot recover'";
    return file->is_unsealed ? "the fragment has no manifest" : NULL;
}

/* Sets `findings->lacking` to the replicas and fragments of which the store has no useful file. An
 * old disk may have the object in a form that the record does not list. */
static void find_lacking(struct comparison *comparison)
{
    const struct record *record = comparison->record;
    const struct scan_group *group = comparison->group;
    struct findings *findings = comparison->findings;
    findings->lacking = group->store_labels;
    for (size_t i = 0; i < record->location_count; i++)
        label_set_add_code(&findings->lacking, record->labels[i].code);

    /*
     * A file that the record lists is useful unless it is corrupt. Any other file is useful if it
     * is a sealed fragment of the same object.
     */
    for (size_t i = 0; i < group->files.count; i++) {
        const struct scan_file *file = &group->files.items[i];
        uint64_t bit = record_file_bit(record, scan_object_file(file));
        bool is_useful = bit ? !(findings->bad.corrupt & bit)
                             : file->has_manifest && strcmp(file->manifest.md5, record->md5) == 0;
        if (file->generation == record->generation && is_useful)
            label_set_remove(&findings->lacking, file->label);
    }
}

/*
 * Adds a finding if the record is flagged as under-replicated, or lists too few files to read the
 * object.
 */
static void check_count(struct comparison *comparison)
{
    const struct record *record = comparison->record;
    if (record->under_replicated ||
        !form_is_readable(record->labels, record->location_count, ALL_FILES))
        add_finding(comparison, PROBLEM_UNDER_REPLICATED, replica_at(""), record->generation,
                    record_has_fragments(record)
                        ? "too few fragments on different volumes (%zu in all)"
                        : "too few replicas (%zu)",
                    record->location_count);
}

/* Adds a finding if the object seems encrypted, and neither the index nor a file has its encryption
 * label (lost_label.h). No file is marked as bad. */
static void check_label(struct comparison *comparison)
{
    const struct record *record = comparison->record;

    /* A record that was rebuilt from files without attributes has no MD5, and no label either. */
    bool index_knows = record->md5[0] || record->md5_pending;
    bool is_lost = false;
    for (size_t i = 0; i < record->location_count; i++) {
        const struct scan_file *file = find_file(comparison->group, record, i);
        if (!file)
            continue;

        /* One file with its original attributes overrules the guess that the label is lost. */
        if (file->has_expected && !file->lost_label)
            return;
        is_lost |= file->lost_label && (file->has_expected || !index_knows);
    }

    if (is_lost)
        add_finding(comparison, PROBLEM_LABEL, replica_at(""), record->generation, LOST_LABEL_WHY);
}

/* Checks each file in the record, and fills in the report for the master. A replica at an
 * excluded location keeps the state that the record gives it. */
static void check_files(struct comparison *comparison)
{
    const struct record *record = comparison->record;
    const struct scan_file **intact =
        xcalloc(record->location_count + 1, sizeof(struct scan_file *));
    size_t intact_count = 0;
    uint64_t usable = 0; /* The bits (record_file_bit()) of the files that passed all checks. */

    for (size_t i = 0; i < record->location_count; i++) {
        const char *location = record->locations[i];
        uint64_t bit = record_file_bit(record, record_file(record, i));
        struct bad_replicas *bad = &comparison->findings->bad;
        if (inventory_excludes(comparison->inventory, location)) {
            bad->missing |= record->bad.missing & bit;
            bad->corrupt |= record->bad.corrupt & bit;
            continue;
        }

        const struct scan_file *file = find_file(comparison->group, record, i);
        const char *why = why_missing(record, record->labels[i], file);
        if (why) {
            add_finding(comparison, PROBLEM_MISSING, record_file(record, i), record->generation,
                        "%s", why);
            bad->missing |= bit;
        } else if (!check_file(comparison, file)) {
            bad->corrupt |= bit;
        } else {
            usable |= bit;
            if (!label_is_fragment(file->label))
                intact[intact_count++] = file;
            if (record->md5[0] && !file->md5[0] && !file->has_expected && !file->unreadable &&
                inventory_volume(comparison->inventory, file->volume)->is_larder)
                comparison->findings->without_attributes++;
        }
    }

    /* A difference between two replicas does not show which is corrupt, so neither is marked as
     * bad. */
    const struct scan_file *reference = most_common(intact, intact_count);
    for (size_t i = 0; i < intact_count; i++)
        check_against(comparison, intact[i], reference);
    free(intact);

    struct findings *findings = comparison->findings;
    findings->unreadable = !form_is_readable(record->labels, record->location_count, usable);
    findings->is_acknowledged = findings->unreadable && record->loss_acknowledged;
    findings->awaits_md5 = record_awaits_md5(record);
    findings->has_fragments = record_has_fragments(record);
    findings->naming = record->naming;
    findings->generation = record->generation;
    if (record_fingerprint(record, findings->fingerprint))
        findings->fingerprint[0] = '\0'; /* The master will refuse the report. */
    findings->differs_from_record = !bad_replicas_equal(findings->bad, record->bad);
    if (findings->unreadable)
        find_lacking(comparison);
}

/* Adds a finding for each tombstone that covers the record's version. The master always gives a new
 * version a higher generation than any tombstone that its index knows for the key. A tombstone that
 * covers the version is therefore unknown to this index, and must have been written under an index
 * that was lost. */
static void check_tombstones(struct comparison *comparison)
{
    const struct scan_list *list = &comparison->group->tombstones;
    for (size_t i = 0; i < list->count; i++)
        if (list->items[i].generation >= comparison->record->generation)
            add_finding(comparison, PROBLEM_TOMBSTONE, scan_object_file(&list->items[i]),
                        comparison->record->generation,
                        "its tombstone covers generation %" PRIu64
                        ", so a rebuild would lose the object",
                        list->items[i].generation);
}

/* Returns whether the record lists the file as a replica or as garbage. Returns false if there is
 * no record. */
static bool is_accounted_for(const struct key *key, const struct record *record,
                             const struct scan_file *file)
{
    if (info_is_visible(record) && is_version(key, file, record->generation, record->naming) &&
        record_has_file(record, scan_object_file(file)))
        return true;
    for (size_t i = 0; record && i < record->garbage.count; i++) {
        const struct garbage_entry *copy = &record->garbage.list[i];
        if (object_file_equal(garbage_file(copy), scan_object_file(file)) &&
            is_version(key, file, copy->generation, copy->naming))
            return true;
    }
    return false;
}

static void add_extra(struct comparison *comparison, const struct scan_file *file)
{
    add_finding(comparison, PROBLEM_EXTRA, scan_object_file(file), file->generation,
                "%" PRIu64 " bytes that the index does not refer to", file->size);
    struct finding *finding = &comparison->findings->list[comparison->findings->count - 1];
    finding->naming = file->naming;
    if (file->has_expected) /* Otherwise no master may have written the file. */
        finding->written_ms = file->created > file->modified ? file->created : file->modified;
}

void examine_compare(const struct inventory *inventory, struct version_records records,
                     const struct scan_group *group, struct findings *findings)
{
    struct comparison comparison = {inventory, history_find(&group->key, records), group, findings};
    *findings = (struct findings){.list = findings->list, .capacity = findings->capacity};

    if (comparison.record) {
        findings->at_alternate = comparison.record != records.home;
        check_files(&comparison);
        check_count(&comparison);
        check_label(&comparison);
        check_tombstones(&comparison);
    }

    /* Any file that neither record lists is extra. */
    for (size_t i = 0; i < group->files.count; i++) {
        const struct scan_file *file = &group->files.items[i];
        if (!is_accounted_for(&group->key, records.home, file) &&
            !is_accounted_for(&group->key, records.alternate, file))
            add_extra(&comparison, file);
    }
}

/* --- Examining the current state of a key --- */

/* The pause doubles after each attempt, and all pauses add up to about 1.5 seconds. */
enum { TRIES = 6, PAUSE_MS = 50 };

struct examiner {
    /* The objects that these options point to are shared by all threads. */
    struct examine_options options;
    struct client *client;
    struct http_fetcher *fetcher;
    struct scan_reader *reader;
    /* The current key's files and tombstones, according to the earlier scan. */
    struct scan_group scanned;
    struct scan_group fresh; /* The files that exist now. */
};

struct examiner *examiner_new(const struct examine_options *options)
{
    struct examiner *examiner = xcalloc(1, sizeof *examiner);
    examiner->options = *options;
    examiner->client = client_new(options->masters);
    examiner->fetcher = http_fetcher_new();
    examiner->reader = scan_reader_new(options->scan);
    if (examiner->client && examiner->fetcher)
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

/* Limits the rate at which replicas are read, by sleeping during the download. */
static void throttle_read(void *arg, size_t bytes)
{
    throttle_moved(arg, bytes);
}

/*
 * Updates the size and MD5 of `file` with a HEAD request, or by reading the file if `deep` is set.
 * Sets `*exists` to false if the file is gone.
 *
 * A volume server does not serve a file of the wrong size. If the earlier scan found that the file
 * has the wrong size, the file still counts as existing, so that it is reported as corrupt rather
 * than missing.
 */
static enum status refresh_file(struct examiner *examiner, struct scan_file *file, bool deep,
                                bool *exists)
{
    struct volume_copy copy;
    char why[VOLUME_WHY];
    char address[INVENTORY_LOCATION];
    const struct key *key = &examiner->fresh.key;
    inventory_address(examiner->options.inventory, file->location, address);
    const struct volume_file stored = {address, key, file->generation, file->naming, file->label};

    enum status st;
    if (deep)
        st = volume_file_read(examiner->fetcher, &stored, &copy, throttle_read,
                              examiner->options.throttle, why);
    else
        st = volume_file_head(examiner->fetcher, &stored, false, &copy, why);
    if (st && !interrupt_seen())
        output_error("could not check a replica: %s", why);
    if (st)
        return st;

    *exists = copy.exists || (file->has_expected && file->expected != file->size);
    if (copy.exists) {
        file->size = copy.size;
        file->is_unsealed = copy.is_unsealed;
        /* Keep the scanned size attribute only if it still matches. It then proves that an empty
         * file is intact. */
        file->has_expected = file->has_expected && file->expected == copy.size;
        memcpy(file->md5, copy.md5, sizeof file->md5);
    }
    return ST_OK;
}

/* Returns false if the location is excluded or given up, or is outside the store and need not be
 * checked. The record of an acknowledged loss may still list a volume that was drained and
 * removed. */
static bool may_check(const struct examiner *examiner, const struct record *record,
                      const char *location)
{
    const struct inventory *inventory = examiner->options.inventory;
    bool members_only = examiner->options.members_only || record->loss_acknowledged;
    return !inventory_excludes(inventory, location) &&
           !inventory_is_given_up(inventory, location) &&
           (!members_only || inventory_find(inventory, location));
}

/* Fills `examiner->fresh` with the key's files that exist now. It checks the files that the earlier
 * scan found and the replicas that the record lists. A replica is read in full if `deep` is set or
 * the record marks it as corrupt. All other files get a HEAD request. */
static enum status refresh_files(struct examiner *examiner, const struct record *record, bool deep)
{
    struct scan_group *fresh = &examiner->fresh;
    size_t kept = 0;

    /* Start with the scanned files, and add the record's files that the scan did not find. */
    fresh->files.count = 0;
    fresh->store_labels = examiner->scanned.store_labels;
    for (size_t i = 0; i < examiner->scanned.files.count; i++)
        scan_list_add(&fresh->files, &examiner->scanned.files.items[i]);
    for (size_t i = 0; i < record->location_count; i++) {
        const struct scan_file copy = {.location = record->locations[i],
                                       .generation = record->generation,
                                       .naming = record->naming,
                                       .label = record->labels[i]};
        if (may_check(examiner, record, copy.location) && !find_file(fresh, record, i))
            scan_list_add(&fresh->files, &copy);
    }

    /* Check each file on its volume, and keep only those that exist. */
    enum status st = ST_OK;
    for (size_t i = 0; i < fresh->files.count && !st; i++) {
        struct scan_file file = fresh->files.items[i];
        bool is_replica = is_version(&fresh->key, &file, record->generation, record->naming) &&
                          record_has_file(record, scan_object_file(&file));
        bool exists = false;
        bool reads =
            deep || (record->bad.corrupt & record_file_bit(record, scan_object_file(&file)));
        st = refresh_file(examiner, &file, is_replica && reads, &exists);
        if (exists)
            fresh->files.items[kept++] = file;
    }
    fresh->files.count = kept;
    return st;
}

/* Returns true if the replicas differ in size and the record has an MD5 that can identify the
 * intact ones. */
static bool needs_reading(const struct scan_group *group, const struct record *record)
{
    const struct scan_file *previous = NULL;
    for (size_t i = 0; i < record->location_count && record->md5[0]; i++) {
        const struct scan_file *file =
            label_is_fragment(record->labels[i]) ? NULL : find_file(group, record, i);
        if (file && previous && file->size != previous->size)
            return true;
        previous = file ? file : previous;
    }
    return false;
}

/* A search for one key in a list of tombstones. */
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

/* Checks whether the scanned tombstones that cover the record's version still exist. Each check
 * reads the disk's whole list of tombstones, which is acceptable because such tombstones are
 * rare. */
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
                             inventory_disk(inventory, volume, search.tombstone.location),
                             compare_tombstone, &search, why);
        if (st)
            output_error("could not read the tombstones: %s", *why ? why : status_text(st));
        else if (search.found)
            scan_list_add(&examiner->fresh.tombstones, &search.tombstone);
    }
    return st;
}

/* The records of a version's home key and alternate key, as the master reported them. */
struct fetched {
    struct info home, alternate;
};

static struct version_records records_of(const struct fetched *fetched)
{
    return (struct version_records){&fetched->home.record, &fetched->alternate.record};
}

/* Fetches the records into a zeroed struct. A key that the master does not have gets an absent
 * record. The alternate key is read only if the version is not under its home key. */
static enum status fetch_records(struct examiner *examiner, const struct key *key,
                                 struct fetched *fetched)
{
    struct key alternate;
    enum status st = info_fetch(examiner->client, key, &fetched->home);
    if ((!st || st == ST_NOT_FOUND) && !history_find(key, records_of(fetched)) &&
        history_alternate_key(&alternate, key))
        st = info_fetch(examiner->client, &alternate, &fetched->alternate);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/* Returns whether an alternate record says anything about the files of the current group. */
static bool is_relevant(const struct examiner *examiner, const struct record *alternate)
{
    const struct scan_group *group = &examiner->scanned;
    for (size_t i = 0; i < group->files.count; i++)
        if (is_accounted_for(&group->key, alternate, &group->files.items[i]))
            return true;
    return history_find(&group->key, (struct version_records){NULL, alternate});
}

/* Returns whether the version changed between two reads. A change to another version of the same
 * object does not count. */
static bool has_changed(const struct examiner *examiner, const struct fetched *before,
                        const struct fetched *after)
{
    return !info_same(&before->home, &after->home) ||
           (!info_same(&before->alternate, &after->alternate) &&
            (is_relevant(examiner, &before->alternate.record) ||
             is_relevant(examiner, &after->alternate.record)));
}

/* Adds a finding if the store lacks the object's key, or if the index has lost the label and
 * check_label() has not reported that. */
static void check_indexed_label(const struct fetched *fetched, struct findings *findings)
{
    const struct info *info = findings->at_alternate ? &fetched->alternate : &fetched->home;
    struct comparison comparison = {.findings = findings};
    if (info->lacks_key)
        add_finding(&comparison, PROBLEM_LABEL, replica_at(""), findings->generation,
                    "the store lacks the key with which it has encrypted the object; see "
                    "larder-encryption(7), 'A key is missing'");

    if (!info->has_lost_label || findings->unreadable)
        return;
    for (size_t i = 0; i < findings->count; i++)
        if (findings->list[i].problem == PROBLEM_LABEL)
            return;

    add_finding(&comparison, PROBLEM_LABEL, replica_at(""), findings->generation,
                "the index has lost the object's label. If its files have their attributes again, "
                "rebuild the index; see larder-encryption(7), 'Lost labels'");
}

/* Makes one attempt to examine a key. Returns ST_BUSY if a record changed during the attempt. */
static enum status examine_once(struct examiner *examiner, const struct key *key,
                                struct findings *findings)
{
    static const struct record absent;
    struct fetched before = {}, after = {};
    scan_group_clear(&examiner->fresh);
    examiner->fresh.key = *key;
    enum status st = fetch_records(examiner, key, &before);
    const struct record *record = history_find(key, records_of(&before));
    record = record ? record : &absent;

    if (!st)
        st = refresh_files(examiner, record, examiner->options.deep);
    if (!st && !examiner->options.deep && needs_reading(&examiner->fresh, record))
        st = refresh_files(examiner, record, true);
    if (!st)
        st = refresh_tombstones(examiner, record);
    if (!st)
        st = fetch_records(examiner, key, &after);
    if (!st && has_changed(examiner, &before, &after))
        st = ST_BUSY;
    if (!st)
        examine_compare(examiner->options.inventory, records_of(&after), &examiner->fresh,
                        findings);
    if (!st && record != &absent)
        check_indexed_label(&after, findings);

    info_free(&before.home);
    info_free(&before.alternate);
    info_free(&after.home);
    info_free(&after.alternate);
    return st;
}

struct client *examiner_client(struct examiner *examiner)
{
    return examiner->client;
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

/* Returns the key of the record that `findings` describes. `alternate` provides the memory. */
static const struct key *record_key(const struct key *home, const struct findings *findings,
                                    struct key *alternate)
{
    return findings->at_alternate && history_alternate_key(alternate, home) ? alternate : home;
}

bool examiner_report(struct examiner *examiner, const struct key *key,
                     const struct findings *findings, bool print_error)
{
    struct key alternate;
    SCOPED_BUF path = {};
    key = record_key(key, findings, &alternate);
    buf_adds(&path, ROUTE_FINDINGS);
    url_put_uint(&path, "generation", findings->generation);
    url_put_uint(&path, "missing", findings->bad.missing);
    url_put_uint(&path, "corrupt", findings->bad.corrupt);
    url_put_text(&path, "fingerprint", findings->fingerprint);
    url_put_bytes(&path, "key", key->bytes, key->len);

    enum status st = client_post(examiner->client, buf_text(&path), NULL);
    bool accepted = !st && client_status(examiner->client) == 204;
    if (!accepted && print_error)
        client_explain(examiner->client, st, "report the findings for", key);
    return accepted;
}

bool examiner_repair(struct examiner *examiner, const struct key *key,
                     const struct findings *findings)
{
    struct key alternate;
    bool repairable = false;
    key = record_key(key, findings, &alternate);
    for (size_t i = 0; i < findings->count; i++)
        repairable |= findings->list[i].problem != PROBLEM_EXTRA &&
                      findings->list[i].problem != PROBLEM_LABEL &&
                      findings->list[i].problem != PROBLEM_TOMBSTONE;
    if (!repairable)
        return false;

    enum status st = client_key_request(examiner->client, "REBALANCE", key, "");
    return !st && client_status(examiner->client) == 204;
}

bool examiner_drop_superseded(struct examiner *examiner, const struct key *key,
                              const struct findings *findings)
{
    bool dropped = false;
    for (size_t i = 0; i < findings->count && !findings->unreadable; i++) {
        const struct finding *file = &findings->list[i];

        /*
         * Only an extra file with a lower generation can have been replaced. add_extra() sets
         * `written_ms` only if a master wrote the file.
         */
        if (!file->written_ms || file->generation >= findings->generation)
            continue;

        /*
         * The request cannot give a naming scheme, so the file must have the path of larder's
         * scheme.
         */
        bool has_larder_name = file->naming == NAMING_LARDER ||
                               (file->naming == NAMING_MKV && name_is_same_in_both(key));
        if (!has_larder_name)
            continue;

        SCOPED_BUF path = {};
        buf_adds(&path, ROUTE_FINDINGS);
        url_put_text(&path, "extra", file->location);
        char label[LABEL_TEXT];
        if (label_is_fragment(file->label))
            url_put_text(&path, "label", label_text(file->label, label));
        url_put_uint(&path, "generation", file->generation);
        url_put_uint(&path, "written", file->written_ms);
        url_put_bytes(&path, "key", key->bytes, key->len);

        enum status st = client_post(examiner->client, buf_text(&path), NULL);
        dropped |= !st && client_status(examiner->client) == 204;
    }
    return dropped;
}

/* --- Tombstones that the index does not know --- */

/* Returns whether the examination found that this tombstone covers the current version. */
static bool covers_object(const struct findings *findings, const struct scan_file *tombstone)
{
    for (size_t i = 0; i < findings->count; i++)
        if (findings->list[i].problem == PROBLEM_TOMBSTONE &&
            strcmp(findings->list[i].location, tombstone->location) == 0)
            return true;
    return false;
}

/* Returns whether the tombstone may cover a file of the current key, and so may be what keeps that
 * file from coming back. Any excluded volume may have such a file. */
static bool may_cover_file(const struct examiner *examiner, const struct scan_file *tombstone)
{
    const struct scan_list *lists[] = {&examiner->fresh.files, &examiner->scanned.quarantined};
    for (size_t i = 0; i < countof(lists); i++)
        for (size_t j = 0; j < lists[i]->count; j++)
            if (lists[i]->items[j].generation <= tombstone->generation)
                return true;
    return inventory_has_exclusions(examiner->options.inventory);
}

static bool drop_tombstone(struct examiner *examiner, const struct key *key, const char *location)
{
    SCOPED_BUF path = {};
    buf_adds(&path, ROUTE_FINDINGS);
    url_put_text(&path, "tombstone", location);
    url_put_bytes(&path, "key", key->bytes, key->len);

    enum status st = client_post(examiner->client, buf_text(&path), NULL);
    return !st && client_status(examiner->client) == 204;
}

/* A tombstone that covers nothing is removed too. A key that is written again starts at generation
 * 0, so a rebuild would treat the new object as deleted. */
bool examiner_drop_tombstones(struct examiner *examiner, const struct key *key,
                              const struct findings *findings)
{
    const struct scan_list *list = &examiner->scanned.tombstones;
    bool dropped = false;
    for (size_t i = 0; i < list->count && !findings->unreadable; i++) {
        const struct scan_file *tombstone = &list->items[i];
        if (covers_object(findings, tombstone) || !may_cover_file(examiner, tombstone))
            dropped |= drop_tombstone(examiner, key, tombstone->location);
    }
    return dropped;
}
