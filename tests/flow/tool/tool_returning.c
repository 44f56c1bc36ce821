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
 * contain a text, and the last match counts. `done` records what the code has done. `home` is the
 * machine's disk, and `state.returning` is the state of the code under test.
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
    char path[FILE_PATH_SIZE];
    (void)snprintf(path, sizeof path, "%s/index", home->path);

    struct ldb *db;
    char *error = NULL;
    ck_assert(!ldb_open(&db, path, &(struct ldb_options){.create = true}, &error));
    return db;
}

/* Gives each of the keys, which are separated by spaces, this value. */
static void put_in_index(const char *keys, const char *value)
{
    struct ldb *db = open_index();
    struct ldb_batch *batch = ldb_batch_new();
    char *error = NULL;
    while (*keys) {
        size_t len = strcspn(keys, " ");
        ldb_batch_put(batch, keys, len, value, strlen(value));
        keys += len;
        keys += strspn(keys, " ");
    }
    ck_assert(!ldb_write(db, batch, false, &error));
    ldb_batch_free(batch);
    ldb_close(db);
}

/* A `value` of NULL stands for a missing key. */
static bool index_has(const char *key, const char *value)
{
    SCOPED_BUF found = {};
    struct ldb *db = open_index();
    enum status st = ldb_get(db, key, strlen(key), &found);
    ldb_close(db);
    return value ? !strcmp(buf_text(&found), value) : st == ST_NOT_FOUND;
}

/* In the rows, the index entry "!va" is a volume. "!mcluster" shows that the index has followed a
 * cluster's log, "!mclosed" a clean shutdown, and "!mrestored" (INDEX_RESTORED) a restore. "!z" is
 * only filler. */
TEST(a_takeover_trusts_no_index_of_a_cluster)
{
    static const struct {
        const char *name;
        const char *keys;       /* The entries of the index, or NULL if there is no index. */
        bool is_of_earlier_log; /* The index belongs to an earlier log. */
        bool lacks_member_list; /* No master has used the volume. */
        bool has_rival;         /* The master of "c" responds. */
        bool no_master;         /* The machine cannot run a master. */

        /* The expected results. */
        bool is_refused;
        bool rebuilds;
        const char *mark; /* The value of INDEX_RESTORED, or NULL if it is absent. */
    } rows[] = {
        {.name = "it followed the log",
         .keys = "!va !mcluster !mclosed",
         .mark = INDEX_REQUESTED,
         .lacks_member_list = true},
        {.name = "it followed an earlier log",
         .keys = "!va !mcluster",
         .is_of_earlier_log = true,
         .rebuilds = true},
        {.name = "it has no volumes", .keys = "!mcluster !z", .rebuilds = true},
        {.name = "the operator rebuilt it", .keys = "!va"},
        {.name = "the operator restored it",
         .keys = "!va !mrestored",
         .mark = "1",
         .is_of_earlier_log = true},
        {.name = "a former sole master's",
         .keys = "!va",
         .is_of_earlier_log = true,
         .rebuilds = true},
        {.name = "no index", .rebuilds = true},
        {.name = "no index, and unused disks", .lacks_member_list = true, .is_refused = true},
        {.name = "another master responds",
         .keys = "!va !mcluster",
         .has_rival = true,
         .is_refused = true},
        {.name = "its port is in use", .no_master = true, .is_refused = true},
    };

    FOR_EACH (row, rows) {
        prepare(CLUSTER);
        if (row->keys)
            put_in_index(row->keys, "1");
        if (!row->lacks_member_list)
            put_file("volume/.larder/members", "");
        if (row->has_rival)
            roster_format(record.roster, NULL, respond("c:3000", 200, ""));
        if (row->is_of_earlier_log)
            record.index_log = LOG - 1;
        /* A takeover must clear these two leftovers of the cluster. */
        record.index_is_copy = true;
        record.roster->machines[1].stopped = true;
        if (row->no_master)
            self.no_master[0] = 'x'; /* Any text serves as the reason. */

        ck_row(sole_master_begin(&self) == !row->is_refused);
        expect_roster(row->name, record.roster, row->is_refused ? CLUSTER : "single a - abc");
        ck_row(record.needs_rebuild == row->rebuilds);
        ck_row(files_exist(home, "index.old") == (row->keys && row->rebuilds));
        ck_row(index_has(INDEX_RESTORED, row->mark));
        ck_row(index_has(INDEX_CLOSED, NULL));
        if (row->is_refused)
            continue;

        /* A takeover begins a new log, whose number is the current time. */
        ck_row(record.roster->log == WALL_S);
        ck_row(record.index_log == WALL_S);
        ck_row(done.saves);
        ck_row(!record.index_is_copy);
        ck_row(!record.roster->machines[1].stopped);

        /* Repeating it changes nothing more. */
        ck_row(sole_master_begin(&self));
        ck_row(record.roster->revision == REVISION + 1);
    }
}

