/* Random edits of a credentials file in any encoding give the expected lines in UTF-8. */
#include <iconv.h>
#include <stdlib.h>

#include "common/access/accounts/credentials.h"
#include "common/access/accounts/credentials_edit.h"
#include "common/base/buf.h"
#include "tests/unit/rows.h"

enum { LINES_MAX = 8, ROUNDS = 500 };

/* Each line starts with ASCII, so that UTF-16 is recognized without a byte order mark. In
 * UTF-16, U+010A and U+0A0D contain the bytes of LF and CR. */
static const char *const samples[] = {"# \u010a \u0a0d", "a b read", "#\U0001f511", " "};

static const char *const encodings[] = {"UTF-8", "UTF-16LE", "UTF-16BE"};
static const char *const endings[] = {"\n", "\r\n", "\r"};

static unsigned seed = 1;

static unsigned random_below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
}

#define RANDOM_ELEMENT(array) ((array)[random_below(ROW_COUNT(array))])

/* Appends UTF-8 text in another encoding. */
static void encode(struct buf *out, const char *encoding, const char *text)
{
    char bytes[100];
    char *to = bytes;
    char *from = (char *)text;
    size_t left = strlen(text), space = sizeof bytes;
    iconv_t converter = iconv_open(encoding, "UTF-8");
    ck_assert_uint_eq(iconv(converter, &from, &left, &to, &space), 0);
    iconv_close(converter);
    buf_add(out, bytes, (size_t)(to - bytes));
}

static void encode_line(struct buf *out, const char *encoding, const char *line, const char *ending)
{
    encode(out, encoding, line);
    encode(out, encoding, ending);
}

TEST(an_edit_of_one_line_keeps_the_other_lines)
{
    enum { APPEND = 0 }; /* Lines count from 1, and this number appends a line. */

    for (int round = 0; round < ROUNDS; round++) {
        const char *encoding = RANDOM_ELEMENT(encodings);
        const char *ending = RANDOM_ELEMENT(endings);
        unsigned line_count = 1 + random_below(LINES_MAX);
        unsigned edited_number = random_below(line_count + 1);
        bool removes_line = edited_number != APPEND && random_below(2);
        const char *new_line = removes_line ? NULL : RANDOM_ELEMENT(samples);

        /* Write the file as it is before the edit, and as it must be afterwards. */
        SCOPED_BUF before = {};
        SCOPED_BUF expected = {};
        bool has_byte_order_mark = random_below(2);
        if (has_byte_order_mark)
            encode(&before, encoding, "\ufeff");
        for (unsigned number = 1; number <= line_count; number++) {
            const char *old_line = RANDOM_ELEMENT(samples);
            encode_line(&before, encoding, old_line, ending);
            if (number != edited_number)
                encode_line(&expected, "UTF-8", old_line, ending);
            else if (!removes_line)
                encode_line(&expected, "UTF-8", new_line, ending);
        }
        if (edited_number == APPEND)
            encode_line(&expected, "UTF-8", new_line, ending);

        SCOPED_BUF edited = {};
        ck_assert(credentials_edit_line(&edited, &before, edited_number, new_line));

        ck_assert_uint_eq(edited.len, expected.len);
        ck_assert_mem_eq(buf_text(&edited), buf_text(&expected), edited.len);
    }
}

/* Appends "LINE-NUMBER PERMISSIONS PREFIXES[COMMENT]" for one account. */
static void describe(void *out, const struct account_line *line)
{
    buf_addf(out, "%u ", line->number);
    credentials_add_permissions(out, account_permissions(line->account));
    credentials_add_prefixes(out, line->account);
    buf_addf(out, "[%s]", line->comment);
}

/* The word "download" is a permission only after a comma. Otherwise it is the prefix /download. */
TEST(download_is_a_prefix_after_the_permissions)
{
    struct buf content = {};
    struct buf out = {};
    buf_adds(&content, "\na b read download # why\nc d write, download\n");
    ck_assert(!credentials_scan_eager(&content, "file", describe, &out, &out));
    ck_assert_str_eq(buf_text(&out), "2 read /download[# why]3 download,write[]");
    buf_free(&content);
    buf_free(&out);
}

int main(void)
{
    return run_tests();
}
