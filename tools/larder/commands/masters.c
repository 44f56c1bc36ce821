/*
 * Asks one of the masters who the members are, and each of those for a digest of its index, until
 * they are at the same sequence. The path: masters_compare → find_members → (read_digests until all
 * are at one sequence) → judge → name_differences.
 *
 * A digest is of a snapshot, together with its sequence; changes have one order for all masters. So
 * the same sequence with another digest is a difference, however much is going on meanwhile.
 */
#include <inttypes.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/loop.h"
#include "common/base/md5.h"
#include "common/format/scheme.h"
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

/* Each has a client of its own, since each is asked on its own address. */
struct members {
    struct member list[MEMBERS_MAX];
    size_t count;
    unsigned shown; /* keys that differ */
};

/* --- who they are --- */

/* Those that are there already are not added again. */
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

static bool find_members(struct members *members, struct client *client, const char *masters)
{
    enum status st = client_request(client, "GET", "/admin/status");
    if (response_expect(client, st, 200, "list the masters"))
        return false;
    struct json *json = client_json(client);
    const struct json *cluster = json_member(json, "cluster");
    const struct json *list = json_member(cluster, "members");
    bool ok = cluster != NULL;
    if (!ok)
        output_error("the store has only one master, so there is nothing to compare");
    for (size_t i = 0; i < json_count(list) && ok; i++) {
        const char *address = json_text(json_member(json_item(list, i), "address"));
        ok = address && add_member(members, address);
    }
    /* Those that were named, too: one that has just begun may not be known to the others yet. */
    bool explicit_list = masters || getenv("LARDER_MASTER");
    for (const char *const *url = client_masters(client); explicit_list && *url && ok; url++)
        ok = add_member(members, *url + url_scheme_in(*url));
    json_free(json);
    return ok && members->count;
}

/* --- digests --- */

/* A master that is away makes the comparison impossible, not unequal: so this is an error. */
static bool read_digest(struct member *member)
{
    enum status st = client_request(member->client, "GET", "/admin/digest");
    if (response_expect(member->client, st, 200, "get the digest of a master's index"))
        return false;
    struct json *json = client_json(member->client);
    member->sequence = (uint64_t)json_int(json_member(json, "sequence"), -1);
    member->keys = (uint64_t)json_int(json_member(json, "keys"), 0);
    (void)snprintf(member->digest, sizeof member->digest, "%s", string_member(json, "digest"));
    json_free(json);
    return member->digest[0] != 0;
}

/* Until all are at one sequence. Those that are at the highest need not be asked again. */
static bool read_digests(struct members *members)
{
    uint64_t until = loop_now_ms() + TIMEOUT_MS, highest = 0;
    do {
        uint64_t lowest = UINT64_MAX;
        for (size_t i = 0; i < members->count; i++) {
            struct member *member = &members->list[i];
            if ((!member->digest[0] || member->sequence < highest) && !read_digest(member))
                return false;
            lowest = member->sequence < lowest ? member->sequence : lowest;
            highest = member->sequence > highest ? member->sequence : highest;
        }
        if (lowest == highest)
            return true;
        (void)usleep(PAUSE_US);
    } while (loop_now_ms() < until && !interrupt_seen());
    output_error("the masters did not reach the same sequence number; try again when there are "
                 "fewer writes");
    return false;
}

/* --- which keys --- */

/* Compares one record, as its master has it, with that of another. */
static void compare_record(struct members *members, const struct json *record,
                           const struct member *from, struct member *to)
{
    const char *key = json_text(json_member(record, "key"));
    char *body = NULL;
    size_t len;
    struct buf path = BUF_INIT;
    buf_addf(&path, "%s?record&stale", key ? key : "");
    if (key && buf_ok(&path) && !client_request(from->client, "GET", buf_text(&path)))
        body = strdup(client_body(from->client, &len));
    int status = body ? client_status(from->client) : 0;
    if (body && !client_request(to->client, "GET", buf_text(&path)) &&
        (client_status(to->client) != status || strcmp(client_body(to->client, &len), body) != 0)) {
        say("differs %s %s %s\n", key, from->address, to->address);
        members->shown++;
    }
    free(body);
    buf_free(&path);
}

/* Goes through the keys of one master, and looks at each on the other. */
static void compare_keys(struct members *members, struct member *from, struct member *to)
{
    struct buf next = BUF_INIT;
    do {
        struct buf path = BUF_INIT;
        buf_addf(&path, "/admin/keys?stale&limit=%d&start=%s", PAGE_KEYS, buf_text(&next));
        enum status st = client_request(from->client, "GET", buf_text(&path));
        buf_free(&path);
        buf_clear(&next);
        struct json *json = st ? NULL : client_json(from->client);
        const struct json *records = json_member(json, "records");
        buf_adds(&next, string_member(json, "next"));
        for (size_t i = 0; i < json_count(records) && members->shown < SHOWN_MAX; i++)
            compare_record(members, json_item(records, i), from, to);
        json_free(json);
    } while (next.len && members->shown < SHOWN_MAX && !interrupt_seen());
    buf_free(&next);
}

/* --- the answer --- */

/* The first is what the others are compared with; which of two that differ is right nobody can
 * tell here. */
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
    struct members members = {0};
    struct client *client = client_new(masters);
    int result = EXIT_TROUBLE;
    if (client && find_members(&members, client, masters) && read_digests(&members))
        result = print_comparison(&members);
    for (size_t i = 0; i < members.count; i++)
        client_free(members.list[i].client);
    client_free(client);
    return output_flush() ? result : EXIT_TROUBLE;
}
