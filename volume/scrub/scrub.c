/*
 * Implements the scrub, which finds corrupt replicas in the background (scrub.h).
 *
 * Each file system has one thread, called a lane. Disks on the same file system share a lane, so
 * that they do not compete for the device. A round visits a disk's files in order of their names
 * (read_round, read_directory, read_object), so the last path is enough to resume it. That path and
 * the round's totals are the disk's position (scrub_position.h).
 *
 * Files are read in steps of EXAMINE_STEP bytes. Between steps, the lane sleeps to limit its read
 * rate and to yield to client requests. It also does its chores: it handles findings, loads the
 * saved position of a disk that has come online, and scans the quarantines for unreported replicas.
 *
 * With --wake-hours, a periodic round stops at the end of those hours, and resumes the next day.
 *
 * A finding is a replica that is, or may be, corrupt. All findings are in one list, in these
 * states:
 *
 *   SUSPECT      The lane will examine the replica, and quarantine it if it is corrupt.
 *   UNREPORTED   The reporter, one thread for all disks, will report it to a master.
 *   REPORTING    The report is in progress. If it fails, it is retried.
 *   REPORTED     The lane will mark the quarantine note as reported.
 *   REMEMBERED   The replica was reported, but it is not in the quarantine or its note
 *                could not be marked. It is not reported again for an hour.
 *
 * One lock guards all shared state. It is never held during disk I/O or a request to a master, so a
 * disk or master that hangs blocks only one thread.
 */
#include "volume/scrub/scrub.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/base/nanoseconds.h"
#include "common/base/thread.h"
#include "common/http/client/http_fetch.h"
#include "volume/disk/disk.h"
#include "volume/disk/path.h"
#include "volume/disk/subvolume.h"
#include "volume/disk/subvolumes.h"
#include "volume/objects/checksum_file.h"
#include "volume/objects/in_place.h"
#include "volume/scrub/examine.h"
#include "volume/scrub/quarantine.h"
#include "volume/scrub/report_damage.h"
#include "volume/scrub/scrub_pace.h"
#include "volume/scrub/scrub_position.h"
#include "volume/service.h"

enum {
    LANES = 64, /* The maximum number of threads. Further file systems share them. */
    /* The list holds up to this many suspects, plus this many other findings. A finding that does
     * not fit is dropped. The next round or the next scan of the quarantine finds the replica
     * again. */
    FINDINGS = 1024,
    DEPTH = KEY_CAPACITY,         /* minikeyvalue's names can need hundreds of directory levels. */
    REFRESH_EVERY_MS = 60 * 1000, /* How often the quarantine is scanned for unreported replicas. */
    /* How often the position is saved. A crash loses this much progress. */
    SAVE_EVERY_MS = 10 * 60 * 1000,
    RETRY_MS = 250,   /* The delay before retrying after a temporary failure. */
    PRELOAD_MS = 500, /* The longest time for loading the inodes of one directory. */
    HOURS_POLL_MS = 5000,
    TRIES = 5, /* Attempts per file before it is skipped. */
    /* The longest time that a lane pauses after a step in order to yield to client requests.
     * Without a limit, the scrub of a slow, busy disk would never finish. */
    YIELD_MAX_US = 50 * 1000,
    REPORT_FIRST_MS = 1000, /* The delay after a failed report, which then doubles. */
    REPORT_LONGEST_MS = 30 * 1000,
    REPORT_AGAIN_MS = 3600 * 1000
};

/* The scrub's state for one disk. While `busy` is set, one lane is working on the disk. That lane
 * may read `position` without the lock. No other thread changes `position` during that time, except
 * that scrub_force() sets its rate. */
struct scrub_disk {
    unsigned subvolume;
    struct lane *lane;
    dev_t device;
    uint64_t used, files; /* The bytes and files in use on the file system. */
    bool present;         /* True while the disk is online. */
    bool loaded;          /* True if the position has been read since the disk appeared. */
    bool busy;
    bool is_refreshed; /* True if refresh() has no reason to wake the disk. */
    bool requested;    /* True if a forced round should start, at `requested_rate`. */
    uint64_t requested_rate;
    struct scrub_position position;
    uint64_t skipped;  /* Files that this round could not examine. */
    uint64_t retry_at; /* When to retry (loop_now_ms()), or 0 for now. */
    /* These members are used only by the lane that is working on the disk. */
    unsigned tries; /* Failed attempts to examine the current file. */
    uint64_t saved_at;
};

struct lane {
    struct scrub *scrub;
    pthread_t thread;
    bool running;
    dev_t device;
    uint64_t refresh_at; /* When refresh_all() is due (loop_now_ms()), or 0 for now. */
    uint64_t day;        /* The result of scrub_pace_day() at the last refresh_all(). */
    /* The suspect that the lane has taken off the list to examine, or NULL. */
    const struct finding *examining;
    /* These members are used only by the lane's thread. */
    char *buffer;            /* Allocated before the thread starts, and freed by scrub_free(). */
    struct scrub_disk *disk; /* The disk whose files or quarantine the lane is reading. */
    struct scrub_pace pace;
    /* The cost of opening the file, which throttle() adds to the bytes of the file's first step. It
     * is SCRUB_PACE_FILE_COST before that step, and 0 afterwards. */
    uint64_t cost;
    uint64_t step_us;  /* When the current step began. */
    uint64_t requests; /* The number of client requests at the end of the previous step. */
};

enum state { SUSPECT, UNREPORTED, REPORTING, REPORTED, REMEMBERED };

struct finding {
    struct finding *next;
    struct scrub_disk *disk;
    enum state state;
    uint64_t reported_ms;   /* The time of the last attempt to report (loop_now_ms()). */
    unsigned pause_ms;      /* The delay before the next attempt. */
    char id[QUARANTINE_ID]; /* The quarantine ID, or "" if the replica was not moved. */
    char path[];
};

