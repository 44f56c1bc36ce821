/* What volumes_table.c (the table), volumes_lookup.c (its copies, for readers), volumes_facts.c
 * (what is lasting of it) and volumes_report.c (its pages) share; nobody else's business. */
#ifndef LARDER_MASTER_VOLUMES_STATE_H
#define LARDER_MASTER_VOLUMES_STATE_H

#include <pthread.h>

#include "master/volumes/volumes.h"

struct layout_warning {
    char text[VOLUME_NAME_MAX + 200]; /* empty if there is nothing to warn about */
    const char *advice;
};

enum { LAYOUT_WARNINGS = 2 };

/* What this master has seen of a disk; see disks.h. */
struct disk_memory {
    uint64_t replacements; /* The memory is obsolete once the facts have a different count. */
    uint64_t mark;         /* identifies the disk */
    uint64_t stamp;        /* the highest stamp that it has reported */
};

struct volume {
    char name[VOLUME_NAME_MAX + 1];
    size_t name_len;
    struct volume_facts facts; /* its address is never "" here */
    enum volume_state state;
    enum volume_kind kind;
    bool lost;              /* down for longer than --down-after */
    uint64_t down_since_ms; /* of loop_now_ms(); 0 while it answers */
    uint64_t up_since_ms;   /* of loop_now_ms(); 0 while it is not up */
    uint64_t asked_ms;      /* of loop_now_ms(); when the check went out that runs; 0: none runs */
    unsigned silences;      /* health checks in a row without an answer */
    uint64_t errors;        /* failures of requests and checks, since the start */
    uint64_t free, total;   /* bytes, as it says */
    uint64_t scrub_values, scrub_bytes;
    bool waits;               /* disks that are still to be made may not be yet */
    unsigned claims;          /* so many disks are about to become this store's, */
    bool recent;              /* it was claimed just now, and cannot refuse others: garbage stays */
    uint64_t claims_since_ms; /* … of loop_now_ms(): no fewer since then */
    bool refused;             /* it is not this store's, whichever identity it has */
    char why[VOLUMES_WHY];    /* that something of it may not be used; "": nothing */
    struct subvolume_report *subvolumes;
    size_t subvolume_count;
    uint64_t marks[VOLUME_DISKS];            /* of its disks, as last reported; see disks.h */
    struct disk_stamps stamps[VOLUME_DISKS]; /* likewise */
    struct disk_memory memory[VOLUME_DISKS];
    struct layout_warning warnings[LAYOUT_WARNINGS];
    bool lacks_shards; /* as its last report has them */
    bool takes_batches;
    bool checked; /* at least once since the start */
};

struct volumes {
    pthread_rwlock_t lock; /* over all below, and all volumes */
    unsigned subvolumes;   /* --subvolumes */
    uint64_t down_after_ms;
    uint64_t loss_count;       /* rises where copies cease to count */
    uint64_t swept_loss_count; /* see volumes_swept() */
    struct volume **list;      /* never shorter; a volume stays where it is in memory */
    size_t count;
};

/* NULL: there is none of that name. With the lock held. */
struct volume *volumes_by_name(const struct volumes *volumes, const char *name);
/* Returns the first volume other than `except` that has this identity and whose `removed` flag is
 * as given, or NULL. */
const struct volume *volumes_by_id(const struct volumes *volumes, const char *id, bool removed,
                                   const struct volume *except);
/* The volume that a place is on, and in *rest its subvolume ("" or "svXX"). Of two volumes where
 * one is a path below the other the longer name wins. NULL: none. With the lock held. */
struct volume *volumes_by_place(const struct volumes *volumes, const char *place,
                                const char **rest);
/* With the lock held for writing; logs where it is another one. */
void volumes_set_state(struct volume *volume, enum volume_state state, const char *why);

/* True where it is not known yet whether it takes values: it was not asked since the start, or its
 * disks are being claimed. With the lock held. */
bool volumes_is_settling(const struct volume *volume);

/* The worse of the volume's state and the subvolume's; NULL: of the volume alone. A subvolume that
 * it does not report does not exist yet: the first PUT makes it, where the volume's own directory
 * is, and so that one's state counts. With the lock held. */
enum volume_state volumes_state_of(const struct volume *volume, const char *subvolume);

/* Whether copies there count; see volumes_keeps(). `subvolume` NULL: on any of its disks. With the
 * lock held. */
bool volumes_keeps_copies(const struct volume *volume, const char *subvolume);

/* Appends a place as it is reached; `volume` is that of it, or NULL. With the lock held. */
void volumes_write_address(const struct volume *volume, const char *place, struct buf *out);

#endif
