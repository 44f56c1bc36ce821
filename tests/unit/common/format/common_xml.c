/* XML trees: their content, their shapes and their limits. */
#include "common/format/xml.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/suite.h"

static struct xml *parse(const char *text)
{
    struct xml *root;
    enum status st = xml_parse(&root, text, strlen(text));
    ck_assert_int_eq(st, root ? ST_OK : ST_BAD_REQUEST);
    return root;
}

/* A shape lists the allowed children. A name must occur once, unless it ends with '?', '*' or '+',
 * which work as in a regular expression. A '/' after the name means that the child has elements
 * instead of text. */
START_TEST(children_are_matched_against_a_shape)
{
    struct xml *root = parse("<s:A> <ID>x</ID> <R xsi:type='T'><B/></R> <R> </R> </s:A>");
    ck_assert_str_eq(root->name, "A");
    ck_assert_str_eq(xml_text(root, "ID"), "x");
    ck_assert_str_eq(xml_child(root, "R")->type, "T");
    ck_assert_uint_eq(xml_count(root, "R"), 2);
    ck_assert(xml_has_shape(root, "ID R/+"));
    ck_assert(xml_has_shape(root, "R/* I? ID? X*"));
    const char *const wrong[] = {"ID", "ID R/", "ID R/?", "ID R+", "ID/ R/+", "ID R/+ X+", "I R/+"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++)
        ck_assert_msg(!xml_has_shape(root, wrong[i]), "%s", wrong[i]);
    xml_free(root);
}
END_TEST

START_TEST(malformed_and_oversized_documents_are_refused)
{
    struct buf many = BUF_INIT;
    ck_assert_ptr_null(parse(""));
    ck_assert_ptr_null(parse("<a><b></a>"));
    ck_assert_ptr_null(parse("<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>"));

    /* The limit is 8 levels. */
    ck_assert_ptr_null(parse("<a><a><a><a><a><a><a><a><a/></a></a></a></a></a></a></a></a>"));
    buf_adds(&many, "<a>");
    for (int i = 0; i < XML_ELEMENTS_MAX; i++)
        buf_adds(&many, "<b/>");
    buf_adds(&many, "</a>");
    ck_assert_ptr_null(parse(many.data));
    buf_free(&many);
}
END_TEST

START_TEST(random_trees_survive_a_round_trip)
{
    static const char *const texts[] = {"", " ", "<&>", "\r\n\t", "\xc3\xa9", "]]>"};
    unsigned seed = 1;
    for (int round = 0; round < 500; round++) {
        struct buf in = BUF_INIT, out = BUF_INIT;
        int depth = 1;

        buf_adds(&in, "<n>");
        for (int leaves = 1 + rand_r(&seed) % 9; leaves; leaves--) {
            const char *text = texts[rand_r(&seed) % 6];
            for (; depth < 7 && rand_r(&seed) % 2; depth++)
                buf_adds(&in, "<n>");
            buf_adds(&in, "<leaf>");
            xml_add_text(&in, text, strlen(text));
            buf_adds(&in, "</leaf>");
            for (; depth > (leaves > 1) && (leaves == 1 || rand_r(&seed) % 2); depth--)
                buf_adds(&in, "</n>");
        }

        struct xml *root = parse(in.data);
        ck_assert_ptr_nonnull(root);
        xml_add_element(&out, root);
        ck_assert_str_eq(out.data, in.data);

        xml_free(root);
        buf_free(&in);
        buf_free(&out);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("xml");
    suite_case(suite, "xml",
               (const TTest *const[]){children_are_matched_against_a_shape,
                                      malformed_and_oversized_documents_are_refused,
                                      random_trees_survive_a_round_trip, NULL});
    return suite_run(suite);
}
