/*
 * The owner line of a disk is read as it was written, and no other text is accepted.
 *
 * A disk accepts changes only from its owner, which is one epoch (one run or term of a master) of
 * one store. The line is "STORE EPOCH NUMBER LOCATION MASTER", where STORE and EPOCH are IDs, and
 * NUMBER is the epoch's last durable change.
 */
#include "common/format/owner.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/rows.h"

#define STORE "0123456789abcdef0123456789abcdef"
#define EPOCH "fedcba9876543210fedcba9876543210"

static unsigned seed;

static void random_word(char *to, const char *letters, size_t len)
{
    for (size_t i = 0; i < len; i++)
        to[i] = letters[(size_t)rand_r(&seed) % strlen(letters)];
    to[len] = '\0';
}

static struct owner random_owner(void)
{
    static const char names[] = "abcxyz019.-:/[]%";
    struct owner owner = {};
    random_word(owner.store, "0123456789abcdef", IDENTITY_SIZE);
    random_word(owner.epoch.id, "0123456789abcdef", IDENTITY_SIZE);
    /* The number has any magnitude. */
    owner.epoch.number = (uint64_t)rand_r(&seed) << 33 ^ (uint64_t)rand_r(&seed);
    owner.epoch.number >>= rand_r(&seed) % 64;
    random_word(owner.location, names, 1 + (size_t)rand_r(&seed) % (sizeof owner.location - 1));
    random_word(owner.master, names, 1 + (size_t)rand_r(&seed) % (sizeof owner.master - 1));
    return owner;
}

static void check_same(const struct owner *a, const struct owner *b)
{
    ck_assert_str_eq(a->store, b->store);
    ck_assert_str_eq(a->epoch.id, b->epoch.id);
    ck_assert_uint_eq(a->epoch.number, b->epoch.number);
    ck_assert_str_eq(a->location, b->location);
    ck_assert_str_eq(a->master, b->master);
}

TEST(an_owner_line_is_read_as_it_was_written)
{
    struct buf text = {};
    struct owner parsed;
    struct epoch epoch;
    seed = 1;

    for (int i = 0; i < 20000; i++) {
        struct owner owner = random_owner();
        buf_clear(&text);
        owner_write(&owner, &text);
        bool has_final_newline = i % 2;
        if (has_final_newline)
            buf_addc(&text, '\n');
        ck_assert_msg(owner_parse(&parsed, buf_text(&text)), "seed 1, %d: %s", i, buf_text(&text));
        check_same(&parsed, &owner);

        /* An epoch alone survives a round trip too. */
        buf_clear(&text);
        owner_write_epoch(&owner.epoch, &text);
        ck_assert(owner_parse_epoch(&epoch, buf_text(&text)));
        ck_assert_str_eq(epoch.id, owner.epoch.id);
        ck_assert_uint_eq(epoch.number, owner.epoch.number);
    }

    buf_free(&text);
}

/* A truncated or partly overwritten line is either refused, or means exactly what its text says. */
TEST(a_corrupt_line_is_refused_or_well_formed)
{
    struct buf text = {};
    struct buf rewritten = {};
    static const struct owner nobody;
    seed = 2;

    for (int i = 0; i < 20000; i++) {
        struct owner owner = random_owner();
        struct owner read;
        buf_clear(&text);
        owner_write(&owner, &text);
        text.data[(size_t)rand_r(&seed) % text.len] = (char)(rand_r(&seed) % 256);
        bool is_truncated = i % 2;
        if (is_truncated)
            text.data[(size_t)rand_r(&seed) % text.len] = '\0';

        if (!owner_parse(&read, text.data)) {
            ck_assert_mem_eq(&read, &nobody, sizeof read);
            continue;
        }

        ck_assert_uint_eq(strlen(read.store), IDENTITY_SIZE);
        ck_assert_uint_eq(strlen(read.epoch.id), IDENTITY_SIZE);
        ck_assert_str_ne(read.location, "");
        ck_assert_str_ne(read.master, "");
        buf_clear(&rewritten);
        owner_write(&read, &rewritten);
        ck_assert(owner_parse(&owner, buf_text(&rewritten)));
        check_same(&owner, &read);
    }

    buf_free(&text);
    buf_free(&rewritten);
}

