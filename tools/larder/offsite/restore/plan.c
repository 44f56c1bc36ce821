/*
 * Makes the plan of a restore in one pass over the state, which it merges with listings of the
 * store. Each bucket has a listing of its own, because a closed bucket, or a Deny in any bucket,
 * makes the store refuse a listing of all keys.
 */
#include "tools/larder/offsite/restore/plan.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/access/accounts/restore_key.h"
#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/table.h"
#include "common/format/lifecycle/rules.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/stored_headers.h"
#include "common/format/xml.h"
#include "tools/larder/api/buckets/buckets.h"
#include "tools/larder/offsite/needed_keys.h"
#include "tools/larder/offsite/restore/restore_rules.h"
#include "tools/larder/offsite/restore/restore_settings.h"
#include "tools/larder/offsite/restore/saved_file.h"
#include "tools/larder/offsite/restore/store_cursor.h"
#include "tools/larder/offsite/saved_settings.h"
#include "tools/larder/offsite/shown_name.h"
#include "tools/larder/terminal/output.h"

enum { FOLDER_SIZE = KEY_BUCKET_MAX + 3 };

struct survey {
    struct plan *plan;
    struct restored_bucket *bucket; /* The bucket that `inside` lists, or NULL. */
    struct store_cursor inside, everywhere;
};

/* --- Buckets --- */

static const char *folder_of(const char *bucket, char folder[FOLDER_SIZE])
{
    (void)snprintf(folder, FOLDER_SIZE, "/%s/", bucket);
    return folder;
}

bool plan_name_bucket(const char *key, char name[KEY_BUCKET_MAX + 1])
{
    size_t len = strcspn(key + 1, "/");
    (void)snprintf(name, KEY_BUCKET_MAX + 1, "%.*s", (int)len, key + 1);
    return len && len <= KEY_BUCKET_MAX && key[len + 1] == '/' && restore_is_bucket_name(name);
}

static struct restored_bucket *find_bucket(const struct plan *plan, const char *name)
{
    for (size_t i = 0; i < plan->count; i++)
        if (!strcmp(plan->buckets[i]->name, name))
            return plan->buckets[i];
    return NULL;
}

struct restored_bucket *plan_bucket_of(struct plan *plan, const struct key *key,
                                       struct restored_bucket *last)
{
    char name[KEY_BUCKET_MAX + 1];
    if (!plan_name_bucket(key->bytes, name))
        return &plan->outside;
    return last && !strcmp(last->name, name) ? last : find_bucket(plan, name);
}

bool plan_uses_s3(const struct key *key)
{
    char name[KEY_BUCKET_MAX + 1];
    return plan_name_bucket(key->bytes, name) && key->len > strlen(name) + 2;
}

enum bucket_mode plan_mode_of(const struct restored_bucket *bucket, const struct key *key)
{
    if (bucket->course == COURSE_OPEN || !plan_uses_s3(key))
        return MODE_OPEN;
    return *string_member(bucket->saved, "versioning") ? MODE_HISTORY : MODE_CLOSED;
}

static bool selects_all_of(const struct plan *plan, const char *bucket)
{
    char folder[FOLDER_SIZE];
    return source_selects(plan->source, folder_of(bucket, folder));
}

bool plan_includes(const struct plan *plan, const struct restored_bucket *bucket)
{
    if (bucket->is_refused)
        return false;

    bool is_known = bucket->saved || bucket->course == COURSE_UNFINISHED;
    return bucket->figures.keys || (is_known && selects_all_of(plan, bucket->name));
}

static struct lifecycle *read_rules(const struct json *settings)
{
    const char *text = string_member(settings, "lifecycle");
    struct lifecycle_error ignored;
    struct xml *root;
    return xml_parse(&root, text, strlen(text)) ? NULL : lifecycle_read(root, &ignored);
}

static bool choose_course(struct plan *plan, struct restored_bucket *bucket)
{
    struct client *client = plan->store->client;
    SCOPED_BUF why = {};
    bool exists, is_empty = false;
    if (!buckets_exists(client, bucket->name, &exists, &why)) {
        output_error("could not look up the bucket /%s/%s", bucket->name, buf_text(&why));
        return false;
    }
    if (exists && !offsite_fetch_settings(client, bucket->name, &bucket->present))
        return false;
    if (exists && bucket->saved && !store_bucket_is_empty(client, bucket->name, &is_empty))
        return false;

    if (!exists)
        bucket->course = COURSE_MISSING;
    else if (restore_policy_closes(string_member(bucket->present, "policy")))
        bucket->course = COURSE_UNFINISHED;
    else
        bucket->course = is_empty ? COURSE_EMPTY : COURSE_OPEN;
    return true;
}

