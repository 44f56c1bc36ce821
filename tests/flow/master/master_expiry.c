/*
 * Which deletions the lifecycle job and the job for abandoned uploads ask for, given a bucket's
 * listing. master_lifecycle.c runs such deletions.
 *
 * A row has a name, one lifecycle rule, the bucket's items, and the expected deletions. For
 * example, "current:1 " means that item 1, counted from 0, is deleted as a current version. The
 * other roles are "noncurrent", "marker" (a delete marker), "upload" and "part".
 *
 * A rule's days end at the following midnight, so an item that is exactly 2 days old has not
 * expired under a rule of 2 days. An upload counts as abandoned after more than 7 days.
 */
#define WALL_MS 1900000000000 /* The system clock is years ahead of the trusted time. */

#include "common/format/objects/properties.h"
#include "common/format/xml.h"
#include "master/access_log/access_log.h"
#include "master/buckets/table.h"
#include "master/index/clock.h"
#include "master/index/trust.h"
#include "master/objects/delete_batch.h"
#include "master/objects/versions/history.h"
#include "master/s3/lifecycle/lifecycle_job.h"
#include "master/s3/lifecycle/lifecycle_page.h"
#include "master/s3/multipart/expiry.h"
#include "master/s3/names.h"
#include "master/s3/removal.h"
#include "master/shards/map/shards.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/unit/rows.h"

#define NOW_MS UINT64_C(1798761600000) /* midnight */
#define DAY_MS UINT64_C(86400000)

enum { ITEMS_MAX = 6, PROPERTIES_REVISION = 77, DAYS_SINCE_1970 = NOW_MS / DAY_MS };

/* An entry of the bucket "b". The versions of a key are listed newest first. */
struct item {
    const char *name;
    unsigned days_old;
    enum { OBJECT, MARKER, UPLOAD, PART } kind;
    uint64_t size;
    bool tagged;
    bool first_generation; /* It has generation 0, as in a bucket without versioning. */
    bool replaced;         /* A client overwrites it after the listing. */
    enum status lookup_error;
    enum status refusal; /* The item's deletion fails with this status. */
};

/* A reason why the master must not delete. */
enum obstacle {
    NONE,
    FOLLOWER,
    RESTORED,
    UNKNOWN_SETTINGS,
    UNACCEPTED_SHARD,
    OTHER_SHARD,
    NEW_RULES
};

/* The fakes respond as the current row says. */
static const struct row {
    const char *name;
    struct lifecycle_rule rule;
    struct item items[ITEMS_MAX];
    const char *deleted;   /* For each deletion, its role and the position of its item. */
    bool by_tag;           /* The rule selects only the items that are `tagged`. */
    bool lists_only_names; /* A listing with metadata fails, so the job looks up each item. */
    enum obstacle obstacle;
    enum obstacle later_obstacle; /* This arises with the first deletion or check of an upload. */
    unsigned failed, locked, protected_objects; /* The expected counts of the lifecycle job. */
} *row;

static enum obstacle obstacle;
static size_t page_size;
static struct bucket_settings settings;
static struct lifecycle_counts counts;
static struct key keys[ITEMS_MAX];
static unsigned removed, logged;

static bool is_upload_or_part(const struct item *item)
{
    return item->kind == UPLOAD || item->kind == PART;
}

static uint64_t time_of(size_t i)
{
    return NOW_MS - row->items[i].days_old * DAY_MS;
}

static uint64_t generation_of(size_t i)
{
    return row->items[i].first_generation ? 0 : ITEMS_MAX - i;
}

static struct version_id version_of(size_t i)
{
    return (struct version_id){row->items[i].kind == MARKER ? VERSION_MARKER : VERSION_OBJECT,
                               ITEMS_MAX - i};
}

/* Returns ITEMS_MAX if there is no such item. */
static size_t find_item(const char *key, struct version_id id)
{
    for (size_t i = 0; i < ITEMS_MAX; i++) {
        bool key_matches = !strcmp(keys[i].bytes, key);
        if (key_matches && (id.kind == VERSION_NONE || version_id_equal(id, version_of(i))))
            return i;
    }
    return ITEMS_MAX;
}