struct scrub {
    struct scrub_options options;
    struct report_damage report;
    pthread_t reporter;
    bool has_reporter;    /* True while the reporter thread exists. */
    pthread_mutex_t lock; /* Guards the members below. */
    pthread_cond_t changed;
    bool stopping;
    uint64_t corrupt_total;
    struct finding *findings; /* The list of findings, oldest first. */
    struct lane lanes[LANES];
    struct scrub_disk *disks[PATH_SUBVOLUMES]; /* Entries are added but never removed. */
};

static void *run_lane(void *arg);
static void start_waiting_round(struct scrub *scrub, struct scrub_disk *disk);

static uint64_t now_us(void)
{
    return nanoseconds_now(CLOCK_MONOTONIC) / 1000;
}

static struct store_op op_for(const struct scrub *scrub, const struct scrub_disk *disk,
                              const char *path)
{
    return (struct store_op){.disks = scrub->options.disks,
                             .subvolume = disk->subvolume,
                             .file = path,
                             .request = "scrub"};
}

static bool is_in_hours(const struct scrub *scrub)
{
    uint64_t now_ms = loop_wall_ms();
    return wake_hours_allow(wake_hours_to_utc(scrub->options.hours, now_ms), now_ms);
}

/* Returns the bytes per second at which a periodic round finishes in time. The caller must hold the
 * lock. */
static uint64_t periodic_rate(const struct scrub *scrub, const struct scrub_disk *disk)
{
    const struct scrub_options *options = &scrub->options;
    return scrub_pace_rate(disk->used, disk->files,
                           options->period_ms * wake_hours_per_day(options->hours) /
                               WAKE_DAY_MINUTES);
}

/* Waits for a signal, or until now_us() reaches `until_us`. The caller must hold the lock. */
static void wait_until(struct scrub *scrub, uint64_t until_us)
{
    const struct timespec until = {.tv_sec = (time_t)(until_us / 1000000),
                                   .tv_nsec = (long)(until_us % 1000000) * 1000};
    (void)thread_wait(&scrub->changed, &scrub->lock, &until);
}

/* --- Tracking disks. The static functions need the lock. --- */

/* Returns the lane for a file system, and starts its thread if necessary. A lane keeps running
 * while its disks are offline. If the thread cannot be started, the next scrub_update_disks() tries
 * again. */
static struct lane *lane_of(struct scrub *scrub, dev_t device)
{
    unsigned i = 0;
    while (i < LANES && scrub->lanes[i].running && scrub->lanes[i].device != device)
        i++;
    struct lane *lane = &scrub->lanes[i < LANES ? i : device % LANES];
    if (lane->running || scrub->stopping)
        return lane;

    lane->scrub = scrub;
    lane->device = device;
    if (!lane->buffer)
        lane->buffer = aligned_alloc(EXAMINE_ALIGNMENT, EXAMINE_STEP);
    if (lane->buffer)
        lane->running = thread_start(&lane->thread, run_lane, lane);
    return lane;
}

/* Updates the scrub's state for one disk. A disk that comes back online may be a different device
 * with a different position, so its position is reloaded. */
static void update_disk(void *arg, struct subvolume *sub)
{
    struct scrub *scrub = arg;
    struct subvolume_report report;
    subvolume_report(sub, &report);
    bool present = report.present && report.state != SUBVOLUME_MISSING && report.device != 0;
    unsigned subvolume = path_subvolume(report.name, strlen(report.name));
    struct scrub_disk *disk = scrub->disks[subvolume];

    if (!disk && present) {
        disk = scrub->disks[subvolume] = xcalloc(1, sizeof *disk);
        disk->subvolume = subvolume;
    }
    if (!disk)
        return;

    disk->used = report.used;
    disk->files = report.files;

    if (present && (!disk->present || disk->device != report.device || !disk->lane->running)) {
        disk->device = report.device;
        disk->lane = lane_of(scrub, disk->device);
        disk->loaded = false;
        disk->lane->refresh_at = 0;
        (void)pthread_cond_broadcast(&scrub->changed);
    }
    disk->present = present;
}

void scrub_update_disks(struct scrub *scrub)
{
    SCOPED_LOCK(&scrub->lock);
    subvolumes_each(scrub->options.disks, update_disk, scrub);
}

/* --- Findings. These functions need the lock. --- */

static void append(struct scrub *scrub, struct finding *finding)
{
    struct finding **link = &scrub->findings;
    while (*link)
        link = &(*link)->next;
    *link = finding;
    finding->next = NULL;
    (void)pthread_cond_broadcast(&scrub->changed);
}

static struct finding *unlink_finding(struct finding **link)
{
    struct finding *finding = *link;
    *link = finding->next;
    return finding;
}

/* Returns the link to the first finding that this lane must handle. If there is none, the link
 * points to NULL. */
static struct finding **find_for(struct lane *lane)
{
    struct finding **link = &lane->scrub->findings;
    while (*link && ((*link)->disk->lane != lane ||
                     ((*link)->state != SUSPECT && (*link)->state != REPORTED)))
        link = &(*link)->next;
    return link;
}

/* Adds a SUSPECT or UNREPORTED finding, unless it is already in the list. If the list is full, a
 * new UNREPORTED finding replaces a REMEMBERED one, if there is one. Otherwise the new finding is
 * dropped. A finding that awaits its report is never replaced, because the list may be the only
 * record of it. */
