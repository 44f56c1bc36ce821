/* Implements `larder top`, which shows who uses the store, and who is refused. */
#include <stdcountof.h>
#include <time.h>

#include "common/base/buf.h"
#include "common/format/network/url.h"
#include "common/protocol/reports/traffic_report.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/refused.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

struct top {
    char *master;
    unsigned minutes, limit;
    unsigned sort; /* An enum traffic_figure. */
    bool json;
};

static void print_time(uint64_t ms)
{
    char text[64] = "";
    time_t when = (time_t)(ms / 1000);
    struct tm tm;
    if (localtime_r(&when, &tm))
        (void)strftime(text, sizeof text, "%F %T %Z", &tm);
    say("%s", text);
}

/* Prints a table of requests per access key or bucket. The name comes last, because it can be long
 * and contain spaces. */
static void print_rows(const struct traffic_rows *rows, const char *heading)
{
    say("\n%11s%11s%11s%11s  %s\n", "REQUESTS", "ERRORS", "RECEIVED", "SENT", heading);
    for (size_t i = 0; i < rows->count; i++) {
        for (enum traffic_figure figure = 0; figure < TRAFFIC_FIGURES; figure++) {
            SCOPED_BUF text = {};

            /* The figures from TRAFFIC_RECEIVED on are bytes, and the earlier ones are counts. */
            if (figure < TRAFFIC_RECEIVED)
                progress_number(&text, rows->list[i].figures[figure]);
            else
                progress_bytes(&text, rows->list[i].figures[figure]);
            say(" %10s", buf_text(&text));
        }
        say("  %s\n", rows->list[i].name);
    }
}

static void print_refusal(const struct traffic_refusal *refusal)
{
    SCOPED_BUF request = {};
    SCOPED_BUF rule = {};
    refused_describe_request(&request, refusal);
    refused_describe_rule(&rule, refusal);
    print_time(refusal->time_ms);
    say("  %s\n  %s: %s\n", buf_text(&request), refusal->texts[REFUSED_ERROR],
        refusal->texts[REFUSED_REASON]);
    if (rule.len)
        say("  %s\n", buf_text(&rule));
}

static void print_text(const struct traffic_report *report)
{
    bool has_requests = report->groups[TRAFFIC_BY_ACCESS_KEY].count;
    say("%s since ", has_requests ? "Requests" : "No requests");
    print_time(report->since_ms);
    say("%s\n", has_requests ? ":" : ".");
    if (has_requests) {
        print_rows(&report->groups[TRAFFIC_BY_ACCESS_KEY], "ACCESS KEY");
        print_rows(&report->groups[TRAFFIC_BY_BUCKET], "BUCKET");
    }

    say("\n%s\n", report->refusal_count ? "Latest refusals:" : "No recent refusals.");
    for (size_t i = 0; i < report->refusal_count; i++)
        print_refusal(&report->refusals[i]);
}

/* Prints the busiest rows and the latest refusals. Returns false if the output has failed, or if
 * the counts of a master are missing. */
static bool print_report(const struct top *top, struct traffic_report *report)
{
    SCOPED_BUF json = {};
    for (size_t i = 0; i < TRAFFIC_GROUPS; i++)
        traffic_rows_rank(&report->groups[i], (enum traffic_figure)top->sort, top->limit);
    if (report->refusal_count > top->limit)
        report->refusal_count = top->limit;

    if (top->json) {
        report->process = 0;
        traffic_report_write(report, &json);
        say("%s", buf_text(&json));
    } else {
        print_text(report);
    }

    bool is_printed = output_flush();
    for (size_t i = 0; i < report->gap_count; i++)
        output_error("the requests of %s are missing, because %s", report->gaps[i].master,
                     report->gaps[i].why);
    return is_printed && !report->gap_count;
}

static int show_top(void *arg, char *const *, int)
{
    const struct top *top = arg;
    SCOPED_CLIENT *client = client_new(top->master);
    SCOPED_BUF path = {};
    struct traffic_report report;
    enum status st;
    bool ok = false;
    if (!client)
        return EXIT_TROUBLE;

    buf_adds(&path, ROUTE_TRAFFIC);
    url_put_uint(&path, "minutes", top->minutes);
    struct json *json = client_get_json(client, path.data, &st);

    if (traffic_report_take(&report, json))
        ok = print_report(top, &report);
    else
        client_explain(client, st, "get the counts of requests", NULL);

    wire_memory_free(&report.memory);
    return ok ? EXIT_OK : EXIT_FAILED;
}

int top_run(int argc, char **argv)
{
    struct top top = {.minutes = 5, .limit = 10};
    const struct option_spec options[] = {
        MASTER_OPTION(top.master),
        {"minutes", 0, OPTION_UNSIGNED, &top.minutes, 1, TRAFFIC_MINUTES, NULL, "MINUTES",
         "count the requests of the last MINUTES, up to 60 (default: 5)"},
        {"sort", 0, OPTION_CHOICE, &top.sort, 0, 0, "requests|errors|received|sent", "COLUMN",
         "sort by requests, errors, received or sent (default: requests)"},
        {"limit", 'n', OPTION_UNSIGNED, &top.limit, 1, 100000, NULL, "N",
         "show N access keys, buckets and refusals (default: 10)"},
        {"json", 0, OPTION_FLAG, &top.json, 0, 0, NULL, NULL, "print one JSON document"},
    };

    const struct option_program program = {
        "larder top", "",
        "Shows the busiest access keys and buckets across all machines, and the latest refused\n"
        "requests with their reasons. It needs the admin permission for the whole store.\n"
        "RECEIVED is what clients have uploaded. SENT is what they have downloaded, except\n"
        "directly from a volume server, as 'larder get' does. See larder-access-log(7).\n"
        "Exit status: 0 success, 1 the counts of a master are missing, 2 usage error.\n"
        "\n"
        "Examples:\n"
        "  # Find the busiest client, or find out why a client gets 403.\n"
        "  larder top\n"
        "  # Show who has uploaded the most in the last hour.\n"
        "  larder top --minutes 60 --sort received",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 0, 0, show_top, &top);
}
