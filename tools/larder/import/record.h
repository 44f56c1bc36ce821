/*
 * The *record* of a bucket says what earlier imports have left in it. A later import can then tell
 * an object or a setting that was removed in larder from one that has never arrived.
 *
 * The store keeps the record even if the bucket is deleted; see larder-files(5), 'Buckets and
 * uploads'. It applies to every source, because a source often gets another URL after the move.
 */
#ifndef LARDER_TOOLS_IMPORT_RECORD_H
#define LARDER_TOOLS_IMPORT_RECORD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/attr.h"

struct client;

enum record_field {
    /* The time of the newest object that a finished import has seen, by the source's clock. */
    RECORD_NEWEST_MS,
    RECORD_HIDDEN_MS, /* The same for an import that has also found all objects that MinIO hides. */
    /* The import_digest() of each setting, as an import has last left it. */
    RECORD_POLICY,
    RECORD_LIFECYCLE,
    RECORD_NUMBER, /* This rises each time that the record is saved. */
    RECORD_FIELDS
};

struct import_record {
    uint64_t fields[RECORD_FIELDS]; /* A field is 0 if it is not known. */
    bool has_changed;
};

void import_record_set(struct import_record *record, enum record_field field, uint64_t value);

/* Returns whether a finished import has seen every object of the source that is this old, and that
 * its listing hides or shows. */
bool import_record_covers(const struct import_record *record, uint64_t modified_ms,
                          bool is_hidden) MUST_CHECK;
/* Returns whether a setting with this digest differs from what an import has left. */
bool import_record_differs(const struct import_record *record, enum record_field setting,
                           uint64_t digest) MUST_CHECK;

/* These block, and print an error if they fail. A bucket without a record gets an empty one. A
 * record that has not changed is not saved. */
bool import_record_load(struct import_record *record, struct client *client,
                        const char *bucket) MUST_CHECK;
bool import_record_save(struct import_record *record, struct client *client,
                        const char *bucket) MUST_CHECK;

#endif
