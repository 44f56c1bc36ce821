/* Implements `larder rm --versions` and `larder rm --old-versions`, which count the versions, ask
 * for confirmation, and then destroy them. */
#include "tools/larder/commands/objects/rm_versions.h"

#include <stdio.h>
#include <string.h>

#include "common/http/client/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/versions.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/question.h"

/* Says which versions and delete markers of one key to destroy for good. */
struct destruction {
    struct client *client;
    uint64_t until_ms;  /* A version that is newer than this is not destroyed. */
    bool keeps_current; /* Nor is an object that was current at that time, or is now. */
    /* Is called for each version that was chosen. `why` is NULL if it has been destroyed, and
     * otherwise has the form of client_why(). Returns whether to continue. */
    bool (*report)(void *arg, const struct listed_object *version, const struct buf *why);
    void *arg;
};

struct removal {
    const struct rm_options *options;
    char *const *args;
    int count;
    struct destruction destruction; /* Each job uses a copy. */
    /* The result of the count. Whatever is stored after it has not been confirmed, and stays. */
    uint64_t versions, markers, bytes, newest_ms;
    bool has_missing;    /* An argument has no versions at all. */
    struct batch *batch; /* This is NULL while the versions are being counted. */
    struct key last;     /* The key that was last added to the batch. */
};

/* Receives a version that is to be destroyed. Returns whether to continue. */
typedef bool visitor(struct removal *removal, const struct listed_object *version);

/* --- The versions of one key --- */

enum { TIMEOUT_MS = 300 * 1000 };

enum outcome { DESTROYED, REMAINS, STOPPED };

/* Returns whether an entry of a listing of versions is to be destroyed. */
static bool destroy_chooses(const struct destruction *destruction,
                            const struct listed_object *version)
{
    return version->time_ms <= destruction->until_ms &&
           !(destruction->keeps_current && version->latest && !version->marker);
}

/* Destroys one version. The ID "null" may have passed to another client's new object, so a
 * condition protects that object. Any other ID is never reused, so its DELETE may be repeated. */
static enum outcome destroy_one(const struct destruction *destruction,
                                const struct listed_object *version)
{
    char query[VERSIONS_QUERY], id[VERSION_ID_TEXT], condition[64] = "If-None-Match: *";
    const char *headers[] = {condition, NULL};
    bool is_null = version->version.kind == VERSION_NULL;
    const struct http_call_spec spec = {
        .method = "DELETE",
        .headers = is_null && (version->marker || *version->md5) ? headers : NULL,
        .repeatable = !is_null,
        .timeout_ms = TIMEOUT_MS};
    if (!version->marker)
        (void)snprintf(condition, sizeof condition, "If-Match: \"%s\"", version->md5);
    (void)snprintf(query, sizeof query, "?versionId=%s", version_id_text(version->version, id));

    enum status st = client_send_retrying(destruction->client, &spec, &version->key, query);
    int http = st ? 0 : client_status(destruction->client);
    bool gone = http == 204 || http == 404;

    SCOPED_BUF why = {};
    if (!gone)
        client_why(destruction->client, st, &why);
    if (!destruction->report(destruction->arg, version, gone ? NULL : &why))
        return STOPPED;
    return gone ? DESTROYED : REMAINS;
}

/* Destroys the newest version last, so that no older one becomes current meanwhile. If that is a
 * delete marker and an object remains, the marker is kept. Returns false, and appends the reason,
 * if the versions cannot be listed. */
static bool destroy_versions(const struct destruction *destruction, const struct key *key,
                             struct buf *why)
{
    struct version_list list;
    struct listed_object newest, version;
    enum outcome outcome = DESTROYED;
    bool object_remains = false;

    versions_begin(&list, destruction->client, key);
    list.objects.retry = true;
    enum status st = versions_next(&list, &newest);
    bool has_newest = !st;
    uint64_t replaced_ms = has_newest ? newest.time_ms : 0;

