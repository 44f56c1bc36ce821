/*
 * This file implements `larder console`, which serves a web interface to the store. It parses the
 * options and runs the server. Requests are handled in console/routes.c.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/files/file_watch.h"
#include "common/base/log.h"
#include "common/base/notify.h"
#include "common/format/network/address.h"
#include "common/http/http_tls.h"
#include "common/http/server/own_users.h"
#include "common/http/tls_expiry.h"
#include "tools/larder/api/client.h"
#include "tools/larder/console/once.h"
#include "tools/larder/console/visit.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

enum { DEFAULT_PORT = 3080 };

struct console_options {
    char *master;
    unsigned port;
    bool open;
    bool login;
    char *listen;
    struct option_list names;
    enum option_switch tls, all_users;
    struct http_tls_files files;   /* --tls-cert and --tls-key. */
    struct file_watch certificate; /* Detects changes to those two files. */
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

/* Reloads the certificate whenever its files change, and warns before it expires, until a signal
 * arrives. */
static void *renew_certificate(void *arg)
{
    struct console_options *options = arg;
    char why[HTTP_TLS_WHY_SIZE];
    for (; !interrupt_seen(); interrupt_sleep(FILE_WATCH_SLOW_POLL_MS)) {
        tls_expiry_log();
        if (!file_watch_is_due(&options->certificate))
            continue;

        file_watch_mark(&options->certificate);
        if (!http_tls_load_certificate(&options->files, why))
            output_error("%s. The old certificate stays in use", why);
    }
    return NULL;
}

/* Writes the URL of the console. If it listens on all addresses, the URL has the host's name. */
static void format_url(char url[ADDRESS_URL_SIZE], const struct web_options *web, unsigned port)
{
    char name[ADDRESS_HOST_SIZE] = "";
    const char *host = web->listen;
    if (address_is_wildcard(web->listen) && gethostname(name, sizeof name - 1) == 0)
        host = name;

    char address[ADDRESS_HOST_SIZE + 16];
    (void)address_format(address, sizeof address, host, port);
    (void)snprintf(url, ADDRESS_URL_SIZE, "%s://%s/", web->tls ? "https" : "http", address);
}

/* Serves requests until a signal arrives. With TLS, another thread reloads the certificate. */
static int run_server(struct web *web, struct console_options *options)
{
    pthread_t renewer;
    int error = 0;
    if (options->files.cert)
        error = pthread_create(&renewer, NULL, renew_certificate, options);
    if (error) {
        output_error("could not start a thread: %s", strerror(error));
        return EXIT_FAILED;
    }

    notify_manager("READY=1");
    web_run(web);

    if (options->files.cert)
        (void)pthread_join(renewer, NULL);
    return EXIT_OK;
}

/* Prints the console's URL, and opens it if a person is watching. Returns false if the output has
 * failed. */
static bool announce(const struct console *console, const struct console_options *options,
                     char *url)
{
    bool has_token = *console->url_token;
    say("%s%s%s\n", url, has_token ? "?token=" : "", console->url_token);
    bool printed = output_flush();
    if (!isatty(STDOUT_FILENO))
        return printed;

    /* A token must not get onto a browser's command line, which every local user can read. */
    output_note("The console is at this address until you press Ctrl-C.");
    if (has_token)
        output_note("Paste it into your browser. Its token grants your permissions.");
    else if (options->open && (is_set("DISPLAY") || is_set("WAYLAND_DISPLAY")))
        open_browser(url);
    return printed;
}

/* Starts to listen, prints the console's URL, and serves requests. Returns the exit status. */
static int serve(struct console *console, struct console_options *options, const char *listen)
{
    char url[ADDRESS_URL_SIZE];

    /* With --login, any Host header is accepted if a proxy or other machines connect. */
    const struct web_options settings = {
        .listen = listen,
        .port = options->port,
        .tls = options->files.cert != NULL,
        .any_host = options->login && (options->tls == OPTION_OFF || !web_is_loopback(listen)),
        .names = &options->names,
        .handler = once_respond,
        .arg = console};

    SCOPED_BUF why = {};
    struct web *web = web_new(&settings, &why);
    if (!web) {
        (void)address_format(url, sizeof url, listen, options->port);
        output_error("could not listen at %s: %s", url, buf_text(&why));
        if (local_config_disk() && options->port == DEFAULT_PORT &&
            network_accepts(listen, options->port))
            output_error("'larder server' normally serves the console on that port already, so try "
                         "it in a browser");
        return EXIT_FAILED;
    }

    console->port = web_port(web);
    format_url(url, &settings, console->port);

    int result = EXIT_FAILED;
    if (announce(console, options, url))
        result = run_server(web, options);
    web_free(web);
    return result;
}

/* Returns why the options cannot be used together, or NULL if they can. */
static const char *find_conflict(const struct console_options *options, const char *listen)
{
    bool loopback = web_is_loopback(listen);
    if (options->files.key && !options->files.cert)
        return "--tls-key needs --tls-cert with the key's certificate";
    if (options->tls == OPTION_ON && !options->files.cert)
        return "--tls needs a certificate; add --tls-cert FILE";
    if (options->tls == OPTION_OFF && options->files.cert)
        return "--no-tls contradicts --tls-cert; leave out one of them";
    if (!loopback && !options->login)
        return "--listen beyond loopback would let other machines act with your permissions; add "
               "--login";
    if (!loopback && !options->files.cert && options->tls != OPTION_OFF)
        return "--listen beyond loopback needs TLS to protect secret keys; add --tls-cert FILE and "
               "--tls-key FILE, or --no-tls if a reverse proxy provides TLS";
    return NULL;
}

