/*
 * Implements `larder secrets replace`:
 *
 * 1. It restarts the service with a cluster secret that revokes the old secret and CA
 *    (server/security/revocations.h).
 * 2. It waits while the operator carries that secret to the other machines with `larder join`. The
 *    secret must not travel through the store, because a thief has the store's keys.
 * 3. It rotates all secret keys. That comes last, because a thief could read them until then.
 *    The former root password opens the encrypted copy of the secrets until the operator has been
 *    told to record the new one (reopen.h).
 *
 * The job's mark (unfinished.h) has the fingerprint of the new secret. It is saved first, so a
 * repeated run can tell whether that secret has reached its file.
 */
#include "tools/larder/commands/machine/secrets.h"

#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/protocol/routes.h"
#include "tools/larder/api/client.h"
#include "tools/larder/commands/keys/key_rotation.h"
#include "tools/larder/commands/machine/reopen.h"
#include "tools/larder/commands/machine/secrets_probe.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/offsite/outcome.h"
#include "tools/larder/offsite/renewal.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/local_config.h"
#include "tools/larder/terminal/output.h"

#define JOIN_LINE "ssh %s larder token | larder join"

enum { SECRET_BYTES = 32, POLL_MS = 1000, PATIENCE_MS = 30 * 60 * 1000 };

struct copy_key {
    char name[sizeof(struct offsite_token){}.access_key];
    char secret[sizeof(struct offsite_token){}.secret_key];
};

struct replacement {
    const char *keys_path; /* The absolute path of FILE. */
    struct buf secret;     /* The new cluster secret, once it is in its file beside server.conf. */
    struct secrets_probe others;
    struct secrets_probe planned; /* The machines as they were when the operator agreed. */
    struct rotation_outcome rotation;
    struct copy_key
        renewed; /* The access key of this machine's offsite copy, once it is renewed. */
};

/* --- What other commands need --- */

static bool check_other_machines(struct job *job, bool needs_all)
{
    struct secrets_probe probe = {};
    SCOPED_BUF hosts = {}, matching = {};
    const char *own = job->survey.members->host;
    bool ok = secrets_probe_run(&probe, job);
    size_t count = secrets_probe_list(&probe, SECRETS_DIFFER, &hosts);
    bool has_enough = !needs_all && secrets_probe_list(&probe, SECRETS_MATCH, &matching);
    secrets_probe_free(&probe);
    if (!ok || !count || has_enough)
        return ok;

    if (job_is_unfinished(job, UNFINISHED_SECRETS, NULL))
        output_error("nothing was changed, because the store's secrets are half replaced. These "
                     "machines are running with the old secrets: %s. Run '" JOIN_LINE "' on each",
                     buf_text(&hosts), own);
    else
        output_error("nothing was changed, because these machines are running with other secrets, "
                     "or with a wrong clock: %s. If the secrets were replaced there, run "
                     "'ssh %.*s larder token | larder join' here. If they were replaced here, run "
                     "'" JOIN_LINE "' there",
                     buf_text(&hosts), (int)strcspn(buf_text(&hosts), ","), buf_text(&hosts), own);
    return false;
}

bool secrets_check_same_everywhere(struct job *job)
{
    return check_other_machines(job, true);
}

bool secrets_check_not_isolated(struct job *job)
{
    return check_other_machines(job, false);
}

/* Appends the file of this name beside server.conf, or nothing if it cannot be read. */
static void read_config_file(const char *name, struct buf *text)
{
    SCOPED_BUF path = {};
    local_config_find_dir(&path);
    buf_addf(&path, "/%s", name);
    if (durable_read(AT_FDCWD, buf_text(&path), text))
        buf_clear(text);
}

