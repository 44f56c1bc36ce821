/* Asks the user to confirm a change. */
#pragma once

#include "common/base/attr.h"

/* Returns whether standard input and standard error are both terminals. */
bool question_can_ask(void) MUST_CHECK;

/* Prints the question to standard error, and returns true if the answer is "y" or "yes". */
bool question_ask(const char *question) MUST_CHECK;
/* Works like that on the controlling terminal, so that standard input may be a pipe. Returns false
 * if there is no such terminal, or if the preceding messages did not go to a terminal. */
bool question_ask_tty(const char *question) MUST_CHECK;