static void add_finding(struct scrub *scrub, struct scrub_disk *disk, const char *path,
                        const char *id, enum state state)
{
    struct finding **replaceable = NULL;
    unsigned count = 0;
    for (struct finding **link = &scrub->findings; *link; link = &(*link)->next) {
        struct finding *f = *link;

        /* Suspects and the other findings are counted and compared separately. */
        if ((f->state == SUSPECT) != (state == SUSPECT))
            continue;
        if (f->disk == disk && !strcmp(f->id, id) && !strcmp(f->path, path)) {
            if (f->state == REMEMBERED && loop_now_ms() - f->reported_ms > REPORT_AGAIN_MS)
                f->state = UNREPORTED;
            (void)pthread_cond_broadcast(&scrub->changed);
            return;
        }
        if (f->state == REMEMBERED && !replaceable)
            replaceable = link;
        count++;
    }

    if (count >= FINDINGS && replaceable)
        free(unlink_finding(replaceable));

    size_t size = strlen(path) + 1;
    if (count < FINDINGS || replaceable) {
        struct finding *finding = xmalloc(sizeof *finding + size);
        *finding = (struct finding){.disk = disk, .state = state};
        (void)snprintf(finding->id, sizeof finding->id, "%s", id);
        memcpy(finding->path, path, size);
        append(scrub, finding);
    } else if (state == UNREPORTED) {
        log_event(LOG_WARN, "scrub",
                  "subvolume=%u path=\"%s\" error=\"too many corrupt replicas are waiting to be "
                  "reported\" advice=\"check that a master is running\"",
                  disk->subvolume, path);
    }
}

/* --- The reporter thread --- */

static bool has_master(const struct scrub *scrub)
{
    char master[ACCESS_LIST_ADDRESS];
    return access_list_count(scrub->options.masters) > 0 ||
           access_list_live_master(scrub->options.masters, master);
}

/* Returns the first finding that is due to be reported. No finding is due before `earliest`. If
 * nothing is due, returns NULL and sets *wait_ms to the time to sleep. */
static struct finding *next_to_report(struct scrub *scrub, uint64_t earliest, unsigned *wait_ms)
{
    uint64_t now = loop_now_ms();
    *wait_ms = REPORT_LONGEST_MS;
    if (!has_master(scrub)) {
        *wait_ms = REPORT_FIRST_MS; /* A master may make contact at any time. */
        return NULL;
    }

    for (struct finding *f = scrub->findings; f; f = f->next) {
        uint64_t due = f->reported_ms + f->pause_ms;
        due = due > earliest ? due : earliest;
        if (f->state == UNREPORTED && due <= now)
            return f;
        if (f->state == UNREPORTED && due - now < *wait_ms)
            *wait_ms = (unsigned)(due - now);
    }
    return NULL;
}

static unsigned next_backoff(unsigned pause_ms)
{
    pause_ms = pause_ms ? pause_ms * 2 : REPORT_FIRST_MS;
    return pause_ms < REPORT_LONGEST_MS ? pause_ms : REPORT_LONGEST_MS;
}

/*
 * Reports findings to the masters. After a failed report, the finding moves to the end of the list
 * and is retried after a growing delay. If the failure may affect only the shard of that key, the
 * other findings are not delayed, because they may belong to other shards. After any other failure,
 * all findings are delayed.
 *
 * If no master is known, the findings wait, and /admin/scrub shows their number.
 */
static void *run_reporter(void *arg)
{
    struct scrub *scrub = arg;
    unsigned all_pause_ms = 0;
    uint64_t earliest = 0;
    (void)pthread_mutex_lock(&scrub->lock);
    while (!scrub->stopping) {
        unsigned wait_ms;
        struct finding *finding = next_to_report(scrub, earliest, &wait_ms);
        if (!finding) {
            wait_until(scrub, now_us() + wait_ms * 1000ULL);
            continue;
        }

        finding->state = REPORTING; /* No other thread changes or frees it in this state. */
        (void)pthread_mutex_unlock(&scrub->lock);
        bool done = report_damage(&scrub->report, finding->disk->subvolume, finding->path);
        (void)pthread_mutex_lock(&scrub->lock);

        finding->reported_ms = loop_now_ms();
        if (done)
            finding->state = finding->id[0] ? REPORTED : REMEMBERED;
        else
            finding->state = UNREPORTED;

        /* Move the finding to the end of the list. */
        struct finding **link = &scrub->findings;
        while (*link != finding)
            link = &(*link)->next;
        append(scrub, unlink_finding(link));

        finding->pause_ms = done ? 0 : next_backoff(finding->pause_ms);
        all_pause_ms = done || scrub->report.shard_only ? 0 : next_backoff(all_pause_ms);
        earliest = finding->reported_ms + all_pause_ms;
    }
    (void)pthread_mutex_unlock(&scrub->lock);
    return NULL;
}

/* --- A lane's chores. Unless noted, these functions are called without the lock. --- */

/* Examines a replica and quarantines it if it is corrupt. A read error is recorded only after the
 * move, because recording it can make the disk read-only, which would prevent the move. Returns
 * EXAMINE_GONE if the file was replaced before it could be moved. */
static enum examine_result check(struct lane *lane, struct scrub_disk *disk, const char *path,
                                 bool (*pause)(void *arg, uint64_t bytes), uint64_t *bytes)
{
    struct scrub *scrub = lane->scrub;
    const struct store_op op = op_for(scrub, disk, path);
    struct subvolume *sub = subvolumes_find(op.disks, op.subvolume);
    struct examine examine = {.op = &op,
                              .lookups = scrub->options.lookups,
                              .buffer = lane->buffer,
                              .pause = pause,
                              .arg = lane};
    char id[QUARANTINE_ID] = "";

    enum examine_result result = examine_object(&examine);
    enum status st = ST_OK;
    if (result == EXAMINE_CORRUPT)
        st = quarantine_add(&op, &examine, id);
    *bytes = examine.bytes;
    if (st == ST_NOT_FOUND)
        result = EXAMINE_GONE;

    if (result == EXAMINE_CORRUPT) {
        log_event(LOG_ERROR, "scrub",
                  "subvolume=\"%s\" path=\"%s\" error=\"the replica is corrupt: %s\" "
                  "quarantine=\"%s\" result=\"%s\"",
                  subvolume_name(sub), path, examine.reason, st ? "" : id,
                  st ? status_text(st) : "set aside");
        SCOPED_LOCK(&scrub->lock);
        scrub->corrupt_total++;
        add_finding(scrub, disk, path, st ? "" : id, UNREPORTED);
    }

    if (examine.err)
        (void)subvolume_error(sub, "scrub", "read", path, examine.err);
    return result;
}

