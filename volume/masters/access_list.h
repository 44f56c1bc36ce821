/*
 * Who may have this volume fetch copies: its masters, told by the address that a request comes
 * from. With --master these are all addresses of the hosts in that list; without, the first host
 * that ever told the volume its name, which only masters do; and the masters of all shards, once
 * one of these has told them. And which of them live: a master asks for the volume's health twice a
 * second.
 *
 * Any thread; what may block (names, a disk) says so.
 */
#ifndef LARDER_VOLUME_ACCESS_LIST_H
#define LARDER_VOLUME_ACCESS_LIST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/attr.h"

struct access_list;
struct option_list;

/* Of a text of access_list_refuse(); of access_list_living(). */
enum { ACCESS_LIST_ADVICE = 512, ACCESS_LIST_ADDRESS = 280 };

/* `list`: "host:port" each, may be names: they are resolved now, which blocks; it outlives the
 * masters. Where it is empty, the first address that access_list_named() is told of is kept in
 * dir_fd/master. dir_fd stays the caller's. NULL: no memory. */
struct access_list *access_list_new(const struct option_list *list, int dir_fd) MUST_CHECK;
/* NULL is fine. */
void access_list_free(struct access_list *masters);

/* Somebody tells the volume its name, as masters do. `peer`, here and below: of his request,
 * "address:port". Blocks: names may be resolved again, an address written. */
void access_list_named(struct access_list *masters, const char *peer);

/* The masters of all shards, "host:port," each, in the place of those before; kept in
 * dir_fd/masters. One caller at a time. Blocks. */
void access_list_set_shards(struct access_list *masters, const char *text);
/* How many masters can be asked: those of the list, then those of the shards. Number `i` of them,
 * counted round and round; "" where there is none. */
size_t access_list_count(struct access_list *masters);
void access_list_master(struct access_list *masters, size_t i, char address[ACCESS_LIST_ADDRESS]);

/* By what is known. */
bool access_list_know(struct access_list *masters, const char *peer) MUST_CHECK;
/* Whether access_list_look_up() would look now: so one who is not known may turn out to be a
 * master. */
bool access_list_may_look(struct access_list *masters) MUST_CHECK;
/* By names that are resolved anew, where that has not been done within the last seconds and nobody
 * is about it: addresses change, and a name may have more than one answer tells. Blocks, for as
 * long as the resolver takes. */
bool access_list_look_up(struct access_list *masters, const char *peer) MUST_CHECK;

/* A master has asked for the volume's health. `said`: where it listens, "host:port", or ":port"
 * where it does not know its host. Nothing is believed of one who is not known. */
void access_list_heard(struct access_list *masters, const char *peer, const char *advertised);
/* Returns loop_now_ms() of the last call of access_list_heard(), or 0 if there was none. */
uint64_t access_list_checked_ms(struct access_list *masters);
/* Where to send a reader: "host:port" of a master that lives, as the list has it; where none was
 * heard of lately, the first of the list, or who was heard last. False: none is known. */
bool access_list_living(struct access_list *masters, char address[ACCESS_LIST_ADDRESS]) MUST_CHECK;

/* What to tell one who is not known, and the operator: it goes to the log, too, once for each
 * address and for so many addresses only. */
void access_list_refuse(struct access_list *masters, const char *peer,
                        char advice[ACCESS_LIST_ADVICE]);

#endif
