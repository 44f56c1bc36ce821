/*
 * Tests when `larder follow` withholds deletions and overwrites.
 *
 * The command copies the store SOURCE to TARGET with rclone. It follows the store's events, and
 * sometimes compares complete listings. It deletes or overwrites a copy freely only if the store's
 * lineage proves that the store descends from the one that was copied. The lineage has the IDs of
 * the store and its index, the epoch (one run of a master) and the number of the last change. The
 * command saves the last lineage in a file, the history. The stamp is the file of --stamp, whose
 * age shows how far the copy is behind.
 *
 * Each story is a list of words, in which "a1b2" stands for the keys a and b with the contents 1
 * and 2. These words check the result. Unless the service is running, each first runs --once.
 *
 *   synced:a1         TARGET gets exactly these objects, and the stamp is updated.
 *   held:a1           The same, but the stamp ages, and --once fails.
 *   refused:a1        The same, but the command stops with status 2.
 *
 * The other words are:
 *
 *   start, stop       The command begins or ends as a service.
 *   --OPTION          The next run has this option.
 *   advises:N         The last message must have advised --allow-deletions N.
 *   put:a1, delete:a  A client changes objects. So does unlink:a.
 *   shards:12         The store now consists of the shards 1 and 2.
 *   shard:2           The following words apply to shard 2.
 *   restart-master    A new epoch begins.
 *   rebuild-index     The index is rebuilt. reconcile-index and restore-index are similar.
 *   replace-store     A new, empty store takes the store's place.
 *   snapshot          The store and the history are saved for the next three words.
 *   rollback-store    The store returns to the snapshot, and its master restarts.
 *   rewind-store      The store returns to the snapshot within the same epoch.
 *   revert-history    The history returns to the snapshot.
 *   delete-history    The history is lost. corrupt-history makes it unreadable.
 *   reboot-follower   The command's machine gets a new boot ID.
 *   event:PATH        The watch reports a write to PATH.
 *   missed-events     The watch reports that it has missed events.
 *   pause:N           N seconds pass.
 *   after:POINT:A,B   The words A and B take effect when the command has listed SOURCE
 *                     (source-list) or TARGET (target-list), or begins a transfer (transfer-start).
 *   +NAME, -NAME      A circumstance begins or ends, such as a failing request.
 *
 * These circumstances need an explanation:
 *
 *   no-lineage        The master reports an empty lineage.
 *   equal-times       rclone sees no difference in the times. With no-md5s, it sees none in MD5s.
 *   master-lists-a    The master lists only the key a. With master-lists-all, it lists a to h.
 *   new-bucket        The bucket appears to have been created just now.
 *   clock-ahead       The clock of TARGET is an hour ahead.
 *   impossible-key    The master also lists a key that rclone cannot copy.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>

#include "common/base/attr.h"
#include "common/base/log.h"
#include "tests/flow/tool/follow_fixture.h"
#include "tests/unit/fake.h"
#include "tests/unit/rows.h"
#include "tools/larder/follow/follow_source.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

/* Most stories begin with three objects that have been copied, by --once or by the service. */
#define COPIED_ONCE     "put:a1b1c1 synced:a1b1c1 "
#define SERVICE_RUNNING "put:a1b1c1 start synced:a1b1c1 "
/* The store and the follower's machine return from one snapshot, which lacks a2, or a2 and d1. */
#define ROLLED_BACK_A                                                                              \
    COPIED_ONCE "snapshot put:a2 synced:a2b1c1 rollback-store revert-history reboot-follower "
#define ROLLED_BACK_A_AND_D                                                                        \
    COPIED_ONCE "snapshot put:a2d1 synced:a2b1c1d1 rollback-store revert-history reboot-follower "

struct story {
    const char *name;
    const char *words;
};

/* The lineage is unbroken, so the copy follows every change. */
static const struct story unbroken[] = {
    {"changes between runs", COPIED_ONCE "put:a2d1 delete:b synced:a2c1d1"},
    {"events need no comparison",
     SERVICE_RUNNING "+source-list-fails put:a2d1 delete:b unlink:c synced:a2d1"},
    {"the last event of a key counts", SERVICE_RUNNING "delete:a put:a2b2 delete:b synced:a2c1"},
    {"a deletion needs a 404", SERVICE_RUNNING "delete:a +events-lost put:a1 synced:a1b1c1"},
    {"missed events", SERVICE_RUNNING "+events-lost put:a2 delete:b missed-events synced:a2c1"},
    {"an encoded name causes a comparison",
     SERVICE_RUNNING "+events-lost delete:b -events-lost event:/b/%01 synced:a1c1"},
    {"the daily comparison", SERVICE_RUNNING "+events-lost delete:b pause:86400 synced:a1c1"},
    {"only the MD5 differs", COPIED_ONCE "+equal-times put:a2 synced:a2b1c1"},
    {"only the time differs", COPIED_ONCE "+no-md5s put:a2 synced:a2b1c1"},
    {"the master restarts", COPIED_ONCE "restart-master restart-master delete:a synced:b1c1"},
    {"a shard restarts", "shards:12 " COPIED_ONCE "shard:2 restart-master delete:a synced:b1c1"},
    {"shards change while the service runs",
     SERVICE_RUNNING "pause:30 shards:12 +events-lost delete:a missed-events synced:b1c1 "
                     "shards:2 delete:b missed-events synced:c1"},
    {"a long copy outlasts the master",
     SERVICE_RUNNING "+slow-rclone after:transfer-start:+lineage-fails put:d1 held:a1b1c1d1"},
};

