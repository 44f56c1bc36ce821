/* The table of what each state of trust allows. See trust.h. */
#include "master/index/trust.h"

#include <stdio.h>

#include "common/access/accounts/account_merge.h"
#include "master/config.h"
#include "master/context.h"
#include "master/index/index.h"

enum permission {
    READ = 1,      /* Serve the keys that the index has. */
    BELIEVE = 2,   /* Do so without asking the volumes. */
    MISS = 4,      /* Say that other keys do not exist. */
    LIST = 8,      /* Serve listings. */
    WRITE = 16,    /* Change keys for clients. */
    MAINTAIN = 32, /* Run the background jobs. */
    ASSUME = 64,   /* Serve an object that the volumes can neither confirm nor rule out. */
    JUDGE = 128,   /* Claim disks, and decide which volumes are stale. */
    EVERYTHING = 255,
    /* The votes never withhold these. */
    BASIC = BELIEVE | MAINTAIN | ASSUME | JUDGE
};

#define WRONG_INDEX_ADVICE                                                                         \
    "Use that store's index: is --db right? If it is lost, 'larder rebuild' recreates it; see "    \
    "larder-recovery(7). If the volume was named by mistake, run 'larder remove-volume --lost "    \
    "HOST:PORT', which leaves its files alone"
#define RESTORED_CAUSE                                                                             \
    "the index was restored from a backup or is an outdated copy, so it does not know what was "   \
    "written, replaced or deleted since"
#define RESTORED_ADVICE                                                                            \
    "If you have a newer index, restart this master with it. Otherwise, run 'larder verify "       \
    "--repair'"

static const struct {
    unsigned allows;
    const char *cause, *advice;
} states[TRUST_STATES] = {
    [TRUST_FULL] = {EVERYTHING, NULL, NULL},
    /* A write waits for the claims on the disks (objects/edit.c), so it need not be refused. */
    [TRUST_CHECKING] = {BASIC | WRITE, "the volumes have not confirmed this master's index yet",
                        "Try again, or see 'larder status'"},
    [TRUST_NO_QUORUM] = {BASIC | READ | LIST,
                         "fewer than half of the volumes have responded since the master started, "
                         "so it cannot tell whether its index is the latest",
                         "Start the other volumes. If one is gone for good, run 'larder "
                         "remove-volume --lost HOST:PORT'"},
    [TRUST_UNCONFIRMED] = {BASIC | READ | WRITE,
                           "the index is empty and most of its volumes have not responded, so it "
                           "cannot tell which objects exist",
                           "Start or add the volumes. If this is a new store, writing any object "
                           "also ends this state"},
    [TRUST_MIXED] = {BASIC | READ | WRITE,
                     "a volume belongs to another store, so this index may lack objects that exist",
                     WRONG_INDEX_ADVICE},
    [TRUST_NO_VOLUME] = {BASIC, "the index is new, and no volume has accepted it yet",
                         "Start a volume, and add it with 'larder add-volume HOST:PORT' unless it "
                         "registers itself. If the store had volumes before, this is not its "
                         "index: is --db right? See larder-recovery(7)"},
    [TRUST_OTHER_STORE] = {BASIC, "the index is empty, but a volume belongs to another store",
                           WRONG_INDEX_ADVICE},
    [TRUST_SUPERSEDED] = {BASIC,
                          "a master with a newer copy of this index has taken over the volumes",
                          "Stop this master, and use the one that has the newer index"},
    [TRUST_SHARD_GONE] = {BASIC,
                          "the volumes say that this shard was removed, or that the store was "
                          "rebuilt without it",
                          "Stop this master. To use it again, start it with an empty --db and "
                          "--join URL"},
    [TRUST_MARKING] = {EVERYTHING & ~WRITE, NULL, NULL},
    [TRUST_OUTDATED] = {READ, RESTORED_CAUSE, RESTORED_ADVICE},
    [TRUST_RESTORED] = {READ | LIST | ASSUME, RESTORED_CAUSE, RESTORED_ADVICE},
};

/* This advice replaces the usual one under `larder server`, which has no --db, and where giving up
 * a machine can end failover. */
#define SERVER_INDEX_ADVICE                                                                        \
    "Start all machines of the store, with all their disks mounted. If every index is lost, see "  \
    "larder-recovery(7)"
