/* This file renders the overview. pages.c explains which elements need an id. */
#include <stdio.h>
#include <time.h>

#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/api/report.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"
#include "tools/larder/console/store.h"
#include "tools/larder/console/traffic_section.h"
#include "tools/larder/diagnosis/outage.h"
#include "tools/larder/diagnosis/outage_text.h"

static void add_button(struct console_page *page, const char *action, const char *volume,
                       const char *label)
{
    html(&page->out,
         "<form id='$t:$u' method=post action='/$t'><input type=hidden name=token value=$t>"
         "<button name=volume value='$t'>$t</button></form>",
         action, volume, action, page->token, volume, label);
}

/* Starts the page with a warning, and returns true, if an offsite copy is overdue or failing. */
static bool begin_offsite_warning(struct console_page *page, const struct offsite_copies *copies)
{
    for (size_t i = 0; i < copies->count; i++) {
        if (copies->list[i].overdue) {
            page_begin_health(page, "care", "The store works, but its offsite copy is overdue");
            return true;
        }
        if (copies->list[i].failing) {
            page_begin_health(page, "care", "The store works, but its offsite copy has failed");
            return true;
        }
    }
    return false;
}

/* Appends a paragraph for each offsite copy. */
static void add_offsite_copies(struct buf *out, const struct offsite_copies *copies)
{
    for (size_t i = 0; i < copies->count; i++) {
        const struct offsite_copy *copy = &copies->list[i];
        SCOPED_BUF text = {}, advice = {};

        offsite_describe(&text, copy);
        if (copy->overdue || copy->failing) {
            offsite_advise(&advice, copy);
            html(out, "<p id='offsite:$u' class='problem care'><b>Offsite copy: $t.</b><br>$s.</p>",
                 copy->name, buf_text(&text), buf_text(&advice));
        } else {
            html(out, "<p id='offsite:$u'><b>Offsite copy:</b> $t.</p>", copy->name,
                 buf_text(&text));
        }
    }
}

/* Appends a statement in place of the only placeholder of `markup`, and then its notes. */
static void add_with_notes(struct buf *out, const char *markup,
                           const struct status_statement *statement)
{
    html(out, markup, statement->text);
    for (size_t i = 0; i < status_count_notes(statement); i++)
        html(out, "$t ", statement->notes.list[i]);
    html(out, "</p>");
}

/* Appends which failure would stop the store, and the machines. The master reports that only for a
 * store of several machines or masters. */
static void add_availability(struct buf *out, const struct status_availability *availability,
                             const struct volume_list *volumes, bool with_statement)
{
    if (!with_statement && !availability->machine_count)
        return;

    html(out, "<section id=availability><h2>Availability</h2><div class=card>");
    if (with_statement) {
        add_with_notes(out, "<div class=work><p><b>$s.</b><br>", &availability->statement);
        html(out, "</div>\n");
    }

    for (size_t i = 0; i < availability->machine_count; i++) {
        const struct status_machine *machine = &availability->machines[i];
        const char *tone = machine->serves ? "good" : "busy";
        if (machine->master == MASTER_DOWN || machine->master == MASTER_REFUSED ||
            machine->master == MASTER_SICK || machine->etcd == SEAT_DOWN)
            tone = "bad";

        SCOPED_BUF name = {};
        outage_add_machine(&name, volumes, machine->address);
        html(out, "<div class=work><p><b>$t</b><small>$t, master: $t, etcd: $t</small></p>",
             buf_text(&name), machine->address, machine->master_text, machine->etcd_text);
        html(out, "<span class='state $t'>$t</span></div>\n", tone,
             machine->serves ? "serving" : "not serving");
    }
    html(out, "</div></section>\n");
}

/* Appends `text` in place of the only placeholder of `markup`, unless it is empty. Frees `text`. */
static void add_if_any(struct buf *out, const char *markup, struct buf *text)
{
    if (text->len)
        html(out, markup, buf_text(text));
    buf_free(text);
}

/* Starts the page with its heading. That says "Your data is safe" only if all keys have been
 * counted and have more than one replica, and no single disk is known to hold all the replicas of
 * a key, and no offsite copy can be overdue. */
