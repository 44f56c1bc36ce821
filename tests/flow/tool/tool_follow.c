/*
 * Tests when `larder follow` withholds deletions and overwrites. Each story is a list of words, in
 * which "a1b2" stands for the keys a and b with the contents 1 and 2.
 *
 *   put:a1 delete:a unlink:a   A client changes objects.
 *   start, stop                The command begins or ends as a service.
 *   synced:a1                  TARGET gets exactly these objects, and the stamp is updated.
 *   held:a1                    The same, but the stamp ages, and --once fails.
 *   refused:a1                 The same, but the command stops with status 2.
 *   --OPTION                   The next run has this option.
 *   advises:N                  The last message has advised --allow-deletions N.
 *   +NAME, -NAME               A circumstance begins or ends; see has() in follow_fixture.h.
 *   after:POINT:WORD,WORD      The words take effect in the middle of the command; see happened().
 *
 * Unless the service is running, "synced", "held" and "refused" each run the command with --once.
 * change_store() and change_machine() define the other words.
 *
 * The command copies the store SOURCE to TARGET with rclone. It follows the store's events, and
 * sometimes compares complete listings. It deletes or overwrites a copy freely only if the store's
 * lineage proves that the store descends from the one that was copied. The lineage has the IDs of
 * the store and its index, the epoch (one run of a master) and the number of the last change. The
 * command saves the last lineage in a file, the history. The stamp is the file of --stamp, whose
 * age shows how far the copy is behind.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>

#include "common/base/log.h"
#include "tests/flow/tool/follow_fixture.h"
#include "tests/unit/fake.h"
#include "tools/larder/follow/follow_source.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define COPIED  "put:a1b1c1 synced:a1b1c1 "
#define RUNNING "put:a1b1c1 start synced:a1b1c1 "
/* The store and the follower's machine return from one snapshot, which lacks a2, or a2 and d1. */
#define LOST_A  COPIED "snapshot put:a2 synced:a2b1c1 rollback revert reboot "
#define LOST_AD COPIED "snapshot put:a2d1 synced:a2b1c1d1 rollback revert reboot "

struct story {
    const char *name, *words;
};

/* The lineage is unbroken, so the copy follows every change. */
static const struct story unbroken[] = {
    {"changes between runs", COPIED "put:a2d1 delete:b synced:a2c1d1"},
    {"events need no comparison",
     RUNNING "+source-list-fails put:a2d1 delete:b unlink:c synced:a2d1"},
    {"the last event of a key counts", RUNNING "delete:a put:a2b2 delete:b synced:a2c1"},
    {"a deletion needs a 404", RUNNING "delete:a +events-lost put:a1 synced:a1b1c1"},
    {"missed events", RUNNING "+events-lost put:a2 delete:b missed synced:a2c1"},
    {"an encoded name causes a comparison",
     RUNNING "+events-lost delete:b -events-lost event:/b/%01 synced:a1c1"},
    {"the daily comparison", RUNNING "+events-lost delete:b pause:86400 synced:a1c1"},
    {"only the MD5 differs", COPIED "+equal-times put:a2 synced:a2b1c1"},
    {"only the time differs", COPIED "+no-md5s put:a2 synced:a2b1c1"},
    {"the master restarts", COPIED "restart restart delete:a synced:b1c1"},
    {"a shard restarts", "shards:12 " COPIED "shard:2 restart delete:a synced:b1c1"},
    {"shards change while the service runs",
     RUNNING "pause:30 shards:12 +events-lost delete:a missed synced:b1c1 "
             "shards:2 delete:b missed synced:c1"},
    {"a long copy outlasts the master",
     RUNNING "+slow-rclone after:transfer-start:+lineage-fails put:d1 held:a1b1c1d1"},
    {NULL, NULL}};

