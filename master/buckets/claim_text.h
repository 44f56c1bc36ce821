/*
 * The claims that a session of single sign-on carries for its policies. They form one word:
 *
 *   email=ann%40example.com&groups=staff,Domain%20Users,*
 *
 * Values are percent-encoded, and never shortened. A '*' stands for values that were left out.
 */
#pragma once

#include "common/base/buf.h"

/* In a set of claims, each has the bit 1 << claim. Only the groups can have several values. */
enum claim { CLAIM_USERNAME, CLAIM_SUBJECT, CLAIM_EMAIL, CLAIM_GROUPS, CLAIM_COUNT };
extern const char *const claim_names[CLAIM_COUNT];

enum { CLAIM_VALUE_SIZE = 1024 };

/* Appends a claim with those of its values that keep `text` within `max` bytes. In `values`, each
 * is followed by a NUL. */
void claim_text_add(struct buf *text, enum claim claim, const struct buf *values, size_t max);

/* Returns the position of the claim's first value. A claim that is missing has one unknown value.
 * `text` may be NULL. */
const char *claim_text_find(const char *text, enum claim claim);
/* Reads the value at a position, and advances. An unknown value is "". Returns false at the end. */
[[nodiscard]] bool claim_text_next(const char **at, char value[CLAIM_VALUE_SIZE]);
