/* Prints the master's reports on an access key, and on an edit. */
#include "tools/larder/commands/keys/key_show.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "tools/larder/terminal/output.h"

static void add_fact(struct buf *out, const char *label, const char *text)
{
    buf_addf(out, "  %-13s %s\n", label, text);
}

/* Appends a cell of the table, and after the last column, the end of the line. */
static void add_cell(struct buf *out, enum bucket_use use, const char *text)
{
    size_t width = strlen(use_names[use].words);
    if (width < strlen(extent_names[EXTENT_PARTLY]))
        width = strlen(extent_names[EXTENT_PARTLY]);

    if (use + 1 < USES_SHOWN)
        buf_addf(out, "  %-*s", (int)width, text);
    else
        buf_addf(out, "  %s\n", text);
}

static void add_table(struct buf *out, const struct access_report *report)
{
    const struct bucket_uses *end = report->buckets + report->count;
    size_t width = 0, heading = out->len;
    for (const struct bucket_uses *uses = report->buckets; uses < end; uses++)
        if (access_is_shown(report, uses) && strlen(access_row_name(report, uses)) > width)
            width = strlen(access_row_name(report, uses));

    buf_addf(out, "\n%-*s", (int)width, "bucket");
    for (enum bucket_use use = 0; use < USES_SHOWN; use++)
        add_cell(out, use, use_names[use].words);
    for (size_t i = heading; i < out->len; i++)
        out->data[i] = (char)toupper((unsigned char)out->data[i]);

    bool has_partly = false;
    for (const struct bucket_uses *uses = report->buckets; uses < end; uses++) {
        if (!access_is_shown(report, uses))
            continue;

        buf_addf(out, "%-*s", (int)width, access_row_name(report, uses));
        for (enum bucket_use use = 0; use < USES_SHOWN; use++) {
            add_cell(out, use, extent_names[uses->extents[use]]);
            has_partly |= uses->extents[use] == EXTENT_PARTLY;
        }
    }
    if (has_partly)
        buf_adds(out, "\n" PARTLY_MEANS "\n");
}

static void add_report(struct buf *out, const struct access_report *report)
{
    access_add_state(out, report);
    buf_addc(out, '\n');
    access_add_facts(out, report, add_fact);
    if (report->state == STATE_WORKS && report->count)
        add_table(out, report);
}

bool key_show_run(struct client *client, const char *name, bool json, struct buf *why)
{
    struct access_report report = {};
    SCOPED_BUF out = {};
    bool ok = access_fetch(client, name, true, &report, why);
    if (ok && json) {
        struct wire wire = wire_writer(&out);
        wire_access_report(&wire, &report);
        wire_end_line(&wire);
    } else if (ok) {
        add_report(&out, &report);
    }
    wire_memory_free(&report.memory);

    say("%s", buf_text(&out));
    return ok;
}

void key_show_gains(const struct preview *preview)
{
    SCOPED_BUF text = {};
    preview_add_gains(&text, preview);

    (void)fflush(stdout); /* The result comes first. A later output_flush() reports any error. */
    if (preview->has_failed)
        output_note("The master could not tell whether this change gives anyone new access.");
    else if (text.len)
        output_note(text.data);
}
