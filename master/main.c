/*
 * The entry point of larder-master. It parses the options, starts the server and waits for a signal
 * to stop it.
 *
 * Signals are blocked in all threads, and the main thread receives them with sigtimedwait(). There
 * are no signal handlers, so no code has to be async-signal-safe.
 *
 * This file also implements minikeyvalue's commands (server, rebuild and rebalance), so that
 * existing scripts keep working.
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
#include "common/base/files/file_watch.h"
#include "common/base/files/service_tmp.h"
#include "common/base/idle.h"
#include "common/base/log.h"
#include "common/base/notify.h"
#include "common/base/reload.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/network/volumes_option.h"
#include "common/http/client/http_client.h"
#include "common/http/http_local.h"
#include "master/access_log/access_log.h"
#include "master/config.h"
#include "master/server.h"

/* READY_MS is the longest wait for the store to become ready at startup. */
enum { EXIT_USAGE = 2, READY_MS = 5000 };

/* Raises the limit on open files, because each client and each transfer needs a descriptor. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit))
        return;
    limit.rlim_cur = limit.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &limit);
}

/*
 * Tunes malloc() so that it returns upload buffers to the system.
 *
 * The 512 KiB upload buffers are freed in any order. By default, malloc() soon allocates them from
 * its arenas and cannot release them, so 8 clients with 4 MB objects need 43 MB instead of 14 MB. A
 * fixed M_MMAP_THRESHOLD gives each of these buffers its own mapping, which free() releases.
 *
 * Download buffers are smaller than that threshold, because mapping them for each request would be
 * slow. For the same reason, M_TRIM_THRESHOLD lets malloc() keep up to 2 MiB of freed memory for
 * reuse.
 *
 * The number of arenas keeps its default. An operator can save some more memory by setting
 * MALLOC_ARENA_MAX=1 in the environment.
 */
static void keep_memory_small(void)
{
    (void)mallopt(M_MMAP_THRESHOLD, 272 << 10);
    (void)mallopt(M_TRIM_THRESHOLD, 2 << 20);
    http_client_limit_receive_buffers();
}

/* Blocks the signals that wait_for_exit() handles. Call it before creating any thread, so that all
 * threads inherit the mask. SIGPIPE is ignored, so that a closed connection only makes send()
 * fail. */