/* Returns false if the scrub is stopping. This is the pause callback for suspects, which are read
 * at full speed because a client needs them. */
static bool is_running(void *arg, uint64_t)
{
    struct scrub *scrub = ((struct lane *)arg)->scrub;
    SCOPED_LOCK(&scrub->lock);
    return !scrub->stopping;
}

/* Handles a SUSPECT or REPORTED finding. Returns true if the finding can be freed. */
static bool handle_finding(struct lane *lane, struct finding *finding)
{
    struct scrub_disk *disk = finding->disk;
    uint64_t bytes;
    if (finding->state == REPORTED) {
        const struct store_op op = op_for(lane->scrub, disk, finding->path);
        enum status st = quarantine_mark_reported(&op, finding->id);
        finding->state = REMEMBERED;
        return st == ST_OK || st == ST_NOT_FOUND;
    }

    enum examine_result result = check(lane, disk, finding->path, is_running, &bytes);
    if (result == EXAMINE_LATER)
        log_event(LOG_WARN, "scrub",
                  "subvolume=%u path=\"%s\" error=\"the file could not be verified\" advice=\"the "
                  "next round tries again\"",
                  disk->subvolume, finding->path);
    return true;
}

static void found_in_quarantine(void *arg, const char *id, const char *path)
{
    struct lane *lane = arg;
    SCOPED_LOCK(&lane->scrub->lock);
    add_finding(lane->scrub, lane->disk, path, id, id[0] ? UNREPORTED : SUSPECT);
}

/* Loads the disk's position if necessary, and picks up unreported replicas from the quarantine.
 * Returns false if the position cannot be loaded now, for example because the disk is offline. */
static bool refresh(struct lane *lane, struct scrub_disk *disk, bool loaded)
{
    struct scrub *scrub = lane->scrub;
    const struct store_op op = op_for(scrub, disk, "");
    struct scrub_position position;
    if (!loaded) {
        if (scrub_position_load(&position, &op))
            return false;
        quarantine_complete(&op);
        in_place_sweep(&op, quarantine_can_salvage);
        disk->saved_at = loop_now_ms();
        (void)pthread_mutex_lock(&scrub->lock);
        disk->position = position;
        disk->loaded = true;
        (void)pthread_mutex_unlock(&scrub->lock);
        start_waiting_round(scrub, disk);
    }

    struct scrub_disk *reading = lane->disk;
    lane->disk = disk;
    /* A scan is of use only if a master can get the reports. With wake hours it is made anyway,
     * because the next scan may be a day later. */
    if (has_master(scrub) || scrub->options.hours.minutes)
        quarantine_scan(&op, found_in_quarantine, lane);
    lane->disk = reading;
    quarantine_recount(&op);
    return true;
}

/* Calls refresh() for each of the lane's disks. A resting disk is left alone, except at the start
 * of the wake hours. That daily use also reveals a disk that has begun to hang. */
static void refresh_all(struct lane *lane)
{
    struct scrub *scrub = lane->scrub;
    uint64_t now_ms = loop_wall_ms();
    uint64_t day = scrub_pace_day(wake_hours_to_utc(scrub->options.hours, now_ms).start, now_ms);
    bool hours_begin = day != lane->day;

    (void)pthread_mutex_lock(&scrub->lock);
    lane->day = day;
    lane->refresh_at = loop_now_ms() + REFRESH_EVERY_MS;
    for (unsigned i = 0; i < PATH_SUBVOLUMES && !scrub->stopping; i++) {
        struct scrub_disk *disk = scrub->disks[i];
        if (!disk || !disk->present || disk->lane != lane)
            continue;

        disk->is_refreshed &= disk->loaded && !hours_begin;
        if (disk->is_refreshed &&
            subvolume_is_resting(subvolumes_find(scrub->options.disks, disk->subvolume)))
            continue;

        bool loaded = disk->loaded, busy = disk->busy, done = false;
        /* The disk can be refreshed if it is idle, or if this lane is reading it and its position
         * need not be reloaded. Otherwise, try again after RETRY_MS. */
        if (!busy || (loaded && disk == lane->disk)) {
            disk->busy = true;
            (void)pthread_mutex_unlock(&scrub->lock);
            done = refresh(lane, disk, loaded);
            (void)pthread_mutex_lock(&scrub->lock);
            disk->is_refreshed = done;
            disk->busy = busy;
        }
        if (!done)
            lane->refresh_at = loop_now_ms() + RETRY_MS;
    }
    (void)pthread_mutex_unlock(&scrub->lock);
}

/* Returns true if do_chores() has work to do. The caller must hold the lock. */
static bool has_chores(struct lane *lane)
{
    return !lane->scrub->stopping && (*find_for(lane) || loop_now_ms() >= lane->refresh_at);
}

/* Does all pending chores. The caller must hold the lock, which is released during each chore. */
static void do_chores(struct lane *lane)
{
    struct scrub *scrub = lane->scrub;
    while (has_chores(lane)) {
        struct finding **link = find_for(lane);
        struct finding *finding = NULL;
        if (*link)
            finding = unlink_finding(link);
        lane->examining = finding && finding->state == SUSPECT ? finding : NULL;

        (void)pthread_mutex_unlock(&scrub->lock);
        bool done = false;
        if (finding)
            done = handle_finding(lane, finding);
        else
            refresh_all(lane);

        (void)pthread_mutex_lock(&scrub->lock);
        lane->examining = NULL;
        if (done)
            free(finding);
        else if (finding)
            append(scrub, finding);
    }
}

/* --- Rounds --- */

/* Returns true if the lane may continue the disk's round. The caller must hold the lock. */
static bool may_read(const struct lane *lane, const struct scrub_disk *disk)
{
    return !lane->scrub->stopping && disk->present && disk->loaded && !disk->requested &&
           disk->lane == lane;
}