static void add_heading(struct console_page *page, const struct store_status *status)
{
    struct buf *out = &page->out;
    const struct status_problems *problems = &status->problems;
    const struct status_census *census = &status->census;
    const struct status_survives *survives = &status->survives;
    uint64_t replicas = status->replicas;
    const char *or_coded = report_is_coded(status) ? " or all its fragments" : "";
    char title[80];

    if (problems->count && problems->list[0].refuses == HEALTH_WARNING) {
        page_begin_health(page, "care", "The store works, but needs attention");
    } else if (problems->count) {
        (void)snprintf(title, sizeof title, "The store refuses %s",
                       report_refused(&problems->list[0]));
        page_begin_health(page, "bad", title);
    } else if (replicas == 1) {
        page_begin_health(page, "care", "The store works, with one replica of each object");
        html(out,
             "<p>A failed disk loses data. To keep more replicas, start <code>larder server</code> "
             "with another directory on a different disk.");
        if (!status->survives.supervised)
            html(out, " If you run <code>larder-master</code> yourself, add volumes and start it "
                      "with <code>--replicas 3</code>.");
        html(out, "</p>");
    } else if (!census->whole || status->repair.queue) {
        page_begin_health(page, "busy", "The store works");
        html(out, "<p>Replicas are being $t.</p>", census->whole ? "created or moved" : "counted");
    } else if (!census->keys) {
        page_begin_health(page, "good", "The store is ready");
        html(out,
             "<p>Store your first object with <code>larder put KEY FILE</code>. "
             "It will have $n replicas.</p>",
             replicas);
    } else if (survives->disks == 0) {
        page_begin_health(page, "care", "The store works, but a failed disk can lose data");
        html(out,
             "<p>Every object has $n available replicas$t, but they are not always on different "
             "disks. Give each directory or volume a disk of its own.</p>",
             replicas, or_coded);
    } else {
        if (status->offsite_unknown)
            page_begin_health(page, "busy", "The store works");
        else if (!begin_offsite_warning(page, &status->offsite))
            page_begin_health(page, "good", "Your data is safe");
        html(out, "<p>Every object has $n available replicas$t. Reads and writes work.</p>",
             replicas, or_coded);
    }
}

/* Appends a problem with its advice. `markup` has a placeholder for the problem. */
static void add_problem(struct buf *out, const char *markup, const char *problem,
                        const char *advice)
{
    html(out, markup, problem);
    if (*advice)
        html(out, "<br>$s.", advice);
    html(out, "</p>");
}

static void add_problems(struct buf *out, const struct store_status *status)
{
    const struct status_problems *problems = &status->problems;
    for (size_t i = 0; i < problems->count; i++) {
        const struct status_problem *problem = &problems->list[i];
        if (!problems_is_repetition(problems, i))
            add_problem(out, "<p><b>$s.</b>", problem->problem,
                        outage_text_advice(status, problem));
    }
}

static void add_outage_text(struct buf *out, const struct outage_text *outage_text)
{
    html(out, "<p><b>$t</b><br>$t</p><p>$t</p>", buf_text(&outage_text->cause),
         buf_text(&outage_text->consequences), buf_text(&outage_text->step));
    for (size_t i = 0; i < outage_text->other_count; i++)
        add_problem(out, "<p><b>Also: $t.</b>", buf_text(&outage_text->others[i].problem),
                    buf_text(&outage_text->others[i].advice));
}

static void add_health(struct console_page *page, const struct store_status *status,
                       const struct volume_list *volumes)
{
    struct buf *out = &page->out, text = {};
    struct outage_text outage_text;
    bool has_outage_text = outage_text_compose(&outage_text, status, volumes, time(NULL));

    add_heading(page, status);
    if (has_outage_text)
        add_outage_text(out, &outage_text);
    else
        add_problems(out, status);

    if (status->offsite_unknown)
        html(out, "<p id=offsite-unknown><b>Offsite copies:</b> unknown, because a master could "
                  "not read its index in time.</p>");
    add_offsite_copies(out, &status->offsite);
    report_describe_low_space(&text, status, volumes);
    add_if_any(out, "<p id=low-space class='problem care'><b>$s.</b></p>", &text);
    if (!has_outage_text && status->has_survives)
        add_with_notes(out, "<p id=survives><b>Survives: $t.</b><br>", &status->survives.statement);

    buf_adds(&text, status->erasure.warning);
    add_if_any(out, "<p id=erasure-warning>$s.</p>", &text);
    report_describe_encryption(&text, volumes);
    add_if_any(out, "<p id=encryption><b>Encryption:</b> $t.</p>", &text);

    report_advise_backup(&text, status);
    add_if_any(out, "<p id=no-backup><b>Advice:</b> $t.</p>", &text);
    report_advise_alerts(&text, status);
    add_if_any(out, "<p id=no-alerts><b>Advice:</b> $t.</p>", &text);
    html(out, "</section>\n");

    if (status->has_availability)
        add_availability(out, &status->availability, volumes,
                         !has_outage_text || outage_text.needs_availability);
    outage_text_free(&outage_text);
}

