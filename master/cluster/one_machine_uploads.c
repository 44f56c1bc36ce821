/* Holds back uploads that only one machine has stored; see one_machine_uploads.h. In this file, the
 * *holder* is the address of a volume on that machine, and a *reporter* is a master that must be
 * warned. */
#include "master/cluster/one_machine_uploads.h"

#include <stdatomic.h>
#include <string.h>

#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/network/address.h"
#include "master/cluster/cluster.h"
#include "master/config.h"
#include "master/context.h"
#include "master/volumes/disks.h"
#include "master/volumes/placement/machine_layout.h"
#include "master/volumes/volumes_state.h"

enum {
    HOLDER_MAX = sizeof(struct volume_facts){}.address,
    /* How long a warned master must have failed the probe before an upload is published. Kubernetes
     * takes up to 18 seconds to notice a failing probe, and a pod that it evicts at the last moment
     * runs for up to 15 more. The remaining time lets the leader notice that the pod's volumes have
     * stopped. */
    FAILING_MS = 38000,
    /* An upload fails after waiting this long, because many clients give up after a minute. */
    WAIT_MAX_MS = 55000,
    /* The warning continues this long after an upload, so that the next upload need not wait. */
    WARNING_MS = 10000,
    /* A reply to a warning is valid for REPLY_MS, and a received warning for WARNED_MS, which is
     * longer. Masters check each other every two seconds. */
    REPLY_MS = 3000,
    WARNED_MS = 6000
};

/* The leader's warning. The lock protects all members. */
static struct {
    pthread_mutex_t lock;
    /* The address of a volume on the only machine that has stored the uploads. */
    char holder[HOLDER_MAX];
    size_t uploads;              /* The number of uploads that keep the warning active. */
    uint64_t since_ms, until_ms; /* When it began, and when it ends if no upload keeps it active. */
    bool has_reply;              /* A warned master has replied since the warning began. */
    /* Until this time, a warned master is known to have failed the probe for FAILING_MS. */
    uint64_t noticed_until_ms;
} warning = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The state of a warned master: when the received warning expires, and since when this master has
 * been failing the probe, or 0 if it passes. */
static _Atomic uint64_t warned_until_ms, failing_since_ms;

/* Returns true if the machine of `address` has a volume that was not removed. */
static bool has_volume(struct volumes *volumes, const char *address)
{
    bool found = false;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < volumes->count && !found; i++)
        found = !volumes->list[i]->facts.removed &&
                address_same_host(volumes->list[i]->facts.address, address);
    return found;
}

/* Returns true if the master at `address` would report an object that only `holder` has. */
static bool is_reporter(const struct master *master, const char *address, const char *holder)
{
    return !address_same_host(address, holder) && has_volume(master->volumes, address);
}

static bool has_reporter(const struct master *master, const char *holder)
{
    struct cluster_master peer;
    for (size_t i = 0; cluster_running_master(master->cluster, i, &peer); i++)
        if (is_reporter(master, peer.address, holder))
            return true;
    return false;
}

/* Returns true if all locations are on one machine, and then sets `holder` to one of its
 * volumes. */
static bool find_holder(struct volumes *volumes, const char *const *locations, size_t count,
                        char holder[HOLDER_MAX])
{
    bool is_alone = count > 0;
    const char *disk;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < count && is_alone; i++) {
        const struct volume *volume = volumes_by_location(volumes, locations[i], &disk);
        is_alone = volume && (!i || address_same_host(holder, volume->facts.address));
        if (is_alone)
            memcpy(holder, volume->facts.address, HOLDER_MAX);
    }
    return is_alone;
}

/* Returns true if the warning is in force. The caller holds the warning's lock. */
static bool is_active(void)
{
    return warning.uploads || loop_now_ms() < warning.until_ms;
}

/* Returns a number that changes if a disk at one of the locations is replaced. */
static uint64_t fingerprint_of(struct volumes *volumes, const char *const *locations, size_t count)
{
    uint64_t fingerprint = 0;
    const char *disk;
    SCOPED_READ_LOCK(&volumes->lock);
    for (size_t i = 0; i < count; i++) {
        const struct volume *volume = volumes_by_location(volumes, locations[i], &disk);
        fingerprint = fingerprint * 31 + (volume ? disks_fingerprint(volume) : 0);
    }
    return fingerprint;
}

/* Adds an upload to the warning about the machine of `holder`, and starts that warning if
 * necessary. Returns false if uploads on another machine are using the warning. The upload cannot
 * share that warning, because the replies to it may come from the machine of `holder` itself. */
