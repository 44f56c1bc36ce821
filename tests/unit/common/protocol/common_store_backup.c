/* Only the root password opens a store's backup, and nothing else that it has encrypted passes for
 * one. */
#include <string.h>

#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/password_cipher.h"
#include "common/protocol/store_backup.h"
#include "tests/unit/rows.h"

#define PASSWORD "sixteen-letters!"

TEST(a_password_needs_sixteen_characters)
{
    static const struct {
        const char *name, *password;
        enum backup_keys verdict;
    } rows[] = {
        {"none", "", BACKUP_KEYS_NO_PASSWORD},
        {"15 characters", "123456789012345", BACKUP_KEYS_SHORT_PASSWORD},
        {"16 characters", "1234567890123456", BACKUP_KEYS_ENCRYPTED},
        {"8 characters in 16 bytes", "éééééééé", BACKUP_KEYS_SHORT_PASSWORD},
        {"16 bytes of Latin-1", "\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9\xe9",
         BACKUP_KEYS_ENCRYPTED},
    };
    FOR_EACH (row, rows)
        ck_row(store_backup_judge_password(row->password) == row->verdict);
}

TEST(the_password_that_init_generates_is_long_enough)
{
    char password[IDENTITY_SIZE + 1];
    ck_assert_int_eq(durable_new_identity(password), ST_OK);

    ck_assert_int_eq(store_backup_judge_password(password), BACKUP_KEYS_ENCRYPTED);
}

TEST(only_chosen_values_are_saved_and_a_secret_is_not_in_the_clear)
{
    char url[] = "https://user:hidden@s3.example", off[] = "false";
    struct roster roster = {.replicas = 3, .failover = FAILOVER_ON};
    struct wire_memory memory = {};
    struct backup_settings settings = store_backup_settings(&roster, &memory);
    for (size_t i = 0; i < SHARED_SETTINGS; i++)
        ck_assert_str_eq(settings.values[i], "");

    roster.fixed_replicas = true;
    roster.failover = FAILOVER_OFF;
    roster.options[SHARED_S3_URL] = url;
    roster.options[SHARED_OVERWRITE] = off;
    SCOPED_BUF text = {};
    store_backup_write(&text,
                       &(struct store_backup){.settings = store_backup_settings(&roster, &memory),
                                              .keys = BACKUP_KEYS_NO_PASSWORD,
                                              .encrypted = "",
                                              .key_ids = ""});
    wire_memory_free(&memory);

    SCOPED_JSON *json = json_parse(text.data, text.len, NULL);
    settings = store_backup_read(json).settings;
    ck_assert_str_eq(settings.values[SHARED_REPLICAS], "3");
    ck_assert_str_eq(settings.values[SHARED_FAILOVER], "false");
    ck_assert_str_eq(settings.values[SHARED_OVERWRITE], "false");
    ck_assert_str_eq(settings.values[SHARED_S3_URL], BACKUP_HIDDEN_VALUE);
}

static bool opens(const char *encrypted, const char *password)
{
    struct backup_content content = {};
    struct wire_memory memory = {};
    bool is_open = store_backup_decrypt(encrypted, password, &content, &memory);
    wire_memory_free(&memory);
    return is_open;
}

TEST(the_content_opens_only_unchanged_and_with_its_password)
{
    struct wire_memory memory = {};
    struct backup_content content = {.store = "id",
                                     .time_ms = 7,
                                     .settings = store_backup_settings(NULL, &memory),
                                     .key_ring = "the keys\n",
                                     .export = "app s\xe9 read\n"};
    content.settings.values[SHARED_S3_URL] = "https://s3.example/?token";
    SCOPED_BUF encrypted = {};
    ck_assert(store_backup_encrypt(&content, PASSWORD, &encrypted));

    struct backup_content opened = {};
    ck_assert(store_backup_decrypt(encrypted.data, PASSWORD, &opened, &memory));
    ck_assert_str_eq(opened.store, content.store);
    ck_assert_str_eq(opened.key_ring, content.key_ring);
    ck_assert_uint_eq(opened.time_ms, content.time_ms);
    ck_assert_str_eq(opened.settings.values[SHARED_S3_URL], content.settings.values[SHARED_S3_URL]);
    ck_assert_str_eq(opened.export, content.export);
    wire_memory_free(&memory);

    ck_assert(!opens(encrypted.data, PASSWORD "2"));
    char *middle = encrypted.data + encrypted.len / 2;
    *middle = *middle == 'A' ? 'B' : 'A';
    ck_assert(!opens(encrypted.data, PASSWORD));
    ck_assert(!opens("", PASSWORD));
    ck_assert(!opens("not base64", PASSWORD));
}

TEST(another_message_under_the_same_password_is_no_backup)
{
    SCOPED_BUF text = {};
    SCOPED_BUF message = {};
    SCOPED_BUF encrypted = {};
    buf_adds(&text, "{\"store\":\"id\"}\nthief secret keys\n");
    ck_assert(password_encrypt(PASSWORD, &text, &message));
    base64_add(&encrypted, message.data, message.len);

    ck_assert(!opens(encrypted.data, PASSWORD));
}

int main(void)
{
    return run_tests();
}
