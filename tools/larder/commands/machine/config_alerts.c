/* Reads, encrypts and tests the URLs for alerts. No message quotes them. */
#include "tools/larder/commands/machine/config_alerts.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "common/base/text.h"
#include "tools/larder/server/alerts/delivery.h"
#include "tools/larder/server/settings/encrypted.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

/* Both URLs must fit into one request (server/settings/request.h) after their encryption. */
enum { URL_MAX = 1024 };

static bool is_alert(const struct new_setting *setting)
{
    return strcmp(setting->spec->name, "alert") == 0;
}

static void read_input(struct new_setting *setting)
{
    char line[2 * URL_MAX];
    char *typed = isatty(STDIN_FILENO)
                      ? getpass(is_alert(setting) ? "URL for alerts: " : "URL for the heartbeat: ")
                      : fgets(line, sizeof line, stdin);
    buf_clear(&setting->value);
    buf_adds(&setting->value, typed ? text_trim(typed) : "");
}

bool config_alerts_read(struct new_settings *settings)
{
    for (size_t i = 0; i < settings->count; i++) {
        struct new_setting *setting = &settings->items[i];
        const char *name = setting->spec->name;
        SCOPED_BUF why = BUF_INIT;
        if (!setting->spec->is_secret)
            continue;

        if (strcmp(buf_text(&setting->value), "-") == 0)
            read_input(setting);

        if (!setting->value.len)
            buf_addf(&why, "it is empty. To turn it off, run 'larder config unset %s'", name);
        else if (setting->value.len > URL_MAX)
            buf_addf(&why, "it is longer than %d characters", URL_MAX);
        else if (delivery_check_url(buf_text(&setting->value), is_alert(setting), &why))
            continue;
        output_error("cannot use the URL for %s: %s", name, buf_text(&why));
        return false;
    }
    return true;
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
            output_error("out of memory");
            return false;
        }
    }
    return true;
}

bool config_alerts_test(const struct new_settings *settings)
{
    char host[HOST_NAME_MAX + 1] = "";
    SCOPED_BUF message = BUF_INIT;
    (void)gethostname(host, sizeof host - 1);
    buf_addf(&message, "larder on %s: this is a test.\nThe store will report its problems here.\n",
             host);

    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        const char *text = is_alert(setting) ? buf_text(&message) : NULL;
        const char *what = text ? "a test message" : "a first heartbeat";
        SCOPED_BUF why = BUF_INIT;
        if (!setting->spec->is_secret)
            continue;

        if (!delivery_send(buf_text(&setting->value), text, NULL, &why)) {
            output_error("nothing was changed, because %s could not be delivered: %s. Check the "
                         "URL for %s",
                         what, buf_text(&why), setting->spec->name);
            return false;
        }
        say("The target has accepted %s.\n", what);
    }
    return true;
}
