/*
 * Starts and stops this master's shard, and prepares for --join.
 *
 * --join starts a join only if the index has no shard map yet. The master then contacts the store
 * before it starts its other components, because they depend on the store's settings. The join
 * itself is done later, by heartbeat.c.
 */
#include "master/shards/start.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/json.h"
#include "common/base/log.h"
#include "common/format/network/scheme.h"
#include "common/http/client/http_fetch.h"
#include "common/http/server/http_server.h"
#include "common/protocol/routes.h"
#include "master/buckets/table.h"
#include "master/config.h"
#include "master/index/index_cursor.h"
#include "master/index/trust.h"
#include "master/shards/internal.h"
#include "master/timed_job.h"

enum { CONTACT_MS = 10000, RESPONSE_MS = 2000, RETRY_US = 100000 };

struct shards *shards_new(struct master *master)
{
    struct shards *shards = xcalloc(1, sizeof *shards);
    shards->master = master;

    /* Prefer writers, so that a stream of readers cannot block the index's commit thread. */
    shards->lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
    (void)pthread_mutex_init(&shards->queue_lock, NULL);
    return shards;
}

static enum status refuse(const struct shards *shards, const char *why, const char *advice)
{
    log_event(LOG_ERROR, "shards", "event=join-refused store=%s error=\"%.*s\" advice=\"%s\"",
              shards->contact, (int)strcspn(why, "\"\r\n"), why, advice);
    return ST_BAD_REQUEST;
}

static bool is_refused_release(const struct http_fetcher *fetcher)
{
    return release_of_server(http_fetch_header(fetcher, "Server")) == RELEASE_REFUSED;
}

/* Fetches a master's report, which blocks. Returns false if there is no valid one. The caller frees
 * report->map. */
static bool fetch_report(struct http_fetcher *fetcher, const char *address,
                         struct shard_report *report)
{
    char url[SHARD_ADDRESS + 32];
    size_t len;
    (void)snprintf(url, sizeof url, "%s%s" ROUTE_SHARDS, url_scheme(), address);
    const struct http_call_spec spec = {.method = "GET", .url = url, .timeout_ms = RESPONSE_MS};
    if (http_fetch(fetcher, &spec) || is_refused_release(fetcher))
        return false;

    const char *body = http_fetch_body(fetcher, &len);
    SCOPED_JSON *json = json_parse(body, len, NULL);
    return shard_report_read(report, json);
}

/* Returns true if SIGINT or SIGTERM is pending. During startup, signals are blocked and no thread
 * is waiting for them yet. */
static bool is_interrupted(void)
{
    sigset_t pending;
    return !sigpending(&pending) &&
           (sigismember(&pending, SIGINT) || sigismember(&pending, SIGTERM));
}

/* Fetches the report of the master in --join. Retries for up to CONTACT_MS, because that master may
 * still be starting. */
static enum status contact_store(const struct shards *shards, struct shard_report *report)
{
    enum status st = ST_OK;
    uint64_t until_ms = loop_now_ms() + CONTACT_MS;
    struct http_fetcher *fetcher = http_fetcher_new();
    if (!fetcher)
        return ST_BUSY;

    log_event(LOG_INFO, "shards", "event=asking store=%s", shards->contact);
    while (!st && !fetch_report(fetcher, shards->contact, report)) {
        int status = http_fetch_status(fetcher);
        if (status && is_refused_release(fetcher))
            st = refuse(shards, "the store " RELEASE_REFUSAL, RELEASE_UPGRADE_STEP);
        else if (status == 401 || status == 403)
            st = refuse(shards, "the store denied access to this master",
                        "give all masters the same --secret FILE and --credentials FILE");
        else if (status)
            st = refuse(shards, "that server is not a master", "check the port");
        else if (loop_now_ms() >= until_ms || is_interrupted())
            st = refuse(shards, http_fetch_why(fetcher),
                        "--join needs the URL of a running master; with TLS, every master needs "
                        "--tls-cert");
        else
            (void)usleep(RETRY_US);
    }

    http_fetcher_free(fetcher);
    return st;
}

/* Adopts the first shard's current settings. If that shard does not respond, or is this one, uses
 * the settings that are stored in the shard map. Returns false if a setting is invalid. */