void secrets_warn_if_unfinished(void)
{
    struct conf_text marks = {};
    SCOPED_BUF conf = {};
    if (!local_config_is_service())
        return;

    read_config_file(UNFINISHED_FILE, &marks.lines);
    read_config_file("server.conf", &conf);
    unfinished_read_comments(&marks, &conf);
    if (unfinished_count(&marks.lines, UNFINISHED_SECRETS, NULL))
        output_error("warning: this machine has not finished replacing the store's secrets, so the "
                     "old secrets may still work. Machines that have the old secrets seem to be "
                     "down until they have run 'larder join'. Unless that command is still "
                     "running here, continue with 'larder secrets replace ~/new-keys'");
    buf_free(&marks.lines);
}

/* Returns whether a data directory is on another file system than the secrets directory would be.
 */
static bool has_separate_disk(const struct membership *members)
{
    struct stat system, disk;
    if (stat(SERVICE_STATE_DIR, &system))
        return true;

    for (size_t i = 0; i < members->disk_count; i++)
        if (!stat(members->disks[i].path, &disk) && disk.st_dev != system.st_dev)
            return true;
    return false;
}

static bool has_encrypted_copy(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++) {
        SCOPED_BUF file = {};
        if (secrets_copy_read(&members->disks[i], COPY_FILE, &file))
            return true;
    }
    return false;
}

void secrets_advise(const struct membership *members)
{
    if (!members->secured || !has_separate_disk(members))
        return;

    if (!members->secrets_at[0])
        output_error("this machine's data disks have the store's secrets, so a disk that leaves "
                     "your hands opens the store. To move them, run 'larder config set "
                     "secrets-dir " SERVICE_SECRETS_DIR "'; see larder-secrets(7)");
    else if (!addresses_has_other_volumes(members) && !has_encrypted_copy(members))
        output_error("the store's secrets are only in %s, so you need a backup of that directory "
                     "if the system disk fails; see larder-secrets(7), 'Back up the secrets'",
                     members->secrets_at);
}

/* --- Checks --- */

/* Reads the new secret, if an interrupted run has written it. */
static void recall_secret(const struct job *job, struct replacement *replacement)
{
    char fingerprint[FINGERPRINT_LENGTH + 1];
    struct buf *secret = &replacement->secret;
    bool is_new = !durable_read(AT_FDCWD, buf_text(&job->service.secret_path), secret) &&
                  revocations_fingerprint(secret, fingerprint) &&
                  job_is_unfinished(job, UNFINISHED_SECRETS, fingerprint);
    if (!is_new)
        buf_clear(secret);
}

/* Reads the token of the service's last start, in which the next start finds the old secret. */
static bool read_last_token(const struct job *job, struct token *token)
{
    static const char *const names[] = {"security/token", "security-copy/token"};
    const char *secrets_at = job->survey.members->secrets_at;

    for (size_t i = 0; i < countof(names); i++) {
        const char *dir = *secrets_at ? secrets_at : disk_survey_find_file(&job->survey, names[i]);
        SCOPED_BUF path = {};
        if (!dir)
            continue;

        buf_addf(&path, "%s/%s", dir, names[i]);
        if (token_try_read(token, buf_text(&path)))
            return true;
        token_free(token);
    }
    return false;
}

static bool check_old_secret(const struct job *job)
{
    struct token last = {};
    bool is_readable = read_last_token(job, &last);
    token_free(&last);

    if (!is_readable)
        output_error("nothing was changed, because this machine has lost its copy of the old "
                     "cluster secret, which decrypts the access keys. See larder-secrets(7), "
                     "'The secrets directory is lost'");
    return is_readable;
}

static bool check_keys_file(const struct job *job, const char *path)
{
    SCOPED_BUF why = {};
    bool is_used;
    service_become_root();
    bool ok = key_rotation_check_file(path, &is_used, &why);
    service_become_user(&job->service);

    if (!ok)
        output_error("%s", buf_text(&why));
    else if (is_used && !job_is_unfinished(job, UNFINISHED_SECRETS, NULL))
        output_error("nothing was changed, because no replacement is unfinished here, and %s has "
                     "the secret keys of an earlier one. To replace all secrets once more, name "
                     "a new file",
                     path);
    else
        return true;
    return false;
}

