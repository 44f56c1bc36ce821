/* Tests the parser of another store's listings. */
#include <stdlib.h>

#include "common/base/buf.h"
#include "tests/unit/rows.h"
#include "tests/unit/suite.h"
#include "tools/larder/import/page.h"

/* Lists a random key of `len` bytes, and checks what the parser makes of the page. */
static void check_random_key(unsigned *seed, size_t len, bool may_have_nul)
{
    const int lowest_byte = may_have_nul ? 0 : 1;
    char key[KEY_MAX + 8] = "";
    for (size_t i = 0; i < len; i++)
        key[i] = (char)(lowest_byte + rand_r(seed) % 255);
    SCOPED_BUF text = {};
    buf_adds(&text, "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>");
    key_encode(&text, key, len);
    buf_adds(&text,
             "</Key><Size>7</Size></Contents><EncodingType>url</EncodingType></ListBucketResult>");

    struct import_page page;
    ck_assert(import_page_parse(&page, text.data, text.len));
    struct import_page_entry entry;
    ck_assert(import_page_next(&page, &entry));

    bool has_nul = strlen(key) < len;
    if (len == 0 || len > KEY_MAX || has_nul) {
        ck_assert(!entry.is_storable);
    } else {
        ck_assert(entry.is_storable);
        ck_assert_str_eq(entry.key, key);
    }
    import_page_free(&page);

    /* The page is refused if its text is cut off. */
    size_t cut_len = (size_t)rand_r(seed) % text.len;
    ck_assert(!import_page_parse(&page, text.data, cut_len));
    import_page_free(&page);
}

TEST(a_key_is_read_exactly_or_marked_as_not_storable)
{
    static const struct {
        size_t shortest; /* A key has up to 7 bytes more. */
        bool may_have_nul;
        int rounds;
    } kinds[] = {
        {.shortest = 0, .may_have_nul = false, .rounds = 400},
        {.shortest = 0, .may_have_nul = true, .rounds = 100},
        {.shortest = KEY_MAX - 4, .may_have_nul = false, .rounds = 400},
        {.shortest = KEY_MAX - 4, .may_have_nul = true, .rounds = 100},
    };
    unsigned seed = 1;

    FOR_EACH (kind, kinds) {
        for (int round = 0; round < kind->rounds; round++) {
            size_t len = kind->shortest + (size_t)rand_r(&seed) % 8;
            check_random_key(&seed, len, kind->may_have_nul);
        }
    }
}

TEST(a_page_must_end_the_listing_or_continue_it)
{
    static const struct {
        const char *name, *text;
    } rows[] = {
        {"not a listing", "<html/>"},
        {"it does not say whether it is the last", "<ListBucketResult/>"},
        {"it does not say where to continue",
         "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"},
    };

    FOR_EACH (row, rows) {
        struct import_page page;
        ck_row(!import_page_parse(&page, row->text, strlen(row->text)));
        import_page_free(&page);
    }
}

int main(void)
{
    return run_tests();
}
