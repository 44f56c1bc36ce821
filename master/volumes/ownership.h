/*
 * Whether a disk is this store's to change (larder-protocol(7), 'Owners'): one rule for all of its
 * situations. A pure function; tests/model has it gone through by a model.
 */
#ifndef LARDER_MASTER_OWNERSHIP_H
#define LARDER_MASTER_OWNERSHIP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/format/owner.h"

enum ownership {
    OWNERSHIP_OURS,
    OWNERSHIP_FREE,  /* may be claimed */
    OWNERSHIP_EMPTY, /* may be claimed if there is no value on it */
    OWNERSHIP_WAIT,  /* may be read, and is looked at again */
    OWNERSHIP_OLDER, /* is left alone: another copy of this index went on there */
    OWNERSHIP_OTHER  /* is left alone */
};

struct ownership_case {
    const struct owner *owner; /* as the disk has it; without a store: none */
    bool heard;                /* the owner, within the last second */
    bool other_shard;          /* this shard has no owner there: it is another's */
    const char *store;         /* of this index */
    const char *master;        /* this one, as owners name it */
    const char *place;         /* where this store has the disk */
    const char *volume;        /* how people know it */
    bool moved;     /* the place that the owner names is no place of this store any more */
    bool has_epoch; /* this master writes now, in: */
    struct epoch turn;
    bool knows;    /* this index has had the owner's turn, */
    uint64_t last; /* and came so far in it */
    bool fresh;    /* the volume was added to this store, and never claimed yet */
    bool blank; /* this index has no keys, and never had: maybe it is not the one that is meant */
    bool restored; /* the index was made of a backup, and not compared with the volumes yet */
};

/* `why`: for people, with the next step, where it is OTHER or WAIT; else "". */
enum { OWNERSHIP_WHY = 3 * VOLUME_NAME_MAX + 256 };
enum ownership ownership_judge(const struct ownership_case *disk, char why[OWNERSHIP_WHY]);

#endif