static const char *const server_advice[TRUST_STATES] = {
    [TRUST_NO_QUORUM] = "Start the other machines, and mount their disks. If one is gone for good, "
                        "see larder-disks(7)",
    [TRUST_UNCONFIRMED] = SERVER_INDEX_ADVICE,
    [TRUST_MIXED] = SERVER_INDEX_ADVICE,
    [TRUST_NO_VOLUME] = SERVER_INDEX_ADVICE,
    [TRUST_OTHER_STORE] = SERVER_INDEX_ADVICE,
};

enum trust_state trust_voted(const struct master *master)
{
    enum trust_state state = (enum trust_state)master->trust.voted;
    return state == TRUST_UNCONFIRMED && master->trust.written ? TRUST_FULL : state;
}

/* Returns the state that the stored mark leads to. */
static enum trust_state marked(const struct master *master)
{
    /* This flag is read first, because it is cleared only after the mark has been set. */
    bool marking = master->trust.marking;
    if (index_restored(master->index))
        return index_outdated(master->index) ? TRUST_OUTDATED : TRUST_RESTORED;
    return marking ? TRUST_MARKING : TRUST_FULL;
}

static bool allows(const struct master *master, enum permission permission)
{
    return states[trust_voted(master)].allows & states[marked(master)].allows & permission;
}

bool trust_may_read(const struct master *master)
{
    return allows(master, READ);
}

bool trust_must_confirm(const struct master *master)
{
    return !allows(master, BELIEVE);
}

bool trust_may_serve_in_doubt(const struct master *master)
{
    return allows(master, ASSUME);
}

enum status trust_miss(const struct master *master)
{
    return allows(master, MISS) ? ST_NOT_FOUND : ST_LAGGING;
}

bool trust_may_list(const struct master *master)
{
    return allows(master, LIST);
}

enum status trust_check_write(const struct master *master)
{
    if (!(states[marked(master)].allows & WRITE))
        return ST_READ_ONLY;
    if (master->config->founding)
        return ST_UNAVAILABLE;
    return states[trust_voted(master)].allows & WRITE ? ST_OK : ST_UNAVAILABLE;
}

bool trust_may_maintain(const struct master *master)
{
    return allows(master, MAINTAIN);
}

bool trust_may_judge_volumes(const struct master *master)
{
    return allows(master, JUDGE);
}

bool trust_needs_reconciling(const struct master *master)
{
    return index_restored(master->index);
}

bool trust_is_accepted(const struct master *master)
{
    return master->trust.accepted;
}

/* The advice depends on whether `larder server` runs this master. The roster cannot show that,
 * because an empty index has none. But only `larder server` gives --credentials-role. */
const char *trust_explain(const struct master *master, enum trust_state state, const char **advice)
{
    bool is_supervised = master->config->credentials_role != SOURCE_SEPARATE;
    *advice = is_supervised && server_advice[state] ? server_advice[state] : states[state].advice;
    return states[state].cause;
}

/* If both the votes and the mark restrict the index, the one that restricts it more is named. */
const char *trust_why(const struct master *master, char text[TRUST_WHY])
{
    enum trust_state voted = trust_voted(master);
    enum trust_state mark = marked(master);
    enum trust_state state = states[mark].cause && states[voted].allows & READ ? mark : voted;

    const char *advice, *cause = trust_explain(master, state, &advice);
    if (!cause)
        return NULL;
    (void)snprintf(text, TRUST_WHY, "%s. %s", cause, advice);
    return text;
}

void trust_set_voted(struct master *master, enum trust_state state)
{
    master->trust.voted = state;
}

void trust_note_accepted(struct master *master)
{
    master->trust.accepted = true;
}

void trust_note_write(struct master *master)
{
    if (!master->trust.written) /* Storing it every time would make the cores share a cache line. */
        master->trust.written = true;
}

bool trust_would_be_outdated(const struct master *master)
{
    return !master->trust.accepted && !trust_needs_reconciling(master);
}

bool trust_begin_marking(struct master *master)
{
    if (!trust_would_be_outdated(master))
        return false;

    bool was_marking = atomic_exchange(&master->trust.marking, true);
    return !was_marking;
}

void trust_end_marking(struct master *master)
{
    master->trust.marking = false;
}
