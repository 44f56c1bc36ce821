/*
 * Keeps the alerts' history in the home directory. A thread of its own uses the file, because that
 * disk may hang, which must stop neither the alerts nor `larder server`.
 *
 * Failures are ignored, because this disk may be the problem. At worst, a restart then repeats a
 * message, or does not say that a problem is over.
 *
 * Only one thread at a time may call these functions.
 */
#pragma once

#include "tools/larder/server/alerts/rule.h"

struct history_file;

/* Starts to read the file in the directory `home`. Returns NULL on failure. */
[[nodiscard]] struct history_file *history_file_open(int home);
/* Fills in the history that the file had when it was opened. If the disk does not respond within a
 * few seconds, the history is empty. */
void history_file_load(struct history_file *file, struct alert_history *history);
/* Starts to replace the file. It does not block. */
void history_file_save(struct history_file *file, const struct alert_history *history);
/* Waits a few seconds at most for the last save, and frees `file`. It accepts NULL. */
void history_file_close(struct history_file *file);
