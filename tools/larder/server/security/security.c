/* Creates, restores and copies the files that secure a store. */
#include "tools/larder/server/security/security.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/access/accounts/credentials.h"
#include "common/access/secret.h"
#include "common/base/files/file_advice.h"
#include "common/base/files/file_writers.h"
#include "common/base/text.h"
#include "common/format/network/origin.h"
#include "common/http/server/own_users.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/processes/backup_job.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/server/security/client_conf.h"
#include "tools/larder/server/security/replacement.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

enum file { CREDENTIALS, SECRET, CA, CA_KEY, SERVER_CERT, TOKEN };

/* clang-format off */
#define FILE_NAMES(name) {"security/" name, "security-copy/" name}
/* clang-format on */
static const struct {
    const char *name, *copy;
} files[SECURITY_FILES] = {
    [CREDENTIALS] = FILE_NAMES("credentials"),
    [SECRET] = FILE_NAMES("secret"),
    [CA] = FILE_NAMES("ca.pem"),
    [CA_KEY] = FILE_NAMES("ca-key.pem"),
    [SERVER_CERT] = FILE_NAMES("server.pem"),
    [TOKEN] = FILE_NAMES("token"),
};

enum { SECRET_BYTES = 32, SECRET_KEY_BYTES = 20 };

/* Returns the file's name on this disk, which is in security/ or in security-copy/. */
static const char *name_on(const struct machine *machine, const struct disk *disk, enum file file)
{
    return strcmp(secrets_folder_of(machine, disk), "security") == 0 ? files[file].name
                                                                     : files[file].copy;
}

static const char *name_of(const struct machine *machine, enum file file)
{
    return name_on(machine, secrets_home(machine), file);
}

static bool exists(const struct machine *machine, enum file file)
{
    return files_exist(secrets_home(machine), name_of(machine, file));
}

static bool store(const struct machine *machine, enum file file, const struct buf *content)
{
    return files_write(secrets_home(machine), name_of(machine, file), content,
                       file == CA ? FILE_PUBLIC : FILE_PRIVATE);
}

/* Sets `path` to the operator's file if there is one, and otherwise to the store's own. */
static void set_path(const struct machine *machine, char path[FILE_PATH_SIZE], const char *given,
                     enum file file)
{
    if (*given)
        (void)snprintf(path, FILE_PATH_SIZE, "%s", given);
    else
        (void)snprintf(path, FILE_PATH_SIZE, "%s/%s", secrets_home(machine)->path,
                       name_of(machine, file));
}

static bool read_path(const char *path, struct buf *content)
{
    buf_clear(content);
    if (durable_read(AT_FDCWD, path, content) == ST_OK)
        return true;
    output_file_error("cannot read", file_advice_secret_name(path),
                      file_advice_unreadable(path, errno));
    return false;
}

/* --- Copies on the other disks --- */

/* Restores a missing file from its newest copy, if there is one. An unreadable copy is an error,
 * because the file would otherwise be created again, and would then replace all its copies. */
static bool restore(const struct machine *machine, enum file file)
{
    const struct disk *source = NULL;
    time_t newest = 0;
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        struct stat info;
        if (directories_uses(disk) && !fstatat(disk->fd, files[file].copy, &info, 0) &&
            (!source || info.st_mtime > newest)) {
            source = disk;
            newest = info.st_mtime;
        }
    }

    if (!source || exists(machine, file))
        return true;

    SCOPED_BUF content = {};
    if (files_read(source, files[file].copy, &content))
        return store(machine, file, &content);
    output_error("cannot restore a file from %s/%s: %s. Make that copy readable, or delete it "
                 "to use the one on another disk",
                 source->path, files[file].copy, strerror(errno));
    return false;
}

/* Copies a file that has changed to the other disks. A failed write is reported once, and repeated
 * only after the next change or start. */
static void copy_if_changed(struct machine *machine, enum file file)
{
    const struct disk *home = secrets_home(machine);
    char path[FILE_PATH_SIZE];
    struct buf content = {};
    set_path(machine, path, "", file);
    if (!files_read(home, name_of(machine, file), &content) ||
        buf_equal(&content, &machine->copied[file]) || file_writers_exist(path)) {
        buf_free(&content);
        return;
    }

    for (size_t i = 0; i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        if (directories_uses(disk) && disk != home)
            (void)files_write(disk, name_on(machine, disk, file), &content,
                              file == CA ? FILE_PUBLIC : FILE_PRIVATE);
    }

    buf_free(&machine->copied[file]);
    machine->copied[file] = content;
}