static bool adopt_settings(const struct shards *shards, struct config *config)
{
    const struct shard *first = shard_map_find(shards->map, shard_map_first(shards->map));
    struct http_fetcher *fetcher = NULL;
    if (first->name != shards->map->self)
        fetcher = http_fetcher_new();

    struct shard_report report = {.map = NULL};
    char address[SHARD_ADDRESS];
    bool fetched = false;
    for (size_t i = 0; fetcher && !fetched && shard_master(first, i, address); i++)
        fetched = fetch_report(fetcher, address, &report);
    free(report.map);
    http_fetcher_free(fetcher);

    bool is_first_shard = fetched && !strcmp(report.id, first->id);
    return config_adopt(config, is_first_shard ? report.settings : shards->map->settings);
}

/* Returns true if the index has an entry with this prefix, or if it cannot be read. */
static bool has_entries(struct index *index, const char *prefix)
{
    struct index_cursor cursor;
    index_cursor_begin(&cursor, index, prefix, strlen(prefix), NULL);
    bool found = index_cursor_next(&cursor);
    enum status st = index_cursor_end(&cursor);
    return st || found;
}

/* Checks that this index, which has no shard map, may join the store, and adopts the store's
 * settings. Two kinds of index are accepted: a new one, and the store's own index from before it
 * had shards, which continues as shard 1. */
static enum status prepare_join(struct shards *shards, struct config *config)
{
    struct index *index = shards->master->index;
    struct shard_report report = {.map = NULL};
    char store[IDENTITY_SIZE + 1];
    enum status st = contact_store(shards, &report);
    if (st)
        return st;

    index_store(index, store);
    shards->wants_to_join = !report.map->number || strcmp(store, report.store) != 0;
    free(report.map);
    if (shards->wants_to_join &&
        (has_entries(index, "/") || has_entries(index, INDEX_WORK) ||
         has_entries(index, INDEX_VOLUME) || trust_needs_reconciling(shards->master)))
        return refuse(shards, "the index in --db belongs to a different store",
                      "start a new shard with an empty directory");

    if (!config_adopt(config, report.settings))
        return ST_BAD_REQUEST;
    shards->master->buckets->expects_copies =
        shards->wants_to_join && report.buckets_digest > BUCKETS_NO_COPIES;
    shards->map->self = !shards->wants_to_join; /* This is shard 1, or has no name yet (0). */
    shards->active = true;
    return ST_OK;
}

enum status shards_open(struct shards *shards, struct config *config)
{
    enum status st = ST_OK;
    if (shards->map_unreadable) {
        log_event(LOG_ERROR, "shards",
                  "event=unreadable-map advice=\"this index was written by a newer release or is "
                  "corrupt; upgrade, or run 'larder rebuild'\"");
        return ST_CORRUPT;
    }

    memcpy(shards->contact, config->join_address, sizeof config->join_address);
    if (config->join && !shards->map->number) {
        st = prepare_join(shards, config);
    } else if (shards->map->self != 1 || config->join) {
        if (!adopt_settings(shards, config))
            st = ST_BAD_REQUEST;
    }

    if (shards->map->number && !shards_self(shards))
        log_event(LOG_WARN, "shards",
                  "event=removed advice=\"this shard was removed from the store, and has no "
                  "keys; to join again, empty --db\"");
    config_settings(config, shards->settings, SHARD_SETTINGS);
    return st;
}

void shards_start(struct shards *shards)
{
    struct worker *worker = shards->master->workers;
    config_address(shards->master->config, http_server_port(worker->server), shards->address,
                   SHARD_ADDRESS);
    shards->sender = key_sender_new(worker);
    shards->heartbeat = heartbeat_new(worker);
}

void shards_stop(void *job)
{
    struct shards *shards = job;
    heartbeat_stop(shards->heartbeat);
    key_sender_stop(shards->sender);
}

bool shards_idle(const void *job)
{
    const struct shards *shards = job;
    return heartbeat_idle(shards->heartbeat) && key_sender_idle(shards->sender);
}

void shards_free(struct shards *shards)
{
    if (!shards)
        return;

    /* loop_free() delivers queued messages later, and they must not find a pointer to freed
     * memory. */
    shards->master->shards = NULL;
    timed_job_free(shards->heartbeat);
    key_sender_free(shards->sender);
    (void)pthread_rwlock_destroy(&shards->lock);
    (void)pthread_mutex_destroy(&shards->queue_lock);
    free(shards->map);
    free(shards->peers);
    free(shards);
}