/* Returns true if the disk's round has to wait for the wake hours. The caller must hold the
 * lock. */
static bool is_after_hours(const struct lane *lane, const struct scrub_disk *disk)
{
    return !disk->position.forced && !is_in_hours(lane->scrub);
}

/* Waits for the wake hours in the middle of a file. If the lane started the file over instead, it
 * might never finish a large one. The caller must hold the lock. */
static void await_hours(struct lane *lane, const struct scrub_disk *disk)
{
    while (may_read(lane, disk) && is_after_hours(lane, disk)) {
        wait_until(lane->scrub, now_us() + HOURS_POLL_MS * 1000ULL);
        do_chores(lane);
    }
}

/* Sleeps after each step of a round, for the longer of two delays. The first delay enforces the
 * rate. The second applies if client requests arrived during the step, and equals the step's
 * duration, up to YIELD_MAX_US. Returns false if the round has to stop. */
static bool throttle(void *arg, uint64_t bytes)
{
    struct lane *lane = arg;
    struct scrub *scrub = lane->scrub;
    const struct scrub_disk *disk = lane->disk;
    const struct service_counters *counters = scrub->options.counters;

    uint64_t requests = atomic_load(&counters->gets) + atomic_load(&counters->puts);
    uint64_t now = now_us(), yield = requests == lane->requests ? 0 : now - lane->step_us;
    yield = yield < YIELD_MAX_US ? yield : YIELD_MAX_US;
    lane->requests = requests;
    subvolume_note_use(subvolumes_find(scrub->options.disks, disk->subvolume));

    (void)pthread_mutex_lock(&scrub->lock);
    uint64_t rate = disk->position.forced ? disk->position.rate : periodic_rate(scrub, disk);
    uint64_t paid = scrub_pace_spend(&lane->pace, now, bytes + lane->cost, rate);
    uint64_t until = now + (paid > yield ? paid : yield);
    bool is_first_step = lane->cost != 0;
    lane->cost = 0;

    /* scrub_force() may change the rate while this thread waits or does chores. */
    const uint64_t old_rate = disk->position.rate;
    do_chores(lane);
    while (may_read(lane, disk) && disk->position.rate == old_rate && now_us() < until) {
        wait_until(scrub, until);
        do_chores(lane);
    }

    /* Reads at the old rate do not count against the new one. */
    if (disk->position.rate != old_rate)
        lane->pace = (struct scrub_pace){.free_at_us = 0};

    /* After the wake hours, a file that has only just been begun is given up, and any other
     * waits. */
    if (!is_first_step)
        await_hours(lane, disk);
    bool good = may_read(lane, disk) && !is_after_hours(lane, disk);
    (void)pthread_mutex_unlock(&scrub->lock);

    lane->step_us = now_us();
    return good;
}

static void save(struct scrub *scrub, struct scrub_disk *disk,
                 const struct scrub_position *position)
{
    const struct store_op op = op_for(scrub, disk, "");
    disk->saved_at = loop_now_ms();
    scrub_position_save(position, &op);
}

/* Examines one file and advances the position past it. The position stays unchanged if the
 * examination was interrupted or will be retried. Returns false if the round has to stop for
 * now. */
static bool read_object(struct lane *lane, struct scrub_disk *disk, const char *path)
{
    struct scrub *scrub = lane->scrub;
    struct scrub_position *position = &disk->position;
    uint64_t bytes;

    lane->cost = SCRUB_PACE_FILE_COST;
    lane->step_us = now_us();
    enum examine_result result = check(lane, disk, path, throttle, &bytes);
    if (result == EXAMINE_STOPPED)
        return false;
    if (result == EXAMINE_LATER) {
        disk->tries++;
        if (disk->tries < TRIES)
            return false;
    }

    bool read = result == EXAMINE_GOOD || result == EXAMINE_CORRUPT;
    disk->tries = 0;
    if (result == EXAMINE_LATER)
        log_event(LOG_WARN, "scrub",
                  "subvolume=%u path=\"%s\" error=\"the file could not be verified, and is skipped "
                  "in this round\" advice=\"check that the master and the disk are available\"",
                  disk->subvolume, path);

    (void)pthread_mutex_lock(&scrub->lock);
    disk->skipped += result == EXAMINE_LATER;
    position->values += read;
    position->bytes += read ? bytes : 0;
    position->damaged += result == EXAMINE_CORRUPT;
    (void)snprintf(position->after, sizeof position->after, "%s", path);

    do_chores(lane);
    bool good = may_read(lane, disk) && !is_after_hours(lane, disk);
    if (good && loop_now_ms() - disk->saved_at > SAVE_EVERY_MS) {
        const struct scrub_position now = *position;
        (void)pthread_mutex_unlock(&scrub->lock);
        save(scrub, disk, &now);
        return true;
    }
    (void)pthread_mutex_unlock(&scrub->lock);
    return good;
}

/* Selects regular files and directories, except for .larder and lost+found. */
static int is_wanted(const struct dirent *entry)
{
    const char *name = entry->d_name;
    bool file = entry->d_type == DT_REG || entry->d_type == DT_DIR || entry->d_type == DT_UNKNOWN;
    return file && strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
           strcmp(name, ".larder") != 0 && strcmp(name, "lost+found") != 0;
}

