/*
 * larder repair and larder scrub: the master, and for a scrub the volumes before it, are told to
 * begin, and do it by themselves; the rest is watching.
 *
 * A repair is a sweep of the index, and the queue of what that found. A scrub: the volumes read
 * their values; what they find damaged they lay aside, so that the comparison of index and volumes,
 * which comes after, meets it as missing, even where a volume could not tell the master; then the
 * repair of all that was found.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/attr.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/options.h"
#include "common/http/http_fetch.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    RESTART_PAUSE_MS = 500, /* for all shards to hear of the end of a move */
    RECOUNTS_MAX = 10       /* the master starts its count over whenever a volume comes or goes */
};

/* One run of either. */
struct repair_task {
    char *master;
    bool scrubs, waits;
    unsigned patience_ms;
    bool only_volumes, only_master; /* parts of a scrub */
    struct client *client;
    uint64_t corrupt;    /* values that volumes laid aside, and keys that lack a copy */
    uint64_t unreported; /* of those, values that no volume could tell its master of */
    bool incomplete;     /* a volume or disk was unavailable, so a scrub skipped it */
    bool lost_reported;  /* lost volumes have been named */
};

/* POSTs are answered at once; from then on /admin/status says that it is running, so the first look
 * cannot miss it. `doing` is "begin the repair". */
static bool start_job(const struct repair_task *task, const char *path, const char *doing)
{
    enum status st = client_post(task->client, path, NULL);
    if (!st && client_status(task->client) / 100 == 2)
        return true;
    client_explain(task->client, st, doing, NULL);
    return false;
}

/* For what begin() has begun. It may have missed keys that moved between shards meanwhile, and a
 * shard that is restarted forgets it: then it is begun again. */
static enum watch_end wait_for_all_keys(struct repair_task *task, const char *path,
                                        const struct watch_job *job, struct watch_state *state)
{
    enum watch_end end;
    while ((end = watch_wait(task->client, job, state)) == WATCH_DONE && state->disturbed) {
        task->corrupt += state->audit_suspects;
        interrupt_sleep(RESTART_PAUSE_MS);
        if (!start_job(task, path, "restart the check"))
            return interrupt_seen() ? WATCH_INTERRUPTED : WATCH_FAILED;
    }
    return end;
}

/* --- repair --- */

/* What it finds is the queue's. */
static int64_t left_to_sweep(void *arg UNUSED, const struct watch_state *state,
                             struct progress *progress)
{
    progress_set(progress, state->sweep_keys, 0);
    return state->sweeping || state->moving;
}

/* A wait for the count of replicas that `larder status` shows. */
struct recount {
    uint64_t began_ms;
    uint64_t counted;
    unsigned restarts;
};

/* A count that finds under-replicated keys is believed only if it began after the repairs ended. */
static int64_t left_to_count(void *arg, const struct watch_state *state, struct progress *progress)
{
    struct recount *recount = arg;
    recount->restarts += state->counting && state->counted < recount->counted;
    recount->counted = state->counted;
    progress_set(progress, state->counted, 0);
    if (recount->restarts > RECOUNTS_MAX) {
        output_error(
            "the master cannot finish counting the replicas, because volumes or disks keep "
            "going down and coming back; its log names them");
        return -1;
    }
    bool current = (state->count_age + 1) * 1000 <= loop_now_ms() - recount->began_ms;
    return !state->sweeping && (state->counting || (state->below && !current));
}

/* Prints the master's own findings, so that the numbers and the advice are those of `larder
 * status`. */
static void explain_problems(struct client *client)
{
    struct json *status;
    if (watch_fetch(client, "/admin/status", &status))
        return;
    const struct json *problems = json_member(status, "problems");
    for (size_t i = 0; i < json_count(problems); i++) {
        const char *what = json_text(json_member(json_item(problems, i), "problem"));
        const char *advice = json_text(json_member(json_item(problems, i), "advice"));
        if (what && advice)
            output_error("%s%s%s", what, *advice ? ". " : "", advice);
    }
    json_free(status);
}

/* An empty queue does not prove that all replicas exist, because those on a disk that is down are
 * not queued before --down-after. Sets `*again` if another sweep has run since `swept`, as it does
 * when the master notices a replaced disk. */
