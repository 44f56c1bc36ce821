/*
 * This file sends the console's requests to masters and volume servers. Clients are reused between
 * requests, because each one remembers which master responded.
 *
 * Counting the keys on a draining volume requires a scan of the whole index. The count therefore
 * runs in the background, and only while the overview is being viewed. A pause follows each count,
 * so that a volume's keys are being counted for at most 1/COUNT_SHARE of the time.
 */
#include "tools/larder/console/store.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/pool.h"
#include "common/format/network/url.h"
#include "common/format/objects/key.h"
#include "common/format/placement/placement.h"
#include "common/http/client/http_fetch.h"
#include "common/http/client/http_signing.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_keys.h"
#include "tools/larder/api/buckets/settings.h"
#include "tools/larder/api/client.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/interrupt.h"

enum {
    IDLE_MAX = 4,
    MASTER_MS = 10 * 1000,
    /* The timeout for asking one volume for its scrub status. A survey also skips the remaining
     * volumes once it has spent this long on such requests. */
    SCRUB_QUERY_MS = 1500,
    SCRUB_START_MS = 5 * 1000, /* The timeout for starting a scrub on one volume. */
    COUNT_SHARE = 10
};

struct drain {
    struct store *store;
    char volume[VOLUME_NAME_MAX + 1];
    struct drain_count count;
    uint64_t due_ms;     /* The time of the next count, or UINT64_MAX while one is in progress. */
    struct user_key key; /* The key of the admin who caused the count, or empty without --login. */
    struct pool_job job;
    struct drain *next;
};

struct store {
    const char *masters;
    struct pool *counter;
    pthread_mutex_t lock; /* Protects the members below, and the drains. */
    struct client *idle[IDLE_MAX];
    size_t idle_count;
    struct drain *drains; /* One entry for each volume that has been seen draining. */
};

/* Signs with the access key of the struct session in `arg`. If `arg` is NULL, the request stays
 * unsigned. */
static bool sign_as_user(void *arg, struct buf *lines, const struct http_head *head)
{
    const struct session *session = arg;
    if (!session)
        return true;
    if (session->browser && !secret_add_browser(lines, head, session->browser))
        return false;

    const struct user_key *key = session->key;
    return access_key_sign(key->name, key->secret, *key->session_token ? key->session_token : NULL,
                           lines, head);
}

static void sign_for(struct session *session)
{
    http_signing_override(session->key ? sign_as_user : NULL, session);
}

/* Creates the first client. Its probe of the master needs no signature, and belongs to no user. */
static struct client *first_client(const char *masters)
{
    http_signing_override(sign_as_user, NULL);
    struct client *client = client_new(masters);
    http_signing_override(NULL, NULL);
    return client;
}

struct store *store_new(const char *masters)
{
    struct store *store = xmalloc(sizeof *store);
    *store = (struct store){.masters = masters,
                            .counter = pool_new(1, 1),
                            .lock = PTHREAD_MUTEX_INITIALIZER,
                            .idle = {first_client(masters)},
                            .idle_count = 1};
    if (store->counter && store->idle[0])
        return store;
    store_free(store);
    return NULL;
}

void store_free(struct store *store)
{
    pool_free(store->counter);
    while (store->idle_count)
        client_free(store->idle[--store->idle_count]);
    for (struct drain *next; store->drains; store->drains = next) {
        next = store->drains->next;
        free(store->drains);
    }
    free(store);
}

/* --- Requests to the master --- */

bool session_begin(struct store *store, struct user_key *key, const char *browser,
                   struct session *session)
{
    *session = (struct session){.store = store, .key = key, .browser = browser};
    sign_for(session);

    (void)pthread_mutex_lock(&store->lock);
    if (store->idle_count)
        session->client = store->idle[--store->idle_count];
    (void)pthread_mutex_unlock(&store->lock);

    if (!session->client)
        session->client = client_new(store->masters);
    if (!session->client)
        buf_adds(&session->why, ": see the terminal of 'larder console'");
    return session->client != NULL;
}

void session_drop_secret(struct session *session)
{
    if (!session->key)
        access_key_drop_secret();
}

void session_end(struct session *session)
{
    struct store *store = session->store;
    if (!store)
        return;
    http_signing_override(NULL, NULL);

    (void)pthread_mutex_lock(&store->lock);
    if (session->client && store->idle_count < IDLE_MAX)
        store->idle[store->idle_count++] = session->client;
    else
        client_free(session->client);
    (void)pthread_mutex_unlock(&store->lock);
    buf_free(&session->why);
}

bool session_exceeds_quota(const struct session *session)
{
    return session->status == 403 && client_refused(session->client, REFUSAL_QUOTA);
}

