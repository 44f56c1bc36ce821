/*
 * Parses and validates the options of larder-master.
 *
 * The table below gives each option's name, range and help text. common/base/options/options.c uses
 * the table to parse and check single options. The rest of this file normalizes addresses and
 * checks combinations of options.
 */
#include "master/config.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/access/accounts/account_merge.h"
#include "common/access/oidc_extra.h"
#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/cores.h"
#include "common/base/files/durable.h"
#include "common/base/options/options_groups.h"
#include "common/base/text.h"
#include "common/format/erasure/code_option.h"
#include "common/format/network/address.h"
#include "common/format/network/origin.h"
#include "common/format/placement/placement.h"
#include "common/http/server/http_proxies.h"
#include "common/http/server/own_users.h"
#include "common/store_key/key_ring.h"

enum { DAY_MS = 86400000, ABANDON_AFTER_MS = 7 * DAY_MS };
/* With any code, an object above this size has no empty fragment. */
enum { ERASURE_ABOVE_MIN = CODE_DATA_MAX * CODE_DATA_MAX };

/* The option table needs constant addresses, so options are parsed into this static struct and then
 * copied to the caller's. */
static struct config parsed;
/* If this option is not given, the native API and S3 use different defaults. */
static enum option_switch overwrite;
static const struct option_spec specs[] = {
    {"port", 'p', OPTION_UNSIGNED, &parsed.port, 0, 65535, NULL, "PORT",
     "port of the native API; 0 picks a free one (default: 3000)"},
    {"listen", 0, OPTION_TEXT, &parsed.listen, 0, 0, NULL, "ADDRESS",
     "address to listen on (default: 127.0.0.1)"},
    {"all-users", 0, OPTION_FLAG, &parsed.all_users, 0, 0, NULL, NULL,
     "serve every user; --no-all-users serves only this program's user, SUDO_UID and root "
     "(default: on)"},
    {"tls-cert", 0, OPTION_TEXT, &parsed.tls.cert, 0, 0, NULL, "FILE",
     "TLS certificate; with it, clients and other servers must use TLS (default: no TLS)"},
    {"tls-key", 0, OPTION_TEXT, &parsed.tls.key, 0, 0, NULL, "FILE",
     "TLS private key (default: read from the certificate file)"},
    {"tls-ca", 0, OPTION_TEXT, &parsed.tls.ca, 0, 0, NULL, "FILE",
     "CA certificates to trust (default: the system's)"},
    {"socket-dir", 0, OPTION_TEXT, &parsed.socket_dir, 0, 0, NULL, "DIR",
     "directory with the Unix sockets of this machine's volume servers; requires --secret "
     "(default: use only TCP)"},
    {"max-connections", 0, OPTION_UNSIGNED, &parsed.max_connections, 1, 1000000, NULL, "N",
     "maximum connections per port; further clients get 503 (default: 4096)"},
    {"upload-pause", 0, OPTION_DURATION, &parsed.upload_pause_ms, 1, 86400000, NULL, "TIME",
     "idle timeout for uploads (default: 10m)"},
    {"download-pause", 0, OPTION_DURATION, &parsed.download_pause_ms, 1, 86400000, NULL, "TIME",
     "idle timeout for downloads (default: 10m)"},
    {"max-watchers", 0, OPTION_UNSIGNED, &parsed.max_watchers, 0, 100000, NULL, "N",
     "maximum concurrent watches; more get 503 (default: 256)"},
    {"threads", 0, OPTION_UNSIGNED, &parsed.threads, 1, 256, NULL, "N",
     "number of event loops (default: one per core, at most 64)"},
    {"pool-threads", 0, OPTION_UNSIGNED, &parsed.pool_threads, 1, 1024, NULL, "N",
     "threads for listings and scans of the index (default: 8)"},
    {"db", 'd', OPTION_TEXT, &parsed.db, 0, 0, NULL, "DIR",
     "directory of the index, created if necessary (required)"},
    {"volumes", 'v', OPTION_LIST, &parsed.volumes, 0, 0, NULL, "HOST:PORT[/PATH],...",
     "volume servers to add to the store; the index remembers those that were added earlier"},
    {"replicas", 'r', OPTION_UNSIGNED, &parsed.replicas, 1, 16, NULL, "N",
     "replicas of each object (default: 3)"},
    {"min-replicas", 0, OPTION_UNSIGNED, &parsed.min_replicas, 0, 16, NULL, "N",
     "replicas that must be on disk before a PUT succeeds (default: a majority of --replicas)"},
    {"erasure", 0, OPTION_TEXT, &parsed.erasure_text, 0, 0, NULL, "K+M|off",
     "convert objects above 1MiB to K data and M parity fragments, such as 4+2; 'off' converts "
     "them back to replicas (default: convert nothing)"},
    {"erasure-above", 0, OPTION_SIZE, &parsed.erasure_above, ERASURE_ABOVE_MIN, INT64_MAX, NULL,
     "SIZE", "convert objects above this size, for tests (default: 1MiB)"},
    {"erasure-pause", 0, OPTION_DURATION, &parsed.erasure_pause_ms, 0, DAY_MS, NULL, "TIME",
     "pause before each conversion pass, for tests (default: 10s)"},
    {"subvolumes", 's', OPTION_UNSIGNED, &parsed.subvolumes, 1, PLACEMENT_SUBVOLUMES_MAX, NULL, "N",
     "disks per volume, named sv00, sv01, ... (default: 10)"},
    {"cache", 0, OPTION_SIZE, &parsed.cache_bytes, 0, 0, NULL, "SIZE",
     "memory for caching the index (default: 128MiB)"},
    {"reserve", 0, OPTION_SIZE, &parsed.reserve_bytes, 0, 0, NULL, "SIZE",
     "free space that writes need on the index disk (default: 16MiB)"},
    {"watch-log", 0, OPTION_SIZE, &parsed.watch_log_bytes, 0, 0, NULL, "SIZE",
     "memory for recent changes, to resume watches (default: 16MiB)"},
    {"sync", 0, OPTION_CHOICE, &parsed.sync, 0, 0, "full|none", "full|none",
     "'none' skips fsync; use it only for benchmarks (default: full)"},
    {"fallback", 0, OPTION_TEXT, &parsed.fallback, 0, 0, NULL, "[https://]HOST[:PORT]",
     "redirect a GET of a missing key to this server; without a scheme, that means http://, even "
     "if this master uses TLS (default: respond with 404)"},
    {"protect", 0, OPTION_FLAG, &parsed.protect, 0, 0, NULL, NULL,
     "require an UNLINK (a soft delete) before a DELETE (default: off)"},
    {"overwrite", 0, OPTION_SWITCH, &overwrite, 0, 0, NULL, NULL,
     "let any PUT replace an object; --no-overwrite rejects every PUT of an existing key with 403 "
     "(default: only S3 PUTs can replace)"},
    {"md5sum", 0, OPTION_FLAG, &parsed.md5sum, 0, 0, NULL, NULL,
     "store each object's MD5 (default: on; --no-md5sum disables it)"},
    {"voltimeout", 0, OPTION_DURATION, &parsed.voltimeout_ms, 1, 600000, NULL, "TIME",
     "timeout for one health check of a volume (default: 1s)"},
    {"orphan-after", 0, OPTION_DURATION, &parsed.orphan_after_ms, 1, 0xffffffff, NULL, "TIME",
     "age at which unreferenced files are set aside (default: 1h)"},
    {"audit-days", 0, OPTION_UNSIGNED, &parsed.audit_days, 0, 3650, NULL, "DAYS",
     "compare the whole index with the volumes once in this many days; 0 means only on request "
     "(default: 30)"},
    {"wake-hours", 0, OPTION_TEXT, &parsed.wake_hours_text, 0, 0, NULL, "FROM-TO",
     "audit only in these hours of local time, such as 2-6, and wait for sleeping disks when "
     "stopping (default: audit in the volume servers' hours, or at any time)"},
    {"down-after", 0, OPTION_DURATION, &parsed.down_after_ms, 1, 0xffffffff, NULL, "TIME",
     "recreate a volume's replicas elsewhere once it has been down this long (default: 10m)"},
    {"repair-share", 0, OPTION_UNSIGNED, &parsed.repair_share, 1, 100, NULL, "PERCENT",
     "share of their request rate that clients may lose to repairs, from 1 to 100 (default: 20)"},
    {"grace", 0, OPTION_DURATION, &parsed.grace_ms, 0, 86400000, NULL, "TIME",
     "keep the files of a replaced object this long, for reads in progress (default: 3s)"},
    {"max-value", 0, OPTION_SIZE, &parsed.max_value, 0, 0, NULL, "SIZE",
     "maximum object size; larger uploads get 413 (default: no limit)"},
    {"log-level", 0, OPTION_CHOICE, &parsed.log_level, 0, 0, "debug|info|warn|error", "LEVEL",
     "least severe messages to log: debug, info, warn or error (default: info)"},
    {"access-log", 0, OPTION_CHOICE, &parsed.access_log, 0, 0, "off|changes|all", "WHAT",
     "requests to log: off, changes or all (default: off)"},
    {"access-log-dir", 0, OPTION_TEXT, &parsed.access_log_dir, 0, 0, NULL, "DIR",
     "directory of the access log, created if necessary (required with --access-log)"},
    {"access-log-size", 0, OPTION_SIZE, &parsed.access_log_bytes, 0, 0, NULL, "SIZE",
     "disk space for the access log (default: 512MiB)"},
    {"cluster", 0, OPTION_LIST, &parsed.cluster, 0, 0, NULL, "http[s]://HOST:PORT,...",
     "run as one of several masters, which share the etcd at these URLs (default: run as the only "
     "master)"},
    {"cluster-prefix", 0, OPTION_TEXT, &parsed.cluster_prefix, 0, 0, NULL, "PREFIX",
     "prefix of this store's keys in etcd (default: /larder)"},
    {"cluster-cert", 0, OPTION_TEXT, &parsed.cluster_tls.cert, 0, 0, NULL, "FILE",
     "client certificate for etcd, with its TLS key (default: none)"},
    {"cluster-ca", 0, OPTION_TEXT, &parsed.cluster_tls.ca, 0, 0, NULL, "FILE",
     "CA certificates to trust for etcd (default: those of --tls-ca)"},
    {"cluster-join", 0, OPTION_FLAG, &parsed.cluster_join, 0, 0, NULL, NULL,
     "wait for another master to create the log in etcd"},
    {"cluster-maintain", 0, OPTION_FLAG, &parsed.cluster_maintain, 0, 0, NULL, NULL,
     "defragment etcd and clear its alarm when it reaches its quota"},
    {"advertise", 0, OPTION_TEXT, &parsed.advertise, 0, 0, NULL, "HOST:PORT",
     "address at which clients and other masters reach this master (default: the listen address, "
     "or the host name if the master listens on all addresses)"},
    {"session-ttl", 0, OPTION_DURATION, &parsed.session_ttl_ms, 2000, 600000, NULL, "TIME",
     "replace a leader that cannot reach etcd for this long (default: 3s)"},
    {"log-retain", 0, OPTION_SIZE, &parsed.log_retain_bytes, 0, 0, NULL, "SIZE",
     "size of the change log that etcd keeps for offline masters (default: 256MiB)"},
    {"stale-reads", 0, OPTION_FLAG, &parsed.stale_reads, 0, 0, NULL, NULL,
     "serve reads without asking etcd, so they may miss recent changes (default: off)"},
    {"join", 0, OPTION_TEXT, &parsed.join, 0, 0, NULL, "URL",
     "become a new shard of the store that has a master at URL"},
    {"s3", 0, OPTION_TEXT, &parsed.s3, 0, 0, NULL, "[ADDRESS:]PORT",
     "serve S3 on this port, at ADDRESS or otherwise that of --listen (default: no S3 endpoint)"},
    {"s3-domain", 0, OPTION_TEXT, &parsed.s3_domain, 0, 0, NULL, "DOMAIN",
     "accept S3 host names of the form BUCKET.DOMAIN (default: the bucket must be in the path)"},
    {"s3-url", 0, OPTION_TEXT, &parsed.s3_url, 0, 0, NULL, "URL",
     "public URL of the S3 endpoint, for shared links and new access keys (default: this master's "
     "address, with the port of --s3)"},
    {"client-keys", 0, OPTION_FLAG, &parsed.client_keys, 0, 0, NULL, NULL,
     "let S3 clients encrypt objects with their own keys (SSE-C) (default: off)"},
    {"store-key", 0, OPTION_SWITCH, &parsed.store_key, 0, 0, NULL, NULL,
     "encrypt with a key that follows from --secret, which must be on no data disk (default: only "
     "under 'larder server', if that is safe)"},
    {"key-ring", 0, OPTION_TEXT, &parsed.key_ring, 0, 0, NULL, "FILE",
     "also decrypt with the keys in this file of a data directory (default: only with those in the "
     "index)"},
    {"allow-unencrypted", 0, OPTION_FLAG, &parsed.allow_unencrypted, 0, 0, NULL, NULL,
     "store uploads that ask for AES256 as plain text if the store cannot encrypt them "
     "(default: refuse them)"},
    {"abandon-after", 0, OPTION_DURATION, &parsed.abandon_after_ms, 1, 0xffffffff, NULL, "TIME",
     "delete multipart uploads left open this long (default: 7d)"},
    {"lifecycle-day", 0, OPTION_DURATION, &parsed.lifecycle_day_ms, 1, DAY_MS, NULL, "TIME",
     "length of a day in lifecycle rules, for tests (default: 1d)"},
    {"webhooks", 0, OPTION_TEXT, &parsed.webhooks, 0, 0, NULL, "FILE",
     "file with the targets for event notifications, one NAME URL [TOKEN] per line (default: "
     "none)"},
    {"webhook-backlog", 0, OPTION_UNSIGNED, &parsed.webhook_backlog, 1, 1000000000, NULL, "N",
     "events kept for each target (default: 1000000)"},
    {"webhook-max-age", 0, OPTION_DURATION, &parsed.webhook_max_age_ms, 1000, 0xffffffff, NULL,
     "TIME", "drop events that have waited this long (default: 7d)"},
    {"relay", 0, OPTION_FLAG, &parsed.relay, 0, 0, NULL, NULL,
     "send objects to clients, instead of redirecting them to the volume servers (default: off)"},
    {"name", 0, OPTION_LIST, &parsed.names, 0, 0, NULL, "HOST,...",
     "further host names of the store; browsers need them if it has no access keys (default: "
     "none)"},
    {"cors", 0, OPTION_LIST, &parsed.cors, 0, 0, NULL, "ORIGIN,...",
     "origins of the web pages that may use the store; '*' allows all (default: none, except those "
     "in a bucket's CORS rules)"},
    {"trusted-proxy", 0, OPTION_LIST, &parsed.trusted_proxies, 0, 0, NULL, "ADDRESS[/BITS],...",
     "proxies whose X-Forwarded-For header names the client (default: none)"},
    {"credentials", 0, OPTION_TEXT, &parsed.credentials, 0, 0, NULL, "FILE",
     "file with the access keys and their permissions (default: the store is open to everyone)"},
    {"credentials-role", 0, OPTION_CHOICE, &parsed.credentials_role, 0, 0, ACCOUNT_SOURCES, "ROLE",
     "how --credentials relates to the stored access keys: 'separate' adds to them, and 'larder "
     "server' uses 'mirror' or 'import' (default: separate)"},
    OIDC_OPTION_SPECS(parsed.oidc),
    {"unready-file", 0, OPTION_TEXT, &parsed.unready_file, 0, 0, NULL, "FILE",
     "report not ready while FILE exists; used by 'larder server'"},
    {"founding", 0, OPTION_FLAG, &parsed.founding, 0, 0, NULL, NULL,
     "refuse writes; used by 'larder server' until a new store has failover"},
    {"previous-secret", 0, OPTION_TEXT, &parsed.previous_secret, 0, 0, NULL, "FILE",
     "file with the former cluster secret, to encrypt the stored access keys with the new secret"},
    {"secret", 0, OPTION_TEXT, &parsed.secret, 0, 0, NULL, "FILE",
     "file with the cluster secret, which signs requests between servers (default: requests are "
     "not signed)"},
    {"protected-volumes", 0, OPTION_FLAG, &parsed.protected_volumes, 0, 0, NULL, NULL,
     "declare that strangers cannot reach the volume servers, for example because of a firewall; "
     "--credentials then needs no --secret"},
};
static const struct option_program program = {
    .name = "larder-master",
    .synopsis = "--db DIR [--volumes HOST:PORT,...] [OPTION]...",
    .summary = "Keeps the index of a larder store and serves its clients.\n"
               "Redirects readers to volume servers, and writes each object to several of them.\n\n"
               "Examples:\n"
               "  # Start a master for a single volume server with one disk.\n"
               "  larder-master --db index --replicas 1 --subvolumes 1\n"
               "  # Keep two replicas of each object, and also serve S3.\n"
               "  larder-master --db index --replicas 2 --s3 9000\n"
               "  # Read the options from a file.\n"
               "  larder-master --config /etc/larder/master.conf",
    .options = specs,
    .count = countof(specs),
};

