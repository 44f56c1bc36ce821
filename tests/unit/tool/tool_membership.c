/* The membership record and the join token of `larder server`, with seeded random contents. The
 * record describes a machine and its disks, and the token lets another machine join the store. Both
 * are JSON, and must be read back as they were written. */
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
        text = stpcpy(text, pieces[random_below(sizeof pieces / sizeof *pieces)]);
}

static void random_volumes(struct member_volumes *volumes)
{
    char name[32], address[32];
    for (unsigned count = random_below(5); count; count--) {
        (void)snprintf(name, sizeof name, "store%u:3001", count);
        (void)snprintf(address, sizeof address, "[fd00::%u]:%u", 1 + random_below(9),
                       3000 + random_below(99));
        struct member_volume *volume = member_volumes_add(volumes, name, address, random_below(2));
        ck_assert_ptr_nonnull(volume);
        volume->removed = volume->lost && random_below(2);
    }
}

static void assert_same_volumes(const struct member_volumes *a, const struct member_volumes *b)
{
    ck_assert_uint_eq(a->count, b->count);
    for (size_t i = 0; i < a->count; i++)
        ck_assert(!strcmp(a->items[i].name, b->items[i].name) &&
                  !strcmp(a->items[i].address, b->items[i].address) &&
                  a->items[i].lost == b->items[i].lost &&
                  a->items[i].removed == b->items[i].removed);
}

static struct membership *random_record(void)
{
    struct membership *m = calloc(1, sizeof *m);
    ck_assert_ptr_nonnull(m);
    bool *flags[] = {
        &m->joined,       &m->fixed_replicas, &m->secured,         &m->tls,
        &m->tls_declined, &m->needs_rebuild,  &m->needs_rebalance, &m->secrets_have_token};
    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
        *flags[i] = random_below(2);
    random_id(m->store);
    random_id(m->machine);
    random_text(m->host);
    random_text(m->secrets_at);
    random_id(m->revoked.hex);
    random_volumes(&m->volumes);
    m->revision = (uint64_t)random_below(1000000) << 24;
    m->replicas = 1 + random_below(PLACEMENT_BEST_MAX);
    m->next_slot = random_below(1000);
    m->disk_count = 1 + random_below(DISKS_MAX);
    for (size_t i = 0; i < SETTINGS; i++)
        random_text(m->settings[i]);
    for (struct disk *disk = m->disks; disk < m->disks + m->disk_count; disk++) {
        *disk = (struct disk){.slot = random_below(1000),
                              .initialized = random_below(2),
                              .replaces = random_below(2),
                              .fd = -1};
        random_id(disk->id);
        random_text(disk->path);
        random_text(disk->name);
    }
    m->disks[random_below((unsigned)m->disk_count)].has_index = !m->joined;
    return m;
}

static void assert_same_record(const struct membership *a, const struct membership *b)
{
    ck_assert(!strcmp(a->store, b->store) && !strcmp(a->machine, b->machine) &&
              !strcmp(a->host, b->host));
    ck_assert(a->revision == b->revision && a->replicas == b->replicas &&
              a->next_slot == b->next_slot && a->disk_count == b->disk_count);
    ck_assert(a->joined == b->joined && a->fixed_replicas == b->fixed_replicas &&
              a->secured == b->secured && a->tls == b->tls && a->tls_declined == b->tls_declined &&
              a->needs_rebuild == b->needs_rebuild && a->needs_rebalance == b->needs_rebalance);
    ck_assert(!strcmp(a->secrets_at, b->secrets_at) && !strcmp(a->revoked.hex, b->revoked.hex) &&
              a->secrets_have_token == b->secrets_have_token);
    for (size_t i = 0; i < SETTINGS; i++)
        ck_assert_str_eq(a->settings[i], b->settings[i]);
    for (size_t i = 0; i < a->disk_count; i++) {
        const struct disk *x = &a->disks[i], *y = &b->disks[i];
        ck_assert(!strcmp(x->id, y->id) && !strcmp(x->path, y->path) && !strcmp(x->name, y->name));
        ck_assert(x->slot == y->slot && x->has_index == y->has_index &&
                  x->initialized == y->initialized && x->replaces == y->replaces && x->fd == y->fd);
    }
    assert_same_volumes(&a->volumes, &b->volumes);
}

START_TEST(records_survive_and_truncated_ones_are_refused)
{
    for (int round = 0; round < ROUNDS; round++) {
        char self[IDENTITY_SIZE + 1];
        const char *why;
        struct buf text = BUF_INIT;
        struct membership *record = random_record();
        membership_format(record, record->disks[0].id, &text);

        struct membership *parsed = membership_parse(text.data, text.len, self, &why);
        ck_assert_msg(parsed, "%s", why);
        ck_assert_str_eq(self, record->disks[0].id);
        assert_same_record(record, parsed);

        ck_assert_ptr_null(
            membership_parse(text.data, random_below((unsigned)text.len - 1), self, &why));
        ck_assert_str_eq(why, "it is corrupt");
        membership_free(record);
        membership_free(parsed);
        buf_free(&text);
    }
}
END_TEST