/* A request or a run of rclone fails. */
static const struct story failures[] = {
    {"no lineage", COPIED "put:a2 delete:b +lineage-fails held:a1b1c1 -lineage-fails synced:a2c1"},
    {"no lineage for a batch", RUNNING "+lineage-fails held:a1b1c1 put:a2 delete:b held:a1b1c1"},
    {"no lineage after the listings",
     COPIED "delete:b after:target-list:+lineage-fails held:a1b1c1"},
    {"no lineage before a transfer",
     COPIED "delete:b put:a2 after:transfer-start:+lineage-fails held:a1c1"},
    {"no end of the last epoch",
     COPIED "restart delete:b +epoch-fails held:a1b1c1 -epoch-fails synced:a1c1"},
    {"the index may lack keys", COPIED "delete:b put:d1 +index-incomplete held:a1b1c1"},
    {"the probe gets 500", COPIED "delete:b +get-fails held:a1b1c1"},
    {"the probe times out", COPIED "delete:b +get-times-out held:a1b1c1"},
    {"the master's listing fails", COPIED "delete:b +survey-fails held:a1b1c1"},
    {"SOURCE cannot be listed", COPIED "delete:b +source-list-fails held:a1b1c1"},
    {"TARGET cannot be listed", COPIED "delete:b +target-list-fails held:a1b1c1"},
    {"deletions fail",
     RUNNING "+delete-fails put:a2 delete:b held:a2b1c1 -delete-fails synced:a2c1"},
    {"copies fail", RUNNING "+copy-fails put:a2 delete:b held:a1c1 -copy-fails synced:a2c1"},
    {"an impossible key", COPIED "+impossible-key put:a2 held:a2b1c1"},
    {"an impossible key is written", RUNNING "+impossible-key event:/b/x//y held:a1b1c1"},
    {"the differences are unknown", LOST_A "+dry-run-fails held:a2b1c1"},
    {"the times in SOURCE are unknown", LOST_A "+source-times-fail held:a2b1c1"},
    {"the times in TARGET are unknown", LOST_A "+target-times-fail held:a2b1c1"},
    {"the listings lack times", LOST_A "+no-times held:a2b1c1"},
    {NULL, NULL}};

/* The lineage shows that the store may have lost changes. */
static const struct story broken[] = {
    {"a rebuild", COPIED "rebuild put:a2d1 delete:bc held:a1b1c1d1 advises:2 held:a1b1c1d1"},
    {"even a newer object is withheld", COPIED "rebuild put:a2 held:a1b1c1 advises:1 held:a1b1c1"},
    {"only the MD5 differs", COPIED "rebuild +equal-times put:a2 held:a1b1c1"},
    {"only the time differs", COPIED "rebuild +no-md5s put:a2 held:a1b1c1"},
    {"a reconciliation", COPIED "reconcile put:a2 held:a1b1c1"},
    {"another store", COPIED "replace put:a2b2c2 held:a1b1c1"},
    {"another store after an old master",
     COPIED "+old-master synced:a1b1c1 -old-master replace put:a2b2c2 held:a1b1c1"},
    {"a restored index", COPIED "restore put:a2d1 held:a1b1c1"},
    {"a restored shard", "shards:12 " COPIED "shard:2 restore put:d1 held:a1b1c1"},
    {"the first shard is rebuilt", "shards:12 " COPIED "rebuild put:a2 held:a1b1c1"},
    {"the last shard is rebuilt", "shards:12 " COPIED "shard:2 rebuild put:a2 held:a1b1c1"},
    {"a rollback by one change",
     COPIED "snapshot put:a2 synced:a2b1c1 rollback put:a3a4 held:a2b1c1"},
    {"a rollback to an earlier epoch",
     COPIED "snapshot restart put:a2 synced:a2b1c1 rollback put:a3a4 held:a2b1c1"},
    {"a rollback within an epoch", COPIED "snapshot put:a2 synced:a2b1c1 rewind held:a2b1c1"},
    {"a rollback of a write that was copied late",
     COPIED "snapshot after:transfer-start:put:d1 synced:a1b1c1d1 rollback held:a1b1c1d1"},
    {"nothing was lost", COPIED "rebuild put:d1 synced:a1b1c1d1 delete:a synced:b1c1d1"},
    {"the objects are brought back",
     RUNNING "rebuild delete:a held:a1b1c1 put:a1 synced:a1b1c1 delete:a synced:b1c1"},
    {"batches only add", RUNNING "+source-list-fails rebuild put:a2d1 delete:b held:a1b1c1d1"},
    {"a rollback without events", RUNNING "snapshot put:a2 synced:a2b1c1 rollback held:a2b1c1"},
    {"no other key is followed",
     RUNNING "rebuild delete:a held:a1b1c1 put:b2 delete:c held:a1b1c1"},
    {"a reboot does not help",
     COPIED "rebuild put:a2 held:a1b1c1 reboot restart put:b2 held:a1b1c1"},
    {"an old master does not help", COPIED "rebuild put:a2 held:a1b1c1 +old-master held:a1b1c1"},
    {"a rebuild during a comparison", COPIED "delete:a after:target-list:rebuild held:a1b1c1"},
    {"a rebuild during a long copy",
     COPIED "+slow-rclone after:transfer-start:rebuild,put:a2 held:a1b1c1"},
    {"a rebuild between two transfers",
     COPIED "delete:b after:transfer-start:rebuild,put:a2 held:a1c1"},
    {"a rollback during a short copy",
     COPIED "snapshot put:a2 synced:a2b1c1 after:transfer-start:rollback held:a2b1c1"},
    {"a corrupt history", COPIED "corrupt put:a2 held:a1b1c1"},
    {"a history that could not be saved",
     COPIED "snapshot +disk-full put:a2 synced:a2b1c1 -disk-full rollback held:a2b1c1"},
    {"the history is saved once there is space",
     RUNNING "+disk-full put:a2 synced:a2b1c1 -disk-full synced:a2b1c1 stop delete:a synced:b1c1"},
    {NULL, NULL}};

