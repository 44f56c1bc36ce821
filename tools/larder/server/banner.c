/* Formats the text that `larder server` prints to standard output. */
#include "tools/larder/server/banner.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "common/access/accounts/credentials.h"
#include "common/base/files/durable.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/format/network/scheme.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/role.h"
#include "tools/larder/server/network/addresses.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/network/own_address.h"
#include "tools/larder/server/processes/programs.h"
#include "tools/larder/server/security/secrets_dir.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/server/settings/value.h"
#include "tools/larder/terminal/output.h"

static const char *plural(size_t count)
{
    return count == 1 ? "" : "s";
}

/* Prints a word so that a shell reads it unchanged. */
static void say_word(const char *word)
{
    static const char safe[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+:@,=";
    SCOPED_BUF quoted = {};
    text_quote_for_shell(&quoted, word);
    say("%s", word[strspn(word, safe)] ? buf_text(&quoted) : word);
}

static void say_state(const struct machine *machine, const struct store_status *status,
                      bool disks_up)
{
    const struct membership *members = machine->members;
    if (!status) {
        say("larder is running, but the master at %s does not respond: %s.\n", machine->master,
            master_client_why(machine));
        return;
    }

    if (!disks_up) {
        say("larder is running, but the master does not use all disks of this machine. If it "
            "refuses a disk, this log says why, and what to do. If 'larder status' lists the disks "
            "as down, check that the master can reach their ports at %s, or choose another address "
            "with --advertise.\n",
            members->host);
        return;
    }

    const char *state = "is running";
    if (members->joined && role_of(members) != ROLE_SOLE)
        state = "has joined the store";
    else if (machine->is_new && !machine->options->token)
        state = "has created a new store";

    size_t disks = status->volumes > members->disk_count ? status->volumes : members->disk_count;
    size_t replicas = status->replicas ? status->replicas : members->replicas;
    say("larder %s, with %zu disk%s and %zu replica%s of each object.\n", state, disks,
        plural(disks), replicas, plural(replicas));

    if (status->problems.count)
        say("Status: %s. 'larder status' has the details.\n", status->verdict);
    if (machine->provisions.is_pending)
        say("The root access key and the buckets will be confirmed once the store accepts "
            "writes.\n");
    if (role_of(members) == ROLE_MEMBER)
        say("Failover is on: every machine serves clients.\n");
    if (replicas == 1)
        say("With one replica, a disk failure loses data.%s\n",
            members->fixed_replicas ? "" : " Add directories on other disks to keep more.");
}

static void say_erasure(const struct machine *machine, const struct status_erasure *erasure)
{
    SCOPED_BUF scratch = {};
    const char *above =
        setting_resolve(machine, settings_find("erasure-above"), TO_MASTER, &scratch).text;
    const char *code = erasure->code, *waiting = erasure->waiting, *warning = erasure->warning;
    if (strcmp(code, "off") == 0)
        say("Erasure coding is off, so any coded objects are turned back into replicas.\n");
    else if (*code && *waiting)
        say("WARNING: No object is converted to the erasure code %s for now: %s.\n", code, waiting);
    else if (*code)
        say("Objects above %s are converted to the erasure code %s in the background.\n",
            above ? above : "1 MiB", code);
    if (*warning)
        say("WARNING: %s\n", warning);
}

static void say_missing(const struct membership *members)
{
    for (size_t i = 0; i < members->disk_count; i++)
        if (members->disks[i].missing)
            say("WARNING: A disk is missing: %s %s. Mount it, and larder uses it again, or see "
                "larder-disks(7), 'Replace a disk'.\n",
                members->disks[i].path, members->disks[i].missing);
    if (role_missing_home(members))
        say("Until then, this machine runs only the volume servers of its other disks.\n");
}

static void say_disks(const struct machine *machine)
{
    bool shared = false;
    for (size_t i = 0; i < machine->members->disk_count; i++) {
        const struct disk *disk = &machine->members->disks[i];
        const char *note = "";
        if (!directories_uses(disk))
            note = disk->missing ? ", MISSING" : ", NOT IN USE because of --without";
        say("  Disk        %s (port %u%s%s)\n", disk->path, addresses_port(machine, disk),
            disk->has_index ? ", holds the index" : "", note);

        shared = shared || (directories_uses(disk) && programs_sharing_count(machine, disk) > 1);
    }

    if (shared)
        say("Some of these directories are on the same file system, so they will fail together.\n");
}

/* Prints the address of a service, unless its port is 0, which means that it is turned off. */
static void say_service(const struct machine *machine, const char *name, unsigned port)
{
    char address[VOLUME_NAME_MAX + 1];
    (void)address_format(address, sizeof address, machine->members->host, port);
    if (port)
        say("  %-11s %s%s\n", name, url_scheme(), address);
}

static void say_issuer(const struct machine *machine)
{
    const char *issuer = machine->sso.oidc.issuer;
    const char *client = machine->sso.oidc.client_id;
    unsigned port = machine->options->console_port;
    char address[VOLUME_NAME_MAX + 1];
    if (!issuer || !*issuer)
        return;

    say("  Issuer      %s\n", options_redact(issuer));
    (void)address_format(address, sizeof address, machine->members->host, port);
    if (!client || !*client || !port)
        return;

    const char *redirect = machine->sso.oidc.redirect_uri;
    redirect = redirect && *redirect ? redirect : OIDC_CALLBACK;
    bool is_path = *redirect == '/';
    say("  Redirect    %s%s%s (register this URI with the issuer)\n", is_path ? url_scheme() : "",
        is_path ? address : "", redirect);

    /* Warn unless the URI's path, without its query, is one of the console's two callbacks. */
    const char *path = oidc_is_url(redirect) ? oidc_url_path(redirect) : redirect;
    size_t path_len = strchr(path, '?') ? strcspn(path, "?") : oidc_issuer_length(path);
    if (text_choice(OIDC_CALLBACK "|" OIDC_MINIO_CALLBACK, path, path_len) < 0)
        say("              The console cannot use this URI. It does not run below a path, and its "
            "callback is " OIDC_MINIO_CALLBACK ".\n");
}

/* The secret key itself is never printed, because this output often goes to a log. */
static void say_sign_in(const struct machine *machine)
{
    say("To sign in to the console or an S3 client, ");
    if (machine->root_key.name) {
        say("use the root access key and its password.\n");
        return;
    }

    say("use an access key and its secret key.\n"
        "They are the first two words of a line in the credentials file:\n  grep -v '^#' ");
    say_word(machine->paths.credentials);
    say("\n");

    SCOPED_BUF content = {};
    if (!durable_read(AT_FDCWD, machine->paths.credentials, &content) &&
        strstr(buf_text(&content), " " CREDENTIALS_SPACES_MARK))
        say("If the second word starts with '%s', omit that, and type a space for %%20 and %% for "
            "%%25.\n",
            CREDENTIALS_SPACES_MARK);
}

/* Says who can use a store that has no access keys. */
static void say_users(const struct machine *machine)
{
    say("\nThe store %s%s.\n",
        security_refuses_strangers(machine) ? "accepts only you and root"
                                            : "is open to every user of this machine",
        machine->options->s3_port ? ", and S3 clients can use any access key" : "");
    if (machine->cannot_check_users)
        say("WARNING: This kernel does not tell which user has opened a connection. To keep other "
            "users out, create an access key with 'larder key add'.\n");
}

static void say_security(const struct machine *machine)
{
    const struct security_paths *paths = &machine->paths;
    const char *home = secrets_home(machine)->path;
    if (!machine->members->secured) {
        say_users(machine);
        return;
    }

    say("\n  Credentials %s%s\n", paths->credentials,
        machine->created_credentials ? " (new, with the access key 'admin')" : "");
    if (machine->root_key.name)
        say("  Root key    the access key in %s\n", machine->root_key.origin);
    say("  Secret      %s\n", paths->secret);

    SCOPED_BUF ca = {};
    security_add_public_ca(machine, directories_home(machine), &ca);
    if (ca.len)
        say("  CA          %s (give this certificate to clients)\n", buf_text(&ca));
    if (machine->is_exposed) {
        say("  Token       %s/security/token (grants full access)\n", home);

        /* The package's service gives --state-file. A setup may be for either kind of store. */
        if (machine->options->state_file || machine->options->setup_only)
            say("To add a machine, run this there: ssh %s larder token | larder join DIR...\n",
                machine->members->host);
        if (!machine->options->state_file)
            say("%s, copy the token to it and run: larder server --token FILE DIR...\n",
                machine->options->setup_only ? "If it has no service" : "To add a machine");
    }

    say("\n");
    say_sign_in(machine);
}

/* Prints the start of a `larder` command for this store, with the program as the user named it. */
static void say_command(const struct machine *machine)
{
    say_word(program_invocation_name);
    say(" --store ");
    say_word(directories_home(machine)->path);
}

static void say_examples(const struct machine *machine)
{
    say("\nTry it:\n");
    if (machine->members->secured || machine->members->tls) {
        say("  echo hello | ");
        say_command(machine);
        say(" put greeting\n");
    } else {
        say("  curl -L -X PUT -d hello http://%s/greeting\n", machine->master);
        say("  curl -L http://%s/greeting\n", machine->master);
    }

    say("  ");
    say_command(machine);
    say(" status\n");
}

void banner_print(const struct machine *machine, const struct store_status *status, bool disks_up)
{
    say_state(machine, status, disks_up);
    if (status && status->has_erasure)
        say_erasure(machine, &status->erasure);
    say_missing(machine->members);
    own_address_advise(machine);

    say("\n  Native API  %s%s\n", url_scheme(), machine->master);
    if (role_of(machine->members) != ROLE_VOLUMES) {
        say_service(machine, "S3", machine->options->s3_port);
        say_service(machine, "Console", machine->options->console_port);
        say_issuer(machine);
    }
    say_disks(machine);

    /*
     * A machine that has joined shows the security files only if it runs a master. The first
     * machine shows them unless their disk is missing.
     */
    bool shows_security = machine->members->joined ? role_of(machine->members) != ROLE_VOLUMES
                                                   : !role_missing_home(machine->members);
    if (shows_security)
        say_security(machine);

    say_examples(machine);
    (void)output_flush();
}

bool banner_print_api(struct machine *machine)
{
    char address[VOLUME_NAME_MAX + 1];
    if (master_client_send(machine, machine->master, "GET", ROUTE_READY "?serving", NULL,
                           MASTER_GET_MS) != 200)
        return false;

    (void)address_format(address, sizeof address, machine->members->host,
                         machine->options->s3_port);
    say("API: %s%s\n", url_scheme(), address);
    (void)output_flush();
    return true;
}

void banner_print_setup(const struct machine *machine)
{
    say("The directories are ready. Start the store without --setup-only.%s\n\n",
        machine->provisions.buckets.len ? " That start creates the buckets." : "");
    say_disks(machine);

    if (!machine->members->joined)
        say_security(machine);
}
