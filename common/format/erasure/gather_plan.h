/*
 * A *plan* tells a volume server where the fragments of an object are, so that it can gather them.
 * The plan is the query of a GET or HEAD for the path that a replica would have on that server:
 *
 *   ?gather=K-M-SIZE&md5=MD5&from=N-MD5-ADDRESS&from=...[&fragment=N | &proof][&vote=N]
 *
 * Each `from` is a *source*: a fragment's number, the fragment's MD5, and its location. Sources
 * need not be sealed. Other parameters, such as `avoid` and a ticket, may follow. The responses
 * are:
 *
 * - For the object: the same as for a replica.
 * - For a fragment: its bytes, with the object's time and stored headers, but without an MD5.
 * - For a *proof*, which checks that the fragments yield the object: 200 and an empty line each
 *   second, so that the caller can detect a stall. The last line is the MD5 of what was read, or
 *   the reason why reading failed.
 *
 * The code 1-0 (REPLICAS_AS_CODE) says that the sources are replicas, all with the number 1. Such a
 * plan assembles the object from the intact blocks of corrupt replicas. It may have
 * `&digest=DIGEST`, the block digest that identifies a replica whose MD5 is pending. If no MD5 is
 * known at all, the digest also stands in for every MD5 in the plan.
 *
 * With `vote`, a complete replica or fragment is guessed from sources that cannot be verified
 * (common/gather/vote.h). N numbers the attempts from 1. If the result has the wrong MD5, the next
 * attempt may give a different result.
 *
 * With too few usable sources, the status is 503, and the body says what is wrong with each. A
 * client that asked for the object is redirected to a master instead, as for a missing replica.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/format/erasure/fragment.h"
#include "common/format/placement/placement.h"

#define GATHER_PARAMETER "gather"
#define REPLICAS_AS_CODE ((struct code){1, 0})

enum {
    GATHER_SOURCES_MAX = FRAGMENTS_MAX + 4, /* A fragment may be at several locations. */
    GATHER_VOTES_MAX = 16,
    GATHER_ADDRESS_SIZE = VOLUME_NAME_MAX + sizeof "/svFFF"
};

enum gather_goal {
    GATHER_OBJECT,
    GATHER_FRAGMENT,
    GATHER_PROOF /* The MD5 of the object, which is read without its first M data fragments. */
};

struct gather_source {
    unsigned number;
    /* The location with the volume's current address in place of its name: "HOST:PORT[/DISK]". */
    char address[GATHER_ADDRESS_SIZE];
};

struct gather_plan {
    struct manifest manifest; /* The MD5 of a fragment that has no source is not used. */
    char digest[MD5_HEX + 1]; /* The object's block digest, or "". */
    enum gather_goal goal;
    unsigned fragment; /* The number of the fragment, for GATHER_FRAGMENT. */
    unsigned vote;     /* The number of the attempt, or 0 if the sources are verified. */
    /* The gatherer uses the first K different fragments that it can read. List the healthy data
     * fragments first, then the healthy parity fragments, and then the rest. */
    struct gather_source sources[GATHER_SOURCES_MAX];
    size_t count;
};

/* Fills in the manifest of a plan whose sources are replicas. `hash` is the MD5, or else the
 * block digest. Returns false if they cannot be gathered, because `hash` is "" or because the
 * object is empty. */
[[nodiscard]] bool gather_describe_replicas(const char hash[MD5_HEX + 1], uint64_t size,
                                            struct manifest *manifest);

/* Returns true if the block digest stands in for the object's MD5. */
[[nodiscard]] bool gather_plan_lacks_md5(const struct gather_plan *plan);

/* Appends a source. It is left out if its address is too long, or if it repeats a fragment and the
 * remaining space may be needed for other fragments. */
void gather_plan_add(struct gather_plan *plan, unsigned number, const char *address, size_t len);

/* Adds the plan's parameters to a URL or a path, like the functions of url.h. */
void gather_plan_put(struct buf *url, const struct gather_plan *plan);
/* Parses a query, without its '?'. */
[[nodiscard]] bool gather_plan_parse(const char *query, size_t len, struct gather_plan *plan);

/* Copies the MD5 from the body of a proof. Returns false if the body has none. */
[[nodiscard]] bool gather_proof_parse(const char *body, size_t len, char md5[MD5_HEX + 1]);
