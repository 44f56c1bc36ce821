/*
 * Keeps the list of running masters, with their sickness, and compares their options. Each master
 * describes itself in the key PREFIX/members/ADDRESS, which member_keys.c writes and reads.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/lock.h"
#include "common/base/loop.h"
#include "common/http/tls_expiry.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"
#include "master/cluster/self_check.h"
#include "master/webhooks/webhooks.h"

enum {
    SETTINGS_MAX = 1024,
    DIFFERENCE_MS = 10000 /* a shorter difference is probably part of a rolling restart */
};

/* A running master, and the value of its key. */
struct listed {
    struct cluster_master master;
    struct json *json;
};

static void describe_health(struct cluster *cluster, struct buf *out)
{
    struct sickness sickness = self_check_result(cluster->master->self_check);
    if (sickness.kind) {
        json_put_text(out, "sick", sickness_name(sickness.kind));
        json_put_text(out, "cause", sickness.cause);
    }

    uint64_t expires = tls_expiry_announced();
    if (expires)
        json_put_uint(out, "tls_expires", expires);

    json_open_array(out, "unreachable");
    (void)pthread_mutex_lock(&cluster->lock);
    for (size_t at = 0; at < cluster->unreachable.len; at += CLUSTER_ADDRESS_MAX)
        json_put_text(out, NULL, cluster->unreachable.data + at);
    (void)pthread_mutex_unlock(&cluster->lock);
    json_close_array(out);
}

void roll_call_describe(struct cluster *cluster, uint64_t synced, struct buf *out)
{
    const struct config *config = cluster->config;
    char settings[SETTINGS_MAX];
    SCOPED_BUF options = {};

    /* List the options that must be the same on all masters. */
    config_settings(config, settings, sizeof settings);
    buf_adds(&options, settings);
    for (size_t i = 0; i < config->cors.count; i++)
        buf_addf(&options, "%s%s", i ? "," : " --cors=", config->cors.items[i]);
    if (config->s3_domain)
        buf_addf(&options, " --s3-domain=%s", config->s3_domain);
    if (config->webhooks) { /* The targets' names stand for the file. */
        buf_adds(&options, " --webhooks=");
        webhooks_list_names(cluster->master->webhooks, ",", &options);
    }

    json_begin(out);
    json_put_uint(out, "applied", index_sequence(cluster->master->index));
    json_put_uint(out, "synced", synced);
    json_put_text(out, "role", cluster_role_name(follower_role(cluster)));
    json_put_text(out, "options", buf_text(&options));
    describe_health(cluster, out);
    json_close_object(out);
}

/* --- comparing options, which are words of the form --NAME[=VALUE] --- */

static const char *next_word(const char *word)
{
    word += strcspn(word, " ");
    return word + strspn(word, " ");
}

/* Returns the word in `options` for the same option as `word`, or "" if there is none. */
static const char *find_option(const char *options, const char *word)
{
    size_t len = strcspn(word, "= ");
    while (*options && (strcspn(options, "= ") != len || strncmp(options, word, len) != 0))
        options = next_word(options);
    return options;
}

/* Appends a sentence for each option in `ours` that has another value in `theirs`. With
 * `only_missing`, it skips the options that both have. */
static void compare(struct buf *out, const char *us, const char *ours, const char *them,
                    const char *theirs, bool only_missing)
{
    for (const char *word = ours; *word; word = next_word(word)) {
        const char *other = find_option(theirs, word);
        int len = (int)strcspn(word, " "), other_len = (int)strcspn(other, " ");
        bool is_same = len == other_len && !memcmp(word, other, (size_t)len);
        if (*other && (only_missing || is_same))
            continue;
        buf_addf(out, "%s%s runs with %.*s, but %s %s%.*s", out->len ? "; " : "", us, len, word,
                 them, *other ? "with " : "without it", other_len, other);
    }
}

/* Every master is compared with the first one that has published its options. */
static void compare_all(struct buf *out, const struct listed *list, size_t count)
{
    const char *first = NULL, *expected = NULL;
    buf_clear(out);
    for (size_t i = 0; i < count; i++) {
        const char *address = list[i].master.address;
        const char *options = string_member(list[i].json, "options");
        if (*options && !first) {
            first = address;
            expected = options;
        } else if (*options) {
            compare(out, address, options, first, expected, false);
            compare(out, first, expected, address, options, true);
        }
    }
}

/* --- the links between the masters --- */

static bool cannot_reach(const struct listed *from, const struct listed *to)
{
    const struct json *unreachable = json_member(from->json, "unreachable");
    for (size_t i = 0; i < json_count(unreachable); i++) {
        const char *address = json_text(json_item(unreachable, i));
        if (address && strcmp(address, to->master.address) == 0)
            return true;
    }
    return false;
}