/* --- The master's state --- */

uint64_t clock_earliest_ms(const struct master *)
{
    return NOW_MS;
}

uint64_t clock_latest_ms(const struct master *)
{
    return loop_wall_ms();
}

static bool may_write(struct cluster *)
{
    return obstacle != FOLLOWER;
}

bool bucket_settings_trusted(const struct master *)
{
    return obstacle != RESTORED;
}

bool trust_may_maintain(const struct master *)
{
    return obstacle != RESTORED;
}

bool shards_active(struct shards *)
{
    return obstacle == UNACCEPTED_SHARD || obstacle == OTHER_SHARD;
}

bool trust_is_accepted(const struct master *)
{
    return obstacle == OTHER_SHARD;
}

bool shards_has_history(struct shards *, const struct key *)
{
    return obstacle != OTHER_SHARD;
}

bool shards_is_here(struct shards *, const struct key *)
{
    return obstacle != OTHER_SHARD;
}

const struct bucket_settings *bucket_settings_of(const struct master *, const char *path,
                                                 size_t len)
{
    ck_assert(len == 3);
    ck_assert(!memcmp(path, "/b/", len));
    settings.unknown = obstacle == UNKNOWN_SETTINGS;
    settings.number = obstacle == NEW_RULES ? 2 : 1;
    return &settings;
}

/* --- Listings and lookups --- */

static struct catalog_entry entry_for(size_t i, bool names_only)
{
    const struct item *item = &row->items[i];
    bool has_meta = !names_only || item->kind == MARKER;
    return (struct catalog_entry){.kind = has_meta ? CATALOG_OBJECT : CATALOG_NAME,
                                  .key = keys[i].bytes,
                                  .len = keys[i].len,
                                  .size = has_meta ? item->size : 0,
                                  .time_ms = has_meta ? time_of(i) : 0,
                                  .latest = !i || strcmp(keys[i - 1].bytes, keys[i].bytes) != 0,
                                  .marker = item->kind == MARKER,
                                  .version = version_of(i),
                                  .generation = generation_of(i)};
}

/* A position in a listing is a key, followed by a space and the number of its item. */
void catalog_start(struct catalog *page, struct worker *, void (*done)(void *arg, enum status st),
                   void *arg)
{
    static struct catalog_entry entries[ITEMS_MAX];
    page->entries = entries;
    page->count = 0;
    buf_clear(&page->next);
    for (size_t i = 0; i < ITEMS_MAX && !page->next.len; i++) {
        SCOPED_BUF position = {};
        buf_addf(&position, "%s %zu", keys[i].bytes, i);
        bool has_prefix = !strncmp(keys[i].bytes, page->prefix.data, page->prefix.len);
        bool is_before_start = strcmp(position.data, buf_text(&page->start)) < 0;
        bool is_hidden = is_upload_or_part(&row->items[i]) && !page->internal;
        if (!has_prefix || is_before_start || is_hidden)
            continue;
        if (page->count < page_size)
            entries[page->count++] = entry_for(i, page->names_only);
        else
            buf_adds(&page->next, position.data);
    }
    done(arg, row->lists_only_names && !page->names_only ? ST_UNAVAILABLE : ST_OK);
}

void catalog_free(struct catalog *page)
{
    buf_free(&page->prefix);
    buf_free(&page->start);
    buf_free(&page->next);
}

void parallel_start(struct parallel *parallel)
{
    const struct lifecycle_page *page = parallel->arg;
    for (size_t i = 0; i < parallel->count; i++) {
        parallel->pending = 1;
        bool started = parallel->start(parallel->arg, i);
        deliver_posts();
        ck_assert(!started || !parallel->pending);
    }
    ck_assert(page->catalog.local);
    counts = page->counts;
    parallel->done(parallel->arg, ST_OK);
}

void parallel_finish(struct parallel *parallel)
{
    parallel->pending--;
}

