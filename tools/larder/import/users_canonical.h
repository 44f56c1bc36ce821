/* Compares policies by their content, since MinIO orders their lists differently in each export. */
#pragma once

struct buf;
struct json;

/* Appends a text that identifies a policy. It ignores order and repetition, the
 * brackets around a single value, and statements that only concern MinIO's administration. */
void users_canonical_add(struct buf *out, const struct json *value);
/* Returns whether two JSON texts are valid and have the same canonical form. */
[[nodiscard]] bool users_canonical_equal(const char *first, const char *second);
