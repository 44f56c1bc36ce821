/* This file renders the overview. pages.c explains which elements need an id. */
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/pages.h"
#include "tools/larder/console/store.h"

static bool flag(const struct json *object, const char *name)
{
    return json_bool(json_member(object, name), false);
}

static void add_button(struct page *page, const char *action, const char *volume, const char *label)
{
    html(&page->out,
         "<form id='$t:$u' method=post action='/$t'><input type=hidden name=token value=$t>"
         "<button name=volume value='$t'>$t</button></form>",
         action, volume, action, page->token, volume, label);
}

/* Appends which failures the store survives. Older masters do not report that. */
static void add_survival(struct buf *out, const struct json *survives)
{
    const struct json *notes = json_member(survives, "notes");
    if (!survives)
        return;
    html(out, "<p id=survives><b>Survives: $t.</b><br>", string_member(survives, "text"));
    for (size_t i = 0; json_text(json_item(notes, i)); i++)
        html(out, "$t ", json_text(json_item(notes, i)));
    html(out, "</p>");
}

/* Appends which failure would stop the store, and the machines. The master reports that only for a
 * store of several machines or masters. */
static void add_availability(struct buf *out, const struct json *availability)
{
    const struct json *notes = json_member(availability, "notes");
    const struct json *machines = json_member(availability, "machines");
    if (!availability)
        return;
    html(out, "<section id=availability><h2>Availability</h2><div class=card>");
    html(out, "<div class=work><p><b>$s.</b><br>", string_member(availability, "text"));
    for (size_t i = 0; i < json_count(notes); i++)
        html(out, "$t ", json_text(json_item(notes, i)));
    html(out, "</p></div>\n");
    for (size_t i = 0; i < json_count(machines); i++) {
        const struct json *machine = json_item(machines, i);
        const char *master = string_member(machine, "master"),
                   *etcd = string_member(machine, "etcd");
        const char *tone = flag(machine, "serves") ? "good" : "busy";
        if (!strcmp(master, "down") || !strcmp(master, "refused") || !strcmp(etcd, "down"))
            tone = "bad";
        html(out, "<div class=work><p><b>$t</b><small>master: $t, etcd: $t</small></p>",
             string_member(machine, "address"), master, etcd);
        html(out, "<span class='state $t'>$t</span></div>\n", tone,
             flag(machine, "serves") ? "serving" : "not serving");
    }
    html(out, "</div></section>\n");
}

/* Starts the page with the health summary. The heading says "Your data is safe" only if all keys
 * have been counted and have more than one replica, and no single disk is known to hold all the
 * replicas of a key. */
static void add_health(struct page *page, const struct json *status)
{
    struct buf *out = &page->out;
    const struct json *problems = json_member(status, "problems");
    const struct json *census = json_member(status, "census");
    const struct json *survives = json_member(status, "survives");
    const char *refuses = string_member(json_item(problems, 0), "refuses");
    uint64_t replicas = json_unsigned(status, "replicas");
    char title[80];
    if (strcmp(refuses, "nothing") == 0) {
        page_begin_health(page, "care", "The store works, but needs attention");
    } else if (*refuses) {
        (void)snprintf(title, sizeof title, "The store refuses %s",
                       strcmp(refuses, "all") == 0 ? "reads and writes" : refuses);
        page_begin_health(page, "bad", title);
    } else if (replicas == 1) {
        page_begin_health(page, "care", "The store works, with one replica of each object");
        html(out,
             "<p>A failed disk loses data. To keep more replicas, start <code>larder server</code> "
             "with another directory on a different disk. If you run <code>larder-master</code> "
             "yourself, add volumes and start it with <code>--replicas 3</code>.</p>");
    } else if (!flag(census, "whole") || json_unsigned(json_member(status, "repair"), "queue")) {
        page_begin_health(page, "busy", "The store works");
        html(out, "<p>Replicas are being $t.</p>",
             flag(census, "whole") ? "created or moved" : "counted");
    } else if (!json_unsigned(census, "keys")) {
        page_begin_health(page, "good", "The store is ready");
        html(out,
             "<p>Store your first object with <code>larder put KEY FILE</code>. "
             "It will have $n replicas.</p>",
             replicas);
    } else if (json_int(json_member(survives, "disks"), -1) == 0) {
        page_begin_health(page, "care", "The store works, but a failed disk can lose data");
        html(out,
             "<p>Every object has $n available replicas, but they are not always on different "
             "disks. Give each directory or volume a disk of its own.</p>",
             replicas);
    } else {
        page_begin_health(page, "good", "Your data is safe");
        html(out, "<p>Every object has $n available replicas. Reads and writes work.</p>",
             replicas);
    }
    for (size_t i = 0; i < json_count(problems); i++) {
        const char *advice = string_member(json_item(problems, i), "advice");
        html(out, *advice ? "<p><b>$s.</b><br>$s.</p>" : "<p><b>$s.</b></p>",
             string_member(json_item(problems, i), "problem"), advice);
    }
    add_survival(out, survives);
    html(out, "</section>\n");
    add_availability(out, json_member(status, "availability"));
}

