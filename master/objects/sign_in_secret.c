/* Creates the stored sign-in secret if it is missing, and replaces it to end all sessions. */
#include "master/objects/sign_in_secret.h"

#include "common/access/accounts/credentials.h"
#include "common/access/web_session.h"
#include "common/base/idle.h"
#include "common/base/log.h"
#include "master/accounts/accounts.h"
#include "master/config.h"
#include "master/context.h"
#include "master/timed_job.h"

enum { CHECK_MS = 500 };

struct sign_in_secret_job {
    struct timed_job timed;
    struct accounts_change change;
    enum status logged; /* The result of the last attempt, so that an error is logged only once. */
};

/* Returns whether the first import of a credentials file is still to come. It follows other rules
 * (account_merge.h), so it must precede any change. */
static bool awaits_import(const struct master *master, const struct account_table *table)
{
    return master->config->credentials_role != SOURCE_SEPARATE && !table->revision;
}

enum status sign_in_secret_replace(void *arg, struct account_table *table, struct buf *why)
{
    const struct master *master = ((struct accounts_change *)arg)->worker->master;
    if (!account_table_line(table, WEB_SECRET_ENTRY) &&
        (!master->issuer || awaits_import(master, table))) {
        buf_adds(why, master->issuer
                          ? "the store has no sign-in secret yet, so it has no sessions"
                          : "the master has no --oidc-issuer, so it has no such sessions");
        return ST_CONDITION;
    }

    /* A provisional table keeps its revision, so that a newer mirror can still replace it. The
     * commit raises the revision by one, so it is first set back to the horizon. */
    table->follows_mirror = account_table_is_provisional(table) && table->revision;
    if (table->follows_mirror)
        table->revision = table->horizon;
    return web_session_replace_secret(table) ? ST_OK : ST_IO;
}

static enum status create(void *arg, struct account_table *table, struct buf *why)
{
    struct sign_in_secret_job *job = arg;
    if (account_table_line(table, WEB_SECRET_ENTRY))
        return ST_OK;
    return sign_in_secret_replace(&job->change, table, why);
}

static void set_timer(struct sign_in_secret_job *job)
{
    job->timed.running = false;
    if (!job->timed.stopped)
        loop_timer_set(job->timed.timer, idle_delay_ms(CHECK_MS));
}

static void created(void *arg, enum status st, const char *why, const struct account_table *)
{
    struct sign_in_secret_job *job = arg;
    if (st && st != job->logged)
        log_event(LOG_INFO, "oidc", "event=sign-in-secret-delayed error=\"%s\"",
                  why ? why : status_text(st));
    job->logged = st;
    set_timer(job);
}

static void tick(void *arg)
{
    struct sign_in_secret_job *job = arg;
    struct master *master = job->timed.worker->master;
    accounts_refresh(master);

    bool is_needed = master_may_write(master) && !master->config->founding &&
                     !credentials_why_incomplete(master->credentials) &&
                     !web_session_has_secret(master->credentials);
    job->timed.running = is_needed;
    if (is_needed)
        accounts_change(&job->change);
    else
        set_timer(job);
}

struct sign_in_secret_job *sign_in_secret_job_new(struct worker *worker)
{
    struct sign_in_secret_job *job = timed_job_new(sizeof *job, worker, tick, 0);
    job->change = (struct accounts_change){.worker = worker,
                                           .request_id = "sign-in-secret",
                                           .edit = create,
                                           .done = created,
                                           .arg = job};
    return job;
}
