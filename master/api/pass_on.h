/*
 * Passes a native request on to the master that can serve it: the leader, or another shard's
 * master.
 *
 * A change is forwarded, because a client that follows a redirect may send only what is left of its
 * body, and the next master would store that as the object. A read is redirected.
 */
#pragma once

struct http_request;
struct worker;

/* What a master knows about a request that it cannot serve itself. */
struct passing_facts {
    bool changes_key; /* The request is neither a read, nor for an /admin/ route. */
    bool has_body;
    bool asks_for_redirect;
    bool can_speak_for_client; /* This master can tell the next one who the client is. */
    unsigned hops;             /* The number of masters that have forwarded the request. */
};

enum passing { PASS_BY_FORWARDING, PASS_BY_REDIRECT, PASS_NOT_ANONYMOUSLY, PASS_NOT_AGAIN };
enum passing pass_on_decide(const struct passing_facts *facts);

/* These take over a request whose body has not been read. pass_on_to_shard() responds with 503 if
 * the shard is down, or if `shard` is 0. */
void pass_on_to_leader(struct worker *worker, struct http_request *req, const char *leader);
void pass_on_to_shard(struct worker *worker, struct http_request *req, unsigned shard);
