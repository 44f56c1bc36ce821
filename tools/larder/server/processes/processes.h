/*
 * Runs the processes of `larder server`, and handles the signals. These are the master, the volume
 * servers, the console, etcd, the backup and a job. A process that exits is started again, after a
 * delay that grows if it keeps failing. child.h handles a single run.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "tools/larder/server/machine.h"
#include "tools/larder/server/processes/child.h"

/* The positions of the processes. The job is a rebuild or a rebalance, and is never restarted. The
 * volume server of disk N is at PROCESS_VOLUMES + N. */
enum {
    PROCESS_JOB,
    PROCESS_BACKUP,
    PROCESS_CONSOLE,
    PROCESS_MASTER,
    PROCESS_VOLUMES,
    PROCESS_ETCD = PROCESS_VOLUMES + DISKS_MAX,
    PROCESSES
};

struct process {
    struct child child;
    bool wanted;      /* The process should be running. */
    bool restarting;  /* The process was told to stop, so that it starts again with new options. */
    bool is_optional; /* The machine starts even if this process fails. */
    /* A file that must exist before the process is restarted, or "". Without this check, a server
     * would create a new volume or index at the mount point of a disk that is gone. */
    char needs[FILE_PATH_SIZE];
    bool lacks_file;   /* `needs` is missing, and that has been reported. */
    uint64_t due_ms;   /* When to start the process again, from loop_now_ms(). */
    unsigned delay_ms; /* The delay before the last restart. */
};

struct processes {
    struct process list[PROCESSES];
    int signals;    /* The signalfd. */
    unsigned stops; /* The number of SIGINTs and SIGTERMs so far. */
    /* Until this is set, a process that exits with an error becomes `failed`, and stays down. */
    bool have_started;
    const struct child *failed;
    /* The directory with the index, or NULL. If a disk with a record is mounted over it, all
     * processes are killed, and `is_covered` is set. */
    const struct disk *home;
    bool is_covered;
    int mounts; /* The mount table, which wakes up poll() when it changes, or -1. */
};

/* Blocks the signals, and returns NULL after printing an error if that fails. */
[[nodiscard]] struct processes *processes_new(void);
/* Stops all processes: the master first, because it needs the others to finish its requests. */
void processes_stop(struct processes *processes);
/* Stops one process, if it is running, and waits for that. Returns false if it does not exit. */
[[nodiscard]] bool processes_stop_one(struct processes *processes, size_t position);
void processes_free(struct processes *processes);

/* Starts a process whose command line has been set, and keeps it running. */
[[nodiscard]] bool processes_start(struct process *process);
/* Stops a process, so that it starts again with the command line that it has now. */
void processes_restart(struct process *process);
/* Waits up to `ms` milliseconds for output, a signal or an exit, and handles it. Returns false if a
 * stop was requested, a process has failed, or the home directory is covered. */
[[nodiscard]] bool processes_wait(struct processes *processes, unsigned ms);
