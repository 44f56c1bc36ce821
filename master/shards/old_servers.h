/*
 * Finds servers that are too old for a feature. For example, an old volume server cannot report a
 * corrupt version, and an old master would delete noncurrent versions as orphans.
 */
#ifndef LARDER_MASTER_OLD_SERVERS_H
#define LARDER_MASTER_OLD_SERVERS_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/status.h"
#include "common/format/abilities.h"

struct master;

enum { OLD_SERVERS_WHY = 1024 };

/*
 * Returns ST_OK if every volume server and master of the store supports versions, as far as their
 * last reports show. Returns ST_CONFLICT if one does not, or ST_UNAVAILABLE if the release of one
 * is unknown. `why` then names the server and says what to do. Any thread may call this function.
 */
enum status old_servers_check(struct master *master, char why[OLD_SERVERS_WHY]) MUST_CHECK;

/* Returns true if every master of the store has announced the abilities. Otherwise `why` says what
 * to do, and refers to them as `what`. Any thread may call this function. */
bool old_servers_allow(const struct master *master, unsigned needed, const char *what,
                       char why[OLD_SERVERS_WHY]) MUST_CHECK;
/* These call it for fragments, and for the result of policy_needs(). */
bool old_servers_allow_fragments(struct master *master, char why[OLD_SERVERS_WHY]) MUST_CHECK;
bool old_servers_allow_policy(const struct master *master, unsigned needed,
                              char why[OLD_SERVERS_WHY]) MUST_CHECK;
/* Returns true if a new object may be encrypted with a client's key. Otherwise `why` says what to
 * do. Reads need no such check. Any thread may call this function. */
bool old_servers_allow_client_keys(const struct master *master,
                                   char why[OLD_SERVERS_WHY]) MUST_CHECK;

/* Returns another shard that has not announced the abilities, or 0. */
unsigned old_servers_shard_without(const struct master *master, unsigned needed) MUST_CHECK;

#endif
