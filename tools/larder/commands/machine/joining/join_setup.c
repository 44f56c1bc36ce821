/*
 * Configures the service for a store, with `larder server --setup-only --token`; see join.h.
 *
 * The token is saved for the service before server.conf names the directories. A start at any
 * moment therefore joins the store or fails, and never creates a second store on those directories.
 */
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/format/network/address.h"
#include "tools/larder/commands/machine/disks/volume_swap.h"
#include "tools/larder/commands/machine/joining/join.h"
#include "tools/larder/server/disks/inspection.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/output.h"

/* Returns whether the lines `machines` and `secret` can stay, because they describe this store. */
static bool has_same_secret(const struct job *job, const struct token *token)
{
    const char *path = job->conf.options.settings[SETTING_SECRET];
    SCOPED_BUF secret = {};
    if (!job->conf.machines.count || !path || durable_read(AT_FDCWD, path, &secret))
        return false;
    return buf_equal(&secret, &token->secret);
}

/* Returns a setting from server.conf, or else from the record. */
static const char *find_setting(const struct job *job, enum setting setting)
{
    const char *line = job->conf.options.settings[setting];
    if (line)
        return line;
    return job->survey.members ? job->survey.members->settings[setting] : "";
}

/* Returns whether a member's file with the cluster secret is missing or revoked. */
static bool needs_secret(const struct job *job, const struct token *token)
{
    const char *path = find_setting(job, SETTING_SECRET);
    SCOPED_BUF secret = {};
    if (!job->survey.members || !*path || token_is_revoked(token, &job->survey.members->revoked))
        return false;

    if (durable_read(AT_FDCWD, path, &secret) == ST_NOT_FOUND)
        return true;
    return revocations_have(&token->revoked, &secret);
}

bool join_has_new_secrets(const struct job *job, const struct token *token)
{
    const struct membership *members = job->survey.members;
    if (!members)
        return false;

    struct revocations merged = members->revoked;
    revocations_merge(&merged, &token->revoked);
    return strcmp(merged.hex, members->revoked.hex) != 0;
}

/* Returns whether server.conf lists exactly the disks that the machine is to have. */
static bool is_configured(const struct job *job)
{
    const struct option_list *dirs = &job->conf.options.dirs;
    if (job->keeps_disks)
        return true;

    bool is_same = dirs->count == job->count;
    for (size_t i = 0; i < job->count && is_same; i++)
        is_same = inspection_is_listed(dirs, job->paths[i]);
    return is_same;
}

/* Returns whether a member has lost its secrets directory, or a volume. */
static bool lacks_files(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++)
        if (members->disks[i].initialized && volume_swap_is_due(job, &members->disks[i]))
            return true;

    char path[FILE_PATH_SIZE];
    return members->secrets_at[0] && !stored_token_find(members, path);
}

bool join_is_set_up(const struct job *job, const struct token *token)
{
    return job->survey.members && is_configured(job) && !needs_secret(job, token) &&
           !join_has_new_secrets(job, token) && !lacks_files(job);
}

/* Writes a member's remembered address into a server.conf that is new after a reinstallation. */
static void restore_address(struct job *job, enum setting setting)
{
    const char *host = job->survey.members->settings[setting];
    bool is_given = job->conf.options.settings[setting] || job->conf.machines.count;
    if (!is_given && network_is_valid_host(host))
        conf_edit_set(&job->conf.text, setting_names[setting], host);
}

/*
 * Changes the text of server.conf. A member gets back only the lines that a reinstallation has
 * removed. A new machine also loses the lines of any former store, and listens on the network.
 */
