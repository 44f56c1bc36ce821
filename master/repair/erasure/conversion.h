/*
 * *Conversion* gives an object the form that --erasure asks for. This module says whether the store
 * allows conversion, and keeps the results of this master's conversions. conversion_need.h selects
 * the objects, convert_key.h converts one object, and conversion_job.h converts objects in the
 * background.
 *
 * These functions are thread-safe.
 */
#pragma once

#include <stdint.h>

struct conversion;
struct key;
struct master;

/* The size of an explanation, which is one line without a final period. */
enum { CONVERSION_TEXT = 1024 };

/* The outcomes are ordered from least to most serious. */
enum conversion_outcome {
    CONVERSION_DONE, /* The object does not await conversion, or no longer does. */
    /* Other work on the key comes first, and another attempt should soon succeed. */
    CONVERSION_YIELDED,
    CONVERSION_BLOCKED, /* conversion_is_possible() is false. */
    CONVERSION_WAITS,   /* The disks that this object needs are down or nearly full. */
    /* A disk is full, a leftover file has the name of a new file, or a replaced disk's space is
     * needed for repairs. The janitor may soon resolve that. */
    CONVERSION_REFUSED,
    /* The remaining outcomes are failures. */
    CONVERSION_FAILED,
    CONVERSION_UNREACHABLE, /* One volume server could not reach another. */
    CONVERSION_WRONG_PROOF  /* The object that was read from the new fragments had the wrong MD5. */
};

struct conversion_result {
    enum conversion_outcome outcome;
    /* When the conversion ended, an edit or a shard move was waiting for the key's lock. */
    bool is_contended;
    uint64_t bytes;            /* The size of the new files that were committed. */
    char why[CONVERSION_TEXT]; /* It is "" for CONVERSION_DONE. */
};

struct conversion_report {
    char waiting[CONVERSION_TEXT]; /* Why objects cannot be converted now, or "". */
    bool yields_to_repair;         /* The job has paused until repairs end. */
    /* The last failure with its key, or "". It is cleared when that key is converted, and after a
     * pass that leaves nothing to convert. */
    char failure[CONVERSION_TEXT];
    enum conversion_outcome failure_kind;
    /* Totals since this master started. `failures` includes `failed_proofs`. */
    uint64_t converted, written_bytes, failures, failed_proofs;
};

[[nodiscard]] struct conversion *conversion_new(struct master *master);
void conversion_free(struct conversion *conversion);

/* Returns true if the volumes allow the form that --erasure asks for. Otherwise, `why`
 * gets the cause. */
[[nodiscard]] bool conversion_is_possible(const struct master *master, char why[CONVERSION_TEXT]);
/* Returns true if fragments on working disks await repair, or if that is not known yet. */
[[nodiscard]] bool conversion_repairs_wait(const struct master *master);
/* Returns true if objects await coding, and uploads may soon need the space that it will free. */
[[nodiscard]] bool conversion_is_urgent(const struct master *master);
/* Returns true if conversion is freeing space, so that a refused upload may soon fit. */
[[nodiscard]] bool conversion_frees_space(const struct master *master);
void conversion_report(const struct master *master, struct conversion_report *report);

/* These update the report. conversion_note() also logs a failure. */
void conversion_note(struct conversion *conversion, const struct key *key,
                     const struct conversion_result *result);
void conversion_note_repair(struct conversion *conversion, bool yields);
/* Makes conversion_frees_space() true for some seconds. */
void conversion_note_freeing(struct conversion *conversion);
void conversion_clear_failure(struct conversion *conversion);

/* Makes all conversions end with CONVERSION_YIELDED from now on. Call it when the master stops. */
void conversion_stop(struct conversion *conversion);
[[nodiscard]] bool conversion_is_stopped(const struct conversion *conversion);
