/*
 * Implements `larder offsite run`. Each attempt is a child process (copy.h), and the parent keeps
 * the schedule.
 */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/copy.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    POLL_MS = 200,
    /* These three are the same as in the package's units. */
    RETRY_SECONDS = 10,
    NIGHTLY_RETRY_SECONDS = 15 * 60,
    NIGHTLY_HOUR = 3
};

static int attempt(const struct offsite_options *options, bool once)
{
    if (!offsite_lock(false) || !offsite_check_not_paused())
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
static int attempt_in_child(const struct offsite_options *options, bool once)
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
    int status = -1;
    while (!interrupt_seen() && !waitpid(child, &status, WNOHANG))
        interrupt_sleep(POLL_MS);
    if (status == -1) {
        (void)kill(child, SIGINT);
        (void)waitpid(child, &status, 0);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_FAILED;
}

/*
 * Returns when the next attempt begins. After a nightly copy has succeeded, that is the next time
 * that the local clock shows NIGHTLY_HOUR.
 */
static time_t next_attempt(bool nightly, int result)
{
    time_t now = time(NULL);
    struct tm day;
    if (!nightly)
        return now + RETRY_SECONDS;
    if (result != EXIT_OK || !localtime_r(&now, &day))
        return now + NIGHTLY_RETRY_SECONDS;

    return mktime(&(struct tm){.tm_year = day.tm_year,
                               .tm_mon = day.tm_mon,
                               .tm_mday = day.tm_mday + (day.tm_hour >= NIGHTLY_HOUR),
                               .tm_hour = NIGHTLY_HOUR,
                               .tm_isdst = -1});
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

int offsite_run_copy(const struct offsite_options *options)
{
    bool once = options->once || options->allow_deletions;
    interrupt_watch();
    do {
        struct offsite_config config = {0};
        bool is_loaded = offsite_config_load(&config);
        bool is_set_up = config.origin == OFFSITE_SET_UP, nightly = config.nightly;
        offsite_config_free(&config);
        if (!is_loaded)
            return EXIT_TROUBLE;
        if (!is_set_up)
            return follow_by_hand(options);

        /* The operator runs --allow-deletions while the scheduled copy may hold the lock. End that
         * attempt first, so that this one can take the lock. */
        if (options->allow_deletions && !offsite_interrupt())
            return EXIT_FAILED;
        int result = attempt_in_child(options, once || nightly);
        if (once)
            return result;

        /* EXIT_TROUBLE means that follow has refused to copy, as it does if the store is empty.
         * That is retried too, at the nightly pace, so that the copy continues after a restore. */
        time_t next = next_attempt(nightly || result == EXIT_TROUBLE, result);
        while (time(NULL) < next && !interrupt_seen())
            interrupt_sleep(1000);
    } while (!interrupt_seen());
    return EXIT_OK;
}
