/* MD5: RFC 1321's own test vectors, incremental digests, parsing, threads and OpenSSL failures. */
#include "common/base/hashes/md5.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/suite.h"

static const struct {
    const char *text;
    const char *hex;
} vectors[] = {
    {"", "d41d8cd98f00b204e9800998ecf8427e"},
    {"a", "0cc175b9c0f1b6a831c399e269772661"},
    {"abc", "900150983cd24fb0d6963f7d28e17f72"},
    {"message digest", "f96b697d7cb7938d525a2f31aaf161d0"},
    {"abcdefghijklmnopqrstuvwxyz", "c3fcd3d76192e4007dfb496cca67e13b"},
    {"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789",
     "d174ab98d277d9f5a5611c2c9f419d9f"},
    {"12345678901234567890123456789012345678901234567890123456789012345678901234567890",
     "57edf4a22be3c955ac49da2e2107b67a"},
};
enum { VECTORS = countof(vectors) };

static void check_digest(const unsigned char digest[MD5_SIZE], const char *expected)
{
    char hex[MD5_HEX + 1];
    md5_hex(digest, hex);
    ck_assert_str_eq(hex, expected);
}

TEST(vectors_in_one_go)
{
    unsigned char digest[MD5_SIZE];
    for (size_t i = 0; i < VECTORS; i++) {
        const char *text = vectors[i].text;
        ck_assert_int_eq(md5_pair(text, strlen(text), NULL, 0, digest), ST_OK);
        check_digest(digest, vectors[i].hex);
    }
}

TEST(vectors_cut_at_every_place)
{
    unsigned char digest[MD5_SIZE];
    for (size_t i = 0; i < VECTORS; i++) {
        const char *text = vectors[i].text;
        size_t len = strlen(text);
        for (size_t cut = 0; cut <= len; cut++) {
            ck_assert_int_eq(md5_pair(text, cut, text + cut, len - cut, digest), ST_OK);
            check_digest(digest, vectors[i].hex);

            /* The incremental digest gives the same result. */
            struct md5 *md5 = md5_new();
            ck_assert_ptr_nonnull(md5);
            md5_update(md5, text, cut);
            md5_update(md5, text + cut, len - cut);
            ck_assert_int_eq(md5_finish(md5, digest), ST_OK);
            md5_free(md5);
            check_digest(digest, vectors[i].hex);
        }
    }
}

TEST(million_bytes)
{
    struct md5 *md5 = md5_new();
    ck_assert_ptr_nonnull(md5);
    char piece[1000];
    memset(piece, 'a', sizeof piece);
    for (int i = 0; i < 1000; i++)
        md5_update(md5, piece, sizeof piece);
    unsigned char digest[MD5_SIZE];
    ck_assert_int_eq(md5_finish(md5, digest), ST_OK);
    md5_free(md5);
    check_digest(digest, "7707d6ae4e027c70eea2a935c2296f21");
}

TEST(running_digests_do_not_disturb_each_other)
{
    struct md5 *one = md5_new();
    struct md5 *two = md5_new();
    ck_assert_ptr_nonnull(one);
    ck_assert_ptr_nonnull(two);
    unsigned char digest[MD5_SIZE];

    md5_update(one, "a", 1);
    md5_update(two, "message ", 8);
    ck_assert_int_eq(md5_pair("x", 1, "y", 1, digest), ST_OK);
    md5_update(one, "bc", 2);
    md5_update(two, "digest", 6);

    ck_assert_int_eq(md5_finish(one, digest), ST_OK);
    check_digest(digest, "900150983cd24fb0d6963f7d28e17f72");
    ck_assert_int_eq(md5_finish(two, digest), ST_OK);
    check_digest(digest, "f96b697d7cb7938d525a2f31aaf161d0");

    md5_free(one);
    md5_free(two);
}

TEST(parses_hex_and_base64)
{
    char hex[MD5_HEX + 1];
    ck_assert_int_eq(md5_parse("900150983cd24fb0d6963f7d28e17f72", hex), 0);
    ck_assert_str_eq(hex, "900150983cd24fb0d6963f7d28e17f72");
    ck_assert_int_eq(md5_parse("900150983CD24FB0D6963F7D28E17F72", hex), 0);
    ck_assert_str_eq(hex, "900150983cd24fb0d6963f7d28e17f72");
    ck_assert_int_eq(md5_parse("kAFQmDzST7DWlj99KOF/cg==", hex), 0);
    ck_assert_str_eq(hex, "900150983cd24fb0d6963f7d28e17f72");
    ck_assert_int_eq(md5_parse("1B2M2Y8AsgTpgAmY7PhCfg==", hex), 0);
    ck_assert_str_eq(hex, "d41d8cd98f00b204e9800998ecf8427e");
}

