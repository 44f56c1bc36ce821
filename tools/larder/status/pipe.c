/* The layout of `larder status` for scripts. */
#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/placement/zoning.h"
#include "tools/larder/api/report.h"
#include "tools/larder/status/figures.h"
#include "tools/larder/status/layouts.h"
#include "tools/larder/status/leader.h"
#include "tools/larder/status/sections.h"
#include "tools/larder/terminal/output.h"

/* Prints the FREE and ERRORS columns of a volume or disk, and pads the latter to `width`. WebDAV
 * volumes report no free space. */
static void print_space(const struct volume_condition *now, int width)
{
    SCOPED_BUF text = {};
    if (now->total)
        figures_add_bytes_of(&text, now->free, now->total);
    else
        buf_addc(&text, '-');
    say(" %-16s %-*" PRIu64, buf_text(&text), width, now->errors);
}

/* Returns "-" for an empty text, so that no column is empty. */
static const char *or_dash(const char *text)
{
    return *text ? text : "-";
}

/* Returns the state for a volume's line, as one word. A running volume is full if no disk has space
 * left. */
static const char *state_for_scripts(const struct listed_volume *volume)
{
    bool any_full = false, any_up = false;
    for (size_t i = 0; i < volume->disk_count; i++) {
        any_full |= volume->disks[i].now.state == VOLUME_FULL;
        any_up |= volume->disks[i].now.state == VOLUME_UP && *volume->disks[i].name;
    }

    bool is_full = volume->now.state == VOLUME_UP && any_full && !any_up;
    if (is_full)
        return volume_state_text(VOLUME_FULL);
    struct shown_state state = report_volume_state(volume);
    return state.kind == SHOWN_DISK_DOWN ? "disk-down" : or_dash(state.text);
}

/* Returns whether the disk is in the same state as its volume. Disks have no state "lost", so a
 * disk that is down matches a volume that is lost. */
static bool shares_state(const struct listed_volume *volume, const struct listed_disk *disk)
{
    if (disk->now.state == VOLUME_UNRECOGNIZED)
        return strcmp(disk->now.state_text, volume->now.state_text) == 0;
    return disk->now.state == (volume->now.state == VOLUME_LOST ? VOLUME_DOWN : volume->now.state);
}

/* Prints a line for a disk, unless it is up or has the same state as its volume. The volume's
 * own directory, which has no name, is listed only if it is down. */
static void print_disk(const struct listed_volume *volume, const struct listed_disk *disk)
{
    const char *name = disk->name;
    if (!*name && (disk->stalled || disk->now.state != VOLUME_DOWN))
        return;
    if (!disk->stalled && (disk->now.state == VOLUME_UP || shares_state(volume, disk)))
        return;

    say("  %c%-30s %-10s %-8s", *name ? '/' : '(', *name ? name : "its disk)",
        or_dash(report_disk_state(disk).text), "");
    print_space(&disk->now, 0);
    say("\n");
}

/* Returns true if any volume has a zone or a weight. */
static bool has_zones_or_weights(const struct volume_list *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        if (*listed_volume_zone(&volumes->items[i]) ||
            zoning_weight(&volumes->items[i].zoning) != WEIGHT_ONE)
            return true;
    return false;
}

/* Prints the WEIGHT and ZONE columns. They come last, so that the other columns have the same
 * position in every store. */
static void print_weight_and_zone(const struct listed_volume *volume)
{
    char weight[WEIGHT_TEXT];
    say(" %-8s %s", zoning_weight_text(&volume->zoning, weight),
        or_dash(listed_volume_zone(volume)));
}

/* The master reports "plain" also for a volume that has not responded since the master started. */
static const char *shown_kind(const struct listed_volume *volume)
{
    bool is_unseen = volume_offline(volume->now.state) || volume->now.state == VOLUME_UNKNOWN;
    return is_unseen && volume->kind == VOLUME_WEBDAV ? "-" : or_dash(volume->kind_text);
}

static void print_volumes(const struct volume_list *volumes)
{
    struct scrub_lines scrubs = figures_begin_scrubs();
    struct buf text = {};
    bool wide = has_zones_or_weights(volumes);

    say("%-33s %-10s %-8s %-16s %s\n", "VOLUME", "STATE", "KIND", "FREE",
        wide ? "ERRORS WEIGHT   ZONE" : "ERRORS");
    for (size_t i = 0; i < volumes->count; i++) {
        const struct listed_volume *volume = &volumes->items[i];
        say("%-33s %-10s %-8s", or_dash(volume->name), state_for_scripts(volume),
            shown_kind(volume));
        print_space(&volume->now, wide ? (int)strlen("ERRORS") : 0);
        if (wide)
            print_weight_and_zone(volume);
        say("\n");

        if (strcmp(volume->address, volume->name) != 0)
            say("  at %s\n", volume->address);
        if (*volume->why)
            say("  %s\n", volume->why);
        for (size_t n = 0; n < volume->disk_count; n++)
            print_disk(volume, &volume->disks[n]);
        figures_print_scrub(&scrubs, volume, "  ");
        report_describe_removal(&text, volume);
        section_remark(0, "  ", &text);
    }

    say("\n");
    figures_end_scrubs(&scrubs);
}

static bool has_errors(const struct volume_list *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        if (volumes->items[i].now.errors)
            return true;
    return false;
}

/* Prints further "NAME VALUE" lines. They follow the figures, where they disturb no table. */
static void print_remarks(const struct store_status *status, const struct volume_list *volumes)
{
    struct buf text = {};
    report_describe_count(&text, status);
    section_remark(0, "key_count            ", &text);
    report_describe_fit(&text, status, progress_bytes);
    section_remark(0, "space                ", &text);
    leader_describe_erasure(&text, status);
    section_remark(0, "erasure              ", &text);
    report_describe_low_space(&text, status, volumes);
    section_remark(0, "warning              ", &text);
    report_describe_encryption(&text, volumes);
    section_remark(0, "encryption           ", &text);
    report_advise_backup(&text, status);
    section_remark(0, "advice               ", &text);
    report_advise_alerts(&text, status);
    section_remark(0, "advice               ", &text);
    if (has_errors(volumes))
        say("%-20s ERRORS counts requests without a response since the master started\n", "legend");
}

void layout_for_pipe(const struct store_status *status, const struct volume_list *volumes)
{
    section_health(status, volumes, 0, true);
    if (*status->verdict)
        say("\n");
    print_volumes(volumes);
    section_tables(status, NULL);
    figures_print(status);
    print_remarks(status, volumes);
    say("\n");
    figures_print_counters(status);
}
