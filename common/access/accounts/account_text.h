/* The parts of an account's line (credentials.h), and their forms as a line and as JSON. */
#pragma once

#include <stdint.h>

#include "common/access/accounts/account_details.h"
#include "common/access/accounts/account_table.h"
#include "common/base/status.h"
#include "common/format/iso_time.h"

struct account_line;
struct json;

/* As the time of a change, this removes the expiry date. */
#define EXPIRES_NEVER UINT64_MAX

/* A part that is empty or 0 is absent. */
struct account_text {
    struct buf secret;
    unsigned permissions;
    uint64_t expires_ms;
    struct buf prefixes; /* Each prefix is percent-encoded and preceded by a space. */
    struct buf comment;
    char *details[DETAIL_COUNT]; /* In a change, NULL keeps the old value, and "" clears it. */
};

/* Fills in a zeroed struct. */
void account_text_read(struct account_text *account, const struct account_line *line);
/* Copies the value, which may be NULL. */
void account_text_set(struct account_text *account, enum account_detail detail, const char *value);
void account_text_free(struct account_text *account); /* Leaves a zeroed struct. */
#define SCOPED_ACCOUNT_TEXT __attribute__((cleanup(account_text_free))) struct account_text

/* Replaces RIGHT_METRICS, RIGHT_CIPHERTEXT and RIGHT_POLICY with the prefixes that stand for them,
 * for readers that may be of an earlier release. account_text_parse_json() reverses that. */
void account_text_mark_permissions(struct account_text *account);

/* Returns NULL, or the reason why `wanted` cannot be combined with `old`, which may be zeroed. */
[[nodiscard]] const char *account_text_check_change(const struct account_text *wanted,
                                                    const struct account_text *old);
/* Appends the line of the account `name`. The parts that `wanted` lacks are taken from `old`, or
 * get their defaults. */
void account_text_compose(struct buf *line, const char *name, const struct account_text *wanted,
                          const struct account_text *old);

/* Adds the members "permissions", "prefixes" and, if they are set, "expires" and the details to an
 * open JSON object. */
void account_text_add_json(struct buf *out, const struct account_text *account);
/* Reads those members and "secret_key" into a zeroed struct. Each may be missing. Returns NULL, or
 * what is wrong with them. */
[[nodiscard]] const char *account_text_parse_json(struct account_text *account,
                                                  const struct json *json);

/* Parses one line into a zeroed struct. Returns false unless it is a valid account, and then
 * appends any cause that the parser has found to `why`. */
[[nodiscard]] bool account_request_read_line(struct account_text *account, const char *line,
                                             struct buf *why);
/* Reads an entry, or a built-in policy, into a zeroed struct, which the caller frees in any case.
 * Returns ST_OK, ST_NOT_FOUND, or ST_CORRUPT if the entry's line is invalid. */
[[nodiscard]] enum status account_request_find(const struct account_table *table, const char *name,
                                               struct account_text *found);

/* Writes an expiry time, without a fraction of a second, and returns `text`. */
const char *account_text_time(uint64_t ms, char text[ISO_TIME_TEXT]);

/* These checks are stricter than the parser of the credentials file. They refuse what clients
 * cannot send, and what would add words or lines to the file. They return NULL, or the reason. */
[[nodiscard]] const char *account_text_check_secret(const char *secret);

#define SECRET_KEY_RULE                                                                            \
    "must have 1 to 256 bytes, without line breaks or tabs, and without spaces or quotes around "  \
    "it"
