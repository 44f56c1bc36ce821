/* Decides whether a machine with empty directories joins a store or creates one. */
#include "tools/larder/server/joining/founding.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "common/access/secret.h"
#include "common/base/alloc.h"
#include "common/base/files/file_advice.h"
#include "common/base/hashes/crypto.h"
#include "common/base/loop.h"
#include "common/base/notify.h"
#include "common/base/text.h"
#include "common/format/network/address.h"
#include "common/http/client/http_fetch.h"
#include "common/http/http_tls.h"
#include "common/protocol/headers.h"
#include "tools/larder/server/disks/directories.h"
#include "tools/larder/server/failover/etcd_program.h"
#include "tools/larder/server/failover/planner.h"
#include "tools/larder/server/failover/roster_client.h"
#include "tools/larder/server/joining/empty_reply.h"
#include "tools/larder/server/network/listed_name.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/processes/processes.h"
#include "tools/larder/server/security/certificates.h"
#include "tools/larder/server/security/security.h"
#include "tools/larder/terminal/output.h"

enum {
    ASK_EVERY_MS = 250,
    QUIET_MS = 3000, /* A shorter wait is not reported, because a peer may only be starting. */
    PROOF_SIZE = SHA256_HEX + 1
};

/* Why the machine is waiting for one peer. Two obstacles are the same if they have the same advice,
 * because the error of an unreachable peer varies from request to request. */
struct obstacle {
    const char *advice; /* A constant, or NULL. */
    uint64_t since_ms;
    bool is_reported;
};

/* What a peer has said about its store. Neither member is set if it has not responded. */
struct reply {
    struct roster *roster;
    bool is_empty;
};

struct search {
    struct machine *machine;
    const struct peers *peers;
    const struct peer *self;
    char proof[PROOF_SIZE]; /* This machine's value of HEADER_NO_STORE. */
    struct roster *roster;  /* That of the store to join, or NULL. */
    struct reply replies[PEERS_MAX];
    struct obstacle obstacles[PEERS_MAX];
};

static bool uses_tls(const struct machine *machine)
{
    return machine->is_new ? machine->options->tls != OPTION_OFF : machine->members->tls;
}

static bool derives_ca(const struct machine *machine)
{
    return uses_tls(machine) && !machine->members->settings[SETTING_TLS_CERT][0];
}

/* --- The token --- */

bool founding_derive_secrets(struct machine *machine)
{
    struct token *token = &machine->token;
    const char *path = machine->members->settings[SETTING_SECRET];
    char why[SECRET_WHY];
    token_free(token);
    token->tls = uses_tls(machine);

    if (!secret_setup(path, why)) {
        output_error("%s", why);
        return false;
    }
    if (durable_read(AT_FDCWD, path, &token->secret)) {
        output_file_error("cannot read", path, file_advice_unreadable(path, errno));
        return false;
    }

    if (derives_ca(machine) && !certificates_derive_ca(&token->ca, &token->ca_key)) {
        output_error("OpenSSL could not create a CA. Give 'larder server' your own certificate "
                     "with --tls-cert");
        return false;
    }
    return true;
}

bool founding_make_token(struct machine *machine, struct roster *roster)
{
    struct token *token = &machine->token;
    if (!roster) {
        output_error("cannot make the token, because the list of machines is invalid or too large");
        return false;
    }
    if (!founding_derive_secrets(machine)) {
        roster_free(roster);
        return false;
    }

    const struct roster_machine *founder = roster_find(roster, roster->founder);
    memcpy(token->store, roster->store, sizeof token->store);
    memcpy(token->master, (founder ? founder : roster->machines)->address, sizeof token->master);
    token->replicas = roster->replicas;
    token->fixed_replicas = roster->fixed_replicas;
    token->minio_root = roster->minio_root;
    token->minio_options = roster->minio_options;
    token->minio_openid = roster->minio_openid;
    token->minio_openid_full = roster->minio_openid_full;
    token->roster = roster;
    return true;
}

