/*
 * Finds the keys of one bucket that MinIO does not list (see drives.h), with its read-only admin
 * call inspect-data. That returns the files that match a pattern, from all drives.
 */
#pragma once

#include "tools/larder/import/drives.h"

struct remote;

[[nodiscard]] struct key_search *key_search_new(struct remote *source, const char *bucket);
void key_search_free(struct key_search *search); /* Accepts NULL. */

void key_search_add_listed(struct key_search *search, const char *key);
/* Call this after the listing. Returns false if keys may be missing; the source has the reason. */
[[nodiscard]] bool key_search_run(struct key_search *search);
/* Visits each key that was found but not listed. Returns false if the visitor did. */
[[nodiscard]] bool key_search_visit(const struct key_search *search, drives_visitor *visit,
                                    void *arg);
/* Returns whether the key was listed, but not found. */
[[nodiscard]] bool key_search_lacks(struct key_search *search, const char *key);
