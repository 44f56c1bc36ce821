/*
 * Defines the plan of a `larder bench` run: its settings, which are set once and then read by all
 * threads. The keys and the objects' contents are derived from the plan, so a later run can verify
 * what an earlier one wrote.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "common/base/hashes/md5.h"

struct buf;
struct shard_map;

/*
 * The operations, as X(enum name, value of --op, HTTP method).
 *
 * Every operation follows a 307 to another master. BENCH_GET stops at the redirect to a volume
 * server, and BENCH_GET_FOLLOW follows it and reads the object. BENCH_CYCLE writes, reads and
 * deletes one key as a single operation.
 */
#define BENCH_OPS(X)                                                                               \
    X(BENCH_PUT, "put", "PUT")                                                                     \
    X(BENCH_GET, "get", "GET")                                                                     \
    X(BENCH_GET_FOLLOW, "get-follow", "GET")                                                       \
    X(BENCH_HEAD, "head", "HEAD")                                                                  \
    X(BENCH_MISSING, "missing", "GET")                                                             \
    X(BENCH_DELETE, "delete", "DELETE")                                                            \
    X(BENCH_LIST, "list", "GET")                                                                   \
    X(BENCH_CYCLE, "cycle", "")

enum bench_op {
#define BENCH_OP_ENUM(name, text, method) name,
    BENCH_OPS(BENCH_OP_ENUM)
#undef BENCH_OP_ENUM
};

/* How thoroughly responses are checked. The order matches the choices of --check. */
enum bench_check {
    /* Check the contents of every object, but MD5s and lists for only one operation in 64. */
    BENCH_CHECK_SAMPLE,
    BENCH_CHECK_ALL,
    BENCH_CHECK_NONE /* Check only the status, and discard the body. */
};

/*
 * The distribution of object sizes. --size accepts these forms:
 *
 *   1K                    a fixed size
 *   1K-1M                 a log-uniform range: each doubling is equally likely
 *   1K:70,64K-1M:25,8M:5  a mix of sizes and ranges, each with a weight
 */
enum { BENCHSIZE_PARTS = 16 };

struct benchsize {
    struct benchsize_part {
        uint64_t min, max; /* The range in bytes, with 1 <= min <= max. */
        uint64_t weight;   /* At least 1. */
    } parts[BENCHSIZE_PARTS];
    size_t count;
    uint64_t weights; /* The sum of the parts' weights. */
};

/* Parses the value of --size. Returns NULL on success, or an error message as a static string. */
[[nodiscard]] const char *benchsize_parse(struct benchsize *size, const char *text);

/* Maps 64 random bits to a size. The same bits always give the same size. */
[[nodiscard]] uint64_t benchsize_of(const struct benchsize *size, uint64_t random);

/* The longest prefix is half of KEY_MAX, which leaves space for the key's number and a suffix.
 * BENCHPLAN_HOST is the size of a buffer for "host:port", including the NUL. */
enum { BENCHPLAN_PREFIX_MAX = 512, BENCHPLAN_HOST = 256 };

struct benchplan {
    unsigned op;               /* An enum bench_op. */
    char host[BENCHPLAN_HOST]; /* The server, as "host:port". */
    const char *base; /* The URL's path without a trailing '/'. Its length is `base_len`. */
    int base_len;
    /* The prefix of all keys, which begins with '/' and is not percent-encoded. */
    const char *prefix;
    struct benchsize size;
    bool any_size;        /* Whether reads accept objects of any size. */
    uint64_t keys;        /* The number of distinct keys, or 0 for no limit. */
    uint64_t count;       /* The number of operations, or 0 for no limit. */
    uint64_t rate;        /* Operations per second across all clients, or 0 for a closed loop. */
    uint64_t seed;        /* The seed for object contents and for the random order of keys. */
    unsigned duration_ms; /* The length of the run, or 0 for no limit. */
    unsigned timeout_ms;  /* The timeout for an operation, measured from its actual start. */
    unsigned clients, threads;
    unsigned page;   /* The number of keys per page of a list. */
    unsigned random; /* Nonzero if keys are chosen at random. */
    unsigned check;  /* An enum bench_check. */
    /* The random bytes from which object contents are taken; see benchplan_fill(). */
    unsigned char *sequence;
    /* The shard map for --direct, or NULL if all requests start at `host`. */
    struct shard_map *shards;
};

/* Parses "[http://]host[:port][/path]" into `host` and `base`, which points into `url`. Returns
 * NULL on success, or an error message as a static string. */
[[nodiscard]] const char *benchplan_url(struct benchplan *plan, const char *url);

/* Allocates `sequence` and fills it from the seed. The caller frees it. */
void benchplan_fill(struct benchplan *plan);

/* Appends the key with the given index, without percent-encoding. */
void benchplan_key(const struct benchplan *plan, uint64_t index, struct buf *out);

/* Returns the next pseudorandom number. This is Sebastiano Vigna's splitmix64, which is in the
 * public domain. */
uint64_t bench_random(uint64_t *state);

enum { BENCHOBJECT_FRONT = 8 };

/* Describes the expected contents of one object. */
struct benchobject {
    uint64_t hash;
    uint64_t size;
    unsigned char front[BENCHOBJECT_FRONT]; /* The object's first bytes. */
};

/* Computes the object for a key of `len` bytes. The same key, seed and sizes always give the same
 * object. */
void benchobject_of(const struct benchplan *plan, const void *key, size_t len,
                    struct benchobject *object);

/* Returns the longest contiguous part of the object that starts at `offset` and ends no later than
 * `end`. `offset` must be less than `end`. The bytes belong to the plan or the object, and must not
 * be modified. */
[[nodiscard]] struct iovec benchobject_piece(const struct benchplan *plan,
                                             const struct benchobject *object, uint64_t offset,
                                             uint64_t end);

/* Returns whether `data` matches the object's contents at `offset`. */
[[nodiscard]] bool benchobject_matches(const struct benchplan *plan,
                                       const struct benchobject *object, uint64_t offset,
                                       const void *data, size_t len);

/* Computes the MD5 of the first `size` bytes, in lower-case hex. Returns false on failure. */
[[nodiscard]] bool benchobject_md5(const struct benchplan *plan, const struct benchobject *object,
                                   uint64_t size, char hex[MD5_HEX + 1]);
