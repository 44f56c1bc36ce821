/* Reads, encrypts and tests the URLs for alerts. No message quotes them. */
#include "tools/larder/commands/machine/config_alerts.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/files/durable.h"
#include "common/base/text.h"
#include "tools/larder/server/alerts/delivery.h"
#include "tools/larder/server/settings/encrypted.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

enum { URL_MAX = 1024 };

static bool is_alert(const struct new_setting *setting)
{
    return strcmp(setting->spec->name, "alert") == 0;
}

static bool reads_input(const struct new_setting *setting)
{
    return setting && strcmp(buf_text(&setting->value), "-") == 0;
}

/* Appends the next URL of standard input, after a newline if `urls` has one already. Returns false
 * at the end of the input, which on a terminal is an empty line. */
static bool read_url(const char *prompt, struct buf *urls)
{
    char line[2 * URL_MAX];
    bool is_terminal = isatty(STDIN_FILENO);
    const char *url;
    do {
        char *typed = is_terminal ? getpass(prompt) : fgets(line, sizeof line, stdin);
        if (!typed)
            return false;
        url = text_trim(typed);
    } while (!*url && !(is_terminal && urls->len));

    if (*url)
        buf_addf(urls, "%s%s", urls->len ? "\n" : "", url);
    return *url;
}

/* Reads one URL more than is allowed, so that check_urls() notices an excess. */
static void read_input(struct new_setting *setting, bool takes_one)
{
    const char *prompt = is_alert(setting) ? "URL for alerts: " : "URL for the heartbeat: ";
    unsigned left = takes_one ? 1 : DELIVERY_URLS_MAX + 1;
    buf_clear(&setting->value);
    while (left-- && read_url(prompt, &setting->value))
        prompt = "Another URL, or only Enter to finish: ";
}

static bool begins_url(const char *text)
{
    size_t len = strcspn(text, ":,; \t");
    return text_choice("http|https|smtp|smtps", text, len) >= 0 &&
           text_after_prefix(text + len, "://");
}

/* Puts each URL of a list such as "URL1, URL2" on a line of its own. The later URLs, and their
 * secrets, would otherwise be sent to the first one's host. */
static void split_list(struct buf *urls)
{
    SCOPED_BUF lines = {};
    for (const char *at = buf_text(urls); *at;) {
        size_t gap = strspn(at, ",; \t"), len = gap ? gap : 1;
        if (gap && lines.len && begins_url(at + gap))
            buf_addc(&lines, '\n');
        else
            buf_add(&lines, at, len);
        at += len;
    }
    buf_assign(urls, &lines);
}

/* Appends "the URL", or "URL 2" if the setting has several. */
static const char *name_url(const struct new_setting *setting, unsigned number, struct buf *out)
{
    if (strchr(buf_text(&setting->value), '\n'))
        buf_addf(out, "URL %u", number);
    else
        buf_adds(out, "the URL");
    return buf_text(out);
}

static bool check_urls(const struct new_setting *setting)
{
    const char *name = setting->spec->name;
    SCOPED_BUF urls = {}, why = {}, which = {};
    buf_assign(&urls, &setting->value);
    if (!urls.len) {
        output_error("cannot use the URL for %s: it is empty. To turn it off, run 'larder config "
                     "unset %s'",
                     name, name);
        return false;
    }

    char *rest = urls.data;
    for (unsigned number = 1; rest; number++) {
        const char *url = strsep(&rest, "\n");
        if (number > DELIVERY_URLS_MAX)
            buf_addf(&why, "the limit is %d URLs", DELIVERY_URLS_MAX);
        else if (strlen(url) > URL_MAX)
            buf_addf(&why, "it is longer than %d characters", URL_MAX);
        else if (delivery_check_url(url, is_alert(setting), &why))
            continue;

        output_error("cannot use %s for %s: %s", name_url(setting, number, &which), name,
                     buf_text(&why));
        return false;
    }
    return true;
}

bool config_alerts_read(struct new_settings *settings)
{
    bool share_pipe = !isatty(STDIN_FILENO) && reads_input(new_settings_find(settings, "alert")) &&
                      reads_input(new_settings_find(settings, "heartbeat"));
    for (size_t i = 0; i < settings->count; i++) {
        struct new_setting *setting = &settings->items[i];
        if (!setting->spec->is_secret)
            continue;

        if (reads_input(setting))
            read_input(setting, share_pipe);
        split_list(&setting->value);
        if (!check_urls(setting))
            return false;
    }

    SCOPED_BUF excess = {};
    if (share_pipe && read_url("", &excess))
        output_error("standard input has more than one URL each for alert and heartbeat. To give a "
                     "setting several URLs, change it in a command of its own");
    return !excess.len;
}

static bool load_secret(const char *dir, const char *name)
{
    char why[SECRET_WHY];
    if (!*dir) {
        output_error("cannot set %s, because no store has run on this machine. Start it first, or "
                     "name one of its directories with --store DIR",
                     name);
        return false;
    }
    if (!local_config_secret() && !local_config_load_store(dir))
        return false;

    if (!secret_setup(local_config_secret(), why))
        output_error("cannot set %s: %s", name, why);
    else if (!secret_is_set())
        output_error("cannot set %s, because the store has no cluster secret to encrypt the URL "
                     "with. It gets one with its first access key; see 'larder key add'",
                     name);
    return secret_is_set();
}

bool config_alerts_encrypt(struct new_settings *settings, const char *dir)
{
    for (size_t i = 0; i < settings->count; i++) {
        struct new_setting *setting = &settings->items[i];
        if (!setting->spec->is_secret)
            continue;

        if (!load_secret(dir, setting->spec->name))
            return false;
        if (!encrypted_setting_write(&setting->value, &setting->normal)) {
            output_error("could not encrypt %s, because OpenSSL has failed", setting->spec->name);
            return false;
        }
    }
    return true;
}

/* Sends the message to each URL of the setting, or a heartbeat if the message is NULL. */
static bool test_urls(const struct new_setting *setting, const struct message *message)
{
    const char *what = message ? "a test message" : "a first heartbeat";
    SCOPED_BUF urls = {};
    buf_assign(&urls, &setting->value);

    char *rest = urls.data;
    for (unsigned number = 1; rest; number++) {
        SCOPED_BUF why = {}, which = {};
        const char *name = name_url(setting, number, &which);
        if (delivery_send(strsep(&rest, "\n"), message, NULL, &why) != DELIVERY_DONE) {
            output_error("nothing was changed, because %s could not be delivered: %s. Check %s for "
                         "%s",
                         what, buf_text(&why), name, setting->spec->name);
            return false;
        }
        say("The target of %s has accepted %s.\n", name, what);
    }
    return true;
}

bool config_alerts_test(const struct new_settings *settings)
{
    char host[HOST_NAME_MAX + 1] = "", id[IDENTITY_SIZE + 1];
    SCOPED_BUF text = {};
    (void)gethostname(host, sizeof host - 1);
    buf_addf(&text, "larder on %s: this is a test.\nThe store will report its problems here.\n",
             host);
    if (durable_new_identity(id)) {
        output_error("the kernel provides no random numbers");
        return false;
    }

    const struct message message = {buf_text(&text), id};
    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        if (setting->spec->is_secret && !test_urls(setting, is_alert(setting) ? &message : NULL))
            return false;
    }
    return true;
}
