/*
 * Controls the package's service, larder-server, for the commands that root runs on its machine.
 *
 * The service's user can plant links and false records on the disks. After service_open(), the
 * process therefore runs as that user, and becomes root again only for single steps. The process
 * must have no other threads while it does so.
 *
 * On a machine without that unit, as in a container, a `struct service` can stand for a `larder
 * server` that the operator runs. It cannot be stopped or started, and has no server.conf.
 *
 * Functions that return false have printed an error, unless their comment says otherwise.
 */
#pragma once

#include <sys/types.h>

#include "common/base/buf.h"
#include "tools/larder/server/network/network.h"

#define SERVICE_UNIT        "larder-server"
#define SERVICE_STATE_DIR   "/var/lib/larder"
#define SERVICE_SECRETS_DIR SERVICE_STATE_DIR "/secrets"
#define SERVICE_JOBS_FOLDER "jobs" /* Without a unit, this is the state directory, on a disk. */
#define SERVICE_STATE_FILE  SERVICE_STATE_DIR "/has-store"

struct child;

struct service {
    char host_name[NETWORK_HOST_SIZE];
    uid_t uid;
    gid_t gid;
    bool has_unit;
    struct buf config_dir, conf_path, token_path, secret_path, marks_path;
    struct buf state_dir; /* The place for a job's logs and temporary files. */
    struct buf disk;      /* Without a unit, this is the working disk that has `state_dir`. */
    /* The directories below which the unit may write, in the syntax of ReadWritePaths=. */
    struct buf writable;
    bool is_active, is_stopped; /* Neither is set while the unit starts or stops. */
    bool owes_start;            /* This process has stopped the running service. */
    int lock_fd;                /* 0 unless the process holds the lock. */
};

/* Finds the service, and becomes its user. If there is no such service, the error ends with
 * `by_hand`, which says what to do instead. Call service_close() even after a failure. */
[[nodiscard]] bool service_open(struct service *service, const char *by_hand);
[[nodiscard]] bool service_has_unit(void);
/* Opens a server without a unit, which has the directory `dir`. Root becomes the store's user. */
[[nodiscard]] bool service_open_without_unit(struct service *service, const char *dir);
/* Chooses the disk on which the jobs of such a server keep their files. */
void service_use_disk(struct service *service, const char *dir);
/* Starts the service if the process still owes that, and frees the struct's members. */
void service_close(struct service *service);

/* These return pieces of advice that suit the service: how to start or stop it, as an imperative in
 * lower case, and where its log is, as a noun. */
const char *service_how_to_start(const struct service *service);
const char *service_how_to_stop(const struct service *service);
const char *service_log_name(const struct service *service);

enum lifetime {
    PATH_LASTS,
    PATH_IS_TEMPORARY, /* systemd deletes this path whenever the service stops. */
    PATH_IS_AT_RISK    /* It does, and the running service has a directory there. */
};
enum lifetime service_lifetime_of(const struct service *service, const char *path);

/* Makes the process root, or the service's user again. A failure ends the process. */
void service_become_root(void);
void service_become_user(const struct service *service);

/* Waits until no other command is changing the service. */
[[nodiscard]] bool service_lock(struct service *service);
void service_unlock(struct service *service);

/* If the service was running, this holds the signals (signals.h) until it is started again. */
[[nodiscard]] bool service_stop(struct service *service);
/* These wait until the service is ready. If it fails, they print the end of its log. Without a
 * unit, service_start() only checks that the server is running. */
[[nodiscard]] bool service_start(struct service *service);
[[nodiscard]] bool service_restart(struct service *service);
/* Makes the service start at every boot. */
[[nodiscard]] bool service_enable(struct service *service);

/* Begins the command line `larder server --setup-only`, with the service's configuration. */
void service_begin_setup(const struct service *service, struct child *command);
/* Runs a command as the service's user, frees it, and returns whether it has succeeded. The command
 * prints its own errors. If `input` or `output` is not NULL, that buffer is its standard input, or
 * receives the beginning of its standard output. `command->status` is -1 if nothing has run. */
[[nodiscard]] bool service_run(const struct service *service, struct child *command,
                               const struct buf *input, struct buf *output);
