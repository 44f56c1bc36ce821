/* The token and the passphrase of `larder offsite`, and the rules by which `setup` accepts a
 * TARGET. TARGET is the directory or the rclone remote that receives the copy of the store. The
 * token tells the copying machine how to reach the store. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/text.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/offsite/passphrase.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/offsite/target_rules.h"
#include "tools/larder/offsite/token.h"

#define STORE "0123456789abcdef0123456789abcdef"

static bool parses(const char *text, size_t len)
{
    struct offsite_token token = {};
    const char *why = offsite_token_parse(&token, text, len);
    offsite_token_free(&token);
    return !why;
}

TEST(a_token_survives_pasting_but_not_truncation)
{
    for (unsigned seed = 1; seed <= 200; seed++) {
        unsigned state = seed;
        struct offsite_token token = {.store = STORE, .access_key = "a", .restores = seed % 2};

        (void)snprintf(token.secret_key, sizeof token.secret_key, "%d", rand_r(&state));
        buf_addf(&token.masters, "https://store%d:3000", rand_r(&state));
        for (int left = rand_r(&state) % 500; left; left--)
            buf_addc(&token.ca, (char)(1 + rand_r(&state) % 127));

        /* The pasted token follows a greeting, and has line breaks at random places. */
        SCOPED_BUF text = {};
        SCOPED_BUF pasted = {};
        offsite_token_format(&token, &text);
        buf_adds(&pasted, "Welcome to store1.\r\n" OFFSITE_TOKEN_PREFIX);
        for (size_t i = strlen(OFFSITE_TOKEN_PREFIX); i < text.len; i++) {
            buf_addc(&pasted, text.data[i]);
            if (rand_r(&state) % 40 == 0)
                buf_adds(&pasted, "\r\n ");
        }

        struct offsite_token parsed = {};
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

TEST(a_token_needs_valid_members)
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
        SCOPED_BUF json = {};
        SCOPED_BUF text = {};
        buf_addf(
            &json,
            "{\"store\":\"%s\",\"masters\":\"%s\",\"access_key\":\"%s\",\"secret_key\":\"%s\"}",
            row->store, row->masters, row->access_key, row->secret_key);
        buf_adds(&text, OFFSITE_TOKEN_PREFIX);
        base64_add(&text, json.data, json.len);
        ck_row(parses(text.data, text.len) == row->is_valid);
    }
}

TEST(a_target_has_one_spelling)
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
        SCOPED_BUF path = {};
        bool is_accepted = offsite_target_normalize(row->typed, &path);

        ck_row(is_accepted == (row->normalized[0] != 0));
        ck_assert_str_eq(buf_text(&path), row->normalized);
    }
}

TEST(a_target_has_parents_up_to_its_root)
{
    static const struct {
        const char *name, *path;
        const char *parents; /* Each one is followed by a space. */
    } cases[] = {
        {.name = "a directory", .path = "/mnt/a:b/copy", .parents = "/mnt/a:b /mnt / "},
        {.name = "the root", .path = "/", .parents = ""},
        {.name = "a remote", .path = "vault:", .parents = ""},
        {.name = "a folder in a bucket", .path = "s3:copy/b", .parents = "s3:copy s3: "},
        {.name = "a server's absolute path", .path = "nas:/a/b", .parents = "nas:/a nas:/ "},
        {.name = "a URL in a remote's parameters",
         .path = ":s3,endpoint='http://far:9000/':copy",
         .parents = ":s3,endpoint='http://far:9000/': "},
    };

    FOR_EACH (row, cases) {
        SCOPED_BUF path = {};
        SCOPED_BUF parents = {};
        buf_adds(&path, row->path);

        while (offsite_path_remove_last(&path))
            buf_addf(&parents, "%s ", buf_text(&path));

        ck_assert_str_eq(buf_text(&parents), row->parents);
    }
}

#define CONTENT(text) .content = (text), .len = sizeof(text) - 1