static enum watch_end confirm_repaired(struct repair_task *task, const struct watch_state *swept,
                                       bool *again)
{
    struct watch_state state;
    struct recount recount = {.began_ms = loop_now_ms()};
    const struct watch_job job = {
        .label = "counting", .unit = "keys", .left = left_to_count, .arg = &recount};
    enum watch_end end = watch_wait(task->client, &job, &state);
    *again = end == WATCH_DONE && (state.sweeping || state.sweep_finished != swept->sweep_finished);
    if (end != WATCH_DONE || *again || !state.below)
        return end;
    output_error("%" PRIu64 " keys are under-replicated, and cannot be repaired now", state.below);
    explain_problems(task->client);
    return WATCH_STUCK;
}

/* Waits until the repair queue is empty. If it gets stuck, prints what the master knows about it.
 */
static enum watch_end wait_for_queue(const struct repair_task *task)
{
    enum watch_end end = watch_repairs(task->client, task->patience_ms);
    if (end == WATCH_STUCK)
        explain_problems(task->client);
    return end;
}

/* A sweep flags keys; the janitor repairs them. The two are waited for one after the other, since
 * the queue is whole only after the sweep. */
static enum watch_end repair(struct repair_task *task)
{
    struct watch_state state;
    const struct watch_job sweep = {.label = "checking", .unit = "keys", .left = left_to_sweep};
    if (!start_job(task, "/admin/repair", "start the repair"))
        return WATCH_FAILED;
    if (!task->waits) {
        say("the repair has started; 'larder status' shows its progress\n");
        return WATCH_DONE;
    }
    enum watch_end end = WATCH_DONE;
    for (bool again = true; again && end == WATCH_DONE;) {
        end = wait_for_all_keys(task, "/admin/repair", &sweep, &state);
        if (end != WATCH_DONE)
            break;
        if (!state.sweep_keys && !info_confirm_empty(task->client, "repair"))
            return WATCH_STUCK;
        /* Keys with a replica on a disk that is down are not flagged, but they are counted. */
        uint64_t under_replicated =
            state.below > state.sweep_flagged ? state.below : state.sweep_flagged;
        progress_say("checked # key~; # under-replicated",
                     (uint64_t[]){state.sweep_keys, under_replicated});
        end = wait_for_queue(task);
        if (end == WATCH_DONE)
            end = confirm_repaired(task, &state, &again);
    }
    if (end == WATCH_DONE)
        say("no key needs repair any more\n");
    if (end == WATCH_INTERRUPTED)
        output_error("interrupted; the master continues the repair");
    return end;
}

/* --- scrub: the volumes --- */

enum {
    IDLE_POLLS = 3, /* looks at which it is not at it: a scrub may take a moment to begin */
    RESPONSE_TIMEOUT_MS = 30 * 1000 /* without a response, after which a volume is given up */
};

/* What a volume has read, or all of them. */
struct scan_totals {
    uint64_t replicas, bytes, corrupt;
    uint64_t total;      /* bytes that there are; 0 where one does not know */
    uint64_t unreported; /* damaged values of which no master knows yet */
};

/* A volume that has begun. Whether it has ended is not to be seen from one answer: it may take a
 * moment to begin, be started again in its midst, and one that scrubs all the time at its own pace
 * is always `running`. So the scrub that was asked for (`forced`) counts, and only several quiet
 * looks in a row are an end. */
struct volume_scan {
    const struct inventory_volume *volume;
    bool finished;
    unsigned idle_polls;       /* looks in a row at which it is not at it */
    uint64_t failing_since_ms; /* 0 if it responded to the last request */
    struct scan_totals totals; /* as it said last */
};

/* A foreign volume responds, but belongs to another store. */
static bool is_unavailable(const char *state)
{
    return state && (!strcmp(state, "down") || !strcmp(state, "lost") || !strcmp(state, "foreign"));
}

struct disk_check {
    struct repair_task *scrub;
    const char *volume;
};

static void report_if_unavailable(void *arg, const char *disk, const struct json *json)
{
    const struct disk_check *check = arg;
    const char *state = json_text(json_member(json, "state"));
    if (!is_unavailable(state) || json_bool(json_member(json, "given_up"), false))
        return;
    /* The master no longer counts on a lost volume, and recreates its replicas elsewhere. */
    bool lost = !strcmp(state, "lost");
    if (!lost || !check->scrub->lost_reported)
        output_error("%s%s%s is %s, so it is not scrubbed", check->volume, *disk ? "/" : "", disk,
                     state);
    check->scrub->incomplete = check->scrub->incomplete || !lost;
}

/* Names the volumes and disks that both parts of a scrub skip. Returns false if the master cannot
 * be asked. */
