/* This file shows a person from the issuer the temporary access key for their own tools. That is
 * never the console's own access key, which may have the admin permission. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "tools/larder/console/handlers.h"
#include "tools/larder/console/html.h"
#include "tools/larder/console/visit.h"

#define REMOTE "RCLONE_CONFIG_LARDER_"

static void add_export(struct buf *script, const char *name, const char *value)
{
    buf_addf(script, "export %s=", name);
    text_quote_for_shell(script, value);
    buf_addc(script, '\n');
}

static void add_script(struct buf *out, const char *tool, const struct buf *script, uint64_t rows)
{
    html(out,
         "<div class=copy><label>Settings for $t<textarea id=$t readonly autocomplete=off wrap=off "
         "rows=$i>$l</textarea></label><button aria-label='Copy the settings for "
         "$t'>Copy</button></div>",
         tool, tool, rows, buf_text(script), tool);
}

/* Appends shell commands that set up aws and rclone. They use environment variables, which leave
 * the person's stored profiles alone, and keep secrets out of the process list. */
static void add_settings(struct buf *out, const struct user_key *key, const char *endpoint)
{
    SCOPED_BUF aws = {}, rclone = {};
    struct address address;

    add_export(&aws, "AWS_ACCESS_KEY_ID", key->name);
    add_export(&aws, "AWS_SECRET_ACCESS_KEY", key->secret);
    add_export(&aws, "AWS_SESSION_TOKEN", key->session_token);
    add_export(&aws, "AWS_DEFAULT_REGION", "us-east-1");
    add_export(&aws, "AWS_ENDPOINT_URL", endpoint);
    /* An older aws ignores that variable, and would send the request to AWS. */
    buf_adds(&aws, "aws --endpoint-url \"$AWS_ENDPOINT_URL\" s3 ls");

    add_export(&rclone, REMOTE "TYPE", "s3");
    add_export(&rclone, REMOTE "PROVIDER", "Other");
    add_export(&rclone, REMOTE "ENDPOINT", endpoint);
    add_export(&rclone, REMOTE "ACCESS_KEY_ID", key->name);
    add_export(&rclone, REMOTE "SECRET_ACCESS_KEY", key->secret);
    add_export(&rclone, REMOTE "SESSION_TOKEN", key->session_token);
    /* Otherwise an upload begins with CreateBucket, which few policies allow. */
    add_export(&rclone, REMOTE "NO_CHECK_BUCKET", "true");
    buf_adds(&rclone, "rclone lsd larder:");

    page_add_copyable(out, "S3 endpoint", endpoint);
    if (!address_parse(&address, endpoint, strlen(endpoint), ADDRESS_ANY_SCHEME) &&
        address_is_loopback(address.host))
        html(out, "<small>This endpoint works only on the store's own machine.</small>");

    html(out, "<p>Paste the settings into a shell. The last line lists your buckets.</p>");
    add_script(out, "aws", &aws, 7);
    add_script(out, "rclone", &rclone, 9);
    html(out, "<small>To create a bucket with rclone, change <code>true</code> to "
              "<code>false</code>.</small>");
    if (strncasecmp(endpoint, "https:", strlen("https:")) == 0)
        html(out, "<p>If the store has its own CA, ask an administrator for <code>ca.pem</code>. "
                  "Add <code>--ca-bundle ca.pem</code> for aws, or <code>--ca-cert ca.pem</code> "
                  "for rclone.</p>");
}

static void show_key(struct console_page *page, const struct user_key *key, const char *endpoint)
{
    struct buf *out = &page->out;
    char expiry[32] = "";
    struct tm parts;
    time_t seconds = (time_t)(key->expires_ms / 1000);
    uint64_t minutes = user_key_limit(key, LOGIN_SECONDS, loop_wall_ms()) / 60;
    if (gmtime_r(&seconds, &parts))
        (void)strftime(expiry, sizeof expiry, "%Y-%m-%d %H:%M UTC", &parts);

    page_begin(page, "My access key");
    html(out,
         "<section id=my-key class=panel data-once=/my-key><h1>Your temporary access key</h1>"
         "<p>It gives S3 clients what your policies allow, and cannot administer the store. It "
         "expires in <b>$n hour$p and $n minute$p</b>, at <time>$t</time>. Sign in again to get a "
         "new access key.</p>"
         "<p><b>Signing out does not end this access key.</b> If someone else has seen it, ask an "
         "administrator to run <code>larder key end-sessions</code>.</p>",
         minutes / 60, minutes % 60, expiry);

    page_add_copyable(out, "Access key", key->name);
    page_add_copyable(out, "Secret key", key->secret);
    page_add_copyable(out, "Session token", key->session_token);
    if (*endpoint)
        add_settings(out, key, endpoint);
    else
        html(out, "<p class='problem care'>This master has no S3 endpoint. Ask an administrator "
                  "for the address that S3 clients use.</p>");
    html(out, "</section></main>\n");
}

void route_tools_key(struct visit *visit)
{
    struct permissions may = {};
    SCOPED_BUF endpoint = {};

    if (!visit->page.has_signed_on) {
        visit_refuse(visit, 404, "You have no temporary access key",
                     "Only people who sign in with single sign-on get a temporary access key.");
    } else if (!*visit->login.tools.name) {
        visit_refuse(visit, 404, "You have no temporary access key",
                     "S3 clients need a policy, because the admin permission applies only in the "
                     "console. Ask an administrator to grant you a policy, and sign in again.");
    } else if (!store_permissions(&visit->session, "/", &may)) {
        visit_fail(visit, "find the S3 endpoint");
    } else {
        const char *chosen = getenv("LARDER_S3_ENDPOINT"); /* Shared links use it too. */
        if (!chosen || !*chosen)
            chosen = may.report.s3;

        buf_addf(&endpoint, "%s%s", !*chosen || strstr(chosen, "://") ? "" : url_scheme(), chosen);
        show_key(&visit->page, &visit->login.tools, buf_text(&endpoint));
    }
    permissions_free(&may);
}
