/* Reads the statements of a policy as MinIO does. */
#pragma once

#include <stddef.h>

#define TAG_KEY "ObjectTag/"

struct json;

struct minio_action {
    const char *name;
    const char *also; /* The action that MinIO checks for such a request, if that is another one. */
};

/* The actions that an unsigned request can use on both stores. */
extern const struct minio_action minio_actions[];
extern const size_t minio_action_count;

/* Returns item `i`, or NULL after the last one. In a policy, a single item need not be in a
 * list. */
const struct json *policy_item(const struct json *items, size_t i);
/* Returns the text of item `i` of the member `name`, or NULL. */
const char *policy_text(const struct json *object, const char *name, size_t i);
bool policy_is_true(const struct json *values);
/* Returns whether one of the patterns matches the text. Only '*' and '?' are special. */
bool policy_matches(const struct json *patterns, const char *text);
/* The patterns are those of fnmatch(), and the list ends with NULL. */
bool matches_one_of(const char *const *patterns, const char *text);
/* Returns false only if no name can match both patterns. */
bool patterns_may_overlap(const char *first, const char *second);

bool minio_is_for_everyone(const struct json *statement);
/* Returns whether the statement's Action and NotAction include the action `name`. */
bool minio_covers(const struct json *statement, const char *name);
/* Returns whether MinIO gives a condition key an empty value if a request lacks it. */
bool minio_has_default(const char *key);
/* Returns whether MinIO finds that a condition holds for a request that lacks the key. */
bool minio_holds_without_key(const char *comparison, const char *key, const struct json *values);
