/* Restarts `larder server` with a request in its home directory; see restart.h. */
#include "tools/larder/commands/machine/restart.h"

#include "common/base/loop.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { POLL_MS = 100, WAIT_MS = 5 * 60 * 1000 };

/* Returns the home directory that the last start has reported, or NULL if that disk has failed. */
static const char *find_home(const struct job *job)
{
    const char *dir = disk_survey_find_file(&job->survey, REPORT_FILE);
    if (!dir)
        return NULL;

    struct settings_report report;
    const struct disk *home = NULL;
    if (!settings_report_open(&report, dir))
        home = disk_survey_find_disk(&job->survey, string_member(report.json, "home"));
    settings_report_close(&report);
    return home && disk_survey_condition(&job->survey, home) == DISK_WORKS ? home->path : NULL;
}

bool restart_needs_operator(const struct job *job)
{
    return !job->service.has_unit && (job->service.is_stopped || !find_home(job));
}

static bool ask_server(const char *home)
{
    output_note("Restarting 'larder server'.");
    if (!job_request_create(home, JOB_REQUEST_RESTART, ""))
        return false;

    uint64_t until_ms = loop_now_ms() + WAIT_MS;
    while (job_request_is_waiting(home, JOB_REQUEST_RESTART) && loop_now_ms() < until_ms)
        interrupt_sleep(POLL_MS);

    bool has_reacted = !job_request_is_waiting(home, JOB_REQUEST_RESTART);
    if (!has_reacted)
        output_error("'larder server' has not restarted. If you have upgraded larder since it "
                     "started, restart it yourself. Otherwise, correct the cause that its log "
                     "shows. Then run this command again");
    job_request_withdraw(home, JOB_REQUEST_RESTART);
    return has_reacted;
}

bool restart_by_request(const struct job *job)
{
    const char *home = find_home(job);
    if (home && job->service.is_active)
        return ask_server(home);

    output_error("'larder server' is not running with its disks. Start it, and run this command "
                 "again");
    return false;
}
