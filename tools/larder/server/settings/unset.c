/* Turns a request into the options that restore a default. See unset.h. */
#include "tools/larder/server/settings/unset.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/options/given.h"
#include "tools/larder/server/options/shared_options.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/terminal/output.h"

bool unset_read_request(int dir, char name[SETTING_NAME_SIZE])
{
    ssize_t len = readlinkat(dir, UNSET_REQUEST, name, SETTING_NAME_SIZE - 1);
    name[len > 0 ? len : 0] = 0;
    return len > 0;
}

static bool belongs_to_store(const char *name)
{
    return shared_options_find(name) != ROSTER_OPTIONS || text_is_one_of("replicas|failover", name);
}

const char *unset_find_obstacle(const struct machine *machine, const char *name)
{
    const struct membership *members = machine->members;
    if ((members->joined || addresses_has_other_volumes(members)) &&
        text_is_one_of("listen|advertise|secret|tls|tls-cert|tls-key|tls-ca", name))
        return "the store's other machines need it to reach this one. To change it, write the new "
               "value into the configuration";
    if (text_is_one_of("tls-key|tls-ca", name))
        return "it belongs to tls-cert. Unset tls-cert, or give this setting an empty value in the "
               "configuration";
    if (role_of(members) == ROLE_VOLUMES && belongs_to_store(name))
        return "this machine runs no master. Run 'larder config unset' on a machine that does";
    return "";
}

bool unset_is_requested(const struct machine *machine)
{
    char name[SETTING_NAME_SIZE];
    return !machine->unset[0] && unset_read_request(directories_home(machine)->fd, name);
}

/* The options that are not handled here have no value for the default, so shared_options_value()
 * leaves them out. */
void unset_begin(struct machine *machine)
{
    static char empty[] = "", off[] = "off";
    const struct disk *home = directories_home(machine);
    const char *name = machine->unset;
    if (!home || machine->options->setup_only || !unset_read_request(home->fd, machine->unset) ||
        given_find(machine->options->given, name) || given_find(machine->part_lines, name) ||
        *unset_find_obstacle(machine, name))
        return;
    if (strcmp(name, "secret") == 0 && machine->members->settings[SETTING_SECRET][0] &&
        !security_adopt_secret(machine))
        return;
    output_error(
        "this machine starts without the remembered '%s', as 'larder config unset' has asked",
        name);
    struct server_options *options = &machine->changed_options;
    *options = *machine->options;
    machine->options = options;
    for (enum setting i = 0; i < SETTINGS; i++)
        if (strcmp(name, setting_names[i]) == 0 ||
            (strcmp(name, "tls-cert") == 0 && i > SETTING_TLS_CERT && !options->settings[i]))
            machine->members->settings[i][0] = 0;
    if (strcmp(name, "erasure") == 0) /* This makes "off" a choice (erasure_option.h). */
        machine->members->given_erasure[0] = 0;
    if (strcmp(name, "tls") == 0)
        machine->members->tls = machine->members->tls_declined = false;
    else if (strcmp(name, "replicas") == 0)
        options->automatic_replicas = true;
    else if (strcmp(name, "failover") == 0)
        options->failover = OPTION_ON;
    else if (strcmp(name, "client-keys") == 0)
        options->client_keys = OPTION_ON;
    else if (strcmp(name, "erasure") == 0)
        options->erasure = off;
    else if (strcmp(name, "name") == 0)
        options->name = empty;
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
    if (!machine->unset[0] || machine->unsaved_ms)
        return;
    bool awaits_roster =
        machine->members->roster && machine->has_new_options && belongs_to_store(machine->unset);
    if (!awaits_roster)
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
