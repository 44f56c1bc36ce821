/* What the operator asked for: the master's options (larder-master(8)). */
#ifndef LARDER_MASTER_CONFIG_H
#define LARDER_MASTER_CONFIG_H

#include <stdbool.h>

#include "common/base/attr.h"
#include "common/base/options.h"
#include "common/format/address.h"
#include "common/http/http_tls.h"

struct config {
    unsigned port; /* 0: any free one */
    char *listen;  /* an address; never NULL after config_read() */
    char *db;      /* the directory of the index */
    struct option_list volumes;
    unsigned replicas;                   /* copies of each value */
    unsigned min_replicas;               /* 0 on the command line: a majority of the replicas */
    unsigned subvolumes;                 /* disks a volume; 1: paths without svXX */
    char *fallback;                      /* as it was typed, or NULL */
    char fallback_url[ADDRESS_URL_SIZE]; /* missing keys are redirected here, unless it is empty */
    bool protect;                        /* DELETE needs an UNLINK before */
    bool overwrite;                      /* PUT may replace a value */
    bool s3_overwrite;                   /* … and one of S3 */
    bool md5sum;                         /* MD5s are computed and kept */
    unsigned voltimeout_ms;              /* silence of a volume in a health check */
    unsigned orphan_after_ms;            /* a file in no record is removed when it is older */
    unsigned down_after_ms;              /* a volume that is down so long counts as lost */
    unsigned sync;                       /* 0: full, 1: none */
    unsigned threads;                    /* loops */
    unsigned pool_threads;               /* for scans */
    unsigned grace_ms; /* old versions' files stay so long, for readers that were sent to them */
    unsigned long long max_value; /* bytes; 0: no limit */
    struct http_tls_files tls;
    unsigned max_connections;
    unsigned upload_pause_ms;   /* an upload may stand still for so long */
    unsigned download_pause_ms; /* a reader may take nothing for so long */
    unsigned max_watchers;
    unsigned long long watch_log_bytes; /* of recent changes, for watchers */
    unsigned long long cache_bytes;     /* records that were read, and LevelDB's blocks */
    unsigned long long
        reserve_bytes;          /* free space on the index disk below which nothing is written */
    struct option_list cluster; /* etcd's endpoints; none: this is the only master */
    char *cluster_prefix;
    char *advertise; /* host:port under which other masters and clients reach this one, or NULL */
    unsigned session_ttl_ms;
    unsigned long long log_retain_bytes;
    bool stale_reads;
    char *join; /* the URL of a master, or NULL; as host:port: */
    char join_address[256];
    char *s3; /* [ADDRESS:]PORT, or NULL; taken apart: */
    char s3_listen[256];
    unsigned s3_port;
    char *s3_domain; /* hosts below it name buckets; or NULL */
    unsigned abandon_after_ms;
    bool relay;
    struct option_list cors;
    char *credentials;  /* a file, or NULL */
    char *secret;       /* a file, or NULL */
    unsigned log_level; /* enum log_level */
};

/* Reads the command line; what is wrong is said on standard error. *rest: the first argument that
 * is no option. Free with config_free() in any case. */
enum options_result config_read(struct config *config, int argc, char **argv, int *rest) MUST_CHECK;

/* The options in which all shards of a store are alike, as words of a command line. */
void config_settings(const struct config *config, char *text, size_t size);
/* Takes those of them that were not given. Once, before there are loops. False: said why. */
bool config_adopt(struct config *config, const char *settings) MUST_CHECK;

/* Where others find this master, which listens on `port`. */
void config_address(const struct config *config, unsigned port, char *address, size_t size);

void config_free(struct config *config);

#endif
