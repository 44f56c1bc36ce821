/*
 * Records how this machine's last attempt to copy has fared, for `setup` and `status`. A single
 * copy has its outcome when it ends. A continuous copy fails with each error, and is complete again
 * after its next complete round.
 */
#pragma once

#include <stdint.h>

#include "common/base/buf.h"

#define OFFSITE_OUTCOME_FILE "offsite.outcome"

/* OUTCOME_AWAITED lasts from `setup` until the first copy has ended. */
enum outcome_state { OUTCOME_NONE, OUTCOME_AWAITED, OUTCOME_COMPLETE, OUTCOME_FAILED };

struct offsite_outcome {
    enum outcome_state state;
    uint64_t time_ms;    /* When the copy reached that state. */
    struct buf results;  /* What it has printed to standard output. */
    struct buf messages; /* Its first warnings, and its first and last errors, as lines. */
    bool is_pending;     /* A later attempt has begun, and has no outcome yet. */
    uint64_t copied;     /* With OUTCOME_AWAITED, the objects that have been copied so far. */
};

/* Fills a zeroed struct. A record that is missing or unreadable yields OUTCOME_NONE. */
void offsite_outcome_load(struct offsite_outcome *outcome);
void offsite_outcome_free(struct offsite_outcome *outcome);
enum outcome_state offsite_outcome_state(void);
/* Prints the messages to standard error. */
void offsite_outcome_print_messages(const struct offsite_outcome *outcome);

/* These replace the record while no attempt is running. The second is for one that was killed. */
void offsite_outcome_await(void);
void offsite_outcome_fail(const char *message);

/* --- For the process that has the copy's lock --- */

/* Begins to collect what the process prints and logs. */
void offsite_outcome_begin(bool once);
void offsite_outcome_note_progress(uint64_t copied);
void offsite_outcome_note_round(void);
/* Drops the messages so far, because their cause has ended. The record changes with the next error
 * or round. */
void offsite_outcome_forget_messages(void);
void offsite_outcome_end(bool has_succeeded);
