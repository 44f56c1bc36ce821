/*
 * Finds and changes a bucket's expiry in its lifecycle rules. A rule is "simple" if it is enabled,
 * selects all objects, and expires them by their age alone. Its ID does not matter.
 *
 * `lifecycle` may be NULL, `field` is BUCKET_EXPIRE or BUCKET_EXPIRE_OLD, and 0 days means off.
 */
#pragma once

#include "tools/larder/api/buckets/bucket_values.h"
#include "tools/larder/api/buckets/rule_text.h"

struct xml;

/* Returns the days of the simple rule that expires first. */
unsigned expiry_rules_read(const struct xml *lifecycle, enum bucket_field field);
/* Appends the rules, with one new rule in place of the simple ones. Their other actions stay. */
void expiry_rules_write(struct buf *out, const struct xml *lifecycle, enum bucket_field field,
                        unsigned days);
void expiry_rules_describe(struct buf *out, const struct xml *lifecycle, enum bucket_field field,
                           enum rule_selection selection, unsigned days);
