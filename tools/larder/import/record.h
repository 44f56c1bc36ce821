/*
 * The *record* of a bucket says that imports have filled it, and which settings they have left in
 * it. A later import can then tell a setting that was changed in larder from one that was changed
 * at the source. The journal (journal.h) does the same for objects.
 *
 * The store keeps the record even if the bucket is deleted; see larder-files(5), 'Buckets and
 * uploads'. It applies to every source, because a source often gets another URL after the move.
 */
#pragma once

#include <stdint.h>

#include "tools/larder/import/number_list.h"

/* The record takes the bucket's first lists of numbers, and the journal takes the others. */
enum { RECORD_LISTS = 2 };

/* What is known about the bucket's earlier imports. These numbers are stored. */
enum record_past {
    PAST_UNEXAMINED, /* No import with a record has got as far as the bucket's objects. */
    PAST_RECORDED,   /* There is no sign of an import that has left no record. */
    PAST_UNRECORDED, /* Such an import may have copied any object or setting. */
    PAST_JOURNALED   /* The same, but the journal now has every object that it may have copied. */
};

/* These numbers are stored too. */
enum record_setting {
    RECORD_VERSIONING,
    RECORD_OBJECT_LOCK,
    RECORD_TAGS,
    RECORD_CORS,
    RECORD_ENCRYPTION,
    RECORD_NOTIFICATIONS,
    RECORD_OWNERSHIP,
    RECORD_ACCESS_BLOCK,
    RECORD_LIFECYCLE,
    RECORD_POLICY,
    RECORD_QUOTA,
    RECORD_SETTINGS
};

/* The import_digest() of a setting in each store, when an import last copied it or found it equal.
 * The two differ if larder rewrites the document. Both are 0 if they are not known. */
struct record_digests {
    uint64_t source, larder;
};

struct import_record {
    enum record_past past;
    bool has_own_objects; /* An import has found objects that were written in larder. */
    bool has_history;     /* An import has created the bucket, without --current-only. */
    struct record_digests settings[RECORD_SETTINGS];
    struct number_list stored; /* The form in which it was loaded or last saved. */
};

/* These block, and print an error if they fail. A bucket without a record gets an empty one. A
 * record that has not changed is not saved. */
[[nodiscard]] bool import_record_load(struct import_record *record, struct client *client,
                                      const char *bucket);
[[nodiscard]] bool import_record_save(struct import_record *record, struct client *client,
                                      const char *bucket);
