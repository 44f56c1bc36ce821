/*
 * An *ability* is something that the masters of a release can do, and that earlier ones cannot.
 * During an upgrade, a master uses it only after all other masters have announced it. The masters
 * of a cluster announce theirs as words in their position keys in etcd, and a shard announces its
 * own as members of its report.
 *
 * A set of abilities is an `unsigned`. To add an ability, give it a bit here and a row in
 * abilities.c. Then call old_servers_allow() before you use it.
 */
#ifndef LARDER_COMMON_ABILITIES_H
#define LARDER_COMMON_ABILITIES_H

#include <stdbool.h>

#include "common/base/attr.h"

struct buf;
struct json;

enum ability {
    ABILITY_VERSIONS = 1 << 0,    /* It understands object versions and bucket settings. */
    ABILITY_READ_LEASES = 1 << 1, /* It waits for its predecessor's read lease (election.c). */
    ABILITY_LONG_SKIPS = 1 << 2,  /* It can decode a long skip (entry.h). */
    ABILITY_DEPOSITS = 1 << 3,    /* It accepts a receipt instead of a body (deposit.h). */
    ABILITY_FRAGMENTS = 1 << 4,   /* It understands records with fragments. */
    /* It can parse what these releases have added to policies. A master refuses every request that
     * is governed by a policy that it cannot parse. */
    ABILITY_POLICIES_1_4 = 1 << 5,
    ABILITY_POLICIES_1_5 = 1 << 6,
    ABILITY_GROUPS = 1 << 7,       /* It does not lock out the members of groups. */
    ABILITY_CLIENT_KEYS = 1 << 8,  /* It understands objects that a client's key has encrypted. */
    ABILITY_KEY_RESERVE = 1 << 9,  /* It accepts access keys beyond ACCOUNTS_TABLE_MAX. */
    ABILITY_CALLER_ARNS = 1 << 10, /* It can parse a principal that has an account number. */
};

#define ABILITIES_ALL (~0U)
/* A report has these if its sender has them. It has any other only if the whole cluster does. */
#define ABILITIES_OF_SENDER (ABILITY_VERSIONS | ABILITY_KEY_RESERVE)

static inline bool abilities_include(unsigned abilities, unsigned needed)
{
    return (abilities & needed) == needed;
}

/* Appends this release's words, each after a space. */
void abilities_write_words(struct buf *position);
/* Adds the members for a set of abilities to an open JSON object. */
void abilities_write_members(struct buf *report, unsigned abilities);
/* These two ignore unknown words and members. */
unsigned abilities_read_words(const char *position) MUST_CHECK;
unsigned abilities_read_members(const struct json *report) MUST_CHECK;

/* Returns the last release that lacks any of the abilities, such as "1.4.0". */
const char *abilities_last_release_without(unsigned abilities);

#endif
