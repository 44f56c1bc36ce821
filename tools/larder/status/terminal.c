/* The layout of `larder status` for a terminal. Its rows are machines and their directories. */
#include <inttypes.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/placement/zoning.h"
#include "tools/larder/api/report.h"
#include "tools/larder/diagnosis/outage_text.h"
#include "tools/larder/status/figures.h"
#include "tools/larder/status/layouts.h"
#include "tools/larder/status/leader.h"
#include "tools/larder/status/sections.h"
#include "tools/larder/terminal/output.h"

#define FIRST_HEADING "MACHINE, DIRECTORY"

/* STATE, USED and FREE take this many columns, with the gaps between all columns. */
enum { FIXED_COLUMNS = 27 };

struct table {
    unsigned columns;
    bool verbose;
    const struct status_problems *problems;
    /* The "place" is the first column, which has machines, directories and disks. `zone_width` is 0
     * if the zones are not shown. */
    int place_width, name_width, zone_width;
    struct scrub_lines scrubs;
};

/* --- The summary --- */

static void add_objects(struct buf *out, const struct store_status *status)
{
    const struct status_room *room = &status->room;
    uint64_t objects = status->census.keys;
    progress_number(out, objects);
    if (objects && room->values_estimate) {
        buf_adds(out, room->at_most ? " (at most " : " (about ");
        progress_bytes(out, room->values_estimate);
        buf_addc(out, ')');
    }
    buf_adds(out, ", ");
    report_describe_count(out, status);
}

static void print_summary(const struct store_status *status, const struct volume_list *volumes,
                          unsigned columns)
{
    struct buf text = {};
    report_describe_low_space(&text, status, volumes);
    section_remark(columns, "warning: ", &text);
    report_describe_fit(&text, status, progress_bytes);
    section_remark(columns, "space: ", &text);

    add_objects(&text, status);
    section_remark(columns, "objects: ", &text);
    leader_describe_erasure(&text, status);
    section_remark(columns, "erasure: ", &text);
    report_describe_encryption(&text, volumes);
    section_remark(columns, "encryption: ", &text);

    if (status->repair.queue)
        figures_add_repair(&text, status);
    section_remark(columns, "repair: ", &text);
    if (status->audit.behind)
        figures_add_audit(&text, status);
    section_remark(columns, "audit: ", &text);
    figures_add_wake_hours(&text, status);
    section_remark(columns, "wake hours: ", &text);

    report_advise_backup(&text, status);
    section_remark(columns, "advice: ", &text);
    report_advise_alerts(&text, status);
    section_remark(columns, "advice: ", &text);

    say("\n");
}

/* --- The table of volumes --- */

static void widen(int *width, int needed)
{
    *width = needed > *width ? needed : *width;
}

static const char *directory_of(const struct listed_volume *volume)
{
    if (*volume->dir)
        return volume->dir;
    bool webdav = volume->kind == VOLUME_WEBDAV && volume_readable(volume->now.state) &&
                  volume->now.state != VOLUME_UNKNOWN;
    return webdav ? "(WebDAV server)" : "(not reported)";
}

/* Widens the columns for a volume. Zones are shown only if one of them differs from the name of its
 * machine. */
static void measure(void *arg, const char *machine, bool, const struct listed_volume *volume)
{
    struct table *table = arg;
    const char *zone = listed_volume_zone(volume);
    widen(&table->place_width, 2 + (int)text_characters(directory_of(volume)));
    widen(&table->name_width,
          (int)text_characters(volume_shown_name(volume->name, volume->address)));
    if (*zone && strcasecmp(zone, machine) != 0)
        widen(&table->zone_width,
              2 + ((int)text_characters(zone) > 4 ? (int)text_characters(zone) : 4));
}

/* Prints the columns up to FREE. A place that is too long for its column gets its own line. */
static void print_row(const struct table *table, int indent, const char *place, const char *name,
                      const char *state, const struct volume_condition *now)
{
    struct report_space space = report_space(now);
    SCOPED_BUF left = {};
    int padding = table->place_width - indent - (int)text_characters(place);
    say("%*s%s%s%*s  %-*s  %-9s  ", indent, "", place, padding < 0 ? "\n" : "",
        padding < 0 ? table->place_width : padding, "", table->name_width, name, state);

    progress_bytes(&left, space.free);
    if (space.known)
        say("%3" PRIu64 "%%  %6s", space.percent_used, buf_text(&left));
    else
        say("%4s  %6s", "-", "-");
}

