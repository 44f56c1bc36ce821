/*
 * Parses and validates the options of larder-volume.
 *
 * The table below gives each option's name, range and help text. common/base/options/options.c uses
 * the table to parse and check single options. The rest of this file normalizes addresses and
 * checks combinations of options.
 */
#include "volume/config.h"

#include <limits.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/cores.h"
#include "common/base/log.h"
#include "common/base/options/options_groups.h"
#include "common/format/network/address.h"
#include "common/http/server/own_users.h"

/* MAX_THREADS limits a mistyped --threads. */
enum { MAX_THREADS = 64 };

static const char name[] = "larder-volume";

/* The option table needs constant addresses, so options are parsed into this static struct and then
 * copied to the caller's. */
static struct config parsed;
static const struct option_spec specs[] = {
    {"port", 'p', OPTION_UNSIGNED, &parsed.port, 0, 65535, NULL, "PORT",
     "port to listen on; 0 picks a free one (default: 3001)"},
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
    {"secret", 0, OPTION_TEXT, &parsed.secret, 0, 0, NULL, "FILE",
     "file with the cluster secret, with which requests must be signed (default: accept every "
     "request)"},
    {"socket-dir", 0, OPTION_TEXT, &parsed.socket_dir, 0, 0, NULL, "DIR",
     "private directory for Unix sockets, through which this machine's servers exchange objects; "
     "requires --secret (default: use only TCP)"},
    {"dir", 'd', OPTION_TEXT, &parsed.dir, 0, 0, NULL, "DIR",
     "directory for the objects, created if necessary (required)"},
    {"master", 'm', OPTION_LIST, &parsed.masters, 0, 0, NULL, "HOST:PORT,...",
     "masters to register with, and to redirect readers to (default: none; add the volume with "
     "'larder add-volume')"},
    {"base", 'b', OPTION_TEXT, &parsed.base, 0, 0, NULL, "HOST:PORT[/PATH]",
     "address at which masters and clients reach this volume server (default: the listen address)"},
    {"zone", 0, OPTION_TEXT, &parsed.zone, 0, 0, NULL, "NAME",
     "name for volumes that can fail together, such as a host or a rack (default: the zone that "
     "the master remembers, otherwise the host in its address)"},
    {"weight", 0, OPTION_TEXT, &parsed.weight, 0, 0, NULL, "WEIGHT",
     "this volume's share of the data, as a number or a size such as 4T (default: the weight that "
     "the master remembers, otherwise 1)"},
    {"encrypted-disks", 0, OPTION_FLAG, &parsed.encrypted_disks, 0, 0, NULL, NULL,
     "declare that you have encrypted the disks, for example with LUKS"},
    {"minio-auto-encryption", 0, OPTION_CHOICE, &parsed.minio_auto_encryption, 0, 0, "off|on",
     "off|on",
     "have the status warn unless --encrypted-disks is given; used by 'larder server' (default: "
     "off)"},
    {"sync", 0, OPTION_CHOICE, &parsed.sync, 0, 0, "full|none", "full|none",
     "'none' skips fsync; use it only for benchmarks (default: full)"},
    {"threads", 0, OPTION_UNSIGNED, &parsed.threads, 1, MAX_THREADS, NULL, "N",
     "number of event loops (default: one per core, at most 64)"},
    {"pool-threads", 0, OPTION_UNSIGNED, &parsed.pool_threads, 1, 1024, NULL, "N",
     "I/O threads per disk (default: 32)"},
    {"max-connections", 0, OPTION_UNSIGNED, &parsed.max_connections, 1, 1000000, NULL, "N",
     "maximum connections; further clients get 503 (default: 4096)"},
    {"upload-pause", 0, OPTION_DURATION, &parsed.upload_pause_ms, 1, CONFIG_PAUSE_MAX_MS, NULL,
     "TIME", "idle timeout for uploads (default: 10m)"},
    {"download-pause", 0, OPTION_DURATION, &parsed.download_pause_ms, 1, CONFIG_PAUSE_MAX_MS, NULL,
     "TIME", "idle timeout for downloads (default: 10m)"},
    {"max-value", 0, OPTION_SIZE, &parsed.max_value, 0, 0, NULL, "SIZE",
     "maximum object size; larger uploads get 413 (default: no limit)"},
    {"reserve", 0, OPTION_SIZE, &parsed.reserve, 0, 0, NULL, "SPACE",
     "size or percentage to keep free on each disk (default: 5%, at most 1GiB)"},
    {"scrub-days", 0, OPTION_UNSIGNED, &parsed.scrub_days, 0, 3650, NULL, "DAYS",
     "check every file for corruption once in this many days; 0 means only on request (default: "
     "30)"},
    {"wake-hours", 0, OPTION_TEXT, &parsed.wake_hours_text, 0, 0, NULL, "FROM-TO",
     "let idle disks sleep, and scrub them only in these hours of local time, such as 2-6 "
     "(default: off)"},
    {"log-level", 0, OPTION_CHOICE, &parsed.log_level, 0, 0, "debug|info|warn|error", "LEVEL",
     "least severe messages to log: debug, info, warn or error (default: info)"},
};
static const struct option_program program = {
    .name = name,
    .synopsis = "--dir DIR [--master HOST:PORT,...] [OPTION]...",
    .summary =
        "Stores the objects of a larder store as files below DIR, and serves them over HTTP.\n\n"
        "Examples:\n"
        "  # Serve a directory, and register with the master on this machine.\n"
        "  larder-volume --dir v1 --master 127.0.0.1:3000\n"
        "  # Add a second volume server, which receives twice as much data.\n"
        "  larder-volume --dir v2 --port 3002 --weight 2 --master 127.0.0.1:3000",
    .options = specs,
    .count = countof(specs),
};

