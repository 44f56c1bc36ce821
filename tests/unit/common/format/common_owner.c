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
#include "tests/unit/suite.h"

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
    struct owner owner = {0};
    random_word(owner.store, "0123456789abcdef", IDENTITY_SIZE);
    random_word(owner.epoch.id, "0123456789abcdef", IDENTITY_SIZE);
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

START_TEST(what_was_written_is_read)
{
    struct buf text = BUF_INIT;
    struct owner again;
    struct epoch epoch;
    seed = 1;

    for (int i = 0; i < 20000; i++) {
        struct owner owner = random_owner();
        buf_clear(&text);
        owner_write(&owner, &text);
        if (i % 2)
            buf_addc(&text, '\n');
        ck_assert_msg(owner_parse(&again, buf_text(&text)), "seed 1, %d: %s", i, buf_text(&text));
        check_same(&again, &owner);

        /* An epoch alone survives a round trip too. */
        buf_clear(&text);
        owner_write_epoch(&owner.epoch, &text);
        ck_assert(owner_parse_epoch(&epoch, buf_text(&text)));
        ck_assert_str_eq(epoch.id, owner.epoch.id);
        ck_assert_uint_eq(epoch.number, owner.epoch.number);
    }

    buf_free(&text);
}
END_TEST

/* A truncated or partly overwritten line is either refused, or means exactly what its text says. */
START_TEST(a_corrupt_line_is_refused_or_well_formed)
{
    struct buf text = BUF_INIT;
    struct buf back = BUF_INIT;
    static const struct owner nobody;
    seed = 2;

    for (int i = 0; i < 20000; i++) {
        struct owner owner = random_owner();
        struct owner read;
        buf_clear(&text);
        owner_write(&owner, &text);
        text.data[(size_t)rand_r(&seed) % text.len] = (char)(rand_r(&seed) % 256);
        if (i % 2)
            text.data[(size_t)rand_r(&seed) % text.len] = '\0';

        if (!owner_parse(&read, text.data)) {
            ck_assert_mem_eq(&read, &nobody, sizeof read);
            continue;
        }

        ck_assert_uint_eq(strlen(read.store), IDENTITY_SIZE);
        ck_assert_uint_eq(strlen(read.epoch.id), IDENTITY_SIZE);
        ck_assert(read.location[0] && read.master[0]);
        buf_clear(&back);
        owner_write(&read, &back);
        ck_assert(owner_parse(&owner, buf_text(&back)));
        check_same(&owner, &read);
    }

    buf_free(&text);
    buf_free(&back);
}
END_TEST

START_TEST(malformed_lines_are_refused)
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
        STORE " " EPOCH " -7 v1:1 m:1",
        STORE " " EPOCH " +7 v1:1 m:1",
        STORE " " EPOCH " 7x v1:1 m:1",
        STORE " " EPOCH " 18446744073709551616 v1:1 m:1", /* 2^64 */
    };

    struct owner owner;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        ck_assert_msg(!owner_parse(&owner, texts[i]), "\"%s\"", texts[i]);
        ck_assert_str_eq(owner.store, "");
        ck_assert_str_eq(owner.epoch.id, "");
    }

    /* The largest number is accepted, and "-" means that the owner has released the disk. */
    ck_assert(owner_parse(&owner, STORE " " EPOCH " 18446744073709551615 v1:1/sv00 -\n"));
    ck_assert_uint_eq(owner.epoch.number, UINT64_MAX);
    ck_assert(owner_has_released(&owner));
}
END_TEST

/* A shard list is "STORE VERSION LAST NAME=MASTERS...". A shard's name is a number, and LAST is the
 * highest name that has been given out. */
START_TEST(lists_are_read_as_written)
{
    struct buf text = BUF_INIT, back = BUF_INIT;
    struct owner_list list;
    seed = 3;

    for (int i = 0; i < 2000; i++) {
        unsigned listed = 1 + (unsigned)rand_r(&seed) % 255; /* Each name has one bit. */
        buf_clear(&text);
        buf_addf(&text, STORE " %d 8", rand_r(&seed));
        for (unsigned name = 1; name <= 8; name++) {
            char masters[20];
            random_word(masters, "ab01.:,[]", (size_t)rand_r(&seed) % sizeof masters);
            if (listed >> (name - 1) & 1)
                buf_addf(&text, " %u=%s", name, masters);
        }

        ck_assert_msg(owner_parse_list(&list, buf_text(&text)), "seed 3, %d: %s", i, text.data);
        buf_clear(&back);
        owner_write_list(&list, &back);
        ck_assert_str_eq(buf_text(&back), buf_text(&text));

        /* A shard has left if its name was given out, but is not listed. */
        for (unsigned name = 1; name <= 9; name++)
            ck_assert(owner_has_left(&list, name) == (name <= 8 && !(listed >> (name - 1) & 1)));

        /* A corrupt text that is refused leaves an empty list. */
        text.data[(size_t)rand_r(&seed) % text.len] = (char)(rand_r(&seed) % 256);
        ck_assert(owner_parse_list(&list, text.data) || list.count == 0);
    }

    buf_free(&text);
    buf_free(&back);
}
END_TEST

/* Shard 1 has the owner file "owner", and shard N has "owner.N". Any other name gives 0. */
START_TEST(a_shard_has_one_file)
{
    static const char *const others[] = {"id",      "owner.new",       "owner.2.new",
                                         "owner.1", "owner.02",        "owner.",
                                         "other.2", "owner.4294967298"};
    ck_assert_uint_eq(owner_shard_of_file("owner"), 1);
    ck_assert_uint_eq(owner_shard_of_file("owner.27"), 27);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        ck_assert_uint_eq(owner_shard_of_file(others[i]), 0);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {
        what_was_written_is_read,    a_corrupt_line_is_refused_or_well_formed,
        malformed_lines_are_refused, lists_are_read_as_written,
        a_shard_has_one_file,        NULL};
    Suite *suite = suite_create("owner");
    suite_case(suite, "owner", tests);
    return suite_run(suite);
}
