/* Tests tombstones, and listing all of them. */
#include "volume/objects/tombstone.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <stdcountof.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/format/objects/key.h"
#include "common/format/objects/name.h"
#include "tests/unit/volume/volume_dir.h"

enum { PIECE_MAX = 80 * 1024 };

static struct key make_key(const char *text)
{
    struct key key;
    ck_assert_int_eq(key_from_bytes(&key, text, strlen(text)), ST_OK);
    return key;
}

/* Returns the JSON of all tombstones on sv00, which the caller frees. *pieces receives the number
 * of pieces. */
static struct json *walk(unsigned *pieces)
{
    struct store_op where = at("");
    struct tombstone_walk *walk;
    struct buf text = {}, piece = {};
    bool more = true;
    ck_assert_int_eq(tombstone_walk_begin(&walk, &where), ST_OK);
    for (*pieces = 0; more; (*pieces)++) {
        buf_clear(&piece);
        ck_assert_int_eq(tombstone_walk_next(walk, &piece, &more), ST_OK);
        ck_assert_uint_lt(piece.len, PIECE_MAX);
        buf_add(&text, piece.data, piece.len);
    }
    tombstone_walk_free(walk);
    char error[256] = "";
    struct json *json = json_parse(buf_text(&text), text.len, error);
    ck_assert_msg(json != NULL, "%s", error);
    buf_free(&text);
    buf_free(&piece);
    return json;
}

/* Returns the generation that is listed for the key, or -1. */
static int64_t listed(const struct key *key)
{
    unsigned pieces;
    struct buf name = {};
    int64_t found = -1;
    ck_assert_int_eq(name_path(&name, key, 0, NAMING_LARDER, REPLICA_LABEL), ST_OK);
    struct json *json = walk(&pieces);
    const struct json *list = json_member(json, "tombstones");
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *item = json_item(list, i);
        if (!strcmp(json_text(json_member(item, "path")), buf_text(&name) + 1))
            found = json_int(json_member(item, "generation"), -2);
    }
    json_free(json);
    buf_free(&name);
    return found;
}

TEST(test_put_and_drop)
{
    struct key key = make_key("/some key"), other = make_key("/other");
    struct store_op where = at("x");
    ck_assert_int_eq(listed(&key), -1); /* Nothing has been written yet. */
    ck_assert_int_eq(tombstone_drop(&where, &key), ST_NOT_FOUND);

    ck_assert_int_eq(tombstone_put(&where, &key, 7), ST_OK);
    ck_assert_int_eq(tombstone_put(&where, &other, 0), ST_OK);
    ck_assert_int_eq(listed(&key), 7);
    ck_assert_int_eq(listed(&other), 0);

    /* Dropping a tombstone leaves the other key's tombstone alone. */
    ck_assert_int_eq(tombstone_drop(&where, &key), ST_OK);
    ck_assert_int_eq(tombstone_drop(&where, &key), ST_NOT_FOUND);
    ck_assert_int_eq(listed(&key), -1);
    ck_assert_int_eq(listed(&other), 0);
}

TEST(a_former_epoch_changes_no_tombstone)
{
    struct key key = make_key("/some key");
    struct store_op where = at("x");
    ck_assert_int_eq(tombstone_put(&where, &key, 7), ST_OK);

    (void)claim_sv00(&where.epoch);

    ck_assert_int_eq(tombstone_put(&where, &key, 8), ST_NOT_LEADER);
    ck_assert_int_eq(tombstone_drop(&where, &key), ST_NOT_LEADER);
    ck_assert_int_eq(listed(&key), 7);
}

TEST(test_only_a_larger_generation_replaces)
{
    struct key key = make_key("/some key");
    struct store_op where = at("x");
    ck_assert_int_eq(tombstone_put(&where, &key, 7), ST_OK);
    ck_assert_int_eq(tombstone_put(&where, &key, 6), ST_OK);
    ck_assert_int_eq(listed(&key), 7);
    ck_assert_int_eq(tombstone_put(&where, &key, 1795274484040), ST_OK);
    ck_assert_int_eq(listed(&key), 1795274484040);
    dir_close();
    dir_open();
    ck_assert_int_eq(listed(&key), 1795274484040);
}

TEST(test_long_names)
{
    char text[KEY_MAX + 1];
    memset(text, 'k', KEY_MAX);
    text[0] = '/';
    text[KEY_MAX] = 0;
    struct key key = make_key(text);
    struct store_op where = at("x");
    ck_assert_int_eq(tombstone_put(&where, &key, 5), ST_OK);
    ck_assert_int_eq(listed(&key), 5);
    ck_assert_int_eq(tombstone_drop(&where, &key), ST_OK);
}

TEST(test_damaged)
{
    struct key key = make_key("/some key");
    struct store_op where = at("x");
    struct buf file = {};
    ck_assert_int_eq(tombstone_put(&where, &key, 7), ST_OK);
    buf_adds(&file, "sv00/.larder/tombstones");
    ck_assert_int_eq(name_path(&file, &key, 0, NAMING_LARDER, REPLICA_LABEL), ST_OK);
    write_file(buf_text(&file), "rubbish");
    ck_assert_int_eq(listed(&key), 0); /* It still shows that something was deleted. */
    ck_assert_int_eq(tombstone_put(&where, &key, 3), ST_OK);
    ck_assert_int_eq(listed(&key), 3);
    buf_free(&file);
}

TEST(test_many)
{
    enum { MANY = 2000 };
    struct store_op where = at("x");
    unsigned pieces;

    for (unsigned i = 0; i < MANY; i++) {
        char text[32];
        (void)snprintf(text, sizeof text, "/key number %u", i);
        struct key key = make_key(text);
        ck_assert_int_eq(tombstone_put(&where, &key, i), ST_OK);
    }

    /* All tombstones are listed, in more than one piece. */
    struct json *json = walk(&pieces);
    ck_assert_uint_eq(json_count(json_member(json, "tombstones")), MANY);
    ck_assert_uint_gt(pieces, 1);
    json_free(json);
}

/* Runs on a thread that can open directories, but cannot read them. */
static void *walk_on_bad_disk(void *arg)
{
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_getdents64, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EIO),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)};
    const struct sock_fprog filter = {countof(rules), rules};
    struct buf text = {};
    bool more;
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) ||
        prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter))
        (void)fputs("no seccomp here: an unreadable directory is not tried\n", stderr);
    else
        ck_assert_int_eq(tombstone_walk_next(arg, &text, &more), ST_IO);
    buf_free(&text);
    return NULL;
}

TEST(test_unreadable_is_not_empty)
{
    struct key key = make_key("/some key");
    struct store_op where = at("x");
    struct tombstone_walk *begun;
    pthread_t thread;
    ck_assert_int_eq(tombstone_put(&where, &key, 7), ST_OK);
    ck_assert_int_eq(tombstone_walk_begin(&begun, &where), ST_OK);
    ck_assert_int_eq(pthread_create(&thread, NULL, walk_on_bad_disk, begun), 0);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    tombstone_walk_free(begun);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
