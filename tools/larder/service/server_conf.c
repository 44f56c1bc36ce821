/* Accesses the files in the service's configuration directory; see server_conf.h. */
#include "tools/larder/service/server_conf.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "tools/larder/files/edited_file.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/server/settings/table.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/terminal/output.h"

enum { DEFAULT_PORT = 3000, LISTED = 11, SPECS = LISTED + SETTINGS };

/* --- Files --- */

/* Becomes root if that is necessary to write the configuration directory. If the service's user
 * owns it or can write it, the process stays that user, who could have planted a link there. */
static void gain_access(const struct service *service)
{
    struct stat info;
    const char *dir = buf_text(&service->config_dir);
    if (!stat(dir, &info) && info.st_uid != service->uid && access(dir, W_OK))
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
        output_error("%s", why->len ? why->data : "out of memory");
    return ok;
}

static bool read_file(const struct service *service, const struct buf *path, struct buf *text)
{
    SCOPED_BUF why = BUF_INIT;
    struct edited_file file;
    gain_access(service);
    bool ok = edited_file_open(&file, buf_text(path), false, &why) &&
              text_decode(text, buf_text(&file.content), file.content.len);
    return close_file(service, &file, ok, &why);
}

static bool write_file(const struct service *service, const struct buf *path,
                       const struct buf *text)
{
    SCOPED_BUF why = BUF_INIT;
    struct edited_file file;
    gain_access(service);
    bool ok = edited_file_open(&file, buf_text(path), true, &why) && buf_ok(text);
    if (ok)
        ok = edited_file_replace(&file, text, &why);
    return close_file(service, &file, ok, &why);
}

bool server_conf_read_token(const struct service *service, struct buf *token)
{
    return read_file(service, &service->token_path, token);
}

bool server_conf_write_token(const struct service *service, const struct buf *token)
{
    const char *path = buf_text(&service->token_path);
    if (token->len)
        return write_file(service, &service->token_path, token);

    gain_access(service);
    bool ok = !unlink(path) || access(path, F_OK);
    service_become_user(service);
    if (!ok)
        output_error("cannot delete %s", path);
    return ok;
}

bool server_conf_write_secret(const struct service *service, const char *path,
                              const struct buf *secret)
{
    SCOPED_BUF usual = BUF_INIT;
    buf_addf(&usual, "%s/secret", buf_text(&service->config_dir));
    if (strcmp(path, buf_text(&usual)) == 0)
        return write_file(service, &usual, secret);

    output_error("the cluster secret in %s is missing or revoked. Copy that file from another "
                 "machine, and run the command again",
                 path);
    return false;
}

bool server_conf_install_secret(const struct service *service, struct buf *text,
                                const struct buf *secret)
{
    SCOPED_BUF path = BUF_INIT;
    buf_addf(&path, "%s/secret", buf_text(&service->config_dir));
    conf_edit_set(text, "secret", buf_text(&path));
    return write_file(service, &path, secret);
}

void server_conf_find_password(const struct service *service, struct buf *path)
{
    buf_addf(path, "%s/root-password", buf_text(&service->config_dir));
}

bool server_conf_read_password(const struct service *service, struct buf *password)
{
    SCOPED_BUF path = BUF_INIT;
    server_conf_find_password(service, &path);
    return read_file(service, &path, password);
}

bool server_conf_write_password(const struct service *service, const struct buf *password)
{
    SCOPED_BUF path = BUF_INIT;
    server_conf_find_password(service, &path);
    return write_file(service, &path, password);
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
    buf_free(&conf->text);
    buf_free(&conf->saved);
    memset(conf, 0, sizeof *conf);
}

bool server_conf_load(struct server_conf *conf, const struct service *service)
{
    struct server_options *options = &conf->options;
    struct option_spec specs[SPECS];
    struct option_program program = describe(conf, specs);

    server_conf_free(conf);
    options->port = DEFAULT_PORT;
    if (!read_file(service, &service->conf_path, &conf->saved))
        return false;
    if (!options_config_subset(&program, buf_text(&conf->saved), conf->saved.len,
                               buf_text(&service->conf_path)))
        return false;

    buf_adds(&conf->text, buf_text(&conf->saved));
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
    SCOPED_BUF version = BUF_INIT;
    struct child command = {0};
    service_begin_setup(service, &command);
    child_add(&command, "--version");

    if (service_run(service, &command, NULL, &version))
        return true;
    output_error("nothing was changed, because the service could not start with %s. Correct that "
                 "file first",
                 buf_text(&service->conf_path));
    return false;
}

bool server_conf_save(struct server_conf *conf, const struct service *service)
{
    SCOPED_BUF now = BUF_INIT;
    if (buf_ok(&conf->text) && buf_equal(&conf->text, &conf->saved))
        return true;

    if (!read_file(service, &service->conf_path, &now))
        return false;
    if (!buf_equal(&now, &conf->saved)) {
        output_error("%s was edited while this command ran. Run the command again",
                     buf_text(&service->conf_path));
        return false;
    }

    if (!write_file(service, &service->conf_path, &conf->text))
        return false;
    return server_conf_load(conf, service);
}
