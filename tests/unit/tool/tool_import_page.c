/* Tests the parser of another store's listings. */
#include <stdlib.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"
#include "tools/larder/import/page.h"

START_TEST(a_key_is_read_exactly_or_marked)
{
    unsigned seed = 1;
    for (int round = 0; round < 1000; round++) {
        /* Odd rounds have a short key, and even rounds one near KEY_MAX. In every fifth round, the
         * key may have a NUL. */
        char key[KEY_MAX + 8] = "";
        size_t len = (size_t)rand_r(&seed) % 8 + (round % 2 ? 0 : KEY_MAX - 4);
        struct buf text = BUF_INIT;
        struct import_page page;
        struct import_page_entry entry;

        for (size_t i = 0; i < len; i++)
            key[i] = (char)(rand_r(&seed) % 255 + (round % 5 != 0));
        buf_adds(&text, "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>");
        key_encode(&text, key, len);
        buf_adds(
            &text,
            "</Key><Size>7</Size></Contents><EncodingType>url</EncodingType></ListBucketResult>");

        /* A key is marked as not storable if it is empty, too long, or has a NUL. */
        ck_assert(import_page_parse(&page, text.data, text.len) && import_page_next(&page, &entry));
        ck_assert(entry.is_storable == (len && len <= KEY_MAX && strlen(key) == len));
        ck_assert(!entry.is_storable || !strcmp(entry.key, key));
        import_page_free(&page);

        /* A truncated page is refused. */
        ck_assert(!import_page_parse(&page, text.data, (size_t)rand_r(&seed) % text.len));
        import_page_free(&page);
        buf_free(&text);
    }
}
END_TEST

/* These pages are refused: one is no listing, one does not say whether it is the last, and one is
 * truncated but does not say where to continue. */
START_TEST(a_page_must_end_the_listing_or_continue_it)
{
    const char *const texts[] = {
        "<html/>", "<ListBucketResult/>",
        "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        struct import_page page;
        ck_assert(!import_page_parse(&page, texts[i], strlen(texts[i])));
        import_page_free(&page);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_key_is_read_exactly_or_marked,
                                  a_page_must_end_the_listing_or_continue_it, NULL};
    Suite *suite = suite_create("tool/import_page");
    (void)suite_case(suite, "page", tests);
    return suite_run(suite);
}
