/* The membership record and the join token of `larder server`, with seeded random contents. The
 * record describes a machine and its disks, and the token lets another machine join the store. Both
 * are JSON, and must be read back as they were written. */
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/common/access/token_fixture.h"
#include "tools/larder/server/joining/token.h"

enum { ROUNDS = 200 };

static unsigned seed = 1;

static unsigned random_below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
}

static bool random_bool(void)
{
    return random_below(2) == 1;
}

static void random_id(char id[IDENTITY_SIZE + 1])
{
    for (size_t i = 0; i < IDENTITY_SIZE; i++)
        id[i] = "0123456789abcdef"[random_below(16)];
    id[IDENTITY_SIZE] = 0;
}

/* The text has characters that JSON must escape. `text` must have room for 64 bytes. */
static void random_text(char *text)
{
    static const char *const pieces[] = {"/", "a", " ", "\\", "\"", "\n", "ä", "盘"};
    *text = 0;
    for (unsigned count = random_below(20); count; count--)
        text = stpcpy(text, pieces[random_below(countof(pieces))]);
}

static void random_volumes(struct member_volumes *volumes)
{
    char name[32], address[32];
    for (unsigned count = random_below(5); count; count--) {
        (void)snprintf(name, sizeof name, "store%u:3001", count);
        (void)snprintf(address, sizeof address, "[fd00::%u]:%u", 1 + random_below(9),
                       3000 + random_below(99));
        bool is_lost = random_bool();
        struct member_volume *volume = member_volumes_add(volumes, name, address, is_lost);
        ck_assert_ptr_nonnull(volume);
        volume->removed = volume->lost && random_bool();
    }
}

static void assert_same_volumes(const struct member_volumes *written,
                                const struct member_volumes *parsed)
{
    ck_assert_uint_eq(written->count, parsed->count);
    for (size_t i = 0; i < written->count; i++) {
        ck_assert_str_eq(written->items[i].name, parsed->items[i].name);
        ck_assert_str_eq(written->items[i].address, parsed->items[i].address);
        ck_assert(written->items[i].lost == parsed->items[i].lost);
        ck_assert(written->items[i].removed == parsed->items[i].removed);
    }
}

static struct membership *random_record(void)
{
    struct membership *record = calloc(1, sizeof *record);
    ck_assert_ptr_nonnull(record);
    record->joined = random_bool();
    record->fixed_replicas = random_bool();
    record->secured = random_bool();
    record->tls = random_bool();
    record->tls_declined = random_bool();
    record->needs_rebuild = random_bool();
    record->needs_rebalance = random_bool();
    record->secrets_have_token = random_bool();

    random_id(record->store);
    random_id(record->machine);
    random_text(record->host);
    random_text(record->secrets_at);
    random_id(record->revoked.hex);
    random_volumes(&record->volumes);
    record->revision = (uint64_t)random_below(1000000) << 24;
    record->replicas = 1 + random_below(PLACEMENT_BEST_MAX);
    record->next_slot = random_below(1000);
    record->disk_count = 1 + random_below(DISKS_MAX);
    for (size_t i = 0; i < SETTINGS; i++)
        random_text(record->settings[i]);
    record->has_lines = random_bool();
    record->ignores_root_key = random_bool();
    for (size_t i = 0; i < SHARED_SETTINGS; i++) {
        enum edit_kind kind = random_below(EDIT_COMMAND + 1);
        const char *value = kind && random_bool() ? record->host : NULL;
        own_setting_edit(&record->shared[i], kind, kind ? random_below(1000) : 0, value);
        own_setting_set_line(&record->shared[i], random_bool() ? record->store : NULL);
    }
    for (struct disk *disk = record->disks; disk < record->disks + record->disk_count; disk++) {
        *disk = (struct disk){.slot = random_below(1000),
                              .initialized = random_bool(),
                              .replaces = random_bool(),
                              .fd = -1};
        random_id(disk->id);
        random_text(disk->path);
        random_text(disk->name);
    }

    /* Only the machine that has not joined another gets a disk with the index. */
    unsigned index_disk = random_below((unsigned)record->disk_count);
    record->disks[index_disk].has_index = !record->joined;
    return record;
}

