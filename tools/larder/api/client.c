/*
 * Implements the client that all commands use to send requests to a master; see client.h.
 *
 * The client has a list of masters, and uses one of them, the current master, until it stops
 * responding. A master that is down therefore costs one timeout, instead of one per request.
 *
 * A request may take minutes, and a suspended master still accepts connections, so a request's
 * timeout would detect such a master too late. If a master has not responded in the last few
 * seconds, the client therefore first sends it a probe: GET /admin/health, with a short timeout. A
 * failed request moves on to the next master only if no connection could be made. After any other
 * failure, the request may have taken effect, and its body may have been consumed.
 *
 * The response to a probe also names the master's release. A master of an old release fails its
 * probe, because it might ignore a part of a request, or leave out a part of a response.
 *
 * If a request is redirected to another shard, that shard's master gets only this one request and
 * does not become the current master.
 *
 * This file also formats the errors of failed requests, so that all commands report them in the
 * same way.
 */
#include "tools/larder/api/client.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/options/options.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/format/objects/key.h"
#include "common/http/client/http_client.h"
#include "common/http/client/http_fetch.h"
#include "common/http/client/http_signing.h"
#include "common/http/http_tls.h"
#include "common/protocol/encrypted_reads.h"
#include "common/protocol/headers.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_health.h"
#include "tools/larder/api/old_release.h"
#include "tools/larder/terminal/access_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/proxy.h"

/* RESPONSE_MS is long because a request that has to scan a large index can take minutes. */
enum {
    MASTERS_MAX = 16,
    CONNECT_MS = 3000,
    RESPONSE_MS = 300 * 1000,
    /* If there are several masters, a probe has these timeouts for name resolution, connecting and
       the response. */
    PROBE_DNS_MS = 2000,
    PROBE_CONNECT_MS = 1000,
    PROBE_MS = 2000,
    PROBE_ALONE_MS = 10 * 1000, /* A probe's response timeout if there is only one master. */
    ALIVE_MS = 3000,            /* A master is not probed for this long after it has responded. */
    DOWN_MS = 250, /* After all probes have failed, requests fail immediately for this long. */
    /* The longest wait for a leader. An election takes --session-ttl, which is 10 seconds by
     * default. */
    ELECTION_MS = 30 * 1000,
    ELECTION_PAUSE_MS = 250,
    HOPS = 8, /* The most redirects between shards before a request starts over. */
    RETRIES = 9,
    RETRY_PAUSE_MS = 50,    /* The pause before the first retry; it doubles each time. */
    GIVE_UP_MS = 25 * 1000, /* Retries stop once no master has responded for this long. */
    WHY_SIZE = 300
};

struct failure {
    enum http_fault fault;
    bool is_old; /* The master has responded, but runs an old release. */
    char why[WHY_SIZE];
};

/* A client's copy of its struct client_credentials. */
struct identity {
    struct buf access_key, secret_key;
    bool has_secret;
    struct cluster_secret secret;
    int ca_fd; /* A file in memory with the CA certificates, or -1. */
    char ca_path[32];
    struct http_tls_files tls; /* `ca` is `ca_path`, or NULL. */
};

struct client {
    struct http_fetcher *fetcher;
    struct identity *identity;      /* If this is NULL, the settings of the process apply. */
    const char *scheme;             /* "http://" or "https://". */
    char *masters[MASTERS_MAX + 1]; /* URLs such as "http://host:port", followed by NULL. */
    size_t count;
    size_t current;                       /* The index of the current master. */
    struct failure failures[MASTERS_MAX]; /* Each master's most recent failure. */
    /* The current master needs no probe until this time, on the clock of loop_now_ms(). */
    uint64_t alive_until;
    uint64_t down_until; /* All masters are assumed to be down until this time. */
    uint64_t down_since; /* The time since which all probes have failed, or 0. */
    const char *post_headers[2];
    /* The last request failed, but may have been carried out, and is not harmless to repeat. */
    bool outcome_unknown;
    bool sharded; /* Whether the current master's last response showed that the store has shards. */
    /* The URL of the other shard's master that got the last request, or "" if the current master
     * got it. */
    char other[WHY_SIZE];
    struct failure other_failure; /* The failure of the last probe of `other`, if any. */
    /* The URLs of other shards' masters that passed a probe, each followed by '/'. */
    struct buf alive_others;
    uint64_t alive_others_until; /* The time at which `alive_others` expires. */
};

/* --- The identity --- */

static bool load_ca(struct identity *identity, const char *ca)
{
    identity->ca_fd = memfd_create("larder", MFD_CLOEXEC);
    if (identity->ca_fd < 0 || durable_write_all(identity->ca_fd, ca, strlen(ca))) {
        output_error("cannot create a temporary file: %s", strerror(errno));
        return false;
    }

    (void)snprintf(identity->ca_path, sizeof identity->ca_path, "/proc/self/fd/%d",
                   identity->ca_fd);
    identity->tls.ca = identity->ca_path;

    char why[HTTP_TLS_WHY_SIZE];
    if (http_tls_check_files(&identity->tls, "", "--tls-ca", why))
        return true;
    output_error("cannot use the store's CA certificate: %s", why);
    return false;
}