/* Lists a disk if its volume's row does not show that it has a problem, or is nearly full. */
static void print_disk(const struct table *table, const struct listed_volume *volume,
                       const struct listed_disk *disk)
{
    struct shown_state state = report_disk_state(disk);
    bool own_problem =
        state.kind != SHOWN_UP && !report_same_state(state, report_volume_state(volume));
    bool low = report_space(&disk->now).percent_used >= REPORT_WARNING_PERCENT &&
               disk->now.total != volume->now.total;
    if (!report_disk_matters(disk) || !(own_problem || low))
        return;

    print_row(table, 4, *disk->name ? disk->name : "(root disk)", "", state.text, &disk->now);
    say("\n");
}

static void print_details(const struct table *table, const struct listed_volume *volume)
{
    struct buf text = {};
    char weight[WEIGHT_TEXT];
    buf_addf(&text, "weight %s; ", zoning_weight_text(&volume->zoning, weight));
    progress_counts(&text, "# request~ without a response since the master started",
                    (uint64_t[]){volume->now.errors});
    section_remark(table->columns, "    ", &text);

    if (strcmp(volume_shown_name(volume->name, volume->address), volume->name) != 0)
        section_line(table->columns, "    called %s in the index, logs and metrics", volume->name);
    figures_print_scrub(&table->scrubs, volume, "    ");
}

static void print_remarks(const struct table *table, const struct listed_volume *volume)
{
    struct buf text = {};
    const char *why = volume->why;
    uint64_t errors = 0;
    if (strcmp(volume->address, volume_shown_name(volume->name, volume->address)) != 0)
        section_line(table->columns, "    now at %s", volume->address);
    if (!problems_quote(table->problems, why))
        section_line(table->columns, "    %s", why);

    report_describe_removal(&text, volume);
    section_remark(table->columns, "    ", &text);

    for (size_t i = 0; i < volume->disk_count; i++)
        errors += volume->disks[i].now.errors;
    if (errors)
        progress_counts(&text, "# I/O error~ since the volume server started", &errors);
    section_remark(table->columns, "    ", &text);
}

static void print_volume(void *arg, const char *machine, bool first,
                         const struct listed_volume *volume)
{
    struct table *table = arg;
    const char *zone = listed_volume_zone(volume);
    if (first)
        say("%s\n", machine);

    print_row(table, 2, directory_of(volume), volume_shown_name(volume->name, volume->address),
              report_volume_state(volume).text, &volume->now);
    if (table->zone_width)
        say("  %s", *zone ? zone : "-");
    say("\n");

    if (volume_readable(volume->now.state))
        for (size_t i = 0; i < volume->disk_count; i++)
            print_disk(table, volume, &volume->disks[i]);
    print_remarks(table, volume);
    if (table->verbose)
        print_details(table, volume);
}

static void print_volumes(struct table *table, const struct volume_list *volumes)
{
    table->name_width = (int)text_characters("VOLUME");
    report_each_volume(volumes, measure, table);
    int available = (int)table->columns - table->name_width - table->zone_width - FIXED_COLUMNS;
    if (table->place_width > available)
        table->place_width = available;
    widen(&table->place_width, (int)text_characters(FIRST_HEADING));

    say("%-*s  %-*s  %-9s  %4s  %6s%s\n", table->place_width, FIRST_HEADING, table->name_width,
        "VOLUME", "STATE", "USED", "FREE", table->zone_width ? "  ZONE" : "");
    table->scrubs = figures_begin_scrubs();
    report_each_volume(volumes, print_volume, table);
    figures_end_scrubs(&table->scrubs);
    say("\n");
}

void layout_for_terminal(const struct store_status *status, const struct volume_list *volumes,
                         unsigned columns, bool verbose)
{
    struct table table = {.columns = columns, .verbose = verbose, .problems = &status->problems};
    struct outage_text outage_text;
    bool has_outage_text = outage_text_compose(&outage_text, status, volumes, time(NULL));
    if (has_outage_text)
        section_outage_text(status, &outage_text, columns);
    outage_text_free(&outage_text);

    bool summary_first = !has_outage_text || verbose;
    if (summary_first) {
        section_health(status, volumes, columns, verbose);
        print_summary(status, volumes, columns);
    }

    if (volumes->count)
        print_volumes(&table, volumes);
    section_tables(status, volumes);
    if (!summary_first)
        print_summary(status, volumes, columns);

    if (!verbose)
        return;
    figures_print(status);
    say("\n");
    figures_print_counters(status);
}
