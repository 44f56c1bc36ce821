/*
 * Signs the requests that this process sends to the servers of its store. Each kind of signature is
 * added by a signer, which the program registers at startup.
 */
#pragma once

struct buf;
struct http_head;

/* A volume server that refuses a request because its signature is missing or invalid gives the
 * reason in HEADER_REFUSED. The HTTP client treats such a server as unavailable, with a reason that
 * begins with HTTP_REFUSED_FAULT. */
#define HTTP_REFUSED_FAULT "refused: "

struct http_signer {
    /* Appends "Name: value\r\n" lines. Returns false if it cannot sign the request. It must be
     * thread-safe. */
    bool (*sign)(struct buf *lines, const struct http_head *head);
    struct http_signer *next;
};

/* Signs like http_signer.sign, with an argument of the caller's choice. */
typedef bool http_thread_signer(void *arg, struct buf *lines, const struct http_head *head);

struct http_signing_override {
    http_thread_signer *sign;
    void *arg;
};

/* Registers a signer, which must stay valid for the life of the process. Call it before starting
 * threads. */
void http_signing_add(struct http_signer *signer);
/* Makes `sign` the only signer of the requests that the calling thread starts, so that the thread
 * can act for one user. NULL returns the thread to the registered signers. Returns the
 * override that it has replaced. */
struct http_signing_override http_signing_override(http_thread_signer *sign, void *arg);
/* Adds the headers of all signers to a complete request head. Returns false if a signer has failed,
 * and the request must then not be sent. */
[[nodiscard]] bool http_signing_apply(struct buf *head);
