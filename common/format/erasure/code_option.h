/* This module reads the value of --erasure as a person types it. */
#pragma once

#include "common/format/erasure/fragment.h"

/* A sentence, without its period, that follows the cause in an error message. */
#define CODE_OPTION_ADVICE "Use K+M, such as 4+2 for four data and two parity fragments, or 'off'"

/* Parses "K+M", or "off" as NO_CODE. Letter case, and spaces around the parts, do not matter.
 * Returns NULL on success. Otherwise returns the cause, and leaves `code` unchanged. */
[[nodiscard]] const char *code_option_parse(const char *text, struct code *code);