static void random_token(struct token *token)
{
    char text[64];
    *token = (struct token){.master = "store1:3000",
                            .tls = random_below(2),
                            .minio_root = random_below(2),
                            .minio_options = random_below(2),
                            .minio_openid = random_below(2),
                            .minio_openid_full = random_below(2),
                            .replicas = 1 + random_below(PLACEMENT_BEST_MAX),
                            .fixed_replicas = random_below(2)};
    random_id(token->store);
    random_volumes(&token->volumes);
    for (unsigned count = 1 + random_below(100); count; count--)
        buf_addc(&token->secret, (char)random_below(256));
    random_text(text);
    buf_adds(&token->ca, text);
    random_text(text);
    buf_adds(&token->ca_key, text);
}

START_TEST(tokens_survive_and_truncated_ones_are_refused)
{
    for (int round = 0; round < ROUNDS; round++) {
        struct token token, parsed = {0};
        struct buf text = BUF_INIT;
        random_token(&token);
        token_format(&token, &text);
        ck_assert_pstr_eq(token_parse(&parsed, text.data, text.len), NULL);
        ck_assert(!strcmp(token.store, parsed.store) && !strcmp(token.master, parsed.master));
        ck_assert(token.tls == parsed.tls && token.replicas == parsed.replicas &&
                  token.fixed_replicas == parsed.fixed_replicas);
        ck_assert(token.minio_root == parsed.minio_root &&
                  token.minio_options == parsed.minio_options &&
                  token.minio_openid == parsed.minio_openid &&
                  token.minio_openid_full == parsed.minio_openid_full);
        ck_assert(buf_equal(&token.secret, &parsed.secret) && buf_equal(&token.ca, &parsed.ca) &&
                  buf_equal(&token.ca_key, &parsed.ca_key));
        assert_same_volumes(&token.volumes, &parsed.volumes);
        token_free(&parsed);
        ck_assert_ptr_nonnull(
            token_parse(&parsed, text.data, random_below((unsigned)text.len - 1)));
        token_free(&parsed);

        /* The token is also found between other lines of output. */
        SCOPED_BUF noisy = BUF_INIT;
        char greeting[DISK_PATH_SIZE];
        random_text(greeting);
        buf_addf(&noisy, "Hello %s\n%slogout\n", greeting, buf_text(&text));
        ck_assert_pstr_eq(token_parse(&parsed, noisy.data, noisy.len), NULL);
        ck_assert(buf_equal(&token.secret, &parsed.secret));
        token_free(&parsed);
        token_free(&token);
        buf_free(&text);
    }
}
END_TEST

/* Each row replaces the first `from` in a valid token with `to`. Renaming a member to "x" removes
 * it. `cause` is a part of the expected error, or NULL if the token must be accepted. */
START_TEST(incomplete_and_newer_tokens_are_refused)
{
    static const struct {
        const char *name, *from, *to, *cause;
    } rows[] = {
        {"a byte order mark", "{", "\xef\xbb\xbf{", NULL},
        {"a greeting", "{", "Welcome to {store1}, caf\xe9!\r\n{", NULL},
        {"a newer format", "\"larder_token\"", "\"larder_token\":2,\"x\"", "newer release"},
        {"no format", "\"larder_token\"", "\"x\"", "not a complete"},
        {"no store", "\"store\"", "\"x\"", "not a complete"},
        {"no master", "\"master\"", "\"x\"", "not a complete"},
        {"no secret", "\"secret\"", "\"x\"", "not a complete"},
        {"no replicas", "\"replicas\"", "\"replicas\":0,\"x\"", "not a complete"},
        {"too many replicas", "\"replicas\"", "\"replicas\":1000,\"x\"", "not a complete"},
        {"an invalid roster", "{", "{\"roster\":1,", "not a complete"},
    };

    FOR_EACH (row, rows) {
        struct token token;
        SCOPED_BUF text = BUF_INIT;
        random_token(&token);
        token_format(&token, &text);
        token_free(&token);

        replace(&text, row->from, row->to);
        assert_cause(row->name, token_parse(&token, text.data, text.len), row->cause);
        token_free(&token);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {records_survive_and_truncated_ones_are_refused,
                                  tokens_survive_and_truncated_ones_are_refused,
                                  incomplete_and_newer_tokens_are_refused, NULL};
    Suite *suite = suite_create("membership");
    suite_case(suite, "membership", tests);
    return suite_run(suite);
}