/* Prints an error and returns false on failure. */
static bool take_credentials(struct client *client, const struct client_credentials *credentials)
{
    struct identity *identity = xcalloc(1, sizeof *identity);
    identity->ca_fd = -1;
    client->identity = identity;

    char why[SECRET_WHY];
    identity->has_secret = credentials->secret_file && *credentials->secret_file;
    if (identity->has_secret && !secret_read(&identity->secret, credentials->secret_file, why)) {
        output_error("%s", why);
        return false;
    }

    if (credentials->access_key && credentials->secret_key) {
        buf_adds(&identity->access_key, credentials->access_key);
        buf_adds(&identity->secret_key, credentials->secret_key);
    }
    return credentials->ca && *credentials->ca ? load_ca(identity, credentials->ca) : true;
}

static void identity_free(struct identity *identity)
{
    if (!identity)
        return;

    if (identity->ca_fd >= 0)
        (void)close(identity->ca_fd);
    buf_free(&identity->access_key);
    buf_free(&identity->secret_key);
    explicit_bzero(&identity->secret, sizeof identity->secret);
    free(identity);
}

static bool sign_as(void *arg, struct buf *lines, const struct http_head *head)
{
    const struct identity *identity = arg;
    if (identity->has_secret)
        return secret_sign(&identity->secret, lines, head);
    if (identity->access_key.len)
        return access_key_sign(identity->access_key.data, buf_text(&identity->secret_key), NULL,
                               lines, head);
    return true;
}

/* Makes a call with the client's signature and CAs. */
static enum status fetch(struct client *client, struct http_call_spec spec)
{
    struct identity *identity = client->identity;
    if (!identity)
        return http_fetch(client->fetcher, &spec);

    spec.tls_files = &identity->tls;
    spec.trusts_system_cas = !identity->tls.ca;

    struct http_signing_override outer = http_signing_override(sign_as, identity);
    enum status st = http_fetch(client->fetcher, &spec);
    http_signing_override(outer.sign, outer.arg);
    return st;
}

const struct cluster_secret *client_secret(const struct client *client)
{
    if (!client->identity)
        return secret_of_process();
    return client->identity->has_secret ? &client->identity->secret : NULL;
}

char *client_ca_file(const struct client *client)
{
    return client->identity ? client->identity->tls.ca : NULL;
}

/* --- The list of masters --- */

/* Returns the length of the client's scheme if `url` starts with it, and otherwise 0. */
static size_t scheme_length(const struct client *client, const char *url)
{
    size_t len = strlen(client->scheme);
    return strncmp(url, client->scheme, len) == 0 ? len : 0;
}

/* Returns NULL, or the reason why the text is not the address of a master of this client. */
static const char *parse_master(const struct client *client, struct address *address,
                                const char *text, size_t len)
{
    if (client->count == MASTERS_MAX)
        return "at most 16 masters can be listed";
    if (!client->identity)
        return address_parse(address, text, len, 0);

    const char *why = address_parse(address, text, len, ADDRESS_ANY_SCHEME);
    const char *wanted = scheme_length(client, "https://") ? "https" : "http";
    if (!why && *address->scheme && strcmp(address->scheme, wanted) != 0)
        return "it has the wrong scheme";
    return why;
}

/* Appends a master to the list. All masters use the same URL scheme. Prints an error and returns
 * false on failure. */
static bool add_master(struct client *client, const char *text, size_t len)
{
    struct address address;
    const char *why = parse_master(client, &address, text, len);
    if (why) {
        /* Redact the rest of the list, and not just this entry. If a password contains a comma, the
         * entry ends in the middle of the password. options_redact() recognizes a password by the
         * '@' after it, so it would not find one in the entry alone. */
        const char *shown = options_redact(text);
        output_error("'%.*s' is not a valid master address: %s. Use %sHOST:PORT",
                     (int)(shown == text ? len : strlen(shown)), shown, why, client->scheme);
        return false;
    }

    client->masters[client->count++] =
        xasprintf("%s%.*s", client->scheme, address.len, address.text);
    return true;
}

/* Adds the masters in a comma-separated list. Empty entries are skipped, so an extra comma is
 * harmless. */
static bool add_masters(struct client *client, const char *list)
{
    bool good = true;
    while (*list && good) {
        size_t len = strcspn(list, ",");
        if (len > strspn(list, " \t"))
            good = add_master(client, list, len);
        list += len + (list[len] == ',');
    }

    if (good && !client->count)
        output_error("the list of masters is empty. Use -m %sHOST:PORT", client->scheme);
    return good && client->count;
}

