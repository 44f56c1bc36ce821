/* Implements `larder token`. Standard output goes to `larder join`, so it gets only the token. */
#include <stdcountof.h>

#include "common/format/network/address.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/offsite/renewal.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/service/conf_edit.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

/*
 * Returns whether other machines can join: the store must listen beyond loopback, have a cluster
 * secret, and advertise an address that is not loopback.
 */
static bool is_exposed(const struct job *job)
{
    const struct membership *members = job->survey.members;
    const char *listen = job->conf.options.settings[SETTING_LISTEN];
    bool listens = listen ? !network_is_loopback(listen)
                          : job->conf.machines.count || members->joined ||
                                addresses_has_other_volumes(members);
    return listens && members->secured && !address_is_loopback(members->host);
}

static void explain_change(const struct job *job)
{
    const struct membership *members = job->survey.members;
    const char *home = disk_survey_find_file(&job->survey, "security");
    SCOPED_BUF text = {};

    buf_adds(&text, "To serve other machines, the service must restart and listen on the network.\n"
                    "The store is unavailable during that restart.");
    if (!members->tls && !members->tls_declined)
        buf_addf(&text,
                 "\nAll clients, including those on this machine, must then use https://, and "
                 "trust\n%s/security/ca.pem.",
                 home ? home : "DIR");
    if (!members->secured)
        buf_adds(&text, "\nEvery client then needs an access key, from 'larder key add NAME'.");
    buf_addc(&text, '\n');
    server_conf_describe_ports(&job->conf, &text);
    output_note(buf_text(&text));
}

/*
 * Restarts the service on the address in --listen. Without that option, it explains what the change
 * would mean, and returns false.
 */
static bool expose(struct job *job)
{
    const char *listen = job->options.listen;
    if (!listen) {
        output_error("no machine can join yet, because the store listens only on loopback");
        explain_change(job);
        output_note("To make that change, run 'larder token --listen 0.0.0.0'.");
        return false;
    }

    if (!network_is_valid_host(listen) || network_is_loopback(listen) ||
        network_check_port(listen, 0)) {
        output_error("--listen: other machines cannot reach this machine at '%s'. Give one of its "
                     "addresses, or 0.0.0.0 for all of them",
                     options_redact(listen));
        return false;
    }

    if (!service_lock(&job->service) || !server_conf_check(&job->service) ||
        !job_check_temporary(job) || !job_check_other_disks(job, false))
        return false;

    explain_change(job);
    conf_edit_set(&job->conf.text, "listen", listen);
    if (job->options.dry_run)
        return true;
    return job_restart_or_undo(job);
}

/* Prints the first stored token whose secrets are not revoked. */
static bool print_token(const struct job *job)
{
    static const char *const names[] = {"security/token", "security-copy/token"};
    const struct membership *members = job->survey.members;

    for (size_t i = 0; i < countof(names); i++) {
        const char *dir = members->secrets_at[0] ? members->secrets_at
                                                 : disk_survey_find_file(&job->survey, names[i]);
        SCOPED_BUF path = {}, text = {};
        struct token token = {};
        if (!dir)
            continue;

        buf_addf(&path, "%s/%s", dir, names[i]);
        if (token_file_is_revoked(buf_text(&path), &members->revoked))
            continue;

        bool ok = token_read(&token, buf_text(&path));
        if (ok)
            token_format(&token, &text);
        output_bytes(buf_text(&text), text.len);
        token_free(&token);
        return ok;
    }

    output_error("no disk of this machine has the token. Restart the service to write it again");
    return false;
}

static void name_locked_out_copies(const struct job *job)
{
    SCOPED_BUF text = {};
    service_become_root(); /* Only root can read the name of this machine's own copy. */
    offsite_advise_new_tokens(&text, &job->store.status.offsite);
    service_become_user(&job->service);
    if (text.len)
        output_note(buf_text(&text));
}

static bool work(struct job *job)
{
    if (!job_require_store(job))
        return false;

    const struct membership *members = job->survey.members;
    bool gains_tls = !members->tls && !members->tls_declined;
    bool locks_out = !is_exposed(job) && (gains_tls || !members->secured);
    if (!is_exposed(job) && !expose(job))
        return false;
    if (job_end_if_dry_run(job))
        return true;

    if (job->options.listen) {
        if (!service_start(&job->service))
            return false;
        if (!job_await_disks(job))
            return false;
    }

    if (locks_out)
        name_locked_out_copies(job);
    if (is_exposed(job))
        return print_token(job);
    output_error("no machine can join, because this machine advertises %s. Bring its network up, "
                 "or correct the line 'advertise' in %s, and restart the service",
                 job->survey.members->host, buf_text(&job->service.conf_path));
    return false;
}

static const char summary[] =
    "Prints the token with which 'larder join' adds a machine to this machine's store. Run it as\n"
    "root, on any machine of the store. The token grants full access, so keep it secret.\n\n"
    "A store that listens only on loopback must first be opened to the network. The command then\n"
    "says what that means for the store's clients, and --listen makes the change.\n"
    "Exit status: 0 success, 1 there is no usable token, 2 usage error.\n\n"
    "Examples:\n"
    "  # On a new machine, join the store that runs on store1.\n"
    "  ssh store1 larder token | larder join /mnt/disk1/larder\n"
    "  # Open a store to the network, so that other machines can join.\n"
    "  larder token --listen 0.0.0.0 >/dev/null";

int token_run(int argc, char **argv)
{
    struct job_options o = {};
    const struct option_spec options[] = {
        {"listen", 0, OPTION_TEXT, (void *)&o.listen, 0, 0, NULL, "ADDRESS",
         "if the store listens only on loopback, restart it on this address first"},
        {"dry-run", 'n', OPTION_FLAG, &o.dry_run, 0, 0, NULL, NULL,
         "only check, and say what would happen"},
    };
    const struct option_program program = {"larder token", "[OPTION]...", summary, options,
                                           countof(options)};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && arguments_check_count(program.name, argc - rest, 0, 0))
        result = job_run(work, &o,
                         BY_HAND("copy the file 'token' from the folder security/, which the log "
                                 "of 'larder server' names"),
                         NULL, 0);
    options_free(&program);
    return result;
}