static const struct option_group help_groups[] = {
    {"Options", "db volumes replicas subvolumes port listen s3 credentials secret overwrite "
                "protect log-level"},
    {"Network and TLS",
     "advertise tls- previous-secret protected-volumes relay fallback name cors trusted-proxy "
     "socket-dir all-users"},
    {"Redundancy and repair", "min-replicas erasure md5sum voltimeout down-after repair-share "
                              "audit-days wake-hours orphan-after grace"},
    {"S3 and events",
     "s3- client-keys store-key key-ring allow-unencrypted abandon-after webhooks webhook-"},
    {"Access log", "access-log access-log-"},
    {"Single sign-on", "oidc-"},
    {"Several masters", "cluster cluster- session-ttl log-retain stale-reads join"},
    {"Limits and tuning",
     "max- upload-pause download-pause threads pool-threads cache reserve watch-log"},
    {"Set by 'larder server'", "credentials-role unready-file founding"},
    {"For tests and benchmarks", "sync erasure- lifecycle-day"},
    {0},
};

static const struct config defaults = {
    .port = 3000,
    .replicas = 3,
    .erasure_above = 1 << 20,
    .erasure_pause_ms = 10000,
    .subvolumes = 10,
    .md5sum = true,
    .all_users = true,
    .voltimeout_ms = 1000,
    .pool_threads = 8,
    .down_after_ms = 600000,
    .orphan_after_ms = 3600000,
    .audit_days = 30,
    .repair_share = 20,
    .abandon_after_ms = ABANDON_AFTER_MS,
    .lifecycle_day_ms = DAY_MS,
    .webhook_backlog = 1000000,
    .webhook_max_age_ms = 7 * DAY_MS,
    .grace_ms = 3000,
    .max_connections = 4096,
    .upload_pause_ms = 600000,
    .download_pause_ms = 600000,
    .max_watchers = 256,
    .watch_log_bytes = 16ULL << 20,
    .cache_bytes = 128ULL << 20,
    .reserve_bytes = 16ULL << 20,
    .session_ttl_ms = 3000,
    .log_retain_bytes = 256ULL << 20,
    .access_log_bytes = 512ULL << 20,
    .log_level = 1, /* "info" */
};