static int by_name(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

static int by_inode(const void *a, const void *b)
{
    ino_t x = (*(const struct dirent *const *)a)->d_ino,
          y = (*(const struct dirent *const *)b)->d_ino;
    return (x > y) - (x < y);
}

/* Loads the inodes of a directory's entries in the order of their numbers. A hard disk then reads
 * them in one sweep, instead of seeking back from each file's data. Errors are left to the
 * examination of the file. */
static void preload_inodes(int dir, struct dirent *const *names, size_t count)
{
    if (count <= 1)
        return;

    uint64_t deadline = loop_now_ms() + PRELOAD_MS;
    struct dirent **order = calloc(count, sizeof(struct dirent *));
    struct stat info;
    if (!order) /* A directory may have any number of entries. */
        return;

    memcpy(order, names, count * sizeof(struct dirent *));
    qsort(order, count, sizeof(struct dirent *), by_inode);
    for (size_t i = 0; i < count && loop_now_ms() < deadline; i++)
        if (order[i]->d_type == DT_REG)
            (void)fstatat(dir, order[i]->d_name, &info, AT_SYMLINK_NOFOLLOW);
    free(order);
}

/* Reads a directory's entries in sorted order, leaving no descriptor open. Returns their number, or
 * -1 if the disk is offline or memory or descriptors ran out. An unreadable directory is recorded
 * as a disk error and treated as empty. */
static int list(const struct scrub *scrub, const struct scrub_disk *disk, const char *path,
                struct dirent ***names)
{
    const struct store_op op = op_for(scrub, disk, path);
    struct subvolume *sub;
    struct stat info;
    enum status st;
    int root = store_enter(&op, SUBVOLUME_READ, &sub, &st);
    if (root < 0)
        return -1;

    int fd = openat(root, path[0] ? path : ".", O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int count = fd < 0 ? -1 : scandirat(fd, ".", names, is_wanted, by_name);
    int err = count < 0 ? errno : 0;

    for (int i = 0; i < count; i++) /* Some file systems do not fill in d_type. */
        if ((*names)[i]->d_type == DT_UNKNOWN &&
            !fstatat(fd, (*names)[i]->d_name, &info, AT_SYMLINK_NOFOLLOW))
            (*names)[i]->d_type = (unsigned char)IFTODT(info.st_mode);
    if (count > 0)
        preload_inodes(fd, *names, (size_t)count);

    if (fd >= 0)
        (void)close(fd);
    (void)subvolume_disk(sub)->close(root);

    if (err == EMFILE || err == ENFILE || err == ENOMEM)
        return -1;
    if (err && err != ENOENT && err != ENOTDIR && err != ELOOP)
        (void)subvolume_error(sub, "scrub", "list", path, err);
    return err ? 0 : count;
}

/* Examines all files under the directory `path`, which is either "" or ends in '/'. If `after` is
 * not NULL, it is a path relative to that directory, and files up to and including it are skipped.
 * Returns false if the round has to stop for now. */
static bool read_directory(struct lane *lane, struct scrub_disk *disk, struct buf *path,
                           const char *after, unsigned depth)
{
    struct dirent **names = NULL;
    size_t len = path->len, first = after ? strcspn(after, "/") : 0;
    int count = list(lane->scrub, disk, buf_text(path), &names);
    bool good = count >= 0;

    for (int i = 0; i < count; i++) {
        const char *name = names[i]->d_name, *rest_of = NULL;

        /* Compare the name with the first component of `after`, which has `first` bytes. */
        int order = after ? strncmp(name, after, first) : 1;
        if (order == 0 && !name[first] && after[first])
            rest_of = after + first + 1; /* The round stopped inside this directory. */
        bool is_already_read = order < 0 || (order == 0 && !name[first] && !rest_of);
        bool is_other_disk =
            disk->subvolume == 0 && depth == 0 && path_subvolume(name, strlen(name));
        bool visits = good && !is_already_read && !is_other_disk;

        buf_adds(path, name);
        if (visits && names[i]->d_type == DT_DIR && depth < DEPTH) {
            buf_addc(path, '/');
            good = read_directory(lane, disk, path, rest_of, depth + 1);
        } else if (visits && names[i]->d_type == DT_REG && path->len < PATH_LIMIT) {
            good = read_object(lane, disk, buf_text(path));
        }

        buf_truncate(path, len);
        free(names[i]);
    }
    free(names);
    return good;
}

static void log_round(const struct scrub_disk *disk, const struct scrub_position *p)
{
    char name[PATH_SUBVOLUME_NAME];
    path_subvolume_name(disk->subvolume, name);
    log_event(
        p->damaged ? LOG_WARN : LOG_INFO, "scrub",
        "subvolume=\"%s\" round=%s forced=%d values=%" PRIu64 " bytes=%" PRIu64 " damaged=%" PRIu64,
        name, p->running ? "started" : "finished", p->forced != 0, p->values, p->bytes, p->damaged);
}

/* Resets the position for a new round. The caller must hold the lock. */
static void start_round(struct scrub_disk *disk)
{
    disk->position = (struct scrub_position){.running = 1,
                                             .forced = disk->requested,
                                             .rate = disk->requested ? disk->requested_rate : 0,
                                             .started = loop_wall_ms(),
                                             .finished = disk->position.finished,
                                             .total = disk->position.total};
    disk->skipped = 0;
    disk->requested = false;
}

/* Starts a round that is due but has to wait for the wake hours, while the disk is still awake. Its
 * saved start lets is_behind() notice a machine that is never running in those hours. */
static void start_waiting_round(struct scrub *scrub, struct scrub_disk *disk)
{
    (void)pthread_mutex_lock(&scrub->lock);
    bool begins = !is_in_hours(scrub) && !disk->requested && !disk->position.running &&
                  scrub_position_due(&disk->position, scrub->options.period_ms, loop_wall_ms());
    if (begins)
        start_round(disk);
    const struct scrub_position p = disk->position;
    (void)pthread_mutex_unlock(&scrub->lock);

    if (begins) {
        log_round(disk, &p);
        save(scrub, disk, &p);
    }
}

/* Does the lane's chores, and returns true if the cleanup may continue. */
static bool pause_cleanup(void *arg)
{
    struct lane *lane = arg;
    SCOPED_LOCK(&lane->scrub->lock);
    do_chores(lane);
    return may_read(lane, lane->disk);
}

/*
 * Removes the checksum files and the places of parts whose object is gone. They are left behind if
 * an object is removed by hand, by an earlier release of larder, or just before a crash.
 *
 * A complete round rewrites the checksum file of every large object that it verifies. This function
 * therefore removes all checksum files that are older than the round's start, less MARGIN_MS for
 * coarse file timestamps. An object that the round skipped loses its checksum file too, but that
 * file is recreated when needed.
 */
static void remove_leftovers(struct lane *lane, const struct scrub_disk *disk, uint64_t started_ms)
{
    enum { MARGIN_MS = 2000 };
    const struct store_op op = op_for(lane->scrub, disk, "");
    in_place_sweep(&op, quarantine_can_salvage);
    if (started_ms > MARGIN_MS)
        checksum_files_remove_older(&op, started_ms - MARGIN_MS, pause_cleanup, lane);
}

/* Starts or resumes the disk's round, and runs it until it finishes or is interrupted. */
static void read_round(struct lane *lane, struct scrub_disk *disk)
{
    struct scrub *scrub = lane->scrub;
    SCOPED_BUF path = {};

    (void)pthread_mutex_lock(&scrub->lock);
    bool begins = disk->requested || !disk->position.running;
    if (begins)
        start_round(disk);
    struct scrub_position p = disk->position;
    (void)pthread_mutex_unlock(&scrub->lock);
    if (begins) {
        log_round(disk, &p);
        save(scrub, disk, &p);
    }

    bool finished = read_directory(lane, disk, &path, p.after[0] ? p.after : NULL, 0);
    if (finished)
        remove_leftovers(lane, disk, p.started);

    (void)pthread_mutex_lock(&scrub->lock);
    p = disk->position;
    bool same_disk = disk->present && disk->loaded;
    disk->retry_at = finished || !may_read(lane, disk) ? 0 : loop_now_ms() + RETRY_MS;
    (void)pthread_mutex_unlock(&scrub->lock);

    if (finished) {
        p.running = p.forced = 0;
        p.after[0] = '\0';
        p.finished = loop_wall_ms();
        p.total = p.bytes;
        log_round(disk, &p);
    }

    /* Save the position before disk->position shows the round as finished. Otherwise, a round that
     * was shown as finished could be running again after a restart. */
    if (same_disk)
        save(scrub, disk, &p);
    if (finished) {
        SCOPED_LOCK(&scrub->lock);
        disk->position = p;
    }
}

/* --- The lane's main loop --- */

/* Returns the disk's priority: 3 for a forced round, 2 for a periodic round in progress, 1 for a
 * round that is due, and 0 if there is nothing to do. A lane thus finishes one periodic round
 * before it starts another. The caller must hold the lock. */
static int urgency(const struct lane *lane, const struct scrub_disk *disk)
{
    uint64_t period = lane->scrub->options.period_ms;
    if (!disk->present || !disk->loaded || disk->busy || disk->lane != lane ||
        disk->retry_at > loop_now_ms())
        return 0;
    if (disk->requested || (disk->position.running && disk->position.forced))
        return 3;
    if (!is_in_hours(lane->scrub))
        return 0;
    if (disk->position.running)
        return period ? 2 : 0;
    return scrub_position_due(&disk->position, period, loop_wall_ms());
}

/* Returns the disk with the highest priority, or NULL. The caller must hold the lock. */
static struct scrub_disk *choose(const struct lane *lane)
{
    struct scrub_disk *best = NULL;
    int highest = 0;
    for (unsigned i = 0; i < subvolumes_end(lane->scrub->options.disks); i++) {
        struct scrub_disk *disk = lane->scrub->disks[i];
        int urgent = disk ? urgency(lane, disk) : 0;
        if (urgent > highest) {
            best = disk;
            highest = urgent;
        }
    }
    return best;
}

static void *run_lane(void *arg)
{
    struct lane *lane = arg;
    struct scrub *scrub = lane->scrub;

    /* Lower the thread's CPU and I/O priority in favour of client requests. If that fails, or the
     * I/O scheduler ignores it, the pauses in throttle() still apply. */
    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), 10);
    (void)syscall(SYS_ioprio_set, 1, 0, 3 << 13); /* IOPRIO_CLASS_IDLE */

    (void)pthread_mutex_lock(&scrub->lock);
    while (!scrub->stopping) {
        do_chores(lane);
        struct scrub_disk *disk = choose(lane);
        if (!disk) {
            wait_until(scrub, now_us() + RETRY_MS * 1000ULL);
            continue;
        }

        disk->busy = true;
        (void)pthread_mutex_unlock(&scrub->lock);
        lane->disk = disk;
        read_round(lane, disk);
        lane->disk = NULL;
        (void)pthread_mutex_lock(&scrub->lock);
        disk->busy = false;
    }
    (void)pthread_mutex_unlock(&scrub->lock);
    return NULL;
}

