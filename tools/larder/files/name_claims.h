/*
 * Finds keys that would get the same file, because the file system ignores the case of letters, as
 * exFAT does. The first key *claims* the file's name. Only one thread may use a set of claims.
 */
#ifndef LARDER_TOOLS_NAME_CLAIMS_H
#define LARDER_TOOLS_NAME_CLAIMS_H

#include <locale.h>

#include "common/base/attr.h"
#include "common/base/buf.h"

/* Which differences between two names a file system ignores. */
struct name_rules {
    bool ignores_case;
    bool ignores_final_dots;
};

/* Finds out the rules of a directory by creating a temporary file. For a missing directory, it uses
 * the nearest parent that exists. If it cannot create the file, nothing counts as ignored. */
struct name_rules name_rules_probe(const char *directory) MUST_CHECK;

/* The caller sets `rules`, and zeroes the rest. The keys are kept in memory, but only if the file
 * system ignores case. */
struct name_claims {
    struct name_rules rules;
    locale_t locale;
    void *tree; /* The root of a tsearch() tree. */
};

/* Claims the file of a key, and returns true unless another key has claimed it. In that case, or if
 * memory runs out, it appends the reason to `why`. A key that ends in '/' needs no file. */
bool name_claims_add(struct name_claims *claims, const char *key, struct buf *why) MUST_CHECK;

/* Returns the key that has claimed the file of `key`, or NULL. */
const char *name_claims_find(struct name_claims *claims, const char *key) MUST_CHECK;

/* Forgets all claims, and keeps the rules. */
void name_claims_clear(struct name_claims *claims);

#endif
