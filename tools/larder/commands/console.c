/*
 * This file implements `larder console`, which serves a web interface to the store. It parses the
 * options and runs the server. Requests are handled in console/routes.c.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/http/http_listen.h"
#include "tools/larder/console/routes.h"
#include "tools/larder/console/store.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

struct console_options {
    char *master;
    unsigned port;
    bool open;
};

static bool is_set(const char *variable)
{
    const char *value = getenv(variable);
    return value && *value;
}

/* Opens `url` in a browser. The browser runs in its own session, so that Ctrl-C does not stop it,
 * and does not inherit the secret key. Errors are ignored, since the URL has been printed. */
static void open_browser(char *url)
{
    char *argv[] = {"env", "-u", "LARDER_SECRET_KEY", "xdg-open", url, NULL};
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    pid_t child;
    (void)signal(SIGCHLD, SIG_IGN); /* Reap the child automatically. */
    sigset_t all;
    (void)sigfillset(&all);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setsigdefault(&attributes, &all);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGDEF);
    (void)posix_spawn_file_actions_init(&files);
    for (int fd = 0; fd <= 2; fd++)
        (void)posix_spawn_file_actions_addopen(&files, fd, "/dev/null", O_RDWR, 0);
    (void)posix_spawnp(&child, argv[0], &files, &attributes, argv, environ);
    (void)posix_spawn_file_actions_destroy(&files);
    (void)posix_spawnattr_destroy(&attributes);
}

static int serve(struct console *console, struct console_options *options)
{
    char url[32];
    struct web *web = web_new(&options->port, routes_respond, console);
    if (!web) {
        output_error(
            "could not listen at 127.0.0.1:%u: %s; %s", options->port, strerror(errno),
            errno == EADDRINUSE
                ? "choose another port with --port, because another program listens on this one"
            : errno == EADDRNOTAVAIL ? "the loopback interface is down; run 'ip link set lo up'"
                                     : http_listen_advice(errno));
        return EXIT_FAILED;
    }
    (void)snprintf(url, sizeof url, "http://127.0.0.1:%u/", options->port);
    say("%s\n", url);
    bool printed = output_flush();
    if (isatty(STDOUT_FILENO)) {
        output_note("The console is at this address until you press Ctrl-C.");
        if (options->open && (is_set("DISPLAY") || is_set("WAYLAND_DISPLAY")))
            open_browser(url);
    }
    if (printed)
        web_run(web);
    web_free(web);
    return printed ? EXIT_OK : EXIT_FAILED;
}

static int run(void *arg, char *const *none UNUSED, int count UNUSED)
{
    struct console_options *options = arg;
    struct console console = {0};
    unsigned char token[SHA256_SIZE];
    if (getentropy(token, sizeof token)) {
        output_error("could not get random bytes: %s", strerror(errno));
        return EXIT_FAILED;
    }
    crypto_hex(token, console.token);
    /* evhttp may write to a connection that the browser has closed. */
    (void)signal(SIGPIPE, SIG_IGN);
    interrupt_watch();
    if (!(console.store = store_new(options->master)))
        return EXIT_TROUBLE;
    int result = serve(&console, options);
    store_free(console.store);
    return result;
}

int console_run(int argc, char **argv)
{
    struct console_options settings = {.port = 3080, .open = true};
    const struct option_spec options[] = {
        {"master", 'm', OPTION_TEXT, &settings.master, 0, 0, NULL, "URL", "address of the master"},
        {"port", 'p', OPTION_UNSIGNED, &settings.port, 0, 65535, NULL, "PORT",
         "port on 127.0.0.1, or 0 for any free port (default: 3080)"},
        {"open", 0, OPTION_FLAG, &settings.open, 0, 0, NULL, NULL,
         "open a browser if run in a terminal with a display (default; disable with --no-open)"},
    };
    const struct option_program program = {
        "larder console", "[OPTION]...",
        "Serves a web console on this machine and prints its URL. It shows the store's health,\n"
        "starts repairs, scrubs and drains, and lets you browse and download objects.\n"
        "While it runs, every user of this machine can use it with your credentials.\n"
        "Exit status: 0 if interrupted, 1 if it cannot listen, 2 for a usage error.",
        options, sizeof options / sizeof options[0]};
    return arguments_run(&program, argc, argv, 0, 0, run, &settings);
}