/* Nothing proves or disproves the descent, so the listings and the objects' times must decide. */
static const struct story unknown[] = {
    {"a stale copy", COPIED "forget put:a2b2c2d1 synced:a2b2c2d1 delete:a synced:b2c2d1"},
    {"an old object shows the store's age", COPIED "forget +new-bucket put:a2 synced:a2b1c1"},
    {"an extra object", COPIED "forget delete:a put:b2d1 held:a1b1c1d1 advises:1"},
    {"a newer copy", COPIED "snapshot put:a2 synced:a2b1c1 rollback forget held:a2b1c1"},
    {"copies that are older than the store", COPIED "forget replace put:a2b2c2 held:a1b1c1"},
    {"no other key is followed",
     COPIED "forget delete:a start held:a1b1c1 put:b2 delete:c held:a1b1c1"},
    {"nor after a reboot",
     COPIED "forget delete:a held:a1b1c1 reboot restart start held:a1b1c1 put:b2 held:a1b1c1"},
    {"a deletion that the watch has reported",
     COPIED "forget +source-list-fails start held:a1b1c1 delete:a held:a1b1c1 "
            "-source-list-fails synced:b1c1"},
    {"a later write cancels a reported deletion",
     COPIED "forget +source-list-fails start delete:a held:a1b1c1 put:a2 held:a1b1c1 "
            "+events-lost delete:a -source-list-fails held:a1b1c1"},
    {"a reported write beats the clocks",
     "+clock-ahead " COPIED "forget after:source-list:put:a2 synced:a2b1c1"},
    {"a shard joins between runs", COPIED "shards:12 delete:a held:a1b1c1"},
    {"a shard leaves between runs", "shards:12 " COPIED "shards:1 delete:a held:a1b1c1"},
    {"a shard joins during a long gap",
     RUNNING "pause:60 shards:12 +events-lost delete:a missed held:a1b1c1"},
    {"no shard remains", RUNNING "shards:2 +events-lost delete:a missed held:a1b1c1"},
    {"an old master", "+old-master " COPIED "put:a2 synced:a2b1c1 delete:a held:a2b1c1"},
    {"an old master's events", "+old-master " RUNNING "delete:a synced:b1c1"},
    {"an old master's daily comparison",
     "+old-master " RUNNING "+events-lost delete:a pause:86400 held:a1b1c1"},
    {"an old master's events after a gap",
     "+old-master " RUNNING "replace missed put:a2 held:a1b1c1"},
    {"an old master of another store", COPIED "+old-master replace put:a2b2c2 held:a1b1c1"},
    {"the master lists few of the keys", COPIED "+master-lists-a put:d1 delete:b held:a1b1c1d1"},
    {"the master lists half of the keys", COPIED "+master-lists-a delete:b synced:a1c1"},
    {"rclone lists few of the keys", COPIED "+master-lists-all put:d1 delete:b held:a1b1c1d1"},
    {"rclone lists half of the keys", COPIED "+master-lists-all put:d1e1 delete:b synced:a1c1d1e1"},
    {"the listings begin to disagree",
     RUNNING "+master-lists-all +events-lost delete:b missed held:a1b1c1"},
    {"a comparison ends the disagreement",
     "+master-lists-all " RUNNING "+source-list-fails delete:b synced:a1c1"},
    {NULL, NULL}};

