/*
 * While a machine without a store waits for its peers (founding.h), this server has the master's
 * port. It responds to every request with 503 and the header HEADER_NO_STORE. It runs on a thread
 * of its own, because the machine's requests to the others block.
 */
#pragma once

struct empty_reply;

/* `value` is that of the header, and must outlive the server. With `tls`, the process must have a
 * certificate. On failure, it prints an error and returns NULL. */
[[nodiscard]] struct empty_reply *empty_reply_start(const char *listen, unsigned port, bool tls,
                                                    const char *value);
/* Closes the port. Accepts NULL. */
void empty_reply_stop(struct empty_reply *reply);
