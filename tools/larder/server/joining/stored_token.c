/* Searches the disks and the secrets directory for a stored token, and derives secrets that are
 * lost. */
#include "tools/larder/server/joining/stored_token.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/founding.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/server/security/secrets_copy.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/terminal/output.h"

/* Writes the path of the token in `folder`, and returns whether it exists and is not in `skipped`.
 * A token that cannot be read counts, so that its reader reports the cause. */
static bool find_in(const char *dir, const char *folder, const struct revocations *skipped,
                    char path[FILE_PATH_SIZE])
{
    (void)snprintf(path, FILE_PATH_SIZE, "%s/%s/token", dir, folder);
    return *dir && (!access(path, F_OK) || errno != ENOENT) &&
           !token_file_is_revoked(path, skipped);
}

/* Calls find_in() for each disk in use. The disk with the index comes first, because a former home
 * disk may have an older token. */
static bool find_on_disks(const struct membership *members, const char *folder,
                          const struct revocations *skipped, char path[FILE_PATH_SIZE])
{
    for (int has_index = 1; has_index >= 0; has_index--)
        for (size_t i = 0; i < members->disk_count; i++) {
            const struct disk *disk = &members->disks[i];
            if (directories_uses(disk) && disk->has_index == has_index &&
                find_in(disk->path, folder, skipped, path))
                return true;
        }
    return false;
}

/*
 * Finds the token where the record says that the secrets are: in their own directory, or on the
 * disks.
 */
static bool find_as_recorded(const struct membership *members, const struct revocations *skipped,
                             char path[FILE_PATH_SIZE])
{
    if (members->secrets_at[0])
        return find_in(members->secrets_at, "security", skipped, path);
    return find_on_disks(members, "security", skipped, path) ||
           find_on_disks(members, "security-copy", skipped, path);
}

/* The directory in --secrets-dir has a token too if a move was interrupted, or was made by hand.
 * The newer of the two files is then used. */
bool stored_token_find(const struct membership *members, char path[FILE_PATH_SIZE])
{
    char moved[FILE_PATH_SIZE];
    bool found = find_as_recorded(members, &members->revoked, path);
    if (!find_in(members->settings[SETTING_SECRETS_DIR], "security", &members->revoked, moved) ||
        !files_is_newer(moved, found ? path : ""))
        return found;

    memcpy(path, moved, sizeof moved);
    return true;
}

void stored_token_read(const struct membership *members, struct token *token)
{
    static const struct revocations none;
    char path[FILE_PATH_SIZE];
    bool found = stored_token_find(members, path) || find_as_recorded(members, &none, path);
    if (!found)
        return;

    if (!token_try_read(token, path))
        token_free(token);
}

bool stored_token_conflicts(const struct membership *members, const struct token *other)
{
    char path[FILE_PATH_SIZE];
    struct token own = {};
    bool conflicts = find_as_recorded(members, &members->revoked, path) &&
                     token_try_read(&own, path) &&
                     !revocations_are_same(&own.secret, &other->secret);
    token_free(&own);
    return conflicts;
}

bool stored_token_is_lost(const struct machine *machine)
{
    const struct membership *members = machine->members;
    char path[FILE_PATH_SIZE];
    return !machine->is_new && (members->secrets_have_token || members->revoked.hex[0]) &&
           !stored_token_find(members, path);
}

/* Returns whether the machine would trust the same CA as before, which the disks still have. */
static bool keeps_ca(const struct machine *machine)
{
    const struct membership *members = machine->members;
    const struct disk *home = directories_home(machine);
    SCOPED_BUF name = {}, ca = {};
    buf_addf(&name, "%s/ca.pem", secrets_folder_of(machine, home));

    /*
     * A token without a CA changes nothing if the store has no TLS, or if the CA does not come from
     * a token, as on the first machine or with --tls-ca.
     */
    if (!machine->token.ca.len)
        return !members->tls || !members->joined || members->settings[SETTING_TLS_CA][0];

    return home && files_read(home, buf_text(&name), &ca) &&
           certificates_signed_by(&ca, &machine->token.ca);
}

static bool has_encrypted_copy(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (directories_uses(&members->disks[i]) && files_exist(&members->disks[i], COPY_FILE))
            return true;
    return false;
}

bool stored_token_derive(struct machine *machine)
{
    const struct membership *members = machine->members;
    struct token *token = &machine->token;
    bool can_derive = members->settings[SETTING_SECRET][0] && (members->roster || !members->joined);
    if (can_derive) {
        bool is_derived;
        if (members->joined)
            is_derived = founding_make_token(machine, roster_copy(members->roster));
        else
            is_derived = founding_derive_secrets(machine);
        if (!is_derived)
            return false;
    }

    const char *place = members->secrets_at[0] ? members->secrets_at : "the data directories";

    /*
     * The derived secrets are usable if they keep the CA, or if the cluster secret asks for a new
     * CA.
     */
    bool ok =
        can_derive && (revocations_find_request(&token->secret) != CA_KEPT || keeps_ca(machine));
    if (ok)
        output_error("this machine's secrets in %s are missing or outdated, so they are derived "
                     "from the cluster secret",
                     place);
    else if (!members->joined && has_encrypted_copy(members))
        output_error("this machine's secrets in %s are missing or outdated. To restore them with "
                     "the root password, run 'larder init' with the store's directories; see "
                     "larder-secrets(7), 'The secrets directory is lost'",
                     place);
    else
        output_error("this machine's secrets in %s are missing or outdated. Restore them from a "
                     "current backup, or add '--token FILE' with the token of another machine. For "
                     "the package's service, or if you have neither, see larder-secrets(7), "
                     "'The secrets directory is lost'",
                     place);
    return ok;
}
