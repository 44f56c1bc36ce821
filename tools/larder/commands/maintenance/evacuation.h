/*
 * Confirms the other replicas of the objects on running volumes that are to be given up. The index
 * is no proof of them, because a file may have vanished or become corrupt since it was last
 * checked.
 */
#pragma once

struct client;
struct departure;
struct volume_choice;

/* Copies the objects elsewhere if it can, and returns true if each has an intact replica there. The
 * volumes must be draining. Unlike the drain, this can also succeed if too few volumes remain.
 * `masters` is for client_new(). It prints the first error. */
[[nodiscard]] bool evacuation_run(const struct departure *departure,
                                  const struct volume_choice *choice, struct client *client,
                                  const char *masters);
