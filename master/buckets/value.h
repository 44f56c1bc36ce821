/*
 * Converts between a bucket's settings and their stored form. That is a JSON object on one line,
 * with the member "number" and one string for each configured setting.
 */
#pragma once

#include "common/base/status.h"
#include "master/buckets/settings.h"

struct buf;

/* The size limits of the stored form. A copy must fit in one entry of a cluster's log. Only the
 * stored accounts can exceed the first limit, and only through revocations (account_space.h). */
enum { SETTINGS_BYTES_MAX = 512 * 1024, SETTINGS_WITH_RESERVE_MAX = 960 * 1024 };

/* Appends the stored form. An element of `text` is NULL if that setting is not configured. */
void settings_encode(struct buf *out, uint64_t number, const char *const text[SETTING_COUNT]);
/* Adds the members of the stored form to an open JSON object. */
void settings_put_members(struct buf *out, uint64_t number, const char *const text[SETTING_COUNT]);
/* Parses the stored form. The caller must release the result. If any part is invalid or not
 * implemented, the result is `unknown`, and `error` has the reason. */
[[nodiscard]] struct bucket_settings *settings_decode(const char *bucket, const char *json,
                                                      size_t len, struct setting_error *error);
/* Returns the number in the stored form, or 0 if it is invalid. */
uint64_t settings_number(const char *json, size_t len);
/* Returns the stored form in a copy (table.h), and sets *generation. */
const char *settings_in_copy(const char *copy, uint64_t *generation);