static bool usage_error(const char *text)
{
    (void)fprintf(stderr, "larder-master: %s\nTry 'larder-master --help'.\n", text);
    return false;
}

/* Returns true if `why` is NULL. Otherwise, prints `why` as the reason that the address is invalid,
 * suggests `form`, and returns false. */
static bool check_address(const char *option, const char *text, const char *why, const char *form)
{
    if (why)
        (void)fprintf(stderr, "larder-master: --%s: '%s' is not a valid address: %s. Use %s.\n",
                      option, options_redact(text), why, form);
    return !why;
}

static bool read_s3_address(struct config *config)
{
    struct address address;
    if (!check_address("s3", config->s3, address_parse_listener(&address, config->s3),
                       "PORT or ADDRESS:PORT, such as 9000 or 0.0.0.0:9000"))
        return false;

    (void)snprintf(config->s3_listen, sizeof config->s3_listen, "%s",
                   *address.host ? address.host : config->listen);
    config->s3_port = address.port;
    return true;
}

/* Converts the URL in --join to HOST:PORT. The port defaults to 3000, and a path is ignored. */
static bool read_join(struct config *config)
{
    struct address address;
    char text[2 * ADDRESS_HOST_SIZE];
    const char *why =
        address_parse(&address, config->join, strlen(config->join), ADDRESS_PATH | ADDRESS_EXTRAS);
    if (!why) {
        (void)snprintf(text, sizeof text, "%.*s%s", address.authority_len, address.text,
                       address.port ? "" : ":3000");
        why = address_volume_name(text, strlen(text), config->join_address);
    }

    return check_address("join", config->join, why,
                         "http://HOST:PORT of one master, or https://HOST:PORT with --tls-cert");
}

