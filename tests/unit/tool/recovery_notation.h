/*
 * A short notation for the files and records in tables of recovery rules. A text consists of
 * clauses between commas, and the words of a clause may come in any order:
 *
 *   files    "5 A a b, 3 B c size=9, tombstone 4 d"
 *   record   "live 5 A a b, missing b, suspect, tombstone 4, garbage 3 c, holder d"
 *
 * A number is a generation. A and B are two contents, and E is the empty one. A file without any of
 * them has no attributes. "a" is a replica on volume a:1, and "a2" is fragment 2 of 2+1 there.
 * Objects have 10 bytes, and are older than the backup unless they are "new". file_of() and
 * add_clause() have the other words.
 */
#pragma once

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/objects/version.h"
#include "tests/unit/suite.h"
#include "tools/larder/recovery/scan.h"

#define OK(call)   ck_assert_int_eq(call, ST_OK)
#define B_SETTINGS "/admin/s3/c/b"

enum { OLD_MS = 1000, BACKUP_MS = 100000, NEW_MS = 200000, OBJECT_SIZE = 10 };

static const char *const volume_names[] = {"a:1", "b:1", "c:1", "d:1"};
static const char *const slots[] = {"a", "a1", "a2", "a3", "b", "b1", "b2", "b3",
                                    "c", "c1", "c2", "c3", "d", "d1", "d2", "d3"};
static const struct {
    const char *word, *md5;
} contents[] = {{"A", "336311a016184326ddbdd61edd4eeb52"}, /* ten times 'x' */
                {"B", "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"},
                {"E", MD5_OF_EMPTY}};

/* --- Clauses --- */

static inline const char *next_clause(const char *clause)
{
    const char *comma = strchr(clause, ',');
    return comma ? comma + 2 : NULL;
}

/* Returns the number that follows `prefix` in a word of the clause. */
static inline uint64_t number_of(const char *clause, const char *prefix, uint64_t otherwise)
{
    size_t len = strlen(prefix);
    for (const char *at = clause; *at && *at != ','; at++)
        if ((at == clause || at[-1] == ' ') && !strncmp(at, prefix, len) &&
            strspn(at + len, "0123456789"))
            return strtoull(at + len, NULL, 10);
    return otherwise;
}

static inline bool has(const char *clause, const char *word)
{
    size_t len = strlen(word);
    for (const char *at = clause; *at && *at != ','; at++)
        if ((at == clause || at[-1] == ' ') && strcspn(at, " ,") == len && !strncmp(at, word, len))
            return true;
    return false;
}

static inline const char *md5_of(const char *clause)
{
    for (size_t i = 0; i < countof(contents); i++)
        if (has(clause, contents[i].word))
            return contents[i].md5;
    return "";
}

static inline enum naming naming_of(const char *clause)
{
    enum naming naming = NAMING_NULL_MARKER;
    while (naming != NAMING_LARDER && !has(clause, naming_text(naming)))
        naming--;
    return naming;
}

static inline struct object_file slot_file(size_t slot)
{
    const struct label fragment = {{2, 1}, (uint8_t)(slot % 4)};
    return (struct object_file){volume_names[slot / 4], slot % 4 ? fragment : REPLICA_LABEL};
}

static inline struct manifest manifest_of(const char *clause)
{
    struct manifest manifest = {.code = {2, 1}, .size = OBJECT_SIZE};
    (void)snprintf(manifest.md5, sizeof manifest.md5, "%s", md5_of(clause));
    for (int i = 0; i < 3; i++) {
        memcpy(manifest.fragments[i], manifest.md5, sizeof manifest.md5);
        manifest.fragments[i][0] = (char)('0' + i);
    }
    return manifest;
}

/* `name` is a key, NULL for "/b/k", a version of that object such as "5v", or a sidecar such as
 * "5s". */
static inline struct key key_of(const char *name)
{
    struct key key;
    struct version_id id;
    const char *text = name && *name == '/' ? name : "/b/k";
    OK(key_from_bytes(&key, text, strlen(text)));
    if (!name || *name == '/')
        return key;
    OK(version_id_parse(&id, name) ? version_key(&key, &key, id)
                                   : version_sidecar_key(&key, &key, number_of(name, "", 0)));
    return key;
}

