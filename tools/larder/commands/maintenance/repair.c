/*
 * Implements `larder repair` and `larder scrub`. The servers do the work; these commands only start
 * it and poll for its progress.
 *
 * A repair starts a sweep, in which the master searches its index for under-replicated keys and
 * adds them to its repair queue. The command then waits for the queue to empty.
 *
 * A scrub has three phases:
 *
 * 1. Each volume server reads its replicas, quarantines the corrupt ones, and reports them to the
 *    master.
 * 2. The master runs an audit, which compares the index with the volumes. To the audit, a
 *    quarantined replica is a missing one. The master therefore learns of it even if the volume
 *    server's report failed.
 * 3. The master repairs everything that was found.
 */
#include "tools/larder/commands/maintenance/repair.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/reports/scrub_report.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    PATIENCE_MS = 60 * 1000,
    /* The pause before wait_for_all_keys() restarts a sweep or an audit. If keys were moving
     * between shards, the pause gives all shards time to learn that the move has ended. */
    RESTART_PAUSE_MS = 500,
    /* How many times the master may restart its count of replicas before the command gives up. The
     * count may restart when a volume goes down or comes back. */
    RECOUNTS_MAX = 10
};

/* The options and state of one run of either command. */
struct repair_task {
    char *master;
    bool scrubs, waits;
    unsigned patience_ms;
    bool only_volumes, only_master; /* --volumes-only and --master-only. */
    struct client *client;
    /* The number of quarantined replicas plus the number of keys that the audit found a problem
     * with. */
    uint64_t corrupt;
    /* The number of corrupt replicas that volume servers could not report to the master. */
    uint64_t unreported;
    bool incomplete;    /* Set if the scrub skipped a volume, a disk or a file. */
    bool lost_reported; /* Set once the lost volumes have been printed. */
};

/* Starts a background job on the master, or prints "could not DOING" and returns false. As soon as
 * the master responds, /admin/status shows the job as running, so the first poll cannot miss it. */
static bool start_job(const struct repair_task *task, const char *path, const char *doing)
{
    enum status st = client_post(task->client, path, NULL);
    if (!st && client_status(task->client) / 100 == 2)
        return true;
    client_explain(task->client, st, doing, NULL);
    return false;
}

/* Waits for a job that start_job() has started. The job is started again if keys moved between
 * shards or a master restarted in the meantime, because it may then have missed keys. */
static enum wait_result wait_for_all_keys(struct repair_task *task, const char *path,
                                          const struct wait_job *job, struct wait_state *state)
{
    for (;;) {
        enum wait_result end = wait_for_job(task->client, job, state);
        if (end != WAIT_DONE || !state->disturbed)
            return end;

        task->corrupt += state->audit_suspects;
        interrupt_sleep(RESTART_PAUSE_MS);
        if (!start_job(task, path, "restart the check"))
            return interrupt_seen() ? WAIT_INTERRUPTED : WAIT_FAILED;
    }
}

/* --- Repair --- */

/* Returns nonzero while the sweep is in progress or keys are moving between shards. */
static int64_t left_to_sweep(void *, const struct wait_state *state, struct progress *progress)
{
    progress_set(progress, state->sweep_keys, 0);
    return state->sweeping || state->moving;
}

/* The state of a wait for the master's count of replicas, which `larder status` shows. */
struct recount {
    uint64_t began_ms;
    uint64_t counted;     /* The number of keys counted at the last poll. */
    unsigned restarts;    /* How often that number has gone down. */
    bool only_unreadable; /* Only the keys with no available replica matter. */
};

/*
 * Returns 1 to keep waiting for the master's count of replicas, 0 to stop waiting, and -1 if the
 * count has restarted too often.
 *
 * The wait ends when the count is complete. However, a count that finds under-replicated keys may
 * be older than the repairs, so it is accepted only if it began after this wait did. The wait also
 * ends if a new sweep has started, except with `only_unreadable`.
 */
static int64_t left_to_count(void *arg, const struct wait_state *state, struct progress *progress)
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

    /* The count is current if it began after this wait did. Its age is rounded down to seconds. */
    bool current = (state->count_age + 1) * 1000 <= loop_now_ms() - recount->began_ms;
    if (recount->only_unreadable)
        return state->counting || (state->unreadable && (state->sweeping || !current));
    bool has_risk = state->under_replicated || state->confined;
    return !state->sweeping && (state->counting || (has_risk && !current));
}