TEST(refuses_what_is_no_digest)
{
    static const char *const bad[] = {
        "",
        "9",
        "900150983cd24fb0d6963f7d28e17f7",
        "900150983cd24fb0d6963f7d28e17f722",
        "g00150983cd24fb0d6963f7d28e17f72",
        "900150983cd24fb0d6963f7d28e17f7 ",
        "kAFQmDzST7DWlj99KOF/cg=",
        "kAFQmDzST7DWlj99KOF/cg",
        "kAFQmDzST7DWlj99KOF/cgA=",
        "kAFQmDzST7DWlj99KOF/c===",
        "kAFQmDzST7DWlj99KOF*cg==",
        "========================",
    };

    char hex[MD5_HEX + 1];
    for (size_t i = 0; i < countof(bad); i++)
        ck_assert_msg(md5_parse(bad[i], hex) == -1, "accepted '%s'", bad[i]);
}

/* --- Threads and failures --- */

static atomic_long live_allocations; /* made by OpenSSL and not freed yet */
static long allocations_left = -1;   /* until OpenSSL runs out of memory; -1 means no limit */

static void *test_malloc(size_t size, const char *, int)
{
    if (allocations_left == 0)
        return NULL;
    if (allocations_left > 0)
        allocations_left--;
    live_allocations++;
    return malloc(size);
}

static void *test_realloc(void *old, size_t size, const char *file, int line)
{
    return old ? realloc(old, size) : test_malloc(size, file, line);
}

static void test_free(void *memory, const char *, int)
{
    if (memory)
        live_allocations--;
    free(memory);
}

static void *hash_abc(void *digest)
{
    return md5_pair("a", 1, "bc", 2, digest) == ST_OK ? digest : NULL;
}

static void hash_in_threads(void)
{
    enum { THREADS = 8 };
    pthread_t threads[THREADS];
    unsigned char digests[THREADS][MD5_SIZE];
    for (size_t i = 0; i < THREADS; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, hash_abc, digests[i]), 0);
    for (size_t i = 0; i < THREADS; i++) {
        void *result;
        ck_assert_int_eq(pthread_join(threads[i], &result), 0);
        ck_assert_ptr_nonnull(result);
        check_digest(digests[i], "900150983cd24fb0d6963f7d28e17f72");
    }
}

TEST(threads_free_their_contexts)
{
    hash_in_threads(); /* The first use allocates what the process keeps. */
    long before = live_allocations;
    hash_in_threads();
    ck_assert_int_eq(live_allocations, before);
}

static enum status hash_abc_incrementally(unsigned char digest[MD5_SIZE])
{
    struct md5 *md5 = md5_new();
    if (!md5)
        return ST_INTERNAL;
    md5_update(md5, "abc", 3);
    enum status st = md5_finish(md5, digest);
    md5_free(md5);
    return st;
}

/* OpenSSL gets one more allocation in each round, until the digest succeeds. It always gets the
 * first, because the process exits if it cannot allocate a context. */
TEST(reports_failures_and_recovers)
{
    unsigned char digest[MD5_SIZE];
    hash_in_threads(); /* This loads the algorithm but gives this thread no context. */

    /* Create this thread's error queue. OpenSSL 3.6 recurses without end if it cannot. */
    ERR_clear_error();

    for (int incremental = 0; incremental <= 1; incremental++) {
        enum status st;
        long limit = 1;
        do {
            ck_assert_int_lt(limit, 100);
            memset(digest, 0, sizeof digest);
            allocations_left = limit++;
            st = incremental ? hash_abc_incrementally(digest) : md5_pair("a", 1, "bc", 2, digest);
            allocations_left = -1;
        } while (st);
        ck_assert_int_gt(limit, 2);
        check_digest(digest, "900150983cd24fb0d6963f7d28e17f72");
    }
}

int main(void)
{
    if (!CRYPTO_set_mem_functions(test_malloc, test_realloc, test_free))
        return EXIT_FAILURE;
    return run_tests();
}
