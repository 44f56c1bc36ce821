/* CORS rules: a request gets the first rule whose patterns match, as fnmatch() sees it. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/format/xml.h"
#include "master/buckets/cors_rules.h"
#include "tests/unit/suite.h"

enum { ROUNDS = 3000, RULES = 8, WORD_MAX = 4, NO_RULE = -1 };

static unsigned seed = 1;

static int random_below(int limit)
{
    return rand_r(&seed) % limit;
}

/* The alphabet is small, so that many words match. */
static void random_word(char word[WORD_MAX + 1])
{
    int len = 1 + random_below(WORD_MAX);
    for (int i = 0; i < len; i++)
        word[i] = "aAb"[random_below(3)];
    word[len] = 0;
}

/* Three of four patterns have one '*'. */
static void random_pattern(char pattern[WORD_MAX + 1])
{
    random_word(pattern);
    if (random_below(4) != 0)
        pattern[random_below((int)strlen(pattern))] = '*';
}

/* Appends a random rule, and returns whether it allows a GET with this origin and header. */
static bool add_random_rule(struct buf *document, int id, const char *origin, const char *header)
{
    bool allows_get = random_below(4) != 0;
    char origin_pattern[WORD_MAX + 1];
    random_pattern(origin_pattern);
    char header_pattern[WORD_MAX + 1];
    random_pattern(header_pattern);

    buf_addf(document,
             "<CORSRule><ID>%d</ID><AllowedOrigin>%s</AllowedOrigin><AllowedMethod>%s"
             "</AllowedMethod><AllowedHeader>%s</AllowedHeader></CORSRule>",
             id, origin_pattern, allows_get ? "GET" : "PUT", header_pattern);

    return allows_get && fnmatch(origin_pattern, origin, FNM_CASEFOLD) == 0 &&
           fnmatch(header_pattern, header, FNM_CASEFOLD) == 0;
}

TEST(a_request_gets_the_first_rule_that_matches)
{
    for (int round = 0; round < ROUNDS; round++) {
        char origin[WORD_MAX + 1];
        random_word(origin);
        char header[WORD_MAX + 1];
        random_word(header);

        int expected_id = NO_RULE;
        SCOPED_BUF document = {};
        buf_adds(&document, "<CORSConfiguration>");
        for (int id = 0; id < RULES; id++) {
            bool matches = add_random_rule(&document, id, origin, header);
            if (matches && expected_id == NO_RULE)
                expected_id = id;
        }
        buf_adds(&document, "</CORSConfiguration>");
        void *rules = NULL;
        struct setting_error error;
        ck_assert(cors_rules_kind.parse("b", document.data, document.len, &rules, &error));

        bool any_origin;
        const struct xml *rule = cors_rules_match(rules, origin, "GET", header, &any_origin);

        long found_id = rule ? strtol(xml_text(rule, "ID"), NULL, 10) : NO_RULE;
        ck_assert_int_eq(found_id, expected_id);
        cors_rules_kind.free(rules);
    }
}

int main(void)
{
    return run_tests();
}