/* Returns true if the master has no sickness that stops writes. */
static bool works(const struct listed *listed)
{
    return !sickness_stops_writes(listed->master.sickness.kind);
}

/* Returns true if this master's checks of the others count in find_cut_off(). A master that cannot
 * work, or cannot reach the volumes either, is probably itself the cause of its failed checks. A
 * master that find_cut_off() has just marked still counts. */
static bool is_witness(const struct listed *listed)
{
    enum sickness_kind kind = listed->master.sickness.kind;
    return kind != SICK_NO_VOLUMES && (works(listed) || kind == SICK_CUT_OFF);
}

/* Marks a master as cut off if most of the witnesses cannot reach it, unless it already has a
 * sickness that stops writes. */
static void find_cut_off(struct listed *list, size_t count)
{
    for (size_t to = 0; to < count; to++) {
        size_t checking = 0, failing = 0;
        for (size_t from = 0; from < count; from++) {
            if (from == to || !is_witness(&list[from]))
                continue;
            checking++;
            failing += cannot_reach(&list[from], &list[to]);
        }
        if (2 * failing > checking && works(&list[to]))
            list[to].master.sickness = sickness_of(SICK_CUT_OFF, 0);
    }
}

/* Sets `unreachable_from` for each broken link between two masters that both work otherwise. */
static void find_broken_links(struct listed *list, size_t count)
{
    for (size_t to = 0; to < count; to++)
        for (size_t from = 0; from < count; from++)
            if (works(&list[from]) && works(&list[to]) && cannot_reach(&list[from], &list[to]))
                memcpy(list[to].master.unreachable_from, list[from].master.address,
                       CLUSTER_ADDRESS_MAX);
}

/* --- the list --- */

static void add_json(struct buf *out, const char *address, const struct etcd_kv *kv)
{
    json_open_object(out, NULL);
    json_put_text(out, "address", address);
    /* Append the member's JSON object without its opening brace. */
    if (kv->value_len)
        json_put_raw(out, NULL, kv->value + 1);
    else
        json_close_object(out);
}

static void read_listed(struct listed *listed, const char *address, const struct etcd_kv *kv)
{
    struct cluster_master *master = &listed->master;
    listed->json = json_parse(kv->value, kv->value_len, NULL);
    (void)snprintf(master->address, sizeof master->address, "%s", address);
    master->role = cluster_role_read(listed->json);
    master->has_index =
        master->role == CLUSTER_ROLE_LEADER || master->role == CLUSTER_ROLE_FOLLOWER;
    master->certificate_expires = json_unsigned(listed->json, "tls_expires");
    master->sickness =
        sickness_from(string_member(listed->json, "sick"), string_member(listed->json, "cause"));
}

void roll_call_update(struct cluster *cluster, const struct etcd_response *members)
{
    size_t count = members->count;
    struct listed *list = xcalloc(count + 1, sizeof *list);

    for (size_t i = 0; i < count; i++)
        read_listed(&list[i], members->kvs[i].key + strlen(cluster->keys.members),
                    &members->kvs[i]);
    find_cut_off(list, count);
    find_broken_links(list, count);

    (void)pthread_mutex_lock(&cluster->lock);
    cluster->member_count = count;
    buf_clear(&cluster->members);
    buf_clear(&cluster->masters);
    for (size_t i = 0; i < count; i++) {
        buf_add(&cluster->masters, &list[i].master, sizeof list[i].master);
        add_json(&cluster->members, list[i].master.address, &members->kvs[i]);
    }

    if (!cluster->difference.len)
        cluster->difference_ms = loop_now_ms();
    compare_all(&cluster->difference, list, count);
    (void)pthread_mutex_unlock(&cluster->lock);

    for (size_t i = 0; i < count; i++)
        json_free(list[i].json);
    free(list);
}

bool cluster_running_master(struct cluster *cluster, size_t i, struct cluster_master *master)
{
    if (!cluster)
        return false;
    SCOPED_LOCK(&cluster->lock);
    bool exists = i < cluster->masters.len / sizeof *master;
    if (exists)
        memcpy(master, cluster->masters.data + i * sizeof *master, sizeof *master);
    return exists;
}

bool cluster_options_differ(struct cluster *cluster, char text[CLUSTER_DIFFERENCE_MAX])
{
    text[0] = 0;
    if (!cluster)
        return false;
    SCOPED_LOCK(&cluster->lock);
    if (loop_now_ms() - cluster->difference_ms >= DIFFERENCE_MS)
        (void)snprintf(text, CLUSTER_DIFFERENCE_MAX, "%s", buf_text(&cluster->difference));
    return text[0] != 0;
}
