/*
 * The redirect URI of the console's single sign-on, for each setting and address in the browser.
 *
 * The *setting* is the master's redirect URI, which is empty, a path or a URL, and is the name of
 * each row. Its path must end with /sign-in/callback, or with MinIO's /oauth_callback, and must be
 * safe as the path of a cookie.
 */
#include <string.h>

#include "tests/unit/rows.h"
#include "tools/larder/console/callback.h"

START_TEST(a_valid_setting_gives_the_uri_and_its_path)
{
    static const struct {
        const char *name, *host; /* `host` is the browser's Host header. */
        bool secure;             /* The browser uses TLS. */
        bool is_elsewhere;       /* The URI's host or port differs from the browser's. */
        const char *path, *uri;  /* Without `uri`, the setting is sent unchanged. */
    } rows[] = {
        {"", "a:1", false, false, "/sign-in/callback", "http://a:1/sign-in/callback"},
        {"/oauth_callback", "[::1]", true, false, "/oauth_callback",
         "https://[::1]/oauth_callback"},
        {"/oauth_callback/", "a_b", false, false, "/oauth_callback", "http://a_b/oauth_callback/"},
        {"HTTPS://A:443/oauth_callback", "a", true, false, "/oauth_callback", NULL},
        {"http://a/ui/sign-in/callback/?x=1", "a:80", false, false, "/ui/sign-in/callback", NULL},
        {"http://a//oauth_callback", "a", false, false, "//oauth_callback", NULL},
        {"http://localhost:1/oauth_callback", "127.0.0.1:1", false, true, "/oauth_callback", NULL},
        {"http://a:2/oauth_callback", "a:1", false, true, "/oauth_callback", NULL},
        {"https://a/oauth_callback", "a", false, true, "/oauth_callback", NULL},
        {"https://a/oauth_callback", "a.", true, true, "/oauth_callback", NULL},
        {"https://a/oauth_callback", "", true, true, "/oauth_callback", NULL},
    };

    FOR_EACH (row, rows) {
        struct callback callback = {0};
        ck_row(!callback_locate(&callback, row->name, row->host, row->secure));
        ck_assert_str_eq(callback.uri.data, row->uri ? row->uri : row->name);
        ck_row(callback.is_fixed == !row->uri && callback.is_elsewhere == row->is_elsewhere);
        ck_row(callback.path_len == (int)strlen(row->path));
        ck_row(!strncmp(callback.path, row->path, strlen(row->path)));
        buf_free(&callback.uri);
    }
}
END_TEST

START_TEST(an_invalid_setting_is_refused)
{
    static const struct {
        const char *name;
    } rows[] = {{"/"},
                {"/my_oauth_callback"},
                {"/oauth_callback/x"},
                {"/?/oauth_callback"},
                {"/#/oauth_callback"},
                {"/;Domain=b/oauth_callback"},
                {"/\r\nX:/oauth_callback"},
                {"a/oauth_callback"},
                {"http://oauth_callback"},
                {"javascript://a/oauth_callback"}};

    FOR_EACH (row, rows) {
        struct callback callback = {0};
        /* The function returns the reason for a refusal, or NULL. */
        ck_row(callback_locate(&callback, row->name, "a", false));
        buf_free(&callback.uri);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_valid_setting_gives_the_uri_and_its_path,
                                  an_invalid_setting_is_refused, NULL};
    Suite *suite = suite_create("tool/callback");
    (void)suite_case(suite, "callback", tests);
    return suite_run(suite);
}
