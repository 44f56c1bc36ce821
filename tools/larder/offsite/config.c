/* Reads and writes the files that describe this machine's copy. */
#include "tools/larder/offsite/config.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/files/file_advice.h"
#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/text.h"
#include "tools/larder/follow/rclone_trust.h"
#include "tools/larder/offsite/copy/night_rules.h"
#include "tools/larder/offsite/folder.h"
#include "tools/larder/offsite/passphrase.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/output.h"

/* A configuration without a format is from a release in which a remote TARGET had no nights. */
enum { CONFIG_FORMAT = 2 };

/* The service must find the same files as the shell in which `setup` has run. */
static const char *const path_variables[] = {"XDG_CONFIG_HOME", "XDG_STATE_HOME", "RCLONE_CONFIG",
                                             "RCLONE_CA_CERT", "SSL_CERT_FILE"};
/* These say which of them this process has taken from a configuration. */
static bool is_restored[countof(path_variables)];

const char *offsite_config_path(const char *name, struct buf *path)
{
    offsite_folder_find(path);
    size_t folder_len = path->len;
    buf_adds(path, "/" OFFSITE_RECORDS_LINK);

    struct stat info;
    bool has_link = !lstat(buf_text(path), &info) && S_ISLNK(info.st_mode);
    if (!has_link || text_after_prefix(name, OFFSITE_CONFIG_FILE))
        buf_truncate(path, folder_len);
    buf_addf(path, "/%s", name);
    return buf_text(path);
}