/* Appends a bar that shows the used space of the store, a volume or a disk. */
static void add_space(struct buf *out, struct report_space space)
{
    if (space.known)
        html(out,
             "<span><progress class=$t aria-label='Space used' value=$i max=100></progress>"
             "<small>$n% used, $b free</small></span>",
             space.percent_used >= REPORT_WARNING_PERCENT ? "care" : "plain", space.percent_used,
             space.percent_used, space.free);
    else
        html(out, "<small>free space unknown</small>");
}

static void add_bytes(struct buf *out, uint64_t bytes)
{
    html(out, "$b", bytes);
}

static void add_replicated_fit(struct buf *out, const struct store_status *status)
{
    const struct status_room *room = &status->room;
    html(out, room->has_fits ? "<strong>$b</strong>" : "<strong>unknown</strong>", room->fits);
    html(out, "<small>");
    report_describe_fit(out, status, add_bytes);
    html(out, "</small>");
}

/* Appends how much fits as coded objects, and below that, how much fits as replicas. */
static void add_coded_fit(struct buf *out, const struct status_room *room)
{
    uint64_t bytes = room->fits, in_zones = room->fits_in_zones;
    html(out, "<strong>$b</strong><small>of large objects, after erasure coding,</small>",
         room->fits_coded);
    html(out, "<small>or about $b of small objects, with $n replica$p each", bytes,
         room->fits_replicas);

    /* Mention the zones only if they limit more than a tenth of that space. */
    if (!in_zones)
        html(out, "; the replicas will span fewer zones than they should");
    else if (in_zones < bytes - bytes / 10)
        html(out, "; after the first $b, the replicas will span fewer zones", in_zones);
    html(out, "</small>");
}

static void add_figures(struct buf *out, const struct store_status *status)
{
    const struct status_room *room = &status->room;
    uint64_t objects = status->census.keys;
    uint64_t bytes = room->values_estimate;
    struct buf text = {};

    html(out, "<section id=figures><div><h2>Objects</h2><strong>$n</strong>", objects);
    if (bytes && objects)
        html(out, "<small>$t $b</small>", room->at_most ? "at most" : "about", bytes);
    report_describe_count(&text, status);
    add_if_any(out, "<small>$t</small>", &text);

    html(out, "</div><div><h2>Disk space</h2>");
    if (room->total)
        html(out, "<strong>$b</strong>", room->total);
    add_space(out, report_room(room));

    html(out, "</div><div><h2>Room for more data</h2>");
    if (room->fits && room->fits_coded)
        add_coded_fit(out, room);
    else
        add_replicated_fit(out, status);
    html(out, "</div></section>\n");
}

/* Appends a progress bar, which is indeterminate if `total` is 0. */
static void add_progress(struct buf *out, uint64_t done, uint64_t total)
{
    html(out,
         total ? "<progress class=busy aria-label=Progress value=$i max=$i></progress>"
               : "<progress class=busy aria-label=Progress></progress>",
         done, total);
}

static void add_repair(struct console_page *page, const struct store_status *status)
{
    struct buf *out = &page->out;
    const struct status_sweep *sweep = &status->sweep;
    uint64_t queue = status->repair.queue;
    const struct status_census *census = &status->census;
    uint64_t counted = census->counted, below = census->below;

    html(out, "<div id=repair class=work><h3>Repair</h3><p>");
    if (sweep->running) {
        html(out, "Checking for missing replicas: $n object$p so far.", sweep->keys);
        add_progress(out, sweep->keys, census->keys);
    } else if (queue) {
        html(out, "$n object$p waiting for repair.", queue);
        /* Progress is the share of fully replicated keys. */
        add_progress(out, counted - below, below ? counted : 0);
    } else if (below) {
        html(out,
             "$n object$p had too few replicas at the last count. A replica is recreated once its "
             "disk counts as lost, if another volume can take it.",
             below);
    } else {
        html(out,
             sweep->finished ? "No object is waiting. Last checked $d." : "No object is waiting.",
             sweep->finished);
    }

    html(out, "</p>");
    add_button(page, "repair", "", "Repair now");
    html(out, "</div>\n");
}

/* Appends the state of the volumes' scrubs and the master's audit. Both also run slowly in the
 * background, but only a run that an operator requested gets a progress bar. */
