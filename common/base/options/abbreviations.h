/*
 * getopt accepts any unique abbreviation of an option, so a new option can break a command line
 * that worked with an earlier release. This module remembers what those abbreviations meant.
 */
#ifndef LARDER_COMMON_ABBREVIATIONS_H
#define LARDER_COMMON_ABBREVIATIONS_H

#include <stdbool.h>

#include "common/base/attr.h"

/* Returns true if `abbreviation` has stood for `option` in an earlier release of `program`, and may
 * be ambiguous now. The names have no leading dashes. */
bool abbreviation_is_reserved(const char *program, const char *option,
                              const char *abbreviation) MUST_CHECK;

#endif
