/* Fetches each issuer's discovery document and keys in the background, and caches them. */
#include "master/oidc/issuer.h"

#include <pthread.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/lock.h"
#include "common/base/log.h"
#include "common/base/text.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/clock.h"
#include "master/oidc/issuer_client.h"
#include "master/timed_job.h"

enum {
    PAUSE_MS = 5000, /* The shortest time between two fetches. */
    REFRESH_MS = 5 * 60 * 1000,
    OUTDATED_MS = 24 * 3600 * 1000,
    WAITING_MAX = 256, /* The fetches that may be queued. */
    CODES_MAX = 8      /* The requests for the console's sign-ins that may be queued. */
};

struct issuer {
    struct timed_job timed;
    const struct oidc_options *options;
    struct issuer *next; /* The issuer of `options->next`. */
    struct issuer_client key_client, code_client;
    struct issuer_wait regular; /* The background job's own fetch. */
    /* The lock protects the remaining members. Only the thread of `key_client` changes them. */
    pthread_rwlock_t lock;
    struct discovery discovery;
    struct json *keys;
    uint64_t fetched_ms, tried_ms; /* These come from clock_boot_ms(), and are 0 at first. */
    struct buf problem;            /* Why the last fetch has failed, or empty. */
};

void issuer_clean_text(struct buf *text)
{
    for (size_t i = 0, len; i < text->len; i += len) {
        unsigned char *at = (unsigned char *)text->data + i;
        len = text_utf8(at, text->len - i);

        /* These are the control characters (C0, DEL and C1), and U+FFFE and U+FFFF. */
        bool is_control = *at < ' ' || *at == 0x7f || (len == 2 && at[0] == 0xc2 && at[1] < 0xa0);
        bool is_noncharacter = len == 3 && at[0] == 0xef && at[1] == 0xbf && at[2] >= 0xbe;
        if (!len || is_control || is_noncharacter || *at == '"') {
            *at = *at == '"' ? '\'' : '?';
            len = 1;
        }
    }
}

/* --- Fetching --- */

/* Returns the key set, or NULL. A set without a usable key is reported in `why`, but is still
 * returned. */
static struct json *fetch(struct issuer *issuer, struct discovery *discovery, struct buf *why)
{
    SCOPED_BUF url = {};
    discovery_add_url(&url, issuer->options);
    SCOPED_JSON *document = issuer_client_call(
        &issuer->key_client, &(struct issuer_request){.url = buf_text(&url)}, why);
    if (!document || !discovery_read(discovery, document, issuer->options, why))
        return NULL;

    struct json *keys = issuer_client_call(
        &issuer->key_client, &(struct issuer_request){.url = discovery->keys_url}, why);
    if (keys && !jws_has_usable_key(keys))
        buf_addf(why, "%s has no key for " JWS_ALGORITHMS ", or only RSA keys below 2,048 bits",
                 discovery->keys_url);

    if (json_is_list(json_member(keys, "keys")))
        return keys;
    json_free(keys);
    return NULL;
}

/* Fetches the keys and updates the cache, on the thread of `key_client`. After a failure, the
 * previous keys stay. */
static void run_refresh(void *arg)
{
    struct issuer *issuer = ((struct issuer_wait *)arg)->issuer;
    struct discovery discovery;
    SCOPED_BUF problem = {};
    if (issuer->tried_ms && clock_boot_ms() < issuer->tried_ms + PAUSE_MS)
        return;

    struct json *keys = fetch(issuer, &discovery, &problem);
    issuer_clean_text(&problem);

    /* Log only a change, because a failed fetch is repeated every few seconds. */
    if (problem.len && !buf_equal(&problem, &issuer->problem) && !issuer->timed.stopped)
        log_event(LOG_WARN, "oidc", "event=issuer-unavailable error=\"%s\" issuer=%s", problem.data,
                  issuer->options->issuer);
    else if (!problem.len && (issuer->problem.len || !issuer->tried_ms))
        log_event(LOG_INFO, "oidc", "event=issuer-read issuer=%s", issuer->options->issuer);

    SCOPED_WRITE_LOCK(&issuer->lock);
    issuer->tried_ms = clock_boot_ms();
    buf_assign(&issuer->problem, &problem);
    if (keys) {
        json_free(issuer->keys);
        issuer->keys = keys;
        issuer->discovery = discovery;
        issuer->fetched_ms = issuer->tried_ms;
    }
}

static void refreshed(void *arg)
{
    struct issuer_wait *wait = arg;
    wait->done(wait->arg);
}

bool issuer_refresh(struct issuer *issuer, struct issuer_wait *wait)
{
    wait->issuer = issuer;
    wait->job.run = run_refresh;
    wait->job.done = refreshed;
    wait->job.arg = wait;
    return pool_submit(issuer->key_client.pool, &wait->job);
}

/* --- The job --- */