static void add_scrub(struct console_page *page, const struct survey *survey)
{
    struct buf *out = &page->out;
    const struct status_audit *audit = &survey->status.audit;
    uint64_t reading = 0, unreported = 0, bytes = 0, total = 0, damaged = 0, oldest = UINT64_MAX;
    uint64_t files = 0, skipped = 0;
    bool running = false;

    /*
     * Add up the volumes' reports. `oldest` becomes the earliest end of a last scrub. It is 0 if a
     * volume has never finished one, and stays UINT64_MAX if no volume has reported.
     */
    for (size_t i = 0; i < survey->count; i++) {
        const struct scrub_report *scrub = &survey->volumes[i].scrub;
        unreported += !survey->volumes[i].has_scrub;
        reading += scrub->running && scrub->forced;
        bytes += scrub->bytes;
        total += scrub->running ? scrub->total : scrub->bytes;
        damaged += scrub->corrupt;
        files += scrub->objects;
        skipped += scrub->skipped;
        running |= scrub->running;
        if (survey->volumes[i].has_scrub && scrub->finished < oldest)
            oldest = scrub->finished;
    }

    html(out, "<div id=scrub class=work><h3>Scrub</h3><p>");
    if (reading) {
        html(out, "Checking $n volume$p: $b so far, $n corrupt.", reading, bytes, damaged);
        add_progress(out, bytes, total);
    } else if (audit->running && audit->forced) {
        html(out, "Comparing index and volumes: $n object$p and $n file$p so far.", audit->keys,
             audit->files);
        add_progress(out, 0, 0);
    } else if (!oldest || oldest == UINT64_MAX) {
        html(out, "Reads all objects to find corruption. No complete pass is on record.");
    } else if (!files && !total) {
        html(out, "The last scrub ended $d, and read no objects.", oldest);
    } else if (running && total == bytes) {
        /* The total is at least what the last scrub read, so that one may have read nothing. */
        html(out, "Checking in the background: $b so far, $n corrupt.", bytes, damaged);
    } else {
        html(out, "Objects last checked $d; $n corrupt.", oldest, damaged);
    }

    if (skipped)
        html(out, "<small>$n file$p could not be checked.</small>", skipped);
    if (unreported)
        html(out, "<small>No scrub status from $n volume$p.</small>", unreported);

    html(out, "</p>");
    add_button(page, "scrub", "", "Scrub now");
    html(out, "</div>\n");
}

static void add_erasure(struct buf *out, const struct store_status *status)
{
    struct buf text = {};
    report_describe_erasure(&text, status, NULL);
    add_if_any(out, "<div id=erasure class=work><h3>Erasure coding</h3><p>$s.</p></div>\n", &text);
}

static void add_drain(struct console_page *page, const char *name, struct drain_count count)
{
    struct buf *out = &page->out;
    html(out, "<div id='draining:$u' class=work><h3>Drain</h3><p>", name);
    if (count.left < 0)
        html(out, "Counting the objects on $t.", name);
    else if (count.left)
        html(out, "$n object$p left on $t.", (uint64_t)count.left, name);
    else
        html(out, "No objects are left. Run <code>larder remove-volume $t</code>.", name);

    if (count.left < 0)
        add_progress(out, 0, 0);
    else if (count.left)
        add_progress(out, (uint64_t)(count.peak - count.left), (uint64_t)count.peak);
    else
        add_progress(out, 1, 1);
    html(out, "</p>");
    add_button(page, "stop-drain", name, "Stop draining");
    html(out, "</div>\n");
}

static const char *tone_of(enum shown_kind state)
{
    switch (state) {
    case SHOWN_UP:
        return "good";
    case SHOWN_DRAINING:
    case SHOWN_UNKNOWN:
        return "busy";
    case SHOWN_FULL:
    case SHOWN_DEGRADED:
    case SHOWN_READ_ONLY:
        return "care";
    case SHOWN_GIVEN_UP:
        return "plain";
    case SHOWN_SLOW:
    case SHOWN_FOREIGN:
    case SHOWN_OFFLINE:
    case SHOWN_DISK_DOWN:
    case SHOWN_STALLED:
    case SHOWN_UNRECOGNIZED:
        break;
    }
    return "bad";
}

/* Appends the state and the free space of a volume or disk. */
static void add_state(struct buf *out, struct shown_state state, const struct volume_condition *now)
{
    html(out, " <span class='state $t'>$t</span> ", tone_of(state.kind), state.text);
    add_space(out, report_space(now));
}

