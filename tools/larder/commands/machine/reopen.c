/* Restores a machine's secrets from their encrypted copy, and keeps that copy usable while the root
 * password changes. */
#include "tools/larder/commands/machine/reopen.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/access/accounts/revision_line.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/server/files.h"
#include "tools/larder/server/joining/stored_token.h"
#include "tools/larder/server/security/mirror.h"
#include "tools/larder/server/security/replacement.h"
#include "tools/larder/service/new_directory.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { PASSWORD_SIZE = 1024, POLL_MS = 200, PATIENCE_MS = 2 * 60 * 1000 };

bool reopen_is_possible(const struct disk_survey *survey)
{
    return survey->members && survey->members->secrets_at[0] &&
           disk_survey_find_file(survey, COPY_FILE);
}

/* --- The plan --- */

static bool check_directories(const struct job *job, const struct membership *members)
{
    SCOPED_BUF paths = {};
    bool is_same = members->disk_count == job->count;
    for (size_t i = 0; i < members->disk_count; i++) {
        is_same = is_same && job_names(job, members->disks[i].path);
        buf_addf(&paths, " %s", members->disks[i].path);
    }

    if (!is_same)
        output_error("nothing was changed, because these disks already have a store with other "
                     "directories. To reopen it, mount its disks, and run 'larder init%s'",
                     buf_text(&paths));
    return is_same;
}

/* Replaces `password` with the text, without surrounding white space. It modifies the text. */
static void set_password(struct buf *password, char *text)
{
    buf_clear(password);
    if (text)
        buf_adds(password, text_trim(text));
}

static void ask_password(struct buf *password)
{
    char line[PASSWORD_SIZE];
    if (isatty(STDIN_FILENO)) {
        set_password(password, getpass("Root password: "));
        return;
    }

    say("Reading the root password from standard input.\n");
    set_password(password, fgets(line, sizeof line, stdin));
}

static bool open_copy(struct reopening *reopening)
{
    return reopening->password.len &&
           secrets_copy_open(reopening->survey.members, buf_text(&reopening->password),
                             &reopening->copy);
}

bool reopen_plan(const struct job *job, struct reopening *reopening)
{
    SCOPED_BUF saved = {};
    if (!check_directories(job, reopening->survey.members))
        return false;
    if (!server_conf_read_password(&job->service, &saved))
        return false;

    say("These directories already have a store, which will be reopened with its root password.\n");
    set_password(&reopening->password, saved.len ? saved.data : NULL);
    if (open_copy(reopening))
        return true;

    ask_password(&reopening->password);
    if (open_copy(reopening))
        return true;

    output_error("nothing was changed, because %s. Give the latest secret key of the root access "
                 "key. If you do not have it, see larder-secrets(7), "
                 "'The secrets directory is lost'",
                 reopening->password.len ? "that password does not open the store's current secrets"
                                         : "no password was given");
    return false;
}

/* --- Restoring --- */

/* Returns the path of the operator's file with the cluster secret, or "". */
static const char *find_secret_file(const struct job *job, const struct membership *members)
{
    const char *line = job->conf.options.settings[SETTING_SECRET];
    return line ? line : members->settings[SETTING_SECRET];
}

/* Replaces that file, unless it is still there. It may then have a secret that no start has used.
 */
static bool restore_secret_file(struct job *job, const struct reopening *reopening)
{
    const struct membership *members = reopening->survey.members;
    const char *path = find_secret_file(job, members);
    SCOPED_BUF secret = {};
    if (!*path)
        return true;
    if (durable_read(AT_FDCWD, path, &secret) != ST_NOT_FOUND &&
        !revocations_have(&members->revoked, &secret))
        return true;

    return server_conf_install_secret(&job->service, &job->conf.text,
                                      &reopening->copy.token.secret);
}