static struct restored_bucket *add_bucket(struct plan *plan, const char *name)
{
    struct restored_bucket *bucket = xcalloc(1, sizeof *bucket);
    plan->buckets =
        grow_list(plan->buckets, plan->count, &plan->capacity, sizeof(struct restored_bucket *));
    plan->buckets[plan->count++] = bucket;

    (void)snprintf(bucket->name, sizeof bucket->name, "%s", name);
    bucket->saved = json_find(plan->saved, "bucket", name);
    bucket->lacks_tags = plan->source->chosen.is_mirror;
    if (!choose_course(plan, bucket))
        return NULL;

    bucket->present_rules = read_rules(bucket->present);
    if (bucket->course != COURSE_OPEN)
        bucket->saved_rules = read_rules(bucket->saved);
    return bucket;
}

/* An empty bucket stays open if closing it would bring nothing more back. */
static void avoid_needless_closing(struct restored_bucket *bucket)
{
    const struct bucket_figures *figures = &bucket->figures;
    bool gains = figures->history || figures->with_acl || figures->with_lock ||
                 !restore_has_settings(bucket->saved, bucket->present);
    if (bucket->course == COURSE_EMPTY && !gains)
        bucket->course = COURSE_OPEN;
}

static bool read_saved_settings(struct plan *plan)
{
    const struct json *listed = plan->source->chosen.state.buckets;
    if (!listed || plan->source->options->without_settings)
        return true;

    SCOPED_BUF text = {};
    json_add_value(&text, listed);
    plan->saved = restore_parse_settings(buf_text(&text), text.len);
    if (plan->saved)
        return true;
    output_error("cannot restore the buckets' settings, because they are corrupt in the copy, or "
                 "are from a later release. Choose an earlier state with --at, or create the "
                 "buckets and their policies yourself, and add --without-settings");
    return false;
}

/* Adds the bucket that PATH lies in, and the selected buckets that have saved settings. */
static bool add_named_buckets(struct plan *plan)
{
    char name[KEY_BUCKET_MAX + 1];
    SCOPED_BUF folder = {};
    buf_addf(&folder, "%s/", plan->source->path.data);
    if (plan_name_bucket(folder.data, name) && !add_bucket(plan, name))
        return false;

    for (size_t i = 0; i < json_count(plan->saved); i++) {
        const char *saved = string_member(json_item(plan->saved, i), "bucket");
        if (selects_all_of(plan, saved) && !find_bucket(plan, saved) && !add_bucket(plan, saved))
            return false;
    }
    return true;
}

/* --- What a dry run names --- */

static bool is_newer_than_copy(const struct plan *plan, uint64_t time_ms)
{
    uint64_t copied_ms = plan->source->chosen.state.last.time_ms;
    return copied_ms && time_ms >= copied_ms;
}

/* Returns whether a client has uploaded the same bytes again, with other headers. */
static bool has_other_headers(struct plan *plan, const struct key_facts *facts)
{
    uint64_t time_ms = facts->stored->time_ms;
    if (time_ms <= facts->saved->lines->version.time_ms && !is_newer_than_copy(plan, time_ms))
        return false;
    return uploader_compare_headers(&plan->examiner, facts->saved) != MATCH_SAME;
}

static void name_difference(struct plan *plan, const struct key_facts *facts,
                            enum key_verdict verdict)
{
    SCOPED_BUF encoded = {};
    const char *key = shown_name(facts->saved->key.bytes, &encoded);
    const struct stored_version *stored = facts->stored_count ? facts->stored : NULL;
    bool is_newer = stored && is_newer_than_copy(plan, stored->time_ms);
    bool seems_same = stored && (verdict == KEY_SAME || verdict == KEY_UNCOMPARED);

    if (verdict == KEY_ABSENT && facts->mode == MODE_OPEN)
        say("not in the store: %s\n", key);
    else if (verdict == KEY_DIFFERS || (seems_same && has_other_headers(plan, facts)))
        say("%s: %s\n", is_newer ? "newer in the store" : "differs", key);
    else if (verdict == KEY_TRUNCATED)
        summary_note(&plan->source->summary, RESULT_TRUNCATED, facts->saved, facts->saved->lines);
    else if (verdict == KEY_SKIPPED && stored && !stored->marker)
        say("only in the store: %s\n", key);
}