/* A request or a run of rclone fails. */
static const struct story failures[] = {
    {"no lineage", COPIED_ONCE "put:a2 delete:b +lineage-fails held:a1b1c1 "
                               "-lineage-fails synced:a2c1"},
    {"no lineage for a batch", SERVICE_RUNNING "+lineage-fails held:a1b1c1 "
                                               "put:a2 delete:b held:a1b1c1"},
    {"no lineage after the listings",
     COPIED_ONCE "delete:b after:target-list:+lineage-fails held:a1b1c1"},
    {"no lineage before a transfer",
     COPIED_ONCE "delete:b put:a2 after:transfer-start:+lineage-fails held:a1c1"},
    {"no end of the last epoch", COPIED_ONCE "restart-master delete:b +epoch-fails held:a1b1c1 "
                                             "-epoch-fails synced:a1c1"},
    {"the index may lack keys", COPIED_ONCE "delete:b put:d1 +index-incomplete held:a1b1c1"},
    {"the probe gets 500", COPIED_ONCE "delete:b +get-fails held:a1b1c1"},
    {"the probe times out", COPIED_ONCE "delete:b +get-times-out held:a1b1c1"},
    {"the master's listing fails", COPIED_ONCE "delete:b +survey-fails held:a1b1c1"},
    {"SOURCE cannot be listed", COPIED_ONCE "delete:b +source-list-fails held:a1b1c1"},
    {"TARGET cannot be listed", COPIED_ONCE "delete:b +target-list-fails held:a1b1c1"},
    {"deletions fail", SERVICE_RUNNING "+delete-fails put:a2 delete:b held:a2b1c1 "
                                       "-delete-fails synced:a2c1"},
    {"copies fail", SERVICE_RUNNING "+copy-fails put:a2 delete:b held:a1c1 "
                                    "-copy-fails synced:a2c1"},
    {"an impossible key", COPIED_ONCE "+impossible-key put:a2 held:a2b1c1"},
    {"an impossible key is written", SERVICE_RUNNING "+impossible-key event:/b/x//y held:a1b1c1"},
    {"the differences are unknown", ROLLED_BACK_A "+dry-run-fails held:a2b1c1"},
    {"the times in SOURCE are unknown", ROLLED_BACK_A "+source-times-fail held:a2b1c1"},
    {"the times in TARGET are unknown", ROLLED_BACK_A "+target-times-fail held:a2b1c1"},
    {"the listings lack times", ROLLED_BACK_A "+no-times held:a2b1c1"},
};

