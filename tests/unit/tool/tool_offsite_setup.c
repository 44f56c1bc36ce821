/* The token of `larder offsite`, and the rules by which `setup` accepts a TARGET. TARGET is the
 * directory or the rclone remote that receives the copy of the store. The token tells the copying
 * machine how to reach the store. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/text.h"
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
        struct offsite_token parsed = {0};
        (void)snprintf(token.secret_key, sizeof token.secret_key, "%d", rand_r(&state));
        buf_addf(&token.masters, "https://store%d:3000", rand_r(&state));
        for (int left = rand_r(&state) % 500; left; left--)
            buf_addc(&token.ca, (char)(1 + rand_r(&state) % 127));

        /* The pasted token follows a greeting, and has line breaks at random places. */
        SCOPED_BUF text = BUF_INIT, pasted = BUF_INIT;
        offsite_token_format(&token, &text);
        buf_adds(&pasted, "Welcome to store1.\r\n" OFFSITE_TOKEN_PREFIX);
        for (size_t i = strlen(OFFSITE_TOKEN_PREFIX); i < text.len; i++)
            buf_addf(&pasted, "%c%s", text.data[i], rand_r(&state) % 40 ? "" : "\r\n ");

        ck_assert_msg(!offsite_token_parse(&parsed, pasted.data, pasted.len), "seed %u", seed);
        ck_assert_str_eq(parsed.store, STORE);
        ck_assert_str_eq(parsed.secret_key, token.secret_key);
        ck_assert(parsed.restores == token.restores);
        ck_assert(buf_equal(&parsed.masters, &token.masters) && buf_equal(&parsed.ca, &token.ca));
        ck_assert_msg(!parses(text.data, (size_t)rand_r(&state) % text.len), "seed %u", seed);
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
        {"all members", STORE, "a:1", "k", "s", true},
        {"no access key", STORE, "a:1", "", "", true},
        {"a short store ID", "0123", "a:1", "k", "s", false},
        {"no master", STORE, "", "k", "s", false},
        {"an access key without its secret key", STORE, "a:1", "k", "", false},
        {"a space in the access key", STORE, "a:1", "k k", "s", false},
        {"a newline in the secret key", STORE, "a:1", "k", "s\\n", false},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        SCOPED_BUF json = BUF_INIT, text = BUF_INIT;
        buf_addf(
            &json,
            "{\"store\":\"%s\",\"masters\":\"%s\",\"access_key\":\"%s\",\"secret_key\":\"%s\"}",
            cases[i].store, cases[i].masters, cases[i].access_key, cases[i].secret_key);
        buf_adds(&text, OFFSITE_TOKEN_PREFIX);
        base64_add(&text, json.data, json.len);
        ck_assert_msg(parses(text.data, text.len) == cases[i].is_valid, "%s", cases[i].name);
    }
}
END_TEST

/* Each case has the TARGET as it was typed, and its normal spelling, or "" if it is refused. */
START_TEST(a_target_has_one_spelling)
{
    static const char *const cases[][2] = {
        {"vault:", "vault:"},
        {"s3:copy//", "s3:copy"},
        {"sftp:/", "sftp:/"},
        {"/proc/..//no-such-disk/a:b/", "/no-such-disk/a:b"},
        {"vault", ""},
        {"s3://copy", ""},
        {"", ""},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        SCOPED_BUF path = BUF_INIT;
        ck_assert(offsite_target_normalize(cases[i][0], &path) == (*cases[i][1] != 0));
        ck_assert_str_eq(buf_text(&path), cases[i][1]);
    }
}
END_TEST

/*
 * A marker in TARGET says of which store it is a copy. The words in `facts` mean:
 *
 *   files, folders  TARGET has these at its top.
 *   stray           One of its folders has the name of no bucket in the store.
 *   configured      An earlier setup on this machine has written a marker there.
 *   empty-store     The store is empty, so TARGET may be the copy of a lost store.
 *   take-over       The user has given --take-over.
 */
START_TEST(a_target_is_empty_or_a_copy_of_the_store)
{
    static const struct {
        const char *facts;
        enum target_marker marker;
        enum target_verdict verdict;
    } cases[] = {
        {"", MARKER_NONE, TARGET_USABLE},
        {"empty-store", MARKER_NONE, TARGET_USABLE},
        {"configured take-over", MARKER_NONE, TARGET_VANISHED},
        {"files take-over", MARKER_NONE, TARGET_HAS_OTHER_FILES},
        {"stray folders take-over", MARKER_NONE, TARGET_HAS_OTHER_FILES},
        {"folders", MARKER_NONE, TARGET_MADE_BY_HAND},
        {"folders take-over", MARKER_NONE, TARGET_USABLE},
        {"folders empty-store take-over", MARKER_NONE, TARGET_AWAITS_RESTORE},
        {"stray folders configured", MARKER_OF_STORE, TARGET_USABLE},
        {"files", MARKER_OF_STORE, TARGET_HAS_OTHER_FILES},
        {"", MARKER_OF_OTHER_STORE, TARGET_OF_OTHER_STORE},
        {"stray folders", MARKER_OF_OTHER_STORE, TARGET_OF_OTHER_STORE},
        {"empty-store take-over", MARKER_OF_OTHER_STORE, TARGET_AWAITS_RESTORE},
        {"stray folders take-over", MARKER_OF_OTHER_STORE, TARGET_HAS_OTHER_FILES},
        {"folders configured take-over", MARKER_OF_OTHER_STORE, TARGET_USABLE},
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char *words = cases[i].facts;
        const struct target_facts facts = {.marker = cases[i].marker,
                                           .is_configured = strstr(words, "configured") != NULL,
                                           .has_files = strstr(words, "files") != NULL,
                                           .has_folders = strstr(words, "folders") != NULL,
                                           .has_stray_folders = strstr(words, "stray") != NULL,
                                           .is_store_empty = strstr(words, "empty-store") != NULL,
                                           .takes_over = strstr(words, "take-over") != NULL};
        ck_assert_msg(target_rules_judge(&facts) == cases[i].verdict, "case %zu", i);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_token_survives_pasting_but_not_truncation,
                                  a_token_needs_valid_members, a_target_has_one_spelling,
                                  a_target_is_empty_or_a_copy_of_the_store, NULL};
    Suite *suite = suite_create("offsite_setup");
    (void)suite_case(suite, "offsite_setup", tests);
    return suite_run(suite);
}
