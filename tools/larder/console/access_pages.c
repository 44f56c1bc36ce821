/* This file renders the master's reports on an access key, and on an edit. */
#include "tools/larder/console/access_pages.h"

#include "tools/larder/console/html.h"
#include "tools/larder/console/visit.h"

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
    SCOPED_BUF state = {};
    access_add_state(&state, report);

    page_begin(page, report->access_key);
    html(out, "<section id=place><h1>$t</h1></section>\n<section><p>$t</p>", report->access_key,
         buf_text(&state));
    access_add_facts(out, report, add_fact);
    html(out, "</section>\n");

    if (report->state == STATE_WORKS)
        add_table(out, report);
    html(out, "<p><a href=/access-keys>All access keys</a></p></main>\n");
}

/* Returns the question about a withheld edit. `gains` receives its details. */
static struct question question_about(const struct preview *preview, struct buf *gains)
{
    preview_add_gains(gains, preview);

    const char *effect = "This change replaces the access key's list of buckets.";
    if (preview->has_failed)
        effect = "The master could not tell whether this change opens more buckets. A built-in "
                 "policy covers all buckets.";
    else if (preview->report.drops_limit)
        effect = "Some buckets are out of reach so far, and this change opens them.";

    return (struct question){.title = "Drop the bucket limit?",
                             .consequence = effect,
                             .details = buf_text(gains),
                             .button = "Drop the limit"};
}

static bool is_accepted(const struct preview *preview, const void *visit)
{
    SCOPED_BUF gains = {};
    const struct question question = question_about(preview, &gains);
    return visit_has_accepted(visit, &question);
}

struct preview access_guard(const struct visit *visit, bool drops_limit)
{
    return (struct preview){.withhold = drops_limit ? WITHHOLD_ALWAYS : WITHHOLD_IF_LIMIT_DROPS,
                            .is_accepted = is_accepted,
                            .arg = visit};
}

void access_confirm(struct visit *visit, const struct preview *preview)
{
    SCOPED_BUF gains = {};
    const struct question question = question_about(preview, &gains);
    visit_ask(visit, &question);
}