void client_free(struct client *client)
{
    if (!client)
        return;

    for (size_t i = 0; i < client->count; i++)
        free(client->masters[i]);
    http_fetcher_free(client->fetcher);
    identity_free(client->identity);
    buf_free(&client->alive_others);
    free(client);
}

const char *const *client_masters(struct client *client)
{
    char *first = client->masters[client->current];
    memmove(client->masters + 1, client->masters, client->current * sizeof first);
    client->masters[0] = first;
    client->current = 0;
    return (const char *const *)client->masters;
}

const char *client_responder(const struct client *client)
{
    return client->other[0] ? client->other : client->masters[client->current];
}

void client_raise_fd_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

unsigned client_affordable_threads(unsigned wanted)
{
    /* A download's thread has 18 open with three volumes, and a connection to each further one. */
    enum { DESCRIPTORS_PER_THREAD = 32 };
    struct rlimit limit;
    client_raise_fd_limit();
    if (getrlimit(RLIMIT_NOFILE, &limit))
        return wanted;

    rlim_t affordable = MAX(limit.rlim_cur / DESCRIPTORS_PER_THREAD, 1);
    return (unsigned)MIN(affordable, wanted);
}

/* Returns whether the last response is an error that leaves open if the change was made. A master
 * says so in a header. A proxy returns 502 or 504 if it has lost the master's response. */
static bool response_leaves_outcome_open(const struct client *client)
{
    int http = client_status(client);
    return client_header(client, HEADER_OUTCOME) ||
           ((http == 502 || http == 504) && !client_header(client, HEADER_REQUEST_ID));
}

/* Sends one request to the master with the URL `master`, without following redirects. */
static enum status send_to(struct client *client, const char *master, struct http_call_spec spec,
                           const char *path)
{
    SCOPED_BUF url = {};
    buf_addf(&url, "%s%s", master, path);
    spec.url = buf_text(&url);
    if (!spec.connect_timeout_ms)
        spec.connect_timeout_ms = CONNECT_MS;

    enum status st = fetch(client, spec);
    if (http_is_harmless_to_repeat(&spec))
        client->outcome_unknown = false;
    else if (st)
        client->outcome_unknown = http_may_have_arrived(st);
    else
        client->outcome_unknown = response_leaves_outcome_open(client);
    return st;
}

/* --- Finding a master that responds --- */

/* The result of probing an address. */
enum found {
    FOUND_NOTHING, /* No server responded, or only a master of an old release. */
    FOUND_MASTER,
    /* A volume server, an S3 port or an unrelated server responded. No data may be sent to it. */
    FOUND_OTHER_SERVER
};

/* Describes an S3 port. Other S3 servers do not report a native port. */
static void describe_s3_port(const struct client *client, char why[WHY_SIZE])
{
    const char *header = client_header(client, HEADER_NATIVE_PORT);
    uint64_t port = 0;
    if (header && decimal_parse(header, &port))
        (void)snprintf(why, WHY_SIZE,
                       "that is the S3 port; this command needs the master's native port, %u",
                       (unsigned)port);
    else
        (void)snprintf(why, WHY_SIZE,
                       "that is an S3 port; this command needs the master's native port (its "
                       "--port, 3000 by default)");
}

/* Identifies the server from its response to a probe. A volume server names itself, an S3 port
 * sends x-amz-request-id with any status, and an unrelated server returns 404. Any other response
 * counts as a master's, because an unhealthy master, or a proxy in front of one, may return
 * anything. */
static enum found identify_server(struct client *client, char why[WHY_SIZE])
{
    SCOPED_VOLUME_HEALTH health = {};
    enum found found = FOUND_OTHER_SERVER;
    if (volume_health_read(&health, client_json(client)) == ST_OK)
        (void)snprintf(why, WHY_SIZE, "that is a volume server; its master is %s%s",
                       *health.master ? client->scheme : "unknown", health.master);
    else if (client_header(client, "x-amz-request-id"))
        describe_s3_port(client, why);
    else if (client_status(client) == 404)
        (void)snprintf(why, WHY_SIZE, "that is not a larder master (it has no /admin/health)");
    else
        found = FOUND_MASTER;
    return found;
}

/* Returns true, and fills in `failure`, if a probe did not reach its server, or if that server runs
 * an old release. */
static bool health_failed(const struct client *client, enum status st, struct failure *failure)
{
    const char *why = http_fetch_why(client->fetcher);

    failure->fault = HTTP_FAULT_NONE;
    failure->is_old = !st && old_release_responded(client->fetcher, failure->why);
    if (failure->is_old)
        return true;

    failure->fault = HTTP_FAULT_PROXY;
    if (proxy_is_used() && (st == ST_PEER || st == ST_PEER_TIMEOUT)) {
        (void)snprintf(failure->why, WHY_SIZE, "%s (" HTTP_PROXY_FAULT "it sent no valid response)",
                       why);
    } else if (!st && proxy_sent_error(client->fetcher)) {
        (void)snprintf(failure->why, WHY_SIZE,
                       "no connection (" HTTP_PROXY_FAULT "it responded with HTTP %d)",
                       client_status(client));
    } else {
        failure->fault = http_fetch_fault(client->fetcher);
        (void)snprintf(failure->why, WHY_SIZE, "%s%s", why,
                       st == ST_PEER ? "; another program may be listening on that port" : "");
    }
    return failure->fault != HTTP_FAULT_NONE;
}