static const struct option_group help_groups[] = {
    {"Options", "dir master port listen base secret zone weight log-level"},
    {"Network and TLS", "tls- socket-dir all-users"},
    {"Disks", "reserve scrub-days wake-hours encrypted-disks"},
    {"Limits and tuning", "max- upload-pause download-pause threads pool-threads"},
    {"Set by 'larder server'", "minio-auto-encryption"},
    {"For tests and benchmarks", "sync"},
    {0},
};

/*
 * Fills in the defaults.
 *
 * The default of --pool-threads is 32 because that many threads sync about four times as many files
 * per second as one does. The file system's journal combines their syncs.
 */
static void set_defaults(struct config *c)
{
    *c = (struct config){
        .port = 3001,
        .listen = xstrdup("127.0.0.1"),
        .base_path = "",
        .all_users = true,
        .sync = CONFIG_SYNC_FULL,
        .threads = cores_default_loops(),
        .pool_threads = 32,
        .log_level = LOG_INFO,
        .max_connections = 4096,
        .upload_pause_ms = 600000,
        .download_pause_ms = 600000,
        .reserve = ULLONG_MAX,
        .scrub_days = 30,
    };
}

/* Removes the scheme and a trailing '/' from the address in *text, because masters compare volume
 * names byte by byte. Prints an error and returns false on failure. */
static bool normalize(const char *option, char **text)
{
    char host[VOLUME_NAME_MAX + 1];
    const char *why = address_volume_name(*text, strlen(*text), host);
    if (why) {
        (void)fprintf(stderr, "%s: --%s: '%s' is not a valid address: %s. Use HOST:PORT[/PATH].\n",
                      name, option, options_redact(*text), why);
        return false;
    }

    free(*text);
    *text = xstrdup(host);
    return true;
}

/* Parses --zone or --weight, if it was given. Prints an error and returns false on failure. */
static bool parse_zoning(struct config *c, const char *option, const char *text,
                         const char *(*parse)(struct zoning *zoning, const char *text))
{
    if (!text)
        return true;

    const char *problem = parse(&c->zoning, text);
    if (problem)
        (void)fprintf(stderr, "%s: --%s: '%s' %s\n", name, option, options_redact(text), problem);
    return !problem;
}