/* Removes the scheme and trailing slashes from --advertise, in place. */
static bool read_advertise(char *text)
{
    struct address address;
    if (!check_address("advertise", text, address_parse(&address, text, strlen(text), ADDRESS_PATH),
                       "HOST:PORT"))
        return false;

    memmove(text, address.text, (size_t)address.len);
    text[address.len] = 0;
    return true;
}

/* Normalizes one address of --cluster in place, so that its scheme is in lower case and it has no
 * trailing slashes. The scheme is required, because etcd's use of TLS is independent of the
 * store's. */
static bool read_etcd_address(char *text)
{
    struct address address;
    const char *why =
        address_parse(&address, text, strlen(text), ADDRESS_PATH | ADDRESS_ANY_SCHEME);
    if (!why && strcmp(address.scheme, "http") != 0 && strcmp(address.scheme, "https") != 0)
        why = "it must begin with http:// or https://";
    if (!check_address("cluster", text, why, "http://HOST:2379,..."))
        return false;

    char url[ADDRESS_URL_SIZE];
    int len = snprintf(url, sizeof url, "%s://%.*s", address.scheme, address.len, address.text);
    memcpy(text, url, (size_t)len + 1);
    return true;
}

/*
 * Builds `fallback_url` from --fallback. The option itself is kept too, because shards compare it
 * as it was typed.
 *
 * Trailing slashes are removed, because a redirect appends the key, which starts with a slash. If
 * the URL has a query, trailing slashes belong to the query and are kept.
 */
