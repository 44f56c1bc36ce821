/*
 * Writes and parses plans (gather_plan.h). The parts of a parameter are separated by '-', which no
 * client encodes when it follows a redirect. Encoding would invalidate the ticket, which signs the
 * exact spelling of the query.
 */
#include "common/format/erasure/gather_plan.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/network/query.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"

bool gather_describe_replicas(const char hash[MD5_HEX + 1], uint64_t size,
                              struct manifest *manifest)
{
    *manifest = (struct manifest){.code = REPLICAS_AS_CODE, .size = size};
    memcpy(manifest->md5, hash, sizeof manifest->md5);
    memcpy(manifest->fragments[0], hash, sizeof manifest->md5);
    return hash[0] && size;
}

bool gather_plan_lacks_md5(const struct gather_plan *plan)
{
    return plan->digest[0] && !strcmp(plan->digest, plan->manifest.md5);
}

void gather_plan_add(struct gather_plan *plan, unsigned number, const char *address, size_t len)
{
    assert(number >= 1 && number <= FRAGMENTS_MAX);

    /* Sources that repeat a fragment must leave space for one source of every fragment. */
    unsigned numbers = 1U << number;
    for (size_t i = 0; i < plan->count; i++)
        numbers |= 1U << plan->sources[i].number;
    size_t repeats = plan->count + 1 - (size_t)__builtin_popcount(numbers);
    if (len >= GATHER_ADDRESS_SIZE || repeats > GATHER_SOURCES_MAX - FRAGMENTS_MAX)
        return;

    struct gather_source *source = &plan->sources[plan->count++];
    source->number = number;
    memcpy(source->address, address, len);
    source->address[len] = '\0';
}

void gather_plan_put(struct buf *url, const struct gather_plan *plan)
{
    const struct manifest *manifest = &plan->manifest;
    url_put_uint(url, GATHER_PARAMETER, manifest->code.data);
    buf_addf(url, "-%u-%" PRIu64, manifest->code.parity, manifest->size);
    url_put_text(url, "md5", manifest->md5);
    if (plan->digest[0])
        url_put_text(url, "digest", plan->digest);

    for (size_t i = 0; i < plan->count; i++) {
        const struct gather_source *source = &plan->sources[i];
        url_put_uint(url, "from", source->number);
        buf_addf(url, "-%s-", manifest->fragments[source->number - 1]);
        key_encode(url, source->address, strlen(source->address));
    }

    if (plan->goal == GATHER_FRAGMENT)
        url_put_uint(url, "fragment", plan->fragment);
    else if (plan->goal == GATHER_PROOF)
        url_put_flag(url, "proof");
    if (plan->vote)
        url_put_uint(url, "vote", plan->vote);
}

/* --- Parsing --- */

static bool parse_object(const char *query, size_t len, struct manifest *manifest)
{
    char text[MD5_HEX + 1];
    if (key_query(query, len, GATHER_PARAMETER, text, sizeof text) < (long)sizeof "K-M-" ||
        text[1] != '-' || text[3] != '-')
        return false;

    /* Turn "K-M" into the usual spelling of a code. "1+0" stands for replicas. */
    text[1] = '+';
    manifest->code = REPLICAS_AS_CODE;
    if (memcmp(text, "1+0", 3) != 0 && !code_parse(text, 3, &manifest->code))
        return false;
    if (!decimal_parse(text + 4, &manifest->size) || manifest->size == 0 ||
        manifest->size > INT64_MAX)
        return false;

    return key_query(query, len, "md5", text, sizeof text) == MD5_HEX &&
           hex_copy(manifest->md5, text, MD5_HEX);
}

/* Checks a source's address. It becomes part of a URL, so this rejects the characters with which it
 * could add a user name, a query or a header to the request. */
static bool is_address(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++)
        if ((unsigned char)text[i] <= ' ' || strchr("@?#\\\"\x7f", text[i]))
            return false;
    return len > 0 && len < GATHER_ADDRESS_SIZE && text[0] != '/';
}