/* Prints the problems that the master reports, so that the numbers and the advice match those of
 * `larder status`. */
static void explain_problems(struct client *client)
{
    SCOPED_STATUS status = {};
    if (wait_fetch_status(client, &status))
        return;
    for (size_t i = 0; i < status.problems.count; i++) {
        const struct status_problem *problem = &status.problems.list[i];
        output_error("%s%s%s", problem->problem, *problem->advice ? ". " : "", problem->advice);
    }
}

/*
 * Checks that no key is under-replicated or depends on one machine. An empty queue does not prove
 * that. Replicas on a disk that is down are not queued until --down-after has passed, and fragments
 * are not queued if the volumes allow no better placement.
 *
 * `swept` is the master's state at the end of this command's sweep. Sets `*again` if the master has
 * started another sweep since then, as it does when it detects a replaced disk.
 */
static enum wait_result confirm_repaired(struct repair_task *task, const struct wait_state *swept,
                                         bool *again)
{
    struct wait_state state;
    struct recount recount = {.began_ms = loop_now_ms()};
    const struct wait_job job = {
        .label = "counting", .unit = "keys", .left = left_to_count, .arg = &recount};

    enum wait_result end = wait_for_job(task->client, &job, &state);
    *again = end == WAIT_DONE && (state.sweeping || state.sweep_finished != swept->sweep_finished);
    bool has_risk = end == WAIT_DONE && (state.under_replicated || state.confined);
    if (!has_risk || *again)
        return end;

    if (state.under_replicated)
        output_error("%" PRIu64 " %s under-replicated, and cannot be repaired now",
                     state.under_replicated, state.under_replicated == 1 ? "key is" : "keys are");
    else
        output_error("%" PRIu64 " key%s would be lost with one machine, and cannot be repaired now",
                     state.confined, state.confined == 1 ? "" : "s");
    explain_problems(task->client);
    return WAIT_STUCK;
}

/* Waits until the repair queue is empty. If the queue stops shrinking, it prints the problems that
 * the master reports. */
static enum wait_result wait_for_queue(const struct repair_task *task)
{
    enum wait_result end = wait_until_repaired(task->client, task->patience_ms);
    if (end == WAIT_STUCK)
        explain_problems(task->client);
    return end;
}

/* Runs `larder repair`. It waits for the sweep first and then for the queue, because the queue is
 * complete only after the sweep. */
static enum wait_result repair(struct repair_task *task)
{
    struct wait_state state;
    const struct wait_job sweep = {.label = "checking", .unit = "keys", .left = left_to_sweep};

    if (!start_job(task, ROUTE_REPAIR, "start the repair"))
        return WAIT_FAILED;
    if (!task->waits) {
        say("the repair has started; 'larder status' shows its progress\n");
        return WAIT_DONE;
    }

    bool on_terminal = isatty(STDOUT_FILENO);
    uint64_t most = 0; /* The highest number of under-replicated keys that a sweep has found. */
    enum wait_result end = WAIT_DONE;
    for (bool again = true; again && end == WAIT_DONE;) {
        end = wait_for_all_keys(task, ROUTE_REPAIR, &sweep, &state);
        if (end != WAIT_DONE)
            break;
        if (!state.sweep_keys && !info_confirm_empty(task->client, "repair"))
            return WAIT_STUCK;

        /* Print the larger of two numbers: the keys that the sweep queued for repair, and the
         * master's count of under-replicated keys. Only the second includes the keys with a replica
         * on a disk that is down. */
        uint64_t under_replicated = state.under_replicated > state.sweep_flagged
                                        ? state.under_replicated
                                        : state.sweep_flagged;
        most = under_replicated > most ? under_replicated : most;
        progress_print(on_terminal ? "checked # key~; # to repair"
                                   : "checked # key~; # under-replicated",
                       (uint64_t[]){state.sweep_keys, under_replicated});

        end = wait_for_queue(task);
        if (end == WAIT_DONE)
            end = confirm_repaired(task, &state, &again);
    }