void stored_find_eager(struct worker *, struct stored *object,
                       void (*found)(void *arg, enum status st), void *arg)
{
    size_t i = find_item(object->key.bytes, object->version);
    const struct item *item = &row->items[i];
    object->rec.generation = item->replaced ? generation_of(i) + 1 : generation_of(i);
    object->meta = (struct meta){.stored_size = item->size,
                                 .time_ms = time_of(i),
                                 .headers = item->tagged ? PROPERTY_TAGS ": temp=yes\n" : ""};
    found(arg, item->lookup_error);
}

void stored_check_eager(struct worker *, const struct key *key,
                        void (*found)(void *arg, enum status st), void *arg)
{
    size_t i = find_item(key->bytes, (struct version_id){});
    if (row->later_obstacle != NONE)
        obstacle = row->later_obstacle;
    found(arg, i < ITEMS_MAX ? row->items[i].lookup_error : ST_NOT_FOUND);
}

void stored_free(struct stored *)
{
}

enum status history_properties_revision(struct index *, const struct key *, uint64_t generation,
                                        uint64_t *revision)
{
    *revision = PROPERTIES_REVISION + generation;
    return ST_OK;
}

/* --- Deletions --- */

const struct edit_flow delete_flow;

static void note_result(void *result, enum status st, const char *, const char *)
{
    *(enum status *)result = st;
}

void delete_batch_start_eager(struct delete_batch *batch)
{
    for (struct batch_item *item = batch->items; item < batch->items + batch->count; item++) {
        enum status result = ST_OK;
        struct edit_operation op = item->op;
        op.done = note_result;
        op.arg = &result;

        enum status refusal = batch->submit(batch->arg, &op);
        batch->each(batch->arg, item, refusal ? refusal : result, NULL);
    }
    batch->done(batch->arg);
}

/* The real edit relies on `seen` to notice what clients have changed since the listing. */
static const char *check_role(const struct edit_operation *op, size_t i)
{
    const struct version_seen *seen = op->seen;
    if (!seen)
        return "upload";
    ck_assert_uint_eq(seen->generation, generation_of(i));
    ck_assert(seen->generation || seen->time_ms == time_of(i));
    ck_assert_uint_eq(seen->properties_revision,
                      row->by_tag ? PROPERTIES_REVISION + seen->generation : 0);
    ck_assert_uint_eq(seen->newer_count, seen->noncurrent ? row->rule.noncurrent_kept : 0);
    for (size_t n = 0; n < seen->newer_count; n++)
        ck_assert(seen->newer[n].kind == VERSION_OBJECT &&
                  seen->newer[n].generation > seen->generation);
    ck_assert_int_eq(op->version.kind != VERSION_NONE, seen->noncurrent + seen->alone);

    if (seen->noncurrent)
        return "noncurrent";
    return seen->alone ? "marker" : "current";
}

static enum status delete_item(const struct key *key, const struct edit_operation *op)
{
    size_t i = find_item(key->bytes, op->version);
    ck_assert(op->exclusive);
    ck_assert(op->is_expiry);
    ck_assert(!op->bypass_governance);
    const char *role = check_role(op, i);

    /* Like the real edit, this refuses to delete a marker whose older versions are on the next
     * page. */
    if (op->seen && op->seen->alone && page_size == 1 && !strcmp(keys[i + 1].bytes, key->bytes))
        return ST_CONDITION;
    if (row->items[i].refusal)
        return row->items[i].refusal;
    note("%s:%zu", role, i);
    removed++;
    if (row->items[i].kind == UPLOAD)
        keys[i].bytes[1] = 0; /* Listings and lookups no longer find the upload. */
    if (row->later_obstacle != NONE)
        obstacle = row->later_obstacle;
    return ST_OK;
}

void edit_submit_eager(struct worker *, const struct key *key, const struct edit_flow *flow,
                       const struct edit_operation *op)
{
    ck_assert(flow == &delete_flow);
    op->done(op->arg, delete_item(key, op), NULL, "");
}

void access_log_add(const struct access_entry *)
{
    logged++;
}

void removal_add(struct removal *, const char *key, const char *)
{
    size_t i = find_item(key, (struct version_id){});
    note("%s:%zu", row->items[i].kind == PART ? "part" : "upload", i);
}

