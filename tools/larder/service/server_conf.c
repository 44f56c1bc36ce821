/* Accesses the files in the service's configuration directory; see server_conf.h. */
#include "tools/larder/service/server_conf.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/settings/report.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/terminal/output.h"

enum { DEFAULT_PORT = 3000, LISTED = 11, SPECS = LISTED + SETTINGS };

/* --- Files --- */

/* Becomes root if that is necessary to write the configuration directory. If the service's user
 * owns it or can write it, the process stays that user, who could have planted a link there. */
static void gain_access(const struct service *service)
{
    struct stat info;
    const char *dir = buf_text(&service->config_dir);
    if (service->has_unit && !stat(dir, &info) && info.st_uid != service->uid && access(dir, W_OK))
        service_become_root();
}

/*
 * Closes the file, and ends the access of gain_access(). Returns `ok`, and prints `why` if it is
 * false.
 */
static bool close_file(const struct service *service, struct edited_file *file, bool ok,
                       const struct buf *why)
{
    edited_file_close(file);
    service_become_user(service);
    if (!ok)
        output_error("%s", buf_text(why));
    return ok;
}

static bool read_file(const struct service *service, const struct buf *path, struct buf *text)
{
    SCOPED_BUF why = {};
    struct edited_file file;
    gain_access(service);
    bool ok = edited_file_open(&file, buf_text(path), false, &why);
    if (ok && !text_decode(text, buf_text(&file.content), file.content.len)) {
        buf_addf(&why, "cannot convert %s from UTF-16. Save it as UTF-8", buf_text(path));
        ok = false;
    }
    return close_file(service, &file, ok, &why);
}

static bool write_file(const struct service *service, const struct buf *path,
                       const struct buf *text)
{
    SCOPED_BUF why = {};
    struct edited_file file;
    gain_access(service);
    bool ok = edited_file_open(&file, buf_text(path), true, &why);
    if (ok)
        ok = edited_file_replace(&file, text, &why);
    return close_file(service, &file, ok, &why);
}

/* Works like write_file(), but deletes the file if `text` is empty. */
static bool write_or_delete(const struct service *service, const struct buf *path,
                            const struct buf *text)
{
    if (text->len)
        return write_file(service, path, text);

    gain_access(service);
    bool ok = !unlink(buf_text(path)) || access(buf_text(path), F_OK);
    service_become_user(service);
    if (!ok)
        output_error("cannot delete %s", buf_text(path));
    return ok;
}

bool server_conf_read_token(const struct service *service, struct buf *token)
{
    return read_file(service, &service->token_path, token);
}

bool server_conf_write_token(const struct service *service, const struct buf *token)
{
    return write_or_delete(service, &service->token_path, token);
}

bool server_conf_write_secret(const struct service *service, const struct buf *secret)
{
    return write_file(service, &service->secret_path, secret);
}

bool server_conf_install_secret(const struct service *service, struct conf_text *text,
                                const struct buf *secret)
{
    conf_edit_set(text, "secret", buf_text(&service->secret_path));
    return server_conf_write_secret(service, secret);
}

void server_conf_find_password(const struct service *service, struct buf *path)
{
    buf_addf(path, "%s/root-password", buf_text(&service->config_dir));
}

bool server_conf_read_password(const struct service *service, struct buf *password)
{
    SCOPED_BUF path = {};
    server_conf_find_password(service, &path);
    return read_file(service, &path, password);
}

bool server_conf_write_password(const struct service *service, const struct buf *password)
{
    SCOPED_BUF path = {};
    server_conf_find_password(service, &path);
    return write_file(service, &path, password);
}