/* --- The cluster secret and the credentials --- */

/* Creates a file that consists of random hex digits between two texts. */
static bool create_random(const struct machine *machine, enum file file, const char *before,
                          size_t size, const char *after)
{
    unsigned char bytes[SECRET_BYTES];
    char hex[2 * SECRET_BYTES + 1];
    SCOPED_BUF content = {};
    if (getrandom(bytes, size, 0) != (ssize_t)size) {
        output_error("the kernel provides no random numbers");
        return false;
    }

    hex_encode(hex, bytes, size);
    buf_addf(&content, "%s%s%s\n", before, hex, after);
    return store(machine, file, &content);
}

/*
 * Puts the cluster secret into `machine->token`. It comes from --secret, or else from the token, or
 * else from the store's own file, which is created if necessary.
 */
static bool prepare_secret(struct machine *machine)
{
    const char *given = machine->members->settings[SETTING_SECRET];
    struct buf *secret = &machine->token.secret;
    set_path(machine, machine->paths.secret, given, SECRET);
    if (!*given && secret->len)
        return store(machine, SECRET, secret);

    /* Replace the token's secret with the file's. The former is kept for the comparison below. */
    SCOPED_BUF in_token = *secret;
    *secret = (struct buf){};
    bool ok = true;
    if (!*given && !exists(machine, SECRET))
        ok = create_random(machine, SECRET, "", SECRET_BYTES, "");
    if (ok)
        ok = read_path(machine->paths.secret, secret);
    if (ok)
        ok = replacement_check_secret(machine->members, machine->paths.secret, secret);

    /* If the token had another secret than the file, its CA may be outdated too. If this machine
     * has its own CA, drop the token's key, so that prepare_own_ca() reads the CA from the
     * files. */
    if (!revocations_are_same(&in_token, secret) &&
        security_issues_certificates(machine->members) && exists(machine, CA) &&
        exists(machine, CA_KEY))
        buf_clear(&machine->token.ca_key);
    return ok;
}

/* The secret comes from the token, because the operator's file may have been deleted. */
bool security_adopt_secret(const struct machine *machine)
{
    char path[FILE_PATH_SIZE], own_path[FILE_PATH_SIZE];
    struct token last = {};
    SCOPED_BUF own = {};
    set_path(machine, path, "", TOKEN);
    set_path(machine, own_path, "", SECRET);
    bool ok = token_read(&last, path);

    bool was_edited = ok && files_is_newer(own_path, path) && read_path(own_path, &own) &&
                      !revocations_are_same(&own, &last.secret);
    if (was_edited)
        output_error(
            "cannot drop --secret, because that keeps the present cluster secret, and would "
            "overwrite the other secret in %s. To change the secret, put it into the file of "
            "--secret. Then delete %s",
            own_path, own_path);

    ok = ok && !was_edited;
    if (ok)
        ok = store(machine, SECRET, &last.secret);
    token_free(&last);
    return ok;
}

/* A machine that has joined takes its secret from a token instead (join.c). */
bool security_keep_dropped_secret(struct machine *machine)
{
    const char *typed = machine->options->settings[SETTING_SECRET];
    const struct disk *home = secrets_home(machine);
    machine->drops_secret = typed && !*typed && machine->members->settings[SETTING_SECRET][0];
    if (!machine->drops_secret || machine->members->joined)
        return true;
    if (!home || home->fd < 0 || !exists(machine, TOKEN))
        return true;

    return security_adopt_secret(machine);
}

/*
 * Sets the path of the credentials file, and gives that file its first access key. That is the root
 * key if there is one, and otherwise a new key 'admin'.
 *
 * Unless the operator has given the file, it is only a mirror of the store's access keys
 * (access_keys.h). 'admin' is therefore created only if `is_first` says that the store is only now
 * being secured. Later, the store fills a missing file again.
 */
static bool prepare_credentials(struct machine *machine, bool is_first)
{
    const char *given = machine->members->settings[SETTING_CREDENTIALS];
    set_path(machine, machine->paths.credentials, given, CREDENTIALS);
    if (machine->root_key.name) {
        if (root_key_write(machine))
            return true;

        /* The write has failed, for example on a full disk. With an existing file, the start
         * continues, because root_key_store() gives the key to the running store. With
         * --setup-only, no store is started, so the command fails. */
        return exists(machine, CREDENTIALS) && !machine->options->setup_only;
    }

    machine->created_credentials = is_first && !*given && !exists(machine, CREDENTIALS);
    if (!machine->created_credentials)
        return true;
    return create_random(machine, CREDENTIALS, "admin ", SECRET_KEY_BYTES,
                         " admin " CREDENTIALS_KEYS_MARK);
}