TEST(a_takeover_raises_the_log_even_if_the_clock_is_behind)
{
    prepare(CLUSTER);
    put_file("volume/.larder/members", "");
    record.roster->log = WALL_S;

    ck_assert(sole_master_begin(&self));
    ck_assert(record.roster->log == WALL_S + 1);
}

/* The machine is the sole master of "single a - ab", and is told about another roster. */
struct announcement {
    const char *name;
    const char *announced; /* This roster has `log`, and the revision after REVISION. */
    uint64_t log;
    bool is_other_store;
    bool is_in_index;     /* The machine's index already has the announced roster. */
    const char *old_mark; /* The value of INDEX_RESTORED at the start. */
    bool master_is_stopped;
    bool master_is_unavailable; /* It responds with 503. */

    /* The expected results. */
    bool is_ignored;
    bool kills_master;
    bool rejoins;
    const char *mark; /* The value of INDEX_RESTORED, or NULL if it is absent. */
};

static void prepare_announcement(const struct announcement *row)
{
    prepare("single a - ab");
    struct roster *announced = new_roster(row->announced);
    announced->log = row->log;
    announced->revision++;
    if (row->is_other_store)
        announced->store[0] = '1';

    /* A volume server stores an announced roster in this file. */
    SCOPED_BUF text = {};
    roster_format(announced, NULL, &text);
    put_file("volume/.larder/roster", buf_text(&text));

    /* The master serves the roster that is in its index. */
    struct buf *stored = respond("a:3000", row->master_is_unavailable ? 503 : 200, "");
    roster_format(row->is_in_index ? announced : record.roster, NULL, stored);
    roster_free(announced);
    put_in_index(INDEX_ROSTER, buf_text(stored));
    if (row->old_mark)
        put_in_index(INDEX_RESTORED, row->old_mark);
    programs.list[PROCESS_MASTER].wanted = !row->master_is_stopped;
}

TEST(an_announced_roster_stops_an_outdated_master)
{
    static const struct announcement rows[] = {
        {.name = "a takeover",
         .announced = "single b - abc",
         .log = LOG + 1,
         .kills_master = true,
         .rejoins = true},
        {.name = "its own cluster",
         .announced = "cluster a abc abc",
         .log = LOG + 1,
         .kills_master = true,
         .rejoins = true},
        {.name = "an earlier log",
         .announced = "single b - abc",
         .log = LOG - 1,
         .is_ignored = true},
        {.name = "another store",
         .announced = "single a - abc",
         .log = LOG + 1,
         .is_other_store = true,
         .is_ignored = true},
        {.name = "its own change", .announced = "single a - abc", .log = LOG, .is_in_index = true},
        {.name = "its own change, at the start",
         .announced = "single a - abc",
         .log = LOG,
         .is_in_index = true,
         .master_is_stopped = true},
        {.name = "a snapshot",
         .announced = "single a - abc",
         .mark = INDEX_OUTDATED,
         .log = LOG,
         .kills_master = true},
        {.name = "a snapshot, at the start",
         .announced = "single a - abc",
         .mark = INDEX_OUTDATED,
         .log = LOG,
         .master_is_stopped = true},
        {.name = "a restored backup",
         .announced = "single a - abc",
         .mark = "1",
         .old_mark = "1",
         .log = LOG,
         .master_is_stopped = true},
        {.name = "no response yet",
         .announced = "single a - abc",
         .log = LOG,
         .master_is_unavailable = true,
         .is_ignored = true},
    };

    FOR_EACH (row, rows) {
        prepare_announcement(row);
        ck_row(returning_has_news(&state.returning));

        returning_listen(&state.returning);

        expect_roster(row->name, record.roster, row->is_ignored ? "single a - ab" : row->announced);
        ck_row(done.signal == (row->kills_master ? SIGKILL : 0));
        ck_row(index_has(INDEX_RESTORED, row->mark));
        ck_row(files_exist(home, "rejoining") == row->rejoins);
        ck_row((done.saves > 0) == row->rejoins);
        ck_row(state.returning.awaits_judgment == row->rejoins);
        ck_row(self.absence == ABSENCE_NONE);
        ck_row(!returning_has_news(&state.returning));
    }
}

