/*
 * This module asks volume servers to create, prove and seal the files of a coded object. Each call
 * is one request, and no data passes through the master.
 *
 * The caller holds the key's lock. Before it creates a file, it must commit an intent, which lists
 * the file in the record as garbage. After a call has failed or was cancelled, the file may exist,
 * or may still appear later.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/format/erasure/gather_plan.h"
#include "common/format/objects/name.h"

struct fragment_call;
struct key;
struct meta;
struct worker;

/* CUT, ENCODE and DECODE may be abandoned at any time, because they never replace a file that has
 * different contents. They succeed if an earlier attempt has already stored an identical file. */
enum fragment_task {
    FRAGMENT_CUT,    /* Store an unsealed data fragment. The only source is a replica. */
    FRAGMENT_ENCODE, /* Store an unsealed parity fragment. The sources are the data fragments. */
    /* Read the object from the sources alone, and compare its MD5 with the manifest's. */
    FRAGMENT_PROVE,
    FRAGMENT_SEAL, /* Give a fragment its manifest, durably. There are no sources. */
    /* Store a sealed fragment if it matches the manifest, and replace any file with its name. The
     * fragment is copied if a source has the same number, and otherwise computed. */
    FRAGMENT_RESTORE,
    FRAGMENT_DECODE /* Compute a replica from fragments, and store it if it has the object's MD5. */
};

enum fragment_outcome {
    FRAGMENT_DONE,
    FRAGMENT_WRONG,       /* The bytes do not have the expected MD5. */
    FRAGMENT_UNREACHABLE, /* The volume server cannot reach a source's server. */
    FRAGMENT_NO_SOURCE,   /* The sources are missing, corrupt or stalled. */
    FRAGMENT_NO_ROOM,     /* The file system cannot store the headers and the manifest. */
    FRAGMENT_FULL,
    FRAGMENT_OCCUPIED, /* A different file has the name, until the janitor removes it. */
    FRAGMENT_FAILED    /* Anything else, such as a volume that is down, or an old epoch. */
};

struct fragment_result {
    enum fragment_outcome outcome;
    enum status st;        /* The closest matching status. It is ST_OK only for FRAGMENT_DONE. */
    char md5[MD5_HEX + 1]; /* After success, the MD5 of the file, or of the proven object. */
    /* After a failure, the location and the cause. The failure has already been logged. */
    const char *why;
};

struct fragment_source {
    const char *location;
    unsigned number; /* The fragment's number, or 0 for a replica. */
};

struct fragment_call_spec {
    enum fragment_task task;
    struct worker *worker;
    const char *request; /* The request ID, for the log. */
    const struct key *key;
    uint64_t generation; /* The generation and the naming are the record's. */
    enum naming naming;
    /* The time and the headers for a new file. If this is NULL, RESTORE and DECODE take them from a
     * source. */
    const struct meta *meta;
    bool unlinked; /* RESTORE and DECODE give the new file the mark of an unlinked key. */
    /* For CUT and ENCODE, the MD5s of fragments that are not sources may be "". */
    const struct manifest *manifest;
    const char *digest; /* For a DECODE of replicas, the plan's block digest. It may be NULL. */
    /* The file's location. For PROVE, the location whose server reads the fragments. */
    const char *location;
    unsigned number; /* The fragment to store or seal, or 0 for PROVE and DECODE. */
    const struct fragment_source *sources; /* In order of preference. */
    size_t source_count;
    /* RESTORE computes the fragment from all sources, even if it could copy a source that has the
     * same number. */
    bool salvages;
    unsigned vote; /* For RESTORE and DECODE, the number of the vote (gather_plan.h), or 0. */
    /* Called once, from the event loop. The call and the result are freed when it returns. */
    void (*done)(void *arg, const struct fragment_result *result);
    void *arg;
};

/* Starts a call, and stores it in *call unless that is NULL. Nothing in `spec` need outlive this
 * function. The deadline grows with the object's size, but a call ends early if its volume stops
 * responding. After an error, such as ST_NOT_LEADER, `done` is not called. */
[[nodiscard]] enum status fragment_call_start(const struct fragment_call_spec *spec,
                                              struct fragment_call **call);

/* Returns whether a salvage has failed on the content of its sources, and not on a slow one. */
static inline bool fragment_lacks_blocks(const struct fragment_result *result)
{
    return result->outcome == FRAGMENT_WRONG ||
           (result->outcome == FRAGMENT_NO_SOURCE && result->st != ST_PEER_TIMEOUT);
}

/* Returns whether a call has failed because a source could not be asked for its file. */
static inline bool fragment_missed_source(const struct fragment_result *result)
{
    return result->outcome == FRAGMENT_UNREACHABLE || result->st == ST_PEER_TIMEOUT;
}

/* After a failed attempt to salvage a file, returns the number of the vote (gather_plan.h) to try
 * next, or 0 if no further attempt can succeed. `vote` is the number of the vote that failed, or 0
 * if the failed attempt was not a vote. */
static inline unsigned fragment_next_vote(const struct fragment_result *result, unsigned vote)
{
    bool may_succeed = result->outcome == (vote ? FRAGMENT_WRONG : FRAGMENT_NO_SOURCE);
    return may_succeed && vote < GATHER_VOTES_MAX ? vote + 1 : 0;
}

/* Cancels and frees a call that is in progress. Its `done` is not called. Accepts NULL. */
void fragment_call_cancel(struct fragment_call *call);

/* Returns whether the object's headers leave room for a manifest among a file's attributes. */
[[nodiscard]] bool fragment_headers_fit(const struct meta *meta, struct code code);