/* --- Public functions --- */

void scrub_suspect(struct scrub *scrub, unsigned subvolume, const char *path)
{
    SCOPED_LOCK(&scrub->lock);
    if (!scrub->disks[subvolume]) /* The disk has only just been created. */
        subvolumes_each(scrub->options.disks, update_disk, scrub);
    if (scrub->disks[subvolume])
        add_finding(scrub, scrub->disks[subvolume], path, "", SUSPECT);
}

static bool suspects(const struct finding *finding, const struct scrub_disk *disk, const char *path)
{
    return finding && finding->state == SUSPECT && finding->disk == disk &&
           !strcmp(finding->path, path);
}

bool scrub_is_suspect(struct scrub *scrub, unsigned subvolume, const char *path)
{
    SCOPED_LOCK(&scrub->lock);
    const struct scrub_disk *disk = scrub->disks[subvolume];
    bool found = disk && disk->lane && suspects(disk->lane->examining, disk, path);
    for (const struct finding *f = scrub->findings; f && !found; f = f->next)
        found = suspects(f, disk, path);
    return found;
}

/* A periodic round in progress starts over, because the operator expects every object to be checked
 * from now on. The list of disks is updated first, to include any that were just mounted. */
void scrub_force(struct scrub *scrub, uint64_t rate)
{
    SCOPED_LOCK(&scrub->lock);
    subvolumes_each(scrub->options.disks, update_disk, scrub);
    for (unsigned i = 0; i < PATH_SUBVOLUMES; i++) {
        struct scrub_disk *disk = scrub->disks[i];
        if (!disk || !disk->present)
            continue;

        disk->retry_at = 0;
        disk->lane->refresh_at = 0; /* Count the quarantine again. */
        disk->is_refreshed = false;
        if (disk->loaded && disk->position.running && disk->position.forced) {
            disk->position.rate = rate;
            continue;
        }
        disk->requested = true;
        disk->requested_rate = rate;
    }

    (void)pthread_cond_broadcast(&scrub->changed);
}

