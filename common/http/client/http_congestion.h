/*
 * Distinguishes a congested link from a host that has failed. On a congested link, a round trip can
 * take half a second and packets get lost, so short timeouts would expire although the server is
 * healthy. Each timeout would also cost a new connection, which needs three round trips instead of
 * one.
 *
 * A host counts as congested if one of this process's connections has just received a packet from
 * it, and that connection's round-trip time is well above the shortest one to that host. Neither
 * distance nor a slow server causes that, and a dead host sends no packets.
 *
 * While a host is congested, the HTTP client extends the timeout for connecting to it, and the
 * timeouts of a GET or HEAD, by HTTP_CONGESTION_GRACE_MS. If a call sets `awaits_lost_packets`,
 * this grace period begins only when the host has acknowledged all of the call's packets, because a
 * packet that is lost twice takes longer than the grace period. The total extension is at most
 * HTTP_CONGESTION_MAX_MS.
 */
#pragma once

struct http_call;

enum {
    HTTP_CONGESTED_RTT_MS = 50, /* This is above the 40 ms by which Linux may delay an ACK. */
    HTTP_CONGESTION_GRACE_MS = 5000,
    HTTP_CONGESTION_MAX_MS = 30000
};

/* Updates the host's state from the kernel's statistics for the connection `fd`. Any thread may
 * call this function and http_host_is_congested(). */
void http_congestion_sample(const char *host, int fd);
bool http_host_is_congested(const char *host);

/* Returns true if the peer's kernel has yet to acknowledge the connection or any of its data. */
bool http_congestion_awaits_ack(int fd);

/* Samples the call's connection, and returns whether its host is congested. This is for callers
 * that have timeouts of their own. */
bool http_call_check_congestion(struct http_call *call);