/* Probes master `i`, and makes it the current master if the probe succeeds. Even a busy master
 * responds to a probe immediately, so the timeouts can be short. */
static enum found probe_master(struct client *client, size_t i)
{
    bool alone = client->count == 1;
    const struct http_call_spec spec = {.method = "GET",
                                        .name_timeout_ms = alone ? 0 : PROBE_DNS_MS,
                                        .connect_timeout_ms = alone ? CONNECT_MS : PROBE_CONNECT_MS,
                                        .timeout_ms = alone ? PROBE_ALONE_MS : PROBE_MS};
    enum status st = send_to(client, client->masters[i], spec, ROUTE_HEALTH);
    client->alive_until = 0;

    if (health_failed(client, st, &client->failures[i]))
        return FOUND_NOTHING;

    enum found found = identify_server(client, client->failures[i].why);
    if (found == FOUND_MASTER) {
        client->current = i;
        client->sharded = client_header(client, HEADER_SHARD) != NULL;
        client->down_since = 0;
        client->alive_until = loop_now_ms() + ALIVE_MS;
    }
    return found;
}

/* Makes sure that the current master responds, and tries the others in order if it does not.
 * Returns FOUND_OTHER_SERVER only if every address has a server that is not a master. */
static enum found find_master(struct client *client)
{
    enum found result = FOUND_OTHER_SERVER;
    size_t first = client->current;
    if (loop_now_ms() < client->alive_until)
        return FOUND_MASTER;
    if (loop_now_ms() < client->down_until)
        return FOUND_NOTHING;

    for (size_t i = 0; i < client->count; i++) {
        enum found found = probe_master(client, (first + i) % client->count);
        if (found == FOUND_MASTER)
            return found;
        if (found == FOUND_NOTHING)
            result = found;
    }

    if (!client->down_since)
        client->down_since = loop_now_ms();
    client->down_until = loop_now_ms() + DOWN_MS;
    return result;
}

/* Appends why a master of an old release cannot be used. Returns false if the last probes have met
 * no such master. */
static bool explain_old_master(const struct client *client, struct buf *out)
{
    for (size_t i = 0; i < client->count; i++)
        if (client->failures[i].is_old) {
            buf_addf(out, "cannot use the master at %s: %s", client->masters[i],
                     client->failures[i].why);
            return true;
        }
    return false;
}

static struct client *create(const char *masters, const struct client_credentials *credentials,
                             bool *is_old)
{
    *is_old = false;
    struct client *client = xcalloc(1, sizeof *client);

    masters = arguments_master(masters);
    client->scheme = url_scheme();
    if (credentials)
        client->scheme = strcasestr(masters, "https://") ? "https://" : "http://";

    client->fetcher = http_fetcher_new();
    if (!client->fetcher || (credentials && !take_credentials(client, credentials)) ||
        !add_masters(client, masters)) {
        client_free(client);
        return NULL;
    }

    SCOPED_BUF refusal = {};
    enum found found = find_master(client);
    *is_old = found != FOUND_MASTER && explain_old_master(client, &refusal);
    if (!*is_old && found != FOUND_OTHER_SERVER)
        return client;

    if (*is_old)
        output_error("%s", buf_text(&refusal));
    else
        for (size_t i = 0; i < client->count; i++)
            output_error("%s: %s. Specify the master with -m URL or LARDER_MASTER",
                         client->masters[i], client->failures[i].why);
    client_free(client);
    return NULL;
}

struct client *client_new_unless_old(const char *masters, bool *is_old)
{
    return create(masters, NULL, is_old);
}

struct client *client_new_as(const char *masters, const struct client_credentials *credentials)
{
    bool is_old;
    return create(masters, credentials, &is_old);
}

struct client *client_new(const char *masters)
{
    return client_new_as(masters, NULL);
}

void client_skip_master(struct client *client)
{
    client->current = (client->current + 1) % client->count;
    client->alive_until = 0;
}

/* --- Sending requests --- */

/* Makes the master at the start of `url` the current one, and adds it to the list if necessary.
 * Returns false if the URL is invalid or the master does not respond. */
static bool switch_to(struct client *client, const char *url)
{
    size_t scheme = scheme_length(client, url);
    if (!scheme)
        return false;

    size_t len = scheme + strcspn(url + scheme, "/?");
    size_t i = 0;
    while (i < client->count &&
           (strlen(client->masters[i]) != len || strncmp(url, client->masters[i], len) != 0))
        i++;

    if (i == client->count && !add_master(client, url, len))
        return false;

    if (i == client->current && loop_now_ms() < client->alive_until)
        return true;
    return probe_master(client, i) == FOUND_MASTER;
}

