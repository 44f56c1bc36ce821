/*
 * Parses the responses that etcd's JSON gateway (3.4 and later) sends for ranges, transactions and
 * leases. The gateway encodes numbers as strings and bytes as base64, and omits members that are
 * zero or empty. These functions do no I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct etcd_kv {
    char *key; /* The key and the value each end with a NUL, which their lengths do not count. */
    size_t key_len;
    char *value;
    size_t value_len;
    int64_t create_revision, mod_revision, lease;
};

/* The gRPC status codes that larder distinguishes. */
enum etcd_code {
    ETCD_UNKNOWN = 2, /* gRPC's UNKNOWN; also used if the code is missing or invalid */
    ETCD_INVALID = 3,
    ETCD_NOT_FOUND = 5,
    ETCD_EXHAUSTED = 8, /* out of space, or too many requests */
    ETCD_OUT_OF_RANGE = 11,
    ETCD_CODE_MAX = 16
};

struct etcd_response {
    int64_t revision;    /* etcd's revision at the time of the response */
    uint64_t cluster_id; /* the ID of the etcd cluster that responded; 0 after an error */
    bool succeeded;      /* true if all comparisons of a transaction held */
    struct etcd_kv *kvs; /* the pairs of the range, or of all ranges in a transaction */
    size_t count;
    bool more;         /* true if the range has more keys than the limit */
    int64_t lease;     /* the ID of the lease that was granted or renewed */
    int64_t ttl;       /* the lease's time to live in seconds; 0 if the lease is gone */
    int code;          /* the gRPC status code of an error; 0 on success */
    char message[240]; /* the text of an error; "" on success */
};

/* Parses `text` into *response, which the caller must free with etcd_response_free() even after a
 * failure. Returns ST_PEER if the text is not a response from etcd. An error that etcd reports is
 * returned as ST_OK with `code` set. */
[[nodiscard]] enum status etcd_response_parse(struct etcd_response *response, const char *text,
                                              size_t len);
/* Frees the contents of the response and leaves it empty, so that freeing it again is safe. */
void etcd_response_free(struct etcd_response *response);

/* Returns the pair that has this key, or NULL if there is none. */
const struct etcd_kv *etcd_response_find(const struct etcd_response *response, const char *key);
