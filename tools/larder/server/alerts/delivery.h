/*
 * Sends a message or a heartbeat to the operator's URL. Unlike the store's own HTTP client, this
 * trusts the system's CAs, signs nothing with the cluster secret, and can send mail.
 *
 * On failure, the functions append the reason to `why`. It may quote the server's response, but
 * never contains a secret of the URL.
 */
#pragma once

struct buf;
struct thread;

/* The value of `alert` or `heartbeat` has up to this many URLs, separated by newlines. */
enum { DELIVERY_URLS_MAX = 4 };

struct message {
    const char *text; /* Its first line is the subject of a mail. */
    const char *id;   /* From durable_new_identity(). It is the same in each attempt. */
};

enum delivery_result {
    DELIVERY_DONE,
    DELIVERY_FAILED,
    /* Another attempt soon would do harm: the server has refused the password or the mail for good,
     * or has received a mail without confirming it. */
    DELIVERY_MUST_WAIT
};

/* Checks the form of a URL, but sends nothing. A heartbeat cannot go by mail. */
[[nodiscard]] bool delivery_check_url(const char *url, bool allows_mail, struct buf *why);
/* Posts the message as JSON, or mails it. If `message` is NULL, this only fetches the URL. It
 * blocks for up to 20 seconds, or two minutes for mail, and gives up if `caller`, which may be
 * NULL, is asked to stop. */
[[nodiscard]] enum delivery_result delivery_send(const char *url, const struct message *message,
                                                 struct thread *caller, struct buf *why);
