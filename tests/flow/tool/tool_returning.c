/*
 * What a machine does with its master, index and volumes when it takes over a store, or returns to
 * a store that has continued without it.
 *
 * The code runs on the machine "a", whose state is in `self` and in its membership `record`. The
 * machine "b" has the master b:3000 and the volume b:3001, and so on. The roster lists the store's
 * machines, and is written as "MODE FOUNDER SEATS MACHINES", as in "cluster a abc abcd" or "single
 * a - ab". The founder runs the sole master, or has begun the cluster. A seat is a place among the
 * three members of etcd. A roster's `log` rises with each new cluster or sole master, and its
 * `revision` with each change. They start as LOG (5) and REVISION (3).
 *
 * prepare() resets the machine with a roster. respond() sets the response to all requests that
 * contain a text, and the last match counts. `done` records what the code has done.
 *
 * In a takeover, a machine makes itself the sole master. A volume is "set aside" by renaming its
 * directory, so that an empty volume can replace it. The file "rejoining" exists until the leader
 * has judged the volumes of a machine that has returned.
 */
#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/protocol/routes.h"
#include "tests/flow/tool/machine_fixture.h"
#include "tools/larder/server/failover/sole_master.h"

#define CLUSTER "cluster b abc abc"
/* The number is WALL_S, the time of the fake clock. */
#define SET_ASIDE "volume.old-1800000000/.larder/id"

static struct ldb *open_index(void)
{
    char path[FILE_PATH_SIZE], *error = NULL;
    struct ldb *db;
    (void)snprintf(path, sizeof path, "%s/index", home->path);
    ck_assert(!ldb_open(&db, path, &(struct ldb_options){.create = true}, &error));
    return db;
}

/* Gives each of the keys, which are separated by spaces, this value. */
static void put_in_index(const char *keys, const char *value)
{
    struct ldb *db = open_index();
    struct ldb_batch *batch = ldb_batch_new();
    char *error = NULL;
    for (; *keys; keys += strspn(keys, " ")) {
        ldb_batch_put(batch, keys, strcspn(keys, " "), value, strlen(value));
        keys += strcspn(keys, " ");
    }
    ck_assert(!ldb_write(db, batch, false, &error));
    ldb_batch_free(batch);
    ldb_close(db);
}

/* A `value` of NULL stands for a missing key. */
static bool index_has(const char *key, const char *value)
{
    SCOPED_BUF found = BUF_INIT;
    struct ldb *db = open_index();
    enum status st = ldb_get(db, key, strlen(key), &found);
    ldb_close(db);
    return value ? !strcmp(buf_text(&found), value) : st == ST_NOT_FOUND;
}

START_TEST(a_takeover_trusts_no_index_of_a_cluster)
{
    static const struct {
        /* The index has the entries `keys`: "!va" is a volume, "!mcluster" shows that it has
         * followed a cluster's log, "!mclosed" a clean shutdown, and "!mrestored" a restore. "!z"
         * is only filler. `mark` is the value that "!mrestored" must have afterwards. */
        const char *name, *keys, *mark;
        /* A detached index belongs to an earlier log. `lacks_list` means that the volume has no
         * member list, because no master has used it. */
        bool is_detached, lacks_list, has_rival, no_master, is_refused, rebuilds;
    } rows[] = {
        {"it followed the log", "!va !mcluster !mclosed", INDEX_REQUESTED, .lacks_list = true},
        {"it followed an earlier log", "!va !mcluster", .is_detached = true, .rebuilds = true},
        {"it has no volumes", "!mcluster !z", .rebuilds = true},
        {"the operator rebuilt it", .keys = "!va"},
        {"the operator restored it", "!va !mrestored", "1", .is_detached = true},
        {"a former sole master's", "!va", .is_detached = true, .rebuilds = true},
        {"no index", .rebuilds = true},
        {"no index, and unused disks", .lacks_list = true, .is_refused = true},
        {"another master responds", "!va !mcluster", .has_rival = true, .is_refused = true},
        {"its port is in use", .no_master = true, .is_refused = true},
    };

    FOR_EACH (row, rows) {
        prepare(CLUSTER);
        if (row->keys)
            put_in_index(row->keys, "1");
        if (!row->lacks_list)
            put_file("volume/.larder/members", "");
        if (row->has_rival)
            roster_format(record.roster, NULL, respond("c:3000", 200, ""));
        record.index_log -= row->is_detached;
        record.index_is_copy = record.roster->machines[1].stopped = true;
        self.no_master[0] = row->no_master ? 'x' : 0;

        ck_row(sole_master_begin(&self) == !row->is_refused);
        expect_roster(row->name, record.roster, row->is_refused ? CLUSTER : "single a - abc");
        ck_row(record.needs_rebuild == row->rebuilds);
        ck_row(files_exist(home, "index.old") == (row->keys && row->rebuilds));
        ck_row(index_has(INDEX_RESTORED, row->mark) && index_has(INDEX_CLOSED, NULL));
        if (row->is_refused)
            continue;

        /* A takeover begins a new log, and repeating it changes nothing more. */
        ck_row(record.roster->log == WALL_S && record.index_log == WALL_S && done.saves);
        ck_row(!record.index_is_copy && !record.roster->machines[1].stopped);
        ck_row(sole_master_begin(&self) && record.roster->revision == REVISION + 1);
    }

    prepare(CLUSTER); /* The log rises even if the clock is behind. */
    put_file("volume/.larder/members", "");
    record.roster->log = WALL_S;
    ck_assert(sole_master_begin(&self) && record.roster->log == WALL_S + 1);
}
END_TEST