    if (end == WAIT_DONE && on_terminal && most)
        progress_print("the repair is finished: # key~ repaired, and every object has its replicas",
                       &most);
    else if (end == WAIT_DONE)
        say("the repair is finished: no key is waiting for a replica\n");
    if (end == WAIT_INTERRUPTED)
        output_error("interrupted; the master continues the repair");
    return end;
}

enum wait_result repair_and_wait(struct client *client)
{
    return repair(
        &(struct repair_task){.client = client, .waits = true, .patience_ms = PATIENCE_MS});
}

/* --- Scrub: reading the replicas on the volume servers --- */

enum {
    /* The number of consecutive idle polls after which a volume's scrub counts as finished. */
    IDLE_POLLS = 3,
    RESPONSE_TIMEOUT_MS = 30 * 1000 /* How long polls of a volume may fail before it is given up. */
};

/*
 * A volume on which the scrub has been started.
 *
 * A volume is idle if it is not running the requested scrub. Its slow background scrub does not
 * count; see poll_scan(). One idle poll does not show that the scrub has finished, because the
 * scrub may take a moment to start, and the volume server may restart in the middle. Only
 * IDLE_POLLS idle polls in a row count as the end.
 */
struct volume_scan {
    const struct inventory_volume *volume;
    bool finished;
    unsigned idle_polls;        /* The number of consecutive idle polls. */
    uint64_t failing_since_ms;  /* When polls began to fail, or 0 if the last one succeeded. */
    struct scrub_report report; /* The response to the last successful poll. */
};

/* Prints that a volume or disk is skipped. `disk` is "" for a whole volume. */
static void report_skipped(struct repair_task *scrub, const char *volume, const char *disk,
                           const struct volume_condition *now)
{
    /* A volume or disk is lost once it has been down for --down-after. That does not make the scrub
     * incomplete, because the master recreates the lost replicas elsewhere. */
    bool lost = now->state == VOLUME_LOST;
    if (!lost || !scrub->lost_reported)
        output_error("%s%s%s is %s, so it is not scrubbed", volume, *disk ? "/" : "", disk,
                     now->state_text);
    scrub->incomplete = scrub->incomplete || !lost;
}

/* Prints the volumes and disks that the scrub and the audit will skip. Returns false if the master
 * does not list them. */
static bool report_unavailable(struct repair_task *scrub)
{
    SCOPED_VOLUME_LIST volumes = {};
    if (inventory_fetch_list(&volumes, scrub->client))
        return false;

    for (size_t i = 0; i < volumes.count; i++) {
        const struct listed_volume *volume = &volumes.items[i];
        if (!volume_readable(volume->now.state)) {
            report_skipped(scrub, volume->name, "", &volume->now);
            continue;
        }

        for (size_t j = 0; j < volume->disk_count; j++) {
            const struct listed_disk *disk = &volume->disks[j];
            if (!volume_readable(disk->now.state) && !disk->given_up)
                report_skipped(scrub, volume->name, disk->name, &disk->now);
        }
    }

    scrub->lost_reported = true;
    return true;
}

/* Starts the scrub on one volume, and returns whether it did. A WebDAV volume cannot scrub. It
 * is reported, but does not make the scrub incomplete. */
static bool start_scan(struct repair_task *scrub, struct http_fetcher *fetcher,
                       const struct inventory_volume *volume)
{
    const char *name = volume->name;
    const struct listed_volume *listed = volume->listed;
    char why[VOLUME_WHY];
    enum status st = ST_BAD_REQUEST;

    /* Skip a lost volume, which report_unavailable() has already printed. */
    if (listed->now.state == VOLUME_LOST)
        return false;

    if (volume_can_scrub(listed)) {
        st = volume_start_scrub(fetcher, volume->address, why);
        if (st) {
            output_error("%s is not scrubbed: %s", name, why);
            scrub->incomplete = true;
        }
    } else if (volume_readable(listed->now.state)) {
        output_error(
            "%s is a WebDAV volume, which cannot scrub; check it with 'larder verify --deep'",
            name);
    } else {
        /* Avoid a duplicate message. report_unavailable() sets `incomplete` when it prints an
         * unavailable volume. */
        if (!scrub->incomplete)
            output_error("%s is %s, so it is not scrubbed", name, listed->now.state_text);
        scrub->incomplete = true;
    }
    return !st;
}

