/* Checks the files, hosts and ports in new settings, with the code that a start would use. */
#include "tools/larder/commands/machine/config_checks.h"

#include <errno.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/http/http_tls.h"
#include "tools/larder/commands/machine/job.h"
#include "tools/larder/commands/machine/new_settings.h"
#include "tools/larder/server/network/network.h"
#include "tools/larder/server/options/sso_options.h"
#include "tools/larder/server/options/webhook_file.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/terminal/output.h"

/* --- Single settings --- */

static bool check_file(const struct new_setting *setting)
{
    const char *path = buf_text(&setting->value);
    if (!new_setting_names_file(setting) || access(path, R_OK) == 0)
        return true;

    output_error("the service cannot read %s: %s. Put the file there, or into /etc/larder, with "
                 "'install -g larder -m 640'",
                 path, strerror(errno));
    return false;
}

/* Checks that a new `advertise` or `listen` leads to this machine. An address that is translated to
 * this machine's is not on any interface, but the running servers respond there. */
static bool check_host(const struct settings_report *report, const struct new_setting *setting)
{
    const char *name = setting->spec->name;
    char host[NETWORK_HOST_SIZE], address[NETWORK_HOST_SIZE];
    if (!text_is_one_of("advertise|listen", name) ||
        !network_copy_host(host, buf_text(&setting->value)))
        return true;

    address_trim_host(host);
    if (strcmp(host, "*") == 0 || address_is_wildcard(host) || network_has_address(host))
        return true;

    network_numeric(host, address);
    if (!network_is_numeric(address)) {
        output_error("%s was not changed, because the name '%s' does not resolve on this machine. "
                     "Correct it, or add it to DNS or /etc/hosts",
                     name, host);
        return false;
    }

    unsigned port = (unsigned)strtoul(settings_report_row(report, "volume-port").value, NULL, 10);
    bool is_advertise = strcmp(name, "advertise") == 0;
    if (!settings_report_is_running(report) || (is_advertise && network_accepts(host, port)))
        return true;

    output_error("%s was not changed, because %s is not an address of this machine%s. Correct it, "
                 "or bring that network up",
                 name, address, is_advertise ? ", and does not lead to its servers" : "");
    return false;
}

static bool check_webhooks(const struct new_setting *setting)
{
    bool names_targets =
        new_setting_names_file(setting) && strcmp(setting->spec->name, "webhooks") == 0;
    return !names_targets || webhook_file_check(buf_text(&setting->value));
}

/* --- Ports --- */

/* The ports that one setting takes, before and after the change. A range that is off is empty. */
struct port_setting {
    const char *name;
    unsigned before, after, count;
};

static bool is_in_range(unsigned port, unsigned first, unsigned count)
{
    return first && port >= first && port < first + count;
}

/* Returns whether a server of this machine has the port now. The restart will free it. */
static bool is_own_port(const struct port_setting *ports, size_t count, unsigned port)
{
    for (size_t i = 0; i < count; i++)
        if (is_in_range(port, ports[i].before, ports[i].count))
            return true;
    return false;
}

/* Checks one port that `setting` is about to take. */
static bool check_port(const struct port_setting *ports, size_t count,
                       const struct port_setting *setting, const char *listen, unsigned port)
{
    for (const struct port_setting *other = ports; other < ports + count; other++)
        if (other != setting && is_in_range(port, other->after, other->count)) {
            output_error("%s was not changed, because the setting %s also takes port %u. Choose "
                         "another port",
                         setting->name, other->name, port);
            return false;
        }

    if (is_own_port(ports, count, port) || network_check_port(listen, port) != EADDRINUSE)
        return true;
    output_error("%s was not changed, because another program listens on port %u. Choose another "
                 "port, or stop that program",
                 setting->name, port);
    return false;
}

static bool check_ports(const struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    unsigned disks = job->survey.members ? (unsigned)job->survey.members->disk_count : 1;
    struct port_setting ports[] = {{"port", .count = 1},
                                   {"s3", .count = 1},
                                   {"console", .count = 1},
                                   {"volume-port", .count = disks}};
    const size_t count = countof(ports);

    for (struct port_setting *setting = ports; setting < ports + count; setting++) {
        const struct new_setting *change = new_settings_find(settings, setting->name);
        const char *before = settings_report_row(report, setting->name).value;
        setting->before = (unsigned)strtoul(before, NULL, 10);
        setting->after = (unsigned)strtoul(change ? buf_text(&change->value) : before, NULL, 10);
    }

    const char *listen = settings_report_row(report, "listen").value;
    for (const struct port_setting *setting = ports; setting < ports + count; setting++) {
        bool moves = setting->after && setting->after != setting->before;
        for (unsigned i = 0; moves && i < setting->count; i++)
            if (!check_port(ports, count, setting, listen, setting->after + i))
                return false;
    }
    return true;
}

/* --- Settings that belong together --- */

/* Returns the file that a setting for TLS will name, or NULL. */
static char *tls_file(const struct job *job, enum setting setting)
{
    const struct new_setting *change =
        new_settings_find(job->options.details, setting_names[setting]);
    char *path = job->conf.options.settings[setting];
    if (change)
        path = change->value.data;
    else if (!path && job->survey.members)
        path = job->survey.members->settings[setting];
    return path && *path ? path : NULL;
}

static bool check_tls(const struct job *job)
{
    const struct new_settings *settings = job->options.details;
    if (!new_settings_find(settings, "tls-cert") && !new_settings_find(settings, "tls-key") &&
        !new_settings_find(settings, "tls-ca"))
        return true;

    char why[HTTP_TLS_WHY_SIZE];
    const struct http_tls_files files = {.cert = tls_file(job, SETTING_TLS_CERT),
                                         .key = tls_file(job, SETTING_TLS_KEY),
                                         .ca = tls_file(job, SETTING_TLS_CA)};
    if (http_tls_check_files(&files, "tls-cert", "tls-ca", why))
        return true;

    output_error("nothing was changed. %s. To replace a certificate and its TLS key, set both in "
                 "one command",
                 why);
    return false;
}

/* With a file of the master's own, only the master can combine the options. */
static bool check_single_sign_on(const struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    bool changes = false;
    for (size_t i = 0; i < settings->count; i++)
        changes |= setting_is_sso(settings->items[i].spec);

    bool has_master_file = *settings_report_row(report, "master-config").place ||
                           new_settings_find(settings, "master-config");
    if (!changes || has_master_file)
        return true;
    return sso_options_check_lines(&job->conf.text.lines, buf_text(&job->service.conf_path));
}

bool config_checks_pass(const struct job *job, const struct settings_report *report)
{
    const struct new_settings *settings = job->options.details;
    for (size_t i = 0; i < settings->count; i++) {
        const struct new_setting *setting = &settings->items[i];
        if (!check_file(setting) || !check_host(report, setting) || !check_webhooks(setting))
            return false;
    }

    /* Without a running service, a series of commands may reach a valid state only at its end. */
    if (!job->service.is_active)
        return true;
    return check_ports(job, report) && check_tls(job) && check_single_sign_on(job, report);
}
