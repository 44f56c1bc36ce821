/* Invents the sample keys of a bucket, and asks the access check about each of them. */
#include "master/accounts/reach.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/http/http_head.h"
#include "master/buckets/access.h"
#include "master/buckets/policy.h"
#include "master/buckets/settings.h"

enum { SAMPLES_BYTES_MAX = 16 << 20 };

/* Returns the use to which an action belongs. The settings that count as USE_CONFIGURE are those
 * that can expose or destroy objects. */
static enum bucket_use use_of(enum action action)
{
    switch (action) {
    case ACTION_ListBucket:
        return USE_LIST;
    case ACTION_GetObject:
        return USE_READ;
    case ACTION_PutObject:
        return USE_WRITE;
    case ACTION_DeleteObject:
        return USE_DELETE;
    case ACTION_GetObjectVersion:
        return USE_READ_VERSIONS;
    case ACTION_DeleteObjectVersion:
        return USE_DESTROY_VERSIONS;
    case ACTION_PutBucketPolicy:
    case ACTION_DeleteBucketPolicy:
    case ACTION_PutBucketAcl:
    case ACTION_PutBucketPublicAccessBlock:
    case ACTION_PutBucketOwnershipControls:
    case ACTION_PutBucketVersioning:
    case ACTION_PutBucketObjectLockConfiguration:
    case ACTION_PutLifecycleConfiguration:
        return USE_CONFIGURE;
    default:
        return USE_OTHER;
    }
}

const char *reach_disabled_group(const struct account *account)
{
    const struct account *user = account_parent(account) ? account_parent(account) : account;
    const char *group = NULL;

    /* A disabled group is among its members' policies. */
    for (size_t i = 0; !group && account_policy(user, i); i++)
        group = text_after_prefix(account_policy_name(user, i), policy_entry_name(GROUP_ENTRY));
    return group;
}

enum access_state reach_state(const struct reach *reach, const struct account *account)
{
    if (!account)
        return STATE_UNKNOWN;

    const struct account *user = account_parent(account) ? account_parent(account) : account;
    if (account_detail(account, DETAIL_STATUS))
        return STATE_DISABLED;
    if (account_detail(user, DETAIL_STATUS))
        return STATE_PARENT_DISABLED;
    if (account_expires_ms(account) && account_expires_ms(account) <= reach->now_ms)
        return STATE_EXPIRED;

    const char *policies = account_detail(user, DETAIL_POLICIES);
    if (account_is_disabled(account) || (policies && *policies && !account_policy(user, 0)))
        return STATE_BROKEN;
    return reach_disabled_group(account) ? STATE_GROUP_DISABLED : STATE_WORKS;
}

bool reach_has_power(const struct reach *reach, const struct account *account, enum power power)
{
    if (reach_state(reach, account) != STATE_WORKS)
        return false;

    switch (power) {
    case POWER_KEYS:
        return account_may(account, RIGHT_KEYS, "/", 1);
    case POWER_ADMIN:
        return account_may(account, RIGHT_ADMIN, "/", 1);
    case POWER_METRICS:
        return account_may_read_metrics(account);
    default:
        return account_permissions(account) & RIGHT_CIPHERTEXT;
    }
}

/* --- Samples --- */

void reach_add_patterns(struct buf *patterns, const struct account *account, const char *claims)
{
    for (const char *prefix = NULL; account && (prefix = account_next_prefix(account, prefix));) {
        if (key_is_admin(prefix, strlen(prefix)))
            continue;

        for (const char *at = prefix + 1; *at; at++)
            if (strchr("$*?", *at))
                buf_addf(patterns, "${%c}", *at);
            else
                buf_addc(patterns, *at);
        buf_add(patterns, "*", sizeof "*");
    }

    for (const struct account *at = account; at; at = account_parent(at))
        for (size_t i = 0; account_policy(at, i); i++)
            policy_add_patterns(account_policy(at, i), account_principal(at), claims, patterns);
}

/* Returns the length of the byte, wildcard or escape with which a pattern begins. */
static size_t element_length(const char *pattern)
{
    return text_after_prefix(pattern, "${") && pattern[2] && pattern[3] == '}' ? strlen("${$}") : 1;
}