/* --- Files --- */

static inline struct scan_file file_of(const char *clause, size_t slot)
{
    const struct object_file where = slot_file(slot);
    uint64_t size = has(clause, "E") || naming_is_marker(naming_of(clause)) ? 0 : OBJECT_SIZE;
    uint64_t time = has(clause, "new") ? NEW_MS : OLD_MS;
    struct scan_file file = {.location = where.location,
                             .volume = slot / 4,
                             .label = where.label,
                             .generation = number_of(clause, "", 0),
                             .naming = naming_of(clause),
                             .created = number_of(clause, "created=", time),
                             .modified = number_of(clause, "modified=", time),
                             .has_expected = *md5_of(clause) || number_of(clause, "expected=", 0),
                             .is_draft = has(clause, "draft"),
                             .is_unsealed = has(clause, "unsealed") || has(clause, "draft"),
                             .unlinked = has(clause, "unlinked"),
                             .is_needed = has(clause, "needed"),
                             .unreadable = has(clause, "unreadable"),
                             .manifest = manifest_of(clause)};
    size = number_of(clause, "expected=", slot % 4 ? size / 2 : size);
    file.size = number_of(clause, "size=", size);
    file.expected = file.has_expected ? size : 0;
    file.has_manifest = slot % 4 && *md5_of(clause) && !file.is_unsealed;
    if (*md5_of(clause))
        memcpy(file.md5, slot % 4 ? file.manifest.fragments[slot % 4 - 1] : file.manifest.md5,
               sizeof file.md5);
    return file;
}

/* Tombstones and quarantined files must be given in ascending order, as a scan has them. */
static inline void add_files(struct scan_group *to, const char *text)
{
    for (const char *clause = text; clause; clause = next_clause(clause)) {
        bool is_quarantined = has(clause, "quarantined") || has(clause, "needed");
        struct scan_list *list = has(clause, "tombstone") ? &to->tombstones
                                 : is_quarantined         ? &to->quarantined
                                                          : &to->files;
        for (size_t slot = 0; slot < countof(slots); slot++) {
            if (!has(clause, slots[slot]))
                continue;
            const struct scan_file file = file_of(clause, slot);
            scan_list_add(list, &file);
            label_set_add_code(&to->store_labels, file.label.code);
        }
    }
}

/* --- Records --- */

static inline void add_clause_file(struct record *record, const char *clause,
                                   struct object_file file)
{
    const struct manifest manifest = manifest_of(clause);
    if (has(clause, "garbage")) {
        record_add_garbage(record, number_of(clause, "", 0), naming_of(clause), file);
    } else if (has(clause, "holder")) {
        record_add_holder(record, file.location);
    } else if (has(clause, "maybe")) {
        record_add_maybe(record, file.location);
    } else if (has(clause, "missing") || has(clause, "corrupt")) {
        *(has(clause, "missing") ? &record->bad.missing : &record->bad.corrupt) |=
            record_file_bit(record, file);
    } else {
        if (label_is_fragment(file.label) && manifest.md5[0])
            record_set_manifest(record, &manifest);
        OK(record_add_file(record, file));
    }
}

static inline void add_clause(struct record *record, const char *clause)
{
    record->under_replicated |= has(clause, "few");
    record->suspect |= has(clause, "suspect");
    record->loss_acknowledged |= has(clause, "acknowledged");
    record->since = number_of(clause, "since=", record->since);
    record->md5_pending = number_of(clause, "md5-pending=", record->md5_pending);
    if (has(clause, "tombstone"))
        record_entomb(record, number_of(clause, "", 0));
    for (size_t slot = 0; slot < countof(slots); slot++)
        if (has(clause, slots[slot]))
            add_clause_file(record, clause, slot_file(slot));
}

