/* Converts the report on the key ring to and from JSON. */
#include "common/protocol/key_ring_report.h"

#include "common/protocol/wire.h"

static void wire_report(struct wire *wire, struct key_ring_report *report)
{
    wire_text(wire, "key_ring", &report->wrapped);
    wire_text(wire, "usable_ids", &report->usable_ids);
    wire_text(wire, "obstacle", &report->obstacle);
}

void key_ring_report_write(struct buf *out, struct key_ring_report report)
{
    struct wire wire = wire_writer(out);
    wire_report(&wire, &report);
    wire_end_line(&wire);
}

struct key_ring_report key_ring_report_read(const struct json *json)
{
    struct key_ring_report report = {};
    struct wire_memory memory = {}; /* The message has no list, so nothing is allocated. */
    struct wire wire = wire_reader(json, &memory);
    wire_report(&wire, &report);
    return report;
}