/* The lineage shows that the store may have lost changes. */
static const struct story broken[] = {
    {"a rebuild", COPIED_ONCE "rebuild-index put:a2d1 delete:bc held:a1b1c1d1 "
                              "advises:2 held:a1b1c1d1"},
    {"even a newer object is withheld", COPIED_ONCE "rebuild-index put:a2 held:a1b1c1 "
                                                    "advises:1 held:a1b1c1"},
    {"only the MD5 differs", COPIED_ONCE "rebuild-index +equal-times put:a2 held:a1b1c1"},
    {"only the time differs", COPIED_ONCE "rebuild-index +no-md5s put:a2 held:a1b1c1"},
    {"a reconciliation", COPIED_ONCE "reconcile-index put:a2 held:a1b1c1"},
    {"another store", COPIED_ONCE "replace-store put:a2b2c2 held:a1b1c1"},
    {"a restored index", COPIED_ONCE "restore-index put:a2d1 held:a1b1c1"},
    {"a restored shard", "shards:12 " COPIED_ONCE "shard:2 restore-index put:d1 held:a1b1c1"},
    {"the first shard is rebuilt", "shards:12 " COPIED_ONCE "rebuild-index put:a2 held:a1b1c1"},
    {"the last shard is rebuilt",
     "shards:12 " COPIED_ONCE "shard:2 rebuild-index put:a2 held:a1b1c1"},
    {"a rollback by one change", COPIED_ONCE "snapshot put:a2 synced:a2b1c1 "
                                             "rollback-store put:a3a4 held:a2b1c1"},
    {"a rollback to an earlier epoch", COPIED_ONCE "snapshot restart-master put:a2 synced:a2b1c1 "
                                                   "rollback-store put:a3a4 held:a2b1c1"},
    {"a rollback within an epoch", COPIED_ONCE "snapshot put:a2 synced:a2b1c1 "
                                               "rewind-store held:a2b1c1"},
    {"a rollback of a write that was copied late",
     COPIED_ONCE "snapshot after:transfer-start:put:d1 synced:a1b1c1d1 "
                 "rollback-store held:a1b1c1d1"},
    {"nothing was lost", COPIED_ONCE "rebuild-index put:d1 synced:a1b1c1d1 "
                                     "delete:a synced:b1c1d1"},
    {"the objects are brought back", SERVICE_RUNNING "rebuild-index delete:a held:a1b1c1 "
                                                     "put:a1 synced:a1b1c1 "
                                                     "delete:a synced:b1c1"},
    {"batches only add",
     SERVICE_RUNNING "+source-list-fails rebuild-index put:a2d1 delete:b held:a1b1c1d1"},
    {"a rollback without events", SERVICE_RUNNING "snapshot put:a2 synced:a2b1c1 "
                                                  "rollback-store held:a2b1c1"},
    {"no other key is followed", SERVICE_RUNNING "rebuild-index delete:a held:a1b1c1 "
                                                 "put:b2 delete:c held:a1b1c1"},
    {"a reboot does not help", COPIED_ONCE "rebuild-index put:a2 held:a1b1c1 "
                                           "reboot-follower restart-master put:b2 held:a1b1c1"},
    {"a rebuild during a comparison",
     COPIED_ONCE "delete:a after:target-list:rebuild-index held:a1b1c1"},
    {"a rebuild during a long copy",
     COPIED_ONCE "+slow-rclone after:transfer-start:rebuild-index,put:a2 held:a1b1c1"},
    {"a rebuild between two transfers",
     COPIED_ONCE "delete:b after:transfer-start:rebuild-index,put:a2 held:a1c1"},
    {"a rollback during a short copy",
     COPIED_ONCE "snapshot put:a2 synced:a2b1c1 "
                 "after:transfer-start:rollback-store held:a2b1c1"},
    {"a corrupt history", COPIED_ONCE "corrupt-history put:a2 held:a1b1c1"},
    {"a history that could not be saved", COPIED_ONCE "snapshot +disk-full put:a2 synced:a2b1c1 "
                                                      "-disk-full rollback-store held:a2b1c1"},
    {"the history is saved once there is space", SERVICE_RUNNING "+disk-full put:a2 synced:a2b1c1 "
                                                                 "-disk-full synced:a2b1c1 "
                                                                 "stop delete:a synced:b1c1"},
};

/* Nothing proves or disproves the descent, so the listings and the objects' times must decide. */
static const struct story unknown[] = {
    {"a stale copy", COPIED_ONCE "delete-history put:a2b2c2d1 synced:a2b2c2d1 "
                                 "delete:a synced:b2c2d1"},
    {"an old object shows the store's age",
     COPIED_ONCE "delete-history +new-bucket put:a2 synced:a2b1c1"},
    {"an extra object", COPIED_ONCE "delete-history delete:a put:b2d1 held:a1b1c1d1 "
                                    "advises:1"},
    {"a newer copy", COPIED_ONCE "snapshot put:a2 synced:a2b1c1 "
                                 "rollback-store delete-history held:a2b1c1"},
    {"copies that are older than the store",
     COPIED_ONCE "delete-history replace-store put:a2b2c2 held:a1b1c1"},
    {"no other key is followed", COPIED_ONCE "delete-history delete:a start held:a1b1c1 "
                                             "put:b2 delete:c held:a1b1c1"},
    {"no other key is followed after a reboot",
     COPIED_ONCE "delete-history delete:a held:a1b1c1 "
                 "reboot-follower restart-master start held:a1b1c1 "
                 "put:b2 held:a1b1c1"},
    {"a deletion that the watch has reported",
     COPIED_ONCE "delete-history +source-list-fails start held:a1b1c1 "
                 "delete:a held:a1b1c1 "
                 "-source-list-fails synced:b1c1"},
    {"a later write cancels a reported deletion",
     COPIED_ONCE "delete-history +source-list-fails start delete:a held:a1b1c1 "
                 "put:a2 held:a1b1c1 "
                 "+events-lost delete:a -source-list-fails held:a1b1c1"},
    {"a reported write beats the clocks",
     "+clock-ahead " COPIED_ONCE "delete-history after:source-list:put:a2 synced:a2b1c1"},
    {"a shard joins between runs", COPIED_ONCE "shards:12 delete:a held:a1b1c1"},
    {"a shard leaves between runs", "shards:12 " COPIED_ONCE "shards:1 delete:a held:a1b1c1"},
    {"a shard joins during a long gap",
     SERVICE_RUNNING "pause:60 shards:12 +events-lost delete:a missed-events held:a1b1c1"},
    {"no shard remains",
     SERVICE_RUNNING "shards:2 +events-lost delete:a missed-events held:a1b1c1"},
    {"an empty lineage", COPIED_ONCE "+no-lineage replace-store put:a2b2c2 held:a1b1c1"},
    {"the master lists few of the keys",
     COPIED_ONCE "+master-lists-a put:d1 delete:b held:a1b1c1d1"},
    {"the master lists half of the keys", COPIED_ONCE "+master-lists-a delete:b synced:a1c1"},
    {"rclone lists few of the keys", COPIED_ONCE "+master-lists-all put:d1 delete:b held:a1b1c1d1"},
    {"rclone lists half of the keys",
     COPIED_ONCE "+master-lists-all put:d1e1 delete:b synced:a1c1d1e1"},
    {"the listings begin to disagree",
     SERVICE_RUNNING "+master-lists-all +events-lost delete:b missed-events held:a1b1c1"},
    {"a comparison ends the disagreement",
     "+master-lists-all " SERVICE_RUNNING "+source-list-fails delete:b synced:a1c1"},
};

