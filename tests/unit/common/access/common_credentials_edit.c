/* Random edits of a credentials file give the same bytes as encoding the expected lines. */
#include <iconv.h>
#include <stdlib.h>

#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/base/buf.h"
#include "tests/unit/suite.h"

enum { LINES_MAX = 8, ROUNDS = 500 };

/* Each line starts with ASCII, so that UTF-16 is recognized without a byte order mark. In
 * UTF-16, U+010A and U+0A0D contain the bytes of LF and CR. */
static const char *const samples[] = {"# \u010a \u0a0d", "a b read", "#\U0001f511", " "};

static void encode(struct buf *out, const char *encoding, const char *text)
{
    char bytes[100], *to = bytes, *from = (char *)text;
    size_t left = strlen(text), space = sizeof bytes;
    iconv_t converter = iconv_open(encoding, "UTF-8");
    ck_assert_uint_eq(iconv(converter, &from, &left, &to, &space), 0);
    iconv_close(converter);
    buf_add(out, bytes, (size_t)(to - bytes));
}

START_TEST(other_lines_keep_their_bytes)
{
    static const char *const encodings[] = {"UTF-8", "UTF-16LE", "UTF-16BE"};
    static const char *const endings[] = {"\n", "\r\n", "\r"};

    unsigned seed = 1;
    for (int round = 0; round < ROUNDS; round++) {
        const char *encoding = encodings[rand_r(&seed) % 3], *ending = endings[rand_r(&seed) % 3];
        unsigned count = 1 + (unsigned)rand_r(&seed) % LINES_MAX;
        /* The edit replaces line `number` with `line`. The number 0 appends the line, and a NULL
         * `line` removes the old line. */
        unsigned number = (unsigned)rand_r(&seed) % (count + 1);
        const char *line = number && rand_r(&seed) % 2 ? NULL : samples[rand_r(&seed) % 4];
        struct buf before = BUF_INIT, expected = BUF_INIT, got = BUF_INIT;

        if (rand_r(&seed) % 2) {
            encode(&before, encoding, "\ufeff");
            encode(&expected, encoding, "\ufeff");
        }
        for (unsigned i = 1; i <= count + !number; i++) {
            const char *old = i <= count ? samples[rand_r(&seed) % 4] : NULL;
            const char *wanted = i == number || !old ? line : old;
            encode(&before, encoding, old ? old : "");
            encode(&before, encoding, old ? ending : "");
            encode(&expected, encoding, wanted ? wanted : "");
            encode(&expected, encoding, wanted ? ending : "");
        }

        ck_assert(credentials_edit_line(&got, &before, number, line));
        ck_assert_uint_eq(got.len, expected.len);
        ck_assert_mem_eq(buf_text(&got), buf_text(&expected), got.len);

        buf_free(&before);
        buf_free(&expected);
        buf_free(&got);
    }
}
END_TEST

/* Appends "LINE-NUMBER PERMISSIONS PREFIXES[COMMENT]" for one account. */
static void describe(void *out, const struct account_line *line)
{
    buf_addf(out, "%u ", line->number);
    credentials_add_permissions(out, account_permissions(line->account));
    credentials_add_prefixes(out, line->account);
    buf_addf(out, "[%s]", line->comment);
}

/* The word "download" is a permission only after a comma. Otherwise it is the prefix /download. */
START_TEST(download_is_a_prefix_after_the_permissions)
{
    struct buf content = BUF_INIT, out = BUF_INIT;
    buf_adds(&content, "\na b read download # why\nc d write, download\n");
    ck_assert(!credentials_scan_eager(&content, "file", describe, &out, &out));
    ck_assert_str_eq(buf_text(&out), "2 read /download[# why]3 download,write[]");
    buf_free(&content);
    buf_free(&out);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {other_lines_keep_their_bytes,
                                  download_is_a_prefix_after_the_permissions, NULL};
    Suite *suite = suite_create("credentials_edit");
    suite_case(suite, "credentials_edit", tests);
    return suite_run(suite);
}
