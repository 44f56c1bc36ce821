/* What the tests of secrets, sessions and tokens share. */
#pragma once

#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/access/accounts/credentials.h"
#include "common/access/secret.h"
#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/http/http_head.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"

#define CLUSTER_SECRET "0123456789abcdef"
#define ANOTHER_SECRET "fedcba9876543210"

/* Initializes a struct option_list. */
#define LIST(...) {(char *[]){__VA_ARGS__}, sizeof((char *[]){__VA_ARGS__}) / sizeof(char *)}

static inline const char *or_else(const char *text, const char *fallback)
{
    return text ? text : fallback;
}

static inline void assert_text(const char *row, const char *text, const char *expected)
{
    text = or_else(text, "(none)");
    expected = or_else(expected, "(none)");
    ck_assert_msg(!strcmp(text, expected), "%s: '%s' instead of '%s'", row, text, expected);
}

/* `why` must contain `cause`. If `cause` is NULL, `why` must be empty or NULL. */
static inline void assert_cause(const char *row, const char *why, const char *cause)
{
    why = or_else(why, "");
    ck_assert_msg(cause ? strstr(why, cause) != NULL : !*why, "%s: %s", row,
                  *why ? why : "accepted");
}

/* Returns the path of a file that has this content until the next call. */
static inline char *file_with(const char *text)
{
    static char path[40];
    static int fd = -1;
    fd = fd < 0 ? memfd_create("test", 0) : fd;
    ck_assert(!ftruncate(fd, 0) && pwrite(fd, text, strlen(text), 0) == (ssize_t)strlen(text));
    (void)snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    return path;
}

static inline void use_secret(const char *text)
{
    char why[SECRET_WHY];
    ck_assert_msg(secret_setup(file_with(text), why), "%s", why);
}

/* The tables write JSON with single quotes, which this function replaces. */
static inline void add_json(struct buf *out, const char *text)
{
    for (; *text; text++)
        buf_addc(out, (char)(*text == '\'' ? '"' : *text));
}

static inline struct json *json_of(const char *quoted)
{
    SCOPED_BUF text = {};
    add_json(&text, quoted);
    struct json *json = json_parse(text.data, text.len, NULL);
    ck_assert_msg(json, "%s", quoted);
    return json;
}

/* Replaces the first `from`, which must exist unless it is NULL. */
static inline void replace(struct buf *text, const char *from, const char *to)
{
    if (!from)
        return;
    SCOPED_BUF old = *text;
    const char *at = strstr(old.data, from);
    ck_assert_msg(at, "no '%s' in %s", from, old.data);
    *text = (struct buf){};
    buf_addf(text, "%.*s%s%s", (int)(at - old.data), old.data, to, at + strlen(from));
}

/* Parses a request. The result is valid until the next call. */
static inline const struct http_head *head_of(const char *method, const char *target,
                                              const char *lines)
{
    static char bytes[HTTP_HEAD_MAX];
    static struct http_head head;
    int len =
        snprintf(bytes, sizeof bytes, "%s %s HTTP/1.1\r\nHost: h\r\n%s\r\n", method, target, lines);
    ck_assert_int_eq(http_head_parse(&head, bytes, (size_t)len), ST_OK);
    return &head;
}

/* Appends the names of a web identity's policies, or "(admin)". */
static inline void add_grants(struct buf *out, const struct account *identity)
{
    if (account_may(identity, RIGHT_ADMIN, "/", 1))
        buf_adds(out, "(admin)");
    for (size_t i = 0; account_policy(identity, i); i++)
        buf_addf(out, "%s%s", i ? "," : "", account_policy_name(identity, i));
}
