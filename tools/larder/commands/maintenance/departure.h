/* Works out what it means for the store if volumes, or a whole machine, leave it. */
#pragma once

#include <stdint.h>

#include "common/base/status.h"
#include "common/format/erasure/code_set.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/volume_list.h"

struct chosen_volume;
struct client;
struct roster;
struct roster_machine;
struct volume_choice;

/* The store before the change. A member is NULL or 0 if the master has not reported it. */
struct departure {
    bool has_volumes; /* The master has sent a valid list. */
    struct volume_list volumes;
    struct store_status status;
    struct roster *roster; /* Only `larder server` keeps one. */
    uint64_t replicas;
    code_set codes; /* The erasure codes that the volumes must hold. */
};

/* The keys that have no available replica apart from those on the chosen volumes. */
struct last_keys {
    bool is_known;       /* The master has counted them. */
    uint64_t readable;   /* They can still be copied from there. */
    uint64_t unreadable; /* They cannot. */
};

/* Fetches the list of volumes, which is empty if the master responds with an error. Any earlier
 * list is freed. */
[[nodiscard]] enum status departure_fetch_volumes(struct departure *departure,
                                                  struct client *client);
/* Fetches the other members. Returns false if a request failed, which is then the client's last. */
[[nodiscard]] bool departure_fetch_rest(struct departure *departure, struct client *client,
                                        enum status *st);
void departure_free(struct departure *departure);

/* Calls disk_checks_await(), and prints its error. */
bool departure_await_checks(struct client *client);
/* Does that only if disks may sleep. This is enough before work in which the master confirms the
 * other replicas, because it then needs only to know which disks have been dead for a while. */
[[nodiscard]] bool departure_wake_disks(struct client *client);
/* Makes the master scan its index. It prints nothing. */
struct last_keys departure_count_last(const struct volume_choice *choice, struct client *client);
/* Returns whether this is a whole volume from which the store can read. */
bool departure_is_running(const struct chosen_volume *volume);

/* --- These functions print a warning to standard error if they return true. --- */

/* Returns whether too few volumes would remain for the replicas or the fragments. */
bool departure_lacks_volumes(const struct departure *departure, const struct volume_choice *choice);
/* Returns whether giving up the volumes loses objects that cannot be saved, or may do so. */
bool departure_loses_objects(const struct departure *departure, const struct last_keys *last);
/* Returns whether any of the volumes still serves its replicas, which suggests a mistyped name. */
bool departure_gives_up_running(const struct volume_choice *choice);
/* Returns whether too few machines would remain for failover. */
bool departure_ends_failover(const struct departure *departure, const struct volume_choice *choice);

/* --- Machines --- */

/* Connects to the members of etcd, and waits until the status agrees with the result. That takes a
 * few seconds if any of them has just stopped. It prints nothing. */
void departure_await_etcd(struct client *client);
/* Connects to a cluster's masters, and marks those that have stopped in the fetched status. The
 * leader lists a master that has crashed until its lease expires. */
void departure_check_masters(struct departure *departure);
/* Returns the roster's machine that has any of these volumes, or NULL. */
const struct roster_machine *departure_machine_of(const struct departure *departure,
                                                  const struct volume_choice *choice);
/* Returns a machine that has no volumes any more, but is still in the roster, or NULL. Unless
 * `host` is NULL, the machine must have that host in its address. */
const struct roster_machine *departure_find_leaving(const struct departure *departure,
                                                    const char *host);
/* Waits until the store no longer depends on the master or the seat of a machine without volumes.
 * Prints an error and returns false after `patience_ms`, or if a signal arrives. */
[[nodiscard]] bool departure_wait(const struct departure *departure,
                                  const struct roster_machine *machine, struct client *client,
                                  uint64_t patience_ms);
