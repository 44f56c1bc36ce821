/* Controls the copy with the package's units, and a lock that each attempt to copy takes. */
#include "tools/larder/offsite/schedule.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/service.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define LOCK_FILE       "offsite.lock"
#define CONTINUOUS_UNIT "larder-offsite.service"
#define NIGHTLY_UNIT    "larder-offsite-nightly.service"
#define NIGHTLY_TIMER   "larder-offsite-nightly.timer"
#define TIMER_STAMP     "/var/lib/systemd/timers/stamp-" NIGHTLY_TIMER

enum { STOP_MS = 60 * 1000, POLL_MS = 50 };
enum { NIGHTLY_HOUR = 3, HOUR_SECONDS = 60 * 60 }; /* The timer has the same hour. */

time_t offsite_next_night(time_t now)
{
    struct tm day = {};
    (void)localtime_r(&now, &day);
    struct tm night = {.tm_year = day.tm_year,
                       .tm_mon = day.tm_mon,
                       .tm_mday = day.tm_mday + (day.tm_hour >= NIGHTLY_HOUR),
                       .tm_hour = NIGHTLY_HOUR,
                       .tm_isdst = -1};

    /* If summer time skips that hour, mktime() may choose the hour before it. */
    time_t next = mktime(&night);
    return night.tm_hour < NIGHTLY_HOUR ? next + HOUR_SECONDS : next;
}

time_t offsite_first_attempt(const struct offsite_outcome *last, bool nightly, time_t now)
{
    /* Let a `setup` that has just saved the configuration ask for the first copy. */
    if (last->state == OUTCOME_NONE)
        return now + OFFSITE_RETRY_SECONDS;

    /* An outcome from the future means that the clock was wrong. */
    time_t ended = (time_t)(last->time_ms / 1000);
    if (!nightly || last->state == OUTCOME_AWAITED || last->is_pending || ended > now)
        return now;

    /* The restart may have corrected the cause of a failure, such as a missing mount. */
    if (last->state == OUTCOME_FAILED)
        return now;
    return offsite_next_night(ended);
}

/* --- The lock --- */

bool offsite_lock(bool is_optional)
{
    SCOPED_BUF path = {};
    int file = open(offsite_config_path(LOCK_FILE, &path), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0 && !is_optional)
        output_file_error("cannot create", buf_text(&path), strerror(errno));
    if (file < 0)
        return is_optional;

    /* The file stays open, so that the lock lasts until the process exits. */
    if (!fcntl(file, F_SETLK, &(struct flock){.l_type = F_WRLCK}))
        return true;
    output_error("the copy is already running; see 'larder offsite status'");
    (void)close(file);
    return false;
}

/* Returns the process that has the lock, 0 if it is in another container, or -1 if there is
 * none. */
static pid_t find_holder(void)
{
    SCOPED_BUF path = {};
    struct flock lock = {.l_type = F_WRLCK};
    int file = open(offsite_config_path(LOCK_FILE, &path), O_RDONLY | O_CLOEXEC);
    if (file < 0)
        return -1;

    bool is_held = !fcntl(file, F_GETLK, &lock) && lock.l_type != F_UNLCK;
    (void)close(file);
    return is_held ? lock.l_pid : -1;
}

bool offsite_is_running(void)
{
    return find_holder() >= 0;
}

bool offsite_interrupt(void)
{
    pid_t holder = find_holder();
    if (holder > 0)
        (void)kill(holder, SIGTERM);

    uint64_t until_ms = loop_now_ms() + STOP_MS;
    while (holder >= 0 && find_holder() == holder) {
        if (interrupt_seen() || loop_now_ms() >= until_ms) {
            output_error("the running copy has not stopped. Stop it, and run this command again");
            return false;
        }
        interrupt_sleep(POLL_MS);
    }
    return true;
}

/* --- The units --- */

static bool systemctl(const char *verb, const char *option, const char *unit, struct buf *output)
{
    struct child command = {};
    child_set_path(&command, "systemctl", "systemctl");
    child_add(&command, "--quiet");
    child_add(&command, "%s", verb);
    if (option)
        child_add(&command, "%s", option);
    child_add(&command, "%s", unit);

    bool ok = service_run(NULL, &command, NULL, output);
    if (!ok)
        output_error("could not %s %s; see 'systemctl status %s'", verb, unit, unit);
    return ok;
}

bool offsite_has_units(void)
{
    SCOPED_BUF state = {};
    if (geteuid() != 0 || getenv("LARDER_CONFIG_DIR") || access("/run/systemd/system", F_OK))
        return false;
    (void)systemctl("show", "--property=LoadState", CONTINUOUS_UNIT, &state);
    return strstr(buf_text(&state), "=loaded") != NULL;
}

bool offsite_enable(bool nightly)
{
    if (!systemctl("enable", "--now", nightly ? NIGHTLY_TIMER : CONTINUOUS_UNIT, NULL))
        return false;
    return nightly ? systemctl("start", "--no-block", NIGHTLY_UNIT, NULL) : true;
}

bool offsite_is_unit_at_work(bool nightly)
{
    SCOPED_BUF state = {};
    if (!systemctl("show", "--property=SubState,Job", nightly ? NIGHTLY_UNIT : CONTINUOUS_UNIT,
                   &state))
        return false;

    const char *text = buf_text(&state), *job = strstr(text, "Job=");
    bool is_queued = job && isdigit((unsigned char)job[strlen("Job=")]);
    return strstr(text, "=start") || strstr(text, "=running") ||
           (is_queued && !strstr(text, "=auto-restart"));
}

bool offsite_is_timer_stopped(void)
{
    SCOPED_BUF state = {};
    return systemctl("show", "--property=ActiveState", NIGHTLY_TIMER, &state) &&
           !strstr(buf_text(&state), "=active");
}

/* A service that waits for its restart is "activating". */
bool offsite_is_scheduled(void)
{
    SCOPED_BUF state = {};
    if (!offsite_has_units())
        return false;

    (void)systemctl("show", "--property=ActiveState", CONTINUOUS_UNIT, &state);
    return strstr(buf_text(&state), "=activ") || !offsite_is_timer_stopped();
}

bool offsite_disable(void)
{
    bool ok = true;
    if (offsite_has_units()) {
        ok &= systemctl("disable", "--now", CONTINUOUS_UNIT, NULL);
        ok &= systemctl("disable", "--now", NIGHTLY_TIMER, NULL);
        ok &= systemctl("stop", NULL, NIGHTLY_UNIT, NULL);
        /* Otherwise, the timer would catch up on a missed night while `setup` is copying. */
        (void)unlink(TIMER_STAMP);
    }
    ok &= offsite_interrupt();
    return ok;
}