/* --- Certificates --- */

/* Appends the names that all machines share, each after a comma. The master reports an invalid
 * s3-domain or s3-url. */
static void add_shared_hosts(const struct machine *machine, struct buf *hosts)
{
    const char *names = setting_shared_value(machine, SHARED_NAME);
    const char *typed = setting_shared_value(machine, SHARED_S3_DOMAIN);
    const char *url = setting_shared_value(machine, SHARED_S3_URL);
    char domain[ORIGIN_SIZE];

    if (names && *names)
        buf_addf(hosts, ",%s", names);
    if (url && !origin_domain(url, domain) && network_is_valid_host(domain))
        buf_addf(hosts, ",%s", domain);
    if (typed && !origin_domain(typed, domain) && network_is_valid_host(domain) &&
        !network_is_numeric(domain))
        buf_addf(hosts, ",%s,*.%s", domain, domain);
}

static bool covers_all(const struct buf *pem, const char *hosts)
{
    bool covers = true;
    for (const char *at = hosts; *at && covers; at += strspn(at, ",")) {
        char host[2 + ORIGIN_SIZE];
        size_t len = strcspn(at, ",");
        (void)snprintf(host, sizeof host, "%.*s", (int)len, at);
        covers = certificates_cover(pem, host);
        at += len;
    }
    return covers;
}

/* Issues the machine's certificate, unless the present one is still good. */
static bool issue_certificate(const struct machine *machine)
{
    const struct token *token = &machine->token;
    SCOPED_BUF pem = {}, hosts = {};
    buf_adds(&hosts, machine->members->host);
    add_shared_hosts(machine, &hosts);

    if (files_read(secrets_home(machine), name_of(machine, SERVER_CERT), &pem) &&
        certificates_are_fresh(&pem) && covers_all(&pem, buf_text(&hosts)) &&
        certificates_signed_by(&pem, &token->ca))
        return true;

    buf_clear(&pem);
    network_add_own_hosts(&hosts);
    if (certificates_issue(&token->ca, &token->ca_key, buf_text(&hosts), &pem))
        return store(machine, SERVER_CERT, &pem);

    output_error("cannot issue a certificate, because %s or its private key is corrupt. "
                 "Restore both from another machine, a backup or DIR/security-copy",
                 machine->paths.ca);
    return false;
}

/* Signs the CA's certificate again if its dates do not fit the clock, and returns whether it has
 * done so. Earlier releases took those dates from a clock that may have been wrong. */
static bool renew_ca(struct machine *machine)
{
    struct token *token = &machine->token;
    if (!certificates_renew_ca(&token->ca, &token->ca_key))
        return false;
    if (!store(machine, CA, &token->ca))
        return false;

    output_error("the dates of the CA certificate did not fit the clock, so it was signed again. "
                 "If a client rejects its copy, give it the new %s",
                 machine->paths.ca);
    return true;
}

/* Takes the store's own CA from the token or from the disk, or creates it. The key is written
 * first, so that the certificate never exists without it. */
static bool prepare_own_ca(struct machine *machine)
{
    struct token *token = &machine->token;
    char key_path[FILE_PATH_SIZE];
    set_path(machine, machine->paths.ca, "", CA);
    set_path(machine, key_path, "", CA_KEY);

    if (!token->ca_key.len && exists(machine, CA))
        return read_path(machine->paths.ca, &token->ca) && read_path(key_path, &token->ca_key);

    if (!token->ca_key.len) {
        /* With --secrets-dir, the disks keep the CA's certificate but not its key. If that
         * certificate is there, the store had a CA, which the new one replaces. */
        if (files_exist(directories_home(machine), files[CA].name))
            output_error(
                "warning: %s is lost, so the store gets a new CA. Give every client the new ca.pem",
                key_path);

        bool ok;
        if (machine->options->peers.count)
            ok = certificates_derive_ca(&token->ca, &token->ca_key);
        else
            ok = certificates_create_ca(machine->members->store, &token->ca, &token->ca_key);
        if (!ok) {
            output_error(
                "OpenSSL could not create a CA. Give your own certificate with --tls-cert");
            return false;
        }
    }

    return store(machine, CA_KEY, &token->ca_key) && store(machine, CA, &token->ca);
}