bool store_send(struct session *session, const struct http_call_spec *spec, const char *path)
{
    enum status st = ST_CLOSED;
    if (!interrupt_seen())
        st = client_send(session->client, spec, path);
    session->status = st ? 0 : client_status(session->client);
    buf_clear(&session->why);
    if (session->status / 100 != 2)
        client_why(session->client, st, &session->why);
    return session->status / 100 == 2;
}

bool store_request(struct session *session, const char *method, const char *path, const char *body)
{
    const struct http_call_spec spec = {.method = method,
                                        .has_body = body != NULL,
                                        .body_length = body ? (int64_t)strlen(body) : 0,
                                        .body = body,
                                        .timeout_ms = MASTER_MS};
    return store_send(session, &spec, path);
}

struct json *store_json(struct session *session, const char *path)
{
    if (!store_request(session, "GET", path, NULL))
        return NULL;
    struct json *json = client_json(session->client);
    if (!json)
        buf_adds(&session->why,
                 ": cannot parse the master's response; check that the versions match");
    return json;
}

bool store_lacks_bucket(struct session *session, const char *key, char bucket[KEY_BUCKET_MAX + 1])
{
    return settings_bucket_of(key, bucket) &&
           settings_versioning(session->client, key) == BUCKET_ABSENT &&
           client_status(session->client) == 404;
}

bool store_permissions(struct session *session, const char *prefix, struct permissions *may)
{
    SCOPED_BUF path = {};
    buf_adds(&path, ROUTE_ACCOUNT);
    url_put_text(&path, "prefix", prefix);
    struct json *account = store_json(session, path.data);

    *may = (struct permissions){.known = account != NULL};
    const struct account_report *report = &may->report;
    account_report_read(&may->report, account);
    may->report.memory.json = account;

    /*
     * Without a response about the account, assume that everything is allowed. A 4xx status is no
     * failure, because the master may have refused the credentials.
     */
    may->authenticated = *report->name;
    may->admin = !account || report->admin;
    may->list = !account || report->may.list;
    may->download = !account || report->may.download;
    may->write = !account || report->may.write;
    may->settings = !account || report->may.settings;
    may->overwrite = !account || report->overwrite;
    may->keys = !account || report->keys;
    return account || session->status / 100 == 4;
}

void permissions_free(struct permissions *may)
{
    wire_memory_free(&may->report.memory);
}

/* --- Scrubs, which only the volume servers track --- */

/* Sends one /admin/scrub request to a volume server and returns the parsed response, or NULL.
 * It waits for at most `ms`.
 *
 * This is the only request that a user's session signs with the cluster secret. `volume` comes from
 * the session's own request for /admin/volumes, so the master has just accepted it as an admin. */
static struct json *request_scrub(struct session *session, struct http_fetcher *fetcher,
                                  const struct listed_volume *volume, const char *method,
                                  unsigned ms)
{
    SCOPED_BUF url = {};
    size_t len;
    url_begin(&url, volume->address, ROUTE_SCRUB);
    const struct http_call_spec spec = {
        .method = method, .url = buf_text(&url), .name_timeout_ms = ms, .timeout_ms = ms};

    http_signing_override(NULL, NULL);
    bool responded = false;
    if (!interrupt_seen())
        responded = http_fetch(fetcher, &spec) == ST_OK;
    sign_for(session);

    if (!responded || http_fetch_status(fetcher) != 200)
        return NULL;
    const char *body = http_fetch_body(fetcher, &len);
    return json_parse(body, len, NULL);
}

bool store_scrub(struct session *session)
{
    SCOPED_VOLUME_LIST list = {};
    bool has_list = volume_list_read(&list, store_json(session, ROUTE_VOLUMES));
    struct http_fetcher *fetcher = http_fetcher_new();
    bool begun = false;
    if (has_list && fetcher)
        begun = store_request(session, "POST", ROUTE_SCRUB, NULL);

    for (size_t i = 0; begun && i < list.count; i++) {
        const struct listed_volume *volume = &list.items[i];
        if (!volume_can_scrub(volume))
            continue;
        SCOPED_JSON *scrub = request_scrub(session, fetcher, volume, "POST", SCRUB_START_MS);
        const char *why = http_fetch_why(fetcher);
        if (!scrub)
            buf_addf(&session->why, "%s on %s: %s", session->why.len ? ";" : "", volume->name,
                     *why ? why : status_reason(http_fetch_status(fetcher)));
    }
    http_fetcher_free(fetcher);
    return begun && !session->why.len;
}

/* --- Drains --- */