/* A file that is replaced keeps its mode. */
static bool check_private(const struct job *job, const char *path)
{
    struct stat dir, file;
    bool is_public = !stat(buf_text(&job->service.config_dir), &dir) && (dir.st_mode & S_IXOTH) &&
                     !stat(path, &file) && (file.st_mode & S_IROTH);
    if (is_public)
        output_error("nothing was changed, because every user could read the new secret in %s. "
                     "First run 'chgrp larder %s; chmod 640 %s'",
                     path, path, path);
    return !is_public;
}

static struct json *fetch_accounts_state(const struct job *job)
{
    return client_get_json(job->client, ROUTE_ACCOUNTS "?revision", NULL);
}

/* Returns whether the store accepts writes, and has encrypted the access keys with its secret. */
static bool can_change_keys(const struct job *job)
{
    if (!job->store.status.ready)
        return false;
    SCOPED_JSON *state = fetch_accounts_state(job);
    return !json_bool(json_member(state, "needs_previous_secret"), true);
}

static bool check_store(struct job *job)
{
    if (!job_examine_store(job, NULL) || !can_change_keys(job)) {
        output_error("nothing was changed, because the store must accept writes, and be able to "
                     "read its access keys. 'larder status' says what to do first");
        return false;
    }

    SCOPED_JSON *state = fetch_accounts_state(job);
    if (!json_bool(json_member(state, "needs_rotation"), false))
        return true;
    output_error("nothing was changed, because an earlier replacement is unfinished. Run this "
                 "command again on the machine where it began. If you began it by hand, or that "
                 "machine is lost, finish it with 'larder key rotate-all ~/new-keys'");
    return false;
}

static bool check_beginning(struct job *job)
{
    return check_old_secret(job) && check_private(job, buf_text(&job->service.secret_path)) &&
           secrets_check_same_everywhere(job) && check_store(job);
}

/* --- Consent --- */

static bool is_on_a_machine(const struct roster *roster, const struct member_volume *volume)
{
    for (size_t i = 0; i < roster->count; i++)
        if (roster_has_volume(&roster->machines[i], volume->name))
            return true;
    return false;
}

/* Names the volumes that `larder add-volume` has added, which `larder join` cannot reach. */
static void warn_of_separate_volumes(const struct membership *members)
{
    for (size_t i = 0; members->roster && i < members->volumes.count; i++) {
        const struct member_volume *volume = &members->volumes.items[i];
        if (!volume->lost && !volume->removed && !is_on_a_machine(members->roster, volume))
            output_error("warning: no 'larder server' runs the volume %s, so it accepts the old "
                         "secrets until you restart it with the new cluster secret and certificate",
                         volume->address);
    }
}

static void announce(const struct job *job, const struct replacement *replacement)
{
    warn_of_separate_volumes(job->survey.members);
    if (replacement->secret.len) {
        say("Continuing the unfinished replacement, with the cluster secret that it has created.\n"
            "If that secret has leaked too, replace the secrets once more afterwards.\n");
        return;
    }

    say("The cluster secret%s and all secret keys will be replaced, and all sessions\n"
        "and shared links will end. Each client is locked out until you update it.\n",
        security_issues_certificates(job->survey.members) ? ", the CA" : "");
    if (replacement->planned.count)
        say("The store will be unavailable until you have run one command on the other "
            "machines.\n");
    else
        say("The service will restart, and the store will be unavailable meanwhile.\n");
    say("The old secrets work until the end, so first close the store's ports in your firewall to\n"
        "all but its remaining machines, and stop any proxy on those machines.\n");
}