TEST(a_passphrase_file_may_come_from_any_editor)
{
    static const struct {
        const char *name, *content;
        size_t len;
        const char *passphrase; /* "" if the file is refused. */
    } cases[] = {
        {.name = "no newline", CONTENT("a b"), .passphrase = "a b"},
        {.name = "a final newline", CONTENT("a b\n"), .passphrase = "a b"},
        {.name = "CRLF and a blank line", CONTENT("a b\r\n\r\n"), .passphrase = "a b"},
        {.name = "spaces at the ends", CONTENT(" a b \n"), .passphrase = "a b"},
        {.name = "a byte order mark",
         CONTENT("\xef\xbb\xbfp\xc3\xa4\n"),
         .passphrase = "p\xc3\xa4"},
        {.name = "UTF-16", CONTENT("\xff\xfep\0\xe4\0\r\0\n\0"), .passphrase = "p\xc3\xa4"},
        {.name = "an empty file", CONTENT(""), .passphrase = ""},
        {.name = "only a byte order mark and a newline",
         CONTENT("\xef\xbb\xbf\r\n"),
         .passphrase = ""},
        {.name = "two lines", CONTENT("a\nb\n"), .passphrase = ""},
        {.name = "Latin-1", CONTENT("p\xe4\n"), .passphrase = ""},
        {.name = "a NUL that would cut the passphrase", CONTENT("abc\0def"), .passphrase = ""},
    };

    FOR_EACH (row, cases) {
        SCOPED_BUF passphrase = {};
        const char *refusal = passphrase_parse(&passphrase, row->content, row->len);

        ck_row(!refusal == (row->passphrase[0] != 0));
        ck_assert_str_eq(buf_text(&passphrase), row->passphrase);
    }
}

TEST(a_long_passphrase_is_refused_and_never_cut)
{
    char content[PASSPHRASE_MAX + 1];
    memset(content, 'x', sizeof content);
    SCOPED_BUF passphrase = {};

    ck_assert_ptr_nonnull(passphrase_parse(&passphrase, content, PASSPHRASE_MAX + 1));
    ck_assert_ptr_null(passphrase_parse(&passphrase, content, PASSPHRASE_MAX));
    ck_assert_uint_eq(passphrase.len, PASSPHRASE_MAX);
}

/* A marker in TARGET says of which store it is a copy. `is_configured` means that an earlier setup
 * on this machine has written a marker there. A stray folder has the name of no bucket in the
 * store. If the store is empty, TARGET may be the copy of a lost store. `takes_over` is
 * --take-over. */
TEST(a_target_is_empty_or_a_copy_of_the_store)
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
        {.name = "this store's mirror with unrelated files",
         .facts = {.marker = MARKER_OF_STORE, .is_mirror = true, .has_files = true},
         .verdict = TARGET_HAS_OTHER_FILES},
        {.name = "this store's copy with objects outside buckets",
         .facts = {.marker = MARKER_OF_STORE, .has_files = true},
         .verdict = TARGET_USABLE},
        {.name = "a copy that has lost its marker",
         .facts = {.marker = MARKER_LOST, .is_configured = true, .has_files = true},
         .verdict = TARGET_OF_UNKNOWN_STORE},
        {.name = "taking over a copy that has lost its marker",
         .facts = {.marker = MARKER_LOST, .has_files = true, .takes_over = true},
         .verdict = TARGET_USABLE},
        {.name = "an empty store must not take over a copy that has lost its marker",
         .facts = {.marker = MARKER_LOST, .is_store_empty = true, .takes_over = true},
         .verdict = TARGET_AWAITS_RESTORE},
        {.name = "another store's empty copy",
         .facts = {.marker = MARKER_OF_OTHER_STORE},
         .verdict = TARGET_OF_OTHER_STORE},
        {.name = "another store's copy",
         .facts = {.marker = MARKER_OF_OTHER_STORE, .has_stray_folders = true, .has_folders = true},
         .verdict = TARGET_OF_OTHER_STORE},
        {.name = "an empty store must not take over another's copy",
         .facts = {.marker = MARKER_OF_OTHER_STORE, .is_store_empty = true, .takes_over = true},
         .verdict = TARGET_AWAITS_RESTORE},
        {.name = "taking over a copy whose hold will keep other buckets and objects",
         .facts = {.marker = MARKER_OF_OTHER_STORE,
                   .has_files = true,
                   .has_stray_folders = true,
                   .has_folders = true,
                   .takes_over = true},
         .verdict = TARGET_USABLE},
        {.name = "taking over a mirror of other buckets",
         .facts = {.marker = MARKER_OF_OTHER_STORE,
                   .is_mirror = true,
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

TEST(only_the_job_in_the_marker_may_write)
{
    static const struct {
        const char *name, *marked, *job;
        bool is_admitted;
    } cases[] = {
        {.name = "the same job", .marked = STORE, .job = STORE, .is_admitted = true},
        {.name = "an earlier release's marker", .marked = "", .job = STORE, .is_admitted = true},
        {.name = "a job that is known by its name", .marked = STORE, .job = "store1"},
        {.name = "a longer name", .marked = "store1", .job = "store1-2"},
        {.name = "a shorter name", .marked = "store1-2", .job = "store1"},
        {.name = "a job without an ID", .marked = STORE, .job = ""},
    };

    FOR_EACH (row, cases) {
        ck_row(target_rules_admit(row->marked, row->job) == row->is_admitted);
    }
}

int main(void)
{
    return run_tests();
}
