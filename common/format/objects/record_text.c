/*
 * This file converts records to and from the text that the index stores. The formats are described
 * in larder-files(5), 'Records'.
 *
 * Decoding is strict, and anything unknown is ST_CORRUPT. If the decoder skipped part of a record,
 * the next write of that record would lose a replica or some work for good.
 *
 * Encoding uses minikeyvalue's format whenever possible, so that minikeyvalue can take over the
 * index. Equal records must always produce the same bytes, because the masters of a cluster compare
 * their indexes byte by byte.
 */
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/record.h"

enum { LOCATION_MAX = VOLUME_NAME_MAX + 15 };

/* --- Words --- */

/* Parses the 32 hex digits at the start of `text`, and stores them in lower case. */
static bool parse_hash(const char *text, char md5[MD5_HEX + 1])
{
    char hex[MD5_HEX + 1];
    if (strnlen(text, MD5_HEX) < MD5_HEX)
        return false;
    memcpy(hex, text, MD5_HEX);
    hex[MD5_HEX] = 0;
    return md5_parse(hex, md5) == 0;
}

/* Returns true if `location` can be used in lists and URLs. It must be printable ASCII without
 * spaces or commas. */
static bool is_valid_location(const char *location)
{
    const char *at = location;
    while ((unsigned char)*at > ' ' && (unsigned char)*at < 0x7f && *at != ',')
        at++;
    return at > location && !*at && at - location <= LOCATION_MAX;
}

/* Parses "LABEL@location" if `has_label` is set, and otherwise the location of a replica. */
static bool parse_file(const char *text, bool has_label, struct object_file *file)
{
    *file = replica_at(text);
    if (has_label) {
        const char *at = strchr(text, '@');
        if (!at || !label_parse(text, (size_t)(at - text), &file->label))
            return false;
        file->location = at + 1;
    }
    return is_valid_location(file->location);
}

static void add_file(struct buf *out, struct object_file file, bool has_label)
{
    char label[LABEL_TEXT];
    if (has_label)
        buf_addf(out, "%s@", label_text(file.label, label));
    buf_adds(out, file.location);
}

/* --- The current version --- */

/* Decodes the "[DELETED][HASH<32 hex digits>]" prefix, and advances *text to the locations. */
static enum status decode_mkv(struct record_view *view, char **text)
{
    view->state = KEY_LIVE;
    view->naming = NAMING_MKV;
    if (strncmp(*text, "DELETED", 7) == 0) {
        view->state = KEY_UNLINKED;
        *text += 7;
    }

    if (strncmp(*text, "HASH", 4) == 0 && strnlen(*text, 4 + MD5_HEX) == 4 + MD5_HEX) {
        if (!parse_hash(*text + 4, view->md5))
            return ST_CORRUPT;
        *text += 4 + MD5_HEX;
    }
    return ST_OK;
}

/* Decodes "STATE GENERATION NAMING MD5 ", which follows "L1 " or "L2 ", and advances *text to the
 * list of locations. */
static enum status decode_v1(struct record_view *view, char **text)
{
    const char *word[4];
    for (int i = 0; i < 4; i++) {
        word[i] = strsep(text, " ");
        if (!*text)
            return ST_CORRUPT;
    }

    view->state = strcmp(word[0], "live") == 0 ? KEY_LIVE : KEY_UNLINKED;
    if (view->state != KEY_LIVE && strcmp(word[0], "unlinked") != 0)
        return ST_CORRUPT;
    if (!decimal_parse(word[1], &view->generation) || !naming_parse(word[2], &view->naming))
        return ST_CORRUPT;

    if (strcmp(word[3], "-") == 0)
        return ST_OK;
    return strlen(word[3]) == MD5_HEX && parse_hash(word[3], view->md5) ? ST_OK : ST_CORRUPT;
}

/* This is on the hot path of a GET, and must not allocate. A version without files is corrupt.
 * *manifests receives the text that follows the files, or NULL. */
