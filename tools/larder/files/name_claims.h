/*
 * Finds keys that would get the same file, because the file system ignores a difference between
 * their names, as exFAT ignores the case of letters. The first key *claims* the file's name. Only
 * one thread may use a set of claims.
 */
#pragma once

#include "common/base/buf.h"
#include "common/format/objects/name_filter.h"

/* Returns true if two different keys can get the same file. */
[[nodiscard]] bool name_rules_ignore_any(struct name_rules rules);

/* Finds out the rules of a directory by creating temporary files. For a missing directory, it uses
 * the nearest parent that exists. If it cannot create them, nothing counts as ignored. */
[[nodiscard]] struct name_rules name_rules_probe(const char *directory);

/* The caller sets `rules`, and zeroes the rest. The keys are kept in memory, but only if the file
 * system ignores any difference. */
struct name_claims {
    struct name_rules rules;
    void *tree; /* The root of a tsearch() tree. */
};

/* Claims the file of a key, and returns true unless another key has claimed it. In that case, it
 * appends the reason to `why`. A key that ends in '/' needs no file. */
[[nodiscard]] bool name_claims_add(struct name_claims *claims, const char *key, struct buf *why);

/* Returns the key that has claimed the file of `key`, or NULL. */
[[nodiscard]] const char *name_claims_find(struct name_claims *claims, const char *key);

/* Forgets all claims, and keeps the rules. */
void name_claims_clear(struct name_claims *claims);
