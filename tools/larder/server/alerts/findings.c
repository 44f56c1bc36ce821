/* Collects the problems with the functions of `larder status`. An outage counts as one problem for
 * each of its causes, so its consequences cause no further messages. */
#include "tools/larder/server/alerts/findings.h"

#include <ctype.h>
#include <string.h>
#include <time.h>

#include "common/base/hashes/crc.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/api/report.h"
#include "tools/larder/diagnosis/outage.h"
#include "tools/larder/diagnosis/outage_text.h"

/* Discord refuses a message of more than 2,000 characters. */
enum { DETAILS_MAX = 1500 };

static bool has_id(const struct alert_check *check, uint64_t id)
{
    for (size_t i = 0; i < check->count; i++)
        if (check->problems[i].id == id)
            return true;
    return false;
}

/* Adds a problem whose ID follows from `name`. Problems with the same name get consecutive IDs. */
static void add(struct alert_findings *findings, const char *name, struct alert_problem problem)
{
    struct alert_check *check = &findings->check;
    problem.id = crc32c_update(0, name, strlen(name));
    while (has_id(check, problem.id))
        problem.id++;
    if (check->count < ALERT_PROBLEMS_MAX)
        check->problems[check->count++] = problem;
}

static void add_lines(struct buf *text, const char *problem, const char *advice)
{
    buf_addf(text, "Problem: %s.\n", problem);
    if (*advice)
        buf_addf(text, "%s.\n", advice);
}

/* --- The master's problems --- */

/* The operator knows of an acknowledged loss, and a message cannot report its own failure. */
static bool deserves_alert(const struct status_problem *problem)
{
    return problem->code != PROBLEM_CODE_LOSS_ACKNOWLEDGED &&
           problem->code != PROBLEM_CODE_ALERTS_FAIL;
}

/* The name omits the effect and all numbers, because they change while the problem lasts. */
static void name_problem(struct buf *name, const struct status_problem *problem)
{
    buf_addf(name, "problem %d %s", (int)problem->code, problem->subject);
    if (problem->code != PROBLEM_CODE_NONE || *problem->subject)
        return;

    for (const char *at = problem->problem; *at; at++)
        if (!isdigit((unsigned char)*at))
            buf_add(name, at, 1);
}

/* Adds a problem for each digit of the count, so that a much larger loss is reported at once. */
static void add_unreadable(struct alert_findings *findings, uint64_t count)
{
    for (; count; count /= 10)
        add(findings, "unreadable",
            (struct alert_problem){.effect = HEALTH_SOME_READS, .is_urgent = true});
}

static void add_problems(struct alert_findings *findings, const struct store_status *status,
                         const struct volume_list *volumes)
{
    const struct status_problems *problems = &status->problems;
    enum health_effect worst = problems->count ? problems->list[0].refuses : HEALTH_WARNING;
    SCOPED_BUF name = {};
    struct outage outage;
    bool has_outage = outage_find(&outage, status, volumes);

    for (size_t i = 0; has_outage && i < outage.count; i++) {
        const struct cause *cause = &outage.causes[i];
        buf_clear(&name);
        buf_addf(&name, "cause %d %s", (int)cause->kind, cause->address);
        add(findings, buf_text(&name), (struct alert_problem){.effect = worst});
    }

    for (size_t i = 0; i < problems->count; i++) {
        const struct status_problem *problem = &problems->list[i];
        if (!deserves_alert(problem) || (has_outage && outage_explains(&outage, problem)))
            continue;

        buf_clear(&name);
        name_problem(&name, problem);
        add(findings, buf_text(&name), (struct alert_problem){.effect = problem->refuses});
    }

    outage_free(&outage);
}

