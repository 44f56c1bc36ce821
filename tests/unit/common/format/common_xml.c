/* Tests how XML is parsed into a tree, checked against a shape, and written again. */
#include "common/format/xml.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/buf.h"
#include "tests/unit/rows.h"

/* Returns the root element, or NULL if the document is refused. */
static struct xml *parse(const char *text)
{
    struct xml *root;
    enum status st = xml_parse(&root, text, strlen(text));
    ck_assert_int_eq(st, root ? ST_OK : ST_BAD_REQUEST);
    return root;
}

static const char document[] = "<s:A> <ID>x</ID> <R xsi:type='T'><B/></R> <R> </R> </s:A>";

TEST(the_tree_has_the_names_texts_and_types_of_the_document)
{
    struct xml *root = parse(document);

    ck_assert_str_eq(root->name, "A"); /* The namespace prefix is dropped. */
    ck_assert_str_eq(xml_text(root, "ID"), "x");
    ck_assert_str_eq(xml_child(root, "R")->type, "T");
    ck_assert_uint_eq(xml_count(root, "R"), 2);
    xml_free(root);
}

/* A shape lists the allowed children. A name must occur once, unless it ends with '?', '*' or '+',
 * which work as in a regular expression. A '/' after the name means that the child has elements
 * instead of text. */
TEST(children_are_matched_against_a_shape)
{
    struct xml *root = parse(document);

    ck_assert(xml_has_shape(root, "ID R/+"));
    ck_assert(xml_has_shape(root, "R/* I? ID? X*"));

    ck_assert(!xml_has_shape(root, "ID"));        /* R is not allowed. */
    ck_assert(!xml_has_shape(root, "ID R/"));     /* R occurs twice. */
    ck_assert(!xml_has_shape(root, "ID R/?"));    /* R occurs twice. */
    ck_assert(!xml_has_shape(root, "ID R+"));     /* The first R has an element. */
    ck_assert(!xml_has_shape(root, "ID/ R/+"));   /* ID has text. */
    ck_assert(!xml_has_shape(root, "ID R/+ X+")); /* X is missing. */
    ck_assert(!xml_has_shape(root, "I R/+"));     /* I does not match ID. */
    xml_free(root);
}

TEST(a_malformed_document_is_refused)
{
    ck_assert_ptr_null(parse(""));
    ck_assert_ptr_null(parse("<a><b></a>"));
}

TEST(a_document_that_declares_an_entity_is_refused)
{
    ck_assert_ptr_null(parse("<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>"));
}

TEST(a_document_with_nine_levels_is_refused)
{
    ck_assert_ptr_null(parse("<a><a><a><a><a><a><a><a><a/></a></a></a></a></a></a></a></a>"));
}

TEST(a_document_with_one_element_too_many_is_refused)
{
    SCOPED_BUF text = {};
    buf_adds(&text, "<a>"); /* The root counts too. */
    for (int i = 0; i < XML_ELEMENTS_MAX; i++)
        buf_adds(&text, "<b/>");
    buf_adds(&text, "</a>");

    ck_assert_ptr_null(parse(text.data));
}

/* Appends nested <n> elements with 1 to 9 leaves, whose texts are awkward to write as XML. */
static void add_random_tree(struct buf *out, unsigned *seed)
{
    enum { OPEN_MAX = 7 }; /* A leaf is then at level 8, which is the limit. */
    static const char *const texts[] = {"", " ", "<&>", "\r\n\t", "\xc3\xa9", "]]>"};

    buf_adds(out, "<n>");
    int open_elements = 1;
    for (int leaves_left = 1 + rand_r(seed) % 9; leaves_left > 0; leaves_left--) {
        const char *text = texts[rand_r(seed) % ROW_COUNT(texts)];
        while (open_elements < OPEN_MAX && rand_r(seed) % 2) {
            buf_adds(out, "<n>");
            open_elements++;
        }

        buf_adds(out, "<leaf>");
        xml_add_text(out, text, strlen(text));
        buf_adds(out, "</leaf>");

        while (leaves_left > 1 && open_elements > 1 && rand_r(seed) % 2) {
            buf_adds(out, "</n>");
            open_elements--;
        }
    }
    for (; open_elements > 0; open_elements--)
        buf_adds(out, "</n>");
}

TEST(random_trees_survive_a_round_trip)
{
    unsigned seed = 1;
    for (int round = 0; round < 500; round++) {
        SCOPED_BUF original = {};
        add_random_tree(&original, &seed);

        struct xml *root = parse(original.data);
        ck_assert_ptr_nonnull(root);
        SCOPED_BUF written = {};
        xml_add_element(&written, root);

        ck_assert_str_eq(written.data, original.data);
        xml_free(root);
    }
}

int main(void)
{
    return run_tests();
}