static bool read_fallback(struct config *config)
{
    struct address address;
    const char *text = config->fallback ? text_trim(config->fallback) : "";
    config->fallback_url[0] = 0;
    if (!*text)
        return true;

    text = memmove(config->fallback, text, strlen(text) + 1);
    const char *why = address_parse(&address, text, strlen(text),
                                    ADDRESS_PATH | ADDRESS_ANY_SCHEME | ADDRESS_EXTRAS);
    if (!check_address("fallback", text, why, "[https://]HOST[:PORT][/PATH]"))
        return false;

    int len = strchr(text, '?') ? (int)strlen(address.text) : address.len;
    (void)snprintf(config->fallback_url, sizeof config->fallback_url, "%s://%.*s",
                   *address.scheme ? address.scheme : "http", len, address.text);
    return true;
}

/* Normalizes one origin of --cors in place. */
static bool read_origin(char *text)
{
    char origin[ORIGIN_SIZE];
    if (!strcmp(text, "*"))
        return true;
    if (!check_address("cors", text, origin_normalize(text, origin),
                       "origins with their scheme, such as https://app.example, or '*'"))
        return false;

    (void)snprintf(text, strlen(text) + 1, "%s", origin);
    return true;
}

/* Normalizes --s3-url in place. It cannot have a path, because S3 clients sign the whole path. */
static bool read_s3_url(char *text)
{
    char url[ORIGIN_SIZE];
    const char *why = origin_normalize(text, url);
    if (!why && strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0)
        why = "the scheme must be http or https";
    if (!check_address("s3-url", text, why, "http[s]://HOST[:PORT], such as https://s3.example"))
        return false;

    (void)snprintf(text, strlen(text) + 1, "%s", url);
    return true;
}