/* Sets `absolute_dir` from --dir. Symbolic links are not resolved, so that operators recognize the
 * path that they gave. */
static void set_absolute_dir(struct config *c)
{
    char cwd[PATH_MAX];
    const char *dir = c->dir + (strncmp(c->dir, "./", 2) == 0 ? 2 : 0);
    bool relative = c->dir[0] != '/' && getcwd(cwd, sizeof cwd);

    int len = snprintf(c->absolute_dir, sizeof c->absolute_dir, "%s%s%s", relative ? cwd : "",
                       relative && cwd[1] ? "/" : "", dir);
    if (len < 0 || (size_t)len >= sizeof c->absolute_dir)
        c->absolute_dir[0] = '\0';
}

/* Checks the options, and loads the cluster secret and the TLS files. Prints an error and returns
 * false on failure. */
static bool validate(struct config *c)
{
    if (!c->dir || !c->dir[0]) {
        (void)fprintf(stderr, "%s: --dir DIR is required; it names the directory for the objects\n",
                      name);
        return false;
    }
    set_absolute_dir(c);

    if (!parse_zoning(c, "zone", c->zone, zoning_parse_zone) ||
        !parse_zoning(c, "weight", c->weight, zoning_parse_weight))
        return false;

    const char *problem = wake_hours_parse(c->wake_hours_text, &c->wake_hours);
    if (problem) {
        (void)fprintf(stderr, "%s: " WAKE_HOURS_ERROR ".\n", name,
                      options_redact(c->wake_hours_text), problem);
        return false;
    }

    char why[SECRET_WHY + HTTP_TLS_WHY_SIZE];
    if (!secret_setup(c->secret, why) || !http_tls_setup(&c->tls, why)) {
        (void)fprintf(stderr, "%s: %s\n", name, why);
        return false;
    }

    bool has_socket_dir = options_drop_if_empty(&c->socket_dir);
    if (has_socket_dir && !secret_is_set()) {
        (void)fprintf(stderr, "%s: --socket-dir requires --secret\n", name);
        return false;
    }

    if (!c->all_users && !own_users_require()) {
        (void)fprintf(stderr, "%s: " OWN_USERS_UNSUPPORTED "\n", name);
        return false;
    }

    address_trim_host(c->listen);
    for (size_t i = 0; i < c->masters.count; i++)
        if (!normalize("master", &c->masters.items[i]))
            return false;

    if (c->base) {
        if (!normalize("base", &c->base))
            return false;
        const char *slash = strchr(c->base, '/');
        c->base_path = slash ? slash : "";
    } else if (c->masters.count > 0 &&
               (address_is_wildcard(c->listen) || !strcmp(c->listen, "*"))) {
        (void)fprintf(stderr,
                      "%s: --base HOST:PORT is required with --master and --listen %s, so that "
                      "masters and clients can reach this volume\n",
                      name, c->listen);
        return false;
    }
    return true;
}

/* The default strings are allocated, as options.h requires, so config_free() can free a string
 * whether or not its option was given. */
enum options_result config_parse(struct config *config, int argc, char **argv)
{
    int rest = argc;
    set_defaults(&parsed);

    options_set_groups(help_groups);
    enum options_result result = options_parse(&program, argc, argv, &rest);
    *config = parsed;

    if (result == OPTIONS_OK && rest < argc) {
        (void)fprintf(stderr, "%s: '%s' is not an option; see --help\n", name,
                      options_redact(argv[rest]));
        result = OPTIONS_BAD;
    }
    if (result == OPTIONS_OK && !validate(config))
        result = OPTIONS_BAD;

    if (result != OPTIONS_OK)
        config_free(config);
    return result;
}

/* options_free() frees through the option table, which points into `parsed`. */
void config_free(struct config *config)
{
    parsed = *config;
    options_free(&program);
    *config = parsed;
}

char *config_base(const struct config *config, uint16_t port)
{
    char base[ADDRESS_HOST_SIZE + 8];
    (void)address_format(base, sizeof base, config->listen, port);
    return xstrdup(config->base ? config->base : base);
}
