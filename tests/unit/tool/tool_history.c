/*
 * Tests under which keys a rebuild or a reconciliation stores the versions of an object.
 *
 * A scan finds the files of one version at a time, under its *home key*. That is the object's key
 * for the null version, and otherwise a key with the version's ID: "6v" is an object of generation
 * 6, and "7d" is a delete marker. "6s" is the *sidecar* of generation 6, which holds later changes
 * to its tags and lock.
 *
 * The index may keep a version under its *alternate key* instead. The newest version moves to the
 * object's key unless it is a delete marker. The null version moves to the key "null" if it is a
 * delete marker or is not the newest. A rebuild has no earlier index, whereas a reconciliation
 * stores only what differs from the earlier one.
 */
#include "common/base/buf.h"
#include "tests/unit/rows.h"
#include "tests/unit/tool/recovery_notation.h"
#include "tests/unit/tool/resolve_fixture.h"
#include "tools/larder/recovery/history.h"

enum { VOLUME_A, VOLUME_B }; /* Positions in `volumes`. */

#define NO_EARLIER_INDEX NULL
#define SCAN_ALL_VOLUMES NULL

static struct inventory *inventory;
static struct recovery_history history;
static struct key object;
static struct buf stored; /* A description of the entries that were stored. */

/* Describes an entry as WHERE=NAMING:GENERATION. WHERE is a version's ID, or "key" for the object's
 * key. The naming is "larder" for a null version, and nothing follows the '=' if the entry has no
 * files. A '+' means that the next entry is in the same commit. */
static enum status describe_stored_entry(void *, const struct history_entry *entry)
{
    const struct record *record = entry->record;
    struct key key;
    char id[VERSION_ID_TEXT];
    ck_assert_uint_eq(record_violations(record, entry->key), 0);
    (void)version_id_text(version_key_object(&key, entry->key), id);

    if (stored.len)
        buf_addc(&stored, ' ');
    buf_addf(&stored, "%s=", id[0] ? id : "key");
    if (record->location_count)
        buf_addf(&stored, "%s:%u", naming_text(record->naming), (unsigned)record->generation);
    if (record->has_tombstone)
        buf_adds(&stored, ",tombstone");
    if (record->garbage.count)
        buf_adds(&stored, ",garbage");
    if (entry->more)
        buf_addc(&stored, '+');
    return ST_OK;
}

/* Begins the history of one object in a store with the volumes a:1 and b:1. The scan skips
 * `excluded`, unless that is NULL. */
static void begin_history(const char *excluded)
{
    const struct option_list all = {.items = (char **)(void *)volumes, .count = 2};
    const struct option_list without = {.items = (char **)(void *)&excluded,
                                        .count = excluded ? 1 : 0};
    ck_assert_int_eq(inventory_new(&inventory, &all, &without), ST_OK);
    const struct resolve_options options = {
        .inventory = inventory, .subvolumes = 1, .replicas = 1, .index_ms = BACKUP_MS};
    history = (struct recovery_history){.resolver = resolver_new(&options),
                                        .store = describe_stored_entry};
    ck_assert_ptr_nonnull(history.resolver);
    begin_key("/bucket/k");
    object = group.key;
}

/* Adds a file without extended attributes to the current group. */
static void add_scanned_file(uint64_t generation, enum naming naming)
{
    struct scan_file *file = add_copy(VOLUME_A, generation, /*md5=*/"");
    file->naming = naming;
    file->size = naming_is_marker(naming) ? 0 : 10;
}

/* Passes the files in `group` to the history, under the home key of the version `name`, and empties
 * `group`. `earlier` has the records of the earlier index under the home key and the alternate key.
 */
static void submit_version(const char *name, const struct version_records *earlier)
{
    struct version_id id;
    ck_assert(version_id_parse(&id, name));
    group.key = object;
    if (id.kind != VERSION_NULL)
        ck_assert_int_eq(version_key(&group.key, &object, id), ST_OK);
    ck_assert_int_eq(history_add(&history, &group, earlier, &got), ST_OK);
    ck_assert(!got.none_intact);
    scan_group_clear(&group);
}

