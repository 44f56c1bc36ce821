/*
 * larder-master: options, start, signals, stop.
 *
 * The main thread does nothing but wait for signals: they are blocked in all threads and taken by
 * sigwaitinfo(), so no handler ever interrupts anything, and nothing needs to be safe inside of
 * one. minikeyvalue's commands (server, rebuild, rebalance) are here too, for those who have them
 * in scripts.
 */
#include <errno.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/notify.h"
#include "common/base/reload.h"
#include "common/format/address.h"
#include "common/format/scheme.h"
#include "master/config.h"
#include "master/server.h"

enum { EXIT_USAGE = 2, READY_MS = 5000 };

/* Every client and every copy under way needs a descriptor. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit))
        return;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

/* The 512 KiB upload windows are freed in any order. By default, malloc() soon takes them from its
 * arenas and cannot return them: 8 clients with 4 MB objects then need 43 MB instead of 14 MB. A
 * fixed threshold gives each window its own mapping. The buffers of a download are below the
 * threshold and are not trimmed at once, because mapping them for each request would be slow. */
static void keep_memory_small(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, 272 << 10);
    (void)mallopt(M_TRIM_THRESHOLD, 2 << 20);
}

/* Before the first thread is made, which then inherits it. SIGPIPE: a client that is gone is an
 * error of send(), not the end. */