/* The follower's machine has rebooted, so its history may have been rolled back with the store. */
static const struct story reboots[] = {
    {"only the follower reboots", COPIED_ONCE "reboot-follower delete:a synced:b1c1"},
    {"the master restarts later",
     COPIED_ONCE "reboot-follower start synced:a1b1c1 "
                 "restart-master +events-lost delete:a missed-events synced:b1c1"},
    {"both restart, with a stale copy",
     COPIED_ONCE "reboot-follower restart-master put:a2 synced:a2b1c1 "
                 "delete:a synced:b1c1"},
    {"the store is known, whatever its age",
     COPIED_ONCE "reboot-follower restart-master +new-bucket put:a2b2c2 synced:a2b2c2"},
    {"both restart, with a deletion",
     COPIED_ONCE "reboot-follower restart-master delete:a held:a1b1c1"},
    {"the first shard restarts",
     "shards:12 " COPIED_ONCE "reboot-follower restart-master delete:a held:a1b1c1"},
    {"only the MD5 differs", ROLLED_BACK_A "+equal-times held:a2b1c1"},
    {"only the time differs", ROLLED_BACK_A "+no-md5s held:a2b1c1"},
    {"a lost version is rewritten", ROLLED_BACK_A "held:a2b1c1 "
                                                  "put:a3 held:a2b1c1"},
    {"a lost key is rewritten", COPIED_ONCE "reboot-follower restart-master delete:a held:a1b1c1 "
                                            "put:a2 held:a1b1c1"},
    {"no event ends the protection", ROLLED_BACK_A_AND_D "start held:a2b1c1d1 "
                                                         "put:a3d3 held:a2b1c1d1 "
                                                         "delete:ad held:a2b1c1d1"},
    {"many keys are withheld",
     "put:a1b1c1d1e1f1g1h1 synced:a1b1c1d1e1f1g1h1 "
     "reboot-follower restart-master delete:abc put:d2e2f2g2 start held:a1b1c1d1e1f1g1h1 "
     "put:a3b3c3d3e3f3g3h3 held:a1b1c1d1e1f1g1h3"},
    {"batches follow the other keys",
     ROLLED_BACK_A_AND_D "start held:a2b1c1d1 "
                         "+source-list-fails put:a3b2d3e1 delete:c held:a2b2d1e1"},
    {"comparisons follow the other keys",
     ROLLED_BACK_A_AND_D "start held:a2b1c1d1 "
                         "+events-lost put:a3b2 delete:c held:a2b2d1 "
                         "advises:1"},
    {"a key that TARGET lacked is followed", ROLLED_BACK_A "put:e1 start held:a2b1c1e1 "
                                                           "put:e2 held:a2b1c1e2"},
    {"the follower restarts", ROLLED_BACK_A "held:a2b1c1 "
                                            "start held:a2b1c1 "
                                            "put:a3b2 held:a2b2c1"},
    {"both restart again", ROLLED_BACK_A "held:a2b1c1 "
                                         "reboot-follower restart-master start held:a2b1c1 "
                                         "put:a3b2 held:a2b2c1"},
    {"nothing is followed until the keys are known",
     ROLLED_BACK_A_AND_D "+dry-run-fails start held:a2b1c1d1 "
                         "put:a3b2 delete:c held:a2b1c1d1"},
    {"a key that changes during the search is withheld",
     ROLLED_BACK_A_AND_D "after:target-list:delete:a start held:a2b1c1d1"},
    {"a gap repeats the search", ROLLED_BACK_A_AND_D
     "+events-lost after:target-list:delete:a,missed-events start held:a2b1c1d1"},
    {"an encoded name repeats the search", ROLLED_BACK_A_AND_D
     "after:target-list:event:/b/%01,+events-lost,delete:a start held:a2b1c1d1"},
    {"a deletion hides the last difference",
     ROLLED_BACK_A "start held:a2b1c1 "
                   "after:target-list:delete:a held:a2b1c1"},
    {"a gap hides the last difference",
     ROLLED_BACK_A "start held:a2b1c1 "
                   "+events-lost after:target-list:delete:a,missed-events held:a2b1c1"},
    {"the store is emptied", ROLLED_BACK_A "start held:a2b1c1 "
                                           "+events-lost delete:abc refused:a2b1c1 "
                                           "advises:3"},
    {"a rebuild withholds every key", ROLLED_BACK_A "start held:a2b1c1 "
                                                    "rebuild-index held:a2b1c1 "
                                                    "put:b2 delete:c held:a2b1c1"},
    {"listings that disagree withhold every key", ROLLED_BACK_A "start held:a2b1c1 "
                                                                "+master-lists-all held:a2b1c1 "
                                                                "put:b2 delete:c held:a2b1c1"},
    {"a new shard withholds every key", ROLLED_BACK_A "shards:12 start held:a2b1c1 "
                                                      "put:b2 held:a2b1c1"},
    {"a new doubt forgets the set", ROLLED_BACK_A "start held:a2b1c1 "
                                                  "pause:60 shards:12 put:a2b2 held:a2b1c1"},
    {"the objects are brought back",
     ROLLED_BACK_A_AND_D "start held:a2b1c1d1 "
                         "put:a2d1 synced:a2b1c1d1 "
                         "delete:d synced:a2b1c1 "
                         "stop reboot-follower restart-master put:a3 synced:a3b1c1"},
    {"the copies are discarded", ROLLED_BACK_A_AND_D "held:a2b1c1d1 "
                                                     "--allow-deletions=1 synced:a1b1c1"},
};

