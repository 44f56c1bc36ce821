/*
 * Finds the causes behind the problems in the master's status, such as a machine that is down, and
 * decides which problems only follow from them. outage_text.h puts the result into words.
 */
#pragma once

#include <stddef.h>

struct buf;
struct listed_disk;
struct listed_volume;
struct status_problem;
struct store_status;
struct volume_list;

/* If there are several causes, the first in this order leads the text. */
enum cause_kind {
    CAUSE_NO_INDEX,
    CAUSE_NO_QUORUM,
    CAUSE_MACHINE_DOWN,
    CAUSE_SERVER_DOWN, /* A volume server that `larder server` does not run. */
    CAUSE_SERVER_FROZEN,
    CAUSE_DISK_DOWN,
    CAUSE_DISK_STALLED,
    CAUSE_MASTER_SICK,
    CAUSE_DISK_READ_ONLY,
    CAUSE_DISK_FULL,
    CAUSE_INDEX_FULL,
    CAUSE_KINDS
};

/* The pointers lead into the status and the list of volumes. Members that do not apply to a kind
 * are NULL. */
struct cause {
    enum cause_kind kind;
    const char *address; /* An address on the affected machine, or "" if none is known. */
    const struct listed_volume *volume;
    const struct listed_disk *disk;       /* NULL if the whole volume is affected. */
    const struct status_problem *problem; /* The problem that reports the cause. */
    bool affects_master; /* That machine's master is down too, or its index disk is full. */
};

struct outage {
    const struct store_status *status;
    const struct volume_list *volumes;
    struct cause *causes;
    size_t count, capacity;
};

/* Returns true if it has found a cause. The outage must be freed in either case. */
[[nodiscard]] bool outage_find(struct outage *outage, const struct store_status *status,
                               const struct volume_list *volumes);
void outage_free(struct outage *outage);

size_t outage_count(const struct outage *outage, enum cause_kind kind);
/* Returns cause number `n` of this kind, or NULL. */
const struct cause *outage_get(const struct outage *outage, enum cause_kind kind, size_t n);

/* Returns true if the problem is one of the causes, or follows from them. */
bool outage_explains(const struct outage *outage, const struct status_problem *problem);
/* Returns true if the causes account for every master and member of etcd that does not work. */
bool outage_explains_availability(const struct outage *outage);

/* Returns true if the problem concerns the master that has sent the status. */
bool outage_is_own(const struct outage *outage, const struct status_problem *problem);
/* Appends the name of the machine at an address. If another has that name too, adds the host. */
void outage_add_machine(struct buf *out, const struct volume_list *volumes, const char *address);
