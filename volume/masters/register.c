/*
 * Registers this volume with its masters, and keeps doing so for as long as it runs. That is how a
 * master learns of a volume's new address, and how a master with a new index learns of any volume.
 *
 * The request includes the volume's identity (`Larder-Identity` in larder-protocol(7)). The master
 * verifies that it finds the same identity at the registered address, so a wrong --base cannot add
 * another server to the store.
 *
 * Everything runs on one event loop, with at most one request in progress per master.
 */
#include "volume/masters/register.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "common/base/beat.h"
#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/base/loop.h"
#include "common/format/network/url.h"
#include "common/http/client/http_client.h"
#include "common/protocol/headers.h"
#include "common/protocol/routes.h"
#include "volume/config.h"
#include "volume/masters/access_list.h"
#include "volume/masters/master_request.h"

/* After a failure, the delay starts at RETRY_MIN_MS and doubles up to RETRY_MAX_MS. After a
 * success, the registration is renewed every RENEW_MS. */
enum { RETRY_MIN_MS = 1000, RETRY_MAX_MS = 30000, RENEW_MS = 60000, TIMEOUT_MS = 10000 };

/* A master that has stopped may come back with an empty index. If no volume registers with it soon,
 * it assumes that the store is new and empty (master/volumes/trust.c). So a volume that has had no
 * health check for CHECK_TIMEOUT_MS registers at once, and tries again every POLL_MS for as long as
 * it cannot connect. */
enum { CHECK_TIMEOUT_MS = 1000, POLL_MS = 250 };

/* A master that is started together with this volume needs a moment before it listens. During the
 * first STARTUP_MS, a failed connection is therefore retried every POLL_MS, and is not logged. */
enum { STARTUP_MS = 1500 };

struct registration {
    struct registrar *registrar;
    char master[ACCESS_LIST_ADDRESS];
    struct loop_timer *timer;
    struct http_call *call; /* the request in progress, or NULL */
    char *redirect;         /* the URL that the next request was redirected to, or NULL */
    unsigned wait_ms;       /* the delay after the next failure */
    uint64_t registered_ms; /* loop_now_ms() of the last 200 response */
    uint64_t failing_ms;    /* loop_now_ms() of the first failure since then, or 0 */
    bool registered;        /* the last response was 200 */
    char why[512];          /* why the last attempt failed, or "" */
    unsigned redirects;     /* redirects followed in the current attempt */
};

struct registrar {
    struct http_client *client;
    char *base;      /* this volume's address, which is the request body */
    char header[64]; /* the Larder-Identity header */
    struct access_list *masters;
    uint64_t started_ms; /* loop_now_ms() when the volume started */
    unsigned spin_up_ms; /* 0, unless the disks may sleep */
    size_t shard;        /* index of the shard master to try */
    size_t count;
    struct registration list[]; /* one per entry of --master, then one for the shards */
};

static void registration_done(void *arg, struct http_call *call, enum status st);

/* Schedules a retry, and doubles the delay for the next failure. */
static void try_later(struct registration *reg)
{
    loop_timer_set(reg->timer, reg->wait_ms);
    reg->wait_ms = reg->wait_ms * 2 < RETRY_MAX_MS ? reg->wait_ms * 2 : RETRY_MAX_MS;
}

/*
 * Returns true if health checks have stopped since the last registration. If they had timed out
 * even before it, the result is false, so one outage causes only one extra registration.
 */
static bool checks_stopped(const struct registration *reg)
{
    uint64_t checked_ms = access_list_checked_ms(reg->registrar->masters);
    return reg->registered_ms && checked_ms + CHECK_TIMEOUT_MS > reg->registered_ms &&
           loop_now_ms() >= checked_ms + CHECK_TIMEOUT_MS;
}

/* Chooses a shard master to register with, and stays with one that accepted the last registration.
 * Returns false if there is none, or if a master from --master has accepted the volume. */