static void block_signals(sigset_t *signals)
{
    (void)sigemptyset(signals);
    (void)sigaddset(signals, SIGTERM);
    (void)sigaddset(signals, SIGINT);
    (void)sigaddset(signals, SIGCHLD);
    (void)sigaddset(signals, SIGHUP);
    (void)sigaddset(signals, SIGUSR2); /* from ourselves: --join was refused */
    (void)pthread_sigmask(SIG_BLOCK, signals, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
}

/* --- minikeyvalue's commands: server, rebuild, rebalance --- */

/* The larder tool stands beside this program; else it is looked for in PATH. */
static void cli_path(const char *self, struct buf *path)
{
    const char *slash = strrchr(self, '/');
    if (slash)
        buf_add(path, self, (size_t)(slash - self) + 1);
    buf_adds(path, "larder");
}

/* Those of the command line, with the scheme that tells the tool whether to speak TLS; empty where
 * there are none. */
static void join_volumes(const struct config *config, struct buf *volumes)
{
    for (size_t i = 0; i < config->volumes.count; i++) {
        const char *volume = config->volumes.items[i];
        struct address address;
        buf_adds(volumes, i ? "," : "");
        if (address_parse(&address, volume, strlen(volume), ADDRESS_PATH | ADDRESS_ANY_SCHEME) ||
            (*address.scheme && strcmp(address.scheme, "http") != 0))
            buf_adds(volumes, volume);
        else
            buf_addf(volumes, "%s%.*s", url_scheme(), address.len, address.text);
    }
}

/* `larder-master --db D --volumes V rebuild` is `larder rebuild` with the same options. */
static int exec_rebuild(const struct config *config, const char *self)
{
    struct buf path = BUF_INIT;
    struct buf volumes = BUF_INIT;
    char replicas[16];
    char subvolumes[16];
    cli_path(self, &path);
    join_volumes(config, &volumes);
    (void)snprintf(replicas, sizeof replicas, "%u", config->replicas);
    (void)snprintf(subvolumes, sizeof subvolumes, "%u", config->subvolumes);
    if (buf_ok(&path) && buf_ok(&volumes))
        (void)execlp(buf_text(&path), "larder", "rebuild", "--db", config->db, "--volumes",
                     buf_text(&volumes), "--proxy", "", "--replicas", replicas, "--subvolumes",
                     subvolumes, (char *)NULL);
    (void)fprintf(stderr, "larder-master: cannot run %s: %s\n", buf_text(&path), strerror(errno));
    return EXIT_FAILURE;
}

/* `… rebalance` runs `larder rebalance` against this master, which then stops. */
static pid_t fork_rebalance(const struct config *config, const char *self, unsigned port)
{
    struct buf path = BUF_INIT;
    struct buf url = BUF_INIT;
    struct buf volumes = BUF_INIT;
    cli_path(self, &path);
    join_volumes(config, &volumes);
    char local[ADDRESS_HOST_SIZE + 8];
    (void)address_format(local, sizeof local, config->listen, port);
    /* With TLS, the advertised name is the one in the certificate. */
    buf_addf(&url, "%s%s", url_scheme(),
             url_scheme_is_tls() && config->advertise ? config->advertise : local);
    pid_t child = buf_ok(&path) && buf_ok(&url) && buf_ok(&volumes) ? fork() : -1;
    if (child == 0) {
        sigset_t none;
        (void)sigemptyset(&none);
        (void)pthread_sigmask(SIG_SETMASK, &none, NULL);
        (void)execlp(buf_text(&path), "larder", "-m", buf_text(&url), "rebalance", "--volumes",
                     buf_text(&volumes), "--proxy", "", (char *)NULL);
        _exit(127);
    }
    buf_free(&path);
    buf_free(&volumes);
    buf_free(&url);
    return child;
}

static bool is_command(const char *word)
{
    return strcmp(word, "server") == 0 || strcmp(word, "rebalance") == 0 ||
           strcmp(word, "rebuild") == 0;
}

/* minikeyvalue's -v is "verbose", and has no value; ours is --volumes, and has one. And -s3 is
 * "-s 3", which getopt would take for --s3. */
static void rewrite_ambiguous_options(int argc, char **argv)
{
    static char verbose[] = "--log-level=debug", three[] = "--subvolumes=3";
    for (int i = 1; i < argc; i++)
        if (strcmp(argv[i], "-v") == 0 &&
            (i + 1 == argc || argv[i + 1][0] == '-' || is_command(argv[i + 1])))
            argv[i] = verbose;
        else if (strcmp(argv[i], "-s3") == 0)
            argv[i] = three;
}

/* --- running --- */

/* Waits for a signal to stop, or for `child` (where there is one) to end; the exit status. SIGHUP
 * (logrotate; a terminal that closes) is no reason to. */
static int wait_for_exit(struct server *server, const sigset_t *signals, pid_t child)
{
    for (;;) {
        siginfo_t info;
        int number = sigwaitinfo(signals, &info);
        if (number < 0)
            continue;
        if (number == SIGHUP) {
            struct buf failures = BUF_INIT;
            log_reopen();
            server_reload(server, &failures);
            reload_respond(&info, &failures);
            buf_free(&failures);
            continue;
        }
        if (number == SIGUSR2)
            return EXIT_FAILURE;
        if (number != SIGCHLD) {
            log_event(LOG_INFO, "master", "event=stopping signal=%s", strsignal(number));
            return EXIT_SUCCESS;
        }
        int status;
        if (child > 0 && waitpid(child, &status, WNOHANG) == child)
            return WIFEXITED(status) ? WEXITSTATUS(status) : EXIT_FAILURE;
    }
}

/* The exit status. */
static int serve(struct config *config, const char *self, bool rebalance)
{
    sigset_t signals;
    struct server *server;
    block_signals(&signals);
    log_start();
    raise_descriptor_limit();
    keep_memory_small();
    if (server_start(&server, config))
        return EXIT_FAILURE;
    log_event(LOG_INFO, "master", "event=listening address=%s port=%u db=\"%s\" replicas=%u",
              config->listen, server_port(server), config->db, config->replicas);
    /* What follows `systemctl start` wants to write; but absent volumes must not hold up a boot. */
    if (getenv("NOTIFY_SOCKET"))
        server_wait_ready(server, READY_MS);
    notify_manager("READY=1");
    pid_t child = rebalance ? fork_rebalance(config, self, server_port(server)) : 0;
    int result = child < 0 ? EXIT_FAILURE : wait_for_exit(server, &signals, child);
    notify_manager("STOPPING=1");
    if (!server_stop(server)) {
        log_finish();
        _exit(result); /* threads still work on what was cut off */
    }
    log_event(LOG_INFO, "master", "event=stopped");
    return result;
}

int main(int argc, char **argv)
{
    struct config config;
    int rest;
    int result = EXIT_USAGE;
    rewrite_ambiguous_options(argc, argv);
    enum options_result options = config_read(&config, argc, argv, &rest);
    if (options == OPTIONS_EXIT) {
        result = EXIT_SUCCESS;
    } else if (options == OPTIONS_OK) {
        const char *command = rest < argc ? argv[rest] : "server";
        log_set_level((enum log_level)config.log_level);
        if (config.tls.ca) /* for the tool, where that is run */
            (void)setenv("LARDER_TLS_CA", config.tls.ca, 1);
        if (config.secret)
            (void)setenv("LARDER_SECRET_FILE", config.secret, 1);
        if (strcmp(command, "rebuild") == 0)
            result = exec_rebuild(&config, argv[0]);
        else if (is_command(command))
            result = serve(&config, argv[0], strcmp(command, "rebalance") == 0);
        else
            (void)fprintf(stderr,
                          "larder-master: unknown command '%s'; use server, rebuild or rebalance\n",
                          options_redact(command));
    }
    config_free(&config);
    return result;
}