/* Counts the roster's machines, except those that the store has given up. A machine that is joining
 * knows no volumes yet, so it counts them all. */
static size_t count_machines(const struct membership *members)
{
    size_t count = 0;
    for (size_t i = 0; members->roster && i < members->roster->count; i++)
        if (!members->volumes.count || !planner_is_gone(members, &members->roster->machines[i]))
            count++;
    return count;
}

void founding_warn(const struct machine *machine)
{
    size_t count = count_machines(machine->members);
    size_t listed = machine->options->peers.count;
    SCOPED_BUF ca = {}, key = {};

    if (listed && count > listed)
        output_error(
            "warning: the store has %zu machines, but --machines lists %zu. List them all, "
            "or a second store may be created if the listed ones lose their disks",
            count, listed);

    if (listed && machine->token.ca_key.len && certificates_derive_ca(&ca, &key) &&
        !certificates_signed_by(&machine->token.ca, &ca))
        output_error("warning: the store was not created with --machines and this cluster secret, "
                     "so a machine whose directories are empty needs --token to join it");
}

/* --- Preparing --- */

static size_t count_characters(const struct buf *text)
{
    size_t count = 0;
    for (size_t i = 0; i < text->len; i++)
        count += !isspace((unsigned char)text->data[i]);
    return count;
}

static bool check_options(struct machine *machine)
{
    const struct server_options *options = machine->options;
    bool needs_etcd = options->peers.count > 1;
    if (needs_etcd)
        etcd_program_examine(machine);

    if (needs_etcd && options->peers.count < ROSTER_SEATS)
        output_error(
            "on an empty machine, --machines needs at least three machines, because two cannot "
            "have failover. For "
            "a store of two, start one alone, and add the other with 'larder join' or --token");
    else if (options->setup_only || options->sole_master)
        output_error(
            "--machines cannot join or create a store with --%s, because the machines must "
            "be running. Leave one of them out",
            options->setup_only ? "setup-only" : "sole-master");
    else if (needs_etcd && options->failover == OPTION_OFF)
        output_error("--machines needs failover, so leave out --no-failover");
    else if (needs_etcd && machine->etcd.problem[0])
        output_error("--machines needs failover, but %s", machine->etcd.problem);
    else if (count_characters(&machine->token.secret) < CA_SECRET_MIN)
        output_error("--machines needs a --secret of at least %d random characters. For a new "
                     "store, create one with 'openssl rand -hex 32'",
                     CA_SECRET_MIN);
    else
        return true;
    return false;
}

/* Computes the value of HEADER_NO_STORE that `peer` sends, from the cluster secret and the list of
 * machines. The proof includes the peer's own address, so that a machine cannot respond for another
 * whose name still leads to it. */
static bool make_proof(const struct peers *peers, const struct peer *peer, char proof[PROOF_SIZE])
{
    SCOPED_BUF text = {};
    unsigned char key[SECRET_DERIVED_SIZE], digest[SHA256_SIZE];
    buf_adds(&text, peer->address);
    for (size_t i = 0; i < peers->count; i++)
        buf_addf(&text, " %s", peers->list[i].address);

    bool ok = secret_derive("no store", key) &&
              crypto_hmac(CRYPTO_SHA256, key, sizeof key, text.data, text.len, digest);
    if (ok)
        hex_encode(proof, digest, sizeof digest);
    else
        output_error("cannot derive a key from the cluster secret, because OpenSSL has failed");
    return ok;
}

static bool load_given_certificate(struct membership *members)
{
    char *cert = members->settings[SETTING_TLS_CERT], *key = members->settings[SETTING_TLS_KEY];
    char *ca = security_given_ca(members), why[HTTP_TLS_WHY_SIZE];
    bool ok = http_tls_setup(&(struct http_tls_files){cert, *key ? key : NULL, ca}, why);
    if (!ok)
        output_error("%s", why);
    return ok;
}