static bool choose_shard(struct registration *reg)
{
    struct registrar *registrar = reg->registrar;
    size_t listed = registrar->count - 1, shards = access_list_count(registrar->masters) - listed;
    for (size_t i = 0; i < listed; i++)
        if (registrar->list[i].registered)
            return false;
    if (shards == 0)
        return false;

    registrar->shard = (registrar->shard + !reg->registered) % shards;
    access_list_master(registrar->masters, listed + registrar->shard, reg->master);
    return true;
}

/* Runs when the timer fires, and sends the request if one is due. */
static void registration_due(void *arg)
{
    struct registration *reg = arg;
    bool for_shards = reg == &reg->registrar->list[reg->registrar->count - 1];

    bool is_current = reg->registered && !reg->redirect &&
                      loop_now_ms() < reg->registered_ms + RENEW_MS && !checks_stopped(reg);
    if (is_current) {
        loop_timer_set(reg->timer, beat_delay_ms(POLL_MS));
        return;
    }
    if (for_shards && !reg->redirect) {
        bool has_master = choose_shard(reg);
        if (!has_master) {
            loop_timer_set(reg->timer, RETRY_MIN_MS);
            return;
        }
    }

    SCOPED_BUF url = {};
    if (reg->redirect)
        buf_adds(&url, reg->redirect);
    else
        url_begin(&url, reg->master, ROUTE_ADD_VOLUME);
    const char *const headers[] = {"Content-Type: text/plain", reg->registrar->header, NULL};
    struct http_call_spec spec = {
        .method = "POST",
        .url = buf_text(&url),
        .headers = headers,
        .has_body = true,
        .body_length = (int64_t)strlen(reg->registrar->base),
        .body = reg->registrar->base,
        .done = registration_done,
        .arg = reg,
        .timeout_ms = TIMEOUT_MS,
    };

    reg->call = http_call_start(reg->registrar->client, &spec);
    free(reg->redirect);
    reg->redirect = NULL;
}

/* Writes a one-line reason for a failed registration to `text`. status_text() is not used because
 * it is worded for clients. */
static void explain(char *text, size_t size, struct http_call *call, enum status st)
{
    if (st == ST_UNAVAILABLE && http_fault_is_tls(http_call_fault(call))) {
        (void)snprintf(text, size, "%s", http_call_why(call));
        return;
    }

    const char *reason = "the connection was lost";
    if (st == ST_OK)
        reason = "the master refused: ";
    else if (st == ST_UNAVAILABLE)
        reason = "no connection";
    else if (st == ST_PEER_TIMEOUT)
        reason = "timed out";

    size_t len = 0;
    const char *body = st ? "" : http_call_body(call, &len);
    (void)snprintf(text, size, "%s%.*s", reason, (int)(len < size ? len : size), body);
    text[strcspn(text, "\r\n")] = 0;
}

/* Returns true for a failure that is not worth a warning. A `status` of 0 means no response. There
 * are three cases:
 *
 * - The disks may sleep, and the master has only just stopped responding. A master that stops no
 *   longer listens while it waits for sleeping disks.
 * - One of several masters is unavailable, and another has accepted the volume.
 * - One of several masters has been unavailable only briefly, as all are during an election. */
static bool is_harmless(const struct registration *reg, int status)
{
    enum { ELECTION_MS = 10000 };
    if (status == 0 && reg->registered_ms &&
        loop_now_ms() - reg->failing_ms < reg->registrar->spin_up_ms)
        return true;

    size_t listed = reg->registrar->count - 1;
    bool has_other = false;
    for (size_t i = 0; i < listed; i++)
        has_other |= &reg->registrar->list[i] != reg && reg->registrar->list[i].registered;

    return listed > 1 && (status == 0 || status == 503) &&
           (has_other || loop_now_ms() - reg->failing_ms < ELECTION_MS);
}

