/*
 * Implements `larder verify --masters`, which checks that all masters of a cluster have the same
 * index.
 *
 * The command gets the list of members from one master. It then requests a digest of each member's
 * index until all digests have the same sequence number. If the digests differ, it compares the
 * records to find the affected keys.
 *
 * A master computes its digest from a snapshot, and all masters apply changes in the same order.
 * Different digests at the same sequence number therefore prove that the indexes differ, even while
 * clients are writing.
 */
#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/hashes/md5.h"
#include "common/base/loop.h"
#include "common/format/network/scheme.h"
#include "common/format/network/url.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "tools/larder/recovery/response.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { MEMBERS_MAX = 16, TIMEOUT_MS = 60000, PAUSE_US = 100000, SHOWN_MAX = 20, PAGE_KEYS = 1000 };

struct member {
    char address[300];
    struct client *client;
    uint64_t sequence, keys;
    char digest[MD5_HEX + 1];
};

/* The masters to compare. Each has its own client, which is tied to that master's address. */
struct members {
    struct member list[MEMBERS_MAX];
    size_t count;
    unsigned shown; /* The number of differing keys printed so far. */
};

/* --- Finding the masters --- */

/* Adds a master, unless it is already in the list. Returns false on failure. */
static bool add_member(struct members *members, const char *address)
{
    for (size_t i = 0; i < members->count; i++)
        if (strcmp(members->list[i].address, address) == 0)
            return true;
    if (members->count == MEMBERS_MAX) {
        output_error("cannot compare more than %d masters", MEMBERS_MAX);
        return false;
    }

    struct member *member = &members->list[members->count];
    (void)snprintf(member->address, sizeof member->address, "%s", address);
    member->client = client_new(member->address);
    members->count += member->client != NULL;
    return member->client != NULL;
}

/* Adds all masters of the cluster. `masters` is the value of --master, or NULL. Returns false on
 * failure, or if there is nothing to compare. */
static bool find_members(struct members *members, struct client *client, const char *masters)
{
    static const char action[] = "list the masters";
    SCOPED_STATUS status = {};
    if (!store_status_take(&status, client_expect_json(client, ROUTE_STATUS, action, NULL)))
        return false;

    if (!status.has_cluster) {
        output_error("the store has only one master, so there is nothing to compare");
        return false;
    }

    const struct status_texts *addresses = &status.cluster.member_addresses;
    for (size_t i = 0; i < addresses->count; i++) {
        if (!*addresses->list[i]) {
            output_error(
                "could not %s: %s reports a master without an address. See 'larder status'", action,
                client_responder(client));
            return false;
        }
        if (!add_member(members, addresses->list[i]))
            return false;
    }

    /* Also include the masters that the user listed, because one that has just started may not be
     * registered as a member yet. */
    bool explicit_list = masters || getenv("LARDER_MASTER");
    for (const char *const *url = client_masters(client); explicit_list && *url; url++)
        if (!add_member(members, *url + url_scheme_length(*url)))
            return false;

    if (!members->count)
        output_error("could not %s: %s reports none. Name them with --master", action,
                     client_responder(client));
    return members->count > 0;
}

/* --- Reading the digests --- */

/* Fetches a master's digest and sequence number. Returns false on failure. An unreachable master
 * makes the comparison impossible, so it counts as an error and not as a difference. */
static bool read_digest(struct member *member)
{
    enum status st = client_request(member->client, "GET", ROUTE_DIGEST);
    if (response_expect(member->client, st, 200, "get the digest of a master's index"))
        return false;

    SCOPED_JSON *json = client_json(member->client);
    member->sequence = (uint64_t)json_int(json_member(json, "sequence"), -1);
    member->keys = (uint64_t)json_int(json_member(json, "keys"), 0);
    (void)snprintf(member->digest, sizeof member->digest, "%s", string_member(json, "digest"));
    if (!member->digest[0])
        output_error("%s sent no digest; check that the versions match", member->address);
    return member->digest[0] != 0;
}

/* Fetches digests until all masters are at the same sequence number. Only the masters that are
 * behind are queried again. Returns false after an error or a timeout. */
