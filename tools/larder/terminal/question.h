/* Asks the user to confirm a change. */
#pragma once

/* Returns whether standard input and standard error are both terminals. */
[[nodiscard]] bool question_can_ask(void);

/* Prints the question to standard error, and returns true if the answer is "y" or "yes". */
[[nodiscard]] bool question_ask(const char *question);
/* Works like that on the controlling terminal, so that standard input may be a pipe. Returns false
 * if there is no such terminal, or if the preceding messages did not go to a terminal. */
[[nodiscard]] bool question_ask_tty(const char *question);
