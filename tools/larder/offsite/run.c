/*
 * Implements `larder offsite run`. Each attempt is a child process (job/attempt.h), and the parent
 * keeps the schedule. The parent also renews the token, and tells the store when the copy fails.
 */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/http/client/http_names.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/offsite_reports.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/folder.h"
#include "tools/larder/offsite/job/attempt.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/renewal.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/offsite/store_endpoint.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/output_observer.h"

enum {
    POLL_MS = 200,
    CHECK_MS = 10 * 1000 /* The outcome of a continuous copy is checked this often. */
};

/* --- Failures --- */

static bool report_with(struct client *client, const struct offsite_config *config)
{
    SCOPED_BUF why = {};
    struct offsite_copies copies;
    if (offsite_list(client, &copies, &why))
        return false;

    /* Report only a change, because a report writes to the index. */
    const struct offsite_copy *copy = offsite_copies_find(&copies, buf_text(&config->name));
    bool is_failing = offsite_outcome_state() == OUTCOME_FAILED;
    if (copy && copy->failing == is_failing)
        return true;

    /* This also registers the copy again, if a rebuilt index lacks it. */
    enum offsite_schedule schedule = config->nightly ? OFFSITE_NIGHTLY : OFFSITE_CONTINUOUS;
    return !offsite_report_failing(client, buf_text(&config->name), schedule, is_failing, &why);
}

static bool report_with_token(const struct offsite_config *config)
{
    char id[IDENTITY_SIZE + 1];
    SCOPED_CLIENT *client = offsite_token_client(&config->token);
    if (!client || !offsite_fetch_store_id(client, id) || strcmp(id, config->token.store) != 0)
        return false;
    return report_with(client, config);
}

static bool report_as_admin(struct offsite_config *config)
{
    SCOPED_CLIENT *admin = offsite_own_store_client(config);
    return admin ? report_with(admin, config) : false;
}

/* Tells the store whether the copy is failing. On a machine of the store, that also works if the
 * token's access key was revoked. It prints no errors, because the attempt has met them too. */
static bool report_outcome(void)
{
    struct offsite_config config = {};
    bool is_reported = false;

    output_mute_errors(true);
    bool is_set_up = offsite_config_load(&config) && config.origin == OFFSITE_SET_UP;
    if (is_set_up && !interrupt_seen())
        is_reported = report_with_token(&config);
    if (is_set_up && !is_reported && !interrupt_seen())
        is_reported = report_as_admin(&config);
    output_mute_errors(false);

    offsite_config_free(&config);
    return is_reported;
}

static void renew_token(void)
{
    if (offsite_renew_token() == RENEWAL_KEY_CHANGED)
        output_note("The store had refused the copy's access key, so larder has renewed it.");
}

static bool is_saved_token(const struct offsite_token *token)
{
    struct offsite_config saved = {};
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
            renew_token();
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

    offsite_outcome_begin(once);
    int result = offsite_copy(options, once);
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
    /* The child must not inherit a name lookup that the parent's requests have left behind. */
    while (http_names_are_resolving() && !interrupt_seen())
        interrupt_sleep(POLL_MS);

    (void)output_flush();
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

/* Waits until that time or, under `larder server`, until `setup` asks for a copy. A signal ends
 * poll(), so an idle job wakes up only once per second. */
static void sleep_until(const struct offsite_options *options, time_t due)
{
    while (time(NULL) < due && !interrupt_seen()) {
        (void)poll(NULL, 0, 1000);
        if (options->supervised && offsite_outcome_state() == OUTCOME_AWAITED)
            return;
    }
}

/* Waits until the next attempt is due. */
static void await_next_attempt(const struct offsite_options *options, bool nightly, int result)
{
    time_t next = time(NULL) + OFFSITE_RETRY_SECONDS;
    if (nightly && result == EXIT_OK)
        next = offsite_next_night(time(NULL));
    else if (nightly)
        next = time(NULL) + OFFSITE_NIGHTLY_RETRY_SECONDS;

    sleep_until(options, next);
}

/* Runs a copy that was set up by hand, which the package's units describe in their environment. */
static int follow_by_hand(const struct offsite_options *options)
{
    char *source = getenv("SOURCE"), *target = getenv("TARGET");
    if (!options->stamp || !source || !target || !getenv("LARDER_MASTER")) {
        output_error("this machine has no copy to run. Create one with 'larder offsite setup'");
        return EXIT_TROUBLE;
    }
    if (!offsite_lock(true))
        return EXIT_FAILED;

    char *words[] = {"larder follow",
                     options->once ? "--once" : "--no-once",
                     "--stamp",
                     options->stamp,
                     source,
                     target,
                     NULL};
    return follow_run(countof(words) - 1, words);
}

/* Makes attempts until a signal arrives. The caller frees `config`. */
static int keep_copying(const struct offsite_options *options, struct offsite_config *config)
{
    bool once = options->once || options->allow_deletions;
    do {
        /* `setup` has just tried the token, and waits for the outcome of a single copy. */
        bool is_first = offsite_outcome_state() == OUTCOME_AWAITED;
        if (is_first)
            offsite_config_drop_environment();
        else
            renew_token();

        offsite_config_free(config);
        *config = (struct offsite_config){};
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
            await_next_attempt(options, config->nightly, result);
    } while (!interrupt_seen());
    return EXIT_OK;
}

/* Returns whether TARGET is a directory without a copy, as in a container that has lost its mount.
 * Any copy counts, because disks may take turns. */
static bool seems_unmounted(const char *target)
{
    return offsite_path_is_local(target) && !offsite_directory_has_copy(target);
}

/* Makes sure that the store expects the copy, which a rebuilt index has forgotten. The store may
 * still be starting, so this retries until an attempt is due, which reports to the store too. */
static void register_before(const struct offsite_options *options, time_t due)
{
    while (time(NULL) + OFFSITE_RETRY_SECONDS < due && !interrupt_seen()) {
        if (offsite_outcome_state() != OUTCOME_COMPLETE || report_outcome())
            return;
        sleep_until(options, time(NULL) + OFFSITE_RETRY_SECONDS);
    }
}

/* Runs the job for `larder server`, whose restarts must not add nights. */
static int run_supervised(const struct offsite_options *options, struct offsite_config *config)
{
    if (setenv("LARDER_CONFIG_DIR", options->supervised, 1) || !offsite_config_load(config))
        return EXIT_TROUBLE;

    struct offsite_outcome last = {};
    offsite_outcome_load(&last);
    time_t due = offsite_first_attempt(&last, config->nightly, time(NULL));

    /* This attempt fails without writing to TARGET, so that the status shows the missing disk. */
    if (last.state == OUTCOME_COMPLETE && seems_unmounted(buf_text(&config->target)))
        due = time(NULL);
    offsite_outcome_free(&last);

    register_before(options, due);
    sleep_until(options, due);
    return interrupt_seen() ? EXIT_OK : keep_copying(options, config);
}

int offsite_run_copy(const struct offsite_options *options)
{
    bool is_second_schedule = !options->supervised && !options->once && !options->allow_deletions;
    if (is_second_schedule && offsite_is_supervised()) {
        output_error("'larder server' runs this machine's copy, as soon as it is set up. To make "
                     "one copy now, add --once");
        return EXIT_TROUBLE;
    }

    struct offsite_config config = {};
    interrupt_watch();
    int result =
        options->supervised ? run_supervised(options, &config) : keep_copying(options, &config);
    offsite_config_free(&config);
    return result;
}