    while (!st && outcome != STOPPED) {
        st = versions_next(&list, &version);
        if (st)
            break;

        /* The versions come newest first, so each was replaced at the time of the previous
         * entry. */
        version.latest = replaced_ms > destruction->until_ms; /* It was current at that time. */
        replaced_ms = version.time_ms;
        outcome = REMAINS;
        if (destroy_chooses(destruction, &version))
            outcome = destroy_one(destruction, &version);
        object_remains |= outcome != DESTROYED && !version.marker;
    }
    versions_end(&list);
    if (st && st != ST_NOT_FOUND) {
        versions_why_unlisted(destruction->client, st, why);
        return false;
    }

    newest.latest = true;
    if (has_newest && outcome != STOPPED && destroy_chooses(destruction, &newest) &&
        !(newest.marker && object_remains))
        (void)destroy_one(destruction, &newest);
    return true;
}

/* --- The command --- */

static bool read_argument(const struct rm_options *options, const char *text, struct buf *prefix)
{
    struct key key;
    if (options->recursive)
        return arguments_chosen_folder(text, options->batch.raw, options->all || options->dry_run,
                                       prefix);
    if (!arguments_key(text, options->batch.raw, &key))
        return false;

    buf_clear(prefix);
    buf_add(prefix, key.bytes, key.len);
    return true;
}

/* Calls `visit` for each chosen version of one key or folder. Returns ST_NOT_FOUND if that has no
 * versions at all, and ST_CLOSED if `visit` has stopped. It prints an error for any other
 * failure. */
static enum status visit_one(struct removal *removal, struct client *client,
                             const struct buf *prefix, visitor *visit)
{
    struct object_list list = {.client = client, .prefix = prefix, .retry = true, .versions = true};
    struct listed_object version;
    bool is_folder = removal->options->recursive, found = false;
    enum status st = ST_OK;

    while (!st) {
        st = object_list_next(&list, &version);
        if (st)
            break;

        /* The listing for a single key also has the longer keys that begin with it. */
        if (!is_folder && versions_is_past(prefix->len, &version.key))
            st = ST_NOT_FOUND;
        if (!is_folder && version.key.len != prefix->len)
            continue;

        found = true;
        if (!removal->batch && version.time_ms > removal->newest_ms)
            removal->newest_ms = version.time_ms;
        if (destroy_chooses(&removal->destruction, &version) && !visit(removal, &version))
            st = ST_CLOSED;
    }

    object_list_free(&list);
    return st == ST_NOT_FOUND && found ? ST_OK : st;
}

static void report_missing(struct removal *removal, const struct buf *prefix)
{
    SCOPED_BUF name = {};
    key_encode(&name, prefix->data, prefix->len);
    if (removal->options->recursive)
        output_error("no key begins with %s", buf_text(&name));
    else
        output_error("%s has no versions. A folder needs -r, and an unlinked key needs 'larder rm' "
                     "without this option",
                     buf_text(&name));
    removal->has_missing = true;
}

/* Visits the versions of all arguments, and returns the exit status. */
static int visit_all(struct removal *removal, struct client *client, visitor *visit)
{
    SCOPED_BUF prefix = {};
    int result = EXIT_OK;
    for (int i = 0; i < removal->count && result == EXIT_OK; i++) {
        if (!read_argument(removal->options, removal->args[i], &prefix)) {
            result = EXIT_TROUBLE;
            break;
        }
        enum status st = visit_one(removal, client, &prefix, visit);
        if (st == ST_NOT_FOUND && !removal->batch)
            report_missing(removal, &prefix);
        else if (st && st != ST_NOT_FOUND)
            result = EXIT_FAILED;
    }
    return result;
}

/* --- Counting and confirming --- */

static bool count_version(struct removal *removal, const struct listed_object *version)
{
    char id[VERSION_ID_TEXT];
    removal->versions += !version->marker;
    removal->markers += version->marker;
    removal->bytes += version->size;
    if (!removal->options->dry_run)
        return true;

    SCOPED_BUF name = {};
    key_encode(&name, version->key.bytes, version->key.len);
    say("%s %s\n", version_id_text(version->version, id),
        removal->options->batch.raw ? version->key.bytes : buf_text(&name));
    return true;
}