static enum status decode_view(struct record_view *view, char *value, size_t len, char **manifests)
{
    /* The large arrays need no clearing. */
    memset(view, 0, offsetof(struct record_view, locations));
    view->location_count = 0;
    *manifests = NULL;
    if (memchr(value, 0, len))
        return ST_CORRUPT;
    value[len] = 0;

    bool has_labels = strncmp(value, "L2 ", 3) == 0;
    bool is_mkv = !has_labels && strncmp(value, "L1 ", 3) != 0;
    char *text = is_mkv ? value : value + 3;
    enum status st = is_mkv ? decode_mkv(view, &text) : decode_v1(view, &text);
    if (!st && has_labels) {
        *manifests = text;
        text = strsep(manifests, " ");
    }

    while (!st && text && *text) {
        const char *item = text;
        struct object_file file;
        text = strchr(text, ',');
        if (text)
            *text++ = 0;
        if (view->location_count == RECORD_REPLICAS_MAX || !parse_file(item, has_labels, &file))
            return ST_CORRUPT;
        view->labels[view->location_count] = file.label;
        view->locations[view->location_count++] = file.location;
    }

    if (st)
        return st;
    return view->location_count ? ST_OK : ST_CORRUPT;
}

enum status record_view_decode(struct record_view *view, char *value, size_t len)
{
    char *manifests;
    return decode_view(view, value, len, &manifests);
}

static enum status decode_manifest(struct record *rec, const char *text)
{
    struct manifest manifest;
    if (!manifest_parse(text, strlen(text), &manifest))
        return ST_CORRUPT;

    /* A manifest must be the first for its code, have files, and describe this version. */
    if (record_manifest(rec, manifest.code) ||
        !form_files(rec->labels, rec->location_count, manifest.code) ||
        strcmp(manifest.md5, rec->md5) != 0)
        return ST_CORRUPT;

    record_set_manifest(rec, &manifest);
    return ST_OK;
}

static void add_manifests(struct buf *out, const struct record *rec)
{
    struct code code;
    for (uint64_t files = ALL_FILES; form_next(rec->labels, rec->location_count, &files, &code);) {
        const struct manifest *manifest = record_manifest(rec, code);
        if (manifest) {
            buf_addc(out, ' ');
            manifest_encode(out, manifest);
        }
    }
}

/* Returns true if minikeyvalue's format can express the version. The first location must not start
 * with "DELETED" or "HASH", which would be misread as that format's prefixes. */
static bool fits_mkv(const struct record *rec, const struct key *key)
{
    if (rec->generation || (rec->naming != NAMING_MKV && !name_is_same_in_both(key)))
        return false;
    return rec->location_count && strncmp(rec->locations[0], "DELETED", 7) != 0 &&
           strncmp(rec->locations[0], "HASH", 4) != 0;
}

bool record_encode(const struct record *rec, const struct key *key, struct buf *out)
{
    if (rec->state != KEY_LIVE && rec->state != KEY_UNLINKED)
        return false;

    bool unlinked = rec->state == KEY_UNLINKED;
    bool has_labels = record_has_fragments(rec);
    if (!has_labels && fits_mkv(rec, key)) {
        buf_adds(out, unlinked ? "DELETED" : "");
        if (rec->md5[0])
            buf_addf(out, "HASH%s", rec->md5);
    } else {
        buf_addf(out, "%s %s %llu %s %s ", has_labels ? "L2" : "L1", unlinked ? "unlinked" : "live",
                 (unsigned long long)rec->generation, naming_text(rec->naming),
                 rec->md5[0] ? rec->md5 : "-");
    }

    for (size_t i = 0; i < rec->location_count; i++) {
        if (i)
            buf_addc(out, ',');
        add_file(out, record_file(rec, i), has_labels);
    }
    if (has_labels)
        add_manifests(out, rec);
    return true;
}