static bool restore_directory(const struct job *job, const struct reopening *reopening)
{
    struct membership *members = reopening->survey.members;
    char token[FILE_PATH_SIZE];
    if (stored_token_find(members, token))
        return true;

    /* An outdated backup may have been unpacked there. */
    if (!replacement_delete_revoked(&(struct machine){.members = members}))
        return false;

    /* systemd creates this directory only at the service's first start. */
    if (access(SERVICE_STATE_DIR, F_OK) && !new_directory_create(&job->service, SERVICE_STATE_DIR))
        return false;

    /* The start opens such secrets itself, and moves them to the service's directory. */
    if (membership_has_secrets_in_memory(members))
        return true;
    if (!files_create_directory(members->secrets_at))
        return false;

    struct disk dir = {.fd = open(members->secrets_at, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    if (dir.fd < 0) {
        files_report_directory("cannot open the directory", members->secrets_at, errno);
        return false;
    }

    memcpy(dir.path, members->secrets_at, sizeof dir.path);
    bool ok = secrets_copy_unpack(&dir, &reopening->copy);
    (void)close(dir.fd);
    return ok;
}

static bool save_password(const struct job *job, const char *password)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%s\n", password);
    return server_conf_write_password(&job->service, &line);
}

bool reopen_restore(struct job *job, const struct reopening *reopening)
{
    if (!save_password(job, buf_text(&reopening->password)))
        return false;
    if (!restore_secret_file(job, reopening))
        return false;
    return restore_directory(job, reopening);
}

/* --- Changes of the password --- */

static bool is_working(const struct job *job, const struct disk *disk)
{
    return disk_survey_condition(&job->survey, disk) == DISK_WORKS;
}

bool reopen_keep_former_copy(const struct job *job, const struct buf *secret)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        SCOPED_BUF file = {};
        if (!is_working(job, disk))
            continue;
        if (secrets_copy_read(disk, FORMER_COPY_FILE, &file) && secrets_copy_is_of(&file, secret))
            continue;

        if (secrets_copy_read(disk, COPY_FILE, &file) &&
            !secrets_copy_write(disk, FORMER_COPY_FILE, &file))
            return false;
    }
    return true;
}

/* Returns a working disk whose copy the password does not open, or NULL. */
static const struct disk *find_other_password(const struct job *job, const char *password)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        SCOPED_BUF file = {}, content = {};
        if (is_working(job, disk) && secrets_copy_read(disk, COPY_FILE, &file) &&
            !secrets_copy_decrypt(&file, password, &content))
            return disk;
    }
    return NULL;
}

bool reopen_await_password(const struct job *job, const char *password)
{
    uint64_t until_ms = loop_now_ms() + PATIENCE_MS;
    const struct disk *disk;
    while ((disk = find_other_password(job, password)) && loop_now_ms() < until_ms)
        interrupt_sleep(POLL_MS);

    if (disk)
        output_error("the service has not encrypted %s/" COPY_FILE " with the new root password, "
                     "so keep the former password. 'journalctl -u " SERVICE_UNIT
                     "' shows why. Correct the cause, and run the command again",
                     disk->path);
    return !disk;
}

bool reopen_drop_former_copy(const struct job *job)
{
    const struct membership *members = job->survey.members;
    for (size_t i = 0; i < members->disk_count; i++) {
        const struct disk *disk = &members->disks[i];
        if (is_working(job, disk) && !secrets_copy_write(disk, FORMER_COPY_FILE, NULL))
            return false;
    }
    return true;
}

/* Waits until the service has fetched the store's accounts, and reads the root password there. */
static bool await_stored_password(const struct job *job, struct buf *password)
{
    SCOPED_BUF path = {}, user = {};
    buf_addf(&path, "%s/" MIRROR_NAME, job->survey.members->secrets_at);

    for (uint64_t until_ms = loop_now_ms() + PATIENCE_MS; loop_now_ms() < until_ms;) {
        SCOPED_BUF accounts = {};
        if (!durable_read(AT_FDCWD, buf_text(&path), &accounts) &&
            revision_line_number(buf_text(&accounts)) &&
            root_key_find(&accounts, job->conf.options.root_user, &user, password))
            return true;
        interrupt_sleep(POLL_MS);
    }

    output_error("the service has not received the store's access keys; 'larder status' shows why");
    return false;
}

bool reopen_update_password(const struct job *job)
{
    SCOPED_BUF usual = {}, saved = {}, stored = {};
    const char *path = job->conf.options.root_password_file;
    server_conf_find_password(&job->service, &usual);

    /* A machine with the operator's own credentials file has no mirror. */
    if (job->survey.members->settings[SETTING_CREDENTIALS][0] || !path ||
        strcmp(path, buf_text(&usual)) != 0)
        return true;

    if (!await_stored_password(job, &stored) || !server_conf_read_password(&job->service, &saved))
        return false;
    if (!saved.len || strcmp(text_trim(saved.data), buf_text(&stored)) != 0) {
        if (!save_password(job, buf_text(&stored)))
            return false;
        say("The store has replaced the root password that you gave. The new one is in %s.\n",
            path);
    }
    return reopen_await_password(job, buf_text(&stored));
}