/* Reduces --s3-domain to a bare domain name, in place. */
static bool read_s3_domain(char *text)
{
    char domain[ORIGIN_SIZE];
    if (!check_address("s3-domain", text, origin_domain(text, domain),
                       "one domain name, such as s3.example for the host BUCKET.s3.example"))
        return false;

    (void)snprintf(text, strlen(text) + 1, "%s", domain);
    return true;
}

static bool read_erasure(struct config *config)
{
    const char *text = options_drop_if_empty(&config->erasure_text);
    const char *why = text ? code_option_parse(text, &config->erasure) : NULL;
    if (why)
        (void)fprintf(stderr, "larder-master: --erasure: '%s' is not a valid code: %s. %s.\n", text,
                      why, CODE_OPTION_ADVICE);

    config->converts = text != NULL;
    return !why;
}

static bool read_wake_hours(struct config *config)
{
    const char *why = wake_hours_parse(config->wake_hours_text, &config->wake_hours);
    if (why)
        (void)fprintf(stderr, "larder-master: " WAKE_HOURS_ERROR ".\n",
                      options_redact(config->wake_hours_text), why);
    return !why;
}

/* Checks the options that all shards must share, and derives the members that depend on them.
 * config_adopt() calls this again after it has changed those options. */
static bool finish_settings(struct config *config)
{
    config->overwrite = overwrite == OPTION_ON;
    config->s3_overwrite = overwrite != OPTION_OFF;

    if (config->min_replicas == 0)
        config->min_replicas = config->replicas / 2 + 1;
    if (config->min_replicas > config->replicas)
        return usage_error("--min-replicas cannot be greater than --replicas");

    return read_erasure(config) && read_fallback(config);
}

static bool check_access_log(struct config *config)
{
    if (config->access_log && !options_drop_if_empty(&config->access_log_dir))
        return usage_error("--access-log needs --access-log-dir DIR, the directory for its files");

    if (config->access_log_bytes < 128 << 10)
        return usage_error(
            "--access-log-size must be at least 128KiB; to log nothing, use --access-log off");
    return true;
}