static enum status send_to_current(struct client *client, const struct http_call_spec *spec,
                                   const char *path)
{
    client->other[0] = 0;
    enum status st = send_to(client, client_responder(client), *spec, path);
    if (!st)
        client->sharded = client_header(client, HEADER_SHARD) != NULL;

    client->alive_until = st ? 0 : loop_now_ms() + ALIVE_MS;
    struct failure *failure = &client->failures[client->current];
    failure->fault = http_fetch_fault(client->fetcher);
    (void)snprintf(failure->why, WHY_SIZE, "%s", http_fetch_why(client->fetcher));
    return st;
}

/*
 * Handles a 307 by which a follower redirects to the leader. Returns ST_OK if the caller should
 * send the request again, and ST_NOT_LEADER if there is still no leader at the time `until`.
 *
 * During an election, followers may redirect to the failed leader or to each other. This function
 * therefore pauses if the target does not respond, or if the request was already `redirected`.
 */
static enum status follow_redirect(struct client *client, bool redirected, uint64_t until)
{
    const char *location = client_header(client, "Location");
    if (!location)
        return ST_PEER;

    char *url = xstrdup(location); /* The next request frees the header. */
    bool responds = switch_to(client, url);
    bool settled = responds && !redirected;
    free(url);

    if (!settled && loop_now_ms() > until)
        return ST_NOT_LEADER;
    if (!settled)
        interrupt_sleep(ELECTION_PAUSE_MS);
    return interrupt_seen() ? ST_CLOSED : ST_OK;
}

/*
 * Returns the shard that sent the last response, or 0. The header has the shard's number, and then
 * the version of the shard list.
 */
static unsigned long shard_of_response(const struct client *client)
{
    const char *header = client_header(client, HEADER_SHARD);
    return header ? strtoul(header, NULL, 10) : 0;
}

/*
 * Sets `other` to the master that the last response redirects to. Returns false if that master does
 * not respond.
 *
 * `home` is the shard of the current master. If the target is in that same shard, it is the shard's
 * leader, and it also becomes the current master.
 */
static bool switch_shard(struct client *client, unsigned long home)
{
    const struct http_call_spec health = {.method = "GET", .timeout_ms = PROBE_MS};
    const char *url = client_header(client, "Location");
    size_t scheme = url ? scheme_length(client, url) : 0;
    char entry[WHY_SIZE + 1];

    client->other_failure = (struct failure){.fault = HTTP_FAULT_NONE};
    if (!scheme)
        return false;

    (void)snprintf(client->other, WHY_SIZE, "%s%.*s", client->scheme,
                   (int)strcspn(url + scheme, "/?"), url + scheme);
    (void)snprintf(entry, sizeof entry, "%s/", client->other);

    /* Skip the probe if this master has passed one recently. */
    if (loop_now_ms() >= client->alive_others_until) {
        buf_clear(&client->alive_others);
        client->alive_others_until = loop_now_ms() + ALIVE_MS;
    }
    if (strstr(buf_text(&client->alive_others), entry))
        return true;

    enum status st = send_to(client, client->other, health, ROUTE_HEALTH);
    if (health_failed(client, st, &client->other_failure))
        return false;
    if (shard_of_response(client) == home)
        return switch_to(client, entry);
    buf_adds(&client->alive_others, entry);
    return true;
}

/* Follows redirects between shards. Returns ST_SHARD_UNAVAILABLE if they form a loop or lead to an
 * unreachable master. In that case, the request has had no effect. */
static enum status follow_shards(struct client *client, const struct http_call_spec *spec,
                                 const char *path)
{
    unsigned long home = shard_of_response(client);
    for (int hop = 0; hop < HOPS; hop++) {
        if (!switch_shard(client, home))
            break;

        enum status st = send_to(client, client_responder(client), *spec, path);
        if (st || client_status(client) != 307)
            return st == ST_UNAVAILABLE ? ST_SHARD_UNAVAILABLE : st;
    }
    return ST_SHARD_UNAVAILABLE;
}

/* Returns whether the request can follow a redirect, which is not so if its body is streamed. */
static bool can_follow(const struct http_call_spec *spec)
{
    return !spec->has_body || spec->body;
}