static void assert_same_record(const struct membership *written, const struct membership *parsed)
{
    ck_assert_str_eq(written->store, parsed->store);
    ck_assert_str_eq(written->machine, parsed->machine);
    ck_assert_str_eq(written->host, parsed->host);
    ck_assert(written->revision == parsed->revision);
    ck_assert(written->replicas == parsed->replicas);
    ck_assert(written->next_slot == parsed->next_slot);
    ck_assert(written->disk_count == parsed->disk_count);
    ck_assert(written->joined == parsed->joined);
    ck_assert(written->fixed_replicas == parsed->fixed_replicas);
    ck_assert(written->secured == parsed->secured);
    ck_assert(written->tls == parsed->tls);
    ck_assert(written->tls_declined == parsed->tls_declined);
    ck_assert(written->needs_rebuild == parsed->needs_rebuild);
    ck_assert(written->needs_rebalance == parsed->needs_rebalance);
    ck_assert_str_eq(written->secrets_at, parsed->secrets_at);
    ck_assert_str_eq(written->revoked.hex, parsed->revoked.hex);
    ck_assert(written->secrets_have_token == parsed->secrets_have_token);
    for (size_t i = 0; i < SETTINGS; i++)
        ck_assert_str_eq(written->settings[i], parsed->settings[i]);
    ck_assert(written->has_lines == parsed->has_lines);
    ck_assert(written->ignores_root_key == parsed->ignores_root_key);
    for (size_t i = 0; i < SHARED_SETTINGS; i++) {
        ck_assert_pstr_eq(written->shared[i].line, parsed->shared[i].line);
        ck_assert_pstr_eq(written->shared[i].value, parsed->shared[i].value);
        ck_assert(written->shared[i].edit.kind == parsed->shared[i].edit.kind);
        ck_assert(written->shared[i].edit.time_ms == parsed->shared[i].edit.time_ms);
    }
    for (size_t i = 0; i < written->disk_count; i++) {
        const struct disk *written_disk = &written->disks[i];
        const struct disk *parsed_disk = &parsed->disks[i];
        ck_assert_str_eq(written_disk->id, parsed_disk->id);
        ck_assert_str_eq(written_disk->path, parsed_disk->path);
        ck_assert_str_eq(written_disk->name, parsed_disk->name);
        ck_assert(written_disk->slot == parsed_disk->slot);
        ck_assert(written_disk->has_index == parsed_disk->has_index);
        ck_assert(written_disk->initialized == parsed_disk->initialized);
        ck_assert(written_disk->replaces == parsed_disk->replaces);
        ck_assert(written_disk->fd == parsed_disk->fd);
    }
    assert_same_volumes(&written->volumes, &parsed->volumes);
}

/* Returns a length that cuts off more than the text's last character. */
static size_t random_truncated_len(const struct buf *text)
{
    return random_below((unsigned)text->len - 1);
}

/* Each disk has a copy of the record, which also names that disk. */
TEST(a_record_is_read_back_as_it_was_written)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct membership *record = random_record();
        SCOPED_BUF text = {};
        membership_format(record, record->disks[0].id, &text);

        char disk_id[IDENTITY_SIZE + 1];
        const char *why;
        struct membership *parsed = membership_parse(text.data, text.len, disk_id, &why);

        ck_assert_msg(parsed, "%s", why);
        ck_assert_str_eq(disk_id, record->disks[0].id);
        assert_same_record(record, parsed);
        membership_free(record);
        membership_free(parsed);
    }
}

TEST(a_truncated_record_is_refused)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct membership *record = random_record();
        SCOPED_BUF text = {};
        membership_format(record, record->disks[0].id, &text);

        char disk_id[IDENTITY_SIZE + 1];
        const char *why;
        struct membership *parsed =
            membership_parse(text.data, random_truncated_len(&text), disk_id, &why);

        ck_assert_ptr_null(parsed);
        ck_assert_str_eq(why, "it is corrupt");
        membership_free(record);
    }
}

static void random_token(struct token *token)
{
    char text[64];
    *token = (struct token){.master = "store1:3000",
                            .tls = random_bool(),
                            .minio_root = random_bool(),
                            .minio_options = random_bool(),
                            .minio_openid = random_bool(),
                            .minio_openid_full = random_bool(),
                            .replicas = 1 + random_below(PLACEMENT_BEST_MAX),
                            .fixed_replicas = random_bool()};
    random_id(token->store);
    random_volumes(&token->volumes);
    for (unsigned count = 1 + random_below(100); count; count--)
        buf_addc(&token->secret, (char)random_below(256));
    random_text(text);
    buf_adds(&token->ca, text);
    random_text(text);
    buf_adds(&token->ca_key, text);
}