static bool load_certificate(const struct search *search)
{
    const struct machine *machine = search->machine;
    if (!uses_tls(machine))
        return true;
    if (!derives_ca(machine))
        return load_given_certificate(machine->members);

    SCOPED_BUF pem = {};
    if (certificates_issue(&machine->token.ca, &machine->token.ca_key, search->self->host, &pem))
        return master_client_load_certificate(&pem);
    output_error("OpenSSL could not issue a certificate for %s", search->self->host);
    return false;
}

/* --- Asking the peers --- */

/* Returns the advice for the failure of the last request. */
static const char *advise(const struct machine *machine)
{
    int status = http_fetch_status(machine->fetcher);
    if (status == 401 || status == 403 ||
        http_fault_is_rejection(http_fetch_fault(machine->fetcher)))
        return "Check that all machines have the same --secret and the same TLS options";
    if (http_fetch_fault(machine->fetcher) == HTTP_FAULT_NAME)
        return "Check the spelling in --machines, and the name service";
    return status ? "See the log there" : "Start 'larder server' there, or check the network";
}

/* Says why the machine is waiting for the peer, once the same obstacle has lasted for QUIET_MS. */
static void report(struct search *search, const struct peer *peer, const char *why,
                   const char *advice)
{
    struct obstacle *obstacle = &search->obstacles[peer - search->peers->list];
    if (!obstacle->advice || strcmp(obstacle->advice, advice) != 0)
        *obstacle = (struct obstacle){.advice = advice, .since_ms = loop_now_ms()};

    if (obstacle->is_reported || loop_now_ms() - obstacle->since_ms < QUIET_MS)
        return;
    obstacle->is_reported = true;
    output_error("waiting for %s: %s. %s", peer->address, why, advice);
}

/* Returns whether the peer seems to run volume servers, but no master. Call it after a request to
 * the peer. Its first volume probably has the same port as here. */
static bool runs_only_volumes(const struct machine *machine, const struct peer *peer)
{
    return http_fetch_fault(machine->fetcher) == HTTP_FAULT_PORT_CLOSED &&
           peer->port == machine->port &&
           network_accepts(peer->host, machine->options->volume_port);
}

/* Returns true if the peer has proved that it has no store. Sets `*roster` if it has one. */
static bool ask_peer(struct search *search, const struct peer *peer, struct roster **roster)
{
    struct machine *machine = search->machine;
    char expected[PROOF_SIZE];
    bool responded;

    *roster = roster_client_fetch(machine, peer->address, &responded);
    const char *proof = http_fetch_status(machine->fetcher) == 503
                            ? http_fetch_header(machine->fetcher, HEADER_NO_STORE)
                            : NULL;
    if (proof && make_proof(search->peers, peer, expected) && strcmp(proof, expected) == 0)
        return true;

    enum http_fault fault = http_fetch_fault(machine->fetcher);
    if (proof)
        report(search, peer, "it has no store either, but was given other options",
               "Give all machines the same --machines and --secret");
    else if (derives_ca(machine) &&
             (fault == HTTP_FAULT_CERTIFICATE || fault == HTTP_FAULT_OTHER_STORE))
        report(search, peer, "its certificate does not fit its name or this cluster secret",
               advise(machine));
    else if (runs_only_volumes(machine, peer))
        report(search, peer, "it has a store, but runs no master",
               "If this machine had the only master, use 'larder join', or add --token and "
               "--replace; see 'Replace a "
               "machine' in larder-disks(7)");
    else if (!*roster)
        report(search, peer, master_client_why(machine), advise(machine));
    return false;
}

static bool has_machine(const struct roster *roster, const struct peer *peer)
{
    for (size_t i = 0; i < roster->count; i++)
        if (address_same(roster->machines[i].address, peer->address))
            return true;
    return false;
}

