/*
 * The fixture of master_policy_*.c and master_acl.c. It parses policies with the real parser, and
 * builds the requests that they decide.
 *
 * JSON is written with single quotes. The macros of policy_fixture.h build statements: TO() is an
 * Action, ON() a Resource, USER() and ANYONE a Principal, and WHEN() and PROVIDED() a Condition.
 */
#pragma once

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/format/xml.h"
#include "common/http/http_head.h"
#include "master/buckets/acl_input.h"
#include "master/buckets/policy.h"
#include "tests/unit/policy_fixture.h"

/* The members of a statement that allows everything in the bucket to everyone. */
#define ALLOW_ALL "'Effect':'Allow','Principal':'*','Action':'s3:*','Resource':'arn:aws:s3:::b*'"

/* The seed is fixed, so that the random cases are the same in each run. */
static unsigned seed = 25;

static inline int random_below(int limit)
{
    return rand_r(&seed) % limit;
}

/* A policy belongs to the bucket "b", to a session or to an access key. OF_MINIO is a stored policy
 * that is read with MinIO's meaning. */
enum kind { OF_BUCKET, OF_SESSION, OF_KEY, OF_MINIO };

static inline struct policy *parse_document(enum kind kind, const char *text)
{
    char why[POLICY_WHY];
    if (kind == OF_KEY || kind == OF_MINIO)
        return policy_parse_stored(text, kind == OF_MINIO ? DIALECT_MINIO : NULL, NULL, why);
    return policy_parse(kind == OF_BUCKET ? "b" : NULL, text, strlen(text), why);
}

static inline struct policy *parse_as(enum kind kind, const char *statements)
{
    SCOPED_BUF text = {};
    return parse_document(kind, add_policy(&text, statements));
}

/* Parses a bucket policy that allows everything to everyone under this condition. Returns NULL if
 * the policy is refused. */
static inline struct policy *with_condition(const char *condition)
{
    char text[512];
    (void)snprintf(text, sizeof text, "{" ALLOW_ALL ",'Condition':{%s}}", condition);
    return parse_as(OF_BUCKET, text);
}

static const struct http_head plain_get = {.method = HTTP_GET, .query = ""};

/* Returns an anonymous request from 10.1.2.3. */
static inline struct policy_request request_for(enum action action, const char *key,
                                                const struct http_head *head)
{
    return (struct policy_request){
        .action = action, .key = key, .len = strlen(key), .head = head, .peer = "10.1.2.3:80"};
}

/* Conditions about conditional writes. */
#define HAS_IF_NONE_MATCH "'Null':{'s3:if-none-match':false}"
#define HAS_IF_MATCH      "'StringLike':{'s3:if-match':'*'}"
#define CREATES_OBJECT    "'Bool':{'s3:ObjectCreationOperation':true}"