START_TEST(an_announced_roster_stops_an_outdated_master)
{
    static const struct {
        /* `old_mark` and `mark` are the values of INDEX_RESTORED before and afterwards. */
        const char *name, *announced, *mark, *old_mark;
        uint64_t log;
        /* The roster is another store's, or the index has it already. This machine's master is
         * stopped, or responds with 503. The last three are the expected results. */
        bool is_other, is_in_index, is_stopped, is_silent, is_ignored, kills, rejoins;
    } rows[] = {
        {"a takeover", "single b - abc", .log = 6, .kills = true, .rejoins = true},
        {"its own cluster", "cluster a abc abc", .log = 6, .kills = true, .rejoins = true},
        {"an earlier log", "single b - abc", .log = 4, .is_ignored = true},
        {"another store", "single a - abc", .log = 6, .is_other = true, .is_ignored = true},
        {"its own change", "single a - abc", .log = LOG, .is_in_index = true},
        {"its own change, at the start", "single a - abc", .log = LOG, .is_in_index = true,
         .is_stopped = true},
        {"a snapshot", "single a - abc", INDEX_OUTDATED, .log = LOG, .kills = true},
        {"a snapshot, at the start", "single a - abc", INDEX_OUTDATED, .log = LOG,
         .is_stopped = true},
        {"a restored backup", "single a - abc", "1", "1", .log = LOG, .is_stopped = true},
        {"no response yet", "single a - abc", .log = LOG, .is_silent = true, .is_ignored = true},
    };
    FOR_EACH (row, rows) {
        SCOPED_BUF text = BUF_INIT;
        prepare("single a - ab");
        struct roster *announced = new_roster(row->announced);
        announced->log = row->log;
        announced->revision++;
        announced->store[0] = row->is_other ? '1' : '0';
        roster_format(announced, NULL, &text);
        /* A volume server stores an announced roster in this file. */
        put_file("volume/.larder/roster", buf_text(&text));
        struct buf *stored = respond("a:3000", row->is_silent ? 503 : 200, "");
        roster_format(row->is_in_index ? announced : record.roster, NULL, stored);
        roster_free(announced);
        put_in_index(INDEX_ROSTER, buf_text(stored));
        if (row->old_mark)
            put_in_index(INDEX_RESTORED, row->old_mark);
        programs.list[PROCESS_MASTER].wanted = !row->is_stopped;
        ck_row(returning_has_news(&state.returning));
        returning_listen(&state.returning);
        expect_roster(row->name, record.roster, row->is_ignored ? "single a - ab" : row->announced);
        ck_row(done.signal == (row->kills ? SIGKILL : 0) && index_has(INDEX_RESTORED, row->mark));
        ck_row(files_exist(home, "rejoining") == row->rejoins && !!done.saves == row->rejoins);
        ck_row(state.returning.awaits_judgment == row->rejoins && self.absence == ABSENCE_NONE);
        ck_row(!returning_has_news(&state.returning));
    }

    /* The last row has left its roster pending. The master now responds that it has no roster at
     * all, so its index is outdated. */
    respond("a:3000", 404, "");
    returning_listen(&state.returning);
    ck_assert(done.signal && index_has(INDEX_RESTORED, INDEX_OUTDATED));

    /* A machine that was only left out of a change keeps its master, but has its volumes judged. */
    prepare(CLUSTER);
    self.absence = ABSENCE_LEFT_OUT;
    returning_give_way(&state.returning);
    ck_assert(!done.signal && state.returning.awaits_judgment);
}
END_TEST