static void free_history(void)
{
    buf_free(&stored);
    resolver_free(history.resolver);
    inventory_free(inventory);
    end_key();
}

/* Finishes the history, compares the stored entries, and frees everything. */
static void finish_and_expect(const char *entries)
{
    ck_assert_int_eq(history_finish(&history, ST_OK), ST_OK);
    ck_assert_str_eq(buf_text(&stored), entries);
    free_history();
}

/* Decodes a record as the index stores it: "L1 STATE GENERATION NAMING MD5 LOCATION". */
static struct record decode_record(const char *text)
{
    struct record record = {};
    ck_assert_int_eq(record_decode(&record, text, strlen(text), NULL, 0), ST_OK);
    return record;
}

TEST(the_newest_surviving_version_becomes_current)
{
    begin_history(SCAN_ALL_VOLUMES);
    add_scanned_file(/*generation=*/0, NAMING_LARDER);
    submit_version("null", NO_EARLIER_INDEX);

    add_scanned_file(/*generation=*/7, NAMING_VERSION);
    add_mark(&group.tombstones, VOLUME_B, /*generation=*/7);
    submit_version("7v", NO_EARLIER_INDEX);

    add_scanned_file(/*generation=*/6, NAMING_VERSION);
    submit_version("6v", NO_EARLIER_INDEX);

    add_scanned_file(/*generation=*/5, NAMING_MARKER);
    submit_version("5d", NO_EARLIER_INDEX);

    /* Version 7 is deleted, so version 6 moves to the object's key, ahead of the null version. */
    finish_and_expect("7v=,tombstone,garbage 5d=marker:5 null=larder:0+ key=version:6");
}

TEST(the_tombstone_of_the_key_covers_only_null_versions)
{
    begin_history(SCAN_ALL_VOLUMES);
    add_scanned_file(/*generation=*/9, NAMING_LARDER);
    add_mark(&group.tombstones, VOLUME_B, /*generation=*/9);
    submit_version("null", NO_EARLIER_INDEX);

    add_scanned_file(/*generation=*/6, NAMING_VERSION);
    submit_version("6v", NO_EARLIER_INDEX);

    finish_and_expect("key=version:6,tombstone,garbage");
}

TEST(a_newer_version_deletes_an_unlinked_object)
{
    begin_history(SCAN_ALL_VOLUMES);
    struct scan_file *file = add_copy(VOLUME_A, /*generation=*/0, /*md5=*/"");
    file->unlinked = true;
    submit_version("null", NO_EARLIER_INDEX);

    add_scanned_file(/*generation=*/6, NAMING_VERSION);
    submit_version("6v", NO_EARLIER_INDEX);

    finish_and_expect("key=version:6,tombstone,garbage");
}

TEST(a_null_marker_hides_older_versions)
{
    begin_history(SCAN_ALL_VOLUMES);
    add_scanned_file(/*generation=*/3, NAMING_LARDER);
    add_scanned_file(/*generation=*/9, NAMING_NULL_MARKER);
    submit_version("null", NO_EARLIER_INDEX);

    add_scanned_file(/*generation=*/6, NAMING_VERSION);
    submit_version("6v", NO_EARLIER_INDEX);

    /* The newest version is a delete marker, so the object's key has no files. */
    finish_and_expect("6v=version:6 null=null-marker:9+ key=,garbage");
}

TEST(an_unchanged_history_is_not_stored_again)
{
    struct record null = decode_record("L1 live 3 larder - a:1");
    struct record current = decode_record("L1 live 6 version - a:1");
    begin_history(SCAN_ALL_VOLUMES);
    add_scanned_file(/*generation=*/3, NAMING_LARDER);
    submit_version("null", &(struct version_records){.home = &current, .alternate = &null});

    add_scanned_file(/*generation=*/6, NAMING_VERSION);
    submit_version("6v", &(struct version_records){.home = NULL, .alternate = &current});

    finish_and_expect("");
    record_free(&null);
    record_free(&current);
}