/* The operator has agreed to an unfinished replacement, but not to leaving a machine out. */
static bool get_consent(const struct job *job, const struct replacement *replacement)
{
    SCOPED_BUF hosts = {};
    size_t absent = secrets_probe_list(&replacement->planned, SECRETS_UNKNOWN, &hosts);
    if (absent)
        say("These machines do not respond, and will keep accepting the old secrets: %s.\n",
            buf_text(&hosts));

    bool has_agreed = replacement->secret.len && !absent;
    return has_agreed || job_confirm(job);
}

/* --- Step 1: this machine --- */

static bool create_secret(struct job *job, struct replacement *replacement)
{
    unsigned char bytes[SECRET_BYTES];
    char hex[2 * SECRET_BYTES + 1], fingerprint[FINGERPRINT_LENGTH + 1];
    SCOPED_BUF secret = {};
    const char *path = buf_text(&job->service.secret_path);
    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes) {
        output_error("the kernel provides no random numbers");
        return false;
    }

    hex_encode(hex, bytes, sizeof bytes);
    buf_addf(&secret, NEW_CA_PREFIX "%s\n", hex);
    if (!revocations_fingerprint(&secret, fingerprint)) {
        output_error("could not compute the new secret's fingerprint: OpenSSL lacks SHA-256");
        return false;
    }

    job_set_unfinished(job, UNFINISHED_SECRETS, NULL, false);
    job_set_unfinished(job, UNFINISHED_SECRETS, fingerprint, true);
    if (!job_save(job))
        return false;
    if (!server_conf_write_secret(&job->service, &secret))
        return false;

    recall_secret(job, replacement);
    if (!replacement->secret.len)
        output_error("the service cannot read %s. Run 'chgrp larder %s; chmod 640 %s', and run "
                     "this command again",
                     path, path, path);
    return replacement->secret.len > 0;
}

static bool runs_with_secret(const struct job *job, const struct buf *secret)
{
    struct token last = {};
    bool is_same = read_last_token(job, &last) && revocations_are_same(&last.secret, secret);
    token_free(&last);
    return is_same && job->service.is_active;
}

/* A failure is not undone, because the start may already have revoked the old secret. */
static bool install_secret(struct job *job, struct replacement *replacement)
{
    if (!replacement->secret.len && !create_secret(job, replacement))
        return false;
    if (runs_with_secret(job, &replacement->secret))
        return true;

    conf_edit_set(&job->conf.text, "secret", buf_text(&job->service.secret_path));
    /* That line would hide the old secret, which the start keeps for the master. */
    conf_edit_remove(&job->conf.text, "previous-secret", NULL);
    if (!job_save(job))
        return false;
    if (!server_conf_write_token(&job->service, &(struct buf){}))
        return false;

    if (!service_restart(&job->service))
        return false;
    return job_reload(job) && job_require_store(job);
}

/* --- Step 2: the other machines --- */

static bool was_absent(const struct replacement *replacement, const char *host)
{
    const struct secrets_probe *planned = &replacement->planned;
    for (size_t i = 0; i < planned->count; i++)
        if (strcmp(planned->machines[i].host, host) == 0)
            return planned->machines[i].state == SECRETS_UNKNOWN;
    return false;
}

/* Appends the machines that must still join. A machine that has stopped responding since the
 * operator agreed is one of them, because it restarts while it joins. */
static void list_awaited(const struct replacement *replacement, struct buf *hosts)
{
    for (size_t i = 0; i < replacement->others.count; i++) {
        const struct probed_machine *machine = &replacement->others.machines[i];
        bool is_skipped =
            machine->state == SECRETS_UNKNOWN && was_absent(replacement, machine->host);
        if (machine->state != SECRETS_MATCH && !is_skipped)
            buf_addf(hosts, "%s%s", hosts->len ? ", " : "", machine->host);
    }
}