static void describe_problems(struct buf *text, const struct store_status *status,
                              const struct volume_list *volumes)
{
    const struct status_problems *problems = &status->problems;
    struct outage_text outage;
    if (outage_text_compose(&outage, status, volumes, time(NULL))) {
        buf_addf(text, "%s\n%s\n%s\n", buf_text(&outage.cause), buf_text(&outage.consequences),
                 buf_text(&outage.step));
        for (size_t i = 0; i < outage.other_count; i++)
            add_lines(text, buf_text(&outage.others[i].problem),
                      buf_text(&outage.others[i].advice));
    } else {
        for (size_t i = 0; i < problems->count; i++)
            if (deserves_alert(&problems->list[i]) && !problems_is_repetition(problems, i))
                add_lines(text, problems->list[i].problem,
                          outage_text_advice(status, &problems->list[i]));
    }
    outage_text_free(&outage);
}

/* --- The warnings that `larder status` adds --- */

static void add_backups(struct alert_findings *findings, const struct offsite_copies *copies)
{
    for (size_t i = 0; i < copies->count; i++) {
        const struct offsite_copy *copy = &copies->list[i];
        SCOPED_BUF name = {}, problem = {}, advice = {};
        if (!copy->overdue && !copy->failing)
            continue;

        buf_addf(&name, "backup %s", copy->name);
        add(findings, buf_text(&name), (struct alert_problem){.effect = HEALTH_WARNING});
        findings->check.is_well = false;

        buf_adds(&problem, "the offsite copy ");
        offsite_describe(&problem, copy);
        offsite_advise(&advice, copy);
        add_lines(&findings->text, buf_text(&problem), buf_text(&advice));
    }
}

static void add_low_space(struct alert_findings *findings, const struct store_status *status,
                          const struct volume_list *volumes)
{
    SCOPED_BUF warning = {};
    report_describe_low_space(&warning, status, volumes);
    if (!warning.len)
        return;

    add(findings, "space", (struct alert_problem){.effect = HEALTH_WARNING});
    add_lines(&findings->text, buf_text(&warning), "");
}

/* --- The interface --- */

/* A master that has just started does not know all problems yet. */
static bool is_complete(const struct store_status *status, const struct volume_list *volumes)
{
    for (size_t i = 0; i < volumes->count; i++)
        if (volumes->items[i].now.state == VOLUME_UNKNOWN)
            return false;
    return status->census.whole && !status->offsite_unknown;
}

void alert_findings_collect(struct alert_findings *findings, const struct store_status *status,
                            const struct volume_list *volumes)
{
    if (!status) {
        add(findings, "no master", (struct alert_problem){.effect = HEALTH_ALL});
        add_lines(&findings->text, "no master of the store responds to this machine",
                  "Check that the store's machines are running, and read the log of 'larder "
                  "server' on them");
        return;
    }

    findings->check.is_complete = is_complete(status, volumes);
    findings->check.is_well = report_is_healthy(status, volumes);
    findings->has_failing_sender =
        problems_find(&status->problems, PROBLEM_CODE_ALERTS_FAIL) != NULL;

    add_unreadable(findings, status->census.unreadable);
    add_problems(findings, status, volumes);
    describe_problems(&findings->text, status, volumes);
    add_backups(findings, &status->offsite);
    add_low_space(findings, status, volumes);
}

void alert_findings_describe(const struct alert_findings *findings, enum alert_event event,
                             const char *host, struct buf *out)
{
    static const char *const summaries[] = {
        [ALERT_NOTHING] = "nothing has changed",
        [ALERT_BEGUN] = "the store has a problem",
        [ALERT_WORSE] = "the store's condition has got worse",
        [ALERT_REMINDER] = "the store still has a problem",
        [ALERT_PARTLY_OVER] = "a problem is over, but the store still has another",
        [ALERT_OVER] = "the problem is over, and the store is healthy again"};
    buf_addf(out, "larder on %s: %s.\n", host, summaries[event]);
    if (event == ALERT_OVER)
        return;

    /* Keep the complete lines that fit. */
    const char *details = buf_text(&findings->text);
    size_t len = findings->text.len < DETAILS_MAX ? findings->text.len : DETAILS_MAX;
    while (len && details[len - 1] != '\n')
        len--;
    buf_add(out, details, len);
    if (len < findings->text.len)
        buf_adds(out, "'larder status' shows the rest.\n");
}