/* Polls one volume. A volume that does not respond counts as still scrubbing until
 * RESPONSE_TIMEOUT_MS has passed. ST_NOT_FOUND ends the wait immediately, because it means that the
 * server was downgraded to a version that cannot scrub. */
static void poll_scan(struct repair_task *scrub, struct http_fetcher *fetcher,
                      struct volume_scan *scan)
{
    char why[VOLUME_WHY];
    struct scrub_report report;

    if (!scan->failing_since_ms)
        scan->failing_since_ms = loop_now_ms();

    enum status st = volume_get_scrub(fetcher, scan->volume->address, &report, why);
    if (!st) {
        scan->report = report;
        scan->failing_since_ms = 0;
        scan->idle_polls = report.running && report.forced ? 0 : scan->idle_polls + 1;
        scan->finished = scan->idle_polls >= IDLE_POLLS;
        if (scan->finished && report.skipped) {
            output_error("%s could not verify %" PRIu64 " of its files; its log names them. Check "
                         "that it can reach the master, and run the scrub again",
                         scan->volume->name, report.skipped);
            scrub->incomplete = true;
        }
    } else if (loop_now_ms() - scan->failing_since_ms >= RESPONSE_TIMEOUT_MS) {
        output_error("could not get the progress of the scrub on %s: %s", scan->volume->name, why);
        scan->finished = true;
        scrub->incomplete = true;
    }
}

/* All volumes on which the scrub has been started. */
struct volume_scans {
    struct repair_task *scrub;
    struct http_fetcher *fetcher;
    struct volume_scan *list;
    size_t count;
    struct scrub_report sum;
};

/* Polls the volumes, and returns how many are still scrubbing. The progress shows a total only if
 * each of those has an estimate of its size. */