/* Appends a bar that shows the used space of the store, a volume or a disk. */
static void add_space(struct buf *out, const struct json *object)
{
    uint64_t total = json_unsigned(object, "total"), left = json_unsigned(object, "free");
    uint64_t used = total > left ? total - left : 0;
    if (total)
        html(out,
             "<span><progress class=$t aria-label='Space used' value=$i max=$i></progress>"
             "<small>$b free of $b</small></span>",
             left < total / 10 ? "care" : "plain", used, total, left, total);
    else
        html(out, "<small>free space unknown</small>");
}

static void add_figures(struct buf *out, const struct json *status)
{
    const struct json *census = json_member(status, "census");
    const struct json *room = json_member(status, "room");
    const struct json *requests = json_member(status, "requests");
    uint64_t total = json_unsigned(room, "total"), bytes = json_unsigned(room, "values_estimate");
    html(out, "<section id=figures><div><h2>Keys</h2><strong>$n</strong>",
         json_unsigned(census, "keys"));
    if (flag(status, "partial"))
        html(out, "<small>some shards are missing</small>");
    else if (!flag(census, "whole"))
        html(out, "<small>being counted</small>");
    else if (bytes && json_unsigned(census, "keys"))
        html(out, "<small>$t $b of objects</small>", flag(room, "at_most") ? "at most" : "about",
             bytes);
    html(out, "</div><div><h2>Space</h2>");
    if (total)
        html(out, "<strong>$n% used</strong>", 100 - json_unsigned(room, "free") * 100 / total);
    add_space(out, room);
    html(out,
         "</div><div><h2>Requests</h2><strong>$n</strong>"
         "<small>since the master started</small></div></section>\n",
         json_unsigned(requests, "total"));
}

/* Appends a progress bar, which is indeterminate if `total` is 0. */
static void add_progress(struct buf *out, uint64_t done, uint64_t total)
{
    html(out,
         total ? "<progress class=busy aria-label=Progress value=$i max=$i></progress>"
               : "<progress class=busy aria-label=Progress></progress>",
         done, total);
}

static void add_repair(struct page *page, const struct json *status)
{
    struct buf *out = &page->out;
    const struct json *sweep = json_member(status, "sweep");
    uint64_t queue = json_unsigned(json_member(status, "repair"), "queue");
    const struct json *census = json_member(status, "census");
    uint64_t counted = json_unsigned(census, "counted"), below = json_unsigned(census, "below");
    html(out, "<div id=repair class=work><h3>Repair</h3><p>");
    if (flag(sweep, "running")) {
        html(out, "Checking for missing replicas: $n key$p so far.", json_unsigned(sweep, "keys"));
        add_progress(out, json_unsigned(sweep, "keys"), json_unsigned(census, "keys"));
    } else if (queue) {
        html(out, "$n key$p waiting for repair.", queue);
        /* Progress is the share of fully replicated keys. */
        add_progress(out, counted - below, below ? counted : 0);
    } else {
        html(out,
             json_unsigned(sweep, "finished") ? "No key is waiting. Last checked $d."
                                              : "No key is waiting.",
             json_unsigned(sweep, "finished"));
    }
    html(out, "</p>");
    add_button(page, "repair", "", "Repair now");
    html(out, "</div>\n");
}

/* Appends the state of the volumes' scrubs and the master's audit. Both also run slowly in the
 * background, but only a run that an operator requested gets a progress bar. */
static void add_scrub(struct page *page, const struct survey *survey)
{
    struct buf *out = &page->out;
    const struct json *audit = json_member(survey->status, "audit");
    uint64_t reading = 0, unreported = 0, bytes = 0, total = 0, damaged = 0, oldest = UINT64_MAX;
    for (size_t i = 0; i < survey->count; i++) {
        const struct json *scrub = survey->volumes[i].scrub;
        unreported += !scrub;
        reading += flag(scrub, "running") && flag(scrub, "forced");
        bytes += json_unsigned(scrub, "bytes");
        total += json_unsigned(scrub, flag(scrub, "running") ? "total_bytes_estimate" : "bytes");
        damaged += json_unsigned(scrub, "damaged");
        if (scrub && json_unsigned(scrub, "finished") < oldest)
            oldest = json_unsigned(scrub, "finished");
    }
    html(out, "<div id=scrub class=work><h3>Scrub</h3><p>");
    if (reading) {
        html(out, "Checking $n volume$p: $b so far, $n corrupt.", reading, bytes, damaged);
        add_progress(out, bytes, total);
    } else if (flag(audit, "running") && flag(audit, "forced")) {
        html(out, "Comparing index and volumes: $n key$p and $n file$p so far.",
             json_unsigned(audit, "keys"), json_unsigned(audit, "files"));
        add_progress(out, 0, 0);
    } else if (oldest && oldest != UINT64_MAX) {
        html(out, "Objects last checked $d; $n corrupt.", oldest, damaged);
    } else {
        html(out, "Reads all objects to find corruption. No complete pass is on record.");
    }
    if (unreported)
        html(out, "<small>No scrub status from $n volume$p.</small>", unreported);
    html(out, "</p>");
    add_button(page, "scrub", "", "Scrub now");
    html(out, "</div>\n");
}

