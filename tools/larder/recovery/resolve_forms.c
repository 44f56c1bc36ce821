/*
 * Turns the files of a version with fragments into a record (resolve_forms.h).
 *
 * Garbage of the record's own generation is not yet lost, because the master removes it only by the
 * removal rule (larder-design(7), 'Invariants').
 */
#include "tools/larder/recovery/resolve_forms.h"

#include <assert.h>
#include <string.h>

#include "common/format/erasure/form.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/content.h"
#include "tools/larder/recovery/resolve.h"
#include "tools/larder/recovery/scan.h"

static bool was_listed(const struct record *known, const struct scan_file *file)
{
    return info_is_visible(known) && known->generation == file->generation &&
           record_has_file(known, scan_object_file(file));
}

/* Returns whether an unsealed fragment must be kept, because its object may be unreadable without
 * it (rule 2). A conversion removes no replica while it has a draft, so drafts are normally not
 * needed. However, a copy of a disk may lack the manifests, or may have been made before they were
 * written. */
static bool may_be_needed(const struct scan_list *files, const struct scan_file *file,
                          bool is_partial)
{
    struct label shown[RECORD_REPLICAS_MAX];
    size_t count = 0;
    bool has_only_drafts = true;
    for (size_t i = 0; i < files->count; i++) {
        const struct scan_file *other = &files->items[i];
        if (other->generation != file->generation)
            continue;
        has_only_drafts &= other->is_draft;
        if (content_is_shown(other) && count < RECORD_REPLICAS_MAX)
            shown[count++] = other->label;
    }

    if (count)
        return !form_is_readable(shown, count, ALL_FILES);
    return is_partial || !has_only_drafts;
}

/* Returns true if the known record lists the file with the same MD5. A fragment that an index has
 * committed was sealed, and has merely lost its manifest. */
static bool was_committed(const struct record *known, const struct scan_file *file)
{
    return was_listed(known, file) && strcmp(file->md5, record_file_md5(known, file->label)) == 0;
}

void resolve_forms_drop_unsealed(struct scan_list *files, const struct record *known,
                                 bool is_partial, struct record *record)
{
    for (size_t i = files->count; i-- > 0;) {
        struct scan_file *file = &files->items[i];
        if (!file->is_unsealed || was_committed(known, file) ||
            may_be_needed(files, file, is_partial))
            continue;
        record_add_garbage(record, file->generation, file->naming, scan_object_file(file));
        *file = files->items[--files->count];
    }
}

bool resolve_forms_apply_to(const struct version *version)
{
    for (size_t i = 0; i < version->count; i++)
        if (label_is_fragment(version->files[i].label))
            return true;
    return false;
}

/* --- Manifests --- */

/* Returns a score for a manifest. Each fragment adds 1 if the manifest lists its MD5, and another 1
 * if it carries this manifest itself. The manifests of one object and code differ only if an
 * attribute is corrupt. */
static size_t count_support(const struct version *version, const struct manifest *manifest)
{
    size_t support = 0;
    for (size_t i = 0; manifest && i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        if (!code_equal(file->label.code, manifest->code))
            continue;
        support += strcmp(file->md5, manifest->fragments[file->label.number - 1]) == 0;
        support += file->has_manifest && manifest_equal(&file->manifest, manifest);
    }
    return support;
}

/* Gives the record the earlier index's manifest for a code, if it has none and that one fits. */
static void inherit_manifest(struct record *record, const struct record *known, struct code code)
{
    const struct manifest *manifest = known ? record_manifest(known, code) : NULL;
    if (!manifest || record_manifest(record, code) || strcmp(manifest->md5, record->md5) != 0)
        return;
    record_set_manifest(record, manifest);
}

/*
 * Gives the record a manifest for each code. The candidates are the earlier index's manifest and
 * those of the winner's fragments, and the one with the most support wins.
 */
static void choose_manifests(const struct version *version, const struct scan_file *chosen,
                             const struct record *known, struct record *record)
{
    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        inherit_manifest(record, known, file->label.code);
        if (!file->has_manifest || !content_matches(file, chosen) ||
            strcmp(file->manifest.md5, record->md5) != 0)
            continue;

        const struct manifest *best = record_manifest(record, file->label.code);
        if (!best || (!manifest_equal(best, &file->manifest) &&
                      count_support(version, &file->manifest) > count_support(version, best)))
            record_set_manifest(record, &file->manifest);
    }
}

/* --- Files --- */

enum verdict {
    GOOD,
    UNPROVEN, /* A fragment has lost its manifest, or all its attributes. */
    CORRUPT,  /* The file has the wrong size or MD5. */
    OTHER_OBJECT
};

static enum verdict judge_replica(const struct scan_file *file, const struct scan_file *chosen,
                                  const struct record *record)
{
    if (!content_is_intact(file))
        return CORRUPT;

    /* Only generation 0 can have several objects, so a later replica that differs is corrupt. */
    if (!content_matches(file, chosen))
        return file->generation ? CORRUPT : OTHER_OBJECT;
    return record->manifest_count && file->size != record->manifests[0].size ? CORRUPT : GOOD;
}

