/* The token of `larder offsite`, and the rules by which `setup` accepts a TARGET. TARGET is the
 * directory or the rclone remote that receives the copy of the store. The token tells the copying
 * machine how to reach the store. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/text.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/offsite/target_rules.h"
#include "tools/larder/offsite/token.h"

#define STORE "0123456789abcdef0123456789abcdef"

static bool parses(const char *text, size_t len)
{
    struct offsite_token token = {0};
    const char *why = offsite_token_parse(&token, text, len);
    offsite_token_free(&token);
    return !why;
}

START_TEST(a_token_survives_pasting_but_not_truncation)
{
    for (unsigned seed = 1; seed <= 200; seed++) {
        unsigned state = seed;
        struct offsite_token token = {.store = STORE, .access_key = "a", .restores = seed % 2};

        (void)snprintf(token.secret_key, sizeof token.secret_key, "%d", rand_r(&state));
        buf_addf(&token.masters, "https://store%d:3000", rand_r(&state));
        for (int left = rand_r(&state) % 500; left; left--)
            buf_addc(&token.ca, (char)(1 + rand_r(&state) % 127));

        /* The pasted token follows a greeting, and has line breaks at random places. */
        SCOPED_BUF text = BUF_INIT;
        SCOPED_BUF pasted = BUF_INIT;
        offsite_token_format(&token, &text);
        buf_adds(&pasted, "Welcome to store1.\r\n" OFFSITE_TOKEN_PREFIX);
        for (size_t i = strlen(OFFSITE_TOKEN_PREFIX); i < text.len; i++) {
            buf_addc(&pasted, text.data[i]);
            if (rand_r(&state) % 40 == 0)
                buf_adds(&pasted, "\r\n ");
        }

        struct offsite_token parsed = {0};
        const char *refusal = offsite_token_parse(&parsed, pasted.data, pasted.len);
        ck_assert_msg(!refusal, "seed %u", seed);
        ck_assert_str_eq(parsed.store, STORE);
        ck_assert_str_eq(parsed.secret_key, token.secret_key);
        ck_assert(parsed.restores == token.restores);
        ck_assert(buf_equal(&parsed.masters, &token.masters));
        ck_assert(buf_equal(&parsed.ca, &token.ca));

        size_t truncated_len = (size_t)rand_r(&state) % text.len;
        ck_assert_msg(!parses(text.data, truncated_len), "seed %u", seed);
        offsite_token_free(&token);
        offsite_token_free(&parsed);
    }
}
END_TEST

START_TEST(a_token_needs_valid_members)
{
    static const struct {
        const char *name, *store, *masters, *access_key, *secret_key;
        bool is_valid;
    } cases[] = {
        {.name = "all members",
         .store = STORE,
         .masters = "a:1",
         .access_key = "k",
         .secret_key = "s",
         .is_valid = true},
        {.name = "no access key",
         .store = STORE,
         .masters = "a:1",
         .access_key = "",
         .secret_key = "",
         .is_valid = true},
        {.name = "a short store ID",
         .store = "0123",
         .masters = "a:1",
         .access_key = "k",
         .secret_key = "s",
         .is_valid = false},
        {.name = "no master",
         .store = STORE,
         .masters = "",
         .access_key = "k",
         .secret_key = "s",
         .is_valid = false},
        {.name = "an access key without its secret key",
         .store = STORE,
         .masters = "a:1",
         .access_key = "k",
         .secret_key = "",
         .is_valid = false},
        {.name = "a space in the access key",
         .store = STORE,
         .masters = "a:1",
         .access_key = "k k",
         .secret_key = "s",
         .is_valid = false},
        {.name = "a newline in the secret key",
         .store = STORE,
         .masters = "a:1",
         .access_key = "k",
         .secret_key = "s\\n",
         .is_valid = false},
    };

    FOR_EACH (row, cases) {
        SCOPED_BUF json = BUF_INIT;
        SCOPED_BUF text = BUF_INIT;
        buf_addf(
            &json,
            "{\"store\":\"%s\",\"masters\":\"%s\",\"access_key\":\"%s\",\"secret_key\":\"%s\"}",
            row->store, row->masters, row->access_key, row->secret_key);
        buf_adds(&text, OFFSITE_TOKEN_PREFIX);
        base64_add(&text, json.data, json.len);
        ck_row(parses(text.data, text.len) == row->is_valid);
    }
}
END_TEST