void reach_add_sample(struct buf *out, const char *pattern, size_t len)
{
    for (const char *at = pattern; at < pattern + len; at += element_length(at))
        if (*at == '*' || *at == '?')
            buf_adds(out, *at == '*' ? SAMPLE_TEXT : SAMPLE_CHARACTER);
        else
            buf_addc(out, at[element_length(at) > 1 ? 2 : 0]);
}

void reach_add_label(struct buf *out, const char *bucket)
{
    while (*bucket) {
        const char *rest = text_after_prefix(bucket, SAMPLE_TEXT);
        if (rest || *bucket == *SAMPLE_CHARACTER)
            buf_addc(out, rest ? '*' : '?');
        else
            key_encode(out, bucket, 1);
        bucket = rest ? rest : bucket + 1;
    }
}

static void add_key(struct buf *samples, const char *start, const char *pattern, size_t len)
{
    buf_adds(samples, start);
    reach_add_sample(samples, pattern, len);
    buf_addc(samples, 0);
}

/* Appends a sample for each way in which a key that begins with `start` can match the pattern. */
static void add_completions(struct buf *samples, const char *start, const char *pattern)
{
    size_t len = strlen(start + 1), literal = strcspn(pattern, "*?$");
    size_t shared = literal < len ? literal : len;
    if (memcmp(pattern, start + 1, shared) != 0)
        return;

    bool names_object = strcspn(start + 1, "/") + 1 < len;
    SCOPED_BUF head = {};
    buf_add(&head, pattern, shared);
    for (const char *rest = pattern + shared; *rest; rest += element_length(rest)) {
        /* A star can match both the end of `start` and the text that follows. */
        if (*rest == '*')
            buf_addc(&head, '*');
        if (wildcard_matches(buf_text(&head), start + 1, len, false)) {
            add_key(samples, start, rest, strlen(rest));
            if (names_object && rest[strlen(rest) - 1] == '*') /* That star may match nothing. */
                add_key(samples, start, rest, strlen(rest) - 1);
        }
        if (*rest != '*')
            buf_add(&head, rest, element_length(rest));
    }

    if (names_object && wildcard_matches(pattern, start + 1, len, false))
        add_key(samples, start, "", 0);
}

/* Appends the samples for a pattern that begin like `key`, up to its end or any of its wildcards.
 * The first `skipped` bytes are the bucket's. */
static void add_combinations(struct buf *samples, const char *key, size_t skipped,
                             const char *pattern)
{
    SCOPED_BUF start = {};
    buf_add(&start, key, skipped);
    for (const char *at = key + skipped; *at && samples->len <= SAMPLES_BYTES_MAX; at++) {
        buf_addc(&start, *at);
        bool is_boundary =
            !at[1] || at[1] == *SAMPLE_CHARACTER || (at[1] == *SAMPLE_TEXT && *at != *SAMPLE_TEXT);
        if (is_boundary)
            add_completions(samples, start.data, pattern);
    }
}

/* Appends the samples for the bucket "/NAME/". */
static enum status add_samples(struct buf *samples, const char *bucket, const struct buf *patterns)
{
    SCOPED_BUF simple = {};
    add_completions(&simple, bucket, "*");
    for (const char *at = NULL; (at = strings_next(patterns, at));) {
        add_completions(&simple, bucket, at);
        if (simple.len > SAMPLES_BYTES_MAX)
            return ST_TOO_LARGE;
    }
    buf_add(samples, buf_text(&simple), simple.len);

    /* One rule may name a folder and another a suffix, so combine these kinds of pattern. */
    for (const char *at = NULL; (at = strings_next(patterns, at));) {
        const char *wildcard = strpbrk(at, "*?");
        if (!wildcard || strcmp(wildcard, "*") == 0)
            continue;

        for (const char *key = NULL; (key = strings_next(&simple, key));) {
            if (key != simple.data)
                add_combinations(samples, key, strlen(bucket), at);
            if (samples->len > SAMPLES_BYTES_MAX)
                return ST_TOO_LARGE;
        }
    }
    return ST_OK;
}

/* --- Asking --- */

struct verdict {
    enum use_extent extent; /* EXTENT_PARTLY means that conditions decide. */
    uint64_t conditions;    /* Their digest. */
};

/* Asks about a request in the best and the worst circumstances. A NULL account can do nothing. */
static struct verdict ask_once(const struct reach *reach, const struct account *account,
                               struct access access)
{
    struct circumstances best = {.claims = reach->claims, .are_favorable = true};
    struct circumstances worst = {.claims = reach->claims};
    access.account = account;
    access.circumstances = &best;
    if (!account || access_decide(reach->master, &access) != ACCESS_ALLOWED)
        return (struct verdict){EXTENT_NO, 0};