static enum verdict judge_fragment(const struct scan_file *file, const struct scan_file *chosen,
                                   const struct record *known, const struct record *record)
{
    const struct manifest *manifest = record_manifest(record, file->label.code);

    if (!content_is_intact(file))
        return CORRUPT;
    if (file->has_manifest && (!manifest || !content_matches(file, chosen)))
        return OTHER_OBJECT;

    /* Without any manifest for its code, only the fragment's size can tell anything. */
    if (!manifest) {
        bool has_other_size = content_is_shown(chosen) &&
                              file->size != label_file_size(file->label, scan_object_size(chosen));
        return has_other_size ? OTHER_OBJECT : UNPROVEN;
    }

    if (file->size != label_file_size(file->label, manifest->size) ||
        (file->md5[0] && strcmp(file->md5, record_file_md5(record, file->label)) != 0))
        return CORRUPT;

    /* A fragment without its manifest is good if the earlier index lists it for the same object. */
    bool is_vouched_for =
        !file->is_unsealed && was_listed(known, file) && strcmp(known->md5, record->md5) == 0;
    return file->has_manifest || is_vouched_for ? GOOD : UNPROVEN;
}

/* Returns true if `file` may have been written after the winner, `chosen`. A winner without an MD5
 * may be truncated, and its time may be that of a copy. */
static bool may_be_newer(const struct scan_file *file, const struct scan_file *chosen)
{
    return file->modified > chosen->modified || !chosen->md5[0];
}

/* Returns whether the good files include a complete form. `volumes` has the volume of each file,
 * and the files of one volume are adjacent. Zones are left to the master. */
static bool has_complete_form(const struct record *record, const size_t *volumes, unsigned replicas)
{
    struct code code;
    uint64_t good = ~record_bad_bits(record), form;
    while ((form = form_next(record->labels, record->location_count, &good, &code))) {
        size_t wanted = code.data ? code_fragments(code) : replicas, spread = 0, last = SIZE_MAX;
        for (size_t i = 0; i < record->location_count; i++) {
            if (form >> i & 1) {
                spread += volumes[i] != last;
                last = volumes[i];
            }
        }

        if (spread >= wanted &&
            form_count(record->labels, record->location_count, form, code) >= wanted)
            return true;
    }
    return false;
}

/* Returns whether the record lists several forms, or a fragment twice. */
static bool has_surplus(const struct record *record)
{
    return form_count(record->labels, record->location_count, ALL_FILES, record->labels[0].code) <
           record->location_count;
}

void resolve_forms_assign(const struct version *version, const struct scan_file *chosen,
                          const struct record *known, unsigned replicas,
                          struct resolution *resolution)
{
    struct record *record = &resolution->record;
    size_t volumes[RECORD_REPLICAS_MAX] = {};
    uint64_t usable = 0; /* The bits of the files that are good, or that the store can restore. */
    choose_manifests(version, chosen, known, record);

    for (size_t i = 0; i < version->count; i++) {
        const struct scan_file *file = &version->files[i];
        enum verdict verdict = label_is_fragment(file->label)
                                   ? judge_fragment(file, chosen, known, record)
                                   : judge_replica(file, chosen, record);
        resolution->corrupt += verdict == CORRUPT;
        resolution->unproven += verdict == UNPROVEN;

        /* Each file is spared, becomes garbage, or is listed in the record. */
        if (verdict == OTHER_OBJECT && may_be_newer(file, chosen)) {
            resolution->may_hide_newer = true;
        } else if (verdict == OTHER_OBJECT || record->location_count == RECORD_REPLICAS_MAX ||
                   (!label_is_fragment(file->label) && file->naming != record->naming)) {
            record_add_garbage(record, file->generation, file->naming, scan_object_file(file));
        } else {
            uint64_t bit = UINT64_C(1) << record->location_count;
            bool is_restorable = verdict == UNPROVEN && record_manifest(record, file->label.code);
            if (verdict == GOOD || is_restorable)
                usable |= bit;
            if (verdict == UNPROVEN)
                record->bad.missing |= bit;
            if (verdict == CORRUPT)
                record->bad.corrupt |= bit;
            volumes[record->location_count] = file->volume;
            (void)record_add_file(record, scan_object_file(file));
        }
    }

    assert(record->location_count > 0);
    resolution->lacks_fragments = !form_is_readable(record->labels, record->location_count, usable);
    record->under_replicated = !has_complete_form(record, volumes, replicas);
    record->suspect = record_bad_bits(record) || has_surplus(record);
}

void resolve_forms_keep(struct record *record, const struct record *known, size_t i)
{
    const struct object_file file = record_file(known, i);
    if (record_has_file(record, file))
        return;

    /* A fragment of another object is of no use. */
    if (record->location_count == RECORD_REPLICAS_MAX ||
        (label_is_fragment(file.label) && strcmp(known->md5, record->md5) != 0)) {
        record_add_garbage(record, known->generation, known->naming, file);
        return;
    }

    (void)record_add_file(record, file);
    record->suspect |= has_surplus(record);
    inherit_manifest(record, known, file.label.code);
}
