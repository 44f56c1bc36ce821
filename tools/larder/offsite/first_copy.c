/*
 * Lets the package's unit or `larder server` make the first copy, and shows its progress. That copy
 * therefore survives a hangup, and proves that the job can reach the store and TARGET. On a machine
 * that has neither, this process makes the copy.
 */
#include "tools/larder/offsite/first_copy.h"

#include <signal.h>

#include "common/base/log.h"
#include "common/base/loop.h"
#include "tools/larder/offsite/folder.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum {
    POLL_MS = 250,
    SERVER_MS = 2 * 60 * 1000 /* A `larder server` that is running begins the copy much sooner. */
};

static bool copy_here(void)
{
    say("Making the first copy.\n");
    log_set_level(LOG_WARN);
    int result = offsite_run_copy(&(struct offsite_options){.once = true});

    say("No further copy is scheduled, because that needs root and the package's units, or the\n"
        "user of a 'larder server' on this machine.\n"
        "Keep this command running instead: larder offsite run\n");
    return result == EXIT_OK;
}

static bool is_about_to_copy(bool nightly, uint64_t asked_ms)
{
    if (offsite_is_supervised())
        return loop_now_ms() - asked_ms < SERVER_MS;
    return offsite_is_unit_at_work(nightly);
}

/* Waits until the copy has an outcome, its job has stopped, or a signal arrives. */
static void await_outcome(bool nightly, struct offsite_outcome *outcome)
{
    struct progress *progress = progress_new("copying", "objects", 0);
    uint64_t asked_ms = loop_now_ms();
    bool is_at_work;
    do {
        interrupt_sleep(POLL_MS);
        is_at_work = offsite_is_running() || is_about_to_copy(nightly, asked_ms);
        offsite_outcome_free(outcome);
        offsite_outcome_load(outcome);
        if (progress && outcome->state == OUTCOME_AWAITED)
            progress_set(progress, outcome->copied, 0);
    } while (outcome->state == OUTCOME_AWAITED && is_at_work && !interrupt_seen());
    progress_free(progress);
}

static bool watch_job(bool nightly)
{
    struct offsite_outcome outcome = {};
    say("Making the first copy. It continues even if you stop this command.\n");
    (void)output_flush();
    await_outcome(nightly, &outcome);

    say("%s", buf_text(&outcome.results));
    offsite_outcome_print_messages(&outcome);
    if (outcome.state == OUTCOME_FAILED)
        say("The copy is set up, and will be tried again; see 'larder offsite status'.\n");
    else if (outcome.state != OUTCOME_COMPLETE && interrupt_seen())
        say("The copy continues in the background; see 'larder offsite status'.\n");
    else if (outcome.state != OUTCOME_COMPLETE)
        output_error("the first copy has left no result; see %s",
                     offsite_is_supervised() ? "the log of 'larder server', which must be running"
                                             : "'journalctl -t larder-offsite'");

    bool is_complete = outcome.state == OUTCOME_COMPLETE;
    offsite_outcome_free(&outcome);
    return is_complete;
}

bool offsite_make_first_copy(bool nightly)
{
    bool has_units = offsite_has_units();

    /* A hangup must not end the process while the units are disabled. */
    void (*on_hangup)(int) = signal(SIGHUP, SIG_IGN);
    bool is_stopped = offsite_disable();
    if (is_stopped)
        offsite_outcome_await();
    bool is_ready = has_units ? offsite_enable(nightly) : true;
    (void)signal(SIGHUP, on_hangup);

    if (!is_stopped || !is_ready)
        return false;
    return has_units || offsite_is_supervised() ? watch_job(nightly) : copy_here();
}