/* Creates the console's random tokens and its tables. On failure, errno has the reason. */
static bool create_state(struct console *console, bool has_login)
{
    if (!login_random_token(console->token) || !login_random_token(console->flow_key))
        return false;

    bool lends_credentials = !has_login && (access_key_is_set() || secret_is_set());
    if (lends_credentials && !login_random_token(console->url_token))
        return false;

    console->uploads = uploads_new(UPLOAD_PAUSE_MS);
    if (!console->uploads)
        return false;
    if (!has_login)
        return true;

    console->logins = logins_new();
    return console->logins != NULL;
}

/* A console without a sign-in or a token lends its user's access to whoever connects, so it refuses
 * strangers by default. --name asks for a proxy, which runs as another user. Returns false if
 * --no-all-users cannot work. */
static bool limit_users(const struct console *console, const struct console_options *options)
{
    bool expects_strangers = options->login || *console->url_token || options->names.count;
    if (options->all_users == OPTION_ON ||
        (options->all_users == OPTION_UNSET && expects_strangers))
        return true;
    if (own_users_require())
        return true;

    if (options->all_users == OPTION_OFF) {
        output_error(OWN_USERS_UNSUPPORTED);
        return false;
    }
    output_error("warning: every user of this machine can use the console, because the kernel does "
                 "not tell which user has opened a connection");
    return true;
}

static int run(void *arg, char *const *, int)
{
    struct console_options *options = arg;
    struct console console = {};
    char why[HTTP_TLS_WHY_SIZE];

    if (!network_check_names(&options->names))
        return EXIT_TROUBLE;
    if (options->listen)
        address_trim_host(options->listen);
    const char *listen = options->listen && *options->listen ? options->listen : "127.0.0.1";
    const char *conflict = find_conflict(options, listen);

    options->certificate = (struct file_watch){.paths = {options->files.cert, options->files.key}};
    file_watch_mark(&options->certificate);
    if (conflict) {
        output_error("%s", conflict);
        return EXIT_TROUBLE;
    }
    if (options->files.cert && !http_tls_load_certificate(&options->files, why)) {
        output_error("%s", why);
        return EXIT_TROUBLE;
    }

    if (!create_state(&console, options->login)) {
        output_error("could not start the console: %s", strerror(errno));
        uploads_free(console.uploads);
        return EXIT_FAILED;
    }

    /* The HTTP server may write to a connection that the browser has closed. */
    (void)signal(SIGPIPE, SIG_IGN);
    log_set_level(LOG_WARN);
    client_raise_fd_limit();
    interrupt_watch();

    int result = EXIT_TROUBLE;
    if (limit_users(&console, options))
        console.store = store_new(options->master);
    if (console.store) {
        result = serve(&console, options, listen);
        store_free(console.store);
    }

    uploads_free(console.uploads);
    logins_free(console.logins);
    return result;
}

int console_run(int argc, char **argv)
{
    struct console_options settings = {.port = DEFAULT_PORT, .open = true};
    const struct option_spec options[] = {
        MASTER_OPTION(settings.master),
        {"port", 'p', OPTION_UNSIGNED, &settings.port, 0, 65535, NULL, "PORT",
         "port to listen on, or 0 for any free port (default: 3080)"},
        {"login", 0, OPTION_FLAG, &settings.login, 0, 0, NULL, NULL,
         "ask each user for an access key, and act with its permissions"},
        {"all-users", 0, OPTION_SWITCH, &settings.all_users, 0, 0, NULL, NULL,
         "serve every user of this machine, instead of only you and root (default: on with "
         "--login, --name or a token in the URL)"},
        {"listen", 0, OPTION_TEXT, &settings.listen, 0, 0, NULL, "ADDRESS",
         "address to listen on; any address other than loopback needs --login (default: "
         "127.0.0.1)"},
        {"name", 0, OPTION_LIST, &settings.names, 0, 0, NULL, "HOST",
         "host name under which a reverse proxy serves the console (default: none)"},
        {"tls-cert", 0, OPTION_TEXT, &settings.files.cert, 0, 0, NULL, "FILE",
         "TLS certificate with which to serve the console (default: plain HTTP)"},
        {"tls-key", 0, OPTION_TEXT, &settings.files.key, 0, 0, NULL, "FILE",
         "TLS private key (default: read from the certificate file)"},
        {"tls", 0, OPTION_SWITCH, &settings.tls, 0, 0, NULL, NULL,
         "require --tls-cert; use --no-tls if a reverse proxy provides TLS (default: required "
         "beyond loopback)"},
        {"open", 0, OPTION_FLAG, &settings.open, 0, 0, NULL, NULL,
         "open a browser, unless the URL has a token; --no-open prevents that (default: on in a "
         "terminal with a display)"},
    };

    const struct option_program program = {
        "larder console", "[OPTION]...",
        "Serves a web console and prints its URL. It shows the store's health, starts repairs,\n"
        "scrubs and drains, and lets you manage buckets, objects and access keys.\n"
        "Without --login, it acts with your credentials, and admits only browsers that have the\n"
        "URL's token. It uses a cluster secret only if --secret or LARDER_SECRET_FILE names it.\n"
        "Exit status: 0 if interrupted, 1 if it cannot listen, 2 for a usage error.\n\n"
        "Examples:\n"
        "  # On your own computer, open the console for yourself.\n"
        "  larder console\n"
        "  # Serve the console to the network, where users log in with their access keys.\n"
        "  larder console --login --listen 0.0.0.0 --tls-cert console.pem",
        options, countof(options)};
    return arguments_run(&program, argc, argv, 0, 0, run, &settings);
}