void removal_start(struct removal *removal)
{
    removal->done(removal->arg, ST_OK);
}

/* --- Running the jobs --- */

/* Sets the item's key. The key of an upload or a part continues with the byte 1 and the upload's
 * ID, whose first 12 hex digits are its start time. A part's key ends with its number. */
static void name_item(size_t i)
{
    const struct item *item = &row->items[i];
    SCOPED_BUF name = {};
    if (item->kind == PART)
        buf_adds(&name, KEY_PARTS);
    else if (item->kind == UPLOAD)
        buf_adds(&name, KEY_UPLOADS);
    buf_addf(&name, "/b/%s", item->name);
    if (is_upload_or_part(item))
        buf_addf(&name, "\1%012" PRIx64 "%020d", time_of(i), 0);
    if (item->kind == PART)
        buf_addf(&name, "/%05zu", i + 1);
    ck_assert_int_eq(key_from_bytes(&keys[i], name.data, name.len), ST_OK);
}

static struct lifecycle *new_rules(void)
{
    const char *tag = "<Tag><Key>temp</Key><Value>yes</Value></Tag>";
    struct lifecycle *rules = calloc(1, sizeof *rules + sizeof *rules->rules);
    struct lifecycle_rule *rule = &rules->rules[rules->count++];
    if (row->by_tag)
        ck_assert(!xml_parse(&rules->document, tag, strlen(tag)));
    *rule = row->rule;
    rule->enabled = true;
    rule->tags = rules->document;
    rule->prefix = rule->prefix ? rule->prefix : "";
    rule->prefix_len = strlen(rule->prefix);
    rule->size_max = rule->size_max ? rule->size_max : UINT64_MAX;
    rule->date_ms = rule->date_ms ? rule->date_ms : LIFECYCLE_NEVER;
    return rules;
}

static void check_outcome(void)
{
    ck_assert_msg(!strcmp(trace, row->deleted), "%s, in pages of %zu: %s", row->name, page_size,
                  trace);
    ck_row(counts.failed == row->failed);
    ck_row(counts.locked == row->locked);
    ck_row(counts.protected_objects == row->protected_objects);
    ck_row(logged == removed); /* Each deletion is in the access log. */
    trace[0] = 0;
}

/* The first scan for abandoned uploads has ended before the lifecycle job starts. */
static void run_jobs_and_check(const struct row *given, size_t entries_per_page)
{
    row = given;
    static struct buckets table;
    struct lifecycle *rules = new_rules();
    page_size = entries_per_page;
    obstacle = row->obstacle;
    counts = (struct lifecycle_counts){};
    memset(keys, 0, sizeof keys);
    for (size_t i = 0; i < ITEMS_MAX && row->items[i].name; i++)
        name_item(i);

    settings = (struct bucket_settings){.bucket = "b", .parsed[SETTING_LIFECYCLE] = rules};
    table.list = calloc(1, sizeof(struct bucket_list) + sizeof(void *));
    table.list->entries[table.list->count++] = &settings;
    fake_master.buckets = &table;

    fake_master.expiry = expiry_new(&fake_worker);
    time_passes(1000);
    struct lifecycle_job *job = lifecycle_job_new(&fake_worker);
    time_passes(5000);

    check_outcome();

    lifecycle_job_free(job);
    expiry_free(fake_master.expiry);
    free(table.list);
    xml_free(rules->document);
    free(rules);
}

/* The outcome must not depend on how many entries a page of the listing has. */
static void check_with_each_page_size(const struct row *given)
{
    static const size_t page_sizes[] = {ITEMS_MAX, 2, 1};
    FOR_EACH (size, page_sizes)
        run_jobs_and_check(given, *size);
}

static void setup(void)
{
    master_is_new();
    fake_posts.wait = true;
    fake_config.s3 = ":9000";
    fake_config.lifecycle_day_ms = DAY_MS;
    fake_config.abandon_after_ms = 7 * DAY_MS;
    fake_master.cluster = (struct cluster *)&obstacle; /* Any pointer will do. */
    fake_master.may_write = may_write;
}

