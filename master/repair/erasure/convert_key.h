/* Gives one object the form that --erasure asks for (conversion.h). */
#pragma once

#include "master/repair/erasure/conversion.h"

struct worker;

/* The result is valid only during the call. */
typedef void convert_key_done(void *arg, const struct conversion_result *result);

/*
 * Converts the object if it awaits conversion. The caller must not hold the key's lock. The key is
 * copied, but `request`, which is for the log, must stay valid.
 *
 * `done` is called once, from the worker's event loop, after the key has been unlocked.
 */
void convert_key_start(struct worker *worker, const char *request, const struct key *key,
                       convert_key_done *done, void *arg);
