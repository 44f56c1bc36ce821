/* Writes and reads a page of totals; see totals_report.h. */
#include "common/protocol/reports/totals_report.h"

static void wire_figures(struct wire *wire, uint64_t *figures, size_t hidden)
{
    static const char *const names[TOTAL_FIGURES] = {
        "objects",          "bytes", "unsized",    "versions",      "version_bytes",
        "unsized_versions", "parts", "part_bytes", "unsized_parts", "uploads"};
    for (size_t i = 0; i + hidden < TOTAL_FIGURES; i++)
        if (!wire->out || i <= TOTAL_BYTES || figures[i])
            wire_uint(wire, names[i], &figures[i]);
}

void wire_totals_report(struct wire *wire, struct totals_report *report)
{
    wire_bool(wire, "whole", &report->whole);
    if (wire->out && !report->whole)
        return;

    wire_bool(wire, "current", &report->current);
    wire_uint(wire, "age_seconds", &report->age_seconds);

    wire_open(wire, "total");
    wire_figures(wire, report->total, report->hidden);
    wire_close(wire);

    wire_bool(wire, "listed", &report->listed);
    wire_text(wire, "next", &report->next);

    report->folders = wire_open_list(wire, "folders", report->folders, &report->folder_count,
                                     sizeof *report->folders);
    for (size_t i = 0; i < report->folder_count; i++) {
        wire_break(wire);
        wire_open(wire, NULL);
        wire_text(wire, "prefix", &report->folders[i].prefix);
        wire_figures(wire, report->folders[i].figures, report->hidden);
        wire_close(wire);
    }
    wire_close(wire);
}