static bool report_unavailable(struct repair_task *scrub)
{
    enum status st = client_request(scrub->client, "GET", "/admin/volumes");
    if (st || client_status(scrub->client) != 200) {
        client_explain(scrub->client, st, "list the volumes", NULL);
        return false;
    }
    struct json *json = client_json(scrub->client);
    const struct json *volumes = json_member(json, "volumes");
    for (size_t i = 0; i < json_count(volumes); i++) {
        const struct json *volume = json_item(volumes, i);
        const char *name = json_text(json_member(volume, "name"));
        struct disk_check check = {scrub, name ? name : "a volume"};
        if (is_unavailable(json_text(json_member(volume, "state"))))
            report_if_unavailable(&check, "", volume);
        else
            json_each(json_member(volume, "subvolumes"), report_if_unavailable, &check);
    }
    scrub->lost_reported = true;
    json_free(json);
    return true;
}

/* Starts the volume's scrub. If that is not possible, it prints the reason and returns false. A
 * server that has no scrub at all does not make the scrub incomplete. */
static bool start_scan(struct repair_task *scrub, struct http_fetcher *fetcher,
                       const struct inventory_volume *volume)
{
    const char *name = volume->name;
    const char *state = volume->state;
    char why[VOLUME_WHY];
    struct json *json = NULL;
    enum status st = ST_BAD_REQUEST;
    /* An older master reports no kind or state. note_unavailable() has reported lost volumes. */
    if (!*volume->kind || !*state || !strcmp(state, "lost"))
        return false;
    if (is_unavailable(state)) {
        if (!scrub->incomplete) /* Otherwise note_unavailable() has named it. */
            output_error("%s is %s, so it is not scrubbed", name, state);
        scrub->incomplete = true;
    } else if (strcmp(volume->kind, "larder") != 0) {
        output_error(
            "%s is a WebDAV volume, which cannot scrub; check it with 'larder verify --deep'",
            name);
    } else if ((st = volume_scrub(fetcher, volume->address, true, &json, why)) == ST_NOT_FOUND) {
        output_error("%s is an older larder-volume, which cannot scrub; it is skipped", name);
    } else if (st) {
        output_error("%s is not scrubbed: %s", name, why);
        scrub->incomplete = true;
    }
    json_free(json);
    return !st;
}

static void update_scan(struct volume_scan *scan, const struct json *json)
{
    scan->totals = (struct scan_totals){.replicas = watch_number(json, "values"),
                                        .bytes = watch_number(json, "bytes"),
                                        .corrupt = watch_number(json, "damaged"),
                                        .total = watch_number(json, "total_bytes_estimate"),
                                        .unreported = watch_number(json, "untold")};
    /* After the one that was asked for it goes on at its own slow pace, some day. */
    bool running = json_bool(json_member(json, "running"), false);
    bool forced = json_bool(json_member(json, "forced"), running);
    scan->failing_since_ms = 0;
    scan->idle_polls = running && forced ? 0 : scan->idle_polls + 1;
    scan->finished = scan->idle_polls >= IDLE_POLLS;
}

/* One that is away is taken for running for a while, then told and given up. One that does not know
 * the question any more was exchanged for an older one. */
static void poll_scan(struct repair_task *scrub, struct http_fetcher *fetcher,
                      struct volume_scan *scan)
{
    char why[VOLUME_WHY];
    struct json *json;
    if (!scan->failing_since_ms)
        scan->failing_since_ms = loop_now_ms();
    enum status st = volume_scrub(fetcher, scan->volume->address, false, &json, why);
    if (!st && json) {
        update_scan(scan, json);
        uint64_t skipped = watch_number(json, "skipped");
        if (scan->finished && skipped) {
            output_error("%s could not verify %" PRIu64 " of its files; its log names them. Check "
                         "that it can reach the master, and run the scrub again",
                         scan->volume->name, skipped);
            scrub->incomplete = true;
        }
    } else if (loop_now_ms() - scan->failing_since_ms >= RESPONSE_TIMEOUT_MS ||
               st == ST_NOT_FOUND) {
        output_error("could not get the progress of the scrub on %s: %s", scan->volume->name,
                     st && st != ST_NOT_FOUND ? why : "its response is not valid");
        scan->finished = scrub->incomplete = true;
    }
    json_free(json);
}

/* All volumes that have begun. */
struct volume_scans {
    struct repair_task *scrub;
    struct http_fetcher *fetcher;
    struct volume_scan *list;
    size_t count;
    struct scan_totals sum;
};

/* How many are at it still. Where one of those does not know how much it has to read, no total is
 * told. */