TEST(a_token_is_read_back_as_it_was_written)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct token token;
        random_token(&token);
        SCOPED_BUF text = {};
        token_format(&token, &text);

        struct token parsed = {};
        const char *refusal = token_parse(&parsed, text.data, text.len);

        ck_assert_pstr_eq(refusal, NULL);
        ck_assert_str_eq(token.store, parsed.store);
        ck_assert_str_eq(token.master, parsed.master);
        ck_assert(token.tls == parsed.tls);
        ck_assert(token.replicas == parsed.replicas);
        ck_assert(token.fixed_replicas == parsed.fixed_replicas);
        ck_assert(token.minio_root == parsed.minio_root);
        ck_assert(token.minio_options == parsed.minio_options);
        ck_assert(token.minio_openid == parsed.minio_openid);
        ck_assert(token.minio_openid_full == parsed.minio_openid_full);
        ck_assert(buf_equal(&token.secret, &parsed.secret));
        ck_assert(buf_equal(&token.ca, &parsed.ca));
        ck_assert(buf_equal(&token.ca_key, &parsed.ca_key));
        assert_same_volumes(&token.volumes, &parsed.volumes);
        token_free(&parsed);
        token_free(&token);
    }
}

TEST(a_truncated_token_is_refused)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct token token;
        random_token(&token);
        SCOPED_BUF text = {};
        token_format(&token, &text);

        struct token parsed = {};
        const char *refusal = token_parse(&parsed, text.data, random_truncated_len(&text));

        ck_assert_ptr_nonnull(refusal);
        token_free(&parsed);
        token_free(&token);
    }
}

TEST(a_token_is_found_between_other_lines_of_output)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct token token;
        random_token(&token);
        SCOPED_BUF text = {};
        token_format(&token, &text);
        char greeting[DISK_PATH_SIZE];
        random_text(greeting);
        SCOPED_BUF output = {};
        buf_addf(&output, "Hello %s\n%slogout\n", greeting, buf_text(&text));

        struct token parsed = {};
        const char *refusal = token_parse(&parsed, output.data, output.len);

        ck_assert_pstr_eq(refusal, NULL);
        ck_assert(buf_equal(&token.secret, &parsed.secret));
        token_free(&parsed);
        token_free(&token);
    }
}

/* Each row replaces the first `from` in a valid token with `to`. Renaming a member to "x" removes
 * it. `cause` is a part of the expected error, or NULL if the token must be accepted. */
TEST(incomplete_and_newer_tokens_are_refused)
{
    static const struct {
        const char *name, *from, *to, *cause;
    } rows[] = {
        {.name = "a byte order mark", .from = "{", .to = "\xef\xbb\xbf{", .cause = NULL},
        {.name = "a greeting",
         .from = "{",
         .to = "Welcome to {store1}, caf\xe9!\r\n{",
         .cause = NULL},
        {.name = "a newer format",
         .from = "\"larder_token\"",
         .to = "\"larder_token\":2,\"x\"",
         .cause = "newer release"},
        {.name = "no format", .from = "\"larder_token\"", .to = "\"x\"", .cause = "not a complete"},
        {.name = "no store", .from = "\"store\"", .to = "\"x\"", .cause = "not a complete"},
        {.name = "no master", .from = "\"master\"", .to = "\"x\"", .cause = "not a complete"},
        {.name = "no secret", .from = "\"secret\"", .to = "\"x\"", .cause = "not a complete"},
        {.name = "no replicas",
         .from = "\"replicas\"",
         .to = "\"replicas\":0,\"x\"",
         .cause = "not a complete"},
        {.name = "too many replicas",
         .from = "\"replicas\"",
         .to = "\"replicas\":1000,\"x\"",
         .cause = "not a complete"},
        {.name = "an invalid roster",
         .from = "{",
         .to = "{\"roster\":1,",
         .cause = "not a complete"},
    };

    FOR_EACH (row, rows) {
        struct token token;
        SCOPED_BUF text = {};
        random_token(&token);
        token_format(&token, &text);
        token_free(&token);

        replace(&text, row->from, row->to);
        const char *refusal = token_parse(&token, text.data, text.len);

        assert_cause(row->name, refusal, row->cause);
        token_free(&token);
    }
}

int main(void)
{
    return run_tests();
}
