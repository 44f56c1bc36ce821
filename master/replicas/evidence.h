/*
 * This module asks the volumes about the files of a record's version, and decides what each
 * response proves about its file. In a set of files, bit N stands for the record's file N.
 */
#pragma once

#include "common/format/objects/record.h"
#include "master/replicas/fanout.h"
#include "master/volumes/volumes.h"

static inline uint64_t file_bit(size_t i)
{
    return (uint64_t)1 << i;
}

/* Returns the set of files whose disks are in a state that passes `test`, such as
 * volume_readable(). */
[[nodiscard]] uint64_t evidence_files_on(struct volumes *volumes, const struct record *rec,
                                         bool (*test)(enum volume_state state));

/* Works like fanout_start(), with one request for each of `files`, in the record's order. */
void evidence_ask(struct worker *worker, const char *request, const char *method,
                  const struct key *key, const struct record *rec, uint64_t files,
                  unsigned timeout_ms, fanout_done *done, void *arg);

/* What a response proves about a file. The values are ordered, so that EVIDENCE_PLAUSIBLE and above
 * mean that the file exists and may be the right one. */
enum evidence {
    EVIDENCE_NONE, /* An error or a timeout proves nothing. */
    EVIDENCE_ABSENT,
    EVIDENCE_DIFFERENT, /* The file has another MD5 or manifest, or is an unsealed fragment. */
    EVIDENCE_PLAUSIBLE, /* The record or the replica lacks an MD5. */
    EVIDENCE_PROVEN
};

/* Returns what the response to a HEAD proves about the file with this label. The record need not
 * list that file. */
[[nodiscard]] enum evidence evidence_of(const struct record *rec, struct label label,
                                        const struct fanout_response *response);

/* Returns true if readers can rely on the record's file `i`, given the evidence `found`. A file
 * that was reported as corrupt is never confirmed, because a HEAD does not read its data. A
 * fragment is confirmed only if the record has its manifest, because reading it requires that. */
[[nodiscard]] bool evidence_confirms(const struct record *rec, size_t i, enum evidence found);