static int64_t left_to_read(void *arg, const struct watch_state *state UNUSED,
                            struct progress *progress)
{
    struct volume_scans *scans = arg;
    struct scan_totals sum = {0};
    int64_t running = 0;
    bool all_known = true;
    for (size_t i = 0; i < scans->count; i++) {
        struct volume_scan *scan = &scans->list[i];
        const struct scan_totals *totals = &scan->totals;
        if (!scan->finished)
            poll_scan(scans->scrub, scans->fetcher, scan);
        running += !scan->finished;
        sum.replicas += totals->replicas;
        sum.bytes += totals->bytes;
        sum.corrupt += totals->corrupt;
        sum.total += totals->total;
        sum.unreported += totals->unreported;
        all_known = all_known && (scan->finished || totals->total);
    }
    scans->sum = sum;
    progress_set(progress, sum.bytes, all_known ? sum.total : 0);
    return running;
}

/* An interrupted wait prints what was read so far: the volumes go on by themselves. */
static enum watch_end wait_for_volumes(struct repair_task *scrub, struct volume_scans *scans)
{
    const struct scan_totals *sum = &scans->sum;
    const struct watch_job job = {
        .label = "reading", .unit = "bytes", .left = left_to_read, .arg = scans};
    struct watch_state none;
    enum watch_end end = watch_wait(NULL, &job, &none);
    /* Of all copies: a value that has three is counted three times. */
    if (end != WATCH_FAILED)
        progress_say("volumes: # replica~ read (# bytes), # corrupt",
                     (uint64_t[]){sum->replicas, sum->bytes, sum->corrupt});
    scrub->corrupt += sum->corrupt;
    scrub->unreported = sum->unreported;
    return end;
}

/* Done, too, where no volume could be asked: each has been named, and the comparison is of use all
 * the same. */
static enum watch_end scrub_volumes(struct repair_task *scrub)
{
    struct inventory *volumes;
    size_t count;
    if (inventory_fetch(&volumes, scrub->client, NULL))
        return WATCH_FAILED;
    (void)inventory_volumes(volumes, &count);
    struct volume_scans scans = {.scrub = scrub,
                                 .fetcher = http_fetcher_new(),
                                 .list = calloc(count + 1, sizeof *scans.list)};
    enum watch_end end = scans.fetcher && scans.list ? WATCH_DONE : WATCH_FAILED;
    if (end == WATCH_FAILED)
        output_error("%s", status_text(ST_NO_MEMORY));
    for (size_t i = 0; i < count && end == WATCH_DONE; i++)
        if (start_scan(scrub, scans.fetcher, inventory_volume(volumes, i)))
            scans.list[scans.count++].volume = inventory_volume(volumes, i);
    if (!scans.count && scrub->only_volumes)
        scrub->incomplete = true; /* Nothing at all is checked. */
    if (scans.count && scrub->waits)
        end = wait_for_volumes(scrub, &scans);
    free(scans.list);
    http_fetcher_free(scans.fetcher);
    inventory_free(volumes);
    return end;
}

/* --- scrub: the master --- */

/* Nobody knows beforehand how many keys and files there are, so there is no total. */
static int64_t left_to_compare(void *arg UNUSED, const struct watch_state *state,
                               struct progress *progress)
{
    progress_set(progress, state->audit_keys + state->audit_files, 0);
    return state->auditing || state->moving;
}

static enum watch_end scrub_master(struct repair_task *scrub)
{
    struct watch_state state;
    const struct watch_job audit = {
        .label = "comparing", .unit = "keys and files", .left = left_to_compare};
    if (!start_job(scrub, "/admin/scrub", "start the comparison of the index with the volumes"))
        return WATCH_FAILED;
    if (!scrub->waits)
        return WATCH_DONE;
    enum watch_end end = wait_for_all_keys(scrub, "/admin/scrub", &audit, &state);
    if (end == WATCH_DONE) {
        progress_say("index: # keys compared, # with a missing or wrong replica; # files checked, "
                     "# unreferenced and removed",
                     (uint64_t[]){state.audit_keys, state.audit_suspects, state.audit_files,
                                  state.audit_orphans});
        scrub->corrupt += state.audit_suspects;
    }
    return end;
}

/* --- scrub: all of it --- */

/* Repairs are waited for only where anything was found. What no volume could tell a master the
 * comparison finds; without it nobody repairs it. */
static enum watch_end wait_for_repairs(const struct repair_task *scrub)
{
    if (!scrub->corrupt)
        return WATCH_DONE;
    enum watch_end end = wait_for_queue(scrub);
    if (end == WATCH_DONE && scrub->only_volumes && scrub->unreported) {
        output_error("%" PRIu64 " corrupt replicas could not be reported to the master; run "
                     "'larder scrub --master-only' to repair them",
                     scrub->unreported);
        return WATCH_STUCK;
    }
    if (end == WATCH_DONE)
        say("all problems that were found have been repaired\n");
    return end;
}

