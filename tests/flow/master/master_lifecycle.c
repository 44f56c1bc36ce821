/*
 * Clients change a key between the lifecycle job's decision to delete a version and its edit.
 *
 * The real deletion runs on a fake index. The job pauses at its listing and at each lookup of tags,
 * so that a test can act as a client before it calls continue_job() or finish_job(). A sidecar is
 * an internal object that holds a version's tags once they have been changed.
 */
#define WALL_MS 1700000000000

#include "common/format/objects/properties.h"
#include "common/format/xml.h"
#include "master/objects/stored.h"
#include "master/s3/lifecycle/lifecycle_page.h"
#include "master/s3/multipart/expiry.h"
#include "tests/flow/master/versions_fixture.h"
#include "tests/unit/rows.h"

enum { VERSIONS_MAX = 5, RULES_MAX = 2 };

static struct job {
    struct lifecycle_page page;
    struct catalog_entry entries[VERSIONS_MAX]; /* the key's versions, newest first */
    size_t count;
    struct lifecycle *rules;
    /* This continues the job after its listing or lookup. It is NULL if the job awaits neither. */
    void (*resume)(void *arg, enum status st);
    void *arg;
    bool done;
} job;

/* --- Other modules --- */

bool bucket_settings_trusted(const struct master *master UNUSED)
{
    return true;
}

void expiry_upload_ended(struct expiry *expiry UNUSED, const struct key *upload UNUSED)
{
}

/* The page has only one key. */
void parallel_start(struct parallel *parallel)
{
    ck_assert(parallel->start(parallel->arg, 0));
}

void parallel_finish(struct parallel *parallel)
{
    parallel->done(parallel->arg, ST_OK);
}

void catalog_start(struct catalog *page, struct worker *worker UNUSED,
                   void (*done)(void *arg, enum status st), void *arg)
{
    page->entries = job.entries;
    page->count = job.count;
    job.resume = done;
    job.arg = arg;
}

/* Only the oldest version has the tag. */
void stored_find_eager(struct worker *worker UNUSED, struct stored *object,
                       void (*found)(void *arg, enum status st), void *arg)
{
    const struct catalog_entry *entry = job.entries;
    while (!version_id_equal(entry->version, object->version))
        entry++;
    bool oldest = entry == &job.entries[job.count - 1];
    object->rec.generation = entry->generation;
    object->meta = (struct meta){.time_ms = entry->time_ms,
                                 .headers = oldest ? PROPERTY_TAGS ": temp=yes\n" : ""};
    job.resume = found;
    job.arg = arg;
}

void stored_free(struct stored *object UNUSED)
{
}

/* --- The job --- */

/* Adds a version that the job will find in its listing. */
static void add_version(enum versioning versioning)
{
    struct record rec;
    world.settings.versioning = versioning;
    ck_assert_int_eq(run(&put_flow, (struct edit_operation){0}), ST_OK);
    ck_assert_int_eq(index_get(NULL, &fake_key, &rec), ST_OK);
    job.entries[0].latest = false;
    memmove(job.entries + 1, job.entries, job.count++ * sizeof *job.entries);
    job.entries[0] = (struct catalog_entry){.key = fake_key.bytes,
                                            .len = fake_key.len,
                                            .time_ms = loop_wall_ms(),
                                            .latest = true,
                                            .version = version_id_of(rec.generation, rec.naming),
                                            .generation = rec.generation};
    record_free(&rec);
}

static void page_done(void *arg UNUSED)
{
    job.done = true;
}

/* Adds a rule that selects everything and has no action yet. */
static struct lifecycle_rule *add_rule(void)
{
    if (!job.rules)
        job.rules = calloc(1, sizeof *job.rules + RULES_MAX * sizeof *job.rules->rules);
    ck_assert_ptr_nonnull(job.rules);
    struct lifecycle_rule *rule = &job.rules->rules[job.rules->count++];
    *rule = (struct lifecycle_rule){
        .enabled = true, .prefix = "", .size_max = UINT64_MAX, .date_ms = LIFECYCLE_NEVER};
    return rule;
}

/* Lets some days pass, and starts the listing. */
static void start_job(void)
{
    world.settings.parsed[SETTING_LIFECYCLE] = job.rules;
    fake_config.lifecycle_day_ms = 10;
    time_passes(100);
    job.page = (struct lifecycle_page){
        .worker = &fake_worker, .catalog.versions = true, .name_offset = 1, .done = page_done};
    lifecycle_page_start(&job.page);
}

/* Gives the job the result of its listing or lookup, and runs it until it needs another. */
static void continue_job(void)
{
    void (*resume)(void *arg, enum status st) = job.resume;
    job.resume = NULL;
    resume(job.arg, ST_OK);
    for (deliver_posts(); !job.done && !job.resume; deliver_posts())
        advance_edit();
}

/* Returns the number of versions that the job has removed. */
static uint64_t finish_job(void)
{
    const struct lifecycle_counts *counts = &job.page.counts;
    while (!job.done)
        continue_job();
    ck_assert_uint_eq(counts->failed, 0);
    uint64_t removed = counts->removed[LIFECYCLE_CURRENT] + counts->removed[LIFECYCLE_NONCURRENT];
    xml_free(job.rules->document);
    free(job.rules);
    job = (struct job){0};
    return removed;
}

