/*
 * Tests clients that change a key after the lifecycle job has decided to delete a version of it.
 *
 * The real deletion runs on a fake index. The job pauses at its listing and at each lookup of tags,
 * so that a test can act as a client before it calls continue_job() or finish_job(). A sidecar is
 * an internal object that holds a version's tags once they have been changed. run() performs a
 * client's request for the key, and `world.settings` are the settings of its bucket.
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

bool bucket_settings_trusted(const struct master *)
{
    return true;
}

void expiry_upload_ended(struct expiry *, const struct key *)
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

void catalog_start(struct catalog *page, struct worker *, void (*done)(void *arg, enum status st),
                   void *arg)
{
    page->entries = job.entries;
    page->count = job.count;
    job.resume = done;
    job.arg = arg;
}

/* Only the oldest version has the tag. */
void stored_find_eager(struct worker *, struct stored *object,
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

void stored_free(struct stored *)
{
}

/* --- The job --- */

/* Adds a version that the job will find in its listing. */
static void add_version(enum versioning versioning)
{
    struct record rec;
    world.settings.versioning = versioning;
    ck_assert_int_eq(run(&put_flow, (struct edit_operation){}), ST_OK);
    ck_assert_int_eq(index_get(NULL, &fake_key, &rec), ST_OK);

    /* The new version goes to the front of the listing. */
    job.entries[0].latest = false;
    memmove(job.entries + 1, job.entries, job.count * sizeof *job.entries);
    job.count++;
    job.entries[0] = (struct catalog_entry){.key = fake_key.bytes,
                                            .len = fake_key.len,
                                            .time_ms = loop_wall_ms(),
                                            .latest = true,
                                            .version = version_id_of(rec.generation, rec.naming),
                                            .generation = rec.generation};
    record_free(&rec);
}

static void page_done(void *)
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

/* Lets ten days of 10 ms each pass, and starts the listing. */
static void start_job(void)
{
    world.settings.parsed[SETTING_LIFECYCLE] = job.rules;
    fake_config.lifecycle_day_ms = 10;
    time_passes(UINT64_C(10) * fake_config.lifecycle_day_ms);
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
    deliver_posts();
    while (world.pending || (!job.done && !job.resume)) {
        advance_edit();
        deliver_posts();
    }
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
    job = (struct job){};
    return removed;
}

/* --- Tests --- */

/* Stores the oldest version's sidecar, as a change of its tags does. */
static void store_sidecar(uint64_t sidecar_generation)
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
    bool tags_change; /* They change after the job has read them. */
} tag_races[] = {
    {.name = "no versioning", .versioning = VERSIONING_NEVER, .versions = 1},
    {.name = "no versioning, changed",
     .versioning = VERSIONING_NEVER,
     .versions = 1,
     .tags_change = true},
    {.name = "no versioning, with a sidecar",
     .versioning = VERSIONING_NEVER,
     .versions = 1,
     .had_sidecar = true},
    {.name = "no versioning, with a sidecar, changed",
     .versioning = VERSIONING_NEVER,
     .versions = 1,
     .had_sidecar = true,
     .tags_change = true},
    {.name = "current", .versioning = VERSIONING_ENABLED, .versions = 1},
    {.name = "current, changed",
     .versioning = VERSIONING_ENABLED,
     .versions = 1,
     .tags_change = true},
    {.name = "current, with a sidecar",
     .versioning = VERSIONING_ENABLED,
     .versions = 1,
     .had_sidecar = true},
    {.name = "current, with a sidecar, changed",
     .versioning = VERSIONING_ENABLED,
     .versions = 1,
     .had_sidecar = true,
     .tags_change = true},
    {.name = "noncurrent", .versioning = VERSIONING_ENABLED, .versions = 2},
    {.name = "noncurrent, changed",
     .versioning = VERSIONING_ENABLED,
     .versions = 2,
     .tags_change = true},
    {.name = "noncurrent, with a sidecar",
     .versioning = VERSIONING_ENABLED,
     .versions = 2,
     .had_sidecar = true},
    {.name = "noncurrent, with a sidecar, changed",
     .versioning = VERSIONING_ENABLED,
     .versions = 2,
     .had_sidecar = true,
     .tags_change = true},
};

