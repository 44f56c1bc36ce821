/* Sends a REBALANCE request for each object on the volumes that leave; see evacuation.h. */
#include "tools/larder/commands/evacuation.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/http/http_client.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/commands/departure.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

enum { JOBS = 8 };
enum { COPY_MS = 6 * 3600 * 1000 }; /* Copying a large object can take hours. */

struct evacuation {
    const struct volume_choice *choice;
    const char *masters;
    struct progress *progress;
    atomic_bool has_failed;
};

/* The state of one worker thread. */
struct checker {
    struct evacuation *evacuation;
    struct client *client;
};

static bool is_leaving(const struct volume_choice *choice, const char *location)
{
    for (size_t i = 0; i < choice->count; i++) {
        const char *name = string_member(choice->items[i].entry, "name");
        size_t len = strlen(name);
        if (!strncmp(location, name, len) && (!location[len] || location[len] == '/') &&
            departure_is_running(&choice->items[i]))
            return true;
    }
    return false;
}

/* If the index knows of no available replica, it has no claim that could be false. */
static bool needs_check(const struct volume_choice *choice, const struct info *info)
{
    const struct record *rec = &info->record;
    if (!info_is_visible(rec) || (info->under_replicated && !info->available))
        return false;
    for (size_t i = 0; i < rec->location_count; i++)
        if (is_leaving(choice, rec->locations[i]) && !(record_bad_bits(rec) >> i & 1))
            return true;
    return false;
}

static bool still_needs_check(struct checker *checker, const struct key *key)
{
    enum status st;
    struct info info;
    info_init(&info);
    bool needs = !info_fetch_quietly(checker->client, key, &info, &st) ||
                 needs_check(checker->evacuation->choice, &info);
    info_free(&info);
    return needs;
}

static bool must_stop(struct evacuation *evacuation)
{
    return evacuation->has_failed || interrupt_seen();
}

/* The drain works on the same keys. It locks a key while it copies the object, and it records if
 * there is nothing left to copy. */
static void check_key(void *state, void *key)
{
    const struct http_call_spec spec = {
        .method = "REBALANCE", .repeatable = true, .timeout_ms = COPY_MS};
    struct checker *checker = state;
    struct evacuation *evacuation = checker->evacuation;
    uint64_t until_ms = loop_now_ms() + COPY_MS;
    for (unsigned tries = 0; !must_stop(evacuation);) {
        enum status st = client_key_send(checker->client, &spec, key, "");
        int http = st ? 0 : client_status(checker->client);
        if (http == 204 || http == 404)
            break;
        if (http == 409 && loop_now_ms() < until_ms)
            tries = 0;
        if (!client_should_retry(checker->client, st, &tries)) {
            if (!atomic_exchange(&evacuation->has_failed, true))
                client_explain(checker->client, st, "confirm the replicas of", key);
        } else if (!still_needs_check(checker, key)) {
            break;
        }
    }
    progress_add(evacuation->progress, 1);
    free(key);
}

static void *checker_begin(void *arg)
{
    struct evacuation *evacuation = arg;
    struct checker *checker = malloc(sizeof *checker);
    if (!checker)
        return NULL;
    *checker = (struct checker){evacuation, client_new(evacuation->masters)};
    if (checker->client)
        return checker;
    free(checker);
    return NULL;
}

static void checker_end(void *state)
{
    struct checker *checker = state;
    client_free(checker->client);
    free(checker);
}

bool evacuation_run(const struct volume_choice *choice, struct client *client, const char *masters)
{
    struct evacuation evacuation = {
        .choice = choice, .masters = masters, .progress = progress_new("confirming", "keys", 0)};
    const struct workers_callbacks work = {checker_begin, check_key, checker_end, &evacuation};
    struct workers *workers = evacuation.progress ? workers_new(JOBS, &work) : NULL;
    struct keylist *list = keylist_new(client, "/", 1);
    struct info info;
    info_init(&info);
    enum status st = workers && list ? ST_OK : ST_NO_MEMORY;
    while (!st && !must_stop(&evacuation) && !(st = keylist_next(list, &info)))
        if (needs_check(choice, &info))
            st = workers_submit_copy(workers, &info.key, sizeof info.key);
    info_free(&info);
    keylist_free(list);
    workers_finish(workers);
    progress_free(evacuation.progress);
    if (st == ST_NO_MEMORY)
        output_error("%s", status_text(st));
    return st == ST_NOT_FOUND && !must_stop(&evacuation);
}