TEST(an_older_version_replaces_a_deleted_one_in_one_commit)
{
    struct record older = decode_record("L1 live 5 version - a:1");
    struct record current = decode_record("L1 live 6 version - a:1");
    begin_history(SCAN_ALL_VOLUMES);
    submit_version("null", &(struct version_records){.home = &current, .alternate = NULL});

    submit_version("6v", &(struct version_records){.home = NULL, .alternate = &current});

    add_scanned_file(/*generation=*/5, NAMING_VERSION);
    submit_version("5v", &(struct version_records){.home = &older, .alternate = &current});

    /* Version 6 has no files any more. Version 5 leaves its home key for the object's key. */
    finish_and_expect("6v= 5v=+ key=version:5");
    record_free(&older);
    record_free(&current);
}

TEST(versions_on_an_excluded_volume_are_kept_when_they_move)
{
    struct record null = decode_record("L1 live 3 larder - b:1");
    struct record current = decode_record("L1 live 6 version - b:1");
    begin_history(/*excluded=*/"b:1");
    submit_version("null", &(struct version_records){.home = &current, .alternate = &null});

    add_scanned_file(/*generation=*/7, NAMING_VERSION);
    submit_version("7v", &(struct version_records){.home = NULL, .alternate = &current});

    submit_version("6v", &(struct version_records){.home = NULL, .alternate = &current});

    /* Version 6 returns to its home key, although the scan could not see its file. */
    finish_and_expect("6v=version:6 key=version:7");
    record_free(&null);
    record_free(&current);
}

/* The texts are in the notation of recovery_notation.h, for a store with one replica. A number is a
 * generation. A and B are two contents, E is the empty one, and a file without any of them has no
 * attributes. "a" is a replica on the volume a:1, and "a2" is fragment 2 of the code 2+1 there. A
 * file dates from the time 1000, or from after the index's backup if it is "new". "quarantined" and
 * "needed" files were set aside as corrupt. In a record, "few" means under-replicated, "garbage"
 * lists files to remove, and "holder" and "maybe" list the volumes that have, or may have, the
 * tombstone. */