/* --- Work --- */

/* Decodes "GENERATION NAMING FILE", which follows "garbage ". */
static enum status decode_garbage(struct record *rec, char *text, bool has_label, uint64_t due)
{
    struct object_file file;
    uint64_t number;
    enum naming naming;
    const char *generation = strsep(&text, " ");
    const char *word = text ? strsep(&text, " ") : "";
    if (!text || !decimal_parse(generation, &number) || !naming_parse(word, &naming) ||
        !parse_file(text, has_label, &file))
        return ST_CORRUPT;

    record_add_late_garbage(rec, number, naming, file, due);
    return ST_OK;
}

/* Decodes one line of work. *due is the value of the last "due" line, which applies to the garbage
 * after it. An unknown line is an error even if a later release wrote it, because the next write
 * would drop that line. */
static enum status decode_work_line(struct record *rec, char *rest, bool has_labels, uint64_t *due)
{
    char *word = strsep(&rest, " ");
    uint64_t left = 0;
    bool valid = false;
    rest = rest ? rest : strchr(word, 0);

    if (strcmp(word, "garbage") == 0)
        return decode_garbage(rec, rest, has_labels, *due);

    if (strcmp(word, "holder") == 0 && is_valid_location(rest)) {
        record_add_holder(rec, rest);
        valid = true;
    } else if (strcmp(word, "maybe") == 0 && is_valid_location(rest)) {
        record_add_maybe(rec, rest);
        valid = true;
    } else if (strcmp(word, "due") == 0) {
        valid = decimal_parse(rest, due);
    } else if (strcmp(word, "tombstone") == 0) {
        valid = decimal_parse(rest, &rec->tombstone);
        rec->has_tombstone = valid;
    } else if (strcmp(word, "few") == 0) {
        valid = !*rest || (decimal_parse(rest, &left) && left <= RECORD_REPLICAS_MAX);
        rec->under_replicated = valid;
        rec->replicas_left = (unsigned)left;
    } else if (strcmp(word, "suspect") == 0) {
        valid = !*rest;
        rec->suspect = valid;
    } else if (strcmp(word, "missing") == 0) {
        valid = decimal_parse(rest, &rec->bad.missing);
    } else if (strcmp(word, "corrupt") == 0) {
        valid = decimal_parse(rest, &rec->bad.corrupt);
    } else if (strcmp(word, "since") == 0) {
        valid = decimal_parse(rest, &rec->since);

        /* "since 0" marks an acknowledged loss; see record_encode_work(). */
        rec->loss_acknowledged |= valid && !rec->since;
    } else if (strcmp(word, "md5-pending") == 0) {
        valid = decimal_parse(rest, &rec->md5_pending);
    }
    return valid ? ST_OK : ST_CORRUPT;
}

/* A PENDING record always has a work entry, even an empty one, because the entry's presence is what
 * makes the key PENDING. */
