/* A short notation for the policies and requests in tables of tests. JSON has single quotes. */
#pragma once

#include <string.h>

#include "common/base/buf.h"
#include "common/http/http_head.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

/* These macros make a statement from the members below. Statements need no comma between them. */
#define ALLOW(members) "{'Effect':'Allow'" members "}"
#define DENY(members)  "{'Effect':'Deny'" members "}"

#define ANYONE                     ",'Principal':{'AWS':['*']}"
#define USER(name)                 ",'Principal':{'AWS':'" name "'}"
#define TO(actions)                ",'Action':['s3:" actions "']"
#define NOT_TO(actions)            ",'NotAction':['s3:" actions "']"
#define AND                        "','s3:" /* This separates actions. */
#define ON(pattern)                ",'Resource':['arn:aws:s3:::" pattern "']"
#define NOT_ON(pattern)            ",'NotResource':['arn:aws:s3:::" pattern "']"
#define WHEN(tests)                ",'Condition':{" tests "}"
#define IS(comparison, key, value) "'" comparison "':{'" key "':['" value "']}"
#define PROVIDED(...)              WHEN(IS(__VA_ARGS__))
#define IS_UNSIGNED                "'StringEquals':{'aws:PrincipalType':'Anonymous'}"

static inline const char *or_else(const char *text, const char *fallback)
{
    return text ? text : fallback;
}

/* Appends the text as real JSON, and returns the buffer's text. */
static inline const char *add_json(struct buf *out, const char *text)
{
    for (; *text; text++) {
        buf_addc(out, *text == '\'' ? '"' : *text);
        if (!strncmp(text, "}{'", 3))
            buf_addc(out, ',');
    }
    return buf_text(out);
}

static inline const char *add_policy(struct buf *out, const char *statements)
{
    add_json(out, "{'Version':'2012-10-17','Statement':[");
    add_json(out, statements);
    return add_json(out, "]}");
}

/* Parses "METHOD TARGET", followed by a line for each header. `head` then points into `bytes`. */
static inline void parse_request(struct http_head *head, struct buf *bytes, const char *request)
{
    for (const char *at = request; *at; at += *at == '\n') {
        int len = (int)strcspn(at, "\n");
        buf_addf(bytes, "%.*s%s\r\n", len, at, at == request ? " HTTP/1.1\r\nHost: localhost" : "");
        at += len;
    }
    buf_adds(bytes, "\r\n");
    ck_assert_msg(!http_head_parse(head, bytes->data, bytes->len), "%s", request);
}