static bool await_machines(struct job *job, struct replacement *replacement)
{
    SCOPED_BUF said = {};
    for (uint64_t until_ms = loop_now_ms() + PATIENCE_MS; loop_now_ms() < until_ms;) {
        SCOPED_BUF hosts = {};
        if (!secrets_probe_run(&replacement->others, job))
            return false;
        list_awaited(replacement, &hosts);
        if (!hosts.len)
            return true;

        if (!said.len)
            say("This machine has the new secrets. Run this as root on each machine below:\n\n"
                "  " JOIN_LINE "\n\n"
                "To do without a machine, switch it off, press Ctrl-C, and repeat this command.\n",
                job->survey.members->host);
        if (!buf_equal(&hosts, &said))
            say("Waiting for %s.\n", buf_text(&hosts));
        buf_clear(&said);
        buf_adds(&said, buf_text(&hosts));

        interrupt_sleep(POLL_MS);
    }

    output_error("gave up waiting for %s, so the old secret keys still work. Run the same command "
                 "again to continue",
                 buf_text(&said));
    return false;
}

/* --- Step 3: the secret keys --- */

static bool rotate_keys(struct job *job, struct replacement *replacement)
{
    SCOPED_BUF why = {};
    output_note("Replacing the secret keys.");

    service_become_root();
    bool ok =
        key_rotation_run_quietly(job->client, replacement->keys_path, &replacement->rotation, &why);
    service_become_user(&job->service);

    if (!ok)
        output_error("cannot replace the secret keys: %s", buf_text(&why));
    return ok;
}

/* Writes the root access key's new secret key to its file, and returns whether it has done so. Root
 * writes only the usual file, because the service's user may control any other directory. */
static bool update_root_password(const struct job *job, const char *keys_path)
{
    char *user = NULL, *file = NULL;
    const struct option_spec specs[] = {
        {.name = "root-user", .kind = OPTION_TEXT, .target = (void *)&user},
        {.name = "root-password-file", .kind = OPTION_TEXT, .target = (void *)&file}};
    const struct option_program program = {.name = "larder", .options = specs, .count = 2};
    SCOPED_BUF usual = {}, password = {};
    server_conf_find_password(&job->service, &usual);

    bool ok = options_config_subset(&program, buf_text(&job->conf.saved), job->conf.saved.len,
                                    buf_text(&job->service.conf_path)) &&
              user && file && strcmp(file, buf_text(&usual)) == 0;
    if (ok) {
        service_become_root();
        ok = key_rotation_read_secret(keys_path, user, &password);
        service_become_user(&job->service);
    }

    buf_addc(&password, '\n');
    if (ok)
        ok = server_conf_write_password(&job->service, &password);
    if (ok)
        say("The new password of '%s' is in %s.\n", user, file);
    options_free(&program);
    return ok;
}

/* Waits until the new root password opens this machine's encrypted copy, if it has one. */
static bool await_encrypted_copy(const struct job *job, const char *keys_path)
{
    SCOPED_BUF password = {};
    const char *user = job->conf.options.root_user;
    service_become_root();
    bool has_password = user && key_rotation_read_secret(keys_path, user, &password);
    service_become_user(&job->service);

    return !has_password || reopen_await_password(job, buf_text(&password));
}

/* Reads the access key of this machine's offsite copy. Returns false if no copy is set up. */
static bool read_copy_key(const struct job *job, struct copy_key *key)
{
    struct offsite_config config = {};
    service_become_root();
    bool has_copy = offsite_config_load(&config) && config.origin == OFFSITE_SET_UP;
    service_become_user(&job->service);

    (void)snprintf(key->name, sizeof key->name, "%s", config.token.access_key);
    (void)snprintf(key->secret, sizeof key->secret, "%s", config.token.secret_key);
    offsite_config_free(&config);
    return has_copy;
}

/* Renews the token of this machine's copy, which had the access key `old` before the rotation. */
static void renew_offsite_copy(const struct job *job, const struct copy_key *old,
                               struct replacement *replacement)
{
    service_become_root();
    bool token_works = offsite_renew_token() != RENEWAL_FAILED;
    bool is_failing = offsite_outcome_state() == OUTCOME_FAILED;
    service_become_user(&job->service);

