/*
 * Warns the other machines before an upload is stored on one machine alone. That happens if the
 * other machines are full, and the remaining machine has several disks.
 *
 * The other machines fail the readiness probe once such an object is in the index (replica_risk.h).
 * But an orchestrator acts on a result that is some seconds old, so it could wipe the machine with
 * the replicas after the upload was acknowledged. These steps prevent that:
 *
 * 1. The upload waits, and the leader warns the other masters in its responses to their checks
 *    (peer_check.h).
 * 2. A warned master fails the probe, and says in its next checks for how long it has been failing.
 * 3. Once that is long enough for an orchestrator to have noticed, the upload is published.
 * 4. The warning ends after the last such upload. Each warned master then searches its index again,
 *    before it passes the probe (rejoining.h).
 *
 * A process has one warning, for one machine. All functions may be called from any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct master;

/* --- On the leader --- */

enum one_machine_verdict {
    ONE_MACHINE_PUBLISH, /* The upload may become visible now. */
    ONE_MACHINE_WAIT,    /* Ask again within a second. */
    /* The machine with the replicas has gone offline or lost a disk, the wait was too long, or
     * uploads on another machine are waiting. */
    ONE_MACHINE_FAIL
};

/* The state of one upload that may have to wait. It must be zeroed at first. */
struct one_machine_upload {
    bool keeps_warning; /* The upload keeps the warning active until one_machine_release(). */
    uint64_t since_ms;
    uint64_t fingerprint; /* Identifies the disks that had the replicas at `since_ms`. */
};

/* Decides whether an upload whose replicas are at these locations may be published. The master must
 * be in a cluster. */
enum one_machine_verdict one_machine_judge(const struct master *master,
                                           struct one_machine_upload *upload,
                                           const char *const *locations, size_t count);
/* Call this when an upload with `keeps_warning` has ended. */
void one_machine_release(void);

/* Returns true if this master is warning the master with this address, which may be its own. */
bool one_machine_warns(const struct master *master, const char *address);
/* Records that a warned master has been failing the probe for this long. */
void one_machine_note_reply(uint64_t failing_ms);

/* --- On a warned master --- */

/* Records that another master has warned this one. */
void one_machine_note_warning(void);
/* Returns true if another master has warned this one within the last few seconds. */
bool one_machine_is_warned(void);

/* Records whether this master passes the probe. Call it at least once a second. */
void one_machine_note_probe(bool passes);
/* Returns for how long this master has been failing the probe without a break. */
uint64_t one_machine_failing_ms(void);
