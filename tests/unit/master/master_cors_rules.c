/* CORS rules: a request gets the first rule whose patterns match, as fnmatch() sees it. */
#include <fnmatch.h>
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/xml.h"
#include "master/buckets/cors_rules.h"
#include "tests/unit/suite.h"

/* Makes a word of one to four letters. With `wildcard`, it usually has one '*'. */
static void random_word(char word[5], bool wildcard, unsigned *seed)
{
    int len = 1 + rand_r(seed) % 4;
    for (int i = 0; i < len; i++)
        word[i] = "aAb"[rand_r(seed) % 3];
    word[len] = 0;
    if (wildcard && rand_r(seed) % 4)
        word[rand_r(seed) % len] = '*';
}

START_TEST(random_rules_match_like_globs)
{
    unsigned seed = 1;
    for (int round = 0; round < 3000; round++) {
        char origin[5], header[5], origins[5], headers[5];
        struct buf text = BUF_INIT;
        struct setting_error error;
        void *rules = NULL;
        int expected = -1;
        bool any_origin;
        random_word(origin, false, &seed);
        random_word(header, false, &seed);

        /* Each of the eight rules has its position as its ID. `expected` becomes the first rule
         * that allows a GET with this origin and header, and stays -1 if there is none. */
        buf_adds(&text, "<CORSConfiguration>");
        for (int i = 0; i < 8; i++) {
            bool reads = rand_r(&seed) % 4;
            random_word(origins, true, &seed);
            random_word(headers, true, &seed);
            buf_addf(&text,
                     "<CORSRule><ID>%d</ID><AllowedOrigin>%s</AllowedOrigin><AllowedMethod>%s"
                     "</AllowedMethod><AllowedHeader>%s</AllowedHeader></CORSRule>",
                     i, origins, reads ? "GET" : "PUT", headers);
            if (expected < 0 && reads && !fnmatch(origins, origin, FNM_CASEFOLD) &&
                !fnmatch(headers, header, FNM_CASEFOLD))
                expected = i;
        }
        buf_adds(&text, "</CORSConfiguration>");

        ck_assert(cors_rules_kind.parse("b", text.data, text.len, &rules, &error));
        const struct xml *rule = cors_rules_match(rules, origin, "GET", header, &any_origin);
        ck_assert_int_eq(rule ? *xml_text(rule, "ID") - '0' : -1, expected);

        cors_rules_kind.free(rules);
        buf_free(&text);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("cors_rules");
    suite_case(suite, "cors_rules", (const TTest *const[]){random_rules_match_like_globs, NULL});
    return suite_run(suite);
}