    /* A continuous copy may have renewed its token first, so compare the secret keys. */
    struct copy_key key;
    bool is_renewed = read_copy_key(job, &key) && strcmp(key.secret, old->secret) != 0;
    if (is_renewed)
        replacement->renewed = key;

    if (token_works && !is_failing)
        say("This machine's offsite copy has the new secrets.\n");
    else if (token_works || is_renewed)
        say("This machine's offsite copy has the new secrets. The restarts may have interrupted "
            "it,\n"
            "so check in a few minutes that 'larder offsite status' shows no problem.\n");
    else
        output_error("warning: this machine's offsite copy may lack the new secrets; see 'larder "
                     "offsite status'");
}

/* --- The verdict --- */

static void say_tasks(const struct job *job, const struct replacement *replacement,
                      bool has_saved_password)
{
    const struct membership *members = job->survey.members;
    const char *home = disk_survey_find_file(&job->survey, "security/ca.pem");

    say("\nThese tasks remain:\n");
    if (replacement->rotation.has_root_key || disk_survey_find_file(&job->survey, COPY_FILE))
        say("  - Record the new root password outside the store's machines. You need it to\n"
            "    reopen the store if the system disk fails.\n");
    say("  - Check 'larder key list' and the bucket policies, because a thief may have added an\n"
        "    access key or changed a policy.\n"
        "  - Give each client its secret key from %s. Then delete %s*.\n",
        replacement->keys_path, replacement->keys_path);
    if (*replacement->renewed.name)
        say("    Skip %s, which belongs to this machine's offsite copy.\n",
            replacement->renewed.name);
    if (security_issues_certificates(members))
        say("  - Give each client, Prometheus and any proxy the new %s/security/ca.pem.\n"
            "    Remove the old CA from every client, browser and system trust store.\n",
            home ? home : "DIR");
    if (replacement->rotation.has_root_key && (replacement->others.count || !has_saved_password))
        say("  - If you have put the root password into a file or variable on %s machine,\n"
            "    replace it with the root access key's new secret key. The old one is revoked.\n",
            has_saved_password ? "another" : "any");
    say("  - Make new backups of the secrets and the access keys, and delete the old backups.\n"
        "    Include %s, because the service now needs the cluster secret in it.\n"
        "  - Open the firewall again.\n",
        buf_text(&job->service.config_dir));

    say("\nlarder cannot change these secrets, so replace them yourself:\n%s\n",
        buf_text(&replacement->rotation.unchanged));
}

static void say_verdict(const struct job *job, const struct replacement *replacement)
{
    SCOPED_BUF hosts = {};
    if (!secrets_probe_list(&replacement->others, SECRETS_UNKNOWN, &hosts)) {
        say("Done: the store's secrets are replaced.\n");
        return;
    }
    say("Done: the store's secrets are replaced, except on %s.\n"
        "Such a machine accepts the old secrets, so keep its firewall closed until you have run\n"
        "'" JOIN_LINE "' on it. If it is gone for good, see 'larder retire --help'.\n",
        buf_text(&hosts), job->survey.members->host);
}

static bool finish(struct job *job, struct replacement *replacement)
{
    if (!service_lock(&job->service) || !server_conf_load(&job->conf, &job->service))
        return false;
    if (!job_is_unfinished(job, UNFINISHED_SECRETS, NULL)) {
        output_error("another run of this command has finished the replacement; see its output");
        return false;
    }

    struct copy_key old_key;
    bool has_copy = read_copy_key(job, &old_key);
    if (!reopen_keep_former_copy(job, &replacement->secret))
        return false;
    if (!rotate_keys(job, replacement))
        return false;
    bool has_saved_password = update_root_password(job, replacement->keys_path);
    if (has_copy)
        renew_offsite_copy(job, &old_key, replacement);
    if (!await_encrypted_copy(job, replacement->keys_path))
        return false;

    say_tasks(job, replacement, has_saved_password);
    warn_of_separate_volumes(job->survey.members);
    if (!reopen_drop_former_copy(job))
        return false;

    job_set_unfinished(job, UNFINISHED_SECRETS, NULL, false);
    if (!job_save(job))
        return false;
    say_verdict(job, replacement);
    return true;
}

