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

#define RECORD(kind, number, md5_byte)                                                             \
    (&(const struct record){.state = KEY_LIVE,                                                     \
                            .generation = (number),                                                \
                            .naming = (kind),                                                      \
                            .md5 = {md5_byte},                                                     \
                            .location_count = 1})
/* The records that the rows use. The argument is the generation. A null version is one without an
 * ID. The "OTHER" records have other content. */
#define NULL_VERSION(number)       RECORD(NAMING_LARDER, number, 'a')
#define OTHER_NULL_VERSION(number) RECORD(NAMING_LARDER, number, 'b')
#define VERSION_WITH_ID(number)    RECORD(NAMING_VERSION, number, 'a')
#define DELETE_MARKER(number)      RECORD(NAMING_MARKER, number, 'a')
#define NULL_DELETE_MARKER(number) RECORD(NAMING_NULL_MARKER, number, 'a')
#define SIDECAR(number)            RECORD(NAMING_LARDER, number, 's')
#define OTHER_SIDECAR(number)      RECORD(NAMING_LARDER, number, 't')

enum { OFFERED_MS = 100 }; /* The time of both parts of every revival. */

/* The bucket has versioning, and the key's newest version has the generation `top`. */
#define NEWEST_IS(top) .has_versioning = true, .has_versions = true, .newest = (top)
#define LEGAL_HOLD     "Larder-Legal-Hold: ON\n"
/* The store has the version, with a retention until the time 500. */
#define RETAINED(kind)                                                                             \
    .has_lock = true, .version = NULL_VERSION(0), .version_ms = OFFERED_MS,                        \
    .retention = {.mode = RETENTION_##kind, .until_ms = 500}

static const struct {
    const char *name;
    const struct record *version, *sidecar; /* The parts that the revival offers. */
    const char *headers;                    /* Those of the sidecar if there is one. */
    struct recover_records_facts facts;     /* What the store has for the key. */
    const char *refusal; /* A part of the message, or NULL if the revival is accepted. */
} rows[] = {
    {.name = "an absent key", .version = NULL_VERSION(0)},
    {.name = "a repetition",
     .version = NULL_VERSION(5),
     .facts = {NEWEST_IS(5), .version = NULL_VERSION(5)}},
    {.name = "other content",
     .version = NULL_VERSION(0),
     .facts = {.version = OTHER_NULL_VERSION(0)},
     .refusal = "another object"},
    {.name = "a later upload whose MD5 is pending",
     .version = NULL_VERSION(0),
     .facts = {.version = &(const struct record){.location_count = 1, .md5_pending = 1}},
     .refusal = "another object"},
    {.name = "another null version",
     .version = NULL_VERSION(5),
     .facts = {NEWEST_IS(9), .version = NULL_VERSION(4)},
     .refusal = "another object"},
    {.name = "an unlinked key",
     .version = VERSION_WITH_ID(5),
     .facts = {NEWEST_IS(9), .is_unlinked = true},
     .refusal = "another object"},
    {.name = "an older version", .version = VERSION_WITH_ID(5), .facts = {NEWEST_IS(6)}},
    {.name = "a newer version",
     .version = VERSION_WITH_ID(5),
     .facts = {NEWEST_IS(4)},
     .refusal = "supersede"},
    {.name = "a newer marker",
     .version = DELETE_MARKER(5),
     .facts = {NEWEST_IS(4)},
     .refusal = "supersede"},
    {.name = "a version without versioning",
     .version = VERSION_WITH_ID(5),
     .refusal = "no versioning"},
    {.name = "a null marker without versioning",
     .version = NULL_DELETE_MARKER(5),
     .refusal = "no versioning"},
    {.name = "settings",
     .version = NULL_VERSION(0),
     .facts = {.is_settings = true},
     .refusal = "never return"},
    {.name = "an unfinished deletion",
     .version = NULL_VERSION(0),
     .facts = {.is_removing = true},
     .refusal = "still removing"},
    {.name = "a hold",
     .version = NULL_VERSION(0),
     .headers = LEGAL_HOLD,
     .facts = {.has_lock = true}},
    {.name = "a hold without object lock",
     .version = NULL_VERSION(0),
     .headers = LEGAL_HOLD,
     .refusal = "no object lock"},
    {.name = "a sidecar's retention without object lock",
     .version = NULL_VERSION(0),
     .sidecar = SIDECAR(0),
     .headers = "Larder-Retention: COMPLIANCE 5\n",
     .refusal = "no object lock"},
    {.name = "a sidecar alone",
     .sidecar = SIDECAR(0),
     .facts = {.version = NULL_VERSION(0), .version_ms = OFFERED_MS}},
    {.name = "a predecessor's sidecar",
     .sidecar = SIDECAR(0),
     .facts = {.version = NULL_VERSION(0), .version_ms = OFFERED_MS + 1},
     .refusal = "lacks the version"},
    {.name = "a sidecar without a version", .sidecar = SIDECAR(0), .refusal = "lacks the version"},
    {.name = "a sidecar without the retention",
     .sidecar = SIDECAR(0),
     .facts = {RETAINED(COMPLIANCE)},
     .refusal = "shorten"},
    {.name = "a version and a sidecar without the retention",
     .version = NULL_VERSION(0),
     .sidecar = SIDECAR(0),
     .facts = {RETAINED(COMPLIANCE)},
     .refusal = "shorten"},
    {.name = "a longer retention",
     .sidecar = SIDECAR(0),
     .headers = "Larder-Retention: COMPLIANCE 900\n",
     .facts = {RETAINED(COMPLIANCE)}},
    {.name = "an expired retention",
     .sidecar = SIDECAR(0),
     .facts = {RETAINED(COMPLIANCE), .now_ms = 900}},
    {.name = "a lifted governance lock", .sidecar = SIDECAR(0), .facts = {RETAINED(GOVERNANCE)}},
    {.name = "another version's generation",
     .version = DELETE_MARKER(5),
     .facts = {NEWEST_IS(6), .has_generation = true},
     .refusal = "same generation"},
    {.name = "another sidecar",
     .version = NULL_VERSION(0),
     .sidecar = SIDECAR(7),
     .facts = {.sidecar = OTHER_SIDECAR(0)},
     .refusal = "other tags"},
};

TEST(a_revival_only_fills_gaps)
{
    FOR_EACH (row, rows) {
        const struct meta meta = {.stored_size = 1, .time_ms = OFFERED_MS, .headers = ""};
        struct revival revival = {.version.meta = meta, .sidecar.meta = meta};
        if (row->version)
            revival.version.rec = *row->version;
        if (row->sidecar)
            revival.sidecar.rec = *row->sidecar;
        if (row->headers && row->sidecar)
            revival.sidecar.meta.headers = row->headers;
        else if (row->headers)
            revival.version.meta.headers = row->headers;
        revival.generation = revival.version.rec.generation;

        const char *why = recover_records_refusal(&revival, &row->facts);

        if (row->refusal) {
            ck_row(why != NULL);
            ck_row(strstr(why, row->refusal));
        } else {
            ck_row(why == NULL);
        }
    }
}

enum which_part { IN_VERSION, IN_SIDECAR };

static struct revival_part *part_of(struct revival *revival, enum which_part which)
{
    return which == IN_SIDECAR ? &revival->sidecar : &revival->version;
}

/* Writes a revival with only this part, and checks what is read back. */
static void assert_round_trip(enum which_part which, uint64_t generation, struct meta meta)
{
    static const struct key key = {.len = 2, .bytes = "/k"};
    struct revival sent = {.generation = generation};
    struct revival_part *part = part_of(&sent, which);
    part->rec = (struct record){.state = KEY_LIVE, .generation = generation, .md5 = MD5_OF_EMPTY};
    part->meta = meta;
    ck_assert_int_eq(record_add_file(&part->rec, replica_at("a:1")), ST_OK);

    SCOPED_BUF body = {};
    revival_write(&body, &key, &sent);
    struct revival received = {};
    ck_assert(revival_read(&received, buf_text(&body), body.len));

    ck_assert_str_eq(part_of(&received, which)->meta.headers, meta.headers);
    ck_assert_uint_eq(part_of(&received, which)->meta.time_ms, meta.time_ms);
    ck_assert_uint_eq(received.generation, generation);
    revival_free(&sent);
    revival_free(&received);
}

TEST(any_headers_are_read_back)
{
    unsigned seed = 1;
    for (unsigned round = 0; round < 200; round++) {
        /* The header has random bytes from the space upwards. */
        SCOPED_BUF headers = {};
        buf_adds(&headers, "x-amz-meta-a: ");
        for (int left = rand_r(&seed) % 50; left > 0; left--)
            buf_addc(&headers, (char)(' ' + rand_r(&seed) % (256 - ' ')));
        buf_addc(&headers, '\n');
        const struct meta meta = {
            .stored_size = round, .time_ms = seed, .headers = buf_text(&headers)};

        assert_round_trip(IN_VERSION, round, meta);
        assert_round_trip(IN_SIDECAR, round, meta);
    }
}

int main(void)
{
    return run_tests();
}