/* Counts the keys on a draining volume, on the counter's thread, and schedules the next count. */
static void count_keys(void *arg)
{
    struct drain *drain = arg;
    struct session session;
    SCOPED_BUF path = {};
    SCOPED_JSON *json = NULL;
    uint64_t began = loop_now_ms();

    buf_adds(&path, ROUTE_VOLUME_KEYS);
    url_put_text(&path, "volume", drain->volume);

    struct user_key *key = *drain->key.name ? &drain->key : NULL;
    bool has_session = session_begin(drain->store, key, NULL, &session);
    if (has_session && !interrupt_seen()) {
        enum status st = client_request(session.client, "GET", path.data);
        if (!st)
            json = client_json(session.client);
    }
    session_end(&session);

    struct volume_keys keys = volume_keys_read(json);
    SCOPED_LOCK(&drain->store->lock);
    drain->count.left = keys.is_known ? (int64_t)keys.keys : -1;
    if (drain->count.peak < drain->count.left)
        drain->count.peak = drain->count.left;
    drain->due_ms = began + (loop_now_ms() - began) * COUNT_SHARE;
}

/* Adds an entry for a draining volume. The caller must hold the lock. */
static struct drain *add_drain(struct store *store, const char *name)
{
    struct drain *drain = xmalloc(sizeof *drain);
    *drain = (struct drain){.store = store,
                            .count = {.left = -1},
                            .job = {.run = count_keys, .arg = drain},
                            .next = store->drains};
    (void)snprintf(drain->volume, sizeof drain->volume, "%s", name);
    store->drains = drain;
    return drain;
}

/* Returns the latest key count of a draining volume, and starts the next count if it is due. */
static struct drain_count poll_drain(const struct session *session,
                                     const struct listed_volume *volume)
{
    struct store *store = session->store;
    struct drain_count count = {.left = -1};
    const char *name = volume->name;
    bool draining = volume->now.state == VOLUME_DRAINING;

    SCOPED_LOCK(&store->lock);
    struct drain *drain = store->drains;
    while (drain && strncmp(drain->volume, name, VOLUME_NAME_MAX) != 0)
        drain = drain->next;
    if (!drain && draining)
        drain = add_drain(store, name);

    if (drain && !draining) {
        drain->count = count;
    } else if (drain) {
        count = drain->count;
        if (drain->due_ms <= loop_now_ms()) {
            drain->due_ms = UINT64_MAX;
            if (session->key)
                drain->key = *session->key;
            pool_continue(store->counter, &drain->job);
        }
    }
    return count;
}

/* --- The survey --- */

/* Fetches the leader's /admin/status, because only the leader reports repairs. A follower redirects
 * any POST to the leader, and the client then stays with the leader. A POST that has no effect is
 * used to cause that redirect. */
static bool fetch_leader_status(struct session *session, struct store_status *status)
{
    if (!store_status_take(status, store_json(session, ROUTE_STATUS)))
        return false;
    if (store_status_is_leader(status) || !status->ready)
        return true;
    store_status_free(status);
    (void)store_request(session, "POST", ROUTE_HEALTH, NULL);
    return store_status_take(status, store_json(session, ROUTE_STATUS));
}

void store_survey_traffic(struct session *session, struct survey *survey)
{
    survey->has_traffic = traffic_report_take(&survey->traffic, store_json(session, ROUTE_TRAFFIC));
    for (size_t i = 0; i < TRAFFIC_GROUPS; i++)
        traffic_rows_rank(&survey->traffic.groups[i], TRAFFIC_REQUESTS, SURVEY_TRAFFIC_ROWS);
}

bool store_survey(struct session *session, struct survey *survey)
{
    *survey = (struct survey){};
    if (!fetch_leader_status(session, &survey->status))
        return false;
    if (!volume_list_read(&survey->list, store_json(session, ROUTE_VOLUMES)))
        return false;

    survey->volumes = xcalloc(survey->list.count + 1, sizeof *survey->volumes);
    survey->count = survey->list.count;
    store_survey_traffic(session, survey);

    struct http_fetcher *fetcher = http_fetcher_new();
    uint64_t until = loop_now_ms() + SCRUB_QUERY_MS;
    for (size_t i = 0; i < survey->count; i++) {
        struct survey_volume *entry = &survey->volumes[i];
        entry->volume = &survey->list.items[i];
        entry->drain = poll_drain(session, entry->volume);
        if (!fetcher || !volume_can_scrub(entry->volume) || loop_now_ms() >= until)
            continue;

        SCOPED_JSON *scrub = request_scrub(session, fetcher, entry->volume, "GET", SCRUB_QUERY_MS);
        entry->has_scrub = scrub != NULL;
        entry->scrub = scrub_report_read(scrub);
    }
    http_fetcher_free(fetcher);
    return true;
}

void survey_free(struct survey *survey)
{
    free(survey->volumes);
    wire_memory_free(&survey->traffic.memory);
    volume_list_free(&survey->list);
    store_status_free(&survey->status);
}
