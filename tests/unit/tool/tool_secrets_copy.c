/* Which machines keep an encrypted copy of their secrets, and what opens such a copy. */
#include <string.h>

#include "tests/unit/rows.h"
#include "tools/larder/server/security/copy_keeper.h"
#include "tools/larder/server/security/secrets_copy.h"
#include "tools/larder/server/security/secrets_memory.h"

#define BUF_OF(text) ((struct buf){.data = (char *)(text), .len = sizeof(text) - 1})
#define SECRET       "the cluster secret\n"
#define PASSWORD     "the root password"

TEST(only_a_change_by_the_operator_begins_a_copy)
{
    static const struct {
        const char *name;
        struct copy_facts facts;
        bool is_wanted;
    } rows[] = {
        {"a new store, or a move",
         {.has_secrets_dir = true, .has_password_file = true, .is_moving = true},
         true},
        {"a new root password",
         {.has_secrets_dir = true, .has_password_file = true, .has_new_root_key = true},
         true},
        {"an upgrade", {.has_secrets_dir = true, .has_password_file = true}, false},
        {"a copy outlasts the root access key's settings",
         {.has_secrets_dir = true, .has_copy = true},
         true},
        {"the secrets are on the disks",
         {.has_copy = true, .has_password_file = true, .is_moving = true},
         false},
        {"a machine that has joined",
         {.has_secrets_dir = true,
          .can_join_again = true,
          .has_password_file = true,
          .is_moving = true},
         false},
        {"the last of the machines that have joined",
         {.has_secrets_dir = true, .can_join_again = true, .is_left_alone = true},
         true},
        {"secrets in memory",
         {.has_secrets_dir = true, .is_in_memory = true, .can_join_again = true},
         true},
        {"a password in a variable",
         {.has_secrets_dir = true, .is_moving = true, .has_new_root_key = true},
         false},
    };

    FOR_EACH (row, rows)
        ck_row(copy_keeper_is_wanted(&row->facts) == row->is_wanted);
}

TEST(only_a_strong_password_puts_the_secrets_into_memory)
{
    static const struct {
        const char *name;
        struct memory_facts facts;
        bool is_wanted;
    } rows[] = {
        {"a new store", {.has_strong_password = true, .creates_store = true}, true},
        {"a short password, or none", {.creates_store = true}, false},
        {"--secrets-dir",
         {.has_strong_password = true, .creates_store = true, .has_option = true},
         false},
        {"the package's service",
         {.has_strong_password = true, .creates_store = true, .is_service = true},
         false},
        {"the setup of a new store",
         {.has_strong_password = true, .creates_store = true, .is_setup_only = true},
         false},
        {"a machine joins a store with the secrets on its disks",
         {.has_strong_password = true},
         false},
        {"a machine joins a store that keeps them apart",
         {.has_strong_password = true, .joins_store_with_secrets_apart = true},
         true},
        {"the setup of such a machine",
         {.has_strong_password = true,
          .joins_store_with_secrets_apart = true,
          .is_setup_only = true},
         true},
    };

    FOR_EACH (row, rows)
        ck_row(secrets_memory_is_wanted(&row->facts) == row->is_wanted);
}

TEST(the_content_keeps_a_previous_secret_that_is_not_text)
{
    const struct secrets_copy written = {.token = {.store = "0123456789abcdef0123456789abcdef",
                                                   .master = "store1:3000",
                                                   .replicas = 1,
                                                   .secret = BUF_OF(SECRET)},
                                         .previous_secret = BUF_OF("\xff\0binary"),
                                         .root_user = BUF_OF("owner")};
    struct secrets_copy parsed = {};
    SCOPED_BUF content = {};

    secrets_copy_format(&written, &content);
    ck_assert(secrets_copy_parse(&parsed, &content));

    ck_assert(buf_equal(&parsed.token.secret, &written.token.secret));
    ck_assert(buf_equal(&parsed.previous_secret, &written.previous_secret));
    ck_assert(buf_equal(&parsed.root_user, &written.root_user));
    secrets_copy_free(&parsed);
}

TEST(a_file_opens_only_intact_and_with_its_password)
{
    SCOPED_BUF file = {}, content = {}, ignored = {};
    ck_assert(secrets_copy_encrypt(&BUF_OF(SECRET), &BUF_OF("content"), PASSWORD, &file));
    ck_assert(secrets_copy_is_of(&file, &BUF_OF(SECRET)));
    ck_assert(!secrets_copy_is_of(&file, &BUF_OF("another secret")));

    ck_assert(secrets_copy_decrypt(&file, PASSWORD, &content));
    ck_assert_str_eq(buf_text(&content), "content");
    ck_assert(!secrets_copy_decrypt(&file, "another password", &ignored));

    file.data[file.len - 1] ^= 1;
    ck_assert(!secrets_copy_decrypt(&file, PASSWORD, &ignored));
    buf_truncate(&file, strlen("larder-secrets 1 "));
    ck_assert(!secrets_copy_decrypt(&file, PASSWORD, &ignored));
}

int main(void)
{
    return run_tests();
}