    access.circumstances = &worst;
    if (!best.digest || access_decide(reach->master, &access) == ACCESS_ALLOWED)
        return (struct verdict){EXTENT_YES, 0};
    return (struct verdict){EXTENT_PARTLY, best.digest + worst.digest};
}

/* Works like ask_once(), but a listing of versions counts as a listing, because it has all keys. */
static struct verdict ask(const struct reach *reach, const struct account *account,
                          struct access access)
{
    struct verdict verdict = ask_once(reach, account, access);
    if (access.action != ACTION_ListBucket || verdict.extent == EXTENT_YES)
        return verdict;

    access.action = ACTION_ListBucketVersions;
    struct verdict of_versions = ask_once(reach, account, access);
    return of_versions.extent > verdict.extent ? of_versions : verdict;
}

/* What the samples so far have shown about one use. */
struct tally {
    bool is_allowed, is_limited, has_grown, has_other_conditions;
};

static void count_verdicts(struct tally *tally, struct verdict before, struct verdict now)
{
    tally->is_allowed |= now.extent != EXTENT_NO;
    tally->is_limited |= now.extent != EXTENT_YES;
    tally->has_grown |= now.extent > before.extent;
    tally->has_other_conditions |=
        now.extent == before.extent && now.conditions != before.conditions;
}

static void conclude(const struct tally tallies[USE_COUNT], struct reach_result *result)
{
    for (enum bucket_use use = 0; use < USE_COUNT; use++) {
        if (tallies[use].is_allowed)
            result->extents[use] = tallies[use].is_limited ? EXTENT_PARTLY : EXTENT_YES;

        if (tallies[use].has_grown)
            result->gains[use] = result->extents[use];
        else if (tallies[use].has_other_conditions)
            result->gains[use] = EXTENT_POSSIBLY;
    }
}

static int by_bucket(const void *name, const void *entry)
{
    return strcmp(name, (*(const struct bucket_settings *const *)entry)->bucket);
}

static const struct bucket_settings *find_settings(const struct reach *reach, const char *bucket)
{
    const void *found = NULL;
    if (reach->count)
        found =
            bsearch(bucket, (const void *)reach->settings, reach->count, sizeof(void *), by_bucket);
    return found ? *(const struct bucket_settings *const *)found : reach->fallback;
}

enum status reach_measure(const struct reach *reach, const char *bucket,
                          const struct account *before, const struct account *account,
                          struct reach_result *result)
{
    static const struct http_head head = {.path = "", .query = ""};
    struct access access = {.head = &head, .object = "", .settings = find_settings(reach, bucket)};
    *result = (struct reach_result){};
    if (reach_state(reach, account) != STATE_WORKS)
        return ST_OK;
    if (reach_state(reach, before) != STATE_WORKS)
        before = NULL;
    if (access.settings->unknown)
        return ST_LAGGING;

    SCOPED_BUF path = {}, patterns = {}, samples = {};
    reach_add_patterns(&patterns, before, reach->claims);
    reach_add_patterns(&patterns, account, reach->claims);
    reach_add_patterns(&patterns, reach->anonymous, NULL);
    policy_add_patterns(access.settings->parsed[SETTING_POLICY], NULL, NULL, &patterns);
    buf_addf(&path, "/%s/", bucket);
    enum status st = add_samples(&samples, path.data, &patterns);
    if (st)
        return st;

    struct tally tallies[USE_COUNT] = {};
    for (const char *key = NULL; (key = strings_next(&samples, key));) {
        if (loop_now_ms() >= reach->deadline_ms)
            return ST_TIMEOUT;

        for (enum action action = 0; action < ACTION_COUNT; action++) {
            enum bucket_use use = use_of(action);
            bool is_for_bucket = actions[action].scope == SCOPE_BUCKET;
            if ((use == USE_OTHER) != reach->asks_other || (is_for_bucket && key != samples.data))
                continue;

            access.action = action;
            access.right = actions[action].right;
            access.key = is_for_bucket ? path.data : key;
            access.len = strlen(access.key);
            count_verdicts(&tallies[use], ask(reach, before, access), ask(reach, account, access));
        }
    }

    conclude(tallies, result);
    return ST_OK;
}