START_TEST(a_target_has_one_spelling)
{
    static const struct {
        const char *name;
        const char *typed;
        const char *normalized; /* "" if the TARGET is refused. */
    } cases[] = {
        {.name = "a remote", .typed = "vault:", .normalized = "vault:"},
        {.name = "final slashes", .typed = "s3:copy//", .normalized = "s3:copy"},
        {.name = "a remote's root", .typed = "sftp:/", .normalized = "sftp:/"},
        {.name = "a directory with a colon",
         .typed = "/proc/..//no-such-disk/a:b/",
         .normalized = "/no-such-disk/a:b"},
        {.name = "a bare name", .typed = "vault", .normalized = ""},
        {.name = "a URL", .typed = "s3://copy", .normalized = ""},
        {.name = "nothing", .typed = "", .normalized = ""},
    };

    FOR_EACH (row, cases) {
        SCOPED_BUF path = BUF_INIT;
        bool is_accepted = offsite_target_normalize(row->typed, &path);

        ck_row(is_accepted == (row->normalized[0] != 0));
        ck_assert_str_eq(buf_text(&path), row->normalized);
    }
}
END_TEST

/* A marker in TARGET says of which store it is a copy. `is_configured` means that an earlier setup
 * on this machine has written a marker there. A stray folder has the name of no bucket in the
 * store. If the store is empty, TARGET may be the copy of a lost store. `takes_over` is
 * --take-over. */
START_TEST(a_target_is_empty_or_a_copy_of_the_store)
{
    static const struct {
        const char *name;
        struct target_facts facts;
        enum target_verdict verdict;
    } cases[] = {
        {.name = "an empty target", .facts = {.marker = MARKER_NONE}, .verdict = TARGET_USABLE},
        {.name = "an empty target for an empty store",
         .facts = {.marker = MARKER_NONE, .is_store_empty = true},
         .verdict = TARGET_USABLE},
        {.name = "the earlier copy is gone",
         .facts = {.marker = MARKER_NONE, .is_configured = true, .takes_over = true},
         .verdict = TARGET_VANISHED},
        {.name = "unrelated files",
         .facts = {.marker = MARKER_NONE, .has_files = true, .takes_over = true},
         .verdict = TARGET_HAS_OTHER_FILES},
        {.name = "unrelated folders",
         .facts = {.marker = MARKER_NONE,
                   .has_stray_folders = true,
                   .has_folders = true,
                   .takes_over = true},
         .verdict = TARGET_HAS_OTHER_FILES},
        {.name = "a copy without a marker",
         .facts = {.marker = MARKER_NONE, .has_folders = true},
         .verdict = TARGET_MADE_BY_HAND},
        {.name = "taking over a copy without a marker",
         .facts = {.marker = MARKER_NONE, .has_folders = true, .takes_over = true},
         .verdict = TARGET_USABLE},
        {.name = "an empty store must not take over such a copy",
         .facts = {.marker = MARKER_NONE,
                   .has_folders = true,
                   .is_store_empty = true,
                   .takes_over = true},
         .verdict = TARGET_AWAITS_RESTORE},
        {.name = "this store's copy with a stray folder",
         .facts = {.marker = MARKER_OF_STORE,
                   .has_stray_folders = true,
                   .has_folders = true,
                   .is_configured = true},
         .verdict = TARGET_USABLE},
        {.name = "this store's copy with unrelated files",
         .facts = {.marker = MARKER_OF_STORE, .has_files = true},
         .verdict = TARGET_HAS_OTHER_FILES},
        {.name = "another store's empty copy",
         .facts = {.marker = MARKER_OF_OTHER_STORE},
         .verdict = TARGET_OF_OTHER_STORE},
        {.name = "another store's copy",
         .facts = {.marker = MARKER_OF_OTHER_STORE, .has_stray_folders = true, .has_folders = true},
         .verdict = TARGET_OF_OTHER_STORE},
        {.name = "an empty store must not take over another's copy",
         .facts = {.marker = MARKER_OF_OTHER_STORE, .is_store_empty = true, .takes_over = true},
         .verdict = TARGET_AWAITS_RESTORE},
        {.name = "taking over a copy of other buckets",
         .facts = {.marker = MARKER_OF_OTHER_STORE,
                   .has_stray_folders = true,
                   .has_folders = true,
                   .takes_over = true},
         .verdict = TARGET_HAS_OTHER_FILES},
        {.name = "taking over a copy of the same buckets",
         .facts = {.marker = MARKER_OF_OTHER_STORE,
                   .has_folders = true,
                   .is_configured = true,
                   .takes_over = true},
         .verdict = TARGET_USABLE},
    };

    FOR_EACH (row, cases) {
        ck_row(target_rules_judge(&row->facts) == row->verdict);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_token_survives_pasting_but_not_truncation,
                                  a_token_needs_valid_members, a_target_has_one_spelling,
                                  a_target_is_empty_or_a_copy_of_the_store, NULL};
    Suite *suite = suite_create("tool_offsite_setup");
    (void)suite_case(suite, "offsite_setup", tests);
    return suite_run(suite);
}