/* The follower's machine has rebooted, so its history may have been rolled back with the store. */
static const struct story reboots[] = {
    {"only the follower reboots", COPIED "reboot delete:a synced:b1c1"},
    {"the master restarts later",
     COPIED "reboot start synced:a1b1c1 restart +events-lost delete:a missed synced:b1c1"},
    {"both restart, with a stale copy",
     COPIED "reboot restart put:a2 synced:a2b1c1 delete:a synced:b1c1"},
    {"the store is known, whatever its age",
     COPIED "reboot restart +new-bucket put:a2b2c2 synced:a2b2c2"},
    {"both restart, with a deletion", COPIED "reboot restart delete:a held:a1b1c1"},
    {"the first shard restarts", "shards:12 " COPIED "reboot restart delete:a held:a1b1c1"},
    {"only the MD5 differs", LOST_A "+equal-times held:a2b1c1"},
    {"only the time differs", LOST_A "+no-md5s held:a2b1c1"},
    {"a lost version is rewritten", LOST_A "held:a2b1c1 put:a3 held:a2b1c1"},
    {"a lost key is rewritten", COPIED "reboot restart delete:a held:a1b1c1 put:a2 held:a1b1c1"},
    {"no event ends the protection",
     LOST_AD "start held:a2b1c1d1 put:a3d3 held:a2b1c1d1 delete:ad held:a2b1c1d1"},
    {"many keys are withheld",
     "put:a1b1c1d1e1f1g1h1 synced:a1b1c1d1e1f1g1h1 reboot restart delete:abc put:d2e2f2g2 start "
     "held:a1b1c1d1e1f1g1h1 put:a3b3c3d3e3f3g3h3 held:a1b1c1d1e1f1g1h3"},
    {"batches follow the other keys",
     LOST_AD "start held:a2b1c1d1 +source-list-fails put:a3b2d3e1 delete:c held:a2b2d1e1"},
    {"comparisons follow the other keys",
     LOST_AD "start held:a2b1c1d1 +events-lost put:a3b2 delete:c held:a2b2d1 advises:1"},
    {"a key that TARGET lacked is followed",
     LOST_A "put:e1 start held:a2b1c1e1 put:e2 held:a2b1c1e2"},
    {"the follower restarts", LOST_A "held:a2b1c1 start held:a2b1c1 put:a3b2 held:a2b2c1"},
    {"both restart again",
     LOST_A "held:a2b1c1 reboot restart start held:a2b1c1 put:a3b2 held:a2b2c1"},
    {"nothing is followed until the keys are known",
     LOST_AD "+dry-run-fails start held:a2b1c1d1 put:a3b2 delete:c held:a2b1c1d1"},
    {"a key that changes during the search is withheld",
     LOST_AD "after:target-list:delete:a start held:a2b1c1d1"},
    {"a gap repeats the search",
     LOST_AD "+events-lost after:target-list:delete:a,missed start held:a2b1c1d1"},
    {"an encoded name repeats the search",
     LOST_AD "after:target-list:event:/b/%01,+events-lost,delete:a start held:a2b1c1d1"},
    {"a deletion hides the last difference",
     LOST_A "start held:a2b1c1 after:target-list:delete:a held:a2b1c1"},
    {"a gap hides the last difference",
     LOST_A "start held:a2b1c1 +events-lost after:target-list:delete:a,missed held:a2b1c1"},
    {"the store is emptied",
     LOST_A "start held:a2b1c1 +events-lost delete:abc refused:a2b1c1 advises:3"},
    {"a rebuild withholds every key",
     LOST_A "start held:a2b1c1 rebuild held:a2b1c1 put:b2 delete:c held:a2b1c1"},
    {"so do listings that disagree",
     LOST_A "start held:a2b1c1 +master-lists-all held:a2b1c1 put:b2 delete:c held:a2b1c1"},
    {"so does a new shard", LOST_A "shards:12 start held:a2b1c1 put:b2 held:a2b1c1"},
    {"a new doubt forgets the set",
     LOST_A "start held:a2b1c1 pause:60 shards:12 put:a2b2 held:a2b1c1"},
    {"the objects are brought back",
     LOST_AD "start held:a2b1c1d1 put:a2d1 synced:a2b1c1d1 delete:d synced:a2b1c1 stop "
             "reboot restart put:a3 synced:a3b1c1"},
    {"the copies are discarded", LOST_AD "held:a2b1c1d1 --allow-deletions=1 synced:a1b1c1"},
    {NULL, NULL}};