static bool check_oidc(struct config *config)
{
    SCOPED_BUF why = {};
    if (!oidc_options_check(&config->oidc, &why) || !oidc_extra_parse(&config->oidc, &why) ||
        !oidc_options_check_files(&config->oidc, &why))
        return usage_error(buf_text(&why));

    if (config->oidc.issuer && (!config->credentials || !secret_is_set()))
        return usage_error("--oidc-issuer needs --credentials FILE and --secret FILE");
    return true;
}

/* Returns whether the master listens beyond loopback, or lists a volume server that does. */
static bool is_on_network(const struct config *config)
{
    for (size_t i = 0; i < config->volumes.count; i++) {
        struct address address;
        const char *volume = config->volumes.items[i];
        const char *why =
            address_parse(&address, volume, strlen(volume), ADDRESS_PATH | ADDRESS_ANY_SCHEME);
        if (!why && !address_is_loopback(address.host))
            return true;
    }

    return !address_is_loopback(config->listen) ||
           (config->s3 && !address_is_loopback(config->s3_listen));
}

static bool check_volumes_are_closed(const struct config *config)
{
    if (!config->credentials || secret_is_set() || config->protected_volumes ||
        !is_on_network(config))
        return true;

    return usage_error(
        "--credentials needs --secret on a network, because the volume servers would otherwise "
        "give private objects to anyone. Give all servers the same --secret FILE. If strangers "
        "cannot reach the volume servers, which nginx volumes require, give --protected-volumes "
        "instead; see larder-services(7)");
}

/* The cluster secret's own key comes first; see store_key_current(). */
static bool load_store_keys(struct config *config)
{
    struct key_ring *ring = key_ring_of_process();
    (void)key_ring_add_secret(ring, secret_of_process());
    (void)key_ring_add_previous_secret(ring);
    if (!options_drop_if_empty(&config->key_ring))
        return true;

    SCOPED_BUF wrapped = {};
    if (!config->secret || durable_read(AT_FDCWD, config->key_ring, &wrapped))
        return false;
    (void)key_ring_unwrap(ring, buf_text(&wrapped), secret_of_process());
    return true;
}

/* Fills in the remaining defaults, validates the options, and loads the cluster secret and the TLS
 * files. Prints an error and returns false on failure. */
static bool finish_config(struct config *config)
{
    if (!config->db)
        return usage_error("--db DIR is required; it names the directory of the index");
    if (!finish_settings(config) || !check_access_log(config) || !read_wake_hours(config))
        return false;

    if (!config->listen)
        config->listen = xstrdup("127.0.0.1");
    if (!config->cluster_prefix)
        config->cluster_prefix = xstrdup("/larder");

    (void)gethostname(config->host_name, sizeof config->host_name - 1);
    address_trim_host(config->listen);
    if (config->s3 && !read_s3_address(config))
        return false;

    for (size_t i = 0; i < config->cluster.count; i++)
        if (!read_etcd_address(config->cluster.items[i]))
            return false;
    for (size_t i = 0; i < config->cors.count; i++)
        if (!read_origin(config->cors.items[i]))
            return false;
    for (size_t i = 0; i < config->trusted_proxies.count; i++) {
        const char *proxy = config->trusted_proxies.items[i];
        if (!check_address("trusted-proxy", proxy, http_proxies_trust(proxy),
                           "ADDRESS or ADDRESS/BITS, such as 10.0.0.5 or fd00::/64"))
            return false;
    }

    (void)options_drop_if_empty(&config->webhooks);
    if (options_drop_if_empty(&config->s3_domain) && !read_s3_domain(config->s3_domain))
        return false;
    if (options_drop_if_empty(&config->s3_url) && !read_s3_url(config->s3_url))
        return false;

    char secret_error[SECRET_WHY];
    if (options_drop_if_empty(&config->previous_secret) && !config->secret)
        return usage_error("--previous-secret needs the new secret in --secret FILE");
    if (config->credentials_role != SOURCE_SEPARATE && (!config->credentials || !config->secret))
        return usage_error("--credentials-role needs --credentials FILE and --secret FILE");
    if (!secret_setup(config->secret, secret_error) ||
        !secret_setup_previous(config->previous_secret, secret_error))
        return usage_error(secret_error);
    if (config->store_key == OPTION_ON && (!config->credentials || !config->secret))
        return usage_error("--store-key needs --credentials FILE and --secret FILE");
    if (!load_store_keys(config))
        return usage_error("--key-ring needs a readable file, and its secret in --secret FILE");
    if (options_drop_if_empty(&config->socket_dir) && !secret_is_set())
        return usage_error("--socket-dir requires --secret");
    if (!config->all_users && !own_users_require())
        return usage_error(OWN_USERS_UNSUPPORTED);
    if (!check_volumes_are_closed(config))
        return false;

    char why[HTTP_TLS_WHY_SIZE];
    if (!http_tls_setup(&config->tls, why))
        return usage_error(why);

    if (!check_oidc(config))
        return false;
    if (options_drop_if_empty(&config->advertise) && !read_advertise(config->advertise))
        return false;
    if (config->join && !read_join(config))
        return false;
    return true;
}