static const struct row {
    const char *name;
    struct {
        const char *key, *files;
        const char *home, *alternate; /* The records in the earlier index. */
    } scan[4];
    /* The expected entries, each as "KEY FLAGS: RECORD;". "reread" means that the key's metadata in
     * the index may be outdated, "known" that the earlier index has the version, and "linked" that
     * the next entry is in the same commit. "uncertain" reports a key that is kept although it may
     * be old. */
    const char *entries;
    unsigned lost;       /* The number of lost sidecars and settings that matter. */
    bool has_index;      /* There is an earlier index. */
    bool has_exclusions; /* The scan skips the volume b:1. */
} rows[] = {
    {.name = "a later null version stays current",
     .scan = {{.key = "/b/k", .files = "7 A a"}, {.key = "6v", .files = "6 B version a"}},
     .entries = "6v: live 6 B version a; /b/k: live 7 A a;"},
    {.name = "a delete marker hides all versions",
     .scan = {{.key = "/b/k", .files = "0 A a"},
              {.key = "7d", .files = "7 marker a"},
              {.key = "6v", .files = "6 B version a"}},
     .entries = "7d: live 7 E marker a; 6v: live 6 B version a; null reread linked: live 0 A a; "
                "/b/k: absent;"},
    {.name = "a sidecar never becomes current",
     .scan = {{.key = "6s", .files = "9 A a"}, {.key = "6v", .files = "6 B version a"}},
     .entries = "6s: live 9 A a; /b/k reread: live 6 B version a;"},
    {.name = "a lost version stays current",
     .scan = {{.key = "6v", .files = "needed 6 A version a"},
              {.key = "5v", .files = "5 B version a"}},
     .entries = "5v: live 5 B version a; /b/k reread: live 6 A version a, missing a, suspect;"},
    {.name = "fragments move with their manifest",
     .scan = {{.key = "6v", .files = "6 A version a1 b2"}},
     .entries = "/b/k reread: live 6 A version a1 b2, few;"},
    {.name = "a version takes only its own garbage along",
     .scan = {{.key = "/b/k", .files = "3 a expected=8388608, 3 b size=0, 2 b, tombstone 2 a"},
              {.key = "7d", .files = "7 marker a"}},
     .entries = "7d: live 7 E marker a; null reread linked: live 3 a, md5-pending=1000, garbage 3 "
                "b; /b/k: deleted, tombstone 2, garbage 2 b, holder a;"},
    {.name = "a version leaves no repair behind",
     .scan = {{.key = "/b/k", .files = "needed 3 A a1"}, {.key = "7d", .files = "7 marker a"}},
     .entries = "7d: live 7 E marker a; null reread linked: live 3 A a1, missing a1, few, suspect; "
                "/b/k: absent;"},
    {.name = "each object has its own newest version",
     .scan = {{.key = "/admin/s3/h/b/a\1fffffffffffffff8v", .files = "7 A version a"},
              {.key = "6v", .files = "6 B version a"}},
     .entries = "/b/a reread: live 7 A version a; /b/k reread: live 6 B version a;"},

    /* Lost sidecars and settings. */
    {.name = "a version's lost sidecar counts",
     .scan = {{.key = "6s", .files = "quarantined 9 a"}, {.key = "6v", .files = "6 A version a"}},
     .lost = 1,
     .entries = "6s: live 9 a, missing a, suspect; /b/k reread: live 6 A version a;"},
    {.name = "a deleted version's lost sidecar is deleted",
     .scan = {{.key = "6s", .files = "quarantined 9 a"}, {.key = "5v", .files = "5 A version a"}},
     .entries = "6s: deleted, tombstone 9, garbage 9 a; /b/k reread: live 5 A version a;"},
    {.name = "a sidecar is not taken for a version",
     .scan = {{.key = "6s", .files = "quarantined 9 a"}, {.key = "5s", .files = "6 A a"}},
     .entries = "6s: deleted, tombstone 9, garbage 9 a; 5s: live 6 A a;"},
    {.name = "a noncurrent null version's lost sidecar counts",
     .scan = {{.key = "/b/k", .files = "3 A a"},
              {.key = "6v", .files = "6 B version a"},
              {.key = "3s", .files = "quarantined 9 a"}},
     .lost = 1,
     .entries = "3s: live 9 a, missing a, suspect; null reread linked: live 3 A a; /b/k reread: "
                "live 6 B version a;"},
    {.name = "a sidecar was quarantined before the object existed",
     .scan = {{.key = "/b/k", .files = "0 A a"},
              {.key = "0s", .files = "quarantined 9 a modified=999"}},
     .entries = "0s: absent; /b/k: live 0 A a;"},
    {.name = "a sidecar was quarantined at the object's earliest time",
     .scan = {{.key = "/b/k", .files = "0 A a new created=1000, 0 A b new"},
              {.key = "0s", .files = "quarantined 9 a"}},
     .lost = 1,
     .entries = "0s: live 9 a, missing a, suspect; /b/k: live 0 A a b;"},
    {.name = "a sidecar was quarantined before the object was moved",
     .scan = {{.key = "/b/k", .files = "0 A a created=2000"},
              {.key = "0s", .files = "quarantined 9 a"}},
     .lost = 1,
     .entries = "0s: live 9 a, missing a, suspect; /b/k: live 0 A a;"},
    {.name = "a sidecar was quarantined at an unknown time",
     .scan = {{.key = "/b/k", .files = "0 A a"},
              {.key = "0s", .files = "quarantined 9 a modified=0"}},
     .lost = 1,
     .entries = "0s: live 9 a, missing a, suspect; /b/k: live 0 A a;"},
    {.name = "only generation 0 has earlier sidecars",
     .scan = {{.key = "/b/k", .files = "3 A a, 0 B b"},
              {.key = "3s", .files = "quarantined 9 a modified=999"}},
     .lost = 1,
     .entries = "3s: live 9 a, missing a, suspect; /b/k: live 3 A a, garbage 0 b;"},
    {.name = "lost settings count",
     .scan = {{.key = B_SETTINGS, .files = "quarantined 9 a"}},
     .lost = 1,
     .entries = "/admin/s3/c/b: live 9 a, missing a, suspect;"},

    /* Reconciliations. */
    {.name = "a moved object keeps its metadata",
     .scan = {{.key = "/b/k", .files = "5 A b", .home = "live 5 A a"}},
     .has_index = true,
     .entries = "/b/k known: live 5 A b;"},
    {.name = "another generation has other metadata",
     .scan = {{.key = "/b/k", .files = "6 A a", .home = "live 5 A a"}},
     .has_index = true,
     .entries = "/b/k: live 6 A a;"},
    {.name = "other content has other metadata",
     .scan = {{.key = "/b/k", .files = "0 B a", .home = "live 0 A a"}},
     .has_index = true,
     .entries = "/b/k: live 0 B a;"},
    {.name = "the same content may have new headers",
     .scan = {{.key = "/b/k", .files = "0 A a new", .home = "live 0 A a"}},
     .has_index = true,
     .entries = "/b/k reread: live 0 A a;"},
    {.name = "a displaced null version keeps its metadata",
     .scan = {{.key = "/b/k", .files = "3 A a", .home = "live 3 A a"},
              {.key = "7d", .files = "7 marker a", .alternate = "live 3 A a"}},
     .has_index = true,
     .entries = "7d: live 7 E marker a; null reread known linked: live 3 A a; /b/k known: absent;"},
    {.name = "a marker deletes an unlinked object",
     .scan = {{.key = "/b/k", .files = "3 A a", .home = "unlinked 3 A a"},
              {.key = "7d", .files = "7 marker a", .alternate = "unlinked 3 A a"}},
     .has_index = true,
     .entries = "7d: live 7 E marker a; /b/k reread known: deleted, tombstone 3, garbage 3 a;"},
    {.name = "a marker displaces the current version",
     .scan = {{.key = "7d", .files = "7 marker a", .alternate = "live 6 A version a"},
              {.key = "6v", .files = "6 A version a", .alternate = "live 6 A version a"}},
     .has_index = true,
     .entries = "7d: live 7 E marker a; 6v known: live 6 A version a; /b/k: absent;"},
    {.name = "the null version becomes current again",
     .scan = {{.key = "/b/k", .files = "3 A a", .alternate = "live 3 A a"},
              {.key = "7d", .home = "live 7 E marker a"}},
     .has_index = true,
     .entries = "7d: absent; null linked: absent; /b/k reread known: live 3 A a;"},
    {.name = "a noncurrent null version has moved",
     .scan = {{.key = "/b/k", .files = "3 A b", .alternate = "live 3 A a"},
              {.key = "7d", .files = "7 marker a", .home = "live 7 E marker a"}},
     .has_index = true,
     .entries = "null known linked: live 3 A b; /b/k known: absent;"},
    {.name = "the current version has moved",
     .scan = {{.key = "6v", .files = "6 A version b", .alternate = "live 6 A version a"}},
     .has_index = true,
     .entries = "/b/k known: live 6 A version b;"},
    {.name = "an interruption has left a version under two keys",
     .scan = {{.key = "6v",
               .files = "6 A version a",
               .home = "live 6 A version a",
               .alternate = "live 6 A version a"}},
     .has_index = true,
     .entries = "6v linked: absent; /b/k known: live 6 A version a;"},
    {.name = "an acknowledged loss moves with its version",
     .scan = {{.key = "6v", .home = "live 6 A version a, missing a, suspect, acknowledged"}},
     .has_index = true,
     .entries = "6v linked: absent; /b/k reread known: live 6 A version a, missing a, suspect, "
                "acknowledged;"},
    {.name = "the time of a loss moves with its version",
     .scan = {{.key = "6v", .home = "live 6 A version a, missing a, suspect, since=5"}},
     .has_index = true,
     .entries = "6v linked: absent; /b/k reread known: live 6 A version a, missing a, suspect, "
                "since=5;"},
    {.name = "the index remembers a deleted null version",
     .scan = {{.key = "/b/k",
               .files = "3 B a",
               .home = "live 6 A version a, tombstone 3, garbage 3 a"},
              {.key = "6v", .files = "6 A version a", .alternate = "live 6 A version a"}},
     .has_index = true,
     .entries = "/b/k known: live 6 A version a, tombstone 3, garbage 3 a;"},
    {.name = "a skipped volume may still have a tombstone",
     .scan = {{.key = "/b/k", .home = "deleted, tombstone 3, holder b"},
              {.key = "/b/l", .home = "deleted, tombstone 3, maybe b"}},
     .has_index = true,
     .has_exclusions = true,
     .entries = "/b/k: deleted, tombstone 3, garbage 3 b, maybe b; /b/l: deleted, tombstone 3, "
                "garbage 3 b, maybe b;"},
    {.name = "a key in doubt is stored if a file was spared",
     .scan = {{.key = "/b/k", .home = "live 5 A b, garbage 7 b"},
              {.key = "/b/l", .home = "live 5 A b"}},
     .has_index = true,
     .has_exclusions = true,
     .entries = "/b/k known: live 5 A b;"},
    {.name = "an object that may be old is reported",
     .scan = {{.key = "/b/k", .files = "3 B a", .home = "live 5 A a"}},
     .has_index = true,
     .entries = "uncertain; /b/k: live 3 B a;"},
    {.name = "a leftover sidecar is deleted",
     .scan = {{.key = "6s", .files = "0 A a", .home = "deleted, tombstone 0"}},
     .has_index = true,
     .entries = "6s: deleted, tombstone 0, garbage 0 a;"},
    {.name = "a doubtful sidecar stays with its object",
     .scan = {{.key = "/b/k", .files = "6 A a", .home = "live 6 A a"},
              {.key = "6s", .files = "0 A a", .home = "deleted, tombstone 0"}},
     .has_index = true,
     .entries = "uncertain; 6s: live 0 A a;"},
    {.name = "a doubtful sidecar's version may be on a skipped volume",
     .scan = {{.key = "6s", .files = "0 A a created=99000", .home = "deleted, tombstone 0"}},
     .has_index = true,
     .has_exclusions = true,
     .entries = "uncertain; 6s: live 0 A a;"},
};