#define ALLOWED COPIED "rebuild delete:a --allow-deletions=1 synced:b1c1 "
#define EMPTIED COPIED "forget delete:abc --allow-empty synced: put:a1 "

/* The operator overrides the protection with --allow-deletions or --allow-empty. */
static const struct story options[] = {
    {"too few deletions, and then enough", COPIED
     "rebuild delete:ab put:c2 --allow-deletions=1 held:a1b1c1 --allow-deletions=2 synced:c2"},
    {"only overwrites", COPIED "rebuild put:a2 --allow-deletions=1 synced:a2b1c1"},
    {"a number applies once", ALLOWED
     "rebuild delete:b --allow-deletions=1 held:b1c1 advises:2 --allow-deletions=2 synced:c1"},
    {"a number is not spent by a longer one",
     COPIED "--allow-deletions=11 synced:a1b1c1 rebuild delete:a --allow-deletions=1 synced:b1c1"},
    {"a run without options renews it",
     ALLOWED "synced:b1c1 rebuild delete:b --allow-deletions=1 synced:c1"},
    {"a run with the other option does not",
     ALLOWED "--allow-empty synced:b1c1 rebuild delete:b --allow-deletions=1 held:b1c1"},
    {"it is left in a service", "--allow-deletions=9 " RUNNING "rebuild delete:a held:a1b1c1"},
    {"it does not cover a disaster after the start",
     COPIED "+source-list-fails --allow-deletions=9 start held:a1b1c1 rebuild delete:a "
            "-source-list-fails held:a1b1c1"},
    {"a failed listing does not spend it",
     COPIED "rebuild delete:a +target-list-fails --allow-deletions=1 held:a1b1c1 "
            "-target-list-fails --allow-deletions=1 synced:b1c1"},
    {"a corrupt history may have spent it",
     COPIED "corrupt delete:a --allow-deletions=1 held:a1b1c1"},
    {"both sides are empty", "synced:"},
    {"an empty store", COPIED "delete:abc refused:a1b1c1 advises:3 --allow-empty synced:"},
    {"a refusal leaves no trace",
     COPIED "delete:abc refused:a1b1c1 put:a2b2c2 reboot restart synced:a2b2c2"},
    {"clients empty the store", RUNNING "delete:abc synced:"},
    {"an empty store of unknown history", COPIED "forget delete:abc refused:a1b1c1"},
    {"a wiped store", COPIED "replace --allow-empty refused:a1b1c1 --allow-deletions=3 synced:"},
    {"a store is wiped under the service", "--allow-empty " RUNNING "replace refused:a1b1c1"},
    {"--allow-empty needs an empty store", COPIED "forget delete:a --allow-empty held:a1b1c1"},
    {"--allow-empty ends a doubt once",
     EMPTIED "--allow-deletions=1 synced:a1 reboot restart delete:a --allow-empty refused:a1"},
    {"--allow-empty is renewed", EMPTIED "synced:a1 reboot restart delete:a --allow-empty synced:"},
    {"--allow-empty lasts without a doubt",
     EMPTIED "--allow-empty synced:a1 delete:a --allow-empty synced:"},
    {NULL, NULL}};

