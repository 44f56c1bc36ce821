/*
 * The redirect URI of the console's single sign-on, for each setting and address in the browser.
 *
 * The *setting* is the master's redirect URI, which is empty, a path or a URL. Its path must end
 * with /sign-in/callback, or with MinIO's /oauth_callback, and must be safe as the path of a
 * cookie. callback_locate() returns the reason for refusing a setting, or NULL.
 */
#include <string.h>

#include "tests/unit/rows.h"
#include "tools/larder/console/callback.h"

TEST(a_valid_setting_gives_the_uri_and_its_path)
{
    static const struct {
        const char *name;
        const char *setting;
        const char *browser_host; /* The Host header. */
        bool browser_uses_tls;

        /* The expected results: */
        const char *uri;
        const char *path;
        bool is_fixed;     /* The URI is the setting, whatever the browser's address. */
        bool is_elsewhere; /* The URI's host or port differs from the browser's. */
    } rows[] = {
        {.name = "no setting",
         .setting = "",
         .browser_host = "a:1",
         .path = "/sign-in/callback",
         .uri = "http://a:1/sign-in/callback"},
        {.name = "a path",
         .setting = "/oauth_callback",
         .browser_host = "[::1]",
         .browser_uses_tls = true,
         .path = "/oauth_callback",
         .uri = "https://[::1]/oauth_callback"},
        {.name = "a path with a final slash",
         .setting = "/oauth_callback/",
         .browser_host = "a_b",
         .path = "/oauth_callback",
         .uri = "http://a_b/oauth_callback/"},
        {.name = "capitals and the default port",
         .setting = "HTTPS://A:443/oauth_callback",
         .browser_host = "a",
         .browser_uses_tls = true,
         .path = "/oauth_callback",
         .uri = "HTTPS://A:443/oauth_callback",
         .is_fixed = true},
        {.name = "a prefix and a query",
         .setting = "http://a/ui/sign-in/callback/?x=1",
         .browser_host = "a:80",
         .path = "/ui/sign-in/callback",
         .uri = "http://a/ui/sign-in/callback/?x=1",
         .is_fixed = true},
        {.name = "a double slash",
         .setting = "http://a//oauth_callback",
         .browser_host = "a",
         .path = "//oauth_callback",
         .uri = "http://a//oauth_callback",
         .is_fixed = true},
        {.name = "another name for the host",
         .setting = "http://localhost:1/oauth_callback",
         .browser_host = "127.0.0.1:1",
         .is_elsewhere = true,
         .path = "/oauth_callback",
         .uri = "http://localhost:1/oauth_callback",
         .is_fixed = true},
        {.name = "another port",
         .setting = "http://a:2/oauth_callback",
         .browser_host = "a:1",
         .is_elsewhere = true,
         .path = "/oauth_callback",
         .uri = "http://a:2/oauth_callback",
         .is_fixed = true},
        {.name = "another default port",
         .setting = "https://a/oauth_callback",
         .browser_host = "a",
         .is_elsewhere = true,
         .path = "/oauth_callback",
         .uri = "https://a/oauth_callback",
         .is_fixed = true},
        {.name = "a host with a final dot",
         .setting = "https://a/oauth_callback",
         .browser_host = "a.",
         .browser_uses_tls = true,
         .is_elsewhere = true,
         .path = "/oauth_callback",
         .uri = "https://a/oauth_callback",
         .is_fixed = true},
        {.name = "an empty Host header",
         .setting = "https://a/oauth_callback",
         .browser_host = "",
         .browser_uses_tls = true,
         .is_elsewhere = true,
         .path = "/oauth_callback",
         .uri = "https://a/oauth_callback",
         .is_fixed = true},
    };

    FOR_EACH (row, rows) {
        struct callback callback = {};
        const char *refusal =
            callback_locate(&callback, row->setting, row->browser_host, row->browser_uses_tls);

        ck_row(refusal == NULL);
        ck_assert_str_eq(callback.uri.data, row->uri);
        ck_row(callback.is_fixed == row->is_fixed);
        ck_row(callback.is_elsewhere == row->is_elsewhere);
        ck_row(callback.path_len == (int)strlen(row->path));
        ck_row(!strncmp(callback.path, row->path, strlen(row->path)));
        buf_free(&callback.uri);
    }
}

TEST(an_invalid_setting_is_refused)
{
    static const struct {
        const char *name;
        const char *setting;
    } rows[] = {
        {.name = "no callback", .setting = "/"},
        {.name = "a longer last segment", .setting = "/my_oauth_callback"},
        {.name = "a further segment", .setting = "/oauth_callback/x"},
        {.name = "in the query", .setting = "/?/oauth_callback"},
        {.name = "in the fragment", .setting = "/#/oauth_callback"},
        {.name = "a cookie attribute", .setting = "/;Domain=b/oauth_callback"},
        {.name = "a line break", .setting = "/\r\nX:/oauth_callback"},
        {.name = "a relative path", .setting = "a/oauth_callback"},
        {.name = "as the host", .setting = "http://oauth_callback"},
        {.name = "another scheme", .setting = "javascript://a/oauth_callback"},
    };

    FOR_EACH (row, rows) {
        struct callback callback = {};
        const bool browser_uses_tls = false;
        const char *refusal = callback_locate(&callback, row->setting, "a", browser_uses_tls);

        ck_row(refusal != NULL);
        buf_free(&callback.uri);
    }
}

int main(void)
{
    return run_tests();
}
