/*
 * The options of larder-volume, from the command line and the configuration file. They are set
 * before any thread starts and never change, so any thread may read them.
 */
#pragma once

#include <limits.h>
#include <stdint.h>

#include "common/base/options/options.h"
#include "common/format/placement/zoning.h"
#include "common/format/wake_hours.h"
#include "common/http/http_tls.h"

enum config_sync { CONFIG_SYNC_FULL, CONFIG_SYNC_NONE };
/* The maximum value of --upload-pause and --download-pause, on both masters and volume servers. A
 * volume server uses it as the idle timeout for uploads that a master relays, because the master
 * already applies its own timeout to the client. */
enum { CONFIG_PAUSE_MAX_MS = 24 * 3600 * 1000 };

struct config {
    unsigned port; /* 0 picks a free port */
    char *listen;
    char *dir;                   /* as given; never NULL or empty after config_parse() */
    char absolute_dir[PATH_MAX]; /* `dir` as shown to operators, or "" if it is too long */
    struct option_list masters;  /* "host:port", without a scheme */
    char *base;                  /* "host:port[/path]", or NULL if --base was not given */
    const char *base_path;       /* the "/path" within `base`, or "" if there is none */
    unsigned sync;               /* enum config_sync */
    unsigned threads;            /* number of event loops */
    unsigned pool_threads;       /* number of I/O threads per disk */
    unsigned log_level;          /* enum log_level */
    struct http_tls_files tls;
    char *secret;     /* path of the cluster secret's file, or NULL */
    char *socket_dir; /* directory for Unix sockets (http_local.h), or NULL */
    bool all_users;   /* strangers are served too (own_users.h) */
    unsigned max_connections;
    unsigned upload_pause_ms;       /* idle timeout for uploads */
    unsigned download_pause_ms;     /* idle timeout for downloads */
    unsigned long long max_value;   /* maximum object size in bytes; 0 for no limit */
    unsigned long long reserve;     /* a QUANTITY_SPACE per disk; ULLONG_MAX for the default */
    unsigned scrub_days;            /* days per scrub pass; 0 to scrub only on request */
    char *wake_hours_text;          /* as given, or NULL */
    struct wake_hours wake_hours;   /* in local time */
    char *zone, *weight;            /* as given, or NULL */
    struct zoning zoning;           /* the parsed form of `zone` and `weight` */
    bool encrypted_disks;           /* the operator's declaration, which is not verified */
    unsigned minio_auto_encryption; /* 1 if the operator expects encryption */
};

/* Parses and validates the options. After OPTIONS_OK, the caller frees `config` with config_free().
 * After any other result, the help text or an error has been printed, and there is nothing to free.
 * Neither function is thread-safe. */
[[nodiscard]] enum options_result config_parse(struct config *config, int argc, char **argv);
void config_free(struct config *config);

/* Returns the address that is registered with the masters: --base if it was given, otherwise the
 * listening address with `port`. The caller frees the string. */
[[nodiscard]] char *config_base(const struct config *config, uint16_t port);