TEST(a_master_that_turns_out_to_have_no_roster_is_outdated)
{
    /* The announced roster stays pending while the master is unavailable. */
    prepare_announcement(&(struct announcement){
        .announced = "single a - abc", .log = LOG, .master_is_unavailable = true});
    ck_assert(returning_has_news(&state.returning));
    returning_listen(&state.returning);
    ck_assert_int_eq(done.signal, 0);
    ck_assert(!returning_has_news(&state.returning));

    respond("a:3000", 404, "");
    returning_listen(&state.returning);

    ck_assert_int_eq(done.signal, SIGKILL);
    ck_assert(index_has(INDEX_RESTORED, INDEX_OUTDATED));
}

TEST(a_machine_that_was_only_left_out_keeps_its_master_but_has_its_volumes_judged)
{
    prepare(CLUSTER);
    self.absence = ABSENCE_LEFT_OUT;

    returning_give_way(&state.returning);

    ck_assert_int_eq(done.signal, 0);
    ck_assert(state.returning.awaits_judgment);
}

/* A volume is set aside only if the reason has lasted this long. */
enum { SET_ASIDE_AFTER_MS = 3000 };

/* These make entries of the leader's list of volumes. OWN is this machine's volume. "foreign" is
 * the state of a volume that the leader refuses to use. */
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

TEST(only_a_volume_that_the_leader_keeps_refusing_is_set_aside)
{
    static const struct {
        const char *name;
        const char *volumes; /* The leader's list. */
        bool is_restored;    /* The master says that its index was restored. */
        bool replaces;       /* The machine's volume is already a replacement. */
        bool has_kept_up;    /* The machine was never absent, so it has no file "rejoining". */

        /* The expected results. If neither is set, the machine continues to wait. */
        bool is_accepted;
        bool is_set_aside;
    } rows[] = {
        {.name = "stale", .volumes = OWN("foreign", STALE), .is_set_aside = true},
        {.name = "in capitals",
         .volumes = VOLUME("A:3001", "a:3001", "foreign", STALE),
         .is_set_aside = true},
        {.name = "with a final dot",
         .volumes = VOLUME("a.:3001", "a:3001", "foreign", STALE),
         .is_set_aside = true},
        {.name = "up", .volumes = OWN("up", ""), .is_accepted = true},
        {.name = "full", .volumes = OWN("full", STALE), .is_accepted = true},
        {.name = "given up",
         .volumes = VOLUME("b:3001", "b:3001", "foreign", STALE),
         .is_accepted = true},
        {.name = "not claimed yet", .volumes = OWN("read-only", "")},
        {.name = "foreign for another reason", .volumes = OWN("foreign", "")},
        {.name = "expected elsewhere", .volumes = VOLUME("a:3001", "d:3001", "foreign", STALE)},
        {.name = "already a replacement", .volumes = OWN("foreign", STALE), .replaces = true},
        {.name = "a restored index", .volumes = OWN("foreign", STALE), .is_restored = true},
        {.name = "no list", .volumes = ""},
        {.name = "it was never absent",
         .volumes = OWN("foreign", STALE),
         .has_kept_up = true,
         .is_accepted = true},
    };

    FOR_EACH (row, rows) {
        prepare_leader(row->volumes, row->is_restored);
        home->replaces = row->replaces;
        if (!row->has_kept_up)
            put_file("rejoining", "");
        state.returning.judgment = VOLUME_UNJUDGED;
        state.returning.judged_ms = 1; /* A new judgment must restart this old wait. */

        /* Nothing happens until the wait is over. */
        returning_check_volumes(&state.returning);
        now_ms += SET_ASIDE_AFTER_MS - 1;
        returning_check_volumes(&state.returning);
        ck_row(!files_exist(home, SET_ASIDE));
        ck_row(files_exist(home, "rejoining") != row->has_kept_up);

        /* The volume is then set aside or accepted, or the machine continues to wait. */
        now_ms++;
        returning_check_volumes(&state.returning);
        ck_row(files_exist(home, SET_ASIDE) == row->is_set_aside);
        ck_row(files_exist(home, "volume"));
        ck_row(files_exist(home, "rejoining") != row->is_accepted);
        ck_row(home->replaces == (row->replaces || row->is_set_aside));
        /* The volume server is stopped while its directory is renamed. */
        ck_row(programs.list[PROCESS_VOLUMES].wanted != row->is_set_aside);

        home->replaces = row->replaces; /* The new volume must not be set aside too. */
        returning_check_volumes(&state.returning);
        ck_row(done.volumes_started == row->is_set_aside);
        ck_row(done.saves == row->is_set_aside);
    }
}