/* Names the old versions that do not return, with their files, which the user can fetch. */
static void name_lost_history(const struct plan *plan, const struct key_facts *facts)
{
    const struct file_table *files = &plan->source->chosen.copy.files;
    SCOPED_BUF md5s = {};
    key_plan_collect_md5s(facts, &md5s);

    for (size_t i = 1; i < facts->saved->count; i++) {
        const struct line *line = &facts->saved->lines[i];
        if (!key_plan_is_lost(line, &md5s))
            continue;

        SCOPED_BUF name = {}, encoded_key = {}, encoded_name = {};
        const struct copy_file *file = line->lacks ? NULL : file_table_find(files, line);
        bool has_file = file && file_table_name(files, file, &name);
        say("old version not in the store: %s (version %s, %s%s)\n",
            shown_name(facts->saved->key.bytes, &encoded_key), line->version.version,
            has_file ? "file " : "no file", shown_name(buf_text(&name), &encoded_name));
    }
}

/* Skips the keys before `end`, or all keys if that is NULL. The copy lacks them. */
static void skip_keys(const struct survey *survey, struct store_cursor *cursor, const char *end)
{
    struct plan *plan = survey->plan;
    struct restored_bucket *bucket = NULL;
    while (cursor->has_next && (!end || strcmp(cursor->next.key.bytes, end) < 0)) {
        const struct key key = cursor->next.key;
        if (plan->source->options->dry_run && !cursor->next.marker &&
            source_selects(plan->source, key.bytes)) {
            SCOPED_BUF encoded = {};
            /* A bucket with keys in the copy has its own listing. */
            bucket = plan_bucket_of(plan, &key, bucket);
            if (cursor == &survey->inside || !bucket || !bucket->is_listed)
                say("only in the store: %s\n", shown_name(key.bytes, &encoded));
        }
        store_cursor_take(cursor, &key);
    }
}

/* --- Listings --- */

static bool leave_bucket(struct survey *survey)
{
    if (survey->plan->source->options->dry_run)
        skip_keys(survey, &survey->inside, NULL);

    bool is_listed = store_cursor_check(&survey->inside);
    store_cursor_close(&survey->inside);
    return is_listed;
}

static bool enter_bucket(struct survey *survey, const char *name)
{
    struct plan *plan = survey->plan;
    if (survey->bucket && !strcmp(survey->bucket->name, name))
        return true;
    if (!leave_bucket(survey))
        return false;

    survey->bucket = find_bucket(plan, name);
    if (!survey->bucket && !(survey->bucket = add_bucket(plan, name)))
        return false;
    survey->bucket->is_listed = true;

    char folder[FOLDER_SIZE];
    enum bucket_course course = survey->bucket->course;
    if (course == COURSE_OPEN || course == COURSE_UNFINISHED)
        store_cursor_open(&survey->inside, plan->store->client,
                          selects_all_of(plan, name) ? folder_of(name, folder)
                                                     : plan->source->path.data);
    return true;
}

/* If the store refuses this listing, the objects outside buckets count as absent. That is safe,
 * because their uploads replace nothing without --overwrite. */
static struct store_cursor *list_everywhere(struct survey *survey)
{
    const struct plan *plan = survey->plan;
    if (!survey->everywhere.list.client)
        store_cursor_open(&survey->everywhere, plan->store->client, plan->source->path.data);
    return &survey->everywhere;
}

/* --- Keys --- */

static void count_line(struct plan *plan, struct restored_bucket *bucket,
                       const struct key_lines *lines, const struct line *line)
{
    struct bucket_figures *figures = &bucket->figures;
    figures->absent += line == key_lines_current(lines);
    figures->history += line != key_lines_current(lines);
    if (line->version.marker)
        return;

    SCOPED_BUF headers = {};
    (void)version_entry_headers(&line->version, &headers); /* line_parse() has checked them. */

    size_t len;
    struct object_lock lock;
    figures->bytes += line_stored_size(&line->version);
    figures->with_acl += stored_headers_find(buf_text(&headers), PROPERTY_ACL, &len) != NULL;
    figures->with_lock += object_lock_read(&lock, buf_text(&headers)) &&
                          (lock.retention.mode || lock.hold == LEGAL_HOLD_ON);

    if (plan->source->options->dry_run)
        summary_note(&plan->source->summary,
                     key_plan_lacks_headers(line) ? RESULT_NO_HEADERS
                                                  : saved_file_fault(plan->source, line),
                     lines, line);
}

static bool has_unknown_tags(const struct plan *plan, const struct key_lines *lines)
{
    for (size_t i = 0; i < lines->count; i++) {
        const struct line *line = &lines->lines[i];
        if (line->version.state == HEADERS_UNKNOWN ||
            (key_plan_lacks_headers(line) && plan->source->options->salvage))
            return true;
    }
    return false;
}

