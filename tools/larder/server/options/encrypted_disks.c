/* Checks the declaration of encrypted disks at a start; see encrypted_disks.h. */
#include "tools/larder/server/options/encrypted_disks.h"

#include <string.h>

#include "tools/larder/server/machine.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

#define MANUAL  "larder-encryption(7)"
#define DECLARE "declare that with LARDER_ENCRYPTED_DISKS=on or --encrypted-disks"

bool encrypted_disks_are_declared(const struct machine *machine)
{
    const char *choice = setting_choice(machine, "encrypted-disks");
    return choice ? strcmp(choice, "true") == 0 : setting_is_on(machine, "encrypted-disks");
}

bool encrypted_disks_check_variables(const struct machine *machine)
{
    const char *value = machine->options->variables[MINIO_KMS_AUTO_ENCRYPTION];
    if (value && variables_switch(value) == OPTION_UNSET)
        output_error("MINIO_KMS_AUTO_ENCRYPTION is ignored, because it is neither 'on' nor 'off'. "
                     "larder does NOT encrypt all buckets automatically; see " MANUAL);

    if (variables_switch(value) != OPTION_ON || encrypted_disks_are_declared(machine))
        return true;

    bool creates_store = machine->is_new && !machine->token.store[0];
    output_error("%s: MINIO_KMS_AUTO_ENCRYPTION is on, but larder does NOT encrypt all buckets "
                 "automatically. Either encrypt the disks and " DECLARE
                 ", or remove MINIO_KMS_AUTO_ENCRYPTION, and run 'larder bucket NAME --encrypt on' "
                 "for each bucket. See " MANUAL,
                 creates_store ? "cannot create the store" : "warning");
    return !creates_store;
}

bool encrypted_disks_check_new(const struct machine *machine)
{
    const struct membership *members = machine->members;
    if (!members->needs_encryption || encrypted_disks_are_declared(machine))
        return true;

    for (size_t i = 0; i < members->disk_count; i++)
        if (!members->disks[i].initialized) {
            output_error("cannot add %s to the store, because a bucket has default encryption. "
                         "Encrypt this machine's disks, and " DECLARE ". If you have removed the "
                         "default encryption while this machine was stopped, start the machine "
                         "once without the new disk. See " MANUAL,
                         members->disks[i].path);
            return false;
        }
    return true;
}
