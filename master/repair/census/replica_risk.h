/*
 * Searches this master's index for a reason why no other machine should be wiped yet. A machine is
 * the host in a volume's address.
 *
 * The census (census.h) is not suitable for this purpose. It is never current under load, it leaves
 * out unlinked keys, and it must read every key after a start. This search usually reads only the
 * repair queue.
 *
 * An object at risk is reported by the machines that have lost their replicas of it. The machine
 * that has its last readable replica never reports it. Reporting a risk makes a pod unready, and
 * Kubernetes allows the only unready pod to be evicted.
 *
 * While the other machines are full, one machine may get all the files of an object. The machines
 * without a file then report the object, unless the store is not set up to use several machines
 * (machine_layout.h). A write puts such a key into the repair queue. But a key that is older than
 * the layout, or than this release, may not be in the queue. The search therefore reads all keys if
 * there is a sign of such an object.
 *
 * A coded object that cannot lose another fragment depends on several machines. The machines that
 * have lost fragments report it, and so does any other machine that is rejoining.
 *
 * If the machines have too few volumes for the code, one of them has more than M fragments of each
 * object. All other machines report that, until a volume is added or the code is changed.
 */
#pragma once

#include <stdint.h>

#include "master/repair/key_walk.h"

/* An object that is already lost is not at risk, because waiting would not bring it back. */
enum replica_risk {
    RISK_NONE,
    RISK_UNKNOWN,    /* The search was abandoned, or the index could not be read. */
    RISK_REFILLING,  /* A replaced disk of this machine lacks a replica, and has space for it. */
    RISK_ONE_MACHINE /* An object would be lost with one other machine. */
};

enum risk_scope {
    RISKS_ALL,
    /* Finds only RISK_ONE_MACHINE, and leaves out objects that another machine should report. One
     * machine's restart or failure therefore does not take the other machines out of service,
     * unless its volumes are given up. */
    RISKS_OWN
};

struct risk_search {
    /* The caller sets this. It gets the first risk that a search has found. */
    void (*done)(enum risk_scope scope, enum replica_risk risk);
    /* The caller may stop the walk, and frees it with key_walk_free(). */
    struct key_walk walk;
    const char *own_address;
    enum risk_scope scope;
    uint64_t reach;     /* volumes_reach_fingerprint() when the search began. */
    uint64_t own_reach; /* A similar number for this machine's disks alone. */
    bool spreads;       /* machine_layout_get().spreads when the search began. */
    /* When the search began, one machine may have had too many files of an object. */
    bool expects_crowding;
    bool reads_all;      /* The walk covers all keys, and not only the repair queue. */
    bool found_in_all;   /* The last conclusive walk over all keys found RISK_ONE_MACHINE. */
    uint64_t due_ms;     /* The earliest time for the next search, from loop_now_ms(). */
    uint64_t all_due_ms; /* Likewise, for the next search of all keys for RISKS_OWN. */
    uint64_t version;    /* census_index_version() when the search began. */
    bool saw_no_keys;    /* The last search came across no key that may need repair. */
    _Atomic enum replica_risk found;
};

void risk_search_init(struct risk_search *search, struct worker *worker);
/* Starts a search if one is due, or ends one that need not continue. Call it regularly.
 * `own_address` names this machine, and must outlive the search. */
void risk_search_tick(struct risk_search *search, const char *own_address, enum risk_scope scope);