bool founding_fetch_token(struct machine *machine)
{
    const struct peers *peers = &machine->options->peers;
    struct membership *members = machine->members;
    const struct peer *self =
        peers_find_self(peers, machine->options->port, members->settings[SETTING_ADVERTISE],
                        members->settings[SETTING_LISTEN]);
    members->tls = uses_tls(machine);

    if (!self)
        return false;
    if (!founding_derive_secrets(machine))
        return false;
    if (!master_client_open(machine))
        return false;
    if (members->tls && !derives_ca(machine) && !load_given_certificate(members))
        return false;

    for (size_t i = 0; i < peers->count; i++) {
        bool responded;
        struct roster *roster = roster_client_fetch(machine, peers->list[i].address, &responded);
        if (roster && has_machine(roster, self))
            return founding_make_token(machine, roster);
        roster_free(roster);
    }
    return false;
}

/* Returns whether peer `i` has, or may have, another store than the one with this roster. A peer
 * that has not responded counts as outside unless the roster lists it. */
static bool is_outside(const struct search *search, size_t i, const struct roster *roster)
{
    const struct peer *peer = &search->peers->list[i];
    const struct reply *reply = &search->replies[i];
    if (peer == search->self || reply->is_empty)
        return false;
    return reply->roster ? strcmp(reply->roster->store, roster->store) != 0
                         : !has_machine(roster, peer);
}

/* Returns 0 if the machine must not join the store that has this roster, and otherwise a rank.
 * A store that knows the machine ranks highest, and then one with more of the peers.
 *
 * A peer outside the store may belong to one that knows the machine, even if it does not respond.
 * A store that does not know the machine therefore needs more peers than are outside. */
static size_t rank_store(const struct search *search, const struct roster *roster)
{
    size_t inside = 0, outside = 0;
    for (size_t i = 0; i < search->peers->count; i++) {
        if (is_outside(search, i, roster))
            outside++;
        else
            inside += &search->peers->list[i] != search->self && !search->replies[i].is_empty;
    }

    if (has_machine(roster, search->self))
        return PEERS_MAX + inside;
    return inside > outside ? inside : 0;
}

/* Returns the reply with the store to join, or NULL if there is none, or if two rank equally. */
static struct reply *choose_store(struct search *search)
{
    struct reply *best = NULL;
    size_t best_rank = 0;
    bool is_tied = false;
    for (size_t i = 0; i < search->peers->count; i++) {
        struct reply *reply = &search->replies[i];
        size_t rank = reply->roster ? rank_store(search, reply->roster) : 0;
        if (rank > best_rank) {
            best = reply;
            best_rank = rank;
            is_tied = false;
        } else if (best && reply->roster && rank == best_rank) {
            is_tied |= strcmp(reply->roster->store, best->roster->store) != 0;
        }
    }
    return is_tied ? NULL : best;
}

/* Says why the machine does not join the store of peer `at`. */
static void report_store(struct search *search, size_t at)
{
    const struct peer *peers = search->peers->list;
    const struct roster *roster = search->replies[at].roster;
    if (has_machine(roster, search->self)) {
        report(search, &peers[at], "its store knows this machine, but so does another",
               "Stop the machines of the wrong store, and remove them from --machines");
        return;
    }

    SCOPED_BUF why = {};
    const char *before = "its store does not know this machine, which may belong to a store on ";
    for (size_t i = 0; i < search->peers->count; i++)
        if (is_outside(search, i, roster)) {
            buf_addf(&why, "%s%s", before, peers[i].address);
            before = ", ";
        }

    report(
        search, &peers[at], buf_text(&why),
        "Start 'larder server' on every listed machine, and remove retired ones from "
        "--machines. To join a store without waiting, add '--token FILE' with the file "
        "security/token from one of its machines, or use 'larder join' for the package's service");
}

/* Asks each peer once, and returns true if the machine can join a store or create one.
 * `search->roster` is then that of the store to join, or NULL to create one. */