char *security_given_ca(struct membership *members)
{
    char *ca = members->settings[SETTING_TLS_CA], *cert = members->settings[SETTING_TLS_CERT];
    if (*ca)
        return ca;

    SCOPED_BUF pem = {};
    bool is_self_signed = !durable_read(AT_FDCWD, cert, &pem) && certificates_signed_by(&pem, &pem);
    return is_self_signed ? cert : NULL;
}

/* Chooses whom to trust if the operator has given a certificate: the CA in --tls-ca, that of the
 * token, a self-signed certificate itself, or else the system's CAs. */
static bool prepare_given_ca(struct machine *machine)
{
    struct security_paths *paths = &machine->paths;
    struct token *token = &machine->token;
    const char *given = machine->members->settings[SETTING_TLS_CA];
    if (!*given && token->ca.len) {
        set_path(machine, paths->ca, "", CA);
        return store(machine, CA, &token->ca);
    }

    SCOPED_BUF pem = {};
    const char *ca = security_given_ca(machine->members);
    /* Without a CA, the certificate is read only to report an error if it is unreadable. */
    bool ok = read_path(ca ? ca : paths->cert, &pem);
    if (ok && ca) {
        set_path(machine, paths->ca, ca, CA);
        buf_clear(&token->ca);
        ok = certificates_extract(&pem, &token->ca);
        if (!ok)
            output_file_error("--tls-ca: cannot use", given, "it has no certificate in PEM format");
    }
    return ok;
}

static bool prepare_tls(struct machine *machine)
{
    const struct membership *members = machine->members;
    const char *cert = members->settings[SETTING_TLS_CERT];
    const char *key = members->settings[SETTING_TLS_KEY];

    set_path(machine, machine->paths.cert, cert, SERVER_CERT);
    set_path(machine, machine->paths.key, *key ? key : cert, SERVER_CERT);
    if (*cert)
        return prepare_given_ca(machine);
    if (!prepare_own_ca(machine))
        return false;

    (void)renew_ca(machine);
    return issue_certificate(machine);
}

void security_add_public_ca(const struct machine *machine, const struct disk *disk,
                            struct buf *path)
{
    const char *ca = machine->paths.ca;
    if (machine->memory.is_on && files_is_inside(ca, machine->secrets.path))
        buf_addf(path, "%s/%s", disk->path, name_on(machine, disk, CA));
    else
        buf_adds(path, ca);
}

bool security_issues_certificates(const struct membership *members)
{
    return members->tls && !members->settings[SETTING_TLS_CERT][0];
}

void security_follow_names(struct machine *machine)
{
    if (security_issues_certificates(machine->members))
        (void)issue_certificate(machine);
}

bool security_renew(struct machine *machine)
{
    if (!security_issues_certificates(machine->members))
        return false;

    bool has_new_ca = renew_ca(machine);
    if (has_new_ca)
        (void)master_client_open(machine);
    (void)issue_certificate(machine);
    return has_new_ca;
}

/* --- The token --- */

/* The token is written only if its text has changed since the last attempt. */
static bool write_token(struct machine *machine)
{
    const struct membership *members = machine->members;

    /* This shallow copy borrows its buffers and lists, so it must not be freed. */
    struct token token = machine->token;
    struct buf text = {};

    memcpy(token.store, members->store, sizeof token.store);
    (void)snprintf(token.master, sizeof token.master, "%s", role_founder(machine));
    token.roster = members->roster;
    token.tls = members->tls;
    token.minio_root = members->minio_root;
    token.minio_options = members->minio_options;
    token.minio_openid = members->minio_openid;
    token.minio_openid_full = members->minio_openid_full;
    token.has_secrets_dir = machine->secrets.path[0];
    token.revoked = members->revoked;
    token.replicas = members->replicas;
    token.fixed_replicas = members->fixed_replicas;
    token.volumes = members->volumes;

    token_format(&token, &text);
    bool ok = true;
    if (!buf_equal(&text, &machine->token_text))
        ok = store(machine, TOKEN, &text);
    buf_free(&machine->token_text);
    machine->token_text = text;
    return ok;
}

/* --- The interface --- */

/* If the operator's file was lost with the system disk, the last start's token has its secret. */
static void advise_on_lost_secret(const struct membership *members)
{
    char token[FILE_PATH_SIZE];
    bool is_lost = access(members->settings[SETTING_SECRET], F_OK) && errno == ENOENT;
    if (!is_lost || !stored_token_find(members, token))
        return;

    if (membership_has_secrets_in_memory(members))
        output_error("this machine still has the cluster secret, so do not create a new one. "
                     "Restore the file, or go on without it by giving --secret '' once");
    else
        output_error("this machine's token still has the cluster secret, so do not create a new "
                     "one. For the package's service, restore the file with 'larder join --token "
                     "%s'",
                     token);
}