/* Parses "NUMBER-MD5-ADDRESS", and adds that source to the plan. */
static bool parse_source(const struct parameter *from, struct gather_plan *plan)
{
    char text[sizeof "12--" + MD5_HEX + GATHER_ADDRESS_SIZE] = "", md5[MD5_HEX + 1];
    long len = key_decode(text, sizeof text - 1, from->value, from->value_len);
    const char *at = text;
    uint64_t number;
    if (len < 0 || !decimal_next(&at, &number))
        return false;
    if (number < 1 || number > code_fragments(plan->manifest.code))
        return false;
    if (text + len - at < MD5_HEX + 2 || at[0] != '-' || !hex_copy(md5, at + 1, MD5_HEX) ||
        at[MD5_HEX + 1] != '-')
        return false;

    at += MD5_HEX + 2;
    char *known = plan->manifest.fragments[number - 1];

    /* All sources of one fragment must give the same MD5. */
    size_t address_len = (size_t)(text + len - at), count = plan->count;
    if (!is_address(at, address_len) || (known[0] && strcmp(known, md5) != 0))
        return false;

    memcpy(known, md5, sizeof md5);
    gather_plan_add(plan, (unsigned)number, at, address_len);
    return plan->count > count;
}

/*
 * Parses "proof" or "fragment". A plan may have only one of them, and neither if its sources are
 * replicas.
 */
static bool parse_goal(const struct parameter *goal, struct gather_plan *plan)
{
    uint64_t number;
    if (plan->goal != GATHER_OBJECT || code_equal(plan->manifest.code, REPLICAS_AS_CODE))
        return false;

    if (text_equals(goal->name, goal->name_len, "proof")) {
        plan->goal = GATHER_PROOF;
        return true;
    }

    if (!decimal_parse_bytes(goal->value, goal->value_len, &number))
        return false;
    plan->goal = GATHER_FRAGMENT;
    plan->fragment = (unsigned)number;
    return number >= 1 && number <= code_fragments(plan->manifest.code);
}

static bool parse_vote(const struct parameter *vote, struct gather_plan *plan)
{
    uint64_t number = 0;
    bool ok = decimal_parse_bytes(vote->value, vote->value_len, &number);
    plan->vote = (unsigned)number;
    return ok && number >= 1 && number <= GATHER_VOTES_MAX;
}

static bool parse_digest(const struct parameter *digest, struct gather_plan *plan)
{
    return code_equal(plan->manifest.code, REPLICAS_AS_CODE) && digest->value_len == MD5_HEX &&
           hex_copy(plan->digest, digest->value, MD5_HEX);
}

bool gather_plan_parse(const char *query, size_t len, struct gather_plan *plan)
{
    struct parameter parameter;
    memset(plan, 0, sizeof *plan);
    bool ok = parse_object(query, len, &plan->manifest);

    for (size_t at = 0; ok && query_next(query, len, &at, &parameter);) {
        if (text_equals(parameter.name, parameter.name_len, "from"))
            ok = parse_source(&parameter, plan);
        else if (text_equals(parameter.name, parameter.name_len, "fragment") ||
                 text_equals(parameter.name, parameter.name_len, "proof"))
            ok = parse_goal(&parameter, plan);
        else if (text_equals(parameter.name, parameter.name_len, "vote"))
            ok = parse_vote(&parameter, plan);
        else if (text_equals(parameter.name, parameter.name_len, "digest"))
            ok = parse_digest(&parameter, plan);
    }

    /* A vote can guess only one file, which is a fragment or a replica. */
    bool has_one_piece =
        plan->goal == GATHER_FRAGMENT || code_equal(plan->manifest.code, REPLICAS_AS_CODE);
    return ok && (!plan->vote || has_one_piece);
}

bool gather_proof_parse(const char *body, size_t len, char md5[MD5_HEX + 1])
{
    size_t at = 0;
    while (at < len && body[at] == '\n')
        at++;

    return len - at == MD5_HEX + 1 && body[len - 1] == '\n' && hex_copy(md5, body + at, MD5_HEX);
}