/* In these beginnings, the operator has already used one of the options. */
#define ONE_DELETION_ALLOWED COPIED_ONCE "rebuild-index delete:a --allow-deletions=1 synced:b1c1 "
#define EMPTIED_AND_REFILLED COPIED_ONCE "delete-history delete:abc --allow-empty synced: put:a1 "

/* The operator overrides the protection with --allow-deletions or --allow-empty. */
static const struct story options[] = {
    {"too few deletions, and then enough",
     COPIED_ONCE "rebuild-index delete:ab put:c2 --allow-deletions=1 held:a1b1c1 "
                 "--allow-deletions=2 synced:c2"},
    {"only overwrites", COPIED_ONCE "rebuild-index put:a2 --allow-deletions=1 synced:a2b1c1"},
    {"a number applies once",
     ONE_DELETION_ALLOWED "rebuild-index delete:b --allow-deletions=1 held:b1c1 "
                          "advises:2 --allow-deletions=2 synced:c1"},
    {"a number is not spent by a longer one",
     COPIED_ONCE "--allow-deletions=11 synced:a1b1c1 "
                 "rebuild-index delete:a --allow-deletions=1 synced:b1c1"},
    {"a run without options renews the number",
     ONE_DELETION_ALLOWED "synced:b1c1 "
                          "rebuild-index delete:b --allow-deletions=1 synced:c1"},
    {"a run with --allow-empty does not renew the number",
     ONE_DELETION_ALLOWED "--allow-empty synced:b1c1 "
                          "rebuild-index delete:b --allow-deletions=1 held:b1c1"},
    {"the number is left in a service's options",
     "--allow-deletions=9 " SERVICE_RUNNING "rebuild-index delete:a held:a1b1c1"},
    {"the number does not cover a disaster after the start",
     COPIED_ONCE "+source-list-fails --allow-deletions=9 start held:a1b1c1 "
                 "rebuild-index delete:a -source-list-fails held:a1b1c1"},
    {"a failed listing does not spend the number",
     COPIED_ONCE "rebuild-index delete:a +target-list-fails --allow-deletions=1 held:a1b1c1 "
                 "-target-list-fails --allow-deletions=1 synced:b1c1"},
    {"a corrupt history may have spent the number",
     COPIED_ONCE "corrupt-history delete:a --allow-deletions=1 held:a1b1c1"},
    {"default encryption", "+default-encryption put:a1 refused: --allow-unencrypted synced:a1"},
    {"default encryption begins under the service",
     SERVICE_RUNNING "+default-encryption put:a2 refused:a1b1c1"},
    {"both sides are empty", "synced:"},
    {"an empty store", COPIED_ONCE "delete:abc refused:a1b1c1 "
                                   "advises:3 --allow-empty synced:"},
    {"a refusal leaves no trace",
     COPIED_ONCE "delete:abc refused:a1b1c1 "
                 "put:a2b2c2 reboot-follower restart-master synced:a2b2c2"},
    {"clients empty the store", SERVICE_RUNNING "delete:abc synced:"},
    {"an empty store of unknown history", COPIED_ONCE "delete-history delete:abc refused:a1b1c1"},
    {"a wiped store", COPIED_ONCE "replace-store --allow-empty refused:a1b1c1 "
                                  "--allow-deletions=3 synced:"},
    {"a store is wiped under the service",
     "--allow-empty " SERVICE_RUNNING "replace-store refused:a1b1c1"},
    {"--allow-empty needs an empty store",
     COPIED_ONCE "delete-history delete:a --allow-empty held:a1b1c1"},
    {"--allow-empty ends a doubt once",
     EMPTIED_AND_REFILLED "--allow-deletions=1 synced:a1 "
                          "reboot-follower restart-master delete:a --allow-empty refused:a1"},
    {"--allow-empty is renewed",
     EMPTIED_AND_REFILLED "synced:a1 "
                          "reboot-follower restart-master delete:a --allow-empty synced:"},
    {"--allow-empty lasts without a doubt", EMPTIED_AND_REFILLED "--allow-empty synced:a1 "
                                                                 "delete:a --allow-empty synced:"},
};