LOOP_TEST(a_version_stays_if_its_tags_have_changed, ROW_COUNT(tag_races))
{
    const struct tag_race *row = &tag_races[_i];
    const char *tag = "<Tag><Key>temp</Key><Value>yes</Value></Tag>";
    for (int i = 0; i < row->versions; i++)
        add_version(row->versioning);
    uint64_t sidecar_generation = 0;
    if (row->had_sidecar) {
        store_sidecar(sidecar_generation);
        sidecar_generation++;
    }

    /* The rule expires every version with the tag after one day. */
    struct lifecycle_rule *rule = add_rule();
    ck_assert_int_eq(xml_parse(&job.rules->document, tag, strlen(tag)), ST_OK);
    rule->tags = job.rules->document;
    rule->days = 1;
    rule->noncurrent_days = 1;

    /* The job has read the oldest version's tags, but has not acted on them yet. */
    start_job();
    for (int i = 0; i < row->versions; i++)
        continue_job();
    ck_row(job.resume);
    ck_row(!job.done);

    /* It removes the version only if the tags have not changed meanwhile. */
    if (row->tags_change)
        store_sidecar(sidecar_generation);
    uint64_t removed = finish_job();
    ck_row(removed == (row->tags_change ? 0 : 1));
}

/* The positions in job.entries of the three newer versions. */
enum { CURRENT, NULL_VERSION, SECOND_NONCURRENT };

/* Adds four versions and a rule that keeps two noncurrent versions, so the oldest version has
 * expired. The job then lists all four, and pauses. */
static void start_job_that_would_remove_the_oldest_of_four(void)
{
    add_version(VERSIONING_ENABLED);
    add_version(VERSIONING_ENABLED);
    add_version(VERSIONING_SUSPENDED); /* S3 calls this the null version. */
    add_version(VERSIONING_ENABLED);
    struct lifecycle_rule *rule = add_rule();
    rule->noncurrent_kept = 2;
    start_job();
}

static void client_deletes_version(size_t position)
{
    const struct edit_operation op = {.version = job.entries[position].version};
    ck_assert_int_eq(run(&delete_flow, op), ST_OK);
}

TEST(the_oldest_version_is_removed_if_no_client_interferes)
{
    start_job_that_would_remove_the_oldest_of_four();

    ck_assert_uint_eq(finish_job(), 1);
}

TEST(the_oldest_version_stays_if_a_client_deletes_the_current_version)
{
    start_job_that_would_remove_the_oldest_of_four();

    client_deletes_version(CURRENT);

    ck_assert_uint_eq(finish_job(), 0);
}

TEST(the_oldest_version_stays_if_a_client_deletes_the_null_version)
{
    start_job_that_would_remove_the_oldest_of_four();

    client_deletes_version(NULL_VERSION);

    ck_assert_uint_eq(finish_job(), 0);
}

TEST(the_oldest_version_stays_if_a_client_deletes_another_kept_version)
{
    start_job_that_would_remove_the_oldest_of_four();

    client_deletes_version(SECOND_NONCURRENT);

    ck_assert_uint_eq(finish_job(), 0);
}

TEST(the_oldest_version_stays_if_a_delete_marker_replaces_the_null_version)
{
    start_job_that_would_remove_the_oldest_of_four();

    world.settings.versioning = VERSIONING_SUSPENDED;
    ck_assert_int_eq(run(&delete_flow, (struct edit_operation){}), ST_OK);

    ck_assert_uint_eq(finish_job(), 0);
}

/* One rule removes the newest noncurrent version, because it is large. The other rule keeps the
 * next two versions, and must still remove the oldest. */
TEST(the_job_continues_after_its_own_deletions)
{
    for (int i = 0; i < VERSIONS_MAX; i++)
        add_version(VERSIONING_ENABLED);
    job.entries[1].size = 100;
    struct lifecycle_rule *keep_two = add_rule();
    keep_two->noncurrent_kept = 2;
    struct lifecycle_rule *expire_large = add_rule();
    expire_large->size_min = 10;
    expire_large->noncurrent_days = 1;

    start_job();

    ck_assert_uint_eq(finish_job(), 2);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