TEST(malformed_lines_are_refused)
{
    static const char *const texts[] = {
        "",
        "\n",
        STORE,                                                   /* only the store */
        STORE " " EPOCH " 7 v1:1",                               /* no master */
        STORE " " EPOCH " 7 v1:1 ",                              /* an empty master */
        STORE " " EPOCH " 7 v1:1 m:1 more",                      /* a sixth word */
        STORE " " EPOCH " 7  v1:1 m:1",                          /* two spaces */
        " " STORE " " EPOCH " 7 v1:1 m:1",                       /* a leading space */
        STORE "0 " EPOCH " 7 v1:1 m:1",                          /* an overlong ID */
        "0123456789ABCDEF0123456789ABCDEF " EPOCH " 7 v1:1 m:1", /* upper case */
        STORE " " EPOCH " -7 v1:1 m:1",                          /* a negative number */
        STORE " " EPOCH " +7 v1:1 m:1",                          /* a plus sign */
        STORE " " EPOCH " 7x v1:1 m:1",                          /* a letter in the number */
        STORE " " EPOCH " 18446744073709551616 v1:1 m:1",        /* 2^64 */
    };

    struct owner owner;
    FOR_EACH (text, texts) {
        ck_assert_msg(!owner_parse(&owner, *text), "\"%s\"", *text);
        ck_assert_str_eq(owner.store, "");
        ck_assert_str_eq(owner.epoch.id, "");
    }
}

TEST(a_line_may_have_the_largest_number_and_a_dash_for_a_released_disk)
{
    struct owner owner;
    ck_assert(owner_parse(&owner, STORE " " EPOCH " 18446744073709551615 v1:1/sv00 -\n"));
    ck_assert_uint_eq(owner.epoch.number, UINT64_MAX);
    ck_assert(owner_has_released(&owner));
}

enum { LAST_SHARD = 8 };

/* Appends a list of some of the shards 1 to LAST_SHARD, and notes which shards it has. A shard list
 * is "STORE VERSION LAST NAME=MASTERS...". A shard's name is a number, and LAST is the highest name
 * that has been given out. */
static void add_random_list(struct buf *text, bool is_listed[1 + LAST_SHARD])
{
    unsigned always_listed = 1 + (unsigned)rand_r(&seed) % LAST_SHARD;
    buf_addf(text, STORE " %d %d", rand_r(&seed), LAST_SHARD);
    for (unsigned name = 1; name <= LAST_SHARD; name++) {
        char masters[20];
        random_word(masters, "ab01.:,[]", (size_t)rand_r(&seed) % sizeof masters);
        is_listed[name] = name == always_listed || rand_r(&seed) % 2;
        if (is_listed[name])
            buf_addf(text, " %u=%s", name, masters);
    }
}

TEST(a_shard_list_is_read_as_it_was_written)
{
    seed = 3;
    for (int i = 0; i < 2000; i++) {
        SCOPED_BUF text = {};
        bool is_listed[1 + LAST_SHARD];
        add_random_list(&text, is_listed);

        struct owner_list list;
        ck_assert_msg(owner_parse_list(&list, buf_text(&text)), "seed 3, %d: %s", i, text.data);
        SCOPED_BUF rewritten = {};
        owner_write_list(&list, &rewritten);
        ck_assert_str_eq(buf_text(&rewritten), buf_text(&text));

        /* A shard has left if its name was given out, but is not listed. */
        for (unsigned name = 1; name <= LAST_SHARD; name++)
            ck_assert(owner_has_left(&list, name) == !is_listed[name]);
        ck_assert(!owner_has_left(&list, LAST_SHARD + 1));

        /* A corrupt text that is refused leaves an empty list. */
        text.data[(size_t)rand_r(&seed) % text.len] = (char)(rand_r(&seed) % 256);
        if (!owner_parse_list(&list, text.data))
            ck_assert_uint_eq(list.count, 0);
    }
}

/* Shard 1 has the owner file "owner", and shard N has "owner.N". Any other name gives 0. */
TEST(a_shard_has_one_file)
{
    static const char *const others[] = {"id",      "owner.new",       "owner.2.new",
                                         "owner.1", "owner.02",        "owner.",
                                         "other.2", "owner.4294967298"};
    ck_assert_uint_eq(owner_shard_of_file("owner"), 1);
    ck_assert_uint_eq(owner_shard_of_file("owner.27"), 27);
    FOR_EACH (name, others)
        ck_assert_uint_eq(owner_shard_of_file(*name), 0);
}

int main(void)
{
    return run_tests();
}