enum options_result config_read(struct config *config, int argc, char **argv, int *rest)
{
    parsed = defaults;
    overwrite = OPTION_UNSET;
    parsed.threads = cores_default_loops();

    options_set_groups(help_groups);
    enum options_result result = options_parse(&program, argc, argv, rest);
    if (result == OPTIONS_OK && !finish_config(&parsed))
        result = OPTIONS_BAD;
    *config = parsed;
    return result;
}

/*
 * Options that have their default value are omitted, except for --replicas and --subvolumes.
 *
 * If one shard has --credentials, all must have it, because a shard without it would give everyone
 * access to the store. The path is not included, because each master has its own credentials file.
 */
void config_settings(const struct config *config, char *text, size_t size)
{
    char minimum[32] = "", max_value[40] = "", abandon[40] = "", day[40] = "";
    char erasure[32] = "", code[CODE_TEXT];
    if (config->converts)
        (void)snprintf(erasure, sizeof erasure, " --erasure=%s", code_text(config->erasure, code));
    if (config->min_replicas != config->replicas / 2 + 1)
        (void)snprintf(minimum, sizeof minimum, " --min-replicas=%u", config->min_replicas);
    if (config->max_value)
        (void)snprintf(max_value, sizeof max_value, " --max-value=%llu", config->max_value);
    if (config->abandon_after_ms != ABANDON_AFTER_MS)
        (void)snprintf(abandon, sizeof abandon, " --abandon-after=%ums", config->abandon_after_ms);
    if (config->lifecycle_day_ms != DAY_MS)
        (void)snprintf(day, sizeof day, " --lifecycle-day=%ums", config->lifecycle_day_ms);

    (void)snprintf(
        text, size, "--replicas=%u --subvolumes=%u%s%s%s%s%s%s%s%s%s%s%s%s", config->replicas,
        config->subvolumes, erasure, minimum, max_value, abandon, day,
        config->overwrite ? " --overwrite" : "", config->s3_overwrite ? "" : " --overwrite=false",
        config->protect ? " --protect" : "", config->md5sum ? "" : " --md5sum=false",
        config->credentials ? " --credentials" : "", config->fallback ? " --fallback=" : "",
        config->fallback ? config->fallback : "");
}

bool config_adopt(struct config *config, const char *settings)
{
    static const char *const names[] = {
        "replicas", "subvolumes", "min-replicas",  "max-value",     "overwrite", "protect",
        "md5sum",   "fallback",   "abandon-after", "lifecycle-day", "erasure"};

    /* Let finish_settings() derive the default again, because --replicas may change. */
    if (!options_was_set(&program, "min-replicas"))
        parsed.min_replicas = 0;

    /* Each word is NAME or NAME=VALUE, after its leading dashes. */
    bool ok = true;
    const char *word = settings + strspn(settings, " -");
    while (ok && *word) {
        size_t name_len = strcspn(word, "= ");
        size_t word_len = strcspn(word, " ");
        for (size_t i = 0; i < countof(names); i++) {
            bool matches = strlen(names[i]) == name_len && !strncmp(word, names[i], name_len);
            if (matches && !options_was_set(&program, names[i]))
                ok = options_config(&program, word, word_len, "the store's settings");
        }
        word += word_len;
        word += strspn(word, " -");
    }

    if (ok)
        ok = finish_settings(&parsed);
    *config = parsed;
    return ok;
}

void config_address(const struct config *config, unsigned port, char *address, size_t size)
{
    const char *host = config->listen;
    if (address_is_wildcard(host) || strcmp(host, "*") == 0)
        host = *config->host_name ? config->host_name : "localhost";

    if (config->advertise)
        (void)snprintf(address, size, "%s", config->advertise);
    else
        (void)address_format(address, size, host, port);
}

void config_free(struct config *config)
{
    oidc_extra_free(&parsed.oidc);
    options_free(&program);
    *config = parsed;
}
