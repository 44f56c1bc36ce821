/*
 * Keeps the list of running masters, and compares their options. Each master describes itself in
 * the key PREFIX/members/ADDRESS, which log_gc.c writes and reads.
 */
#include <stdio.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/loop.h"
#include "master/cluster/etcd.h"
#include "master/cluster/member.h"

enum {
    SETTINGS_MAX = 1024,
    DIFFERENCE_MS = 10000 /* a shorter difference is probably part of a rolling restart */
};

void roll_call_describe(struct cluster *cluster, uint64_t synced, struct buf *out)
{
    const struct config *config = cluster->config;
    char settings[SETTINGS_MAX];
    struct buf options = BUF_INIT;
    config_settings(config, settings, sizeof settings);
    buf_adds(&options, settings);
    for (size_t i = 0; i < config->cors.count; i++)
        buf_addf(&options, "%s%s", i ? "," : " --cors=", config->cors.items[i]);
    if (config->s3_domain)
        buf_addf(&options, " --s3-domain=%s", config->s3_domain);
    json_begin(out);
    json_put_uint(out, "applied", index_sequence(cluster->master->index));
    json_put_uint(out, "synced", synced);
    json_put_text(out, "role", follower_role(cluster));
    if (buf_ok(&options))
        json_put_text(out, "options", buf_text(&options));
    json_close_object(out);
    buf_free(&options);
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
        if (*other && (only_missing || (len == other_len && !memcmp(word, other, (size_t)len))))
            continue;
        buf_addf(out, "%s%s runs with %.*s, but %s %s%.*s", out->len ? "; " : "", us, len, word,
                 them, *other ? "with " : "without it", other_len, other);
    }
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

/* Every master is compared with the first one that publishes options. Older releases publish
 * none. */
void roll_call_update(struct cluster *cluster, const struct etcd_response *members)
{
    struct json *first = NULL;
    const char *first_address = NULL;
    (void)pthread_mutex_lock(&cluster->lock);
    bool differed = cluster->difference.len;
    cluster->member_count = members->count;
    buf_clear(&cluster->members);
    buf_clear(&cluster->masters);
    buf_clear(&cluster->difference);
    for (size_t i = 0; i < members->count; i++) {
        const struct etcd_kv *kv = &members->kvs[i];
        const char *address = kv->key + strlen(cluster->keys.members);
        struct json *json = json_parse(kv->value, kv->value_len, NULL);
        const char *role = string_member(json, "role"), *options = string_member(json, "options");
        struct cluster_master master = {.has_index =
                                            !strcmp(role, "writer") || !strcmp(role, "follower")};
        (void)snprintf(master.address, sizeof master.address, "%s", address);
        (void)snprintf(master.role, sizeof master.role, "%s", role);
        buf_add(&cluster->masters, &master, sizeof master);
        add_json(&cluster->members, address, kv);
        if (*options && !first) {
            first = json;
            first_address = address;
            continue;
        }
        if (*options) {
            const char *expected = string_member(first, "options");
            compare(&cluster->difference, address, options, first_address, expected, false);
            compare(&cluster->difference, first_address, expected, address, options, true);
        }
        json_free(json);
    }
    if (!differed)
        cluster->difference_ms = loop_now_ms();
    (void)pthread_mutex_unlock(&cluster->lock);
    json_free(first);
}

bool cluster_running_master(struct cluster *cluster, size_t i, struct cluster_master *master)
{
    if (!cluster)
        return false;
    (void)pthread_mutex_lock(&cluster->lock);
    bool exists = i < cluster->masters.len / sizeof *master;
    if (exists)
        memcpy(master, cluster->masters.data + i * sizeof *master, sizeof *master);
    (void)pthread_mutex_unlock(&cluster->lock);
    return exists;
}

bool cluster_options_differ(struct cluster *cluster, char text[CLUSTER_DIFFERENCE_MAX])
{
    text[0] = 0;
    if (!cluster)
        return false;
    (void)pthread_mutex_lock(&cluster->lock);
    if (loop_now_ms() - cluster->difference_ms >= DIFFERENCE_MS)
        (void)snprintf(text, CLUSTER_DIFFERENCE_MAX, "%s", buf_text(&cluster->difference));
    (void)pthread_mutex_unlock(&cluster->lock);
    return text[0] != 0;
}
