/*
 * Exchanges a token of the issuer for a temporary access key (web_session.h). This is the only
 * check of a sign-in, both for AssumeRoleWithWebIdentity and for the console. Any master can run
 * it, because it stores nothing.
 */
#pragma once

#include "common/access/session.h"
#include "master/oidc/issuer.h"
#include "master/oidc/token.h"

struct sign_on_code;

/* A session outlasts its token, so this is how long a person can keep a withdrawn group. */
enum { EXCHANGE_SECONDS_MAX = 12 * 3600 };

enum exchange_result {
    EXCHANGE_OK,
    EXCHANGE_INVALID, /* The token has failed a check. */
    EXCHANGE_EXPIRED,
    EXCHANGE_REFUSED,   /* The token matches no grant, or the issuer has refused the code. */
    EXCHANGE_TOO_LARGE, /* The policies do not fit into a session. */
    EXCHANGE_NO_ISSUER, /* The issuer is unavailable. */
    EXCHANGE_NOT_READY  /* The store cannot issue a key now. */
};

/* The caller zeroes this struct, and keeps it and its texts until `done` is called. */
struct exchange {
    struct worker *worker; /* Its master must have an issuer. */
    /* Set either the token of a workload, or the code of a sign-in to the console. */
    const char *token;
    const struct sign_on_code *code;
    const char *role;   /* The workload's RoleArn, or NULL. */
    const char *policy; /* The session's policy, or "". */
    uint64_t seconds;
    void (*done)(void *arg, enum exchange_result result);
    void *arg;

    struct buf why;   /* After a failure, this is a sentence that is safe in a log. */
    bool is_bad_code; /* The issuer has refused the code itself, which anyone can provoke. */
    /* These are set after EXCHANGE_OK. `name` is "" if the token has none. */
    struct account *identity;
    const char *issuer, *audience, *subject, *name;
    struct session_key key;
    struct session_key tools_key; /* See `tools` in struct sign_on_key. */

    /* The remaining members are private to master/oidc. */
    const struct oidc_options *options; /* Those of the token's issuer. */
    struct token parsed;
    struct json *userinfo;
    struct json *tokens;  /* The token endpoint's response, while userinfo has not been asked. */
    struct json *profile; /* Userinfo that was read only for the claims that policies use. */
    struct issuer_wait wait;
    struct loop_timer *timer; /* Polls for the sign-in secret. */
    unsigned waited_ms;
    enum exchange_result redeemed;
    bool has_refreshed;
    bool lacks_claims; /* The policies use a claim that is not in the token. */
};

/* Calls `done` once, possibly before it returns. */
void exchange_start_eager(struct exchange *exchange);
void exchange_clear(struct exchange *exchange);