/* --- Playing a story --- */

/* A service has settled after this many heartbeats, which outlast the longest pause for a retry. */
enum { TURNS = 10, HEARTBEAT_MS = 45 * 1000, CIRCUMSTANCES = 8 };

static struct {
    const char *name;
    char *rest; /* The words that remain. */
    char *option, *point, *deferred;
    const char *expected; /* The word that is to be checked next. */
    const char *circumstances[CIRCUMSTANCES];
    unsigned turns, epochs, shard;
    unsigned long advised;
    bool is_service, is_stopped;
    struct fake_store snapshot;
    struct buf saved_state;
} play;

static const char **find_circumstance(const char *name)
{
    for (size_t i = 0; i < CIRCUMSTANCES; i++)
        if (!strcmp(play.circumstances[i] ? play.circumstances[i] : "", name))
            return &play.circumstances[i];
    return NULL;
}

static bool has(const char *circumstance)
{
    return find_circumstance(circumstance) != NULL;
}

static void replace_circumstance(const char *old, const char *name)
{
    const char **slot = find_circumstance(old);
    ck_assert_ptr_nonnull(slot);
    *slot = name;
}

static bool is(const char *word, const char *verb)
{
    return strcspn(word, ":") == strlen(verb) && !strncmp(word, verb, strlen(verb));
}

static void change_objects(const char *event, const char *objects)
{
    while (*objects) {
        const char path[] = {'/', 'b', '/', *objects, 0};
        struct object *object = &world.store.objects[*objects++ - 'a'];
        *object = (struct object){.stored = now_s()};
        if (is(event, "put"))
            object->content = *objects++;
        world.store.shards[play.shard].sequence++;
        send_event(event, path);
    }
}

/* Applies a word that changes the store. Returns false if the word is of another kind. */
static bool change_store(const char *verb, const char *value)
{
    struct fake_store *store = &world.store;
    struct fake_shard *shard = &store->shards[play.shard];
    if (is(verb, "put") || is(verb, "delete") || is(verb, "unlink")) {
        change_objects(verb, value);
    } else if (is(verb, "restart") || is(verb, "rollback")) {
        if (is(verb, "rollback")) /* The master restarts from the snapshot. */
            *store = play.snapshot;
        shard->reached[shard->epoch] = shard->sequence;
        shard->epoch = ++play.epochs;
    } else if (is(verb, "rewind")) { /* The master's memory returns with its disk. */
        *store = play.snapshot;
    } else if (is(verb, "replace")) { /* A new, empty store takes its place. */
        store->id++;
        store->created = now_s();
        memset(store->objects, 0, sizeof store->objects);
    } else if (is(verb, "rebuild")) {
        shard->index++;
    } else if (is(verb, "reconcile")) {
        shard->reconciled++;
    } else if (is(verb, "restore")) {
        shard->is_restored = true;
    } else if (is(verb, "shards")) {
        (void)snprintf(store->members, sizeof store->members, "%s", value);
    } else if (is(verb, "shard")) { /* The following words apply to this shard. */
        play.shard = (unsigned)(*value - '1');
    } else {
        return false;
    }
    return true;
}

static void write_state(const char *text)
{
    ck_assert(!durable_write(AT_FDCWD, world.state_name, text, strlen(text)));
}

static void change_machine(const char *verb, const char *value)
{
    if (is(verb, "snapshot")) { /* It includes the store and the saved history. */
        play.snapshot = world.store;
        ck_assert(!__real_durable_read(AT_FDCWD, world.state_name, &play.saved_state));
    } else if (is(verb, "revert")) { /* The history returns to the snapshot. */
        write_state(buf_text(&play.saved_state));
    } else if (is(verb, "corrupt")) {
        write_state("{");
    } else if (is(verb, "forget")) {
        ck_assert(!unlink(world.state_name));
    } else if (is(verb, "reboot")) {
        world.boots++;
    } else if (is(verb, "pause")) {
        world.now_ms += 1000 * strtoul(value, NULL, 10);
    } else if (is(verb, "missed")) { /* The watch reports that it has missed events. */
        open_watch(true);
    } else if (is(verb, "event")) {
        send_event("put", value);
    } else {
        ck_abort_msg("%s: unknown word '%s'", play.name, verb);
    }
}

