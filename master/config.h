/* Holds the master's options, which are documented in larder-master(8). */
#pragma once

#include "common/access/oidc_options.h"
#include "common/base/options/options.h"
#include "common/format/erasure/fragment.h"
#include "common/format/network/address.h"
#include "common/format/wake_hours.h"
#include "common/http/http_tls.h"

struct config {
    unsigned port; /* 0 picks a free port. */
    char *listen;  /* The address to listen on. It is never NULL after config_read(). */
    char *db;      /* The directory of the index. */
    struct option_list volumes;
    unsigned replicas;     /* The number of replicas of each object. */
    unsigned min_replicas; /* The replicas that a PUT needs. It defaults to a majority. */
    unsigned subvolumes;   /* Disks per volume. With 1, paths have no svXX component. */
    char *fallback;        /* --fallback as it was typed, or NULL. */
    char fallback_url[ADDRESS_URL_SIZE]; /* The redirect target for missing keys, or "". */
    bool protect;                        /* A DELETE requires an UNLINK first. */
    bool overwrite;                      /* A native PUT may replace an object. */
    bool s3_overwrite;                   /* An S3 PUT may replace an object. */
    bool md5sum;                         /* The MD5 of each object is computed and stored. */
    unsigned voltimeout_ms;              /* The timeout for one health check. */
    unsigned orphan_after_ms;            /* The age at which an unreferenced file may be deleted. */
    unsigned audit_days;                 /* The time for one audit; 0 to audit only on request. */
    char *wake_hours_text;               /* --wake-hours as it was typed, or NULL. */
    struct wake_hours wake_hours;        /* The same, parsed. It is in local time. */
    unsigned down_after_ms;              /* How long a volume may be down before it is lost. */
    unsigned repair_share;               /* The percentage of throughput that clients may lose. */
    unsigned sync;                       /* 0 for "full", 1 for "none". */
    unsigned threads;                    /* The number of event loops. */
    unsigned pool_threads;               /* The size of the thread pool for index scans. */
    unsigned grace_ms; /* How long an old version's files are kept for redirected readers. */
    unsigned long long max_value; /* The maximum object size in bytes, or 0 for no limit. */
    struct http_tls_files tls;
    char *socket_dir; /* The directory of Unix sockets (http_local.h), or NULL. */
    unsigned max_connections;
    unsigned upload_pause_ms;   /* The idle timeout for uploads. */
    unsigned download_pause_ms; /* The idle timeout for downloads. */
    unsigned max_watchers;
    unsigned long long watch_log_bytes; /* Memory for recent changes, from which watches resume. */
    unsigned long long cache_bytes;     /* Memory for cached records and LevelDB's blocks. */
    unsigned long long reserve_bytes;   /* Writes fail if the index disk has less free space. */
    struct option_list cluster; /* The URLs of etcd. The list is empty for a single master. */
    char *cluster_prefix;
    struct http_tls_files cluster_tls; /* The client certificate for etcd, and etcd's CA. */
    char *advertise; /* The HOST:PORT at which clients and other masters reach this one, or NULL. */
    unsigned long long log_retain_bytes;
    unsigned session_ttl_ms;
    bool stale_reads;
    bool cluster_join;     /* This master never creates the log. */
    bool cluster_maintain; /* etcd belongs to this store, which may defragment it. */
    char *join;            /* The URL in --join, or NULL. `join_address` is its HOST:PORT. */
    char join_address[256];
    char *s3; /* The [ADDRESS:]PORT in --s3, or NULL. It is split into `s3_listen` and `s3_port`. */
    char s3_listen[256];
    unsigned s3_port;
    unsigned lifecycle_day_ms;
    char *s3_domain; /* The domain whose subdomains name buckets, or NULL. */
    char *s3_url;    /* The URL at which clients reach the S3 endpoint, or NULL. */
    unsigned abandon_after_ms;
    bool relay;
    bool founding; /* The store is new and lacks its other machines, so it refuses writes. */
    struct option_list cors;
    struct option_list names;          /* Further host names at which clients reach the store. */
    char host_name[ADDRESS_HOST_SIZE]; /* This machine's host name, or "". */
    struct option_list trusted_proxies;
    struct oidc_options oidc;
    char *credentials;         /* The path of the credentials file, or NULL. */
    char *previous_secret;     /* The path of the former cluster secret, or NULL. */
    char *secret;              /* The path of the cluster secret, or NULL. */
    char *unready_file;        /* The master is not ready while this exists. It may be NULL. */
    unsigned credentials_role; /* An enum account_source. */
    unsigned access_log;       /* An enum access_log_level. */
    char *access_log_dir;      /* It is never NULL if the access log is on. */
    unsigned long long access_log_bytes;
    char *webhooks; /* The path of the file of webhook targets, or NULL. */
    unsigned webhook_backlog, webhook_max_age_ms; /* The limits of each target's queue. */
    unsigned log_level;                           /* An enum log_level. */

    char *erasure_text;  /* --erasure as it was typed, or NULL. */
    bool converts;       /* --erasure was given. Otherwise, objects keep the form that they have. */
    struct code erasure; /* The code of large objects. It is NO_CODE if off or not given. */
    unsigned long long erasure_above; /* Objects up to this size keep their replicas. */
    unsigned erasure_pause_ms;        /* The shortest pause before a walk of the conversion job. */

    /* Whether the store's key may encrypt. If this is unset, the roster decides. */
    enum option_switch store_key;
    char *key_ring;         /* A file with a wrapped key ring, or NULL. */
    bool all_users;         /* Strangers are served too (own_users.h). */
    bool protected_volumes; /* --credentials needs no --secret, even on the network. */
    bool allow_unencrypted; /* An upload may ask for AES256 even if a disk is not encrypted. */
    bool client_keys;       /* New objects may be encrypted with a client's key. */
};

/* Parses the command line, and prints any error to standard error. Sets *rest to the index of the
 * first argument that is not an option. Call config_free() whatever the result. */
[[nodiscard]] enum options_result config_read(struct config *config, int argc, char **argv,
                                              int *rest);

/* Formats the options that must be the same on all shards of a store, as command-line arguments. */
void config_settings(const struct config *config, char *text, size_t size);
/* Applies `settings`, the output of config_settings() on another shard, to the options that were
 * not given explicitly. Call it at most once, before the event loops exist. Prints an error and
 * returns false if a setting is invalid. */
[[nodiscard]] bool config_adopt(struct config *config, const char *settings);

/* Formats the HOST:PORT at which others can reach this master, which is listening on `port`. */
void config_address(const struct config *config, unsigned port, char *address, size_t size);

void config_free(struct config *config);
