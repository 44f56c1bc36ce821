/*
 * Which revivals the master accepts, and that their bodies arrive unchanged.
 *
 * A *revival* gives the index the record of a version that only an old disk has. It has up to two
 * parts: the version, and its *sidecar*, which holds later changes to the version's tags, lock and
 * ACL. It may only fill gaps, and must not replace a record or change which version is the newest.
 * A *generation* numbers the versions of a key.
 */
#include <stdlib.h>

#include "master/admin/recover_records_rule.h"
#include "tests/unit/rows.h"

/* A record with this generation and MD5. `how` is LARDER for the null version, VERSION for one with
 * an ID, or MARKER or NULL_MARKER for a delete marker. */
#define REC(number, how, sum)                                                                      \
    (&(const struct record){.state = KEY_LIVE,                                                     \
                            .generation = (number),                                                \
                            .naming = NAMING_##how,                                                \
                            .md5 = {sum},                                                          \
                            .location_count = 1})
/* The bucket has versioning, and the key's newest version has the generation `top`. */
#define VERSIONS(top) .has_versioning = true, .has_versions = true, .newest = (top)
#define HOLD          "Larder-Legal-Hold: ON\n"
/* The store has the version, with a retention until the time 500. */
#define RETAINED(mode)                                                                             \
    .has_lock = true, .version = REC(0, LARDER, 'a'), .version_ms = 100,                           \
    .retention = {RETENTION_##mode, 500}

static const struct {
    const char *name;
    const struct record *version, *sidecar; /* The parts that the revival offers. */
    const char *headers; /* Those of the sidecar if there is one. Both parts have the time 100. */
    struct recover_records_facts facts; /* What the store has for the key. */
    const char *refusal; /* A part of the message, or NULL if the revival is accepted. */
} rows[] = {
    {"an absent key", .version = REC(0, LARDER, 'a')},
    {"a repetition", REC(5, LARDER, 'a'), .facts = {VERSIONS(5), .version = REC(5, LARDER, 'a')}},
    {"other content", REC(0, LARDER, 'a'), .facts = {.version = REC(0, LARDER, 'b')},
     .refusal = "another object"},
    {"a later upload whose MD5 is pending", REC(0, LARDER, 'a'),
     .facts = {.version = &(const struct record){.location_count = 1, .md5_pending = 1}},
     .refusal = "another object"},
    {"another null version", REC(5, LARDER, 'a'),
     .facts = {VERSIONS(9), .version = REC(4, LARDER, 'a')}, .refusal = "another object"},
    {"an unlinked key", REC(5, VERSION, 'a'), .facts = {VERSIONS(9), .is_unlinked = true},
     .refusal = "another object"},
    {"an older version", REC(5, VERSION, 'a'), .facts = {VERSIONS(6)}},
    {"a newer version", REC(5, VERSION, 'a'), .facts = {VERSIONS(4)}, .refusal = "supersede"},
    {"a newer marker", REC(5, MARKER, 'a'), .facts = {VERSIONS(4)}, .refusal = "supersede"},
    {"a version without versioning", REC(5, VERSION, 'a'), .refusal = "no versioning"},
    {"a null marker without versioning", REC(5, NULL_MARKER, 'a'), .refusal = "no versioning"},
    {"settings", REC(0, LARDER, 'a'), .facts = {.is_settings = true}, .refusal = "never return"},
    {"an unfinished deletion", REC(0, LARDER, 'a'), .facts = {.is_removing = true},
     .refusal = "still removing"},
    {"a hold", REC(0, LARDER, 'a'), NULL, HOLD, .facts = {.has_lock = true}},
    {"a hold without object lock", REC(0, LARDER, 'a'), NULL, HOLD, .refusal = "no object lock"},
    {"a sidecar's retention without object lock", REC(0, LARDER, 'a'), REC(0, LARDER, 's'),
     "Larder-Retention: COMPLIANCE 5\n", .refusal = "no object lock"},
    {"a sidecar alone", NULL, REC(0, LARDER, 's'),
     .facts = {.version = REC(0, LARDER, 'a'), .version_ms = 100}},
    {"a predecessor's sidecar", NULL, REC(0, LARDER, 's'),
     .facts = {.version = REC(0, LARDER, 'a'), .version_ms = 101}, .refusal = "lacks the version"},
    {"a sidecar without a version", NULL, REC(0, LARDER, 's'), .refusal = "lacks the version"},
    {"a sidecar without the retention", NULL, REC(0, LARDER, 's'), .facts = {RETAINED(COMPLIANCE)},
     .refusal = "shorten"},
    {"the same with its version", REC(0, LARDER, 'a'), REC(0, LARDER, 's'),
     .facts = {RETAINED(COMPLIANCE)}, .refusal = "shorten"},
    {"a longer retention", NULL, REC(0, LARDER, 's'), "Larder-Retention: COMPLIANCE 900\n",
     .facts = {RETAINED(COMPLIANCE)}},
    {"an expired retention", NULL, REC(0, LARDER, 's'),
     .facts = {RETAINED(COMPLIANCE), .now_ms = 900}},
    {"a lifted governance lock", NULL, REC(0, LARDER, 's'), .facts = {RETAINED(GOVERNANCE)}},
    {"another version's generation", REC(5, MARKER, 'a'),
     .facts = {VERSIONS(6), .has_generation = true}, .refusal = "same generation"},
    {"another sidecar", REC(0, LARDER, 'a'), REC(7, LARDER, 's'),
     .facts = {.sidecar = REC(0, LARDER, 't')}, .refusal = "other tags"},
};

START_TEST(a_revival_only_fills_gaps)
{
    FOR_EACH (row, rows) {
        struct revival revival = {.version.meta = {1, 100, ""}, .sidecar.meta = {1, 100, ""}};
        if (row->version)
            revival.version.rec = *row->version;
        if (row->sidecar)
            revival.sidecar.rec = *row->sidecar;
        if (row->headers)
            (row->sidecar ? &revival.sidecar : &revival.version)->meta.headers = row->headers;
        revival.generation = revival.version.rec.generation;

        const char *why = recover_records_refusal(&revival, &row->facts);
        ck_row(row->refusal ? why && strstr(why, row->refusal) : !why);
    }
}

START_TEST(any_headers_are_read_back)
{
    static const struct key key = {2, "/k"};
    for (unsigned seed = 1, round = 0; round < 200; round++) {
        SCOPED_BUF headers = BUF_INIT, body = BUF_INIT;
        buf_adds(&headers, "x-amz-meta-a: ");
        for (int n = rand_r(&seed) % 50; n > 0; n--)
            buf_addc(&headers, (char)(' ' + rand_r(&seed) % 224));
        buf_addc(&headers, '\n');

        struct revival sent = {.generation = round}, got = {0};
        struct revival_part *part = round % 2 ? &sent.sidecar : &sent.version;
        part->rec = (struct record){.state = KEY_LIVE, .generation = round, .md5 = MD5_OF_EMPTY};
        part->meta = (struct meta){round, seed, buf_text(&headers)};
        ck_assert(!record_add_file(&part->rec, replica_at("a:1")));
        revival_write(&body, &key, &sent);

        ck_assert(revival_read(&got, buf_text(&body), body.len));
        part = round % 2 ? &got.sidecar : &got.version;
        ck_assert_str_eq(part->meta.headers, buf_text(&headers));
        ck_assert(part->meta.time_ms == seed && got.generation == round);
        revival_free(&sent);
        revival_free(&got);
    }
}

int main(void)
{
    Suite *suite = suite_create("recover_records_rule");
    (void)suite_case(
        suite, "recover_records_rule",
        (const TTest *const[]){a_revival_only_fills_gaps, any_headers_are_read_back, NULL});
    return suite_run(suite);
}
