/*
 * Uploads a key's versions, the oldest first. A version gets its tags and its ACL before the next
 * one is uploaded, so a restore that is killed leaves at most the newest version unfinished.
 */
#include "tools/larder/offsite/restore/key_upload.h"

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/lifecycle/rules.h"
#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/restore/plan.h"
#include "tools/larder/offsite/restore/version_request.h"
#include "tools/larder/terminal/interrupt.h"

#define MALFORMED "its headers are malformed in the copy"

struct key_job {
    struct source *source;
    struct uploader *uploader;
    const struct key_lines *lines;
    const struct key_plan *plan;
    struct restored_bucket *bucket;
    bool replaces; /* The store has an object, which --overwrite replaces. */
};

static void note(const struct key_job *job, enum restore_result result, const struct line *line)
{
    summary_note(&job->source->summary, result, job->lines, line);
}

static bool is_open(const struct key_job *job)
{
    return plan_mode_of(job->bucket, &job->lines->key) == MODE_OPEN;
}

static bool is_failure(enum attempt attempt)
{
    return attempt == ATTEMPT_FAILED || attempt == ATTEMPT_STOPPED;
}

/* Reports the result of one of the uploader's requests if it is a failure, and returns it. */
static enum attempt report(const struct key_job *job, const struct line *line, enum attempt attempt)
{
    const struct buf *why = &job->uploader->why;
    if (is_failure(attempt) && !interrupt_seen())
        summary_fail(&job->source->summary, job->lines, line, why->len ? why->data : NULL);
    return attempt;
}

static enum attempt refuse(const struct key_job *job, const struct line *line, const char *why)
{
    summary_fail(&job->source->summary, job->lines, line, why);
    return ATTEMPT_SKIPPED;
}

/* --- What a version gets --- */

/* Returns a setting that the bucket has when the restore ends. */
static const char *final_setting(const struct restored_bucket *bucket, const char *name)
{
    const char *saved = bucket->course == COURSE_OPEN ? "" : string_member(bucket->saved, name);
    return *saved ? saved : string_member(bucket->present, name);
}

/* Locks and ACLs count among the settings, because they need the same consent. */
static enum version_place place_of(const struct key_job *job)
{
    if (!plan_uses_s3(&job->lines->key))
        return PLACE_NATIVE;
    if (is_open(job) || !job->bucket->saved)
        return PLACE_OPEN;
    return *final_setting(job->bucket, "object-lock") ? PLACE_LOCKED : PLACE_CLOSED;
}

/* Returns whether only the present time saves a current object from these rules. An old version's
 * age counts from the upload of its successor. */
static bool expires_at_once(const struct key_job *job, const struct lifecycle *rules,
                            const struct line *line, uint64_t now_ms)
{
    SCOPED_BUF headers = {};
    if (!rules || line != job->lines->lines || !version_entry_headers(&line->version, &headers))
        return false;

    const char *name = job->lines->key.bytes + strlen(job->bucket->name) + 2;
    struct lifecycle_subject subject = {
        .role = LIFECYCLE_CURRENT,
        .name = name,
        .len = strlen(name),
        .size = line->version.size,
        .since_ms = version_client_time_ms(&line->version, buf_text(&headers)),
        .headers = buf_text(&headers)};
    const struct lifecycle_rule *rule;
    if (lifecycle_due(rules, &subject, NIGHT_DAY_MS, &rule) > now_ms)
        return false;

    subject.since_ms = now_ms;
    return lifecycle_due(rules, &subject, NIGHT_DAY_MS, &rule) > now_ms;
}

static enum version_claim choose_claim(const struct key_job *job, const struct line *line,
                                       uint64_t now_ms)
{
    const struct restored_bucket *bucket = job->bucket;
    if (job->replaces && is_open(job))
        return CLAIM_NOTHING;

    /* In a closed bucket, a claim bypasses the default retention. An object whose lock the copy
     * does not know would then be left without one. */
    if (!is_open(job) && line->version.state != HEADERS_COMPLETE &&
        strstr(final_setting(bucket, "object-lock"), "<DefaultRetention>"))
        return CLAIM_NOTHING;

    if (expires_at_once(job, bucket->saved_rules, line, now_ms) ||
        expires_at_once(job, bucket->present_rules, line, now_ms))
        return CLAIM_ETAG;
    return CLAIM_ALL;
}

static struct version_order order_for(const struct key_job *job, const struct line *line)
{
    uint64_t now_ms = loop_wall_ms();
    return (struct version_order){
        .place = place_of(job), .claim = choose_claim(job, line, now_ms), .now_ms = now_ms};
}

/* --- One version --- */

static enum attempt put_properties(const struct key_job *job, const struct line *line,
                                   const struct version_request *request)
{
    const struct key *key = &job->lines->key;
    enum attempt attempt = ATTEMPT_DONE;
    if (request->tagging.len)
        attempt = uploader_put_property(job->uploader, key, "tagging=", &request->tagging);
    if (request->acl.len && attempt == ATTEMPT_DONE)
        attempt = uploader_put_property(job->uploader, key, "acl=", &request->acl);
    return report(job, line, attempt);
}