static void block_signals(sigset_t *signals)
{
    (void)sigemptyset(signals);
    (void)sigaddset(signals, SIGTERM);
    (void)sigaddset(signals, SIGINT);
    (void)sigaddset(signals, SIGCHLD);
    (void)sigaddset(signals, SIGHUP);
    (void)sigaddset(signals, SIGUSR2); /* The master sends this to itself if --join is refused. */
    (void)pthread_sigmask(SIG_BLOCK, signals, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
}

/* --- minikeyvalue's commands: server, rebuild, rebalance --- */

/* Appends the path of the `larder` command, which is in the same directory as this program. If
 * `self` has no directory, appends only the name, so that PATH is searched. */
static void cli_path(const char *self, struct buf *path)
{
    const char *slash = strrchr(self, '/');
    if (slash)
        buf_add(path, self, (size_t)(slash - self) + 1);
    buf_adds(path, "larder");
}

/* Appends the volumes in --volumes, separated by commas. Each address gets a scheme, from which the
 * `larder` command determines whether to use TLS. */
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

/* Implements `larder-master ... rebuild` by executing `larder rebuild` with the same options.
 * Returns only on failure. */
static int exec_rebuild(const struct config *config, const char *self)
{
    struct buf path = {};
    struct buf volumes = {};
    char replicas[16];
    char subvolumes[16];

    cli_path(self, &path);
    join_volumes(config, &volumes);
    (void)snprintf(replicas, sizeof replicas, "%u", config->replicas);
    (void)snprintf(subvolumes, sizeof subvolumes, "%u", config->subvolumes);

    (void)execlp(buf_text(&path), "larder", "rebuild", "--db", config->db, "--volumes",
                 buf_text(&volumes), "--proxy", "", "--replicas", replicas, "--subvolumes",
                 subvolumes, (char *)NULL);
    (void)fprintf(stderr, "larder-master: cannot run %s: %s\n", buf_text(&path), strerror(errno));
    return EXIT_FAILURE;
}

/* Implements `larder-master ... rebalance` by running `larder rebalance` against this master in a
 * child process. Returns the child's ID, or -1 on failure. */
static pid_t fork_rebalance(const struct config *config, const char *self, unsigned port)
{
    SCOPED_BUF path = {};
    SCOPED_BUF url = {};
    SCOPED_BUF volumes = {};
    cli_path(self, &path);
    join_volumes(config, &volumes);

    char local[ADDRESS_HOST_SIZE + 8];
    (void)address_format(local, sizeof local, config->listen, port);
    /* With TLS, use the advertised name, because the certificate is issued for that name. */
    buf_addf(&url, "%s%s", url_scheme(),
             url_scheme_is_tls() && config->advertise ? config->advertise : local);

    pid_t child = fork();
    if (child == 0) {
        sigset_t none;
        (void)sigemptyset(&none);
        (void)pthread_sigmask(SIG_SETMASK, &none, NULL);
        (void)execlp(buf_text(&path), "larder", "-m", buf_text(&url), "rebalance", "--volumes",
                     buf_text(&volumes), "--proxy", "", (char *)NULL);
        _exit(127);
    }
    return child;
}

static bool is_command(const char *word)
{
    return strcmp(word, "server") == 0 || strcmp(word, "rebalance") == 0 ||
           strcmp(word, "rebuild") == 0;
}

/* Rewrites two arguments that would otherwise be misread. In minikeyvalue, -v without a value means
 * "verbose", whereas larder's -v is --volumes. And -s3 means "-s 3", but getopt would parse it as
 * --s3. */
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

/* Waits for a signal to stop, or for `child` to exit if it is not 0, and returns the exit status.
 * SIGHUP reopens the log and reloads the credentials and TLS files, but does not stop the
 * master. Between signals, this function reloads those files if they change. */
static int wait_for_exit(struct server *server, const sigset_t *signals, pid_t child)
{
    for (;;) {
        long poll_ms = idle_delay_ms(FILE_WATCH_POLL_MS);
        const struct timespec interval = {.tv_nsec = poll_ms * 1000000};
        siginfo_t info;
        int number = sigtimedwait(signals, &info, &interval);
        if (number < 0) {
            server_reload_if_changed(server);
            continue;
        }

        if (number == SIGHUP) {
            SCOPED_BUF failures = {};
            idle_note_work();
            log_reopen();
            server_reload(server, &failures);
            reload_respond(&info, &failures);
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

/* Runs the master until it is stopped, and returns the exit status. */
static int serve(struct config *config, const char *self, bool rebalance)
{
    if (!service_tmp_check("larder-master", config->db))
        return EXIT_USAGE;

    sigset_t signals;
    struct server *server;
    block_signals(&signals);
    log_start();
    raise_descriptor_limit();
    keep_memory_small();
    http_local_use_directory(config->socket_dir);
    http_tls_reload_if_changed(&config->tls); /* The first check starts to track writers. */
    if (!access_log_start(config))
        return EXIT_FAILURE;
    if (server_start(&server, config))
        return EXIT_FAILURE;

    idle_note_work();
    log_event(LOG_INFO, "master", "event=listening address=%s port=%u db=\"%s\" replicas=%u",
              config->listen, server_port(server), config->db, config->replicas);

    /* The rebalance and any commands that follow `systemctl start` expect to be able to write, so
     * wait until the store is ready. The wait is limited, so that offline volumes do not delay the
     * boot. */
    if (rebalance || getenv("NOTIFY_SOCKET"))
        server_wait_ready(server, READY_MS);
    notify_manager("READY=1");

    pid_t child = 0;
    if (rebalance)
        child = fork_rebalance(config, self, server_port(server));
    int result = EXIT_FAILURE;
    if (child >= 0)
        result = wait_for_exit(server, &signals, child);

    notify_manager("STOPPING=1");
    bool is_idle = server_stop(server);
    access_log_finish();
    if (!is_idle) {
        log_finish();
        _exit(result); /* Threads are still running requests, so skip the normal cleanup. */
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
    argv = volumes_option_repeat(&argc, argv);

    enum options_result options = config_read(&config, argc, argv, &rest);
    if (options == OPTIONS_EXIT) {
        result = EXIT_SUCCESS;
    } else if (options == OPTIONS_OK) {
        const char *command = rest < argc ? argv[rest] : "server";
        log_set_level((enum log_level)config.log_level);
        /* The `larder` command reads these variables for rebuild and rebalance. */
        if (config.tls.ca)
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
    free(argv);
    return result;
}