static void plan_key(struct plan *plan, struct restored_bucket *bucket,
                     const struct key_lines *lines, struct store_cursor *cursor)
{
    const struct offsite_options *options = plan->source->options;
    const struct key_facts facts = {lines, cursor->versions, cursor->count,
                                    plan_mode_of(bucket, &lines->key), options->salvage};
    struct key_plan decided = key_plan_make(&facts);
    if (options->dry_run)
        name_difference(plan, &facts, decided.verdict);

    bool gets_history = facts.mode == MODE_HISTORY &&
                        (decided.verdict == KEY_ABSENT || decided.verdict == KEY_ARRIVED);
    size_t lost = gets_history ? 0 : key_plan_count_lost_history(&facts);
    decided.loses_history = lost && !decided.has_gap;
    if (lost && options->dry_run)
        name_lost_history(plan, &facts);

    plan->keys = grow_list(plan->keys, plan->key_count, &plan->key_capacity, sizeof decided);
    plan->keys[plan->key_count++] = decided;

    struct bucket_figures *figures = &bucket->figures;
    figures->keys += decided.verdict != KEY_SKIPPED;
    figures->existing += decided.verdict != KEY_SKIPPED && decided.verdict != KEY_ABSENT;
    figures->lost_history += lost;

    for (size_t i = 0; i < decided.pending; i++)
        count_line(plan, bucket, lines, &lines->lines[i]);
}

static bool survey_key(struct survey *survey, const struct key_lines *lines)
{
    struct plan *plan = survey->plan;
    char name[KEY_BUCKET_MAX + 1];
    bool is_inside = plan_name_bucket(lines->key.bytes, name);
    if (is_inside && !enter_bucket(survey, name))
        return false;

    /* Even without the objects, the tags decide which policy a bucket may get. */
    struct restored_bucket *bucket = is_inside ? survey->bucket : &plan->outside;
    bucket->lacks_tags |= has_unknown_tags(plan, lines);
    if (plan->source->options->settings_only)
        return true;

    struct store_cursor *cursor = is_inside ? &survey->inside : list_everywhere(survey);
    skip_keys(survey, cursor, lines->key.bytes);
    store_cursor_take(cursor, &lines->key);
    if (is_inside && !store_cursor_check(cursor))
        return false;

    needed_keys_add(&plan->source->needed_keys, lines);
    plan_key(plan, bucket, lines, cursor);
    return true;
}

static bool survey_keys(struct survey *survey)
{
    struct source *source = survey->plan->source;
    struct key_lines lines = {};
    enum list_step step;
    while ((step = source_next(source, &lines)) == LIST_GOT_ONE)
        if (!survey_key(survey, &lines))
            break;
    key_lines_free(&lines);
    if (step != LIST_ENDED || !leave_bucket(survey))
        return false;

    if (source->options->dry_run && !source->options->settings_only)
        skip_keys(survey, list_everywhere(survey), NULL);
    return state_rewind(&source->chosen.state);
}

/* Counts what the rest of a bucket loses if only a part of it is restored. */
static bool count_forfeited(struct plan *plan, struct restored_bucket *bucket)
{
    if (bucket->course == COURSE_OPEN || !bucket->saved || selects_all_of(plan, bucket->name))
        return true;

    char folder[FOLDER_SIZE];
    size_t len = strlen(folder_of(bucket->name, folder));
    struct state *state = &plan->source->chosen.state;
    struct key_lines lines = {};
    enum list_step step;
    while ((step = state_next(state, &lines, NULL)) == LIST_GOT_ONE) {
        int order = strncmp(lines.key.bytes, folder, len);
        if (order > 0)
            break;
        if (!order && lines.count && !source_selects(plan->source, lines.key.bytes))
            bucket->forfeited += key_plan_needs_closed_bucket(&lines);
    }

    key_lines_free(&lines);
    return step != LIST_BROKE && state_rewind(state);
}

bool plan_make(struct plan *plan)
{
    plan->examiner.store = plan->store;
    if (!read_saved_settings(plan) || !add_named_buckets(plan))
        return false;

    struct survey survey = {.plan = plan};
    bool is_made = survey_keys(&survey);
    store_cursor_close(&survey.inside);
    store_cursor_close(&survey.everywhere);

    for (size_t i = 0; is_made && i < plan->count; i++) {
        is_made = count_forfeited(plan, plan->buckets[i]);
        avoid_needless_closing(plan->buckets[i]);
    }
    return is_made;
}

void plan_free(struct plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        json_free(plan->buckets[i]->present);
        lifecycle_free(plan->buckets[i]->saved_rules);
        lifecycle_free(plan->buckets[i]->present_rules);
        free(plan->buckets[i]);
    }
    free(plan->buckets);
    free(plan->keys);
    json_free(plan->saved);
    uploader_close(&plan->examiner);
}