bool record_encode_work(const struct record *rec, struct buf *out)
{
    bool pending = rec->state == KEY_PENDING;
    bool repair = rec->under_replicated || rec->suspect;
    bool has_work = pending || rec->has_tombstone || repair || rec->garbage.count ||
                    rec->holder_count || rec->maybe_count || record_bad_bits(rec) ||
                    rec->md5_pending;
    if (!has_work)
        return false;

    bool has_labels = false;
    for (size_t i = 0; i < rec->garbage.count; i++)
        has_labels |= label_is_fragment(rec->garbage.list[i].label);
    buf_adds(out, has_labels ? "W2\n" : "W1\n");

    if (rec->has_tombstone)
        buf_addf(out, "tombstone %llu\n", (unsigned long long)rec->tombstone);

    /*
     * The work includes the number of replicas, so that the janitor can find the most urgent keys
     * without reading their versions. Unlike a replica, a missing fragment stays in the record, so
     * bad files are left out of the count if the object has fragments.
     */
    uint64_t left =
        record_bad_bits(rec) && record_has_fragments(rec) ? ~record_bad_bits(rec) : ALL_FILES;
    if (rec->under_replicated)
        buf_addf(out, "few %u\n", form_strength(rec->labels, rec->location_count, left));
    if (rec->suspect)
        buf_adds(out, "suspect\n");
    if (rec->bad.missing)
        buf_addf(out, "missing %llu\n", (unsigned long long)rec->bad.missing);
    if (rec->bad.corrupt)
        buf_addf(out, "corrupt %llu\n", (unsigned long long)rec->bad.corrupt);

    /*
     * The line "since 0" marks an acknowledged loss. Releases up to 1.3.0 would refuse a new word,
     * but they accept this line, and never write it. They drop it when they change the record, so
     * the loss is then merely reported again.
     */
    if (repair && record_is_acknowledged_loss(rec))
        buf_adds(out, "since 0\n");
    if (repair && rec->since)
        buf_addf(out, "since %llu\n", (unsigned long long)rec->since);
    if (rec->md5_pending)
        buf_addf(out, "md5-pending %llu\n", (unsigned long long)rec->md5_pending);

    uint64_t due = 0;
    for (size_t i = 0; i < rec->garbage.count; i++) {
        const struct garbage_entry *copy = &rec->garbage.list[i];
        if (copy->due != due)
            buf_addf(out, "due %llu\n", (unsigned long long)copy->due);
        due = copy->due;
        buf_addf(out, "garbage %llu %s ", (unsigned long long)copy->generation,
                 naming_text(copy->naming));
        add_file(out, garbage_file(copy), has_labels);
        buf_addc(out, '\n');
    }

    for (size_t i = 0; i < rec->holder_count; i++)
        buf_addf(out, "holder %s\n", rec->holders[i]);
    for (size_t i = 0; i < rec->maybe_count; i++)
        buf_addf(out, "maybe %s\n", rec->maybes[i]);
    return true;
}

/* --- Both entries together --- */

static enum status decode_version(struct record *rec, char *value, size_t len)
{
    struct record_view view;
    char *manifests;
    enum status st = decode_view(&view, value, len, &manifests);
    if (!st)
        st = record_set_replicas(rec, view.locations, view.location_count);
    if (st)
        return st;

    rec->state = view.state;
    rec->generation = view.generation;
    rec->naming = view.naming;
    memcpy(rec->md5, view.md5, sizeof view.md5);
    memcpy(rec->labels, view.labels, view.location_count * sizeof *view.labels);

    while (!st && manifests)
        st = decode_manifest(rec, strsep(&manifests, " "));
    return st;
}

static enum status decode_work(struct record *rec, char *text, size_t len)
{
    uint64_t due = 0;
    enum status st = memchr(text, 0, len) ? ST_CORRUPT : ST_OK;
    text[len] = 0;

    const char *format = strsep(&text, "\n");
    bool has_labels = strcmp(format, "W2") == 0;
    if (!has_labels && strcmp(format, "W1") != 0)
        return ST_CORRUPT;

    while (!st && text && *text)
        st = decode_work_line(rec, strsep(&text, "\n"), has_labels, &due);
    return st;
}

enum status record_decode(struct record *rec, const char *value, size_t value_len, const char *work,
                          size_t work_len)
{
    size_t longest = value_len > work_len ? value_len : work_len;
    char *copy = xmalloc(longest + 1);
    enum status st = ST_OK;

    if (value)
        st = decode_version(rec, memcpy(copy, value, value_len), value_len);
    if (!st && work)
        st = decode_work(rec, memcpy(copy, work, work_len), work_len);
    if (!st && !value && work)
        rec->state = rec->has_tombstone ? KEY_DELETED : KEY_PENDING;

    if (st)
        record_free(rec);
    free(copy);
    return st;
}