/* Says what was counted, and returns EXIT_OK if the user agrees or does not have to. */
static int confirm(const struct removal *removal)
{
    const struct rm_options *options = removal->options;
    SCOPED_BUF line = {};
    progress_counts(&line, "This would destroy # version~ (", &removal->versions);
    progress_bytes(&line, removal->bytes);
    progress_counts(&line, ") and # delete marker~ for good", &removal->markers);
    buf_adds(&line, options->old_versions ? ", and keep the current objects."
                                          : ", including the current objects.");

    if (!options->yes || options->dry_run)
        output_note(buf_text(&line));
    if (options->yes || options->dry_run)
        return EXIT_OK;

    if (!question_can_ask()) {
        output_error("nothing was destroyed, because there is no terminal to confirm it on. Add "
                     "--yes if you mean it");
        return EXIT_TROUBLE;
    }
    if (question_ask("Destroy them?"))
        return EXIT_OK;
    output_error("nothing was destroyed");
    return EXIT_FAILED;
}

/* --- Destroying --- */

/* Adds the version's key to the batch, unless it has just been added. Changes to one key cannot run
 * in parallel, so an item of the batch is a key. */
static bool add_key(struct removal *removal, const struct listed_object *version)
{
    if (!strcmp(removal->last.bytes, version->key.bytes))
        return true;
    removal->last = version->key;
    return batch_add(removal->batch, version, "");
}

static void list_keys(void *arg, struct batch *batch)
{
    struct removal *removal = arg;
    removal->batch = batch;
    removal->last.bytes[0] = 0;
    if (visit_all(removal, batch_client(batch), add_key) != EXIT_OK)
        batch_fail_listing(batch);
}

struct key_work {
    struct batch_job *job;
    enum batch_result result;
};

/* Counts a destroyed version or reports a failure, and returns whether to continue with the key. An
 * object lock says nothing about the other versions, so it never stops the work. A permission that
 * the access key lacks does, although both get 403. */
static bool report(void *arg, const struct listed_object *version, const struct buf *why)
{
    struct key_work *work = arg;
    char action[64], id[VERSION_ID_TEXT];
    if (!why) {
        batch_tally(work->job, version->size);
        return !interrupt_seen();
    }

    (void)snprintf(action, sizeof action, "destroy version %s of",
                   version_id_text(version->version, id));
    work->result = batch_fail_request(work->job, action, why);
    if (client_status(work->job->client) == 403 &&
        !client_refused(work->job->client, REFUSAL_NO_PERMISSION))
        work->result = BATCH_FAILED;
    return work->result == BATCH_FAILED && !interrupt_seen();
}

static enum batch_result destroy_item(void *arg, struct batch_job *job)
{
    const struct removal *removal = arg;
    struct key_work work = {job, BATCH_DONE};
    struct destruction destruction = removal->destruction;
    SCOPED_BUF why = {};
    destruction.client = job->client;
    destruction.arg = &work;
    if (!destroy_versions(&destruction, &job->object->key, &why))
        work.result = batch_fail_request(job, "list the versions of", &why);
    return work.result;
}

int rm_versions(void *arg, char *const *args, int count)
{
    const struct rm_options *options = arg;
    struct removal removal = {.options = options,
                              .args = args,
                              .count = count,
                              .destruction = {.keeps_current = options->old_versions,
                                              .until_ms = UINT64_MAX,
                                              .report = report}};
    const struct batch_plan plan = {.options = &options->batch,
                                    .doing = "destroying",
                                    .done = "destroyed",
                                    .unit = "keys",
                                    .tallies = true,
                                    .list = list_keys,
                                    .work = destroy_item,
                                    .arg = &removal};

    struct client *client = client_new(options->batch.master);
    if (!options->dry_run)
        output_transient("counting");
    int result = client ? visit_all(&removal, client, count_version) : EXIT_TROUBLE;
    client_free(client);

    bool found = removal.versions || removal.markers;
    if (result == EXIT_OK && !found && !removal.has_missing)
        output_note("There are no old versions.");
    if (result == EXIT_OK && found)
        result = confirm(&removal);

    removal.destruction.until_ms = removal.newest_ms;
    if (result == EXIT_OK && found && !options->dry_run)
        result = batch_run(&plan);
    if (result != EXIT_OK)
        return result;
    return output_flush() && !removal.has_missing ? EXIT_OK : EXIT_FAILED;
}
