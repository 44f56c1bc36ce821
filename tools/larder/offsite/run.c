/*
 * Implements `larder offsite run`. Each attempt is a child process (copy.h), and the parent keeps
 * the schedule. The parent also renews the token, and tells the store when the copy fails.
 */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/copy.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/renewal.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    POLL_MS = 200,
    CHECK_MS = 10 * 1000, /* The outcome of a continuous copy is checked this often. */
    /* These two are the same as in the package's units. */
    RETRY_SECONDS = 10,
    NIGHTLY_RETRY_SECONDS = 15 * 60
};

/* --- Failures --- */

static bool report_with(struct client *client, const struct offsite_config *config)
{
    SCOPED_BUF why = BUF_INIT;
    char id[IDENTITY_SIZE + 1];
    if (!client || !offsite_fetch_store_id(client, id) || strcmp(id, config->token.store) != 0)
        return false;

    struct offsite_copies copies;
    if (offsite_list(client, &copies, &why))
        return false;

    /* Report only a change, because a report writes to the index. */
    const struct offsite_copy *copy = offsite_copies_find(&copies, buf_text(&config->name));
    bool is_failing = offsite_outcome_state() == OUTCOME_FAILED;
    if (is_failing == (copy && copy->failing))
        return true;

    /* This also registers the copy again, if a rebuilt index lacks it. */
    enum offsite_schedule schedule = config->nightly ? OFFSITE_NIGHTLY : OFFSITE_CONTINUOUS;
    return !offsite_report_failing(client, buf_text(&config->name), schedule, is_failing, &why);
}

static bool report_with_token(struct offsite_config *config)
{
    SCOPED_CLIENT *client = offsite_token_client(&config->token);
    return report_with(client, config);
}

static bool report_as_admin(struct offsite_config *config)
{
    SCOPED_CLIENT *admin = offsite_local_admin_client(buf_text(&config->store_dir));
    return report_with(admin, config);
}

/* Tells the store whether the copy is failing. On a machine of the store, that also works if the
 * token's access key was revoked. */
static bool report_outcome(void)
{
    if (offsite_run_apart(report_with_token))
        return true;
    return offsite_run_apart(report_as_admin);
}

static bool is_saved_token(const struct offsite_token *token)
{
    struct offsite_config saved = {0};
    bool is_same = offsite_config_load(&saved) &&
                   buf_equal(&saved.token.masters, &token->masters) &&
                   buf_equal(&saved.token.ca, &token->ca) &&
                   !strcmp(saved.token.secret_key, token->secret_key);
    offsite_config_free(&saved);
    return is_same;
}

/* Waits for a continuous attempt, which retries by itself, and keeps the store informed. Returns
 * the child's status, or -1 if it must be ended because of an interrupt or a renewed token. */
static int supervise(pid_t child, const struct offsite_token *token)
{
    int status = -1;
    bool owes_report = false;
    uint64_t check_ms = loop_now_ms() + CHECK_MS;

    while (!interrupt_seen() && !waitpid(child, &status, WNOHANG)) {
        interrupt_sleep(POLL_MS);
        if (loop_now_ms() < check_ms)
            continue;

        bool is_failing = offsite_outcome_state() == OUTCOME_FAILED;
        if (is_failing)
            offsite_renew_token();
        if (is_failing && !is_saved_token(token))
            break;

        if (is_failing || owes_report) {
            bool is_reported = report_outcome();
            owes_report = is_failing || !is_reported;
        }
        check_ms = loop_now_ms() + CHECK_MS;
    }
    return status;
}

/* --- One attempt --- */

static int attempt(const struct offsite_options *options, bool once)
{
    if (!offsite_lock(false))
        return EXIT_FAILED;

    /* A continuous copy just waits for the restore, but a paused night is a failed night. */
    if (!once && !offsite_check_not_paused())
        return EXIT_FAILED;

    offsite_outcome_begin(once);
    int result = offsite_check_not_paused() ? offsite_copy(options, once) : EXIT_FAILED;
    offsite_outcome_end(result == EXIT_OK);
    return result;
}

