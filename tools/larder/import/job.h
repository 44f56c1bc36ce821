/* The state that the threads of an import share, and that of each thread. */
#pragma once

#include <stdatomic.h>

#include "common/protocol/reports/account_report.h"
#include "tools/larder/import/record.h"
#include "tools/larder/import/remote.h"
#include "tools/larder/terminal/output.h"

#define MAY_BE_DELETED "is missing, and may have been deleted in larder, or never copied"

enum import_count {
    COUNT_COPIED,
    COUNT_BYTES,
    COUNT_UPDATED,
    COUNT_UNCHANGED,
    COUNT_KEPT,
    COUNT_EXPIRED,
    COUNT_DELETED,
    COUNT_ONLY_IN_LARDER,
    COUNT_DIFFERENT,
    COUNT_UNCHECKED_POLICIES,
    COUNT_UNENCRYPTABLE,
    COUNT_ERRORS,
    COUNT_IMPOSSIBLE, /* The errors about objects that no import can copy. */
    /* These count the history. */
    COUNT_OLD_VERSIONS,
    COUNT_OLD_BYTES,
    COUNT_MARKERS,
    COUNT_UPDATED_VERSIONS,
    COUNT_DELETED_VERSIONS,
    COUNT_SURPLUS_VERSIONS, /* They were imported, and the source no longer has them. */
    COUNT_LEFT_OUT,
    /* These describe the new locks in compliance mode. The last is a maximum, and not a sum. */
    COUNT_PERMANENT,
    COUNT_PERMANENT_BYTES,
    COUNT_PERMANENT_UNTIL_MS,
    /* These count the copied objects that have lost something. */
    COUNT_NEW_TIME, /* This includes unchanged objects that an earlier import has copied. */
    COUNT_NEW_ETAG,
    COUNT_UNVERIFIED,
    COUNT_DECRYPTED,
    COUNT_WITHOUT_EXTRAS,
    COUNT_WITHOUT_CHECKSUM,
    COUNT_WITHOUT_ACL, /* It is not known whether these had one. */
    /* These count what stays behind at the source. */
    COUNT_LOCKED,          /* The older versions whose lock is in force, or could not be read. */
    COUNT_UNLISTED_VAULTS, /* The buckets with object lock whose versions could not be listed. */
    IMPORT_COUNTS
};

/* The list of what was not carried has its lines in this order. */
enum omission_rank { OMITTED_DATA, OMITTED_SETTING, OMITTED_DETAIL, OMISSION_RANKS };

struct import {
    unsigned jobs;
    /* These are the command's options. */
    bool is_dry_run, overwrites, replaces_settings, deletes, ignores_etags, leaves_locked;
    bool is_policies_only, copies_deleted, overwrites_settings, is_current_only;
    bool trusts_source_ip; /* larder sees the same client addresses as the source did. */
    bool is_from_minio;
    enum store_encryption encryption;
    struct id_table *ids;      /* NULL without --version-ids. */
    bool follows_unrecorded;   /* An import without a record may have filled any bucket. */
    bool has_read_source;      /* The source has accepted the access key. */
    bool may_miss_objects;     /* The source is MinIO, and too few of its drives were searched. */
    struct drives *drives;     /* NULL without --minio-data. */
    struct progress *progress; /* May be NULL. */
    struct buf buckets;        /* The imported buckets and their settings, as lines. */
    struct buf locked_buckets; /* The buckets that may have object lock, each with a comma. */
    struct buf closed_buckets; /* The buckets that stay closed, each after a space. */
    /* What was not carried, as lines. Only the main thread uses it. */
    struct buf omissions[OMISSION_RANKS];
    struct client *client; /* Reaches larder's master. Workers use it only for number_list.h. */
    /* What earlier imports have left in the current bucket. While the workers run, only
     * import_lift_quota() changes the record. */
    struct import_record record;
    struct journal *journal;
    _Atomic bool has_found_trace;      /* See import_check_trace(). */
    _Atomic bool has_found_own_object; /* An object of the current bucket was written in larder. */
    _Atomic uint64_t counts[IMPORT_COUNTS];
    _Atomic unsigned outages; /* The failures in a row that were not specific to an object. */
    _Atomic bool has_given_up;
};

/* What the source has in a bucket besides its current objects. */
struct left_behind {
    uint64_t versions, bytes, markers;
    bool has_ids;           /* A version has an ID other than "null". */
    uint64_t hidden_keys;   /* MinIO does not list the versions of these keys. */
    uint64_t locked_before; /* COUNT_LOCKED when the bucket's import began. */
};

/* The lifecycle rules that are in force while a bucket's objects are copied. Each may be NULL. */
struct import_rules {
    struct lifecycle *source, *larder;
};

struct import_job {
    struct import *import;
    struct remote source, larder;
    const char *bucket;
    bool lacks_versioning;     /* It is enabled at the source, but stays suspended in larder. */
    struct key_search *search; /* NULL unless MinIO itself is asked for its hidden keys. */
    bool was_empty;            /* larder's bucket had no object or version when its import began. */
    bool has_only_imports;     /* The final comparison has found no object of larder's own. */
    bool has_nothing_to_lose;  /* It was complete too, and the bucket has no older version. */
    bool has_checked_permissions; /* For this bucket. */
    bool has_versions, has_locks; /* The source's bucket may have these. */
    bool may_have_acls;           /* The same goes for its objects. */
    bool has_history;             /* This run copies old versions and delete markers. */
    bool is_closed;               /* larder's bucket has the policy of import_history.h. */
    bool is_incomplete; /* It is closed or has a history, and another run may add to it. */
    struct left_behind left;
    struct import_rules rules; /* The main thread owns them. */
    struct buf settings;       /* The names of the settings that larder has got, for the summary. */
    struct buf bytes;          /* The current object, if it is small. */
    uint64_t announced;        /* The digest to withdraw unless the current object arrives, or 0. */
    struct progress_share share;
};

[[nodiscard]] bool import_is_stopping(const struct import *import);
/* Returns whether copies are deleted if the source no longer has their originals. */
[[nodiscard]] bool import_deletes(const struct import_job *job);
/* Announces an array of digests (journal.h). After an error, it gives up the import. */
[[nodiscard]] bool import_announce(struct import_job *job, const struct buf *digests);
/* Prints the summary, and returns whether every object, or every policy, has arrived. */
[[nodiscard]] bool import_report(const struct import *import);

/* These load and save the record of the job's bucket, and report a failure. A dry run saves
 * nothing. */
[[nodiscard]] bool import_load_record(struct import_job *job);
bool import_save_record(struct import_job *job);

/* Prints "WHAT /BUCKET/KEY" and `more` as a line of standard output. */
void import_print(const struct import_job *job, const char *what, const char *key,
                  const char *more);
/* Does the same, and names the version unless that is NULL. */
void import_print_version(const struct import_job *job, const char *what, const char *key,
                          const char *version, const char *more);
/* Prints and counts an error with the remote's reason. `key` is "" for the bucket. Returns
 * false. */
bool import_fail(struct import_job *job, const char *action, const char *key,
                 const struct remote *remote);
/* These add a line to the list of what was not carried. The first is for a setting. `why` may be
 * NULL. */
void import_omit(struct import_job *job, const char *what, const char *why);
void import_omit_as(struct import_job *job, enum omission_rank rank, const char *what,
                    const char *why);
