/*
 * Tells the masters that this volume is here, and goes on telling them.
 */
#ifndef LARDER_VOLUME_REGISTER_H
#define LARDER_VOLUME_REGISTER_H

#include <stdint.h>

#include "common/base/attr.h"

struct access_list;
struct config;
struct loop;
struct registrar;

/*
 * Begins: posts base URL and identity to every master's /admin/add-volume, 1 s to 30 s apart until
 * it is answered 200, then every minute, in case that master has lost it. So a volume that is
 * started under another address is soon found there. While none of --master takes it, the masters
 * of the shards are asked in turn.
 */
struct registrar *registrar_new(struct loop *loop, const struct config *config,
                                struct access_list *masters, const char *id,
                                uint16_t port) MUST_CHECK;
/* Stops, on the loop's thread or when that has ended. NULL is fine. */
void registrar_free(struct registrar *registrar);

#endif