/*
 * Runs one attempt in a child process, and returns its exit status.
 *
 * The child stops cleanly after SIGINT or SIGTERM, but a second signal of the same kind would end
 * it at once. It therefore gets its own session, so that Ctrl-C reaches only the parent. The parent
 * passes any interrupt on as SIGINT, because systemd sends SIGTERM to the child too.
 */
static int attempt_in_child(const struct offsite_options *options,
                            const struct offsite_token *token, bool once)
{
    (void)!output_flush();
    (void)signal(SIGCHLD, SIG_DFL);
    pid_t child = fork();
    if (child == 0) {
        (void)setsid();
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        exit(attempt(options, once));
    }
    if (child < 0) {
        output_error("cannot start the copy: %s", strerror(errno));
        return EXIT_FAILED;
    }

    /* The status stays -1 if an interrupt arrives before the child has exited. */
    int status = once ? -1 : supervise(child, token);
    while (once && !interrupt_seen() && !waitpid(child, &status, WNOHANG))
        interrupt_sleep(POLL_MS);
    if (status == -1) {
        (void)kill(child, SIGINT);
        (void)waitpid(child, &status, 0);
    }

    if (WIFSIGNALED(status) && !offsite_is_running())
        offsite_outcome_fail("the copy was killed, or has crashed");
    if (offsite_outcome_state() == OUTCOME_FAILED)
        (void)report_outcome();
    return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_FAILED;
}

/* --- The schedule --- */

/* Waits until the next attempt is due. EXIT_TROUBLE means that follow has refused to copy, as it
 * does if the store is empty. That is retried too, so that the copy continues after a restore. */
static void await_next_attempt(bool nightly, int result)
{
    time_t next = time(NULL) + RETRY_SECONDS;
    if (nightly && result == EXIT_OK)
        next = offsite_next_night(time(NULL));
    else if (nightly || result == EXIT_TROUBLE)
        next = time(NULL) + NIGHTLY_RETRY_SECONDS;

    while (time(NULL) < next && !interrupt_seen())
        interrupt_sleep(1000);
}

/* Runs a copy that was set up by hand, which the package's units describe in their environment. */
static int follow_by_hand(const struct offsite_options *options)
{
    char *source = getenv("SOURCE"), *target = getenv("TARGET");
    if (!options->stamp || !source || !target || !getenv("LARDER_MASTER")) {
        output_error("this machine has no copy to run. Create one with 'larder offsite setup'");
        return EXIT_TROUBLE;
    }
    if (!offsite_lock(true) || !offsite_check_not_paused())
        return EXIT_FAILED;

    char *words[] = {"larder follow",
                     options->once ? "--once" : "--no-once",
                     "--stamp",
                     options->stamp,
                     source,
                     target,
                     NULL};
    return follow_run(sizeof words / sizeof *words - 1, words);
}

/* Makes attempts until a signal arrives. The caller frees `config`. */
static int keep_copying(const struct offsite_options *options, struct offsite_config *config)
{
    bool once = options->once || options->allow_deletions;
    do {
        /* `setup` has just tried the token, and waits for the outcome of a single copy. */
        bool is_first = offsite_outcome_state() == OUTCOME_AWAITED;
        if (!is_first)
            offsite_renew_token();

        offsite_config_free(config);
        *config = (struct offsite_config){0};
        if (!offsite_config_load(config))
            return EXIT_TROUBLE;
        if (config->origin != OFFSITE_SET_UP)
            return follow_by_hand(options);

        /* The operator runs --allow-deletions while the scheduled copy may hold the lock. End that
         * attempt first, so that this one can take the lock. */
        if (options->allow_deletions && !offsite_interrupt())
            return EXIT_FAILED;
        int result = attempt_in_child(options, &config->token, once || config->nightly || is_first);
        if (once)
            return result;

        bool follows_at_once = is_first && !config->nightly && result == EXIT_OK;
        if (!follows_at_once)
            await_next_attempt(config->nightly, result);
    } while (!interrupt_seen());
    return EXIT_OK;
}

int offsite_run_copy(const struct offsite_options *options)
{
    struct offsite_config config = {0};
    interrupt_watch();
    int result = keep_copying(options, &config);
    offsite_config_free(&config);
    return result;
}
