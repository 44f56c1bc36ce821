/*
 * Recognizes the volume's masters by the source address of a request. Without a cluster secret,
 * only they may make this volume copy a replica from another volume. These addresses count as
 * masters:
 * - All addresses of the hosts in --master.
 * - Without --master, the first host that ever assigned the volume its name (store_name.h). That
 *   host is assumed to be a master, because assigning names is a master's job.
 * - The masters of all shards, once a known master has sent their list.
 *
 * The module also tracks which masters are alive, from the health checks that they send twice a
 * second.
 *
 * All functions may be called on any thread. Those that block say so. A `peer` argument is the
 * source of a request, as "address:port".
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct access_list;
struct option_list;

/* Buffer sizes for the message of access_list_refuse() and for a master's "host:port". */
enum { ACCESS_LIST_ADVICE = 512, ACCESS_LIST_ADDRESS = 280 };

/* Creates the access list. `list` holds the "host:port" entries of --master, and must outlive the
 * result. Host names are resolved now, which blocks. `dir_fd` is DIR/.larder, and the caller keeps
 * ownership of it. */
[[nodiscard]] struct access_list *access_list_new(const struct option_list *list, int dir_fd);
/* NULL is allowed. */
void access_list_free(struct access_list *masters);

/* Notes that `peer` has assigned the volume its name. If no master is known yet, the peer becomes
 * the first one, and is saved in .larder/master. Blocks. */
void access_list_trust_first(struct access_list *masters, const char *peer);

/* Replaces the masters of the shards, and saves them in .larder/masters. `text` has "host:port,"
 * for each master. Calls must not overlap. Blocks. */
void access_list_set_shards(struct access_list *masters, const char *text);
/* These two functions enumerate the masters: first those of --master, then those of the shards. `i`
 * is taken modulo the count. `address` is set to "" if there are no masters. */
size_t access_list_count(struct access_list *masters);
void access_list_master(struct access_list *masters, size_t i, char address[ACCESS_LIST_ADDRESS]);

/* Returns true if `peer` is a master, according to the addresses that are already known. */
[[nodiscard]] bool access_list_contains(struct access_list *masters, const char *peer);
/* Returns true if the masters' host names are due to be resolved again. Only then can
 * access_list_resolve_peer() recognize a peer that access_list_contains() does not. */
[[nodiscard]] bool access_list_may_resolve(struct access_list *masters);
/* Like access_list_contains(), but resolves the names again for an unknown peer, because addresses
 * can change. That is skipped if it was done in the last few seconds or another thread is doing it.
 * Blocks for as long as the resolver takes. */
[[nodiscard]] bool access_list_resolve_peer(struct access_list *masters, const char *peer);

/* Notes a health check from `peer`. `advertised` is where the master listens, as "host:port", or as
 * ":port" if it has no host name to give. access_list_live_master() may then return that address,
 * but only if the address or the peer is already known to be a master's. */
void access_list_note_check(struct access_list *masters, const char *peer, const char *advertised);
/* Returns loop_now_ms() of the last call of access_list_note_check(), or 0 if there was none. */
uint64_t access_list_checked_ms(struct access_list *masters);
/* Stores the "host:port" of a live master in `address`, for redirects and requests. If no master
 * was seen recently, it stores the first entry of --master, or without --master the master that was
 * seen last. Returns false if no master is known. */
[[nodiscard]] bool access_list_live_master(struct access_list *masters,
                                           char address[ACCESS_LIST_ADDRESS]);

/* Writes a message that explains why `peer` was refused and how to fix that. The message is also
 * logged, once per address and for a limited number of addresses. */
void access_list_refuse(struct access_list *masters, const char *peer,
                        char advice[ACCESS_LIST_ADVICE]);