static bool ask_peers(struct search *search)
{
    const struct peers *peers = search->peers;
    size_t empty = 1; /* This machine has no store either. */

    for (size_t i = 0; i < peers->count; i++) {
        struct reply *reply = &search->replies[i];
        reply->is_empty = false;
        if (&peers->list[i] != search->self)
            reply->is_empty = ask_peer(search, &peers->list[i], &reply->roster);
        empty += reply->is_empty;
    }

    const struct reply *chosen = choose_store(search);
    search->roster = chosen ? chosen->roster : NULL;
    for (size_t i = 0; i < peers->count && !chosen; i++)
        if (search->replies[i].roster)
            report_store(search, i);

    /* Only the chosen roster is kept. */
    for (size_t i = 0; i < peers->count; i++) {
        struct reply *reply = &search->replies[i];
        if (reply != chosen)
            roster_free(reply->roster);
        reply->roster = NULL;
    }

    bool may_create = empty == peers->count && search->self == peers->list;
    return chosen || may_create;
}

/* Asks the peers until the machine can join or create a store. If that takes a while, the service
 * manager is told that the machine has started, so that whoever is waiting for that can start the
 * next machine. */
static enum founding_end await_peers(struct search *search)
{
    const struct machine *machine = search->machine;
    struct processes *processes = processes_new();
    struct empty_reply *reply = NULL;
    if (processes)
        reply = empty_reply_start(machine->members->settings[SETTING_LISTEN], machine->port,
                                  uses_tls(machine), search->proof);
    enum founding_end end = reply ? FOUNDING_DECIDED : FOUNDING_FAILED;

    uint64_t began_ms = loop_now_ms();
    bool has_said = false;
    while (end == FOUNDING_DECIDED && !ask_peers(search)) {
        if (!has_said && loop_now_ms() - began_ms >= QUIET_MS) {
            has_said = true;
            say("This machine has no store yet. It joins that of another machine in --machines, or "
                "waits until all have responded that they have none.\n");
            (void)output_flush();
            notify_manager("READY=1");
        }

        if (!processes_wait(processes, ASK_EVERY_MS))
            end = FOUNDING_STOPPED;
        else if (directories_have_changed(machine))
            end = FOUNDING_MOUNTED;
    }

    empty_reply_stop(reply);
    if (processes)
        processes_free(processes);
    return end;
}

/* --- Deciding --- */

static bool prepare_new_store(struct machine *machine)
{
    struct membership *members = machine->members;
    if (machine->options->replace.count) {
        output_error("--replace: none of the machines has a store, so there is nothing to refill "
                     "the directories from. Mount their disks");
        return false;
    }

    token_free(&machine->token);
    members->awaits_cluster = machine->options->peers.count > 1;
    if (members->awaits_cluster)
        members->replicas = AUTOMATIC_REPLICAS_MAX;
    return true;
}

static enum founding_end search_store(struct search *search)
{
    struct machine *machine = search->machine;
    struct membership *members = machine->members;
    if (!founding_derive_secrets(machine) || !check_options(machine))
        return FOUNDING_REFUSED;

    search->self = listed_name_require(machine);
    if (!search->self)
        return FOUNDING_FAILED;

    members->tls = uses_tls(machine);
    if (!make_proof(search->peers, search->self, search->proof))
        return FOUNDING_FAILED;
    if (!master_client_open(machine))
        return FOUNDING_FAILED;
    if (!load_certificate(search))
        return FOUNDING_FAILED;

    enum founding_end end = await_peers(search);
    if (end != FOUNDING_DECIDED)
        return end;

    bool ok;
    if (search->roster)
        ok = founding_make_token(machine, search->roster);
    else
        ok = prepare_new_store(machine);
    return ok ? FOUNDING_DECIDED : FOUNDING_FAILED;
}

enum founding_end founding_decide(struct machine *machine)
{
    struct search *search = xcalloc(1, sizeof *search);
    search->machine = machine;
    search->peers = &machine->options->peers;
    enum founding_end end = search_store(search);
    free(search);
    return end;
}

bool founding_is_cofounder(const struct machine *machine)
{
    const struct roster *roster = machine->members->roster;
    return machine->is_new && roster && roster->awaits_cluster && !roster->remembers_options &&
           roster->count < machine->options->peers.count;
}
