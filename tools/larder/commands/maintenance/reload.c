/*
 * Implements `larder reload`, which makes a server on this machine reload its credentials and
 * certificates, and reports the result.
 */
#include "common/base/reload.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/* Returns whether the process is a larder server. SIGHUP terminates most programs, so it must not
 * be sent to a mistyped process ID. */
static bool is_server(long pid)
{
    char path[48];
    SCOPED_BUF name = {};
    (void)snprintf(path, sizeof path, "/proc/%ld/comm", pid);
    return !durable_read(AT_FDCWD, path, &name) &&
           strncmp(buf_text(&name), "larder-", strlen("larder-")) == 0;
}

static int run(void *, char *const *args, int)
{
    char *end;
    long pid = strtol(args[0], &end, 10);
    if (*end || pid <= 0 || pid > INT_MAX) {
        output_error("reload: '%s' is not a process ID", options_redact(args[0]));
        return EXIT_TROUBLE;
    }

    if (!is_server(pid)) {
        output_error(
            "reload: no larder-master, larder-volume or 'larder server' has the process ID %ld",
            pid);
        return EXIT_FAILED;
    }

    SCOPED_BUF why = {};
    bool reloaded = reload_request((pid_t)pid, &why);
    if (!reloaded)
        output_error("could not reload process %ld: %s", pid, buf_text(&why));
    return reloaded ? EXIT_OK : EXIT_FAILED;
}

int reload_run(int argc, char **argv)
{
    static const struct option_spec none[1];
    const struct option_program program = {
        "larder reload", "PID",
        "Makes the master, volume server or 'larder server' with this process ID reload its\n"
        "credentials and certificates, as SIGHUP does, and waits for the result.\n"
        "Exit status: 0 the files were reloaded, 1 the reload failed, 2 usage error.\n\n"
        "Examples:\n"
        "  # Make the server with the process ID 4321 use a renewed certificate.\n"
        "  larder reload 4321",
        none, 0};
    return arguments_run(&program, argc, argv, 1, 1, run, NULL);
}