static bool keep_warning(const char holder[HOLDER_MAX])
{
    (void)pthread_mutex_lock(&warning.lock);
    bool is_same = is_active() && address_same_host(warning.holder, holder);
    bool begins = !is_same && !warning.uploads;
    if (begins) {
        memcpy(warning.holder, holder, HOLDER_MAX);
        warning.since_ms = loop_now_ms();
        warning.has_reply = false;
        warning.noticed_until_ms = 0;
    }
    warning.uploads += is_same || begins;
    (void)pthread_mutex_unlock(&warning.lock);

    if (begins)
        log_event(LOG_WARN, "put",
                  "volume=%s event=one-machine advice=\"only this volume's machine has stored an "
                  "upload, which waits until the other machines' probes have failed for 40 "
                  "seconds; free space or add a disk on those machines\"",
                  holder);
    return is_same || begins;
}

/* Returns true if a warned master has failed the probe long enough for an orchestrator to notice.
 * If there is no reply, this returns true once the
 * warning has lasted for FAILING_MS. */
static bool is_noticed(const char *holder)
{
    SCOPED_LOCK(&warning.lock);
    uint64_t now = loop_now_ms();
    bool noticed =
        warning.has_reply ? now < warning.noticed_until_ms : now - warning.since_ms >= FAILING_MS;
    noticed = noticed && address_same_host(warning.holder, holder);
    return noticed;
}

enum one_machine_verdict one_machine_judge(const struct master *master,
                                           struct one_machine_upload *upload,
                                           const char *const *locations, size_t count)
{
    char holder[HOLDER_MAX];
    bool is_readable = false;
    if (!find_holder(master->volumes, locations, count, holder) ||
        !machine_layout_get(master->volumes, master->config->replicas).spreads)
        return ONE_MACHINE_PUBLISH;

    for (size_t i = 0; i < count; i++)
        is_readable |= volume_readable(volumes_state(master->volumes, locations[i]));

    /* Fail if a disk has changed since the last call, because the machine may have been wiped and
     * restarted. */
    uint64_t fingerprint = fingerprint_of(master->volumes, locations, count);
    if (!is_readable || (upload->keeps_warning && fingerprint != upload->fingerprint))
        return ONE_MACHINE_FAIL;

    /* Publish at once if there is no master to warn. A machine without a running master already
     * blocks the orchestrator, and it searches its index before it passes the probe again. */
    if (!has_reporter(master, holder))
        return ONE_MACHINE_PUBLISH;

    if (!upload->keeps_warning) {
        upload->keeps_warning = keep_warning(holder);
        upload->since_ms = loop_now_ms();
        upload->fingerprint = fingerprint;
    }
    if (!upload->keeps_warning)
        return ONE_MACHINE_FAIL;

    if (is_noticed(holder))
        return ONE_MACHINE_PUBLISH;
    return loop_now_ms() - upload->since_ms < WAIT_MAX_MS ? ONE_MACHINE_WAIT : ONE_MACHINE_FAIL;
}

void one_machine_release(void)
{
    SCOPED_LOCK(&warning.lock);
    warning.uploads--;
    warning.until_ms = loop_now_ms() + WARNING_MS;
}

bool one_machine_warns(const struct master *master, const char *address)
{
    char holder[HOLDER_MAX];
    (void)pthread_mutex_lock(&warning.lock);
    bool warns = is_active();
    memcpy(holder, warning.holder, sizeof holder);
    (void)pthread_mutex_unlock(&warning.lock);
    return warns && is_reporter(master, address, holder);
}

void one_machine_note_reply(uint64_t failing_ms)
{
    SCOPED_LOCK(&warning.lock);
    warning.has_reply = true;
    if (failing_ms >= FAILING_MS)
        warning.noticed_until_ms = loop_now_ms() + REPLY_MS;
}

void one_machine_note_warning(void)
{
    warned_until_ms = loop_now_ms() + WARNED_MS;
}

bool one_machine_is_warned(void)
{
    return loop_now_ms() < warned_until_ms;
}

void one_machine_note_probe(bool passes)
{
    if (passes)
        failing_since_ms = 0;
    else if (!failing_since_ms)
        failing_since_ms = loop_now_ms();
}

uint64_t one_machine_failing_ms(void)
{
    uint64_t since_ms = failing_since_ms;
    return since_ms ? loop_now_ms() - since_ms : 0;
}