/* --- The job --- */

static bool check_machine(struct job *job, const struct replacement *replacement)
{
    if (!job_lock(job) || !job_require_store(job))
        return false;

    if (!job->survey.members->secured) {
        output_error("the store has no secrets to replace, because it has no access keys. To "
                     "create one, see larder-security(7)");
        return false;
    }
    return check_keys_file(job, replacement->keys_path) && job_check_other_disks(job, false);
}

static bool replace_secrets(struct job *job, struct replacement *replacement)
{
    if (!check_machine(job, replacement))
        return false;
    recall_secret(job, replacement);
    if (!replacement->secret.len && !check_beginning(job))
        return false;
    if (!secrets_probe_run(&replacement->planned, job))
        return false;

    announce(job, replacement);
    if (!get_consent(job, replacement))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    if (!install_secret(job, replacement))
        return false;

    service_unlock(&job->service);
    if (!await_machines(job, replacement))
        return false;
    if (!job_await(job, can_change_keys, "the store accepts writes with its new secret"))
        return false;
    return finish(job, replacement);
}

static bool work(struct job *job)
{
    struct replacement replacement = {.keys_path = job->options.details};
    bool ok = replace_secrets(job, &replacement);

    buf_free(&replacement.secret);
    buf_free(&replacement.rotation.unchanged);
    secrets_probe_free(&replacement.others);
    secrets_probe_free(&replacement.planned);
    return ok;
}

/* --- The command line --- */

static const char summary[] =
    "Replaces the cluster secret, the CA and all secret keys after a leak or a theft, and ends\n"
    "all sessions and shared links. Objects, users and policies remain. Run it as root on one\n"
    "machine. It prints a command for the other machines, and waits until you have run that.\n"
    "It saves the new secret keys in FILE, and lists what you must then do for the clients.\n"
    "If it is interrupted, run it again on the same machine.\n\n"
    "The old secrets work until the command has finished, so first close the store's ports to\n"
    "all but its own machines. Each client is locked out until you update it.\n"
    "Exit status: 0 the job is done, 1 it was refused or is unfinished, 2 usage error.\n\n"
    "Examples:\n"
    "  # Find out what would happen.\n"
    "  larder secrets replace --dry-run ~/new-keys\n"
    "  # Replace all secrets.\n"
    "  larder secrets replace ~/new-keys";

static int run(struct job_options options, char *const *args, int count)
{
    char path[DISK_PATH_SIZE];
    if (count != 2 || strcmp(args[0], "replace") != 0 || strcmp(args[1], "-") == 0) {
        output_error("secrets: give 'replace' and a file for the new secret keys, as in 'larder "
                     "secrets replace ~/new-keys'; see 'larder secrets --help'");
        return EXIT_TROUBLE;
    }
    if (!files_absolute(args[1], false, path))
        return EXIT_FAILED;

    options.details = path;
    return job_run(work, &options,
                   BY_HAND("install a new cluster secret, and run 'larder key rotate-all FILE'"),
                   NULL, 0);
}

int secrets_run(int argc, char **argv)
{
    struct job_options o = {};
    const struct option_spec options[] = {
        {"dry-run", 'n', OPTION_FLAG, &o.dry_run, 0, 0, NULL, NULL,
         "only check, and say what would happen"},
        {"yes", 'y', OPTION_FLAG, &o.yes, 0, 0, NULL, NULL,
         "continue without asking, even if a machine does not respond"},
    };
    const struct option_program program = {"larder secrets", "replace [OPTION]... FILE", summary,
                                           options, countof(options)};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    if (parsed != OPTIONS_OK)
        return parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    return run(o, argv + rest, argc - rest);
}
