/* Carries out a request of `larder config unset`, in the steps that unset.h describes. */
#include "tools/larder/server/settings/unset.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/job_request.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/shared.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

bool unset_read_request(int dir, char name[SETTING_NAME_SIZE])
{
    SCOPED_BUF text = {};
    bool exists = job_request_read_file(dir, UNSET_REQUEST, &text);
    (void)snprintf(name, SETTING_NAME_SIZE, "%s", buf_text(&text));
    return exists;
}

const char *unset_find_obstacle(const struct machine *machine, const struct setting_spec *setting)
{
    const struct membership *members = machine->members;
    if (setting->links_machines && (members->joined || addresses_has_other_volumes(members)))
        return "the store's other machines need it to reach this one. To change it, write the new "
               "value into the configuration";
    if (text_is_one_of("tls-key|tls-ca", setting->name))
        return "it belongs to tls-cert. Unset tls-cert, or give this setting an empty value in the "
               "configuration";
    return "";
}

bool unset_is_requested(const struct machine *machine)
{
    char name[SETTING_NAME_SIZE];
    return !machine->unset[0] && unset_read_request(directories_home(machine)->fd, name);
}

/* Removes a setting from the record. A certificate's key and CA go with it, unless they are
 * given. */
static void forget(struct machine *machine, const char *name)
{
    struct membership *members = machine->members;
    bool is_cert = strcmp(name, "tls-cert") == 0;
    for (enum setting i = 0; i < SETTINGS; i++) {
        bool belongs_to_cert = i == SETTING_TLS_KEY || i == SETTING_TLS_CA;
        if (strcmp(name, setting_names[i]) == 0 ||
            (is_cert && belongs_to_cert && !machine->options->settings[i]))
            members->settings[i][0] = 0;
    }

    if (strcmp(name, "tls") == 0)
        members->tls = members->tls_declined = false;
    if (strcmp(name, "all-users") == 0)
        members->is_private = true;
}

void unset_begin(struct machine *machine)
{
    const struct disk *home = directories_home(machine);
    if (!home || machine->options->setup_only || !unset_read_request(home->fd, machine->unset))
        return;

    /*
     * Keep the setting if this start was given it, or cannot drop it. unset_finish() deletes the
     * request anyway.
     */
    const char *name = machine->unset;
    const struct setting_spec *setting = settings_find(name);
    if (setting && setting_belongs_to_store(setting)) { /* Release 1.7.0 has left the request. */
        enum roster_option option = shared_find(name);
        uint64_t latest_ms = shared_decide(machine->members, option).latest.time_ms;
        shared_command(machine, option, NULL, edit_rule_date(loop_wall_ms(), latest_ms));
        return;
    }
    if (!setting || setting_choice(machine, name) || *unset_find_obstacle(machine, setting))
        return;

    /* The cluster secret must stay the same, so it is first copied from the operator's file. */
    if (strcmp(name, "secret") == 0 && machine->members->settings[SETTING_SECRET][0] &&
        !security_adopt_secret(machine))
        return;

    output_error(
        "this machine starts without the remembered '%s', as 'larder config unset' has asked",
        name);
    forget(machine, name);
}

static bool delete_request(struct machine *machine)
{
    int home = directories_home(machine)->fd;
    if (unlinkat(home, UNSET_REQUEST, 0) && errno != ENOENT)
        return false;
    (void)fsync(home);
    machine->unset[0] = 0;
    return true;
}

void unset_finish(struct machine *machine)
{
    if (machine->unset[0] && !machine->unsaved_ms)
        (void)delete_request(machine);
}

bool unset_cancel(struct machine *machine)
{
    if (!machine->unset[0] || machine->phase >= PHASE_WRITE)
        return false;
    output_error("the start without '%s' has failed, so this machine keeps that setting",
                 machine->unset);
    return delete_request(machine);
}