static void registration_done(void *arg, struct http_call *call, enum status st)
{
    struct registration *reg = arg;
    int status = st ? 0 : http_call_status(call);
    bool may_follow = master_request_may_follow(status, reg->redirects);
    const char *location = may_follow ? http_call_header(call, "Location") : NULL;
    reg->call = NULL;

    if (location) {
        reg->redirect = xstrdup(location);
        reg->redirects++;
        loop_timer_set(reg->timer, 0);
        return;
    }
    reg->redirects = 0;

    bool master_may_be_starting = st == ST_UNAVAILABLE && !reg->registered &&
                                  loop_now_ms() < reg->registrar->started_ms + STARTUP_MS;
    if (master_may_be_starting) {
        loop_timer_set(reg->timer, POLL_MS);
        return;
    }

    bool registered = status == 200;
    if (registered && !reg->registered)
        log_event(LOG_INFO, "register", "master=%s base=%s result=registered", reg->master,
                  reg->registrar->base);

    char why[sizeof reg->why] = "";
    if (registered)
        reg->failing_ms = 0;
    else if (!reg->failing_ms)
        reg->failing_ms = loop_now_ms();
    if (!registered && !is_harmless(reg, status))
        explain(why, sizeof why, call, st);

    /* Log a failure only if its reason has changed. */
    if (*why && strcmp(why, reg->why) != 0) {
        log_event(LOG_WARN, "register",
                  "master=%s base=%s status=%d error=\"%s\" advice=\"trying again%s\"", reg->master,
                  reg->registrar->base, status, why,
                  status / 100 == 4 ? "" /* The master's response says what to do. */
                                    : "; check that the master is up and can reach this address");
    }

    memcpy(reg->why, why, sizeof why);
    reg->registered = registered;
    if (registered) {
        reg->wait_ms = RETRY_MIN_MS;
        reg->registered_ms = loop_now_ms();
        loop_timer_set(reg->timer, POLL_MS);
    } else if (st == ST_UNAVAILABLE && checks_stopped(reg)) {
        loop_timer_set(reg->timer, POLL_MS);
    } else {
        try_later(reg);
    }
}

static void add_master(struct registrar *registrar, struct loop *loop, const char *master)
{
    struct registration *reg = &registrar->list[registrar->count++];
    reg->registrar = registrar;
    (void)snprintf(reg->master, sizeof reg->master, "%s", master);
    reg->wait_ms = RETRY_MIN_MS;
    reg->timer = loop_timer_new(loop, registration_due, reg);
    loop_timer_set(reg->timer, master[0] ? 0 : RETRY_MIN_MS);
}

struct registrar *registrar_new(struct loop *loop, const struct config *config,
                                struct access_list *masters, const char *id, uint16_t port)
{
    struct http_client *client = http_client_new(loop, 1);
    if (!client)
        return NULL;

    size_t count = config->masters.count;
    struct registrar *new = xcalloc(1, sizeof *new + (count + 1) * sizeof new->list[0]);
    (void)snprintf(new->header, sizeof new->header, HEADER_IDENTITY ": %s", id);
    new->masters = masters;
    new->spin_up_ms = wake_hours_spin_up_ms(config->wake_hours);
    new->started_ms = loop_now_ms();
    new->base = config_base(config, port);
    new->client = client;

    /* The last registration has no fixed master. It is the one for the shards. */
    for (size_t i = 0; i <= count; i++)
        add_master(new, loop, i < count ? config->masters.items[i] : "");
    return new;
}

/* Requests are cancelled before their client is freed. A cancelled request does not call its
 * callback. */
void registrar_free(struct registrar *registrar)
{
    if (!registrar)
        return;

    for (size_t i = 0; i < registrar->count; i++) {
        struct registration *reg = &registrar->list[i];
        if (reg->call)
            http_call_cancel(reg->call);
        loop_timer_free(reg->timer);
        free(reg->redirect);
    }

    http_client_free(registrar->client);
    free(registrar->base);
    free(registrar);
}
