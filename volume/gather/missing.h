/*
 * Reports an object with a missing fragment to a master, so that the object is repaired. A master
 * learns of a missing replica from the client, but a client never notices a missing fragment,
 * because the gatherer computes it.
 *
 * A reporter belongs to one event loop, and sends one report at a time. It drops a report if
 * another is in progress or has just been sent, and never retries, because a later read or the
 * audit finds the same loss.
 */
#pragma once

struct access_list;
struct http_client;
struct missing;

[[nodiscard]] struct missing *missing_new(struct http_client *client, struct access_list *masters);
void missing_free(struct missing *missing); /* Must precede http_client_free(). Accepts NULL. */

/* Reports the object whose replicas would have the path "aa/bb/NAME". */
void missing_report(struct missing *missing, const char *path);
