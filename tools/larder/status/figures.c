/*
 * Prints the figures of `larder status`: the progress of background work, and internal counters.
 *
 * Most figures are printed under their JSON names, so those of a newer master appear without a
 * change here. The members that need special formatting are listed in `formatted`.
 */
#include "tools/larder/status/figures.h"

#include <stdcountof.h>
#include <string.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/wake_hours.h"
#include "common/http/client/http_fetch.h"
#include "common/protocol/reports/scrub_report.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/terminal/output.h"

void figures_add_bytes_of(struct buf *out, uint64_t bytes, uint64_t total)
{
    progress_bytes(out, bytes);
    if (total) {
        buf_adds(out, " of ");
        progress_bytes(out, total);
    }
}

/* --- The master's figures --- */

/* Returns whether the value is a boolean. For any other, json_bool() returns the given default. */
static bool is_bool(const struct json *value)
{
    return json_bool(value, true) == json_bool(value, false);
}

/* Prints a member that is a non-negative number, a string or a boolean, and skips any other. `arg`
 * is the indentation string. */
static void print_scalar(void *arg, const char *name, const struct json *value)
{
    SCOPED_BUF number = {};
    const char *indent = arg;
    int64_t n = json_int(value, -1);
    if (n >= 0) {
        progress_number(&number, (uint64_t)n);
        say("%s%-20s %s\n", indent, name, buf_text(&number));
    } else if (json_text(value)) {
        say("%s%-20s %s\n", indent, name, json_text(value));
    } else if (is_bool(value)) {
        say("%s%-20s %s\n", indent, name, json_bool(value, false) ? "yes" : "no");
    }
}

/* Appends the length of the repair queue. The figure dates from the janitor's last complete pass
 * over the keys that have work, so it omits keys that were queued since then. */
void figures_add_repair(struct buf *out, const struct store_status *status)
{
    const struct status_repair *repair = &status->repair;
    uint64_t oldest = repair->oldest_seconds;
    progress_counts(out, "# key~ waiting", (uint64_t[]){repair->queue});
    if (oldest) {
        buf_adds(out, ", the oldest for ");
        progress_duration(out, oldest * 1000);
    }
}

/* Appends the number of keys, followed by lines such as "2 replicas  15 keys", which group the keys
 * by how many of their replicas are available. Lines for under-replicated keys are marked. The
 * highest group that the master reports also includes all keys with more replicas. */
static void add_census(struct buf *out, const struct status_census *census)
{
    uint64_t age = census->age_seconds;
    progress_number(out, census->keys);
    if (!census->whole) {
        progress_counts(out, ", being counted; so far #", (uint64_t[]){census->counted});
    } else if (age) {
        buf_adds(out, ", counted ");
        progress_duration(out, age * 1000);
        buf_adds(out, " ago");
    }

    for (size_t i = census->copy_count; i-- > 0;) {
        uint64_t keys = census->copies[i];
        if (!keys)
            continue;
        buf_addf(out, "\n  %zu %-16s ", i, i == 1 ? "replica" : "replicas");
        progress_counts(out, "# key~", &keys);
        buf_adds(out, i < census->wanted ? "   <- TOO FEW" : "");
    }

    const uint64_t coded[] = {census->coded, census->coded_below};
    if (coded[0]) {
        buf_addf(out, "\n  %-18s ", "fragments");
        progress_counts(out, coded[1] ? "# key~, # incomplete   <- TOO FEW" : "# key~", coded);
    }
}

/* Appends text such as "1.2T of 3.0T free; one replica of every object takes about 560G". */
static void add_space(struct buf *out, const struct status_room *room)
{
    uint64_t total = room->total;
    uint64_t object_bytes = room->values_estimate;
    if (total) {
        figures_add_bytes_of(out, room->free, total);
        buf_adds(out, object_bytes ? " free; " : " free");
    }
    if (object_bytes) {
        buf_addf(out, "one replica of every object takes %s ", room->at_most ? "at most" : "about");
        progress_bytes(out, object_bytes);
    }
    if (!total && !object_bytes)
        buf_addc(out, '-');
}

/* Appends the state of a sweep, audit or scrub, such as "running: " or "ended 0:07 ago: ". If it
 * has never run, appends "none yet" and returns false. The end time comes from the server's clock,
 * so it may lie in the future. */
static bool add_run_state(struct buf *out, bool running, bool paused, bool forced,
                          uint64_t finished)
{
    uint64_t now = loop_wall_ms();
    if (running && paused && !forced) {
        buf_adds(out, "paused until the wake hours: ");
    } else if (running) {
        buf_adds(out, forced ? "running at full speed: " : "running: ");
    } else if (finished > 0) {
        buf_adds(out, "ended ");
        progress_duration(out, now > finished ? now - finished : 0);
        buf_adds(out, " ago: ");
    } else {
        buf_adds(out, "none yet");
        return false;
    }
    return true;
}

/* Appends the results of the sweep, in which the master searches its index for keys that need
 * repair and adds them to the repair queue. */
