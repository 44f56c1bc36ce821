/* Lets a command keep a record of what it prints (output.h), except for its progress, or drop the
 * errors of a step that may fail. */
#pragma once

/* These come from say(), output_note() and output_error(). Only a result has its newlines. */
enum output_kind { OUTPUT_RESULT, OUTPUT_NOTE, OUTPUT_ERROR };

/* Gets each text on the thread that prints it. It must not print. */
typedef void output_observer(enum output_kind kind, const char *text);
/* Sets the observer, which may be NULL. Call this while there are no other threads. */
void output_observe(output_observer *observer);

/* Sets whether output_error() drops the messages of the calling thread. */
void output_mute_errors(bool mutes);