/* Sends a request, failing over to other masters and following redirects as needed. */
static enum status send_following(struct client *client, const struct http_call_spec *spec,
                                  const char *path)
{
    uint64_t until = loop_now_ms() + ELECTION_MS;
    size_t failovers = 0;
    bool redirected = false;
    enum status st = ST_OK;

    while (!st) {
        if (find_master(client) != FOUND_MASTER)
            return interrupt_seen() ? ST_CLOSED : ST_UNAVAILABLE;
        st = send_to_current(client, spec, path);

        /* No connection was made, so none of the body has been consumed. */
        if (st == ST_UNAVAILABLE && failovers < client->count) {
            failovers++;
            st = ST_OK;
        } else if (st || client_status(client) != 307 || !can_follow(spec)) {
            break;
        } else if (!client->sharded) {
            st = follow_redirect(client, redirected, until);
            redirected = true;
        } else {
            st = follow_shards(client, spec, path);
            if (st != ST_SHARD_UNAVAILABLE || loop_now_ms() > until)
                break;
            /* Pause and start over. The shards detect a failed master within seconds, and then stop
             * redirecting to it. */
            interrupt_sleep(ELECTION_PAUSE_MS);
            st = interrupt_seen() ? ST_CLOSED : ST_OK;
        }
    }
    return st;
}

static const struct http_call_spec harmless_post = {
    .method = "POST", .repeatable = true, .timeout_ms = RESPONSE_MS};

/* A streamed body can be sent only once, so its request cannot follow a redirect. In a store with
 * shards, this function therefore first finds the key's shard by sending a POST without a body. The
 * POST needs the same permission as the real request, and is redirected in the same way. The key's
 * shard rejects it with 405 and changes nothing. */
enum status client_send(struct client *client, const struct http_call_spec *spec, const char *path)
{
    client->outcome_unknown = false;
    if (!client->sharded || can_follow(spec))
        return send_following(client, spec, path);

    enum status st = send_following(client, &harmless_post, path);
    if (st || client_status(client) != 405)
        return st;

    st = send_to(client, client_responder(client), *spec, path);
    return st == ST_UNAVAILABLE ? ST_SHARD_UNAVAILABLE : st;
}

void client_note_incomplete(struct client *client)
{
    client->outcome_unknown = false;
}

bool client_should_retry(const struct client *client, enum status st, unsigned *tries)
{
    int http = st ? status_http(st) : client_status(client);
    bool transient = http == 307 || http == 409 || http == 502 || http == 503;
    bool expired = client->down_since && loop_now_ms() - client->down_since >= GIVE_UP_MS;

    /* Waiting cannot help if every master is unreachable because of a wrong configuration. */
    bool misconfigured = st == ST_UNAVAILABLE;
    for (size_t i = 0; i < client->count; i++)
        misconfigured &=
            client->failures[i].is_old || http_fault_is_misconfiguration(client->failures[i].fault);

    if (!transient || client->outcome_unknown || expired || misconfigured || *tries == RETRIES)
        return false;

    interrupt_sleep((unsigned)RETRY_PAUSE_MS << *tries);
    (*tries)++;
    return !interrupt_seen();
}

enum status client_key_send(struct client *client, const struct http_call_spec *spec,
                            const struct key *key, const char *query)
{
    SCOPED_BUF path = {};
    key_encode(&path, key->bytes, key->len);
    buf_adds(&path, query);
    return client_send(client, spec, buf_text(&path));
}

enum status client_send_retrying(struct client *client, const struct http_call_spec *spec,
                                 const struct key *key, const char *query)
{
    enum status st;
    unsigned tries = 0;
    do
        st = client_key_send(client, spec, key, query);
    while (client_should_retry(client, st, &tries));
    return st;
}

/* A follower redirects any POST to the leader, and following that redirect makes the leader the
 * current master. This POST has no effect on the leader. */
enum status client_follow_to_leader(struct client *client)
{
    return client_send(client, &harmless_post, ROUTE_HEALTH);
}

/* Stores the leader's URL in `url`. Leaves it empty if no leader is named, as with a single
 * master. */
static enum status fetch_leader_url(struct client *client, struct buf *url)
{
    enum status st =
        client_request(client, "GET", client->sharded ? ROUTE_STATUS "?own" : ROUTE_STATUS);

    /* If the access key may not read the status, follow a redirect instead. `url` stays empty. */
    if (!st && (client_status(client) == 401 || client_status(client) == 403))
        st = client_follow_to_leader(client);

    SCOPED_STATUS status = {};
    buf_clear(url);
    bool has_status = store_status_take(&status, st ? NULL : client_json(client));
    if (has_status && *status.cluster.leader)
        buf_addf(url, "%s%s", client->scheme, status.cluster.leader);
    return st;
}

/* The status may name a leader that does not respond. The other masters will then soon elect a new
 * one, so this function waits up to ELECTION_MS for the new leader. */
void client_find_leader(struct client *client)
{
    SCOPED_BUF url = {};
    uint64_t until = loop_now_ms() + ELECTION_MS;
    bool lost = false; /* Whether a leader was named, but did not respond. */
    for (;;) {
        enum status st = fetch_leader_url(client, &url);
        bool expects_leader = url.len || lost;
        if (st || !expects_leader)
            break;
        if (url.len && switch_to(client, buf_text(&url)))
            break;

        lost = true;
        if (loop_now_ms() > until || interrupt_seen())
            break;
        interrupt_sleep(ELECTION_PAUSE_MS);
    }
}

