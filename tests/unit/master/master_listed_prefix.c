/*
 * Which prefix a native listing is authorized for, and lists.
 *
 * A *native* listing uses larder's own API, as in GET /PATH?list. Its prefix is the decoded path,
 * narrowed by the parameter `prefix`. A row's name is the URL.
 */
#include <string.h>

#include "common/base/text.h"
#include "common/http/http_head.h"
#include "master/http/input.h"
#include "tests/unit/rows.h"

static struct http_head head_of(enum http_method method, const char *url)
{
    const char *mark = strchr(url, '?');
    return (struct http_head){.method = method,
                              .path = url,
                              .path_len = (size_t)(mark - url),
                              .query = mark + 1,
                              .query_len = strlen(mark + 1)};
}

TEST(the_parameter_narrows_the_path)
{
    static const struct {
        const char *name, *prefix; /* `prefix` is NULL if the URL is refused. */
    } rows[] = {
        {"/do?list", "/do"},
        {"/do?prefix=", "/do"},
        {"/?prefix=dir", "/dir"},
        {"/?list&Prefix=dir", "/dir"},
        {"/?PREFIX=a&prefix=b", "/a"},
        {"/?Prefixes=a", "/"},
        {"/?prefix=/dir", "/dir"},
        {"/b?prefix=a", "/b/a"},
        {"/b/?prefix=a", "/b/a"},
        {"/b/?prefix=/b/a", "/b/a"},
        {"/b/?prefix=/c/", "/b/c/"},
        {"/b/?prefix=/", "/b/"},
        {"/b/?prefix=../c", "/b/../c"},
        {"/%62/?prefix=a+%2F", "/b/a /"},
        {"/b?prefix=12345", "/b/12345"}, /* This just fills the 8 bytes of `text`. */
        {"/b?prefix=123456", NULL},
        {"/?prefix=%", NULL},
        {"/%?prefix=a", NULL},
    };

    FOR_EACH (row, rows) {
        char text[8];
        const struct http_head head = head_of(HTTP_GET, row->name);

        long len = input_listed_prefix(&head, text, sizeof text);

        if (row->prefix)
            ck_row(text_equals(text, (size_t)len, row->prefix));
        else
            ck_row(len == -1);
    }
}

TEST(only_a_listing_has_a_prefix)
{
    static const struct {
        const char *name;
        enum http_method method;
        bool lists;
    } rows[] = {
        {"/?list", HTTP_GET, .lists = true},
        {"/?unlinked", HTTP_HEAD, .lists = true},
        {"/?watch", HTTP_GET, .lists = true},
        {"/b?prefix=a", HTTP_GET, .lists = false},
        {"/b?record", HTTP_GET, .lists = false},
        {"/b?from=a&unlinked", HTTP_PUT, .lists = false},
        {"/admin/accounts?list", HTTP_GET, .lists = false},
    };

    FOR_EACH (row, rows) {
        const struct http_head head = head_of(row->method, row->name);
        ck_row(input_is_listing(&head) == row->lists);
    }
}

int main(void)
{
    return run_tests();
}