static void edit_conf(struct job *job, const struct contact *contact)
{
    const struct token *token = &contact->machine.token;
    const char *listen = job->conf.options.settings[SETTING_LISTEN];
    struct conf_text *text = &job->conf.text;

    bool lists_directories = !is_configured(job);
    for (size_t i = 0; i < job->count && lists_directories; i++) {
        if (i == 0)
            conf_edit_set(text, "dir", job->paths[i]);
        else
            conf_edit_add(text, "dir", job->paths[i]);
    }

    /* `larder join` keeps a new machine's secrets off its data disks. They stay where they were on
     * a member, unless that was in memory, and on a machine that replaces all its disks and has
     * recalled its own token. */
    const struct membership *members = job->survey.members;
    bool has_usual_dir = members ? strcmp(members->secrets_at, SERVICE_SECRETS_DIR) == 0 ||
                                       membership_has_secrets_in_memory(members)
                                 : job->options.token || token->has_secrets_dir;
    if (has_usual_dir && !job->conf.options.settings[SETTING_SECRETS_DIR])
        conf_edit_set(text, "secrets-dir", SERVICE_SECRETS_DIR);

    if (members && lists_directories) {
        restore_address(job, SETTING_LISTEN);
        restore_address(job, SETTING_ADVERTISE);
    }
    if (members)
        return;

    conf_edit_remove(text, "without", NULL);
    conf_edit_remove(text, "forget", NULL);
    if (!has_same_secret(job, token)) {
        conf_edit_remove(text, "machines", NULL);
        conf_edit_remove(text, "secret", NULL);
    }

    if (!listen || !*listen || address_is_loopback(listen))
        conf_edit_set(text, "listen", *token->master == '[' ? "::" : "0.0.0.0");
    if (contact->advertise[0])
        conf_edit_set(text, "advertise", contact->advertise);

    /*
     * If this machine replaces another, mark the replacement as unfinished, and note the old host.
     * Otherwise remove those marks.
     */
    for (size_t i = 0; i < job->count; i++)
        job_set_unfinished(job, UNFINISHED_REPLACE, job->paths[i], contact->old_host[0]);
    job_set_unfinished(job, UNFINISHED_OLD_MACHINE, NULL, false);
    if (network_is_valid_host(contact->old_host))
        job_set_unfinished(job, UNFINISHED_OLD_MACHINE, contact->old_host, true);
}

static bool run_setup(struct job *job, const struct buf *token)
{
    SCOPED_BUF banner = {};
    struct child setup = {};
    service_begin_setup(&job->service, &setup);
    child_add(&setup, "--token=/dev/stdin");
    for (size_t i = 0; i < job->count; i++) {
        const struct disk *disk = disk_survey_find_disk(&job->survey, job->paths[i]);
        bool is_empty = !disk || (disk->initialized && volume_swap_is_due(job, disk));
        if (is_empty && job_is_unfinished(job, UNFINISHED_REPLACE, job->paths[i]))
            child_add(&setup, "--replace=%s", job->paths[i]);
    }

    /* The setup needs every disk, unless it is excused. */
    for (size_t i = 0; job->keeps_disks && i < job->survey.members->disk_count; i++) {
        const char *path = job->survey.members->disks[i].path;
        if (!job_names(job, path) && !inspection_is_listed(&job->conf.options.without, path))
            child_add(&setup, "--without=%s", path);
    }
    return service_run(&job->service, &setup, token, &banner);
}

/* Gives a member the token's cluster secret, if it has a file for that. */
static bool install_secret(struct job *job, const struct token *token)
{
    /* That line would override the secret that the machine keeps for decrypting the access keys. */
    if (join_has_new_secrets(job, token))
        conf_edit_remove(&job->conf.text, "previous-secret", NULL);
    if (!needs_secret(job, token))
        return true;

    return server_conf_install_secret(&job->service, &job->conf.text, &token->secret);
}

bool join_set_up(struct job *job, const struct contact *contact, const struct buf *token)
{
    SCOPED_BUF old_token = {};
    bool is_member = job->survey.members != NULL;
    job_prepare_undo(job);
    edit_conf(job, contact);

    if (!server_conf_read_token(&job->service, &old_token) || !service_stop(&job->service))
        return false;

    /* systemd creates this directory only at the service's first start. It comes first,
     * because it would belong to root if it were created as the parent of a data directory. */
    if (access(SERVICE_STATE_DIR, F_OK) && !new_directory_create(&job->service, SERVICE_STATE_DIR))
        return false;
    for (size_t i = 0; i < job->count && !is_member; i++)
        if (!new_directory_create(&job->service, job->paths[i]))
            return false;

    if (!install_secret(job, &contact->machine.token))
        return false;
    if (!server_conf_write_token(&job->service, token) || !job_save(job))
        return false;

    if (run_setup(job, token))
        return true;

    /* The setup has failed. Undo the changes, unless the disks already have a record. */
    if (job_reload(job) && !job->survey.members) {
        job_undo(job);
        (void)server_conf_write_token(&job->service, &old_token);
    }
    output_error("this machine has not joined. Correct the cause above, and run the command again");
    return false;
}
