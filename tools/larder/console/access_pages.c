/* This file renders the master's reports on an access key, and on an edit. */
#include "tools/larder/console/access_pages.h"

#include <string.h>

#include "common/format/network/query.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/visit.h"

#define CONFIRMED "confirmed"

static void add_fact(struct buf *out, const char *label, const char *text)
{
    html(out, "<p>$t <b>$t</b></p>", label, text);
}

static void add_table(struct buf *out, const struct access_report *report)
{
    html(out, "<section id=access class='card stacked'><table><thead><tr><th>Bucket");
    for (enum bucket_use use = 0; use < USES_SHOWN; use++)
        html(out, "<th class=text>$t", use_names[use].title);
    html(out, "<tbody>");

    for (size_t i = 0; i < report->count; i++) {
        const struct bucket_uses *uses = &report->buckets[i];
        if (!access_is_shown(report, uses))
            continue;

        html(out, "\n<tr><td><b>$t</b>", access_row_name(report, uses));
        for (enum bucket_use use = 0; use < USES_SHOWN; use++) {
            html(out, "<td class=text data-label='$t'>", use_names[use].title);
            html(out, uses->extents[use] == EXTENT_NO ? "$t" : "<b>$t</b>",
                 extent_names[uses->extents[use]]);
        }
    }
    html(out, "\n</table></section><footer>$t</footer>", PARTLY_MEANS);
}

void page_access(struct console_page *page, const struct access_report *report)
{
    struct buf *out = &page->out;
    SCOPED_BUF state = BUF_INIT;
    access_add_state(&state, report);

    page_begin(page, report->access_key);
    html(out, "<section id=place><h1>$t</h1></section>\n<section><p>$t</p>", report->access_key,
         buf_text(&state));
    access_add_facts(out, report, add_fact);
    html(out, "</section>\n");

    if (report->state == STATE_WORKS)
        add_table(out, report);
    html(out, "<p><a href=/access-keys>All access keys</a></p></main>\n");
    out->failed |= !buf_ok(&state);
}

struct preview access_guard(const struct visit *visit, bool drops_limit)
{
    if (visit_has(visit, CONFIRMED))
        return (struct preview){.withhold = WITHHOLD_NEVER};
    return (struct preview){.withhold = drops_limit ? WITHHOLD_ALWAYS : WITHHOLD_IF_LIMIT_DROPS};
}

/* Appends a hidden input for each field of the form that was sent. */
static void repeat_fields(struct buf *out, const struct buf *form)
{
    struct parameter field;
    for (size_t at = 0; query_next(buf_text(form), form->len, &at, &field);) {
        SCOPED_BUF name = BUF_INIT, value = BUF_INIT;
        buf_add(&name, field.name, field.name_len);
        for (size_t i = 0; i < field.value_len; i++)
            buf_addc(&value, field.value[i] == '+' ? ' ' : field.value[i]);
        long len = value.len ? key_decode(value.data, value.len, value.data, value.len) : 0;
        out->failed |= len < 0 || !buf_ok(&name) || !buf_ok(&value);

        /* The value must come back unchanged, whereas html() would replace unprintable bytes. */
        html(out, "<input type=hidden name='$t' value='", buf_text(&name));
        for (long i = 0; i < len; i++)
            if (strchr("&<>'\"", value.data[i]))
                buf_addf(out, "&#%d;", value.data[i]);
            else
                buf_addc(out, value.data[i]);
        html(out, "'>");
    }
}

void access_confirm(struct visit *visit, const struct preview *preview)
{
    struct buf *out = &visit->page.out;
    SCOPED_BUF gains = BUF_INIT;
    preview_add_gains(&gains, preview);

    const char *effect = "This change replaces the access key's list of buckets.";
    if (preview->has_failed)
        effect = "The master could not tell whether this change opens more buckets. A built-in "
                 "policy covers all buckets.";
    else if (preview->report.drops_limit)
        effect = "Some buckets are out of reach so far, and this change opens them.";

    visit->request->status = 200;
    page_begin(&visit->page, "Confirm");
    html(out,
         "<section id=confirm class=panel><h1>Drop the bucket limit?</h1><p>$t Nothing has been "
         "saved yet.</p>",
         effect);
    if (gains.len)
        html(out, "<pre>$l</pre>", gains.data);

    html(out, "<form class=buttons method=post action='$t?" CONFIRMED "'>",
         buf_text(&visit->request->path));
    repeat_fields(out, &visit->request->form);
    html(out, "<a href=/access-keys>Cancel</a><button class='primary bad'>Drop the "
              "limit</button></form></section></main>\n");
    out->failed |= !buf_ok(&gains);
}