static bool read_digests(struct members *members)
{
    uint64_t until = loop_now_ms() + TIMEOUT_MS, highest = 0;
    do {
        uint64_t lowest = UINT64_MAX;
        for (size_t i = 0; i < members->count; i++) {
            struct member *member = &members->list[i];
            bool is_behind = !member->digest[0] || member->sequence < highest;
            if (is_behind && !read_digest(member))
                return false;
            lowest = member->sequence < lowest ? member->sequence : lowest;
            highest = member->sequence > highest ? member->sequence : highest;
        }

        if (lowest == highest)
            return true;
        (void)usleep(PAUSE_US);
    } while (loop_now_ms() < until && !interrupt_seen());

    output_error("%s", interrupt_seen() ? "interrupted"
                                        : "the masters did not reach the same sequence number; try "
                                          "again when there are fewer writes");
    return false;
}

/* --- Finding the keys that differ --- */

/* Fetches one key's record from a master. If no response arrives, it prints an error and returns
 * false. */
static bool fetch_record(const struct member *member, const struct buf *path)
{
    enum status st = client_request(member->client, "GET", buf_text(path));
    if (st)
        client_explain(member->client, st, "compare the keys of the masters", NULL);
    return !st;
}

/* Fetches one key's record from both masters, and prints the key if the responses differ. Returns
 * false after an error. */
static bool compare_record(struct members *members, const char *key, const struct member *from,
                           const struct member *to)
{
    size_t len;
    SCOPED_BUF path = {};

    /* The flag "stale" makes each master respond from its own index. */
    buf_adds(&path, key);
    url_put_flag(&path, "record");
    url_put_flag(&path, "stale");
    if (!fetch_record(from, &path) || !fetch_record(to, &path))
        return false;

    if (client_status(from->client) != client_status(to->client) ||
        strcmp(client_body(from->client, &len), client_body(to->client, &len)) != 0) {
        say("differs %s %s %s\n", key, from->address, to->address);
        members->shown++;
    }
    return true;
}

/* Compares each key of `from` with the same key on `to`, until SHOWN_MAX keys have been printed.
 * Prints an error and stops if a request fails. */
static void compare_keys(struct members *members, struct member *from, struct member *to)
{
    SCOPED_BUF next = {};
    do {
        SCOPED_BUF path = {};
        buf_adds(&path, ROUTE_KEYS);
        url_put_flag(&path, "stale");
        url_put_uint(&path, "limit", PAGE_KEYS);
        url_put_flag(&path, "start=");
        buf_adds(&path, buf_text(&next));

        SCOPED_JSON *json =
            client_expect_json(from->client, buf_text(&path), "list the keys of a master", NULL);
        buf_clear(&next);
        const struct json *records = json_member(json, "records");
        buf_adds(&next, string_member(json, "next"));

        for (size_t i = 0; i < json_count(records) && members->shown < SHOWN_MAX; i++) {
            const char *key = json_text(json_member(json_item(records, i), "key"));
            if (key && !compare_record(members, key, from, to))
                return;
        }
    } while (next.len && members->shown < SHOWN_MAX && !interrupt_seen());
}

/* --- The result --- */

/* Compares each master with the first, prints the result, and returns the exit status. The command
 * cannot determine which of two differing indexes is correct. */
static int print_comparison(struct members *members)
{
    struct member *first = &members->list[0];
    int result = EXIT_OK;
    for (size_t i = 0; i < members->count; i++) {
        struct member *member = &members->list[i];
        bool same = strcmp(member->digest, first->digest) == 0;
        say("%s sequence=%" PRIu64 " keys=%" PRIu64 " digest=%s%s\n", member->address,
            member->sequence, member->keys, member->digest, same ? "" : " DIFFERS");

        if (same)
            continue;
        result = EXIT_FAILED;
        compare_keys(members, first, member);
        compare_keys(members, member, first);
    }

    say(result == EXIT_OK ? "all %zu masters have the same index\n"
                          : "the indexes of %zu masters are NOT the same\n",
        members->count);
    return result;
}

int masters_compare(const char *masters)
{
    struct members members = {};
    SCOPED_CLIENT *client = client_new(masters);
    int result = EXIT_TROUBLE;
    if (client && find_members(&members, client, masters) && read_digests(&members))
        result = print_comparison(&members);

    for (size_t i = 0; i < members.count; i++)
        client_free(members.list[i].client);
    return output_flush() ? result : EXIT_TROUBLE;
}
