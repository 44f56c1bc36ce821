/* This file renders the counts of requests, on the Traffic page and on the overview. The graph is
 * an inline SVG without styles, because the Content-Security-Policy would block them. */
#include "tools/larder/console/traffic_section.h"

#include "tools/larder/api/refused.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/store.h"

enum { BAR_STEP = 10, GRAPH_HEIGHT = 60 };

/* Appends a bar for each minute. Even a single request gets a visible bar. */
static void add_bars(struct buf *out, const struct traffic_report *report,
                     enum traffic_figure figure, uint64_t peak)
{
    html(out, "<path class=$t d='M0 0", figure == TRAFFIC_ERRORS ? "bad" : "busy");
    for (uint64_t i = 0; i < TRAFFIC_MINUTES; i++) {
        uint64_t height = (report->minutes[i][figure] * GRAPH_HEIGHT + peak - 1) / peak;
        if (height)
            html(out, "M$i $i v-$i", i * BAR_STEP + BAR_STEP / 2, (uint64_t)GRAPH_HEIGHT, height);
    }
    html(out, "'></path>");
}

static void add_graph(struct buf *out, const struct traffic_report *report)
{
    uint64_t peak = 0;
    for (size_t i = 0; i < TRAFFIC_MINUTES; i++)
        if (peak < report->minutes[i][TRAFFIC_REQUESTS])
            peak = report->minutes[i][TRAFFIC_REQUESTS];
    if (!peak) {
        html(out, "<p class=empty>There were no requests.</p>");
        return;
    }

    html(out,
         "<figure><svg role=img aria-label='Requests and errors per minute' "
         "viewBox='0 0 $i $i' preserveAspectRatio=none>",
         (uint64_t)TRAFFIC_MINUTES * BAR_STEP, (uint64_t)GRAPH_HEIGHT);
    add_bars(out, report, TRAFFIC_REQUESTS, peak);
    add_bars(out, report, TRAFFIC_ERRORS, peak);
    html(out,
         "</svg><figcaption><small>An hour ago</small><small><span class='state busy'>up to $n "
         "request$p per minute</span> <span class='state bad'>errors</span></small>"
         "<small>Now</small></figcaption></figure>",
         peak);
}

static void add_rows(struct buf *out, const struct traffic_rows *rows, const char *heading)
{
    if (!rows->count)
        return;
    html(out,
         "<table><thead><tr><th>$t<th>Requests<th>Errors<th class=wide>Received"
         "<th class=wide>Sent<tbody>",
         heading);
    for (const struct traffic_row *row = rows->list; row < rows->list + rows->count; row++)
        html(out, "<tr><td>$t<td>$n<td>$n<td class=wide>$b<td class=wide>$b", row->name,
             row->figures[TRAFFIC_REQUESTS], row->figures[TRAFFIC_ERRORS],
             row->figures[TRAFFIC_RECEIVED], row->figures[TRAFFIC_SENT]);
    html(out, "</table>\n");
}

static void add_refusals(struct buf *out, const struct traffic_report *report)
{
    html(out, "<section id=refusals><h2>Latest refusals</h2><div class=card>");
    if (!report->refusal_count)
        html(out, "<p class=empty>No request was refused.</p>");

    for (size_t i = 0; i < report->refusal_count; i++) {
        const struct traffic_refusal *refusal = &report->refusals[i];
        SCOPED_BUF request = {};
        SCOPED_BUF rule = {};
        refused_describe_request(&request, refusal);
        refused_describe_rule(&rule, refusal);
        html(out,
             "<div class=work><p>$t<small>$t: "
             "$t</small><small>$t</small></p><small>$d</small></div>\n",
             buf_text(&request), refusal->texts[REFUSED_ERROR], refusal->texts[REFUSED_REASON],
             buf_text(&rule), refusal->time_ms);
    }
    html(out, "</div></section>\n");
}

/* Starts the section, and says which counts are missing. If all are, it ends the section and
 * returns false. */
static bool begin_section(struct buf *out, const struct survey *survey)
{
    const struct traffic_report *report = &survey->traffic;
    html(out, "<section id=traffic><h2>Requests in the last hour</h2><div class=card>");
    if (!survey->has_traffic) {
        html(out, "<p class=empty>The master has not sent its counts.</p></div></section>\n");
        return false;
    }

    for (size_t i = 0; i < report->gap_count; i++)
        html(
            out,
            "<div class=work><p class='problem care'>The requests of $t are missing. $s.</p></div>",
            report->gaps[i].master, report->gaps[i].why);
    return true;
}

void page_traffic(struct console_page *page, const struct survey *survey)
{
    struct buf *out = &page->out;
    const struct traffic_report *report = &survey->traffic;
    page_begin(page, "Traffic");
    html(out, "<section id=place><h1>Traffic</h1></section>\n");

    if (begin_section(out, survey)) {
        add_graph(out, report);
        add_rows(out, &report->groups[TRAFFIC_BY_ACCESS_KEY], "Access key");
        add_rows(out, &report->groups[TRAFFIC_BY_BUCKET], "Bucket");
        html(out, "</div></section>\n");
        add_refusals(out, report);
    }
    html(out, "</main>\n");
}

void traffic_section_add(struct buf *out, const struct survey *survey)
{
    const struct traffic_report *report = &survey->traffic;
    const struct traffic_rows *clients = &report->groups[TRAFFIC_BY_ACCESS_KEY];
    uint64_t sum[TRAFFIC_FIGURES] = {};
    if (!begin_section(out, survey))
        return;

    for (size_t i = 0; i < TRAFFIC_MINUTES; i++)
        traffic_figures_add(sum, report->minutes[i]);
    html(out, "<div id=traffic-summary class=work><p>$n request$p, with $n error$p.",
         sum[TRAFFIC_REQUESTS], sum[TRAFFIC_ERRORS]);
    if (clients->count)
        html(out, " The busiest client is <b>$t</b>.", clients->list[0].name);
    if (report->refusal_count)
        html(out, "<small>Latest refusal: $d</small>", report->refusals[0].time_ms);
    html(out, "</p><a href=/traffic>Clients and refusals</a></div></div></section>\n");
}