static void add_disk(struct buf *out, const struct listed_disk *disk)
{
    if (!report_disk_matters(disk))
        return;
    html(out, "<li><b>$t</b>", *disk->name ? disk->name : "root directory");
    add_state(out, report_disk_state(disk), &disk->now);
}

static void add_volume_summary(struct buf *out, const struct listed_volume *volume)
{
    const char *dir = volume->dir, *zone = listed_volume_zone(volume);
    const char *name = volume_shown_name(volume->name, volume->address);
    html(out, "<summary><b>$t <small class=volume>$t", *dir ? dir : name, *dir ? name : "");
    if (*zone)
        html(out, "$t zone $t", *dir ? "," : "", zone);
    html(out, "</small></b>");
    add_state(out, report_volume_state(volume), &volume->now);
    html(out, "</summary>");
}

/* Appends a volume to its machine's card. For a machine's first volume, it closes the previous card
 * and section, and opens new ones. */
static void add_volume(void *arg, const char *machine, bool first,
                       const struct listed_volume *volume)
{
    struct console_page *page = arg;
    struct buf *out = &page->out, text = {};
    const char *name = volume->name;

    if (first)
        html(out,
             "</div></section><section id='machine:$u'><h2>Directories on $t</h2><div class=card>",
             machine, machine);
    html(out, "<details id='volume:$u'>", name);
    add_volume_summary(out, volume);

    html(out, "<ul aria-label=Disks>");
    if (volume_readable(volume->now.state))
        for (size_t i = 0; i < volume->disk_count; i++)
            add_disk(out, &volume->disks[i]);

    html(out,
         "</ul><div class=work><p>A $t volume at $t; $n request$p without a response since the "
         "master started. $s",
         volume->kind_text, volume->address, volume->now.errors, volume->why);
    report_describe_removal(&text, volume);
    add_if_any(out, "<br>$s.", &text);

    html(out, "<small>A drain moves all its replicas to other volumes.</small></p>");
    if (volume->now.state != VOLUME_DRAINING)
        add_button(page, "drain", name, "Drain");
    html(out, "</div></details>\n");
}

static void add_shards(struct buf *out, const struct store_status *status)
{
    html(out, "</div></section><section id=shards><h2>Shards</h2><div class=card>");
    for (size_t i = 0; i < status->shard_count; i++) {
        const struct status_shard *shard = &status->shards[i];
        const char *tone = shard->state == SHARD_IS_UP ? "good" : "busy";
        if (shard->state == SHARD_IS_DOWN || shard->state == SHARD_IS_RESTORED)
            tone = "bad";

        html(out, "<div class=work><h3>Shard $i</h3><p>", shard->name);
        for (size_t n = 0; n < shard->masters.count; n++)
            html(out, n ? ", $t" : "$t", shard->masters.list[n]);
        if (shard->has_keys)
            html(out, "<small>$n object$p</small>", shard->keys);
        html(out, "</p><span class='state $t'>$t</span></div>\n", tone, shard->state_text);
    }

    if (status->has_move) {
        const struct status_move *move = &status->move;
        SCOPED_BUF text = {};
        report_describe_shard_move(&text, move, "objects");
        html(out, "<div id=move class=work><h3>Move</h3><p>$s.", buf_text(&text));
        add_progress(out, move->passed, move->total);
        html(out, "</p></div>\n");
    }
}

void page_overview(struct console_page *page, const struct survey *survey)
{
    struct buf *out = &page->out;
    const struct volume_list *volumes = &survey->list;
    const struct store_status *status = &survey->status;

    add_health(page, status, volumes);
    add_figures(out, status);
    traffic_section_add(out, survey);

    html(out, "<section id=upkeep><h2>Maintenance</h2><div class=card>");
    for (const struct survey_volume *entry = survey->volumes;
         entry < survey->volumes + survey->count; entry++)
        if (entry->volume->now.state == VOLUME_DRAINING)
            add_drain(page, entry->volume->name, entry->drain);
    add_repair(page, status);
    add_scrub(page, survey);
    add_erasure(out, status);

    /* Each of the following sections closes the previous card and section, and leaves its own
     * open. */
    if (status->has_shards)
        add_shards(out, status);

    report_each_volume(volumes, add_volume, page);
    if (!survey->count)
        html(out, "</div></section><section id=volumes><h2>Volumes</h2><div class=card>"
                  "<p class=empty>The store has no volumes yet.</p>");
    html(out, "</div></section>");

    html(out, "<footer>larder $t at $t</footer></main>\n", status->version, page->master);
}