/* One after the other, for the order matters: what the volumes lay aside is what the comparison
 * must find. */
static enum watch_end scrub(struct repair_task *scrub)
{
    enum watch_end end = report_unavailable(scrub) ? WATCH_DONE : WATCH_FAILED;
    if (end == WATCH_DONE && !scrub->only_master)
        end = scrub_volumes(scrub);
    if (end == WATCH_DONE && !scrub->only_volumes)
        end = scrub_master(scrub);
    if (end == WATCH_DONE)
        end = wait_for_repairs(scrub);
    if (end == WATCH_INTERRUPTED)
        output_error("interrupted; the servers continue the work that has already started");
    if (end == WATCH_DONE && !scrub->waits)
        say("the scrub has started\n");
    /* A disk may have failed in the meantime. */
    if (end == WATCH_DONE && scrub->waits && !scrub->incomplete && !report_unavailable(scrub))
        return WATCH_FAILED;
    if (end != WATCH_DONE || !scrub->incomplete)
        return end;
    output_error(
        "the scrub is incomplete, because it skips the volumes, disks or files named above");
    return WATCH_FAILED;
}

/* --- the commands --- */

static int run_work(void *arg, char *const *none UNUSED, int count UNUSED)
{
    struct repair_task *task = arg;
    if (task->only_volumes && task->only_master) {
        output_error("--volumes-only and --master-only cannot be used together");
        return EXIT_TROUBLE;
    }
    task->client = client_new(task->master);
    if (!task->client)
        return EXIT_TROUBLE;

    interrupt_watch();
    enum watch_end end = task->scrubs ? scrub(task) : repair(task);
    client_free(task->client);
    if (end == WATCH_FAILED)
        return task->scrubs ? EXIT_TROUBLE : EXIT_FAILED;
    return output_flush() && end == WATCH_DONE ? EXIT_OK : EXIT_FAILED;
}

static int run(bool scrubs, const char *summary, int argc, char **argv)
{
    struct repair_task task = {
        .scrubs = scrubs, .waits = output_is_terminal(), .patience_ms = 60 * 1000};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &task.master, 0, 0, NULL, "URL", "address of the master"},
        {"wait", 'w', OPTION_FLAG, &task.waits, 0, 0, NULL, NULL,
         "wait for the result (default: only on a terminal)"},
        {"patience", 0, OPTION_DURATION, &task.patience_ms, 1, 0xffffffff, NULL, "TIME",
         "stop waiting after this long without progress (default: 1m)"},
        /* Only scrub has the last two options. */
        {"volumes-only", 0, OPTION_FLAG, &task.only_volumes, 0, 0, NULL, NULL,
         "only make the volumes read and check their replicas"},
        {"master-only", 0, OPTION_FLAG, &task.only_master, 0, 0, NULL, NULL,
         "only compare the index with the volumes"},
    };
    const struct option_program program = {scrubs ? "larder scrub" : "larder repair", "[OPTION]...",
                                           summary, options,
                                           sizeof options / sizeof options[0] - (scrubs ? 0 : 2)};
    return arguments_run(&program, argc, argv, 0, 0, run_work, &task);
}

static const char repair_summary[] =
    "Makes the master search its index for under-replicated objects and add replicas now.\n"
    "The master also does this automatically. Interrupting this command does not stop it.\n\n"
    "Replicas on a volume or disk that is down are replaced only after the master's\n"
    "--down-after; until then, --wait reports them and fails. To find individual files that\n"
    "are missing or corrupt, run 'larder scrub' instead, or run 'larder verify' first.\n"
    "Exit status: 0 the repair has started (with --wait: every object has all its replicas),\n"
    "1 it failed, 2 usage error.";

int repair_run(int argc, char **argv)
{
    return run(false, repair_summary, argc, argv);
}

static const char scrub_summary[] =
    "Makes every volume server read its replicas at full speed and quarantine corrupt ones.\n"
    "The master then compares its index with the volumes, replaces missing replicas, and\n"
    "deletes unreferenced files that are older than its --orphan-after. The servers also do\n"
    "this automatically, but more slowly. Interrupting this command does not stop them.\n"
    "Exit status: 0 the scrub has started (with --wait: no problems remain), 1 problems remain\n"
    "or the wait was interrupted, 2 usage error, the master cannot be reached, or a volume,\n"
    "disk or file could not be checked.";

int scrub_run(int argc, char **argv)
{
    return run(true, scrub_summary, argc, argv);
}