static void apply(char *word)
{
    char *value = word + strcspn(word, ":");
    if (*value)
        *value++ = 0;
    world.now_ms += 1000;
    if (!strncmp(word, "--", 2)) {
        play.option = word;
    } else if (*word == '+') {
        replace_circumstance("", word + 1);
    } else if (*word == '-') {
        replace_circumstance(word + 1, NULL);
    } else if (is(word, "after")) {
        play.point = strsep(&value, ":");
        play.deferred = value;
    } else if (is(word, "advises")) {
        ck_assert_msg(play.advised == strtoul(value, NULL, 10), "%s: the advice is %lu, and not %s",
                      play.name, play.advised, value);
    } else if (!change_store(word, value)) {
        change_machine(word, value);
    }
}

static void happened(const char *point)
{
    while (play.deferred && !strcmp(point, play.point))
        apply(strsep(&play.deferred, ","));
}

/* Applies words until one needs the command, and returns that word, or NULL at the end. */
static const char *advance(void)
{
    for (char *word; (word = strsep(&play.rest, " ")); apply(word))
        if (is(word, "synced") || is(word, "held") || is(word, "refused") || is(word, "start") ||
            is(word, "stop"))
            return word;
    return NULL;
}

static void check_outcome(const char *outcome)
{
    SCOPED_BUF found = BUF_INIT;
    buf_addf(&found, "%s:", outcome);
    for (int i = 0; i < KEYS; i++)
        if (world.target[i].content)
            buf_addf(&found, "%c%c", 'a' + i, world.target[i].content);
    ck_assert_msg(play.expected && !strcmp(buf_text(&found), play.expected),
                  "%s%s: got %s instead of %s, before '%s'", play.name,
                  world.needs_staging ? " (with staging)" : "", buf_text(&found),
                  play.expected ? play.expected : "a running service", play.rest ? play.rest : "");
    play.expected = NULL;
}

/* The story continues whenever the service is idle, which is its only pause below a second. */
FAKE(void, interrupt_sleep, unsigned long long ms)
{
    world.now_ms += ms;
    if (!play.is_service || !world.stream || !ms || ms >= 1000)
        return;
    bool has_stamp = !unlink("stamp");
    if (play.expected && ++play.turns < TURNS) {
        world.now_ms += HEARTBEAT_MS;
    } else {
        if (play.expected)
            check_outcome(has_stamp ? "synced" : "held");
        play.turns = 0;
        play.expected = advance();
        play.is_stopped = !play.expected || is(play.expected, "stop");
    }
    world.stream->on_heartbeat(world.stream->arg);
}

FAKE(bool, interrupt_seen, void)
{
    return play.is_stopped;
}

FAKE(void, interrupt_watch, void)
{
    (void)signal(SIGTERM, SIG_IGN);
}

static void PRINTF_LIKE(1, 0) note_advice(const char *format, va_list values)
{
    static const char advice[] = "once with --allow-deletions ";
    char text[1024];
    (void)vsnprintf(text, sizeof text, format, values);
    const char *at = strstr(text, advice);
    if (at)
        play.advised = strtoul(at + strlen(advice), NULL, 10);
}

PRINTF_LIKE(3, 4)
FAKE(void, log_event, enum log_level level UNUSED, const char *component UNUSED, const char *format,
     ...)
{
    va_list values;
    va_start(values, format);
    note_advice(format, values);
    va_end(values);
}

PRINTF_LIKE(1, 2)
FAKE(void, output_error, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    note_advice(format, values);
    va_end(values);
}

static void run_command(const char *word)
{
    /* The exit status is the index. */
    static const char *const outcomes[] = {"synced", "held", "refused"};
    char line[128], *argv[10] = {0}, *rest = NULL;
    int argc = 0;
    play.is_service = is(word, "start");
    play.is_stopped = false;
    play.expected = play.is_service ? NULL : word;
    (void)snprintf(line, sizeof line, "follow -m 127.0.0.1:1 --stamp stamp %s %s store:b vault:b",
                   play.is_service ? "" : "--once", play.option ? play.option : "");
    play.option = NULL;
    while ((argv[argc] = strtok_r(argc ? NULL : line, " ", &rest)))
        argc++;
    int status = follow_run(argc, argv);
    if (play.is_stopped) {
        ck_assert_int_eq(status, EXIT_OK);
        return;
    }
    check_outcome(outcomes[status]);
    ck_assert_msg(!unlink("stamp") == (status == EXIT_OK), "%s: the stamp is wrong", play.name);
}