/* The periodic check is told whether the master has reported a foreign volume. */
static void check_with_foreign_volume(void)
{
    returning_check_superseded(&state.returning, true);
}

static void check_without_foreign_volume(void)
{
    returning_check_superseded(&state.returning, false);
}

/* A volume is superseded if the store has put another one, here with the ID "new", at its address.
 * By default, the leader reports that no object needs that successor. In its census, the first
 * number in "copies" counts the objects that cannot be read. */
TEST(a_superseded_volume_stays_while_an_object_may_need_it)
{
    static const struct {
        const char *name;
        /* These replace parts of the leader's responses. */
        const char *volumes;
        const char *census;
        const char *last_replicas; /* The counts of objects that need the successor. */
        bool lacks_machines;       /* The option --machines is not given. */
        bool replaces;             /* The machine's volume is already a replacement. */
        bool is_set_aside;         /* The expected result. */
    } rows[] = {
        {.name = "nothing needs it", .is_set_aside = true},
        {.name = "its successor is lost", .volumes = OWN("lost", ID("new")), .is_set_aside = true},
        {.name = "its successor is only down", .volumes = OWN("down", ID("new"))},
        {.name = "no ID", .volumes = OWN("foreign", "")},
        {.name = "its own ID", .volumes = OWN("foreign", ID("old"))},
        {.name = "swapped disks",
         .volumes = VOLUME("a:3002", "a:3002", "up", ID("old")) "," OWN("foreign", ID("new"))},
        {.name = "another name", .volumes = VOLUME("d:3001", "a:3001", "foreign", ID("new"))},
        {.name = "another address", .volumes = VOLUME("a:3001", "d:3001", "foreign", ID("new"))},
        {.name = "no --machines", .lacks_machines = true},
        {.name = "already a replacement", .replaces = true},
        {.name = "an unreadable object", .census = "\"whole\":true,\"copies\":[1,0]"},
        {.name = "an incomplete census", .census = "\"whole\":false,\"copies\":[0,5]"},
        {.name = "an empty census", .census = "\"whole\":true"},
        {.name = "a last replica", .last_replicas = ",\"last_readable\":1,\"last_unreadable\":0"},
        {.name = "an unreadable version",
         .last_replicas = ",\"last_readable\":0,\"last_unreadable\":1"},
        {.name = "the master cannot count", .last_replicas = ""},
    };

    FOR_EACH (row, rows) {
        const bool is_restored = false;
        prepare_leader(row->volumes ? row->volumes : OWN("foreign", ID("new")), is_restored);
        buf_addf(respond("b:3000" ROUTE_STATUS, 200, ""), "{\"census\":{%s}}",
                 row->census ? row->census : "\"whole\":true,\"copies\":[0,5]");
        buf_addf(respond("&leaving=a", 200, ""), "{\"keys\":5%s}",
                 row->last_replicas ? row->last_replicas
                                    : ",\"last_readable\":0,\"last_unreadable\":0");
        options.peers.count = row->lacks_machines ? 0 : 3;
        home->replaces = row->replaces;
        state.returning.superseded_ms = 1; /* An old wait must not count. */

        /* Nothing happens until the wait is over. */
        check_without_foreign_volume(); /* This restarts the wait. */
        check_with_foreign_volume();
        now_ms += SET_ASIDE_AFTER_MS - 1;
        check_with_foreign_volume();
        ck_row(!files_exist(home, SET_ASIDE));

        now_ms++;
        check_with_foreign_volume();
        ck_row(files_exist(home, SET_ASIDE) == row->is_set_aside);
    }
}