/* --- Playing a story --- */

/* A service has settled after this many heartbeats, which outlast the longest pause for a retry. */
enum { TURNS = 10, HEARTBEAT_MS = 45 * 1000, CIRCUMSTANCES = 8 };

/* The state of the story in progress. The fixture's `world` has the store, TARGET and the clock. */
static struct {
    const char *name;
    char *rest;   /* The words that remain. */
    char *option; /* The option for the next run. */
    char *point;  /* The point at which the `deferred` words take effect. */
    char *deferred;
    const char *expected; /* The word that is to be checked next. */
    const char *circumstances[CIRCUMSTANCES];
    unsigned turns;        /* The heartbeats since the last word. */
    unsigned epochs;       /* The number of epochs so far. */
    unsigned shard;        /* The position of the shard to which words apply. */
    unsigned long advised; /* The number in the last advice to use --allow-deletions. */
    bool is_service;
    bool is_stopped;
    struct fake_store snapshot;
    struct buf saved_state; /* The history in the snapshot. */
} play;

/* Returns the slot with this circumstance, or NULL. The name "" finds a free slot. */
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

/* Returns whether the part of the word before any colon is `verb`. */
static bool has_verb(const char *word, const char *verb)
{
    return strcspn(word, ":") == strlen(verb) && !strncmp(word, verb, strlen(verb));
}

static void change_objects(const char *event, const char *objects)
{
    while (*objects) {
        char key = *objects++;
        struct object *object = &world.store.objects[key - 'a'];
        *object = (struct object){.stored = now_s(), .has_store_key = has("default-encryption")};
        if (has_verb(event, "put"))
            object->content = *objects++;

        const char path[] = {'/', 'b', '/', key, '\0'};
        world.store.shards[play.shard].sequence++;
        send_event(event, path);
    }
}