/* With `needs_staging`, TARGET is not an object store, so the command completes new versions in a
 * staging folder first. */
static void play_story(const struct story *story, bool needs_staging)
{
    SCOPED_BUF words = BUF_INIT;
    buf_adds(&words, story->words);
    memset(&world, 0, sizeof world);
    memset(&play, 0, sizeof play);
    play.name = story->name;
    play.rest = words.data;
    world.needs_staging = needs_staging;
    world.now_ms = 1000; /* The machine has only just booted. */
    world.store = (struct fake_store){.created = now_s(), .members = "1"};
    for (size_t i = 0; i < SHARDS; i++)
        world.store.shards[i] = (struct fake_shard){.epoch = ++play.epochs, .sequence = 1};
    for (const char *word; (word = advance());)
        run_command(word);
    ck_assert_msg(!play.deferred, "%s: the command never reached %s", play.name, play.point);
    ck_assert(!unlink(world.state_name));
    buf_free(&play.saved_state);
}

static const struct story *const tables[] = {unbroken, failures, broken, unknown, reboots, options};

START_TEST(the_copy_loses_only_what_clients_have_removed)
{
    char directory[] = "/dev/shm/larder-follow-XXXXXX";
    ck_assert(mkdtemp(directory) && !chdir(directory) && !setenv("XDG_STATE_HOME", directory, 1));
    for (const struct story *story = tables[_i]; story->name; story++) {
        play_story(story, false);
        play_story(story, true);
    }
    ck_assert(!rmdir("larder") && !rmdir(directory));
}
END_TEST

START_TEST(keys_are_classified_by_what_rclone_can_do)
{
    static const struct {
        const char *prefix, *name;
        uint64_t size;
        enum source_key kind;
    } keys[] = {{"/", "bucket/key", 0, SOURCE_KEY_VERBATIM},
                {"/", "key", 1, SOURCE_KEY_OUTSIDE},
                {"/", "/key", 1, SOURCE_KEY_OUTSIDE},
                {"/b/", "...", 1, SOURCE_KEY_VERBATIM},
                {"/b/", "", 0, SOURCE_KEY_FOLDER},
                {"/b/", "folder/", 0, SOURCE_KEY_FOLDER},
                {"/b/", "content/", 1, SOURCE_KEY_IMPOSSIBLE},
                {"/b/", "a/../b", 1, SOURCE_KEY_IMPOSSIBLE},
                {"/b/", "\xff", 1, SOURCE_KEY_IMPOSSIBLE},
                {"/b/", "\u201Bx", 1, SOURCE_KEY_IMPOSSIBLE},
                {"/b/", RCLONE_STAGING "/a", 1, SOURCE_KEY_IMPOSSIBLE},
                {"/b/", "a\nb", 1, SOURCE_KEY_ENCODED},
                {"/b/", "\u2400", 1, SOURCE_KEY_ENCODED},
                {"/b/", "\u2421", 1, SOURCE_KEY_ENCODED},
                {"/b/", "\uFF0F", 1, SOURCE_KEY_ENCODED}};

    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        SCOPED_BUF prefix = BUF_INIT;
        buf_adds(&prefix, keys[i].prefix);
        ck_assert_msg(source_classify(&prefix, keys[i].name, keys[i].size) == keys[i].kind, "%s%s",
                      keys[i].prefix, keys[i].name);
    }
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("tool_follow");
    const TTest *const tests[] = {keys_are_classified_by_what_rclone_can_do, NULL};
    tcase_add_loop_test(suite_case(suite, "follow", tests),
                        the_copy_loses_only_what_clients_have_removed, 0,
                        sizeof tables / sizeof tables[0]);
    return suite_run(suite);
}