bool security_check_files(const struct membership *members)
{
    const char *credentials = members->settings[SETTING_CREDENTIALS];
    const char *secret = members->settings[SETTING_SECRET];
    struct credentials *accounts = NULL;
    SCOPED_BUF text = {}, certificates = {};
    char why[SECRET_WHY];

    bool ok = true;
    if (*credentials && credentials_open(&accounts, credentials, &text)) {
        output_error("--credentials: %s", buf_text(&text));
        ok = false;
    } else if (!secret_setup(*secret ? secret : NULL, why)) {
        output_error("%s", why);
        advise_on_lost_secret(members);
        ok = false;
    } else if (*secret) {
        ok = read_path(secret, &text) && replacement_check_secret(members, secret, &text);
    }

    for (enum setting setting = SETTING_TLS_CERT; setting <= SETTING_TLS_CA && ok; setting++) {
        const char *path = members->settings[setting];
        if (!*path)
            continue;

        ok = read_path(path, &text);
        if (ok && setting != SETTING_TLS_KEY) {
            ok = certificates_extract(&text, &certificates);
            if (!ok)
                output_file_error("cannot use", path, "it contains no certificate in PEM format");
        }
    }

    credentials_free(accounts);
    return ok;
}

/* A new store without access keys refuses strangers, unless it is told otherwise. */
static void decide_users(struct machine *machine)
{
    struct membership *members = machine->members;
    enum option_switch all_users = machine->options->all_users;
    if (all_users != OPTION_UNSET || machine->is_new)
        members->is_private = all_users != OPTION_ON;
    if (members->secured)
        members->is_private = false;
    machine->cannot_check_users = members->is_private && !own_users_can_be_checked();
}

bool security_refuses_strangers(const struct machine *machine)
{
    const struct membership *members = machine->members;
    return members->is_private && !members->secured && !machine->cannot_check_users;
}

bool security_decide(struct machine *machine)
{
    struct membership *members = machine->members;
    const struct token *token = &machine->token;
    enum option_switch tls = machine->options->tls;
    bool has_cert = members->settings[SETTING_TLS_CERT][0];

    /* --tls and --no-tls are recorded only on a machine without a token, because otherwise the
     * token decides. */
    if (tls != OPTION_UNSET && !token->store[0])
        members->tls_declined = tls == OPTION_OFF;

    /* Unless TLS was declined, it stays on once it is on, and any of the other three reasons turns
     * it on. A store likewise stays secured once it has been exposed or given one of the files. */
    members->tls = !members->tls_declined &&
                   (members->tls || machine->is_exposed || has_cert || tls == OPTION_ON);
    members->secured = members->secured || machine->is_exposed ||
                       members->settings[SETTING_CREDENTIALS][0] ||
                       members->settings[SETTING_SECRET][0];
    decide_users(machine);

    const char *why = NULL;
    if (tls != OPTION_UNSET && members->tls != (tls == OPTION_ON))
        why = "the token decides whether the store uses TLS, so leave out --tls and --no-tls";
    else if (has_cert && !members->tls)
        why = "the store does not use TLS, but has a --tls-cert. Add --tls on the first machine to "
              "use it, or --tls-cert '' to drop it";
    else if (!has_cert &&
             (members->settings[SETTING_TLS_KEY][0] || members->settings[SETTING_TLS_CA][0]))
        why = "--tls-key and --tls-ca need --tls-cert. To drop them, give them the value ''";
    else if (token->tls && !token->ca_key.len && !has_cert)
        why = "the store uses certificates that larder did not issue. Give this machine's "
              "certificate with --tls-cert and --tls-key";

    if (why)
        output_error("%s", why);
    return !why;
}

bool security_is_requested(const struct machine *machine)
{
    return !machine->members->secured &&
           faccessat(secrets_home(machine)->fd, files[CREDENTIALS].name, F_OK, 0) == 0;
}

/* Returns whether an earlier start has completely secured the store on this machine. The token is
 * the last file that it creates. */
static bool has_had_token(const struct machine *machine)
{
    char path[FILE_PATH_SIZE];
    return stored_token_find(machine->members, path) || stored_token_is_lost(machine);
}