/* --- Tests --- */

TEST(a_current_version_expires_by_age_or_by_date)
{
    static const struct row rows[] = {
        {.name = "days",
         .rule = {.days = 2},
         .items = {{.name = "a", .days_old = 2},
                   {.name = "b", .days_old = 3},
                   {.name = "b", .days_old = 9}},
         .deleted = "current:1 "},
        {.name = "no versioning",
         .rule = {.days = 2},
         .items = {{.name = "a", .days_old = 3, .first_generation = true}},
         .deleted = "current:0 "},
        {.name = "the date has come",
         .rule = {.date_ms = NOW_MS},
         .items = {{.name = "a", .days_old = 0}},
         .deleted = "current:0 "},
        {.name = "the date is ahead",
         .rule = {.date_ms = NOW_MS + 1},
         .items = {{.name = "a", .days_old = 9}},
         .deleted = ""},
        {.name = "stored under an unset clock",
         .rule = {.days = 1},
         .items = {{.name = "a", .days_old = DAYS_SINCE_1970 - 1}},
         .deleted = ""},
    };

    FOR_EACH (given, rows)
        check_with_each_page_size(given);
}

TEST(a_rule_selects_objects_by_prefix_size_and_tag)
{
    static const struct row rows[] = {
        {.name = "prefix",
         .rule = {.days = 1, .prefix = "ab"},
         .items = {{.name = "a", .days_old = 9},
                   {.name = "ab", .days_old = 9},
                   {.name = "abc", .days_old = 9},
                   {.name = "b", .days_old = 9}},
         .deleted = "current:1 current:2 "},
        {.name = "size",
         .rule = {.days = 1, .size_max = 5},
         .items = {{.name = "a", .days_old = 9, .size = 6},
                   {.name = "b", .days_old = 9, .size = 5}},
         .deleted = "current:1 "},
        {.name = "tag",
         .rule = {.days = 1},
         .items = {{.name = "a", .days_old = 9}, {.name = "b", .days_old = 9, .tagged = true}},
         .deleted = "current:1 ",
         .by_tag = true},
        {.name = "each version has its own tags",
         .rule = {.noncurrent_days = 1},
         .items = {{.name = "a", .days_old = 9, .tagged = true},
                   {.name = "a", .days_old = 9, .tagged = true},
                   {.name = "a", .days_old = 9},
                   {.name = "a", .days_old = 9, .kind = MARKER, .tagged = true},
                   {.name = "a", .days_old = 9, .tagged = true}},
         .deleted = "noncurrent:1 noncurrent:4 ",
         .by_tag = true},
        {.name = "unreadable tags",
         .rule = {.days = 1},
         .items = {{.name = "a", .days_old = 9, .tagged = true, .lookup_error = ST_IO}},
         .deleted = "",
         .by_tag = true,
         .failed = 1},
        {.name = "overwritten before the lookup",
         .rule = {.days = 1},
         .items = {{.name = "a", .days_old = 9, .tagged = true, .replaced = true}},
         .deleted = "",
         .by_tag = true},
        {.name = "a listing without metadata",
         .rule = {.days = 2, .size_max = 5},
         .items = {{.name = "a", .days_old = 9, .lookup_error = ST_IO},
                   {.name = "b", .days_old = 9, .size = 6},
                   {.name = "c", .days_old = 1},
                   {.name = "d", .days_old = 9}},
         .deleted = "current:3 ",
         .lists_only_names = true,
         .failed = 1},
    };

    FOR_EACH (given, rows)
        check_with_each_page_size(given);
}

