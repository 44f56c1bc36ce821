/* Writes and reads the state of a volume server's scrub; see scrub_report.h. */
#include "common/protocol/reports/scrub_report.h"

#include "common/protocol/wire.h"

/* Hours that are out of range are read as none. */
static void wire_hours(struct wire *wire, struct wake_hours *hours)
{
    uint64_t start = hours->start, minutes = hours->minutes;
    wire_uint_if_any(wire, "wake_start", &start);
    wire_uint_if_any(wire, "wake_minutes", &minutes);
    if (start < WAKE_DAY_MINUTES && minutes <= WAKE_DAY_MINUTES)
        *hours = (struct wake_hours){.start = (uint16_t)start, .minutes = (uint16_t)minutes};
}

void wire_scrub_report(struct wire *wire, struct scrub_report *report)
{
    bool has_forced = true;
    wire_bool(wire, "running", &report->running);

    /* If a server does not say whether a round was forced, any round counts as forced, so that a
     * command that has requested one waits for it. */
    if (wire_optional(wire, "forced", &has_forced))
        wire_bool(wire, "forced", &report->forced);
    else
        report->forced = report->running;

    wire_uint(wire, "values", &report->objects);
    wire_uint(wire, "bytes", &report->bytes);
    wire_uint(wire, "damaged", &report->corrupt);
    wire_uint(wire, "total_bytes_estimate", &report->total);
    wire_uint(wire, "started", &report->started);
    wire_uint(wire, "finished", &report->finished);
    wire_uint(wire, "untold", &report->unreported);
    wire_uint(wire, "skipped", &report->skipped);

    wire_hours(wire, &report->hours);
    wire_flag(wire, "behind", &report->behind);
}

void scrub_report_write(struct buf *out, struct scrub_report report)
{
    struct wire wire = wire_writer(out);
    wire_scrub_report(&wire, &report);
    wire_close(&wire);
}

struct scrub_report scrub_report_read(const struct json *json)
{
    struct scrub_report report = {};
    struct wire wire = wire_reader(json, NULL); /* The report has no lists to allocate. */
    wire_scrub_report(&wire, &report);
    return report;
}
