/* Writes and reads the description of an account; see account_report.h. */
#include "common/protocol/reports/account_report.h"

static const char *const encryption_names[] = {"unknown", "confirmed", "ignored", "refused", NULL};

static void wire_permissions(struct wire *wire, struct prefix_permissions *may)
{
    wire_text(wire, "prefix", &may->prefix);
    wire_bool(wire, "list", &may->list);
    wire_bool(wire, "download", &may->download);
    wire_bool(wire, "write", &may->write);
    wire_bool(wire, "settings", &may->settings);
}

static void wire_report(struct wire *wire, struct account_report *report)
{
    wire_permissions(wire, &report->may);
    wire_flag(wire, "has_policies", &report->has_policies);
    wire_bool(wire, "admin", &report->admin);
    wire_bool(wire, "keys", &report->keys);
    wire_bool(wire, "overwrite", &report->overwrite);
    report->encryption = wire_choice(wire, "encryption", report->encryption, encryption_names);

    wire_text(wire, "s3", &report->s3);
    if (wire_optional(wire, "s3_direct", &report->has_s3_direct))
        wire_text(wire, "s3_direct", &report->s3_direct);
    if (wire_optional(wire, "name", &report->has_name))
        wire_text(wire, "name", &report->name);
    wire_uint_if_any(wire, "expires_ms", &report->expires_ms);

    report->prefixes = wire_open_list(wire, "prefixes", report->prefixes, &report->prefix_count,
                                      sizeof *report->prefixes);
    for (size_t i = 0; i < report->prefix_count; i++) {
        wire_open(wire, NULL);
        wire_permissions(wire, &report->prefixes[i]);
        wire_close(wire);
    }
    wire_close(wire);
}

void account_report_write(struct buf *out, struct account_report *report)
{
    struct wire wire = wire_writer(out);
    wire_report(&wire, report);
    wire_end_line(&wire);
}

void account_report_read(struct account_report *report, const struct json *json)
{
    *report = (struct account_report){.s3 = "", .s3_direct = "", .name = ""};
    struct wire wire = wire_reader(json, &report->memory);
    wire_report(&wire, report);
}