#define VOLUME(name, address, state, more)                                                         \
    "{\"name\":\"" name "\",\"address\":\"" address "\",\"state\":\"" state "\"" more "}"
#define OWN(state, more) VOLUME("a:3001", "a:3001", state, more)
/* The leader refuses the volume, because it has changes from another history of the store. */
#define STALE  ",\"stale\":true"
#define ID(id) ",\"id\":\"" id "\""

/* Makes "b" the leader, which has these volumes. This machine's volume has the ID "old". */
static void prepare_leader(const char *volumes, bool is_restored)
{
    prepare(CLUSTER);
    put_file(VOLUME_EVIDENCE, "old");
    buf_addf(respond("a:3000" ROUTE_STATUS, 200, ""),
             "{\"restored\":%s,\"cluster\":{\"role\":\"follower\",\"writer\":\"b:3000\"}}",
             is_restored ? "true" : "false");
    buf_addf(respond("b:3000" ROUTE_VOLUMES, 200, ""), "{\"volumes\":[%s]}", volumes);
}

START_TEST(only_a_volume_that_the_leader_keeps_refusing_is_set_aside)
{
    static const struct {
        const char *name, *volumes;
        bool is_restored, replaces, has_kept_up, is_accepted, is_set_aside;
    } rows[] = {
        {"stale", OWN("foreign", STALE), .is_set_aside = true},
        {"in capitals", VOLUME("A:3001", "a:3001", "foreign", STALE), .is_set_aside = true},
        {"with a final dot", VOLUME("a.:3001", "a:3001", "foreign", STALE), .is_set_aside = true},
        {"up", OWN("up", ""), .is_accepted = true},
        {"full", OWN("full", STALE), .is_accepted = true},
        {"given up", VOLUME("b:3001", "b:3001", "foreign", STALE), .is_accepted = true},
        {"not claimed yet", .volumes = OWN("read-only", "")},
        {"foreign for another reason", .volumes = OWN("foreign", "")},
        {"expected elsewhere", .volumes = VOLUME("a:3001", "d:3001", "foreign", STALE)},
        {"already a replacement", OWN("foreign", STALE), .replaces = true},
        {"a restored index", OWN("foreign", STALE), .is_restored = true},
        {"no list", .volumes = ""},
        {"it was never absent", OWN("foreign", STALE), .has_kept_up = true, .is_accepted = true},
    };

    FOR_EACH (row, rows) {
        prepare_leader(row->volumes, row->is_restored);
        home->replaces = row->replaces;
        if (!row->has_kept_up)
            put_file("rejoining", "");
        state.returning.judgment = VOLUME_UNJUDGED;
        state.returning.judged_ms = 1; /* A new judgment must restart this old wait. */

        /* Nothing happens for three seconds. */
        returning_check_volumes(&state.returning);
        now_ms += 2999;
        returning_check_volumes(&state.returning);
        ck_row(!files_exist(home, SET_ASIDE) && files_exist(home, "rejoining") != row->has_kept_up);

        /* The volume is then set aside or accepted, or the machine continues to wait. */
        now_ms++;
        returning_check_volumes(&state.returning);
        ck_row(files_exist(home, SET_ASIDE) == row->is_set_aside && files_exist(home, "volume"));
        ck_row(files_exist(home, "rejoining") != row->is_accepted);
        ck_row(home->replaces == (row->replaces || row->is_set_aside));
        ck_row(programs.list[PROCESS_VOLUMES].wanted != row->is_set_aside);

        home->replaces = row->replaces; /* The new volume must not be set aside too. */
        returning_check_volumes(&state.returning);
        ck_row(done.volumes_started == row->is_set_aside && done.saves == row->is_set_aside);
    }
}
END_TEST

/* A volume is superseded if the store has put another one, here with the ID "new", at its address.
 * By default, the leader reports that no object needs that successor. In its census, the first
 * number in "copies" counts the objects that cannot be read. */