static void note_losses(const struct key_job *job, const struct line *line,
                        const struct version_request *request)
{
    bool wants_settings = !job->source->options->without_settings;
    if (request->drops_lock && wants_settings)
        note(job, RESULT_NO_LOCK, line);
    if (request->drops_acl && wants_settings)
        note(job, RESULT_NO_ACL, line);
    if (request->drops_tags)
        note(job, RESULT_NO_TAGS, line);
}

static enum attempt send_request(const struct key_job *job, const struct saved_file *file,
                                 struct version_request *request)
{
    const struct line *line = file->line;
    bool is_in_bucket = plan_uses_s3(&job->lines->key);
    if (request->drops_tags && is_in_bucket && !job->source->options->without_tags)
        return refuse(job, line,
                      "its tags are too long for an upload. Restore it into an empty bucket with "
                      "its settings, or add --without-tags");

    /* The condition protects an object that a client has written since the plan was made. */
    bool only_creates = is_open(job) && !job->replaces;
    if (only_creates)
        buf_adds(&request->headers, "If-None-Match: *\n");

    bool adds_version = *final_setting(job->bucket, "versioning");
    struct file_upload upload = {file, buf_text(&request->headers),
                                 .is_repeatable = only_creates || !adds_version};
    enum attempt attempt = uploader_put(job->uploader, &upload);
    if (attempt != ATTEMPT_DONE)
        return report(job, line, attempt);

    if (request->claimed_ms && !upload.has_kept_time)
        note(job, RESULT_NO_TIME, line);
    note_losses(job, line, request);
    return put_properties(job, line, request);
}

static enum attempt send_file(void *arg, const struct saved_file *file)
{
    const struct key_job *job = arg;
    struct version_order order = order_for(job, file->line);
    order.is_salvaged = file->is_corrupt;

    struct version_request request = {};
    enum attempt attempt = version_request_build(&request, &file->line->version, &order)
                               ? send_request(job, file, &request)
                               : refuse(job, file->line, MALFORMED);
    version_request_free(&request);

    if (attempt == ATTEMPT_DONE && order.claim == CLAIM_ETAG)
        note(job, RESULT_RENEWED, file->line);
    return attempt;
}

/* Locks, ACLs and old versions count among the settings, which the user may have declined. */
static void note_restored(const struct key_job *job, const struct line *line)
{
    bool is_current = line == job->lines->lines;
    note(job, is_current ? RESULT_RESTORED : RESULT_OLD_VERSION, line);
    if (is_current && job->plan->loses_history && !job->source->options->without_settings)
        note(job, RESULT_NO_HISTORY, line);
}

static enum attempt restore_object(struct key_job *job, const struct line *line)
{
    bool lacks_headers = key_plan_lacks_headers(line) && !line->lacks;
    if (lacks_headers && !job->source->options->salvage) {
        note(job, RESULT_NO_HEADERS, line);
        return ATTEMPT_SKIPPED;
    }

    struct saved_file file = {job->source, job->lines, .line = line};
    enum attempt attempt = saved_file_send(&file, send_file, job);
    if (attempt == ATTEMPT_NO_KEY)
        note(job, RESULT_NO_KEY, line);
    if (attempt != ATTEMPT_DONE)
        return attempt;

    if (lacks_headers && !file.is_corrupt)
        note(job, RESULT_SALVAGED, line);
    note_restored(job, line);
    return ATTEMPT_DONE;
}

static enum attempt add_marker(const struct key_job *job, const struct line *line,
                               enum restore_result result)
{
    SCOPED_BUF headers = {};
    uint64_t kept_ms = 0;
    if (line->version.marker && version_entry_headers(&line->version, &headers))
        kept_ms = version_client_time_ms(&line->version, buf_text(&headers));

    enum attempt attempt = uploader_add_marker(job->uploader, &job->lines->key, kept_ms);
    if (attempt == ATTEMPT_DONE)
        note(job, result, line);
    return report(job, line, attempt);
}

/* Repeats the requests that follow an upload, because the last restore may have ended before. */
static enum attempt finish_arrived(const struct key_job *job, const struct line *line)
{
    const struct version_order order = order_for(job, line);
    struct version_request request = {};
    enum attempt attempt = version_request_build(&request, &line->version, &order)
                               ? put_properties(job, line, &request)
                               : refuse(job, line, MALFORMED);
    version_request_free(&request);
    return attempt;
}

/* --- One key --- */

/* Handles a version that another disk or the root password could bring back. Stops the key, and
 * sets the bucket's flag `awaits`, if that version could not take its place later. */
static enum attempt meet_obstacle(const struct key_job *job, atomic_bool *awaits)
{
    if (job->source->options->salvage || place_of(job) < PLACE_CLOSED ||
        !key_plan_needs_closed_bucket(job->lines))
        return ATTEMPT_SKIPPED;

