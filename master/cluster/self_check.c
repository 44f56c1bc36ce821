/*
 * The thread that examines this master; see self_check.h.
 *
 * Symptoms are counted in rounds of at least a second, and not by the clock, so a process that was
 * only frozen does not find itself sick when it resumes. The exception is a disk that hangs. It
 * blocks the thread, so self_check_result() detects it.
 */
#include "master/cluster/self_check.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/base/thread.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"
#include "master/index/trust.h"
#include "master/volumes/volumes.h"

#define PROBE_FILE "self-check"

enum {
    ROUND_MS = 1000,
    PROBE_ROUNDS = 2, /* A healthy disk is probed in every second round. */
    SLOW_MS = 500,    /* With slower syncs, etcd misses its heartbeats. */
    STREAK = 3        /* This many probes in a row make a disk failing, or fast again. */
};

struct ping {
    struct loop_message message;
    atomic_bool pending;
};

struct self_check {
    struct master *master;
    struct thread thread;
    _Atomic uint64_t probing_ms; /* when the probe in progress began, or 0 */
    struct sickness sickness;    /* protected by the thread's lock */

    /* Only the thread uses these members. */
    int error;                   /* the errno value of the last probe, or 0 */
    unsigned failed, slow, fast; /* the latest probes in a row that had this result */
    uint64_t slow_since_ms;      /* when the first of the slow ones began */
    bool is_slow;                /* the verdict, which outlasts a single fast probe */
    uint64_t progress;           /* changes whenever the index has worked */
    /* The rounds for which the index has stood still, an event loop has been late, and too few
     * volumes have responded. */
    unsigned stuck, blocked, deserted;
    struct ping pings[]; /* one for each event loop */
};

/* Counts this round in *rounds, and returns true if the symptom has been present without a break
 * for sickness_onset_ms(). Call it once per round for each symptom. */
static bool has_lasted(const struct self_check *check, unsigned *rounds, bool is_present)
{
    *rounds = is_present ? *rounds + 1 : 0;
    return (uint64_t)*rounds * ROUND_MS >= sickness_onset_ms(check->master->config);
}

/* --- The disk --- */