static void add_drain(struct page *page, const char *name, struct drain_count count)
{
    struct buf *out = &page->out;
    html(out, "<div id='draining:$u' class=work><h3>Drain</h3><p>", name);
    if (count.left < 0)
        html(out, "Counting the keys on $t.", name);
    else if (count.left)
        html(out, "$n key$p left on $t.", (uint64_t)count.left, name);
    else
        html(out, "No keys are left. Run <code>larder remove-volume $t</code>.", name);
    add_progress(out, count.left ? (uint64_t)(count.peak - count.left) : 1,
                 count.left > 0 ? (uint64_t)count.peak : count.left == 0);
    html(out, "</p>");
    add_button(page, "stop-drain", name, "Stop draining");
    html(out, "</div>\n");
}

/* Appends the name, zone, state and free space of a volume or disk. */
static void add_state(struct buf *out, const char *name, const struct json *object)
{
    const char *zone = string_member(object, "zone");
    const char *tone = "bad";
    if (survey_is(object, "up"))
        tone = "good";
    else if (survey_is(object, "draining") || survey_is(object, "unknown"))
        tone = "busy";
    else if (survey_is(object, "full") || survey_is(object, "read-only"))
        tone = "care";
    html(out, *zone ? "<b>$t <small class=zone>zone $t</small></b>" : "<b>$t</b>", name, zone);
    html(out, " <span class='state $t'>$t</span> ", tone, string_member(object, "state"));
    add_space(out, object);
}

static void add_disk(void *arg, const char *name, const struct json *disk)
{
    html(arg, "<li>");
    add_state(arg, *name ? name : "root directory", disk);
}

static void add_volume(struct page *page, const struct json *volume)
{
    struct buf *out = &page->out;
    const char *name = string_member(volume, "name"), *why = string_member(volume, "why");
    html(out, "<details id='volume:$u'><summary>", name);
    add_state(out, name, volume);
    html(out, "</summary><ul aria-label=Disks>");
    /* The disk states of an offline volume are stale. */
    if (!survey_is(volume, "down") && !survey_is(volume, "lost"))
        json_each(json_member(volume, "subvolumes"), add_disk, out);
    html(out,
         "</ul><div class=work><p>A $t volume at $t; $n error$p. $s"
         "<small>A drain moves all its replicas to other volumes.</small></p>",
         string_member(volume, "kind"), string_member(volume, "address"),
         json_unsigned(volume, "errors"), why);
    if (!survey_is(volume, "draining"))
        add_button(page, "drain", name, "Drain");
    html(out, "</div></details>\n");
}

static void add_shards(struct buf *out, const struct json *shards, const struct json *move)
{
    html(out, "</div></section><section id=shards><h2>Shards</h2><div class=card>");
    for (size_t i = 0; i < json_count(shards); i++) {
        const struct json *shard = json_item(shards, i);
        const char *address, *tone = survey_is(shard, "up") ? "good" : "busy";
        if (survey_is(shard, "down") || survey_is(shard, "restored"))
            tone = "bad";
        html(out, "<div class=work><h3>Shard $i</h3><p>", json_unsigned(shard, "name"));
        for (size_t n = 0; (address = json_text(json_item(json_member(shard, "masters"), n))); n++)
            html(out, n ? ", $t" : "$t", address);
        if (json_member(shard, "keys"))
            html(out, "<small>$n key$p</small>", json_unsigned(shard, "keys"));
        html(out, "</p><span class='state $t'>$t</span></div>\n", tone,
             string_member(shard, "state"));
    }
    if (move) {
        struct buf text = BUF_INIT;
        report_describe_move(&text, move);
        html(out, "<div id=move class=work><h3>Move</h3><p>$s.", buf_text(&text));
        add_progress(out, json_unsigned(move, "passed"), json_unsigned(move, "total"));
        html(out, "</p></div>\n");
        buf_free(&text);
    }
}

void page_overview(struct page *page, const struct survey *survey)
{
    struct buf *out = &page->out;
    add_health(page, survey->status);
    add_figures(out, survey->status);
    html(out, "<section id=upkeep><h2>Maintenance</h2><div class=card>");
    for (const struct survey_volume *entry = survey->volumes;
         entry < survey->volumes + survey->count; entry++)
        if (survey_is(entry->volume, "draining"))
            add_drain(page, string_member(entry->volume, "name"), entry->drain);
    add_repair(page, survey->status);
    add_scrub(page, survey);
    const struct json *shards = json_member(survey->status, "shards");
    if (shards)
        add_shards(out, shards, json_member(survey->status, "move"));
    html(out, "</div></section><section id=volumes><h2>Volumes</h2><div class=card>");
    for (size_t i = 0; i < survey->count; i++)
        add_volume(page, survey->volumes[i].volume);
    if (!survey->count)
        html(out, "<p class=empty>The store has no volumes yet.</p>");
    html(out, "</div></section><footer>larder $t at $t</footer></main>\n",
         string_member(survey->status, "version"), page->master);
}