    *awaits = true;
    return ATTEMPT_FAILED;
}

static enum attempt add_versions(struct key_job *job)
{
    const struct key_plan *plan = job->plan;
    const struct line *lines = job->lines->lines;
    enum attempt attempt = ATTEMPT_DONE;
    if (plan->continues_object)
        attempt = finish_arrived(job, &lines[plan->pending]);

    bool has_object = plan->continues_object;
    for (size_t i = plan->pending; i > 0 && !is_failure(attempt); i--) {
        const struct line *line = &lines[i - 1];
        attempt =
            line->version.marker ? add_marker(job, line, RESULT_MARKER) : restore_object(job, line);
        if (attempt == ATTEMPT_BAD_FILE)
            attempt = meet_obstacle(job, &job->bucket->awaits_files);
        if (attempt == ATTEMPT_NO_KEY)
            attempt = meet_obstacle(job, &job->bucket->awaits_key);
        if (attempt == ATTEMPT_DONE)
            has_object = !line->version.marker;
    }

    /* Without the current object, clients would take an old version for it. */
    if (attempt == ATTEMPT_SKIPPED && plan->pending && has_object)
        return add_marker(job, lines, RESULT_HIDDEN);
    return attempt;
}

static enum restore_result compare_headers(const struct key_job *job)
{
    enum header_match match = uploader_compare_headers(job->uploader, job->lines);
    if (match == MATCH_UNKNOWN)
        return RESULT_UNREADABLE;
    return match == MATCH_SAME ? RESULT_IDENTICAL : RESULT_KEPT;
}

/* Reads the store's object, because its index may describe an object whose replicas are lost.
 * Returns RESULT_IDENTICAL, RESULT_KEPT, RESULT_UNREADABLE, or RESULT_FAILED without a store. */
static enum restore_result compare_existing(const struct key_job *job, enum key_verdict verdict)
{
    char md5[MD5_HEX + 1];
    enum attempt attempt = uploader_hash_object(job->uploader, job->lines, md5);
    if (attempt != ATTEMPT_DONE)
        return attempt == ATTEMPT_STOPPED ? RESULT_FAILED : RESULT_UNREADABLE;
    if (!strcmp(md5, job->lines->lines->version.md5))
        return compare_headers(job);
    return verdict == KEY_SAME ? RESULT_UNREADABLE : RESULT_KEPT;
}

/* The plan knows only the time at which the object was stored. */
static bool is_truncated_by_mtime(const struct key_job *job, const struct line *line)
{
    if (!line->unchecked || job->source->options->salvage)
        return false;

    struct stored_version stored;
    uploader_find_mtime(job->uploader, job->lines, &stored);
    return key_plan_seems_truncated(line, &stored);
}

/* An identical object is never overwritten, because it would lose its time and its ACL. */
static enum attempt meet_existing(struct key_job *job, enum key_verdict verdict)
{
    const struct line *line = job->lines->lines;
    bool overwrites = job->source->options->overwrite;
    enum restore_result result =
        overwrites && verdict == KEY_DIFFERS ? RESULT_KEPT : compare_existing(job, verdict);
    if (result == RESULT_FAILED)
        return report(job, line, ATTEMPT_STOPPED);
    if (result == RESULT_IDENTICAL || !overwrites) {
        note(job, result, line);
        return ATTEMPT_DONE;
    }

    if (is_truncated_by_mtime(job, line)) {
        note(job, RESULT_TRUNCATED, line);
        return ATTEMPT_SKIPPED;
    }

    job->replaces = true;
    return restore_object(job, line);
}

static enum attempt carry_out(struct key_job *job)
{
    const struct key_plan *plan = job->plan;
    switch ((enum key_verdict)plan->verdict) {
    case KEY_SKIPPED:
        return ATTEMPT_DONE;
    case KEY_TRUNCATED:
        note(job, RESULT_TRUNCATED, job->lines->lines);
        return ATTEMPT_SKIPPED;
    case KEY_ARRIVED:
        if (key_lines_current(job->lines))
            note(job, RESULT_IDENTICAL, job->lines->lines);
        return add_versions(job);
    case KEY_ABSENT:
        break;
    default:
        return meet_existing(job, plan->verdict);
    }

    enum attempt attempt = add_versions(job);
    return attempt == ATTEMPT_EXISTS ? meet_existing(job, KEY_UNCOMPARED) : attempt;
}

bool key_upload(struct source *source, struct uploader *uploader, const struct key_task *task)
{
    struct key_job job = {source,      uploader,     &task->lines,
                          &task->plan, task->bucket, .replaces = false};
    if (task->plan.has_gap)
        note(&job, RESULT_GAP, task->lines.lines);

    enum attempt attempt = carry_out(&job);
    if (attempt == ATTEMPT_EXISTS)
        attempt = report(&job, task->lines.lines, ATTEMPT_FAILED);

    if (is_failure(attempt))
        task->bucket->has_failed = true;
    return attempt != ATTEMPT_STOPPED;
}