/* Brings the files that exist into the folder that this start will use. */
static bool gather_files(struct machine *machine)
{
    bool is_on_disks = !machine->secrets.path[0];
    const struct disk *missing = is_on_disks ? role_missing_home(machine->members) : NULL;
    /* Without the copies, a new secret and a new CA would be created. */
    if (missing && !has_had_token(machine)) {
        output_error("%s %s, and no other disk has a copy of its security/. Mount that disk",
                     missing->path, missing->missing);
        return false;
    }

    if (!replacement_delete_revoked(machine))
        return false;
    for (enum file file = CREDENTIALS; file <= CA_KEY && is_on_disks; file++)
        if (!restore(machine, file))
            return false;
    if (!secrets_dir_move(machine))
        return false;

    /* `larder key add` needs the directory. If it cannot be created, later writes report that. */
    (void)durable_mkdir(secrets_home(machine)->fd, secrets_folder(machine));
    return true;
}

/* Prepares the cluster secret, the credentials and the certificates. `last` is the token of the
 * last start, and `is_first` says that the store is only now being secured. */
static bool prepare_files(struct machine *machine, const struct token *last, bool is_first)
{
    struct membership *members = machine->members;
    const struct revocations before = members->revoked;
    members->secured = members->secured || security_is_requested(machine);

    if (members->secured) {
        if (!prepare_secret(machine))
            return false;
        if (!access_keys_keep_secret(machine, &last->secret))
            return false;
        if (!ring_file_prepare(machine, &last->secret))
            return false;
        if (!replacement_apply(machine, last))
            return false;
        if (!prepare_credentials(machine, is_first))
            return false;
    }
    if (members->tls && !prepare_tls(machine))
        return false;

    /* If replacement_apply() has revoked the secret or the CA of `last`, that token can no longer
     * be used. Write the new token now, before the caller saves the record with those
     * revocations. */
    if (strcmp(before.hex, members->revoked.hex) == 0)
        return true;
    return write_token(machine);
}

bool security_prepare(struct machine *machine)
{
    struct token last = {};
    bool is_first =
        !machine->members->joined && !machine->token.store[0] && !has_had_token(machine);
    stored_token_read(machine->members, &last);

    bool ok = gather_files(machine);
    if (ok)
        ok = prepare_files(machine, &last, is_first);
    token_free(&last);

    if (!ok)
        return false;

    secrets_memory_save(machine);
    copy_keeper_begin(machine);
    if (!secrets_memory_check_saved(machine))
        return false;

    ring_file_note_replacement(machine);
    directories_save(machine);
    security_refresh(machine);
    client_conf_write(machine);
    backup_job_follow_secrets(machine);
    secrets_dir_finish(machine);
    return true;
}

/* The operator's --tls-ca may get another CA while the store runs. The servers reload it
 * themselves, and this function does so for the supervisor and the token. */
static void follow_given_ca(struct machine *machine)
{
    const struct membership *members = machine->members;
    SCOPED_BUF pem = {}, ca = {};
    if (!members->settings[SETTING_TLS_CERT][0] || !machine->paths.ca[0])
        return;
    if (durable_read(AT_FDCWD, machine->paths.ca, &pem) || !certificates_extract(&pem, &ca))
        return;
    if (buf_equal(&ca, &machine->token.ca) || file_writers_exist(machine->paths.ca))
        return;

    buf_assign(&machine->token.ca, &ca);
    (void)master_client_open(machine);
}

void security_refresh(struct machine *machine)
{
    follow_given_ca(machine);
    if (machine->members->secured)
        (void)write_token(machine);
    secrets_memory_save(machine);
    copy_keeper_refresh(machine);

    /*
     * The other disks get copies of all files but the server's certificate. With --secrets-dir,
     * they get only the CA's certificate.
     */
    for (enum file file = CREDENTIALS; file <= TOKEN; file++) {
        bool has_copies = machine->secrets.path[0] ? file == CA : file != SERVER_CERT;
        if (has_copies)
            copy_if_changed(machine, file);
    }
}

void security_free(struct machine *machine)
{
    secrets_dir_close(machine);
    secrets_memory_close(&machine->memory);
    token_free(&machine->token);
    buf_free(&machine->token_text);
    access_keys_free(&machine->access_keys);
    copy_keeper_free(&machine->copy_keeper);
    ring_file_free(&machine->ring_file);
    for (size_t i = 0; i < SECURITY_FILES; i++)
        buf_free(&machine->copied[i]);
}