enum status client_request(struct client *client, const char *method, const char *path)
{
    const struct http_call_spec spec = {.method = method, .timeout_ms = RESPONSE_MS};
    return client_send(client, &spec, path);
}

struct json *client_get_json(struct client *client, const char *path, enum status *st)
{
    enum status result = client_request(client, "GET", path);
    if (st)
        *st = result;
    return !result && client_status(client) == 200 ? client_json(client) : NULL;
}

struct json *client_key_get_json(struct client *client, const struct key *key, const char *query,
                                 enum status *st)
{
    SCOPED_BUF path = {};
    key_encode(&path, key->bytes, key->len);
    buf_adds(&path, query);
    return client_get_json(client, buf_text(&path), st);
}

struct json *client_expect_json(struct client *client, const char *path, const char *action,
                                enum status *st)
{
    enum status result;
    struct json *json = client_get_json(client, path, &result);
    if (!json)
        result = client_explain(client, result, action, NULL);
    if (st)
        *st = result;
    return json;
}

void client_set_post_header(struct client *client, const char *header)
{
    client->post_headers[0] = header;
}

enum status client_post(struct client *client, const char *path, const char *text)
{
    const struct http_call_spec spec = {.method = "POST",
                                        .headers = client->post_headers,
                                        .has_body = text != NULL,
                                        .body_length = text ? (int64_t)strlen(text) : 0,
                                        .body = text,
                                        .timeout_ms = RESPONSE_MS};
    return client_send(client, &spec, path);
}

enum status client_key_request(struct client *client, const char *method, const struct key *key,
                               const char *query)
{
    const struct http_call_spec spec = {.method = method, .timeout_ms = RESPONSE_MS};
    return client_key_send(client, &spec, key, query);
}

uint64_t client_map_number(const struct client *client)
{
    const char *header = client_header(client, HEADER_SHARD);
    return header ? strtoull(header + strcspn(header, " "), NULL, 10) : 0;
}

int client_status(const struct client *client)
{
    return http_fetch_status(client->fetcher);
}

const char *client_header(const struct client *client, const char *name)
{
    return http_fetch_header(client->fetcher, name);
}

void client_each_header(const struct client *client,
                        void (*fn)(void *arg, const char *name, const char *value), void *arg)
{
    http_fetch_each_header(client->fetcher, fn, arg);
}

const char *client_body(const struct client *client, size_t *len)
{
    return http_fetch_body(client->fetcher, len);
}

bool client_refused(const struct client *client, enum refusal refusal)
{
    return refusal_matches(refusal, client_header(client, HEADER_ERROR));
}

struct json *client_json(const struct client *client)
{
    size_t len;
    const char *text = client_body(client, &len);
    return json_parse(text, len, NULL);
}

/* --- Error messages --- */

/* larder's servers describe an error in one line of text. HTML from a proxy and JSON are not worth
 * showing. The text is cut at the first control character, which could disturb the terminal. */
bool client_reason(const struct client *client, struct buf *out)
{
    enum { REASON_MAX = 1200 }; /* The master's health summary and its advice fit. */
    size_t len;
    const char *body = client_body(client, &len);
    size_t n = 0;
    while (n < len && n < REASON_MAX && !iscntrl((unsigned char)body[n]))
        n++;

    if (n == 0 || body[0] == '<' || body[0] == '{')
        return false;
    buf_add(out, body, n);
    return true;
}

/* A client with its own identity may belong to another store than the one on this machine. */
static const char *advice_for(const struct client *client, enum http_fault fault)
{
    bool is_closed_here = fault == HTTP_FAULT_PORT_CLOSED && !client->identity;
    if (is_closed_here && local_config_is_service() && !local_config_is_image())
        return ". Start it, or find out why it has stopped with 'systemctl status larder-server'";
    if (is_closed_here && local_config_awaits_store())
        return ". Start it, or specify its address with -m URL or LARDER_MASTER. If this machine "
               "has no store yet, create one with 'larder init DIR...'";
    if (is_closed_here && local_config_is_image())
        return ". If the store runs in another container, run this command there, with 'docker "
               "exec'. Otherwise, start it, or specify its address with -m URL or LARDER_MASTER";
    if (fault == HTTP_FAULT_PORT_CLOSED)
        return ". Start it, or specify its address with -m URL or LARDER_MASTER";
    if (fault == HTTP_FAULT_NAME)
        return ". The host name could not be resolved: check its spelling in -m URL or "
               "LARDER_MASTER, and this machine's DNS settings";
    if (fault == HTTP_FAULT_UNREACHABLE)
        return ". Check the address in -m URL or LARDER_MASTER, that its machine is up, and that "
               "no firewall blocks the port";
    if (fault == HTTP_FAULT_TIMEOUT)
        return ". It accepts connections but does not respond: check whether it is suspended or "
               "overloaded, or name another master with -m URL";
    return ". Check the address in -m URL or LARDER_MASTER, and the master's log";
}