static int64_t left_to_read(void *arg, const struct wait_state *, struct progress *progress)
{
    struct volume_scans *scans = arg;
    struct scrub_report sum = {};
    int64_t running = 0;
    bool all_known = true;

    for (size_t i = 0; i < scans->count; i++) {
        struct volume_scan *scan = &scans->list[i];
        const struct scrub_report *totals = &scan->report;
        if (!scan->finished)
            poll_scan(scans->scrub, scans->fetcher, scan);

        running += !scan->finished;
        sum.objects += totals->objects;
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

/* Waits for the volumes, and prints how much they have read. It prints that after an interruption
 * too; the volumes continue to scrub. */
static enum wait_result wait_for_volumes(struct repair_task *scrub, struct volume_scans *scans)
{
    const struct scrub_report *sum = &scans->sum;
    const struct wait_job job = {
        .label = "reading", .unit = "bytes", .left = left_to_read, .arg = scans};
    struct wait_state none;
    enum wait_result end = wait_for_job(NULL, &job, &none);
    /* An object with three replicas is counted three times. */
    if (end != WAIT_FAILED)
        progress_print("volumes: # replica~ read (# bytes), # corrupt",
                       (uint64_t[]){sum->objects, sum->bytes, sum->corrupt});
    scrub->corrupt += sum->corrupt;
    scrub->unreported = sum->unreported;
    return end;
}

/* Runs the first phase of a scrub. It returns WAIT_DONE even if no volume could be scrubbed,
 * because each failure has been printed and the audit is still useful. */
static enum wait_result scrub_volumes(struct repair_task *scrub)
{
    struct inventory *volumes;
    if (inventory_fetch(&volumes, scrub->client, NULL))
        return WAIT_FAILED;

    size_t count = inventory_count(volumes);
    struct volume_scans scans = {.scrub = scrub,
                                 .fetcher = response_fetcher_new(),
                                 .list = xcalloc(count, sizeof *scans.list)};
    enum wait_result end = scans.fetcher ? WAIT_DONE : WAIT_FAILED;

    for (size_t i = 0; i < count && end == WAIT_DONE; i++)
        if (start_scan(scrub, scans.fetcher, inventory_volume(volumes, i)))
            scans.list[scans.count++].volume = inventory_volume(volumes, i);
    if (!scans.count && scrub->only_volumes)
        scrub->incomplete = true; /* Nothing is checked at all. */
    if (scans.count && scrub->waits)
        end = wait_for_volumes(scrub, &scans);

    free(scans.list);
    http_fetcher_free(scans.fetcher);
    inventory_free(volumes);
    return end;
}

/* --- Scrub: the master's audit --- */

/* Returns nonzero while the audit is in progress or keys are moving between shards. The progress
 * has no total, because the number of keys and files is not known in advance. */
static int64_t left_to_compare(void *, const struct wait_state *state, struct progress *progress)
{
    progress_set(progress, state->audit_keys + state->audit_files, 0);
    return state->auditing || state->moving;
}

static enum wait_result scrub_master(struct repair_task *scrub)
{
    struct wait_state state;
    const struct wait_job audit = {
        .label = "comparing", .unit = "keys and files", .left = left_to_compare};

    if (!start_job(scrub, ROUTE_SCRUB, "start the comparison of the index with the volumes"))
        return WAIT_FAILED;
    if (!scrub->waits)
        return WAIT_DONE;

    enum wait_result end = wait_for_all_keys(scrub, ROUTE_SCRUB, &audit, &state);
    if (end == WAIT_DONE) {
        progress_print(
            "index: # keys compared, # with a missing or wrong replica; # files checked, "
            "# unreferenced and removed or set aside",
            (uint64_t[]){state.audit_keys, state.audit_suspects, state.audit_files,
                         state.audit_orphans});
        scrub->corrupt += state.audit_suspects;
    }

    if (end == WAIT_DONE && state.audit_skipped) {
        output_error("the master could not read some directories on the volumes, or a part of its "
                     "index; its log names them. Fix the cause, and run the scrub again");
        scrub->incomplete = true;
    }
    return end;
}

/* --- Scrub: all phases --- */

/* Waits for the repairs, if the scrub found any problems. A corrupt replica that could not be
 * reported to the master is found only by the audit, so --volumes-only leaves it unrepaired. */
static enum wait_result wait_for_repairs(const struct repair_task *scrub)
{
    if (!scrub->corrupt)
        return WAIT_DONE;

    enum wait_result end = wait_for_queue(scrub);
    if (end == WAIT_DONE && scrub->only_volumes && scrub->unreported) {
        output_error("%" PRIu64 " corrupt replicas could not be reported to the master; run "
                     "'larder scrub --master-only' to repair them",
                     scrub->unreported);
        return WAIT_STUCK;
    }
    if (end == WAIT_DONE)
        say("all problems that were found have been repaired\n");
    return end;
}

/* Checks that every key has an available replica. The audit does not find the keys whose volumes
 * were all lost or given up, because it has nothing to compare them with. */
static enum wait_result confirm_readable(const struct repair_task *scrub)
{
    struct wait_state state;
    struct recount recount = {.began_ms = loop_now_ms(), .only_unreadable = true};
    const struct wait_job job = {
        .label = "counting", .unit = "keys", .left = left_to_count, .arg = &recount};
    enum wait_result end = wait_for_job(scrub->client, &job, &state);
    if (end != WAIT_DONE || !state.unreadable)
        return end;
    output_error("the scrub could not find a replica of %" PRIu64 " key%s", state.unreadable,
                 state.unreadable == 1 ? "" : "s");
    explain_problems(scrub->client);
    return WAIT_STUCK;
}

/* Runs `larder scrub`. With --wait, the audit starts after the volumes have finished, so that it
 * finds the replicas that they have quarantined. Without --wait, the audit starts while they are
 * still reading. */
static enum wait_result scrub(struct repair_task *scrub)
{
    enum wait_result end = report_unavailable(scrub) ? WAIT_DONE : WAIT_FAILED;
    if (end == WAIT_DONE && !scrub->only_master)
        end = scrub_volumes(scrub);
    if (end == WAIT_DONE && !scrub->only_volumes)
        end = scrub_master(scrub);
    if (end == WAIT_DONE)
        end = wait_for_repairs(scrub);

    if (end == WAIT_INTERRUPTED)
        output_error("interrupted; the servers continue the work that has already started");
    if (end == WAIT_DONE && !scrub->waits)
        say("the scrub has started\n");

    /* Check the volumes and disks again, because one may have failed during the scrub. */
    if (end == WAIT_DONE && scrub->waits && !scrub->incomplete && !report_unavailable(scrub))
        return WAIT_FAILED;
    if (end != WAIT_DONE)
        return end;

    if (scrub->incomplete) {
        output_error(
            "the scrub is incomplete, because it skips the volumes, disks or files named above");
        return WAIT_FAILED;
    }
    if (scrub->waits && !scrub->only_volumes)
        return confirm_readable(scrub);
    return WAIT_DONE;
}

enum wait_result scrub_and_wait(struct client *client)
{
    return scrub(&(struct repair_task){
        .client = client, .scrubs = true, .waits = true, .patience_ms = PATIENCE_MS});
}

/* --- The commands --- */

static int run_work(void *arg, char *const *, int)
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
    enum wait_result end = task->scrubs ? scrub(task) : repair(task);
    client_free(task->client);
    if (end == WAIT_FAILED)
        return task->scrubs ? EXIT_TROUBLE : EXIT_FAILED;
    return output_flush() && end == WAIT_DONE ? EXIT_OK : EXIT_FAILED;
}

static int run(bool scrubs, const char *summary, int argc, char **argv)
{
    struct repair_task task = {
        .scrubs = scrubs, .waits = output_is_terminal(), .patience_ms = PATIENCE_MS};
    const struct option_spec options[] = {
        MASTER_OPTION(task.master),
        {"wait", 'w', OPTION_FLAG, &task.waits, 0, 0, NULL, NULL,
         "wait for the result; --no-wait returns at once (default: wait only on a terminal)"},
        {"patience", 0, OPTION_DURATION, &task.patience_ms, 1, 0xffffffff, NULL, "TIME",
         "stop waiting after this long without progress (default: 1m)"},
        /* Only scrub has the last two options. */
        {"volumes-only", 0, OPTION_FLAG, &task.only_volumes, 0, 0, NULL, NULL,
         "only make the volumes read and check their replicas"},
        {"master-only", 0, OPTION_FLAG, &task.only_master, 0, 0, NULL, NULL,
         "only compare the index with the volumes"},
    };

    const struct option_program program = {scrubs ? "larder scrub" : "larder repair", "[OPTION]...",
                                           summary, options, countof(options) - (scrubs ? 0 : 2)};
    return arguments_run(&program, argc, argv, 0, 0, run_work, &task);
}

static const char repair_summary[] =
    "Makes the master search its index for under-replicated objects and add replicas now.\n"
    "The master also does this automatically. Interrupting this command only stops the wait.\n\n"
    "Replicas on a volume or disk that is down are replaced only after the master's\n"
    "--down-after; until then, --wait reports them and fails.\n"
    "This command does not look for individual files that are missing or corrupt. To fix\n"
    "those, run 'larder scrub', or run 'larder verify' and then 'larder repair'.\n"
    "Exit status: 0 the repair has started (with --wait: every object has all its replicas),\n"
    "1 it failed, 2 usage error.\n\n"
    "Examples:\n"
    "  # Repair now, and wait until every object has all its replicas.\n"
    "  larder repair --wait";

int repair_run(int argc, char **argv)
{
    return run(false, repair_summary, argc, argv);
}

static const char scrub_summary[] =
    "Makes every volume server read its replicas at full speed and quarantine corrupt ones.\n"
    "The master then compares its index with the volumes, replaces missing replicas, and\n"
    "moves unreferenced files that are older than its --orphan-after into the directory\n"
    ".larder/set-aside of their disk. The servers also do this automatically, but more\n"
    "slowly. Interrupting this command does not stop them.\n"
    "Exit status: 0 the scrub has started (with --wait: no problems remain), 1 problems remain\n"
    "or the wait was interrupted, 2 usage error, the master cannot be reached, or a volume,\n"
    "disk or file could not be checked.\n\n"
    "Examples:\n"
    "  # Check and repair the whole store, and wait for the result.\n"
    "  larder scrub --wait\n"
    "  # Only compare the index with the volumes, and do not wait.\n"
    "  larder scrub --master-only --no-wait";

int scrub_run(int argc, char **argv)
{
    return run(true, scrub_summary, argc, argv);
}
