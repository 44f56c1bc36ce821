/*
 * A master is *sick* if its process runs, but it cannot do its job. self_check.h and peer_check.h
 * find that out, roll_call.c tells the other masters, and election.c decides whether a sick leader
 * is replaced. This module lists the kinds of sickness.
 */
#pragma once

struct config;

enum sickness_kind {
    SICK_NOT,
    SICK_DISK_SLOW,
    SICK_DISK_FULL,
    SICK_NO_VOLUMES,
    SICK_DISK_HANGS,
    SICK_DISK_FAILS,
    SICK_INDEX_STUCK,
    SICK_LOOP_STUCK,
    SICK_CUT_OFF, /* Only other masters can find this. */
    SICK_OTHER,   /* A later release has reported a kind that this one does not know. */
    SICKNESS_KINDS
};

/* What a sick master could still do as the leader, from best to worst. */
enum severity { SEVERITY_NONE, SEVERITY_SLOW, SEVERITY_NO_UPLOADS, SEVERITY_NO_WRITES };

struct sickness {
    enum sickness_kind kind;
    /* A phrase such as "its index disk hangs", or "". It stays the same while the sickness lasts,
     * because every change is written to etcd. */
    char cause[160];
};

/* `error` is an errno value to add to the cause, or 0. */
struct sickness sickness_of(enum sickness_kind kind, int error);
/* Converts the name and the cause that another master has published. */
struct sickness sickness_from(const char *name, const char *cause);
const char *sickness_name(enum sickness_kind kind);
enum severity sickness_severity(enum sickness_kind kind);
static inline bool sickness_stops_writes(enum sickness_kind kind)
{
    return sickness_severity(kind) == SEVERITY_NO_WRITES;
}
/* Returns what the operator should do, without a final period. */
const char *sickness_advice(enum sickness_kind kind);

/* Returns how long a symptom must last before a master counts as sick. That is five seconds, or
 * --session-ttl if the operator has allowed a leader to be unresponsive for longer. */
unsigned sickness_onset_ms(const struct config *config);