bool server_conf_open_password_to_service(const struct service *service)
{
    SCOPED_BUF path = {};
    server_conf_find_password(service, &path);
    if (!access(path.data, R_OK) || errno != EACCES)
        return true;

    gain_access(service);
    int fd = open(path.data, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    bool ok = fd >= 0 && !fchown(fd, (uid_t)-1, service->gid) && !fchmod(fd, 0640);
    if (fd >= 0)
        (void)close(fd);
    service_become_user(service);

    if (!ok)
        output_error("the service cannot read %s. Run 'chgrp larder %s; chmod 640 %s', and run "
                     "this command again",
                     path.data, path.data, path.data);
    return ok;
}

/* --- Options --- */

static struct option_spec spec_of(const char *name, void *target)
{
    return setting_as_option(settings_find(name), target);
}

/* Fills `specs` with the options that these commands read, whose targets are in `conf`. */
static struct option_program describe(struct server_conf *conf, struct option_spec specs[SPECS])
{
    struct server_options *o = &conf->options;
    const struct option_spec listed[LISTED] = {
        spec_of("dir", &o->dirs),
        spec_of("forget", &o->forget),
        spec_of("without", &o->without),
        spec_of("machines", &conf->machines),
        spec_of("port", &o->port),
        spec_of("volume-port", &o->volume_port),
        spec_of("s3", (void *)&conf->s3),
        spec_of("console", (void *)&conf->console),
        spec_of("root-user", (void *)&o->root_user),
        spec_of("root-password-file", (void *)&o->root_password_file),
        spec_of("tls", &o->tls)};

    memcpy(specs, listed, sizeof listed);
    for (size_t i = 0; i < SETTINGS; i++)
        specs[LISTED + i] = spec_of(setting_names[i], (void *)&o->settings[i]);
    return (struct option_program){.name = "larder", .options = specs, .count = SPECS};
}

void server_conf_free(struct server_conf *conf)
{
    struct option_spec specs[SPECS];
    struct option_program program = describe(conf, specs);
    options_free(&program);
    buf_free(&conf->text.lines);
    buf_free(&conf->saved);
    buf_free(&conf->marks.lines);
    buf_free(&conf->saved_marks);
    buf_free(&conf->marks_file);
    memset(conf, 0, sizeof *conf);
}

static bool load_marks(struct server_conf *conf, const struct service *service)
{
    bool has_folder = service->has_unit || !access(buf_text(&service->state_dir), F_OK);
    if (has_folder && !read_file(service, &service->marks_path, &conf->marks_file))
        return false;
    if (!unfinished_check(&conf->marks_file, buf_text(&service->marks_path)))
        return false;

    conf_edit_assign(&conf->marks, &conf->marks_file);
    unfinished_read_comments(&conf->marks, &conf->saved);
    buf_assign(&conf->saved_marks, &conf->marks.lines);
    return true;
}

/* Writes lines for the settings that the jobs need to know, as the last start has reported them. */
static void describe_last_start(const struct service *service, struct conf_text *text)
{
    static const char *const names[] = {"without", "machines", "port", "volume-port",
                                        "encrypted-disks"};
    struct settings_report report;
    bool has_report = !settings_report_open(&report, buf_text(&service->disk));
    for (size_t i = 0; has_report && i < countof(names); i++) {
        struct setting_row row = settings_report_row(&report, names[i]);
        if (row.origin != FROM_DEFAULT && conf_edit_can_put(row.value))
            conf_edit_put(text, names[i], row.value);
    }
    settings_report_close(&report);
}

bool server_conf_load(struct server_conf *conf, const struct service *service)
{
    struct server_options *options = &conf->options;
    struct option_spec specs[SPECS];
    struct option_program program = describe(conf, specs);

    server_conf_free(conf);
    options->port = DEFAULT_PORT;
    if (!service->has_unit)
        describe_last_start(service, &conf->text);
    else if (!read_file(service, &service->conf_path, &conf->text.lines))
        return false;

    buf_assign(&conf->saved, &conf->text.lines);
    if (!options_config_subset(&program, buf_text(&conf->saved), conf->saved.len,
                               buf_text(&service->conf_path)))
        return false;
    if (!load_marks(conf, service))
        return false;

    if (!options->volume_port)
        options->volume_port = options->port + 1;
    return peers_parse(&options->peers, &conf->machines, options->port);
}

void server_conf_describe_ports(const struct server_conf *conf, struct buf *text)
{
    uint64_t port;
    buf_addf(text, "In a firewall, open the ports %u to %u, ",
             conf->options.port - ETCD_CLIENT_PORT, conf->options.port);
    if (decimal_parse(conf->s3 ? conf->s3 : "9000", &port))
        buf_addf(text, "%u for S3, ", (unsigned)port);
    if (decimal_parse(conf->console ? conf->console : "3080", &port))
        buf_addf(text, "%u for the console, ", (unsigned)port);
    buf_addf(text, "and one port for each disk from %u on.", conf->options.volume_port);
}

/* Runs `larder server` with the file and --version. The option parser reads the file before it
 * reaches that option, so the command only checks the file. */
bool server_conf_check(const struct service *service)
{
    SCOPED_BUF version = {};
    struct child command = {};
    if (!service->has_unit)
        return true;

    service_begin_setup(service, &command);
    child_add(&command, "--version");

    if (service_run(service, &command, NULL, &version))
        return true;
    output_error("nothing was changed, because the service could not start with %s. Correct that "
                 "file first",
                 buf_text(&service->conf_path));
    return false;
}

/* Checks that the file still has the text `saved`. */
static bool check_unedited(const struct service *service, const struct buf *path,
                           const struct buf *saved)
{
    SCOPED_BUF now = {};
    if (!read_file(service, path, &now))
        return false;
    if (buf_equal(&now, saved))
        return true;

    output_error("%s was edited while this command ran. Run the command again", buf_text(path));
    return false;
}

/* Checks that all edits of the text were valid. */
static bool check_edits(const struct conf_text *text, const struct buf *path)
{
    if (text->is_invalid)
        output_error("cannot change %s, because one of its lines is invalid, or a new value cannot "
                     "be written as a line",
                     buf_text(path));
    return !text->is_invalid;
}

bool server_conf_save(struct server_conf *conf, const struct service *service)
{
    if (service->has_unit && !check_edits(&conf->text, &service->conf_path))
        return false;
    if (!check_edits(&conf->marks, &service->marks_path))
        return false;

    unfinished_remove_comments(&conf->text.lines);
    bool changes_text = service->has_unit && !buf_equal(&conf->text.lines, &conf->saved);
    bool changes_marks = !buf_equal(&conf->marks.lines, &conf->marks_file);
    if (!changes_text && !changes_marks)
        return true;

    if (changes_text && !check_unedited(service, &service->conf_path, &conf->saved))
        return false;
    if (changes_marks && !check_unedited(service, &service->marks_path, &conf->marks_file))
        return false;

    if (changes_marks && !write_or_delete(service, &service->marks_path, &conf->marks.lines))
        return false;
    if (changes_text && !write_file(service, &service->conf_path, &conf->text.lines))
        return false;
    return server_conf_load(conf, service);
}
