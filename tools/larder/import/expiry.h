/*
 * An imported object keeps its time, so a lifecycle rule can expire it as soon as it arrives. This
 * module compares what the rules of the source and of larder do to an object.
 */
#pragma once

#include "common/format/lifecycle/rules.h"
#include "tools/larder/import/job.h"

struct description;

enum expiry_verdict {
    EXPIRY_HARMLESS,
    EXPIRY_DUE,      /* The object has expired by the rules of both stores. */
    EXPIRY_PREMATURE /* larder would delete an old object that the source would still keep. */
};

/* Judges an original as if it had been copied with its time. Sets *rule to the rule of larder that
 * expires it, or to NULL. */
[[nodiscard]] enum expiry_verdict expiry_judge(const struct import_rules *rules, const char *key,
                                               const struct description *original, uint64_t now_ms,
                                               const struct lifecycle_rule **rule);

/* Appends a rule's ID in quotes, without control characters. */
void expiry_name_rule(struct buf *out, const char *id);

/* Appends the source's document with only the rules that larder accepts, or nothing if there are
 * none. Appends a line to `refused` for each other rule. */
void expiry_select_rules(const struct xml *root, struct buf *out, struct buf *refused);
