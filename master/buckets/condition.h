/* The conditions in a bucket policy's statements (larder-policies(7)). */
#pragma once

#include <stddef.h>

#include "common/base/buf.h"
#include "master/buckets/action.h"

struct http_head;
struct json;
struct signer;

/* Takes the place of a request's address, time, headers and tags in a report on an access key. */
struct circumstances {
    const char *claims; /* If these replace the sender's claims, conditions on claims vary too. */
    bool are_favorable; /* They satisfy the conditions of each Allow, or else those of each Deny. */
    uint64_t digest; /* The sum of condition_digest() for the conditions that they have decided. */
};

/* What a policy can ask about a request. */
struct policy_request {
    const char *account; /* The sender's name, or NULL if the request is not signed. */
    const char
        *own_name;      /* If `account` is a service account's parent, a Deny may name this too. */
    const char *claims; /* The sender's claims (claim_text.h), or NULL. */
    enum action action;
    /* "/BUCKET/NAME" for an object, "/BUCKET/PREFIX" for a listing, and "/BUCKET/" otherwise. */
    const char *key;
    size_t len;
    const struct http_head *head;
    bool native;      /* The request uses the native API, which has none of S3's headers. */
    const char *peer; /* The client's "ADDRESS:PORT", or NULL if it is not known. */
    bool secure;      /* The request came over TLS. */
    /* The signature of an S3 request, or NULL for the native API. */
    const struct signer *signer;
    bool is_form;    /* The request is an upload from an HTML form. */
    bool is_session; /* The sender has a temporary access key. */
    bool is_service; /* The sender is a service account. */
    bool shares;     /* The request sets an ACL that grants something to others. */
    /* Statements in MinIO's dialect are asked about action_on_minio() instead of `action`. */
    bool as_minio;
    /* The request counts as one that asks for encryption, whatever its headers say. */
    bool assumes_encryption;
    bool assumes_client_key; /* Likewise, it counts as one that has an encryption key (SSE-C). */
    bool moves_tags;         /* The action reads or sets tags as a part of an upload or a copy. */
    bool lists_buckets;      /* The action is s3:ListAllMyBuckets, whatever `action` says. */
    /* The tags of the existing object, in the form of a query, or NULL if they are not known. */
    const char *tags;
    size_t tags_len;
    /* The tags that a copy takes from its source, in the same form, or NULL. */
    const char *inherited_tags;
    size_t inherited_len;
    /* The tags in the body of a PutObjectTagging, in the same form, or NULL. */
    const char *new_tags;
    struct circumstances *circumstances; /* NULL for a real request. */
};

/* A condition is undecided if it asks about something that is not known. The order of the values
 * makes the minimum of several the result of their conjunction. */
enum truth { TRUTH_NO, TRUTH_UNDECIDED, TRUTH_YES };

struct condition {
    const struct condition_operator *comparison;
    const struct condition_key *key;
    bool if_exists;
    bool is_stored; /* Set this before parsing to accept variables, and the keys for claims. */
    bool is_minio;  /* Set this before parsing to get MinIO's dialect. */
    bool for_all_values, for_any_value; /* The operator has this qualifier. */
    unsigned claims;                    /* The set of claims that the key and the values use. */
    struct buf tag;                     /* The name of the tag, if the key is about a tag. */
    struct buf values;                  /* Each value is followed by a NUL. */
    bool is_since_1_4; /* No earlier release could store it; see condition_test(). */
};

enum { POLICY_WHY = 320 };

/* Parses one key of a Condition element into a zeroed `condition`. Returns false and explains in
 * `why` if it is invalid or not implemented. Call condition_free() in either case. */
[[nodiscard]] bool condition_parse(struct condition *condition, const char *comparison,
                                   const char *key, const struct json *values,
                                   char why[POLICY_WHY]);
void condition_free(struct condition *condition);

enum truth condition_test(const struct condition *condition, const struct policy_request *request);
/* Returns whether the condition's key can have a value in a request for `action`. */
bool condition_applies(const struct condition *condition, enum action action);
/* Returns whether the result for `action` depends on the tags of the existing object. */
bool condition_reads_object(const struct condition *condition, enum action action);
/* Returns whether the result can differ between the requests of one access key for `action`. */
bool condition_varies(const struct condition *condition, enum action action);
/* Returns a hash of the condition's content, which is valid only in this process. */
uint64_t condition_digest(const struct condition *condition);
bool condition_reads_name(const struct condition *condition); /* This means the sender's name. */
bool condition_reads_encryption(const struct condition *condition);
bool condition_reads_principal_type(const struct condition *condition);
/* Returns whether the condition is on jwt:groups, and one of its values matches the group. */
bool condition_names_group(const struct condition *condition, const char *group);
/* Returns whether the condition limits clients to networks that are too small to count as
 * public. */
bool condition_limits_network(const struct condition *condition);

/* Returns whether the text has a "${" that does not begin one of the escapes ${$}, ${*} and
 * ${?}. */
bool has_policy_variable(const char *text);
struct pattern {
    const char *text;          /* It may have the marks of variables.h. */
    bool is_minio, is_negated; /* These describe the element that has the pattern. */
};
/* Works like wildcard_matches(), with the sender's values for the variables. The caller negates. */
enum truth pattern_matches(struct pattern pattern, const struct policy_request *request,
                           const char *text, size_t len);
/* Matches a pattern in which '*' stands for any text, '?' for one character, and an escape for the
 * character in its braces. */
bool wildcard_matches(const char *pattern, const char *text, size_t len, bool ignore_case);
/* Iterates over a list of strings that are each followed by a NUL. `previous` is NULL for the first
 * one, and the result is NULL after the last. */
const char *strings_next(const struct buf *list, const char *previous);