/* NULL gives an absent record. */
static inline struct record record_from(const char *text)
{
    if (!text)
        return (struct record){};
    struct record record = {
        .state = KEY_DELETED, .generation = number_of(text, "", 0), .naming = naming_of(text)};
    while (record.state != KEY_ABSENT && !has(text, key_state_text(record.state)))
        record.state--;
    (void)snprintf(record.md5, sizeof record.md5, "%s", md5_of(text));
    for (const char *clause = text; clause; clause = next_clause(clause))
        add_clause(&record, clause);
    return record;
}

static inline void describe_files(struct buf *out, const char *title, const struct record *record,
                                  uint64_t bits)
{
    buf_adds(out, bits ? title : "");
    for (size_t slot = 0; slot < countof(slots); slot++)
        for (size_t i = 0; i < record->location_count; i++)
            if (bits >> i & 1 && object_file_equal(record_file(record, i), slot_file(slot)))
                buf_addf(out, " %s", slots[slot]);
}

static inline int compare_garbage(const void *a, const void *b)
{
    const struct garbage_entry *x = a, *y = b;
    if (x->generation != y->generation)
        return x->generation < y->generation ? -1 : 1;
    int order =
        x->naming != y->naming ? (int)x->naming - (int)y->naming : strcmp(x->location, y->location);
    return order ? order : x->label.number - y->label.number;
}

static inline void describe_garbage(struct buf *out, const struct garbage_list *garbage)
{
    if (garbage->count)
        qsort(garbage->list, garbage->count, sizeof *garbage->list, compare_garbage);
    for (size_t i = 0; i < garbage->count; i++) {
        const struct garbage_entry *file = &garbage->list[i];
        if (!i || file->generation != file[-1].generation || file->naming != file[-1].naming)
            buf_addf(out, ", garbage %" PRIu64 "%s%s", file->generation, file->naming ? " " : "",
                     file->naming ? naming_text(file->naming) : "");
        buf_addf(out, " %s", slots[(*file->location - 'a') * 4 + file->label.number]);
    }
}

/* Appends the text that record_from() reads. Sorts the record's garbage. */
static inline void describe_record(struct buf *out, const struct record *record)
{
    buf_adds(out, key_state_text(record->state));
    if (record->location_count) {
        buf_addf(out, " %" PRIu64, record->generation);
        const char *content = "?";
        for (size_t i = 0; i < countof(contents); i++)
            content = strcmp(record->md5, contents[i].md5) ? content : contents[i].word;
        if (record->md5[0])
            buf_addf(out, " %s", content);
        if (record->naming != NAMING_LARDER)
            buf_addf(out, " %s", naming_text(record->naming));
    }
    describe_files(out, "", record, UINT64_MAX);
    describe_files(out, ", missing", record, record->bad.missing);
    describe_files(out, ", corrupt", record, record->bad.corrupt);
    buf_adds(out, record_has_fragments(record) && !record->manifest_count ? ", no-manifest" : "");
    buf_adds(out, record->under_replicated ? ", few" : "");
    buf_adds(out, record->suspect ? ", suspect" : "");
    buf_adds(out, record->loss_acknowledged && record->location_count ? ", acknowledged" : "");
    if (record->since && record->suspect)
        buf_addf(out, ", since=%" PRIu64, record->since);
    if (record->md5_pending)
        buf_addf(out, ", md5-pending=%" PRIu64, record->md5_pending);
    if (record->has_tombstone)
        buf_addf(out, ", tombstone %" PRIu64, record->tombstone);
    describe_garbage(out, &record->garbage);
    for (size_t i = 0; i < record->holder_count; i++)
        buf_addf(out, "%s %c", i ? "" : ", holder", *record->holders[i]);
    for (size_t i = 0; i < record->maybe_count; i++)
        buf_addf(out, "%s %c", i ? "" : ", maybe", *record->maybes[i]);
}

/* --- Verdicts --- */

static unsigned wrong_rows; /* A test ends by asserting that this is 0. */

/* Prints a difference and continues, so that a failure shows all affected rows. NULL stands for "".
 */
static inline void compare_row(const char *name, const char *actual, const char *expected)
{
    expected = expected ? expected : "";
    if (strcmp(actual, expected) == 0)
        return;
    wrong_rows++;
    (void)fprintf(stderr, "%s:\n  expected: %s\n  actual:   %s\n", name, expected, actual);
}