/* These are a master's responses to the question whether the store has an index's last change. */
enum { HAS_CHANGES = 204, LACKS_CHANGES = 409, UNAVAILABLE = 503 };

TEST(an_index_is_given_up_only_if_this_store_lacks_its_changes)
{
    static const struct {
        const char *name;
        int b_says;
        int c_says;
        bool is_other_store;
        bool is_unknown_store;  /* No master serves its roster. */
        bool is_single;         /* The store has a sole master. */
        bool is_of_earlier_log; /* The index belongs to an earlier log. */
        bool gives_up;          /* The expected result. */
    } rows[] = {
        {.name = "the leader has them", .b_says = HAS_CHANGES, .c_says = LACKS_CHANGES},
        {.name = "the leader lacks them",
         .b_says = LACKS_CHANGES,
         .c_says = HAS_CHANGES,
         .gives_up = true},
        {.name = "the second master responds",
         .b_says = UNAVAILABLE,
         .c_says = LACKS_CHANGES,
         .gives_up = true},
        {.name = "no leader", .b_says = UNAVAILABLE, .c_says = UNAVAILABLE},
        {.name = "another store",
         .b_says = LACKS_CHANGES,
         .c_says = LACKS_CHANGES,
         .is_other_store = true},
        {.name = "an unknown store",
         .b_says = LACKS_CHANGES,
         .c_says = LACKS_CHANGES,
         .is_unknown_store = true},
        {.name = "no cluster", .b_says = LACKS_CHANGES, .c_says = LACKS_CHANGES, .is_single = true},
        {.name = "an index of an earlier log",
         .b_says = LACKS_CHANGES,
         .c_says = LACKS_CHANGES,
         .is_of_earlier_log = true},
    };

    FOR_EACH (row, rows) {
        prepare(row->is_single ? "single b - abc" : CLUSTER);
        /* The last change in the index has the number 7 in the epoch "e", which is one leader's
         * term. */
        put_in_index(INDEX_EPOCH, "e");
        put_in_index(INDEX_SEQUENCE, "7");
        respond("b:3000" ROUTE_EPOCH "?id=e&sequence=7", row->b_says, "");
        respond("c:3000" ROUTE_EPOCH, row->c_says, "");
        roster_format(record.roster, NULL,
                      respond(ROUTE_MACHINES, row->is_unknown_store ? 503 : 200, ""));
        if (row->is_other_store)
            record.store[0] = '1';
        if (row->is_of_earlier_log)
            record.index_log = LOG - 1;
        record.seat.address[0] = 'a';

        returning_check_divergence(&self);

        /* A machine gives up its index and its seat by clearing them in its record. */
        ck_row((record.index_log == 0) == row->gives_up);
        ck_row((record.seat.address[0] == '\0') == row->gives_up);
        ck_row(done.saves == row->gives_up);
        ck_row(!record.needs_rebuild);
    }
}

int main(void)
{
    return run_tests_on_a_machine();
}
