/*
 * Caches the discovery document and the keys of an OpenID Connect issuer. A background job
 * fetches both regularly, so that a withdrawn key stops working. While the issuer is unavailable,
 * the cached keys are used for a day. The functions may be called from any thread.
 */
#pragma once

#include "common/base/pool.h"
#include "master/oidc/discovery.h"
#include "master/oidc/jws.h"

struct issuer;
struct worker;

/* Returns the main issuer, or NULL if a thread or an HTTP client cannot be created. These four
 * functions also handle the extra issuers, each of which has its own thread, so that an unavailable
 * issuer delays no other. */
[[nodiscard]] struct issuer *issuer_new(struct worker *worker);
void issuer_stop(void *arg);
[[nodiscard]] bool issuer_idle(const void *arg);
void issuer_free(void *arg);

/* Returns the issuer for the master's options, or for options that are linked to them. */
struct issuer *issuer_find(struct issuer *first, const struct oidc_options *options);

/* Copies the discovery document. Returns false if there is none, or if it is outdated. */
[[nodiscard]] bool issuer_discovery(struct issuer *issuer, struct discovery *discovery);
[[nodiscard]] enum jws_result issuer_verify(struct issuer *issuer, const struct jws *jws);
/* If the last fetch has failed, this appends the reason and returns true. */
bool issuer_add_problem(struct issuer *issuer, struct buf *why);

/* The caller sets `job.loop`, `done` and `arg`, and keeps the struct until `done` is called. */
struct issuer_wait {
    struct pool_job job;
    struct issuer *issuer;
    void (*done)(void *arg);
    void *arg;
};
/* Fetches the keys, unless that has been tried within the last few seconds. Returns false, and
 * never calls `done`, if too many callers are waiting. */
[[nodiscard]] bool issuer_refresh(struct issuer *issuer, struct issuer_wait *wait);

/* Returns the client that redeems the console's codes. It has a separate thread, so that sign-ins
 * cannot delay a fetch. */
struct issuer_client *issuer_code_client(struct issuer *issuer);

/* Replaces the bytes that are not safe in a log or in XML, because a token or an issuer may send
 * any. */
void issuer_clean_text(struct buf *text);
