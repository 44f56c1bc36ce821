/*
 * What the index says of a key against what is on the volumes: of what a walk has found
 * (examine_compare), or afresh (examiner_run): its record by the master, its copies on their
 * volumes. Clients go on meanwhile, so the record is read before and after, and a look counts only
 * where nothing changed in between.
 */
#ifndef LARDER_TOOLS_EXAMINE_H
#define LARDER_TOOLS_EXAMINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/placement.h"
#include "common/format/record.h"

struct examiner;
struct info;
struct inventory;
struct key;
struct scan;
struct scan_group;
struct throttle;

enum problem {
    PROBLEM_MISSING,   /* a copy that the index has is not there */
    PROBLEM_EXTRA,     /* a file that the index knows nothing of */
    PROBLEM_SIZE,      /* a copy is longer or shorter than it should be */
    PROBLEM_MD5,       /* a copy's MD5 is another than the index has */
    PROBLEM_FEW,       /* there are fewer copies than wanted */
    PROBLEM_TOMBSTONE, /* one on a volume says that a live version is deleted */
    PROBLEM_COUNT
};

/* "missing", …: as it is told. */
const char *problem_word(enum problem problem);

struct finding {
    enum problem problem;
    uint64_t generation;              /* of the file */
    char place[VOLUME_NAME_MAX + 16]; /* "": of the key as a whole */
    char detail[160];                 /* for people; cut off where it is longer */
};

/* Zero it to make an empty one; free() the list at the end. */
struct findings {
    struct finding *list;
    size_t count, capacity;
    /* What the record of this generation should say about its replicas: */
    uint64_t generation;
    char fingerprint[MD5_HEX + 1]; /* see record_fingerprint() */
    struct bad_replicas bad;
    bool differs_from_record;
};

/* Fills `findings` with what is wrong, of places that were not left out. `info` NULL: the index has
 * nothing of the key. Pure. ST_NO_MEMORY: some may lack. */
enum status examine_compare(const struct inventory *inventory, const struct info *info,
                            const struct scan_group *group, struct findings *findings) MUST_CHECK;

struct examine_options {
    const char *masters; /* as client_new() takes them */
    const struct inventory *inventory;
    const struct scan *scan;   /* what the walk found, and where else files of the key may be */
    struct throttle *throttle; /* of bytes read */
    bool deep;                 /* read every copy whole */
};

/* One a thread; sees the scan as it is now. NULL where it cannot be made. */
struct examiner *examiner_new(const struct examine_options *options) MUST_CHECK;
/* Before scan_discard(). NULL is fine. */
void examiner_free(struct examiner *examiner);

/* Fills `findings`. Blocks for several requests, and seconds where the key is in motion; returns
 * early at a signal. ST_BUSY where clients changed the key all the time; for other failures it has
 * said what could not be reached. */
enum status examiner_run(struct examiner *examiner, const struct key *key,
                         struct findings *findings) MUST_CHECK;

/* Tells the master which replicas are bad, according to `findings`. Returns false if the master did
 * not accept that; the reason is then printed if `explains` is set. */
bool examiner_report(struct examiner *examiner, const struct key *key,
                     const struct findings *findings, bool print_error) MUST_CHECK;

/* Has the master look at the copies of the key, and make those that are missing or damaged. False
 * where it did not, or nothing of `findings` can be mended so. */
bool examiner_repair(struct examiner *examiner, const struct key *key,
                     const struct findings *findings) MUST_CHECK;

#endif