/* Returns 0, or an errno. */
static int write_file(const char *name, const struct buf *text)
{
    SCOPED_BUF path = {};
    (void)offsite_config_path(name, &path);
    buf_truncate(&path, path.len - strlen(name));

    /* Create the directory and its missing parents. */
    for (char *slash = path.data; (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        (void)mkdir(path.data, 0755);
        *slash = '/';
    }

    int dir = open(buf_text(&path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return errno;

    mode_t mask = umask(077);
    int error = durable_write(dir, name, buf_text(text), text->len) ? errno : 0;

    (void)umask(mask);
    (void)close(dir);
    return error;
}

bool offsite_config_write(const char *name, const struct buf *text)
{
    SCOPED_BUF path = {};
    int error = write_file(name, text);
    if (error)
        output_file_error("cannot write", offsite_config_path(name, &path), strerror(error));
    return !error;
}

void offsite_config_write_record(const char *name, const struct buf *text)
{
    SCOPED_BUF path = {};
    if (write_file(name, text))
        (void)unlink(offsite_config_path(name, &path));
}

void offsite_config_read_record(const char *name, struct buf *text)
{
    enum { RECORD_BYTES_MAX = 256 * 1024 * 1024 };
    SCOPED_BUF path = {};
    (void)durable_read_limited(AT_FDCWD, offsite_config_path(name, &path), RECORD_BYTES_MAX, text);
}

bool offsite_config_delete(const char *name)
{
    SCOPED_BUF path = {};
    if (!unlink(offsite_config_path(name, &path)) || errno == ENOENT)
        return true;
    output_file_error("cannot delete", buf_text(&path), strerror(errno));
    return false;
}

/* Replaces `to` with a value from systemd's environment file, without its quotes. */
static void set_value(struct buf *to, const char *value)
{
    size_t len = strlen(value);

    /* `quote` is the number of characters to drop at each end, which is 0 or 1. */
    size_t quote = len >= 2 && strchr("\"'", *value) && value[len - 1] == *value;
    buf_clear(to);
    buf_add(to, value + quote, len - 2 * quote);
}

/*
 * Reads SOURCE and TARGET from the environment file of a copy that was set up by hand, if there is
 * such a file.
 */
static void load_by_hand(struct offsite_config *config)
{
    SCOPED_BUF path = {}, text = {};
    if (durable_read(AT_FDCWD, offsite_config_path(OFFSITE_BY_HAND_FILE, &path), &text))
        return;

    config->origin = OFFSITE_BY_HAND;
    set_value(&config->source, "store:");
    set_value(&config->target, "vault:");
    for (char *rest = text.data; rest;) {
        char *value = strsep(&rest, "\r\n");
        const char *name = text_trim(strsep(&value, "="));
        if (value && !strcmp(name, "SOURCE"))
            set_value(&config->source, text_trim(value));
        else if (value && !strcmp(name, "TARGET"))
            set_value(&config->target, text_trim(value));
    }
}

/* Sets those of the path variables that are unset from `saved`, which may be NULL. */
static void load_environment(struct offsite_config *config, const struct json *saved)
{
    for (size_t i = 0; i < countof(path_variables); i++) {
        const char *value = string_member(saved, path_variables[i]);
        if (*value && !getenv(path_variables[i]))
            is_restored[i] = setenv(path_variables[i], value, 0) == 0;
    }

    if (saved)
        json_add_value(&config->environment, saved);
    else
        buf_adds(&config->environment, "{}");
}

void offsite_config_drop_environment(void)
{
    for (size_t i = 0; i < countof(path_variables); i++)
        if (is_restored[i])
            (void)unsetenv(path_variables[i]);
}

static void add_ca_file(struct offsite_config *config, const char *path)
{
    SCOPED_BUF lines = {}, line = {};
    buf_addf(&lines, "\n%s", buf_text(&config->ca_files));
    buf_addf(&line, "\n%s\n", path);
    if (*path && !strstr(buf_text(&lines), buf_text(&line)))
        buf_addf(&config->ca_files, "%s\n", path);
}

/* Adds the files of the last setup to those of the earlier ones, and has rclone trust them all. */
static void load_ca_files(struct offsite_config *config, const struct json *json)
{
    const struct json *environment = json_member(json, "environment");
    buf_adds(&config->ca_files, string_member(json, "ca_files"));
    add_ca_file(config, string_member(environment, "RCLONE_CA_CERT"));
    add_ca_file(config, string_member(environment, "SSL_CERT_FILE"));
    rclone_trust_note_files(buf_text(&config->ca_files));
}

/* Sets `path` to the value of a variable, as an absolute path. Returns false if it is unset. */
static bool read_path_variable(const char *name, struct buf *path)
{
    const char *value = getenv(name);
    if (!value)
        return false;

    char *absolute = *value != '/' ? realpath(value, NULL) : NULL;
    buf_clear(path);
    buf_adds(path, absolute ? absolute : value);
    free(absolute);
    return true;
}

void offsite_config_note_environment(struct offsite_config *config)
{
    SCOPED_BUF path = {};
    (void)read_path_variable("LARDER_STORE", &config->store_dir);

    buf_clear(&config->environment);
    json_begin(&config->environment);
    for (size_t i = 0; i < countof(path_variables); i++)
        if (read_path_variable(path_variables[i], &path))
            json_put_text(&config->environment, path_variables[i], buf_text(&path));
    json_close_object(&config->environment);
}

static uint64_t load_keep(const struct json *json)
{
    /* Such a copy had no choice, and relied on TARGET's versions. It must not lose its past. */
    uint64_t seconds = json_unsigned(json, "keep_seconds");
    bool had_no_choice =
        !json_member(json, "format") && !offsite_path_is_local(string_member(json, "target"));
    return had_no_choice && !seconds ? keep_default(&(struct nights){}, 0) : seconds;
}

/* A job that release 1.7.0 or earlier has set up has no ID, so its name becomes its ID. */
static void load_job(struct offsite_config *config, const struct json *json)
{
    const char *job = string_member(json, "job");
    (void)snprintf(config->job, sizeof config->job, "%s", *job ? job : string_member(json, "name"));
}

bool offsite_config_load(struct offsite_config *config)
{
    SCOPED_BUF path = {}, text = {};
    if (access(offsite_config_path(OFFSITE_CONFIG_FILE, &path), F_OK)) {
        load_by_hand(config);
        load_environment(config, NULL);
        return true;
    }

    if (durable_read(AT_FDCWD, path.data, &text)) {
        output_file_error("cannot read", path.data, file_advice_unreadable(path.data, errno));
        return false;
    }

    char why[200];
    SCOPED_JSON *json = json_parse(buf_text(&text), text.len, why);
    if (!json) {
        output_error("%s is not valid JSON: %s. Correct the file, or delete it and run 'larder "
                     "offsite setup' again",
                     path.data, why);
        return false;
    }

    const char *token = string_member(json, "token");
    config->origin = OFFSITE_SET_UP;
    config->nightly = json_bool(json_member(json, "nightly"), false);
    config->keep_seconds = load_keep(json);
    buf_adds(&config->name, string_member(json, "name"));
    buf_adds(&config->target, string_member(json, "target"));
    buf_adds(&config->store_dir, string_member(json, "store_dir"));
    buf_adds(&config->passphrase, string_member(json, "passphrase"));
    load_job(config, json);

    passphrase_note_saved(string_member(json, "target"), string_member(json, "passphrase"));
    rclone_trust_note_store(buf_text(&config->store_dir));
    load_environment(config, json_member(json, "environment"));
    load_ca_files(config, json);

    if (config->target.len && !offsite_token_parse(&config->token, token, strlen(token)))
        return true;
    output_error("%s lacks a valid \"%s\". Correct the file, or delete it and run 'larder offsite "
                 "setup' again",
                 path.data, config->target.len ? "token" : "target");
    return false;
}

void offsite_config_read_name(struct buf *name)
{
    SCOPED_BUF path = {}, text = {};
    if (durable_read(AT_FDCWD, offsite_config_path(OFFSITE_CONFIG_FILE, &path), &text))
        return;

    SCOPED_JSON *json = json_parse(buf_text(&text), text.len, NULL);
    buf_adds(name, string_member(json, "name"));
}

/* If the lock's file cannot be created, there is no configuration that this process can change. */
int offsite_config_lock(void)
{
    SCOPED_BUF path = {};
    int lock =
        open(offsite_config_path(OFFSITE_CONFIG_LOCK, &path), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (lock >= 0)
        (void)flock(lock, LOCK_EX);
    return lock;
}

void offsite_config_unlock(int lock)
{
    if (lock >= 0)
        (void)close(lock);
}

bool offsite_config_save(const struct offsite_config *config, const struct offsite_token *token)
{
    SCOPED_BUF text = {}, token_text = {};
    offsite_token_format(token, &token_text);

    json_begin(&text);
    json_put_uint(&text, "format", CONFIG_FORMAT);
    json_put_text(&text, "name", buf_text(&config->name));
    json_put_text(&text, "job", config->job);
    json_put_text(&text, "target", buf_text(&config->target));
    json_put_text(&text, "store_dir", buf_text(&config->store_dir));
    json_put_bool(&text, "nightly", config->nightly);
    json_put_uint(&text, "keep_seconds", config->keep_seconds);
    if (config->passphrase.len)
        json_put_text(&text, "passphrase", config->passphrase.data);
    json_put_raw(&text, "environment", buf_text(&config->environment));
    if (config->ca_files.len)
        json_put_text(&text, "ca_files", config->ca_files.data);
    json_put_text(&text, "token", buf_text(&token_text));
    json_close_object(&text);
    buf_addc(&text, '\n');
    return offsite_config_write(OFFSITE_CONFIG_FILE, &text);
}

void offsite_config_free(struct offsite_config *config)
{
    buf_free(&config->source);
    buf_free(&config->target);
    buf_free(&config->name);
    buf_free(&config->store_dir);
    buf_free(&config->passphrase);
    buf_free(&config->environment);
    buf_free(&config->ca_files);
    offsite_token_free(&config->token);
}
