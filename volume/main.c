/*
 * The entry point of larder-volume. It parses the options, starts the server, and stops it on a
 * signal.
 *
 * The main thread only waits for signals. server.c starts the threads that do the work. The signals
 * are blocked before the first of those threads is created, so all of them inherit that mask.
 */
#include <pthread.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/files/file_watch.h"
#include "common/base/files/service_tmp.h"
#include "common/base/log.h"
#include "common/base/notify.h"
#include "common/base/reload.h"
#include "common/http/http_local.h"
#include "volume/config.h"
#include "volume/disk/disk.h"
#include "volume/server.h"

/* At shutdown, requests in progress get DRAIN_MS to finish, plus the time for a spin-up. */
enum { DRAIN_MS = 10000, EXIT_FAILED = 1, EXIT_USAGE = 2 };

/* Raises the limit on open files to the hard limit. A connection can need three descriptors: its
 * socket, and a file and a directory while its object is synced in a group with others
 * (writing_finish_many()). For other work, each pool thread needs up to four descriptors. A limit
 * below this worst case only causes a warning, because the worst case is rare. */
static void raise_limits(const struct config *config)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files))
        return;

    files.rlim_cur = files.rlim_max;
    rlim_t wanted = (rlim_t)config->max_connections * 3 + (rlim_t)config->pool_threads * 4 + 64;
    bool is_raised = setrlimit(RLIMIT_NOFILE, &files) == 0;
    if (!is_raised || files.rlim_max < wanted)
        log_event(LOG_WARN, "volume",
                  "open_files=%llu wanted=%llu advice=\"raise the limit (ulimit -Hn), or lower "
                  "--max-connections\"",
                  (unsigned long long)files.rlim_cur, (unsigned long long)wanted);
}

/* Blocks the signals that wait_for_stop() handles, and stores them in `wanted`. SIGPIPE (which
 * sendfile raises) and SIGXFSZ are ignored, so that a closed connection or a file size limit only
 * fails a system call. */
static void prepare_signals(sigset_t *wanted)
{
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);

    (void)sigemptyset(wanted);
    (void)sigaddset(wanted, SIGTERM);
    (void)sigaddset(wanted, SIGINT);
    (void)sigaddset(wanted, SIGHUP);
    (void)pthread_sigmask(SIG_BLOCK, wanted, NULL);
}

/* Waits for SIGTERM or SIGINT, and returns the signal. On SIGHUP it reopens the log, reloads the
 * TLS files and keeps waiting. It also reloads those files if they change. */
static int wait_for_stop(const struct config *config, const sigset_t *wanted)
{
    const struct timespec interval = {.tv_sec = FILE_WATCH_SLOW_POLL_MS / 1000};
    siginfo_t info;
    for (;;) {
        int number = sigtimedwait(wanted, &info, &interval);
        if (number < 0) {
            http_tls_reload_if_changed(&config->tls);
            continue;
        }
        if (number != SIGHUP)
            return number;

        SCOPED_BUF failures = {};
        log_reopen();
        const char *paths[] = {config->tls.cert, config->tls.key, config->tls.ca};
        if (file_watch_may_reload(paths, &failures))
            http_tls_reload(&config->tls, &failures);
        secret_check_file(config->secret, &failures);
        reload_respond(&info, &failures);
    }
}

/* Runs the server until a signal stops it, and returns the exit status. The status is 0 even if
 * requests had to be aborted, because every acknowledged write is already durable. */
static int run(const struct config *config, const sigset_t *wanted)
{
    if (!service_tmp_check("larder-volume", config->dir))
        return EXIT_USAGE;

    struct server *server;
    const struct disk *disk = config->sync == CONFIG_SYNC_FULL ? &disk_real : &disk_unsynced;
    http_tls_reload_if_changed(&config->tls); /* The first check starts to track writers. */
    http_local_use_directory(config->socket_dir);
    if (server_start(&server, config, disk))
        return EXIT_FAILED;

    notify_manager("READY=1");
    int number = wait_for_stop(config, wanted);
    notify_manager("STOPPING=1");
    log_event(LOG_INFO, "volume", "signal=%d doing=\"finish the requests in progress\"", number);

    /* A second SIGTERM or SIGINT ends the process immediately. */
    (void)signal(SIGHUP, SIG_IGN);
    (void)signal(SIGTERM, SIG_DFL);
    (void)signal(SIGINT, SIG_DFL);
    (void)pthread_sigmask(SIG_UNBLOCK, wanted, NULL);

    server_announce_stop(server);
    unsigned drain_ms = DRAIN_MS + wake_hours_spin_up_ms(config->wake_hours);
    if (server_stop(server, drain_ms)) {
        server_free(server);
        return 0;
    }

    log_event(LOG_WARN, "volume", "error=\"requests were still in progress after %u s\"",
              drain_ms / 1000);
    log_finish();
    _exit(0); /* threads may be stuck in disk I/O, so nothing can be freed */
}

int main(int argc, char **argv)
{
    struct config config;
    sigset_t wanted;
    enum options_result result = config_parse(&config, argc, argv);
    if (result != OPTIONS_OK)
        return result == OPTIONS_EXIT ? 0 : EXIT_USAGE;

    log_set_level((enum log_level)config.log_level);
    /* Keep object files readable for other servers, such as nginx. */
    (void)umask(022);
    prepare_signals(&wanted);
    log_start();
    raise_limits(&config);

    int code = run(&config, &wanted);
    config_free(&config);
    return code;
}