/* --- Tests --- */

/* Stores the oldest version's sidecar, as a change of its tags does. */
static void change_tags(uint64_t sidecar_generation)
{
    struct key key;
    struct record rec = {.state = KEY_LIVE, .generation = sidecar_generation};
    ck_assert(!version_sidecar_key(&key, &fake_key, job.entries[job.count - 1].generation));
    ck_assert_int_eq(record_add_file(&rec, replica_at("v1:1")), ST_OK);
    store_record(&key, &rec);
}

static const struct tag_race {
    const char *name;
    enum versioning versioning;
    int versions;
    bool had_sidecar; /* The tags were changed once before the job started. */
    bool changes;     /* They change after the job has read them. */
} tag_races[] = {
    {"no versioning", VERSIONING_NEVER, 1, false, false},
    {"no versioning, changed", VERSIONING_NEVER, 1, false, true},
    {"no versioning, with a sidecar", VERSIONING_NEVER, 1, true, false},
    {"no versioning, with a sidecar, changed", VERSIONING_NEVER, 1, true, true},
    {"current", VERSIONING_ENABLED, 1, false, false},
    {"current, changed", VERSIONING_ENABLED, 1, false, true},
    {"current, with a sidecar", VERSIONING_ENABLED, 1, true, false},
    {"current, with a sidecar, changed", VERSIONING_ENABLED, 1, true, true},
    {"noncurrent", VERSIONING_ENABLED, 2, false, false},
    {"noncurrent, changed", VERSIONING_ENABLED, 2, false, true},
    {"noncurrent, with a sidecar", VERSIONING_ENABLED, 2, true, false},
    {"noncurrent, with a sidecar, changed", VERSIONING_ENABLED, 2, true, true},
};

enum { TAG_RACES = sizeof tag_races / sizeof *tag_races };

START_TEST(a_version_stays_if_its_tags_have_changed)
{
    const struct tag_race *row = &tag_races[_i];
    const char *tag = "<Tag><Key>temp</Key><Value>yes</Value></Tag>";
    for (int i = 0; i < row->versions; i++)
        add_version(row->versioning);
    if (row->had_sidecar)
        change_tags(0);

    struct lifecycle_rule *rule = add_rule();
    ck_assert_int_eq(xml_parse(&job.rules->document, tag, strlen(tag)), ST_OK);
    rule->tags = job.rules->document;
    rule->days = rule->noncurrent_days = 1;

    /* The job has read the oldest version's tags, but has not acted on them yet. */
    start_job();
    for (int i = 0; i < row->versions; i++)
        continue_job();
    ck_row(job.resume && !job.done);

    /* It removes the version only if the tags have not changed meanwhile. */
    if (row->changes)
        change_tags(row->had_sidecar); /* A second sidecar gets generation 1. */
    ck_row(finish_job() == (row->changes ? 0 : 1));
}
END_TEST

START_TEST(a_version_stays_if_it_has_become_one_to_keep)
{
    /* The rule keeps two noncurrent versions, so the oldest of four has expired. The second newest
     * is the null version, which is written while versioning is suspended. */
    for (int i = 0; i < 4; i++)
        add_version(i == 2 ? VERSIONING_SUSPENDED : VERSIONING_ENABLED);
    add_rule()->noncurrent_kept = 2;
    start_job();

    /* A client deletes one of the three newer versions, or replaces the null version. */
    if (_i < 3) {
        const struct edit_operation op = {.version = job.entries[_i].version};
        ck_assert_int_eq(run(&delete_flow, op), ST_OK);
    } else if (_i == 3) {
        world.settings.versioning = VERSIONING_SUSPENDED;
        ck_assert_int_eq(run(&delete_flow, (struct edit_operation){0}), ST_OK);
    }

    /* The oldest version is removed only if no client has interfered (4). */
    ck_assert_uint_eq(finish_job(), _i == 4);
}
END_TEST

/* One rule removes the newest noncurrent version, because it is large. The other rule keeps the
 * next two versions, and must still remove the oldest. */
START_TEST(the_job_continues_after_its_own_deletions)
{
    for (int i = 0; i < VERSIONS_MAX; i++)
        add_version(VERSIONING_ENABLED);
    job.entries[1].size = 100;
    add_rule()->noncurrent_kept = 2;
    struct lifecycle_rule *large = add_rule();
    large->size_min = 10;
    large->noncurrent_days = 1;
    start_job();
    ck_assert_uint_eq(finish_job(), 2);
}
END_TEST

int main(void)
{
    const struct played tests[] = {{a_version_stays_if_its_tags_have_changed, TAG_RACES},
                                   {a_version_stays_if_it_has_become_one_to_keep, 5},
                                   {the_job_continues_after_its_own_deletions, 1},
                                   {NULL, 0}};
    return play_all("master_lifecycle", tests, setup, teardown);
}