/*
 * Appends why each master has failed, and advice. A master that has rejected this client is
 * `running`, so the user is not told to start it.
 */
static void explain_no_master(const struct client *client, struct buf *out)
{
    const char *advice = "";
    enum http_fault first = client->failures[0].fault;
    bool proxy_failed = false, running = false;

    for (size_t i = 0; i < client->count; i++) {
        proxy_failed |= client->failures[i].fault == HTTP_FAULT_PROXY;
        running |= http_fault_is_rejection(client->failures[i].fault);
        if (!*advice)
            advice = proxy_advice(client->failures[i].fault);
    }

    if (proxy_failed)
        buf_adds(out, ": the request failed at the proxy for");
    else if (running)
        buf_adds(out, ": cannot use the master at");
    else
        buf_adds(out, ": no master responds at");
    for (size_t i = 0; i < client->count; i++)
        buf_addf(out, "%s %s: %s", i ? "," : "", client->masters[i], client->failures[i].why);

    if (!proxy_failed && !running)
        buf_adds(out, advice_for(client, first));
    buf_adds(out, advice);

    /* The remaining advice is about settings of the process. */
    if (client->identity)
        return;
    if (first == HTTP_FAULT_OTHER_STORE &&
        (getenv("LARDER_TLS_CA") || !local_config_lists(client->masters[0])))
        buf_adds(out, ". If the store was restored, set LARDER_TLS_CA or --tls-ca to its new CA");

    size_t unadvised = out->len;
    if (running)
        local_config_advise(out);
    bool is_advised = out->len != unadvised;
    if (!is_advised && !local_config_master() &&
        (first == HTTP_FAULT_TLS_ONLY || first == HTTP_FAULT_UNKNOWN_CA))
        buf_adds(out, ". If 'larder server' runs the store on this machine, use --store DIR");
}

void client_why(const struct client *client, enum status st, struct buf *out)
{
    SCOPED_BUF reason = {};
    const char *master = client_responder(client);
    const struct failure *other = &client->other_failure;

    if (st == ST_UNAVAILABLE && explain_old_master(client, &reason)) {
        buf_addf(out, ": %s", buf_text(&reason));
    } else if (st == ST_UNAVAILABLE) {
        explain_no_master(client, out);
    } else if (st == ST_PEER_TIMEOUT) {
        buf_addf(out, ": %s did not respond in time", master);
    } else if (st == ST_PEER) {
        buf_addf(out, ": the connection to %s was lost%s", master,
                 client->outcome_unknown ? "" : "; try again");
    } else if (st == ST_SHARD_UNAVAILABLE && (other->is_old || other->fault == HTTP_FAULT_PROXY ||
                                              http_fault_is_rejection(other->fault))) {
        buf_addf(out, ": the request was redirected to the master at %s: %s%s", master, other->why,
                 proxy_advice(other->fault));
    } else if (st == ST_SHARD_UNAVAILABLE) {
        buf_addf(out,
                 ": the request was redirected to the master at %s, which is unreachable from here "
                 "or keeps redirecting; check 'larder status' and that master's --advertise%s",
                 master, proxy_advice(other->fault));
    } else if (st) {
        buf_addf(out, ": %s", status_text(st));
    } else {
        int http = client_status(client);
        buf_addf(out, ": %s responded with %d (%s)", master, http, status_reason(http));
        if (client_reason(client, &reason))
            buf_addf(out, ": %s", buf_text(&reason));
        else if (http == 400 && client_header(client, HEADER_ENCRYPTED_SIZE))
            buf_addf(out, ": %s", status_text(ST_NEEDS_KEY));

        if (client_header(client, HEADER_CONSOLE))
            buf_adds(out, "; that is the console's port. This command needs the master's native "
                          "port (3000 by default)");
        else if (http == 401 && !client->identity)
            local_config_advise(out);
        else if ((http == 307 || http == 409) && !strstr(buf_text(&reason), "try again"))
            buf_adds(out, "; try again in a moment");
        else if (http == 503 && !client_refused(client, REFUSAL_SHARD_UNAVAILABLE) &&
                 !strstr(buf_text(&reason), "'larder status'"))
            buf_adds(out, "; 'larder status' shows the cause");
    }

    const char *unknown = status_text(ST_OUTCOME_UNKNOWN);
    if (client->outcome_unknown && !strstr(buf_text(&reason), unknown))
        buf_addf(out, "; %s", unknown);
}

enum status client_explain(const struct client *client, enum status st, const char *action,
                           const struct key *key)
{
    SCOPED_BUF text = {};
    if (st == ST_CLOSED && interrupt_seen())
        return st; /* The command itself reports the interruption. */

    buf_adds(&text, action);
    if (key) {
        buf_addc(&text, ' ');
        key_encode(&text, key->bytes, key->len);
    }

    client_why(client, st, &text);
    output_error("could not %s", buf_text(&text));
    return st ? st : ST_PEER;
}