/* Returns a new file that has no name, or -1. Not every file system supports O_TMPFILE. */
static int open_probe(const char *directory)
{
    char path[PATH_MAX];
    int fd = open(directory, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    if (fd >= 0 || (errno != EOPNOTSUPP && errno != EISDIR))
        return fd;

    (void)snprintf(path, sizeof path, "%s/" PROBE_FILE, directory);
    fd = open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    (void)unlink(path);
    return fd;
}

/* Writes and syncs one byte in a new file, which needs what the index needs: a descriptor, an
 * inode, a block and a sync. Returns an errno value, or 0. */
static int write_probe(const struct master *master)
{
    int fd = open_probe(index_path(master->index));
    if (fd < 0)
        return errno;

    bool syncs = master->config->sync == 0; /* 0 stands for --sync=full. */
    bool failed = write(fd, "", 1) < 0;
    if (!failed && syncs)
        failed = fdatasync(fd) != 0;
    int error = failed ? errno : 0;

    (void)close(fd);
    return error;
}

static void probe_disk(struct self_check *check)
{
    uint64_t began_ms = loop_now_ms();
    check->probing_ms = began_ms;
    check->error = write_probe(check->master);
    check->probing_ms = 0;

    uint64_t now = loop_now_ms();
    bool was_slow = now - began_ms >= SLOW_MS;
    check->failed = check->error ? check->failed + 1 : 0;
    check->slow = was_slow ? check->slow + 1 : 0;
    check->fast = was_slow ? 0 : check->fast + 1;

    if (check->slow == 1)
        check->slow_since_ms = began_ms;
    if (check->slow > 1 && now - check->slow_since_ms >= sickness_onset_ms(check->master->config))
        check->is_slow = true;
    else if (check->fast >= STREAK)
        check->is_slow = false;
}

/* --- The other symptoms --- */

/* Returns true if the index had changes to commit or to apply, and has done nothing since the last
 * call. It returns false while etcd is unreachable, because that is not this master's fault. */
static bool index_stands_still(struct self_check *check)
{
    struct master *master = check->master;
    uint64_t changes, writes, before = check->progress;
    index_counters(master->index, &changes, &writes);
    check->progress = writes + index_sequence(master->index);

    if (check->progress != before || (master->cluster && !cluster_reaches_etcd(master->cluster)))
        return false;
    return index_queued(master->index) || (master->cluster && cluster_is_behind(master->cluster));
}

static void ping_arrived(void *arg)
{
    struct ping *ping = arg;
    ping->pending = false;
}

/* Sends a message to every event loop that has handled its last one. Returns true if any has
 * not. */
static bool ping_loops(struct self_check *check)
{
    bool is_late = false;
    for (size_t i = 0; i < check->master->worker_count; i++) {
        struct ping *ping = &check->pings[i];
        if (atomic_exchange(&ping->pending, true)) {
            is_late = true;
            continue;
        }
        ping->message = (struct loop_message){.fn = ping_arrived, .arg = ping};
        loop_post(check->master->workers[i].loop, &ping->message);
    }
    return is_late;
}

/* Returns true if too few volumes respond to trust the index (trust.h), or to store --min-replicas
 * replicas. A store that simply has too few volumes does not count.
 *
 * This counts the volumes that respond, and not those that accept writes. Only the leader claims
 * volumes, so any other measure could make each new leader look worse than its followers. */
static bool lacks_volumes(const struct master *master)
{
    size_t responding = volumes_responding(master->volumes);
    return trust_voted(master) == TRUST_NO_QUORUM ||
           (responding < master->config->min_replicas &&
            responding < volumes_members(master->volumes));
}

/* --- The verdict --- */

/* Counts one round of every symptom, and returns the most severe sickness. */
static struct sickness examine(struct self_check *check)
{
    const struct master *master = check->master;
    bool is_stuck = has_lasted(check, &check->stuck, index_stands_still(check));
    bool is_blocked = has_lasted(check, &check->blocked, ping_loops(check));
    bool is_deserted = has_lasted(check, &check->deserted, lacks_volumes(master));
    bool lacks_space = check->error == ENOSPC || check->error == EDQUOT;

    if (check->failed >= STREAK && !lacks_space)
        return sickness_of(SICK_DISK_FAILS, check->error);
    if (is_blocked)
        return sickness_of(SICK_LOOP_STUCK, 0);
    if (is_stuck)
        return sickness_of(SICK_INDEX_STUCK, lacks_space ? check->error : 0);
    if (lacks_space || (!check->error && !index_has_spare(master->index, 0)))
        return sickness_of(SICK_DISK_FULL, 0);
    if (is_deserted)
        return sickness_of(SICK_NO_VOLUMES, 0);
    return sickness_of(check->is_slow ? SICK_DISK_SLOW : SICK_NOT, 0);
}

static void *run(void *arg)
{
    struct self_check *check = arg;
    for (unsigned round = 1; !thread_pause(&check->thread, ROUND_MS); round++) {
        if (round % PROBE_ROUNDS == 0 || check->failed || check->slow || check->is_slow)
            probe_disk(check);
        struct sickness sickness = examine(check);
        SCOPED_LOCK(&check->thread.lock);
        check->sickness = sickness;
    }
    return NULL;
}

struct sickness self_check_result(struct self_check *check)
{
    /* This is read before the clock, because the thread may set it to a later time. */
    uint64_t probing_ms = check->probing_ms;
    if (probing_ms && loop_now_ms() - probing_ms >= sickness_onset_ms(check->master->config))
        return sickness_of(SICK_DISK_HANGS, 0);
    SCOPED_LOCK(&check->thread.lock);
    return check->sickness;
}

struct self_check *self_check_start(struct master *master)
{
    struct self_check *check =
        xcalloc(1, sizeof *check + master->worker_count * sizeof *check->pings);
    check->master = master;
    if (thread_spawn(&check->thread, run, check))
        return check;
    free(check);
    return NULL;
}

void self_check_stop(struct self_check *check)
{
    if (check)
        thread_stop(&check->thread);
}

void self_check_free(struct self_check *check)
{
    if (check)
        thread_release(&check->thread);
    free(check);
}