TEST(noncurrent_versions_expire_by_age_or_by_number)
{
    static const struct row rows[] = {
        {.name = "a version ages from its successor",
         .rule = {.noncurrent_days = 2},
         .items = {{.name = "a", .days_old = 2},
                   {.name = "a", .days_old = 3},
                   {.name = "a", .days_old = 9}},
         .deleted = "noncurrent:2 "},
        {.name = "a marker is a successor",
         .rule = {.noncurrent_days = 2},
         .items = {{.name = "a", .days_old = 3, .kind = MARKER},
                   {.name = "a", .days_old = 9},
                   {.name = "b", .days_old = 2, .kind = MARKER},
                   {.name = "b", .days_old = 9}},
         .deleted = "noncurrent:1 "},
        {.name = "the successor's age is unknown",
         .rule = {.noncurrent_days = 2},
         .items = {{.name = "a", .days_old = 9, .lookup_error = ST_IO},
                   {.name = "a", .days_old = 9},
                   {.name = "a", .days_old = 9}},
         .deleted = "noncurrent:2 ",
         .lists_only_names = true,
         .failed = 1},
        {.name = "markers do not count as kept",
         .rule = {.noncurrent_kept = 2},
         .items = {{.name = "a", .days_old = 0},
                   {.name = "a", .days_old = 0},
                   {.name = "a", .kind = MARKER},
                   {.name = "a", .days_old = 0},
                   {.name = "a", .days_old = 0},
                   {.name = "a", .kind = MARKER}},
         .deleted = "noncurrent:4 noncurrent:5 "},
        {.name = "unreadable versions do not count as kept",
         .rule = {.noncurrent_kept = 1},
         .items = {{.name = "a", .days_old = 0},
                   {.name = "a", .lookup_error = ST_IO},
                   {.name = "a", .days_old = 0},
                   {.name = "a", .days_old = 0}},
         .deleted = "noncurrent:3 ",
         .lists_only_names = true,
         .failed = 1},
        {.name = "each key keeps its own",
         .rule = {.noncurrent_kept = 1},
         .items = {{.name = "a", .days_old = 0},
                   {.name = "a", .days_old = 0},
                   {.name = "ab", .days_old = 0},
                   {.name = "ab", .days_old = 0},
                   {.name = "ab", .days_old = 0}},
         .deleted = "noncurrent:4 "},
    };

    FOR_EACH (given, rows)
        check_with_each_page_size(given);
}

TEST(a_delete_marker_is_removed_only_if_it_is_the_last_version)
{
    static const struct row rows[] = {
        {.name = "only a lone marker goes",
         .rule = {.removes_markers = true},
         .items = {{.name = "a", .kind = MARKER},
                   {.name = "a", .days_old = 9},
                   {.name = "b", .kind = MARKER},
                   {.name = "c", .days_old = 9}},
         .deleted = "marker:2 "},
    };

    FOR_EACH (given, rows)
        check_with_each_page_size(given);
}

/* Of the other refusals, only ST_PROTECTED and ST_IO are counted. */
TEST(refused_deletions_are_counted_by_their_cause)
{
    static const struct row rows[] = {
        {.name = "locked",
         .rule = {.noncurrent_days = 1},
         .items = {{.name = "a", .days_old = 9},
                   {.name = "a", .days_old = 9, .refusal = ST_OBJECT_LOCKED},
                   {.name = "a", .days_old = 9}},
         .deleted = "noncurrent:2 ",
         .locked = 1},
        {.name = "other refusals",
         .rule = {.days = 1},
         .items = {{.name = "a", .days_old = 9, .refusal = ST_PROTECTED},
                   {.name = "b", .days_old = 9, .refusal = ST_IO},
                   {.name = "c", .days_old = 9, .refusal = ST_CONDITION},
                   {.name = "d", .days_old = 9, .refusal = ST_NOT_FOUND},
                   {.name = "e", .days_old = 9, .refusal = ST_CONFLICT},
                   {.name = "f", .days_old = 9, .refusal = ST_WRONG_SHARD}},
         .deleted = "",
         .failed = 1,
         .protected_objects = 1},
    };

    FOR_EACH (given, rows)
        check_with_each_page_size(given);
}