START_TEST(a_superseded_volume_stays_while_an_object_may_need_it)
{
    static const struct {
        const char *name, *volumes, *census, *keys;
        bool lacks_machines, replaces, is_set_aside;
    } rows[] = {
        {"nothing needs it", .is_set_aside = true},
        {"its successor is lost", OWN("lost", ID("new")), .is_set_aside = true},
        {"its successor is only down", .volumes = OWN("down", ID("new"))},
        {"no ID", .volumes = OWN("foreign", "")},
        {"its own ID", .volumes = OWN("foreign", ID("old"))},
        {"swapped disks",
         .volumes = VOLUME("a:3002", "a:3002", "up", ID("old")) "," OWN("foreign", ID("new"))},
        {"another name", .volumes = VOLUME("d:3001", "a:3001", "foreign", ID("new"))},
        {"another address", .volumes = VOLUME("a:3001", "d:3001", "foreign", ID("new"))},
        {"no --machines", .lacks_machines = true},
        {"already a replacement", .replaces = true},
        {"an unreadable object", .census = "\"whole\":true,\"copies\":[1,0]"},
        {"an incomplete census", .census = "\"whole\":false,\"copies\":[0,5]"},
        {"an empty census", .census = "\"whole\":true"},
        {"a last replica", .keys = ",\"last_readable\":1,\"last_unreadable\":0"},
        {"an unreadable version", .keys = ",\"last_readable\":0,\"last_unreadable\":1"},
        {"an old master", .keys = ""},
    };

    FOR_EACH (row, rows) {
        prepare_leader(row->volumes ? row->volumes : OWN("foreign", ID("new")), false);
        buf_addf(respond("b:3000" ROUTE_STATUS, 200, ""), "{\"census\":{%s}}",
                 row->census ? row->census : "\"whole\":true,\"copies\":[0,5]");
        buf_addf(respond("&leaving=a", 200, ""), "{\"keys\":5%s}",
                 row->keys ? row->keys : ",\"last_readable\":0,\"last_unreadable\":0");
        options.peers.count = row->lacks_machines ? 0 : 3;
        home->replaces = row->replaces;
        state.returning.superseded_ms = 1;

        /* Nothing happens for three seconds. */
        returning_check_superseded(&state.returning, false); /* This restarts the wait. */
        returning_check_superseded(&state.returning, true);
        now_ms += 2999;
        returning_check_superseded(&state.returning, true);
        ck_row(!files_exist(home, SET_ASIDE));

        now_ms++;
        returning_check_superseded(&state.returning, true);
        ck_row(files_exist(home, SET_ASIDE) == row->is_set_aside);
    }
}
END_TEST

START_TEST(an_index_is_given_up_only_if_this_store_lacks_its_changes)
{
    static const struct {
        const char *name;
        int b, c; /* The masters' responses: 204 if the store has the changes, and 409 if not. */
        bool is_other, is_unknown, is_single, is_detached, gives_up;
    } rows[] = {
        {"the leader has them", .b = 204, .c = 409},
        {"the leader lacks them", 409, 204, .gives_up = true},
        {"the second master responds", 503, 409, .gives_up = true},
        {"no leader", .b = 503, .c = 503},
        {"another store", 409, 409, .is_other = true},
        {"an unknown store", 409, 409, .is_unknown = true},
        {"no cluster", 409, 409, .is_single = true},
        {"an index of an earlier log", 409, 409, .is_detached = true},
    };

    FOR_EACH (row, rows) {
        prepare(row->is_single ? "single b - abc" : CLUSTER);
        /* The last change in the index has the number 7 in the epoch "e", which is one leader's
         * term. */
        put_in_index(INDEX_EPOCH, "e");
        put_in_index(INDEX_SEQUENCE, "7");
        respond("b:3000" ROUTE_EPOCH "?id=e&sequence=7", row->b, "");
        respond("c:3000" ROUTE_EPOCH, row->c, "");
        roster_format(record.roster, NULL,
                      respond(ROUTE_MACHINES, row->is_unknown ? 503 : 200, ""));
        record.store[0] = row->is_other ? '1' : '0';
        record.index_log -= row->is_detached;
        record.seat.address[0] = 'a';

        returning_check_divergence(&self);
        /* A machine gives up its index and its seat by clearing them in its record. */
        ck_row(!record.index_log == row->gives_up && !record.seat.address[0] == row->gives_up);
        ck_row(done.saves == row->gives_up && !record.needs_rebuild);
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_takeover_trusts_no_index_of_a_cluster,
                                  an_announced_roster_stops_an_outdated_master,
                                  only_a_volume_that_the_leader_keeps_refusing_is_set_aside,
                                  a_superseded_volume_stays_while_an_object_may_need_it,
                                  an_index_is_given_up_only_if_this_store_lacks_its_changes,
                                  NULL};
    return run_tests("returning", tests);
}
