/*
 * Compares one version's record with its files on the volumes, for `larder verify`. Keys are home
 * keys (history.h). There are two ways to compare:
 *
 * - examine_compare() uses the files that an earlier scan of the volumes found (scan.h).
 * - examiner_run() fetches the current record and checks the files again, so it is safe to use
 *   while clients are writing.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/objects/record.h"
#include "common/format/placement/placement.h"
#include "tools/larder/recovery/history.h"
#include "tools/larder/recovery/label_set.h"

struct client;
struct examiner;
struct inventory;
struct key;
struct scan;
struct scan_group;
struct throttle;

enum problem {
    PROBLEM_MISSING, /* A replica that the index lists does not exist. */
    PROBLEM_EXTRA,   /* A file exists that the index does not refer to. */
    PROBLEM_SIZE,    /* A replica has the wrong size. */
    PROBLEM_MD5,     /* A replica's MD5 differs from the index or from the other replicas. */
    PROBLEM_UNDER_REPLICATED, /* The object is under-replicated. */
    PROBLEM_TOMBSTONE,        /* A tombstone on a volume marks the current version as deleted. */
    PROBLEM_UNKNOWN,          /* Only an old disk has the version; see old_disk.h. */
    PROBLEM_LABEL,            /* An encrypted object has lost its label (lost_label.h) or key. */
    PROBLEM_COUNT
};

/* Returns the name of a problem in the command's output, such as "missing". */
const char *problem_name(enum problem problem);

struct finding {
    enum problem problem;
    uint64_t generation; /* The generation of the affected file. */
    /* The file's location, or "" if the problem affects the whole key. */
    char location[VOLUME_NAME_MAX + 16];
    struct label label;
    /* An extra file's naming scheme, and the later of its times, or 0 if they are unknown. */
    enum naming naming;
    uint64_t written_ms;
    char detail[160]; /* A description for the user, truncated if necessary. */
};

/* The problems of one key. A zeroed struct is empty. The caller must free() `list`. */
struct findings {
    struct finding *list;
    size_t count, capacity;
    /* The remaining members are for examiner_report(). `generation` is that of the examined record,
     * and `bad` is the set of replicas that this record should mark as missing or corrupt. */
    uint64_t generation;
    char fingerprint[MD5_HEX + 1]; /* The result of record_fingerprint() for the examined record. */
    struct bad_replicas bad;
    bool differs_from_record;
    /* The number of replicas without attributes, which a scrub can restore from the record. */
    unsigned without_attributes;
    bool at_alternate;    /* Whether the examined record is under the alternate key. */
    bool unreadable;      /* Whether the version has too few intact files to be read. */
    bool is_acknowledged; /* Whether that loss is acknowledged. */
    enum naming naming;   /* The naming scheme of that version's files. */
    bool has_fragments;   /* Whether the record lists any. */
    bool awaits_md5;      /* Whether the master has yet to compute the version's MD5. */
    /* If the version is unreadable, the fragments that would help, and that no volume has. */
    struct label_set lacking;
};

/* Replaces `findings` with the differences between the records and the files in `group`. Replicas
 * at locations that the user excluded with --without are not checked. Does no I/O. */
void examine_compare(const struct inventory *inventory, struct version_records records,
                     const struct scan_group *group, struct findings *findings);

struct examine_options {
    const char *masters; /* The masters' addresses, for client_new(). */
    const struct inventory *inventory;
    /* The earlier scan of the volumes. It is needed to find files that no record lists. */
    const struct scan *scan;
    struct throttle *throttle; /* The limit on the rate at which replicas are read. */
    bool deep;                 /* Whether to read every replica in full. */
    /* Whether a replica on a volume that has left the store counts as missing without a check. */
    bool members_only;
};

/* Creates an examiner for use by one thread, or returns NULL on failure. Call scan_flush() first,
 * because the examiner does not see scan entries that are still buffered. */
[[nodiscard]] struct examiner *examiner_new(const struct examine_options *options);
/* Frees an examiner, which may be NULL. Call this before scan_discard(). */
void examiner_free(struct examiner *examiner);

/* Returns the examiner's client, which its thread may use for other requests. */
struct client *examiner_client(struct examiner *examiner);

/* Examines the current state of a key and fills in `findings`. Blocks for several requests, or for
 * seconds if the key is being changed. Returns ST_BUSY if the key kept changing, and returns early
 * if a signal arrives. Prints an error if a server cannot be reached. */
[[nodiscard]] enum status examiner_run(struct examiner *examiner, const struct key *key,
                                       struct findings *findings);

/* Reports the bad replicas in `findings` to the master. Returns false if the master did not accept
 * the report, and then prints the reason if `print_error` is set. */
[[nodiscard]] bool examiner_report(struct examiner *examiner, const struct key *key,
                                   const struct findings *findings, bool print_error);

/* Sends a REBALANCE request, which makes the master replace the key's missing and corrupt replicas.
 * Returns false if the request fails. Also returns false, without sending it, if the only findings
 * are extra files, tombstones and lost labels. */
[[nodiscard]] bool examiner_repair(struct examiner *examiner, const struct key *key,
                                   const struct findings *findings);

/* Asks the master to remove the extra files that a later write has replaced. Returns true if it
 * removed any. */
[[nodiscard]] bool examiner_drop_superseded(struct examiner *examiner, const struct key *key,
                                            const struct findings *findings);

/* Asks the master to remove the key's scanned tombstones, except those that keep a deleted file
 * from coming back. The master also keeps those of deletions that it knows. `findings` is the
 * result of the last examiner_run(). Returns true if a tombstone was removed. */
[[nodiscard]] bool examiner_drop_tombstones(struct examiner *examiner, const struct key *key,
                                            const struct findings *findings);