/* Returns true if the hours of --wake-hours are too few. The caller must hold the lock. */
static bool is_behind(const struct scrub *scrub, const struct scrub_disk *disk)
{
    const struct scrub_position *p = &disk->position;
    uint64_t now_ms = loop_wall_ms();
    uint64_t age_ms = p->started && p->started < now_ms && !p->forced ? now_ms - p->started : 0;
    return scrub->options.hours.minutes &&
           scrub_pace_is_behind(p->running, age_ms, scrub->options.period_ms);
}

/*
 * A round that was requested but has not started is shown as running with nothing read. Otherwise,
 * the previous round's totals could be mistaken for the result of the new round.
 *
 * A round's expected size is the size of the last round, or the bytes read so far if that is more.
 * If a disk has not finished a round yet, the space in use on its file system is taken instead.
 * That space is counted only once per lane, because the disks of a lane share a file system.
 */
void scrub_report(struct scrub *scrub, struct scrub_report *report)
{
    uint64_t counted = 0; /* One bit per lane. */
    *report =
        (struct scrub_report){.hours = wake_hours_to_utc(scrub->options.hours, loop_wall_ms())};

    SCOPED_LOCK(&scrub->lock);
    for (unsigned i = 0; i < PATH_SUBVOLUMES; i++) {
        const struct scrub_disk *disk = scrub->disks[i];
        if (!disk || !disk->present)
            continue;

        const struct scrub_position *p = &disk->position;
        uint64_t lane = 1ULL << (disk->lane - scrub->lanes);
        report->running |= disk->requested || p->running;
        report->forced |= disk->requested || (p->running && p->forced);
        report->behind |= is_behind(scrub, disk);

        if (!disk->requested) {
            report->objects += p->values;
            report->bytes += p->bytes;
            report->corrupt += p->damaged;
            report->skipped += disk->skipped;
        }

        if (p->finished) {
            report->total += p->total > p->bytes ? p->total : p->bytes;
        } else if (!(counted & lane)) {
            report->total += disk->used;
            counted |= lane;
        }

        if (p->started > report->started)
            report->started = p->started;
        if (p->finished > report->finished)
            report->finished = p->finished;
    }

    for (const struct finding *f = scrub->findings; f; f = f->next)
        report->unreported += f->state == UNREPORTED || f->state == REPORTING;
}

uint64_t scrub_corrupt_total(struct scrub *scrub)
{
    SCOPED_LOCK(&scrub->lock);
    return scrub->corrupt_total;
}

struct scrub *scrub_new(const struct scrub_options *options)
{
    struct scrub *scrub = xcalloc(1, sizeof *scrub);
    scrub->options = *options;
    scrub->report = (struct report_damage){
        .fetcher = http_fetcher_new(), .masters = options->masters, .base = options->base};
    (void)pthread_mutex_init(&scrub->lock, NULL);
    thread_condition_init(&scrub->changed);

    if (scrub->report.fetcher)
        scrub->has_reporter = thread_start(&scrub->reporter, run_reporter, scrub);
    if (scrub->has_reporter) {
        scrub_update_disks(scrub);
        return scrub;
    }

    (void)pthread_cond_destroy(&scrub->changed);
    (void)pthread_mutex_destroy(&scrub->lock);
    http_fetcher_free(scrub->report.fetcher);
    free(scrub);
    free(options->base);
    return NULL;
}

bool scrub_stop(struct scrub *scrub, unsigned timeout_ms)
{
    struct timespec until;
    if (!scrub)
        return true;

    (void)pthread_mutex_lock(&scrub->lock);
    scrub->stopping = true;
    (void)pthread_cond_broadcast(&scrub->changed);
    (void)pthread_mutex_unlock(&scrub->lock);
    http_fetcher_interrupt(scrub->report.fetcher);

    (void)clock_gettime(CLOCK_REALTIME, &until); /* pthread_timedjoin_np() uses this clock. */
    until.tv_sec += timeout_ms / 1000 + 1;
    if (scrub->has_reporter)
        scrub->has_reporter = pthread_timedjoin_np(scrub->reporter, NULL, &until) != 0;
    bool ended = !scrub->has_reporter;
    for (unsigned i = 0; i < LANES; i++) {
        struct lane *lane = &scrub->lanes[i];
        if (lane->running)
            lane->running = pthread_timedjoin_np(lane->thread, NULL, &until) != 0;
        ended = ended && !lane->running;
    }
    return ended;
}

void scrub_free(struct scrub *scrub)
{
    if (!scrub)
        return;

    while (scrub->findings)
        free(unlink_finding(&scrub->findings));
    for (unsigned i = 0; i < LANES; i++)
        free(scrub->lanes[i].buffer);
    for (unsigned i = 0; i < PATH_SUBVOLUMES; i++)
        free(scrub->disks[i]);

    http_fetcher_free(scrub->report.fetcher);
    free(scrub->options.base);
    (void)pthread_cond_destroy(&scrub->changed);
    (void)pthread_mutex_destroy(&scrub->lock);
    free(scrub);
}
