/*
 * The owner of a plain volume (larder-protocol(7), 'Owners'). Such a server refuses nobody, so the
 * master keeps the owner itself, in the file where larder's volumes have theirs, and writes it
 * anew every second: by that it is heard. These requests are the volume's health checks as well, so
 * a store without shards sends it no others. One a volume, on one loop.
 */
#ifndef LARDER_MASTER_PLAIN_OWNER_H
#define LARDER_MASTER_PLAIN_OWNER_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/status.h"

struct http_call;
struct owner;
struct plain_owner;
struct volume_report;
struct worker;

/* NULL: no memory. */
struct plain_owner *plain_owner_new(struct worker *worker) MUST_CHECK;
/* What is under way is broken off. NULL is fine. */
void plain_owner_free(struct plain_owner *plain);

/* Asks the volume at `address`, whatever it is, how it is, or for its owner, or writes that; as
 * probe_start(). One at a time. */
struct http_call *plain_owner_ask(struct plain_owner *plain, const char *address, const char *id,
                                  void (*done)(void *arg, struct http_call *call, enum status st),
                                  void *arg) MUST_CHECK;
/* For `done`, as probe_read(); the report of a plain volume has its owner, as of its one disk,
 * unless the server takes no such file. False: there is more to be asked first, at once. `name`:
 * the volume's, for the log. */
bool plain_owner_read(struct plain_owner *plain, const char *name, struct volume_report *report,
                      struct http_call *call, enum status st) MUST_CHECK;

/* The owner that was read is this one, or (`claims`) may be replaced by it: written with the next
 * request. */
void plain_owner_write(struct plain_owner *plain, const struct owner *owner, bool claiming);
/* The volume is to have this list of shards: written before the next look at the owner. */
void plain_owner_tell(struct plain_owner *plain, const char *list);
/* It is time for the next request; `claims`: for the one that writes a claim. */
bool plain_owner_is_due(const struct plain_owner *plain) MUST_CHECK;
bool plain_owner_claims(const struct plain_owner *plain) MUST_CHECK;

/* Lets go of the volume, if it is ours; `leaves`: it has left the store, and nobody owns it any
 * more. plain_owner_is_idle(): that is over. */
void plain_owner_end(struct plain_owner *plain, const char *address, bool leaves);
bool plain_owner_is_idle(const struct plain_owner *plain) MUST_CHECK;

#endif
