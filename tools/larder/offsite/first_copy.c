/*
 * Lets the package's unit make the first copy, and shows its progress. That copy therefore survives
 * a hangup, and proves that the unit can reach the store and TARGET. Without the units, this
 * process makes the copy.
 */
#include "tools/larder/offsite/first_copy.h"

#include <signal.h>

#include "common/base/log.h"
#include "tools/larder/offsite/options.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/schedule.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { POLL_MS = 250 };

static bool copy_here(void)
{
    say("Making the first copy.\n");
    log_set_level(LOG_WARN);
    int result = offsite_run_copy(&(struct offsite_options){.once = true});

    say("No further copy is scheduled, because that needs systemd, the package's units, and root.\n"
        "Keep this command running instead: larder offsite run\n");
    return result == EXIT_OK;
}

/* Waits until the copy has an outcome, its unit has stopped, or a signal arrives. */
static void await_outcome(bool nightly, struct offsite_outcome *outcome)
{
    struct progress *progress = progress_new("copying", "objects", 0);
    bool is_at_work;
    do {
        interrupt_sleep(POLL_MS);
        is_at_work = offsite_is_running() || offsite_is_unit_at_work(nightly);
        offsite_outcome_free(outcome);
        offsite_outcome_load(outcome);
        if (progress && outcome->state == OUTCOME_AWAITED)
            progress_set(progress, outcome->copied, 0);
    } while (outcome->state == OUTCOME_AWAITED && is_at_work && !interrupt_seen());
    progress_free(progress);
}

static bool watch_unit(bool nightly)
{
    struct offsite_outcome outcome = {0};
    say("Making the first copy. It continues even if you stop this command.\n");
    (void)!output_flush();
    await_outcome(nightly, &outcome);

    say("%s", buf_text(&outcome.results));
    offsite_outcome_print_messages(&outcome);
    if (outcome.state == OUTCOME_FAILED)
        say("The copy is set up, and will be tried again; see 'larder offsite status'.\n");
    else if (outcome.state != OUTCOME_COMPLETE && interrupt_seen())
        say("The copy continues in the background; see 'larder offsite status'.\n");
    else if (outcome.state != OUTCOME_COMPLETE)
        output_error("the first copy has left no result; see 'journalctl -t larder-offsite'");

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
    return has_units ? watch_unit(nightly) : copy_here();
}
