/*
 * This module states which machines serve clients, and which failure would stop the store. It
 * combines the roster, the volumes, and the health of the masters and of etcd. Whether a failure
 * would lose data is a different question, which survival.h answers.
 *
 * availability.c collects the facts, and availability_report.c puts them into words.
 */
#pragma once

#include <stddef.h>

#include "common/base/buf.h"
#include "common/format/roster.h"
#include "common/protocol/reports/store_status.h"

struct census_report;
struct master;
struct survival;

/* What must be read from disk. The caller frees `roster`. */
struct availability_input {
    bool is_read;          /* False if the index could not be read in time. */
    struct roster *roster; /* NULL if `larder server` does not run the store. */
    bool rotating;         /* This master's index is on a rotating disk. */
};
/* Fills in `input`. It blocks, so call it on the thread pool. */
void availability_read(struct master *master, struct availability_input *input);

struct machine_state {
    const struct roster_machine *entry;
    enum master_state master;
    enum seat_state seat;
    bool has_volumes;  /* If not, they were removed, and the machine is leaving the roster. */
    bool responds;     /* At least one of its volumes is not down. */
    unsigned writable; /* The number of its volumes that accept objects. */
    bool critical;     /* The store would stop if this machine failed. */
};

/* Whether every object could still be read after the loss of a machine. */
enum replica_state { REPLICAS_UNKNOWN, REPLICAS_MISSING, REPLICAS_TOGETHER, REPLICAS_SPREAD };

struct availability {
    const struct roster *roster;
    enum roster_mode mode;          /* ROSTER_CLUSTER for a cluster without a roster. */
    struct machine_state *machines; /* One for each machine in the roster. */
    size_t count;
    /* The hosts of volumes that belong to no machine in the roster, separated by ", ". */
    struct buf unlisted;
    size_t unlisted_count;
    unsigned writable;       /* All volumes that accept objects. */
    unsigned masters;        /* The running masters that have the index, and could lead. */
    unsigned seats, healthy; /* The members of etcd, and those that are healthy. */
    bool quorum;             /* This master reaches a majority of etcd's members. */
    bool starting;           /* It does not know that yet. */
    bool impaired;           /* A master is sick, or cannot reach another. */
    enum replica_state replicas;
    bool rotating, sharded;
    bool shown;  /* The store has several machines or masters, so there is something to report. */
    bool wanted; /* The store is meant to stay available if any one machine fails. */
    bool ready;  /* It would. */
};

/* `input` must outlive the result. May be called on any event loop. */
void availability_assess(struct availability *availability, struct master *master,
                         const struct availability_input *input, const struct census_report *census,
                         const struct survival *survival);
void availability_free(struct availability *availability);

/* Sets the member `availability`, if there is something to report. It points into the roster. */
void availability_fill_status(const struct availability *availability, struct store_status *status);