static void add_sweep(struct buf *out, const struct status_sweep *sweep)
{
    if (add_run_state(out, sweep->running, false, false, sweep->finished))
        progress_counts(out, "# key~ checked, # queued for repair",
                        (uint64_t[]){sweep->keys, sweep->flagged});
}

/* Appends the results of the audit in progress, or of the last one. */
void figures_add_audit(struct buf *out, const struct store_status *status)
{
    const struct status_audit *audit = &status->audit;
    if (add_run_state(out, audit->running, audit->paused, audit->forced, audit->finished))
        progress_counts(out, "# key~ compared, # queued for repair, # file~, # orphaned",
                        (uint64_t[]){audit->keys, audit->suspects, audit->files, audit->orphans});
    else
        buf_adds(out, " since the master started");
    if (audit->behind)
        buf_adds(out, "; behind schedule, and may not finish within --audit-days");
}

void figures_add_wake_hours(struct buf *out, const struct store_status *status)
{
    const struct status_audit *audit = &status->audit;
    const long utc_start = (long)(audit->wake_start % WAKE_DAY_MINUTES);
    const time_t now = (time_t)(loop_wall_ms() / 1000);
    struct tm local;
    if (!audit->wake_minutes || !localtime_r(&now, &local))
        return;

    /* Convert to minutes of the local day. An end at midnight is shown as 24:00. */
    unsigned start =
        (unsigned)(utc_start + WAKE_DAY_MINUTES + local.tm_gmtoff / 60) % WAKE_DAY_MINUTES;
    unsigned end = (unsigned)((start + audit->wake_minutes - 1) % WAKE_DAY_MINUTES) + 1;
    buf_addf(out, "%02u:%02u-%02u:%02u %s; idle disks may sleep", start / 60, start % 60, end / 60,
             end % 60, local.tm_zone);
}

/* The members of /admin/status that figures_print() or sections.c show. */
static const char *const formatted[] = {
    "census",  "room",     "repair",   "sweep",        "audit",   "ready",
    "verdict", "problems", "survives", "availability", "erasure", "partial",
    "shards",  "move",     "buckets",  "webhooks",     "offsite"};

/* Prints a member of /admin/status, unless it is listed in `formatted`. A JSON object is printed
 * as a heading with its members indented below. */
static void print_counter(void *arg, const char *name, const struct json *value)
{
    char indent[] = "  ";
    for (size_t i = 0; i < countof(formatted); i++)
        if (strcmp(name, formatted[i]) == 0)
            return;

    if (json_text(value) || json_int(value, INT64_MIN) != INT64_MIN || is_bool(value)) {
        print_scalar(arg, name, value);
    } else {
        say("%s\n", name);
        json_each(value, print_scalar, indent);
    }
}

/* Prints a line with this label if the master has sent the figure, and empties `text`. */
static void print_figure(const char *label, bool was_sent, struct buf *text)
{
    if (was_sent)
        say("%-20s %s\n", label, buf_text(text));
    buf_clear(text);
}

void figures_print(const struct store_status *status)
{
    SCOPED_BUF text = {};
    add_census(&text, &status->census);
    print_figure("keys", status->has_census, &text);
    add_space(&text, &status->room);
    print_figure("room", status->has_room, &text);
    figures_add_repair(&text, status);
    print_figure("repair", status->has_repair, &text);
    add_sweep(&text, &status->sweep);
    print_figure("sweep", status->has_sweep, &text);
    figures_add_audit(&text, status);
    print_figure("audit", status->has_audit, &text);
    figures_add_wake_hours(&text, status);
    print_figure("wake hours", text.len > 0, &text);
}

void figures_print_counters(const struct store_status *status)
{
    char indent[] = "";
    json_each(status->memory.json, print_counter, indent);
}

/* --- Scrubs --- */

/* The time for one scrub line, and for all of them. A machine that the master has not found to be
 * down yet must not delay the output, which would then be outdated. */
enum { SCRUB_MS = 400, ALL_SCRUBS_MS = 800 };

struct scrub_lines figures_begin_scrubs(void)
{
    struct http_fetcher *fetcher = http_fetcher_new();
    return (struct scrub_lines){fetcher, loop_now_ms() + ALL_SCRUBS_MS};
}

void figures_end_scrubs(struct scrub_lines *scrubs)
{
    http_fetcher_free(scrubs->fetcher);
}

void figures_print_scrub(const struct scrub_lines *scrubs, const struct listed_volume *volume,
                         const char *indent)
{
    SCOPED_BUF text = {};
    if (!volume_can_scrub(volume) || !scrubs->fetcher || loop_now_ms() >= scrubs->until_ms)
        return;

    struct scrub_report scrub;
    if (!volume_get_scrub_within(scrubs->fetcher, volume->address, SCRUB_MS, &scrub))
        return;

    bool paused = !wake_hours_allow(scrub.hours, loop_wall_ms());
    if (add_run_state(&text, scrub.running, paused, scrub.forced, scrub.finished)) {
        figures_add_bytes_of(&text, scrub.bytes, scrub.total);
        progress_counts(&text, " read, # corrupt", (uint64_t[]){scrub.corrupt});
    }

    if (text.len)
        say("%sscrub: %s\n", indent, buf_text(&text));
}
