/*
 * What `larder bench` was asked to do: set once, then read by all threads. Also which keys there
 * are, and every byte of their values: both follow from the plan, so a later run knows what an
 * earlier one wrote.
 */
#ifndef LARDER_TOOLS_BENCHPLAN_H
#define LARDER_TOOLS_BENCHPLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "common/base/attr.h"
#include "common/base/md5.h"

struct buf;
struct shard_map;

/*  X(name, as --op has it, method of its request)
 *
 * All follow a 307 to another master. GET takes its answer: a redirect, or the value from a plain
 * server. GET_FOLLOW takes the value behind it. CYCLE is put, get-follow and delete of a key, as
 * one operation. */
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

/* How far what was read is compared. In the order of --check. */
enum bench_check {
    BENCH_CHECK_SAMPLE, /* all bytes; the MD5 and lists of one answer in 64 */
    BENCH_CHECK_ALL,
    BENCH_CHECK_NONE /* the status alone; bodies are not even looked at */
};

/*
 * Sizes of values, as --size has them:
 *
 *   1K                    all alike
 *   1K-1M                 log-uniform: every factor of two is as likely as another
 *   1K:70,64K-1M:25,8M:5  a mixture; the numbers are weights
 */
enum { BENCHSIZE_PARTS = 16 };

struct benchsize {
    struct benchsize_part {
        uint64_t min, max; /* bytes, 1 <= min <= max */
        uint64_t weight;   /* >= 1 */
    } parts[BENCHSIZE_PARTS];
    size_t count;
    uint64_t weights; /* their sum */
};

/* False where the text is none; *why (a constant) then says what is wrong with it. */
const char *benchsize_parse(struct benchsize *size, const char *text) MUST_CHECK;

/* The size that belongs to 64 random bits: the same bits, the same size. */
uint64_t benchsize_of(const struct benchsize *size, uint64_t random) MUST_CHECK;

/* Bytes: a key may have twice as many (KEY_MAX), so number and suffix have room behind a prefix.
 * HOST: with its NUL. */
enum { BENCHPLAN_PREFIX_MAX = 512, BENCHPLAN_HOST = 256 };

struct benchplan {
    unsigned op;               /* enum bench_op */
    char host[BENCHPLAN_HOST]; /* "host:port", as redirects to it would have it */
    const char *base;          /* the path of the URL, base_len bytes, without '/' at its end */
    int base_len;
    const char *prefix; /* of all keys, raw; begins with '/' */
    struct benchsize size;
    bool any_size;        /* values that are read are as long as they are */
    uint64_t keys;        /* how many there are: numbers 0 to keys-1; 0: no bound */
    uint64_t count;       /* operations; 0: no bound */
    uint64_t rate;        /* operations a second, of all clients; 0: closed loop */
    uint64_t seed;        /* of values, and of the order of keys where it is random */
    unsigned duration_ms; /* 0: no bound */
    unsigned timeout_ms;  /* of an operation, from its true beginning on */
    unsigned clients, threads;
    unsigned page;            /* keys of a list */
    unsigned random;          /* the order of keys; else 0 */
    unsigned check;           /* enum bench_check */
    unsigned char *sequence;  /* of which values are cut; benchplan_fill() */
    struct shard_map *shards; /* --direct; NULL: all requests begin at `host` */
};

/* Takes "http://host[:port][/path]" (the scheme may be left off) apart; `base` points into it.
 * False where it is none; *why (a constant) says what is wrong with it. */
const char *benchplan_url(struct benchplan *plan, const char *url) MUST_CHECK;

/* Makes the sequence that belongs to the seed; free() it. False: no memory. */
bool benchplan_fill(struct benchplan *plan) MUST_CHECK;

/* Appends key number `index`, raw. */
void benchplan_key(const struct benchplan *plan, uint64_t index, struct buf *out);

/* The next of a row of random numbers (splitmix64, public domain, by Sebastiano Vigna). */
uint64_t bench_random(uint64_t *state);

enum { BENCHVALUE_FRONT = 8 };

/* Which value. Made from the key. */
struct benchvalue {
    uint64_t hash;
    uint64_t size;
    unsigned char front[BENCHVALUE_FRONT]; /* its first bytes */
};

/* The value of a key (`len` raw bytes); the same key, seed and sizes, the same value. */
void benchvalue_of(const struct benchplan *plan, const void *key, size_t len,
                   struct benchvalue *object);

/* The bytes from `offset` on, `end` at most, that stand together in memory; they belong to plan and
 * value, and nobody may write there. offset < end. */
struct iovec benchvalue_piece(const struct benchplan *plan, const struct benchvalue *object,
                              uint64_t offset, uint64_t end) MUST_CHECK;

/* True where `data` is what stands at `offset` of the value. */
bool benchvalue_matches(const struct benchplan *plan, const struct benchvalue *object,
                        uint64_t offset, const void *data, size_t len) MUST_CHECK;

/* Computes the MD5 of the first `size` bytes, in lower-case hex. Returns false on failure. */
bool benchvalue_md5(const struct benchplan *plan, const struct benchvalue *object, uint64_t size,
                    char hex[MD5_HEX + 1]) MUST_CHECK;

#endif