TEST(an_upload_ends_only_by_a_rule_for_uploads_that_matches_its_name)
{
    static const struct row rows[] = {
        {.name = "a rule",
         .rule = {.upload_days = 2, .prefix = "a"},
         .items = {{.name = "ab", .days_old = 3, .kind = PART},
                   {.name = "a", .days_old = 2, .kind = UPLOAD},
                   {.name = "ab", .days_old = 3, .kind = UPLOAD},
                   {.name = "b", .days_old = 3, .kind = UPLOAD},
                   {.name = "a", .days_old = 9}},
         .deleted = "upload:2 part:0 "},
        {.name = "the ID is no part of the name",
         .rule = {.upload_days = 1, .prefix = "a\1"},
         .items = {{.name = "a", .days_old = 3, .kind = UPLOAD}},
         .deleted = ""},
        {.name = "a rule for objects",
         .rule = {.days = 1},
         .items = {{.name = "a", .days_old = 3, .kind = UPLOAD}},
         .deleted = ""},
    };

    FOR_EACH (given, rows)
        check_with_each_page_size(given);
}

TEST(abandoned_uploads_and_leftover_parts_are_removed_without_a_rule)
{
    static const struct row rows[] = {
        {.name = "abandoned",
         .items = {{.name = "a", .days_old = 7, .kind = PART},
                   {.name = "b", .days_old = 8, .kind = PART},
                   {.name = "b", .days_old = 8, .kind = PART},
                   {.name = "a", .days_old = 7, .kind = UPLOAD},
                   {.name = "b", .days_old = 8, .kind = UPLOAD}},
         .deleted = "part:1 part:2 upload:4 "},
        /* The uploads of "a" and "c" have ended, so their parts are removed whatever their age. */
        {.name = "ended",
         .items = {{.name = "a", .kind = PART},
                   {.name = "b", .kind = PART},
                   {.name = "c", .kind = PART},
                   {.name = "b", .kind = UPLOAD}},
         .deleted = "part:0 part:2 "},
        {.name = "the marker cannot be checked",
         .items = {{.name = "a", .kind = PART},
                   {.name = "a", .kind = UPLOAD, .lookup_error = ST_SHARD_UNAVAILABLE}},
         .deleted = ""},
        {.name = "a failover during the check",
         .items = {{.name = "a", .kind = PART}},
         .deleted = "",
         .later_obstacle = FOLLOWER},
    };

    FOR_EACH (given, rows)
        check_with_each_page_size(given);
}

TEST(a_master_that_may_be_outdated_deletes_nothing)
{
    static const struct row overdue = {
        .rule = {.noncurrent_days = 1},
        .items = {
            {.name = "a", .days_old = 9, .kind = UPLOAD}, /* 0: an abandoned upload */
            {.name = "a", .days_old = 9},                 /* 1: the current version */
            {.name = "a", .days_old = 9},                 /* 2: an expired noncurrent version */
            {.name = "a", .days_old = 9}, /* 3: another expired noncurrent version */
        }};
    static const struct {
        const char *name;
        enum obstacle obstacle, later_obstacle;
        const char *deleted;
    } cases[] = {
        {.name = "the leader", .obstacle = NONE, .deleted = "upload:0 noncurrent:2 noncurrent:3 "},
        {.name = "a follower", .obstacle = FOLLOWER, .deleted = ""},
        {.name = "a restored index", .obstacle = RESTORED, .deleted = ""},
        {.name = "a shard that no volume has accepted",
         .obstacle = UNACCEPTED_SHARD,
         .deleted = ""},
        {.name = "the key is moving", .obstacle = OTHER_SHARD, .deleted = ""},
        {.name = "unknown settings", .obstacle = UNKNOWN_SETTINGS, .deleted = "upload:0 "},
        {.name = "a failover during the batch",
         .later_obstacle = FOLLOWER,
         .deleted = "upload:0 noncurrent:2 "},
        {.name = "new rules during the batch",
         .later_obstacle = NEW_RULES,
         .deleted = "upload:0 noncurrent:2 "},
    };

    static struct row combined;
    FOR_EACH (given, cases) {
        combined = overdue;
        combined.name = given->name;
        combined.obstacle = given->obstacle;
        combined.later_obstacle = given->later_obstacle;
        combined.deleted = given->deleted;

        run_jobs_and_check(&combined, ITEMS_MAX);
    }
}

int main(void)
{
    return run_tests_with_fixture(setup, NULL);
}