/* Applies a word that changes the store. Returns false if the word is of another kind. */
static bool change_store(const char *verb, const char *value)
{
    struct fake_store *store = &world.store;
    struct fake_shard *shard = &store->shards[play.shard];
    if (has_verb(verb, "put") || has_verb(verb, "delete") || has_verb(verb, "unlink")) {
        change_objects(verb, value);
    } else if (has_verb(verb, "restart-master") || has_verb(verb, "rollback-store")) {
        if (has_verb(verb, "rollback-store")) /* The master restarts from the snapshot. */
            *store = play.snapshot;
        shard->reached[shard->epoch] = shard->sequence;
        shard->epoch = ++play.epochs;
    } else if (has_verb(verb, "rewind-store")) { /* The master's memory returns with its disk. */
        *store = play.snapshot;
    } else if (has_verb(verb, "replace-store")) { /* A new, empty store takes its place. */
        store->id++;
        store->created = now_s();
        memset(store->objects, 0, sizeof store->objects);
    } else if (has_verb(verb, "rebuild-index")) {
        shard->index++;
    } else if (has_verb(verb, "reconcile-index")) {
        shard->reconciled++;
    } else if (has_verb(verb, "restore-index")) {
        shard->is_restored = true;
    } else if (has_verb(verb, "shards")) {
        (void)snprintf(store->members, sizeof store->members, "%s", value);
    } else if (has_verb(verb, "shard")) { /* The following words apply to this shard. */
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
    if (has_verb(verb, "snapshot")) { /* It includes the store and the saved history. */
        play.snapshot = world.store;
        ck_assert(!__real_durable_read(AT_FDCWD, world.state_name, &play.saved_state));
    } else if (has_verb(verb, "revert-history")) { /* The history returns to the snapshot. */
        write_state(buf_text(&play.saved_state));
    } else if (has_verb(verb, "corrupt-history")) {
        write_state("{");
    } else if (has_verb(verb, "delete-history")) {
        ck_assert(!unlink(world.state_name));
    } else if (has_verb(verb, "reboot-follower")) {
        world.boots++;
    } else if (has_verb(verb, "pause")) {
        world.now_ms += 1000 * strtoul(value, NULL, 10);
    } else if (has_verb(verb, "missed-events")) { /* The watch reports that it has missed events. */
        open_watch(true);
    } else if (has_verb(verb, "event")) {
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
    } else if (has_verb(word, "after")) {
        play.point = strsep(&value, ":");
        play.deferred = value;
    } else if (has_verb(word, "advises")) {
        ck_assert_msg(play.advised == strtoul(value, NULL, 10), "%s: the advice is %lu, and not %s",
                      play.name, play.advised, value);
    } else if (!change_store(word, value)) {
        change_machine(word, value);
    }
}

/* The fixture calls this when the command reaches a point. */
static void happened(const char *point)
{
    while (play.deferred && !strcmp(point, play.point))
        apply(strsep(&play.deferred, ","));
}

/* Applies words until one needs the command, and returns that word, or NULL at the end. */
static const char *advance(void)
{
    while (play.rest) {
        char *word = strsep(&play.rest, " ");
        bool is_outcome =
            has_verb(word, "synced") || has_verb(word, "held") || has_verb(word, "refused");
        if (is_outcome || has_verb(word, "start") || has_verb(word, "stop"))
            return word;
        apply(word);
    }
    return NULL;
}

/* Compares this outcome and the objects in TARGET with the expected word. */
static void check_outcome(const char *outcome)
{
    SCOPED_BUF found = {};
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
        play.is_stopped = !play.expected || has_verb(play.expected, "stop");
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
FAKE(void, log_event, enum log_level, const char *, const char *format, ...)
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

    play.is_service = has_verb(word, "start");
    play.is_stopped = false;
    play.expected = play.is_service ? NULL : word;

    char line[128];
    (void)snprintf(line, sizeof line, "follow -m 127.0.0.1:1 --stamp stamp %s %s store:b vault:b",
                   play.is_service ? "" : "--once", play.option ? play.option : "");
    play.option = NULL;
    char *argv[10] = {};
    int argc = 0;
    char *rest = NULL;
    for (char *argument = strtok_r(line, " ", &rest); argument;
         argument = strtok_r(NULL, " ", &rest))
        argv[argc++] = argument;

    int status = follow_run(argc, argv);

    if (play.is_stopped) {
        ck_assert_int_eq(status, EXIT_OK);
        return;
    }
    check_outcome(outcomes[status]);
    bool has_stamp = unlink("stamp") == 0;
    ck_assert_msg(has_stamp == (status == EXIT_OK), "%s: the stamp is wrong", play.name);
}

/* If TARGET is not an object store, the command completes new versions in a staging folder first.
 */
enum staging { WITHOUT_STAGING, WITH_STAGING };

static void play_story(const struct story *story, enum staging staging)
{
    SCOPED_BUF words = {};
    buf_adds(&words, story->words);
    memset(&world, 0, sizeof world);
    memset(&play, 0, sizeof play);
    play.name = story->name;
    play.rest = words.data;
    world.needs_staging = staging == WITH_STAGING;
    world.now_ms = 1000; /* The machine has only just booted. */
    world.store = (struct fake_store){.created = now_s(), .members = "1"};
    for (size_t i = 0; i < SHARDS; i++)
        world.store.shards[i] = (struct fake_shard){.epoch = ++play.epochs, .sequence = 1};

    for (const char *word = advance(); word; word = advance())
        run_command(word);

    ck_assert_msg(!play.deferred, "%s: the command never reached %s", play.name, play.point);
    ck_assert(!unlink(world.state_name));
    buf_free(&play.saved_state);
}

/* Plays each story with and without staging, in a temporary directory that holds the stamp and the
 * history. */
static void play_stories(const struct story *stories, int count)
{
    char directory[] = "/dev/shm/larder-follow-XXXXXX";
    ck_assert(mkdtemp(directory) && !chdir(directory) && !setenv("XDG_STATE_HOME", directory, 1));

    for (int i = 0; i < count; i++) {
        play_story(&stories[i], WITHOUT_STAGING);
        play_story(&stories[i], WITH_STAGING);
    }

    ck_assert(!rmdir("larder") && !rmdir(directory));
}

TEST(the_copy_follows_every_change_while_the_lineage_is_unbroken)
{
    play_stories(unbroken, ROW_COUNT(unbroken));
}

TEST(a_failed_request_or_transfer_holds_the_copy_back)
{
    play_stories(failures, ROW_COUNT(failures));
}

TEST(a_store_that_may_have_lost_changes_destroys_no_copy)
{
    play_stories(broken, ROW_COUNT(broken));
}

TEST(listings_and_times_decide_if_the_lineage_proves_nothing)
{
    play_stories(unknown, ROW_COUNT(unknown));
}

TEST(a_rollback_of_both_machines_destroys_no_copy)
{
    play_stories(reboots, ROW_COUNT(reboots));
}

TEST(the_operator_can_override_the_protection)
{
    play_stories(options, ROW_COUNT(options));
}

/* rclone can copy a VERBATIM key by its name, an ENCODED key only in a comparison, and an
 * IMPOSSIBLE key not at all. A FOLDER or a key OUTSIDE any bucket needs no copy. */
TEST(keys_are_classified_by_what_rclone_can_do)
{
    static const struct {
        const char *name;
        const char *prefix; /* The part of the key that SOURCE names. */
        const char *rest;
        uint64_t size;
        enum source_key kind;
    } rows[] = {
        {.name = "a key in a bucket",
         .prefix = "/",
         .rest = "bucket/key",
         .size = 0,
         .kind = SOURCE_KEY_VERBATIM},
        {.name = "a key without a bucket",
         .prefix = "/",
         .rest = "key",
         .size = 1,
         .kind = SOURCE_KEY_OUTSIDE},
        {.name = "an empty bucket name",
         .prefix = "/",
         .rest = "/key",
         .size = 1,
         .kind = SOURCE_KEY_OUTSIDE},
        {.name = "three dots",
         .prefix = "/b/",
         .rest = "...",
         .size = 1,
         .kind = SOURCE_KEY_VERBATIM},
        {.name = "the prefix itself",
         .prefix = "/b/",
         .rest = "",
         .size = 0,
         .kind = SOURCE_KEY_FOLDER},
        {.name = "a final slash without content",
         .prefix = "/b/",
         .rest = "folder/",
         .size = 0,
         .kind = SOURCE_KEY_FOLDER},
        {.name = "a final slash with content",
         .prefix = "/b/",
         .rest = "content/",
         .size = 1,
         .kind = SOURCE_KEY_IMPOSSIBLE},
        {.name = "two dots as a segment",
         .prefix = "/b/",
         .rest = "a/../b",
         .size = 1,
         .kind = SOURCE_KEY_IMPOSSIBLE},
        {.name = "invalid UTF-8",
         .prefix = "/b/",
         .rest = "\xff",
         .size = 1,
         .kind = SOURCE_KEY_IMPOSSIBLE},
        {.name = "rclone's quoting character",
         .prefix = "/b/",
         .rest = "\u201Bx",
         .size = 1,
         .kind = SOURCE_KEY_IMPOSSIBLE},
        {.name = "the staging folder",
         .prefix = "/b/",
         .rest = RCLONE_STAGING "/a",
         .size = 1,
         .kind = SOURCE_KEY_IMPOSSIBLE},
        {.name = "a newline",
         .prefix = "/b/",
         .rest = "a\nb",
         .size = 1,
         .kind = SOURCE_KEY_ENCODED},
        {.name = "the symbol for NUL",
         .prefix = "/b/",
         .rest = "\u2400",
         .size = 1,
         .kind = SOURCE_KEY_ENCODED},
        {.name = "the symbol for DEL",
         .prefix = "/b/",
         .rest = "\u2421",
         .size = 1,
         .kind = SOURCE_KEY_ENCODED},
        {.name = "a full-width slash",
         .prefix = "/b/",
         .rest = "\uFF0F",
         .size = 1,
         .kind = SOURCE_KEY_ENCODED},
    };

    FOR_EACH (row, rows) {
        SCOPED_BUF prefix = {};
        buf_adds(&prefix, row->prefix);
        ck_row(source_classify(&prefix, row->rest, row->size) == row->kind);
    }
}

int main(void)
{
    return run_tests();
}
