/*
 * Checks the values of settings as the programs that get them would. A wrong value is thus refused
 * before any server stops for it, and before the store shares it. Functions that return false have
 * printed an error.
 */
#pragma once

#include "common/format/erasure/fragment.h"

struct given;

/* Checks the form of each value in a list (given.h), beyond its type and range. */
[[nodiscard]] bool check_values(const struct given *list);
/* Checks that `min-replicas`, which may be NULL, does not exceed the number of replicas. */
[[nodiscard]] bool check_minimum(const char *minimum, unsigned replicas);
/* Returns the usual spelling of an erasure code, which is `text`. Returns NULL if `typed` is NULL
 * or malformed. */
const char *check_spell_code(const char *typed, char text[CODE_TEXT]);