static void set_timer(void *arg)
{
    struct issuer *issuer = arg;
    issuer->timed.running = false;
    if (!issuer->timed.stopped)
        loop_timer_set(issuer->timed.timer, PAUSE_MS / 5);
}

static void tick(void *arg)
{
    struct issuer *issuer = arg;

    (void)pthread_rwlock_rdlock(&issuer->lock);
    bool is_due =
        !issuer->tried_ms ||
        clock_boot_ms() >= issuer->tried_ms + (issuer->problem.len ? PAUSE_MS : REFRESH_MS);
    (void)pthread_rwlock_unlock(&issuer->lock);

    issuer->timed.running = false;
    if (is_due)
        issuer->timed.running = issuer_refresh(issuer, &issuer->regular);
    if (!issuer->timed.running)
        set_timer(issuer);
}

/* Warns of a value that may be meant as a list. It is not split, because a space is valid there,
 * and each part would admit further tokens. */
static void warn_of_spaces(const char *option, const struct option_list *values)
{
    for (size_t i = 0; i < values->count; i++)
        if (strpbrk(values->items[i], " \t"))
            log_event(LOG_WARN, "oidc",
                      "event=value-with-space option=%s advice=\"'%s' counts as one value. If you "
                      "mean several, separate them with commas\"",
                      option, values->items[i]);
}

/* Creates the issuer for `options`, and those for all extra issuers that are linked to it. */
static struct issuer *new_issuers(struct worker *worker, const struct oidc_options *options)
{
    struct issuer *issuer = timed_job_new(sizeof *issuer, worker, tick, 0);

    /* A flood of tokens must not keep the thread from replacing the keys. */
    issuer->lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
    issuer->options = options;

    if (options_list_has(&options->audiences, "account"))
        log_event(
            LOG_WARN, "oidc",
            "event=shared-audience issuer=%s advice=\"Keycloak gives the audience 'account' to the "
            "tokens of every application. Name your clients in --oidc-party instead\"",
            options->issuer);

    issuer->regular =
        (struct issuer_wait){.job.loop = worker->loop, .done = set_timer, .arg = issuer};

    /* Only the main issuer, which has no ID, redeems the console's codes. */
    bool ok = issuer_client_open(&issuer->key_client, options, WAITING_MAX);
    if (ok && !*options->id)
        ok = issuer_client_open(&issuer->code_client, options, CODES_MAX);
    if (ok && !options->ca)
        http_tls_load_system_cas();
    if (ok && options->next) {
        issuer->next = new_issuers(worker, options->next);
        ok = issuer->next != NULL;
    }

    if (!ok) {
        issuer_free(issuer);
        return NULL;
    }
    return issuer;
}

struct issuer *issuer_new(struct worker *worker)
{
    const struct oidc_options *options = &worker->master->config->oidc;
    warn_of_spaces("oidc-audience", &options->audiences);
    warn_of_spaces("oidc-party", &options->parties);
    return new_issuers(worker, options);
}

void issuer_stop(void *arg)
{
    for (struct issuer *issuer = arg; issuer; issuer = issuer->next) {
        timed_job_stop(issuer);
        issuer_client_interrupt(&issuer->key_client);
        issuer_client_interrupt(&issuer->code_client);
    }
}

bool issuer_idle(const void *arg)
{
    const struct issuer *issuer = arg;
    while (issuer && timed_job_idle(issuer))
        issuer = issuer->next;
    return !issuer;
}

void issuer_free(void *arg)
{
    for (struct issuer *issuer = arg, *next; issuer; issuer = next) {
        next = issuer->next;
        issuer_client_close(&issuer->code_client);
        issuer_client_close(&issuer->key_client);
        json_free(issuer->keys);
        buf_free(&issuer->problem);
        (void)pthread_rwlock_destroy(&issuer->lock);
        timed_job_free(issuer);
    }
}

struct issuer *issuer_find(struct issuer *first, const struct oidc_options *options)
{
    while (first->options != options)
        first = first->next;
    return first;
}

/* --- Reading the cache --- */

static bool is_current(const struct issuer *issuer)
{
    return issuer->keys && clock_boot_ms() < issuer->fetched_ms + OUTDATED_MS;
}

bool issuer_discovery(struct issuer *issuer, struct discovery *discovery)
{
    SCOPED_READ_LOCK(&issuer->lock);
    bool ok = is_current(issuer);
    *discovery = issuer->discovery;
    return ok;
}

enum jws_result issuer_verify(struct issuer *issuer, const struct jws *jws)
{
    SCOPED_READ_LOCK(&issuer->lock);
    return jws_verify(jws, is_current(issuer) ? issuer->keys : NULL);
}

bool issuer_add_problem(struct issuer *issuer, struct buf *why)
{
    SCOPED_READ_LOCK(&issuer->lock);
    bool has_problem = issuer->problem.len;
    buf_adds(why, buf_text(&issuer->problem));
    return has_problem;
}

struct issuer_client *issuer_code_client(struct issuer *issuer)
{
    return &issuer->code_client;
}
