/* Parses the command line of `larder join`, and runs the stages of its job (join.h). */
#include "tools/larder/commands/machine/joining/join.h"

#include <errno.h>
#include <fcntl.h>
#include <stdcountof.h>
#include <string.h>
#include <unistd.h>

#include "common/base/files/file_advice.h"
#include "tools/larder/commands/machine/disks/volume_swap.h"
#include "tools/larder/commands/machine/secrets.h"
#include "tools/larder/commands/machine/store_steps.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/output.h"

#define EXAMPLE "'ssh OTHER larder token | larder join DIR...'"

enum { TOKEN_MAX = 1024 * 1024 };

/* --- The job --- */

/* Says what will happen to a member, and gets the operator's consent. */
static bool plan_for_member(struct job *job, const struct token *token)
{
    if (!join_check_member(job, token))
        return false;

    /* An outdated token cannot help a machine that has missed a replacement of the secrets. */
    bool is_set_up = join_is_set_up(job, token);
    bool runs_with_secrets = job->service.is_active && job->survey.members->secured;
    if (is_set_up && runs_with_secrets && !secrets_check_not_isolated(job))
        return false;
    say("These directories already belong to the store, so the service will run with them.\n");

    /* The other machines cannot work with this one until it restarts, so there is nothing to
     * ask. */
    if (join_has_new_secrets(job, token)) {
        say("The store has replaced its secrets, so the service will restart with the new ones.\n");
        return true;
    }

    /* A real run learns of a refused volume after the start. */
    if (is_set_up && job->options.dry_run)
        return volume_swap_set_aside(job);
    if (is_set_up)
        return true;

    job_examine_others(job);
    return job_announce_restart(job);
}

static bool is_replacing(const struct job *job)
{
    for (size_t i = 0; i < job->count; i++)
        if (job_is_unfinished(job, UNFINISHED_REPLACE, job->paths[i]))
            return true;
    return false;
}

static bool join_store(struct job *job, struct contact *contact, const struct buf *text)
{
    const struct token *token = &contact->machine.token;
    bool may_join = job->survey.members ? plan_for_member(job, token) : join_plan(job, contact);
    if (!may_join)
        return false;
    if (job_end_if_dry_run(job))
        return true;

    if (!join_is_set_up(job, token) && !join_set_up(job, contact, text))
        return false;
    if (!service_enable(&job->service) || !volume_swap_start(job))
        return false;
    if (is_replacing(job))
        return volume_swap_finish(job);

    if (!job_await_failover(job))
        return false;
    job_await_availability(job);
    job_say_state(job);
    for (size_t i = 0; i < job->count; i++)
        (void)job_say_set_aside(job->paths[i]);
    return true;
}

static bool join_with(struct job *job, const struct buf *token)
{
    struct contact contact;
    bool has_joined = contact_open(&contact, job, token) && join_store(job, &contact, token);
    contact_close(&contact);
    return has_joined;
}

bool join_again(struct job *job)
{
    SCOPED_BUF token = {};
    job->options.yes = true; /* The operator has asked for a replacement. */
    if (!join_check_directories(job))
        return false;

    if (contact_recall_token(job, &token))
        return join_with(job, &token);
    output_error("this machine has lost all its disks, and cannot reach its store without a new "
                 "token. Run " EXAMPLE
                 ", where OTHER is another machine of the store. If the store "
                 "has no other machine, mount the old disk again, or see larder-offsite(7), "
                 "'Restore the objects'");
    return false;
}

static bool join(struct job *job)
{
    if (!join_check_directories(job))
        return false;
    return join_with(job, job->options.token);
}

/* --- The command line --- */

/* Reads the token from a file or from standard input. Standard input may be a socket, which cannot
 * be opened again as /dev/stdin. */
static bool read_token(const char *path, struct buf *token)
{
    bool is_input = !path || strcmp(path, "-") == 0;
    const char *shown = is_input ? "standard input" : file_advice_secret_name(path);
    int fd = is_input ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);

    /* Do not read a terminal unless --token names it. `len` is 0 at the end of the input. */
    ssize_t len = -1;
    if (fd >= 0)
        len = path || !isatty(fd);
    while (len > 0 && token->len <= TOKEN_MAX) {
        char chunk[4096];
        len = read(fd, chunk, sizeof chunk);
        if (len > 0)
            buf_add(token, chunk, (size_t)len);
    }

    if (len)
        output_file_error("cannot read the token from", shown,
                          len < 0 ? strerror(errno) : "it is larger than 1 MiB");
    else if (!token->len)
        output_error("join: no token was given. Run " EXAMPLE
                     ", where OTHER is a machine of the store, or add '--token FILE'. If ssh does "
                     "not log in as root, write 'ssh OTHER sudo larder token'");

    if (fd >= 0 && !is_input)
        (void)close(fd);
    return !len && token->len;
}

static const char summary[] =
    "Adds this machine to a store, or replaces a lost machine. Run it as root, after you have\n"
    "installed the package and mounted the disks. Give one DIR for each disk. The command reads\n"
    "the output of 'larder token' from standard input, writes /etc/larder/server.conf, starts\n"
    "the service, and waits for the result. If it is interrupted, run it again.\n"
    "The token stays in /etc/larder/token for the service. It grants full access to the store,\n"
    "so protect every backup of that file.\n\n"
    "A machine that already belongs to the store needs no DIR. The command then installs the\n"
    "token's secrets, if they are newer than the machine's. If the store refuses the volumes of a\n"
    "machine that has returned, the command offers to replace them, as 'larder disk replace' "
    "does.\n\n"
    "A store gets failover as soon as three of its machines have the package etcd-server.\n\n"
    "To replace a machine, check it with 'larder ok-to-stop', switch it off, and give the new\n"
    "machine its host name or address.\n"
    "The command then asks before it gives up the old disks. If objects would be lost, it asks\n"
    "on a terminal, and otherwise refuses. To remove a machine, use 'larder retire'.\n"
    "Exit status: 0 the machine has joined, 1 it was refused or is unfinished, 2 usage error.\n\n"
    "Examples:\n"
    "  # Join the store that runs on store1.\n"
    "  ssh store1 larder token | larder join /mnt/disk1/larder\n"
    "  # Replace a machine with two disks, from a script.\n"
    "  larder join --yes --token token /mnt/disk1/larder /mnt/disk2/larder";

int join_run(int argc, char **argv)
{
    if (!token_check_arguments(argc, argv))
        return EXIT_TROUBLE;

    SCOPED_BUF token = {};
    struct job_options o = {.token = &token};
    char *path = NULL;
    const struct option_spec options[] = {
        {"token", 0, OPTION_TEXT, (void *)&path, 0, 0, NULL, "FILE",
         "read the token from this file (default: standard input)"},
        {"yes", 'y', OPTION_FLAG, &o.yes, 0, 0, NULL, NULL,
         "continue without asking, unless objects would be lost"},
        JOB_OPTIONS(o),
    };
    const struct option_program program = {"larder join", "[OPTION]... [DIR]...", summary, options,
                                           countof(options)};

    int rest = argc;
    enum options_result parsed = options_parse(&program, argc, argv, &rest);
    int result = parsed == OPTIONS_EXIT ? EXIT_OK : EXIT_TROUBLE;
    if (parsed == OPTIONS_OK && arguments_check_count(program.name, argc - rest, 0, DISKS_MAX) &&
        read_token(path, &token))
        result = job_run(join, &o, BY_HAND("start 'larder server' with '--token FILE'"),
                         argv + rest, (size_t)(argc - rest));
    options_free(&program);
    return result;
}
