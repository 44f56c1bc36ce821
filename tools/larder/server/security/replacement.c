/* Refuses revoked secrets, deletes the files that have them, and derives the CA that a new cluster
 * secret asks for. */
#include "tools/larder/server/security/replacement.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/access/secret.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/terminal/output.h"

bool replacement_check_secret(const struct membership *members, const char *path,
                              const struct buf *secret)
{
    struct token last = {};
    stored_token_read(members, &last);
    bool is_disguised = revocations_is_disguised(&members->revoked, secret, &last.secret);
    token_free(&last);

    if (revocations_have(&members->revoked, secret))
        output_error("cannot use the cluster secret in %s, because it was revoked when the CA was "
                     "replaced. Copy the current secret from another machine, or give all machines "
                     "a new secret; " SEE_LEAK,
                     path);
    else if (revocations_find_request(secret) == CA_SECRET_TOO_SHORT)
        output_error("cannot use the cluster secret in %s, because it needs at least %d random "
                     "characters after '" NEW_CA_PREFIX
                     "'. Create them with 'openssl rand -hex 32'",
                     path, CA_SECRET_MIN);
    else if (is_disguised)
        output_error(
            "cannot use the cluster secret in %s, because a former secret follows '" NEW_CA_PREFIX
            "'. Put the output of 'openssl rand -hex 32' there",
            path);
    else
        return true;
    return false;
}

/* Leaves `content` empty if the file cannot be read. */
static void read_file(const char *dir, const char *folder, const char *name, struct buf *content)
{
    char path[FILE_PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/%s/%s", dir, folder, name);
    if (durable_read(AT_FDCWD, path, content))
        buf_clear(content);
}

/* Renames the mirror beside a revoked token to NAME.revoked, and returns 0 or -1. That mirror has
 * the secret keys that leaked, which would apply while an index is restored or rebuilt. It is kept
 * for the operator, in case the stored access keys are lost. */
static int set_aside(const char *path)
{
    char other[FILE_PATH_SIZE + sizeof ".revoked"];
    (void)snprintf(other, sizeof other, "%s.revoked", path);
    return rename(path, other);
}

/* Deletes the files with revoked secrets in one folder. The file that shows the revocation is
 * deleted last, so that a crash does not hide the others. A machine's only token stays until it is
 * replaced, because the access keys may need its secret. */
static bool delete_in(const struct machine *machine, const char *dir, const char *folder)
{
    const struct revocations *revoked = &machine->members->revoked;
    char path[FILE_PATH_SIZE];
    SCOPED_BUF secret = {}, ca = {};
    if (!*dir || !revoked->hex[0])
        return true;

    read_file(dir, folder, "secret", &secret);
    read_file(dir, folder, "ca.pem", &ca);
    (void)snprintf(path, sizeof path, "%s/%s/token", dir, folder);
    bool has_old_ca = revocations_have_ca(revoked, &ca);
    bool has_old_token = token_file_is_revoked(path, revoked);

    const struct {
        const char *name;
        bool is_revoked;
        int (*remove)(const char *path);
    } files[] = {{"secret", revocations_have(revoked, &secret), unlink},
                 {"ca-key.pem", has_old_ca, unlink},
                 {"ca.pem", has_old_ca, unlink},
                 {"credentials", has_old_token, set_aside},
                 {"token", has_old_token && !stored_token_is_lost(machine), unlink}};

    for (size_t i = 0; i < countof(files); i++) {
        (void)snprintf(path, sizeof path, "%s/%s/%s", dir, folder, files[i].name);
        if (files[i].is_revoked && files[i].remove(path) && errno != ENOENT) {
            output_error("cannot delete %s, which has a revoked secret: %s. If a data disk has "
                         "failed, name it in 'larder server --without'",
                         path, strerror(errno));
            return false;
        }
    }
    return true;
}

bool replacement_delete_revoked(const struct machine *machine)
{
    const struct membership *members = machine->members;
    bool ok = delete_in(machine, members->secrets_at, "security") &&
              delete_in(machine, members->settings[SETTING_SECRETS_DIR], "security");

    for (size_t i = 0; i < members->disk_count && ok && !members->secrets_at[0]; i++) {
        const struct disk *disk = &members->disks[i];
        if (directories_uses(disk))
            ok = delete_in(machine, disk->path, "security") &&
                 delete_in(machine, disk->path, "security-copy");
    }
    return ok;
}

/* Refuses a --tls-ca that has a revoked CA. The operator's file may have several CAs, and larder
 * cannot edit it. */
static bool check_given_ca(const struct membership *members)
{
    const char *path = members->settings[SETTING_TLS_CA];
    SCOPED_BUF pem = {};
    if (!*path || durable_read(AT_FDCWD, path, &pem))
        return true;

    for (char *at = pem.data; at && (at = strstr(at, "-----BEGIN")); at++)
        if (revocations_have_ca(&members->revoked, &(struct buf){.data = at, .len = strlen(at)})) {
            output_error("--tls-ca: %s has the CA that the new cluster secret revokes. Give a file "
                         "without that CA, and a certificate that it has not issued",
                         path);
            return false;
        }
    return true;
}

bool replacement_apply(struct machine *machine, const struct token *last)
{
    struct token *token = &machine->token;
    struct revocations *revoked = &machine->members->revoked;
    const struct disk *disk = directories_home(machine);
    bool issues = security_issues_certificates(machine->members);
    SCOPED_BUF ca = {}, key = {}, stored = {}, on_disk = {};
    char why[SECRET_WHY] = "OpenSSL could not create a CA";

    if (revocations_find_request(&token->secret) == CA_KEPT) {
        if (issues && last->secret.len && !revocations_are_same(&last->secret, &token->secret))
            output_error("the cluster secret has changed, but it does not replace the CA, because "
                         "it does not begin with '" NEW_CA_PREFIX "'. After a leak, " SEE_LEAK);
        return true;
    }

    if (!secret_setup(machine->paths.secret, why) || !certificates_derive_ca(&ca, &key)) {
        output_error("%s", why);
        return false;
    }

    /* Revoke the former secret, and every former CA that this machine can still find. */
    read_file(secrets_home(machine)->path, secrets_folder(machine), "ca.pem", &stored);
    read_file(disk->path, secrets_folder_of(machine, disk), "ca.pem", &on_disk);
    const struct buf *formers[] = {&last->ca, &token->ca, &stored, &on_disk};
    revocations_add(revoked, &last->secret, &token->secret);
    for (size_t i = 0; i < countof(formers); i++)
        if (certificates_is_store_ca(formers[i]) || (issues && formers[i] == &stored))
            revocations_add_ca(revoked, formers[i], &ca);

    buf_clear(&token->ca_key);
    if (issues && revocations_have_ca(revoked, &on_disk))
        output_error("the new cluster secret has replaced the store's CA. Give every client the "
                     "new ca.pem, and remove the old file from it. An offsite copy at another site "
                     "needs a new token. The secret keys stay valid "
                     "until you run 'larder key rotate-all FILE'");

    /* A machine with a certificate of its own may still trust the CA that its token has. */
    if (issues || certificates_is_store_ca(&token->ca)) {
        /* Derived certificates differ from call to call, so the stored one is kept. */
        buf_assign(&token->ca, certificates_signed_by(&stored, &ca) ? &stored : &ca);
        buf_assign(&token->ca_key, &key);
    }

    return check_given_ca(machine->members);
}
