/* Handles the signals that end a command, either at once or when they are released. */
#include "tools/larder/service/signals.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "tools/larder/terminal/commands.h"

/* PENDING means that a signal has arrived while the signals were held. */
enum { RELEASED, HELD, PENDING };

/* These are lock-free, so a signal handler may use them. */
static atomic_int state = RELEASED;
static const char *_Atomic advice = "";

static void print(const char *text)
{
    (void)!write(STDERR_FILENO, text, strlen(text));
}

static void end_process(void)
{
    print("\nlarder: interrupted. Run the same command again to continue.\n");
    print(advice);
    _exit(EXIT_FAILED);
}

static void on_signal(int)
{
    /* The exchange turns HELD into PENDING, and leaves the previous state in `before`. */
    int saved = errno, before = HELD;
    (void)atomic_compare_exchange_strong(&state, &before, PENDING);
    if (before == RELEASED)
        end_process();

    print("\nlarder: the command will end as soon as it has started the service again.\n");
    errno = saved;
}

void signals_catch(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART}, hangup;
    (void)sigemptyset(&action.sa_mask);
    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGQUIT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
    (void)signal(SIGPIPE, SIG_IGN);

    /* Under nohup, the command continues after a hangup. */
    if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN)
        (void)sigaction(SIGHUP, &action, NULL);
}

void signals_set_advice(const char *line)
{
    advice = line;
}

void signals_hold(void)
{
    int before = RELEASED;
    (void)atomic_compare_exchange_strong(&state, &before, HELD);
    (void)signal(SIGTSTP, SIG_IGN); /* Ctrl-Z would leave the service stopped too. */
}

void signals_release(void)
{
    if (atomic_exchange(&state, RELEASED) == PENDING)
        end_process();
    (void)signal(SIGTSTP, SIG_DFL);
}