/* Describes an entry in the notation of `entries`. */
static enum status describe_entry(void *, const struct history_entry *entry)
{
    struct key key;
    char text[VERSION_ID_TEXT];
    const struct version_id id = version_key_object(&key, entry->key);
    if (id.kind == VERSION_SIDECAR)
        buf_addf(&stored, " %" PRIu64 "s", id.generation);
    else
        buf_addf(&stored, " %s", id.kind ? version_id_text(id, text) : key.bytes);
    if (entry->reread)
        buf_adds(&stored, " reread");
    if (entry->is_known)
        buf_adds(&stored, " known");
    if (entry->more)
        buf_adds(&stored, " linked");
    buf_adds(&stored, ": ");
    describe_record(&stored, entry->record);
    buf_addc(&stored, ';');
    return ST_OK;
}

/* Notes a key that is kept although it may be old. */
static void describe_uncertain(void *, const struct key *)
{
    buf_adds(&stored, " uncertain;");
}

TEST(scans_give_their_entries)
{
    FOR_EACH (row, rows) {
        begin_history(row->has_exclusions ? "b:1" : NULL);
        history.store = describe_entry;
        history.report_uncertain = describe_uncertain;
        history.has_exclusions = row->has_exclusions;

        for (size_t i = 0; row->scan[i].key; i++) {
            SCOPED_RECORD home = record_from(row->scan[i].home);
            SCOPED_RECORD alternate = record_from(row->scan[i].alternate);
            const struct version_records earlier = {.home = home.state ? &home : NULL,
                                                    .alternate =
                                                        alternate.state ? &alternate : NULL};
            scan_group_clear(&group);
            group.key = key_of(row->scan[i].key);
            add_files(&group, row->scan[i].files);
            OK(history_add(&history, &group, row->has_index ? &earlier : NULL, &got));
        }

        OK(history_finish(&history, ST_OK));

        const char *description = buf_text(&stored);
        if (description[0] == ' ')
            description++;
        compare_row(row->name, description, row->entries);
        ck_assert_msg(history.lost_count == row->lost, "%s: wrong number of losses", row->name);
        free_history();
    }

    ck_assert_uint_eq(wrong_rows, 0); /* compare_row() has printed and counted them. */
}

int main(void)
{
    return run_tests();
}
