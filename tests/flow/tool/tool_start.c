/*
 * What a start of `larder server` decides about its token and about the disks that it gives up, and
 * what it announces.
 *
 * The code runs on the machine "a", whose state is in `self` and in its membership `record`. The
 * machine "b" has the master b:3000 and the volume b:3001, and so on. The roster lists the store's
 * machines, and is written as "MODE FOUNDER SEATS MACHINES", as in "cluster a abc abcd" or "single
 * a - ab". The founder runs the sole master, or has begun the cluster. A seat is a place among the
 * three members of etcd.
 *
 * prepare() resets the machine with a roster. respond() sets the response to all requests that
 * contain a text, and the last match counts. `done` records what the code has done.
 *
 * A token lets a machine join a store, and has a copy of the store's roster and volumes. To give up
 * a disk is to declare its files lost.
 */
#include <errno.h>

#include "common/format/index_keys.h"
#include "common/format/leveldb/ldb.h"
#include "common/format/objects/record.h"
#include "common/protocol/reports/store_status.h"
#include "tests/flow/tool/machine_fixture.h"
#include "tools/larder/api/volume.h"
#include "tools/larder/server/banner.h"
#include "tools/larder/server/disks/giving_up.h"
#include "tools/larder/server/joining/join.h"
#include "tools/larder/server/network/master_client.h"
#include "tools/larder/server/options/given.h"

/* --- Tokens --- */

/* This machine has the address of the machine "f". */
FAKE(int, network_check_port, const char *host, unsigned port UNUSED)
{
    return !strcmp(host, "f") ? 0 : EADDRNOTAVAIL;
}

FAKE(bool, network_accepts, const char *host UNUSED, unsigned port UNUSED)
{
    return true;
}

/* Adds a volume for each letter, and marks those in `lost` as lost. */
static void add_volumes(struct member_volumes *volumes, const char *letters, const char *lost)
{
    for (char name[] = "?:3001"; (name[0] = *letters); letters++)
        ck_assert(member_volumes_add(volumes, name, name, has(lost, *letters)));
}

START_TEST(a_token_replaces_only_the_lost_sole_master_of_its_store)
{
    static const struct {
        const char *name, *roster;
        const char *lost;      /* The volumes that the token marks as lost. */
        const char *announced; /* The roster that "b" has by now. */
        bool replaces, has_record, is_other_store;
        bool is_refused, takes_over;
    } rows[] = {
        {"the sole master is replaced", "single f - fbc", .replaces = true, .takes_over = true},
        {"one other machine is left", "single f - fbc", "c", .replaces = true, .takes_over = true},
        {"no other machine is left", "single f - fbc", "bc", .replaces = true, .is_refused = true},
        {"without --replace", .roster = "single f - fbc"},
        {"the master is elsewhere", "single b - fbc", .replaces = true},
        {"the store has a cluster", "cluster f fbc fbc", .replaces = true},
        {"a cluster has formed since", "single f - fbc", .announced = "cluster f fbc fbc",
         .replaces = true},
        {"the machine has a record", "single f - fbc", .replaces = true, .has_record = true},
        {"the record is another store's", "single f - fbc", .has_record = true,
         .is_other_store = true, .is_refused = true},
    };

    FOR_EACH (row, rows) {
        prepare(NULL);
        options.replace.count = row->replaces;
        self.is_new = !row->has_record;
        self.token =
            (struct token){.master = "f:3000", .replicas = 2, .roster = new_roster(row->roster)};
        memcpy(self.token.store, record.store, sizeof record.store);
        add_volumes(&self.token.volumes, "fbc", row->lost);
        record.joined = row->has_record;
        record.secured = false;
        /* In these cases, the record's store ID differs from the token's. */
        if (self.is_new || row->is_other_store)
            record.store[IDENTITY_SIZE - 1] = '1';

        struct roster *announced = new_roster(row->announced);
        if (announced) {
            announced->revision++;
            roster_format(announced, NULL, respond("b:3000/admin/machines", 200, ""));
        }

        ck_row(join_load_token(&self) == !row->is_refused);
        ck_row(record.takes_over == row->takes_over && record.needs_rebuild == row->takes_over);
        ck_row(record.joined == !row->takes_over && home->replaces == row->takes_over);
        /* A token that is accepted supplies the cluster secret. */
        ck_row(record.secured == !row->is_refused);
        if (row->takes_over) {
            const struct member_volume *volumes = record.volumes.items;
            expect_roster(row->name, record.roster, "single a - abc");
            ck_row(!strcmp(record.host, "f") && self.port == 3000 && record.volumes.count == 3);
            ck_row(volumes[0].lost && !volumes[1].lost && volumes[2].lost == has(row->lost, 'c'));
        }

        roster_free(announced);
        token_free(&self.token);
        master_client_close(&self);
    }
}
END_TEST

START_TEST(a_machine_joins_only_its_store_and_hides_no_unmounted_disk)
{
    static const struct {
        const char *name;
        /* `peers` is the number of machines in --machines. With `is_known`, the store already has a
         * volume at the address of this machine's empty directory. */
        unsigned peers, replicas;
        bool is_other_store, is_known, replaces;
        bool joins;
    } rows[] = {
        {"a new disk", .joins = true},
        {"another store", .is_other_store = true},
        {"an empty directory at a known address", .replicas = 2, .is_known = true},
        {"--replace", .is_known = true, .replaces = true, .joins = true},
        {"--machines", .peers = 2, .replicas = 2, .is_known = true, .joins = true},
        {"--machines with one replica", .peers = 2, .replicas = 1, .is_known = true},
    };

    FOR_EACH (row, rows) {
        const char *address = row->is_known ? "a:3001" : "b:3001";
        prepare("single b - b");
        options.peers.count = row->peers;
        record.replicas = row->replicas;
        home->replaces = row->replaces;
        record.store[0] = row->is_other_store ? '1' : '0';
        roster_format(record.roster, NULL, respond("/admin/machines", 200, ""));
        buf_addf(respond("/admin/volumes", 200, ""),
                 "{\"volumes\":[{\"name\":\"%s\",\"address\":\"%s\",\"zone\":\"z\"}]}", address,
                 address);

        ck_row(join_contact_master(&self) == row->joins);
        ck_row(home->replaces == (row->is_known && row->joins));
        master_client_close(&self);
    }
}
END_TEST

/* --- Giving up the disk "g" --- */

#define MD5 "336311a016184326ddbdd61edd4eeb52"

static struct disk leaving = {.name = "g:3001"};

/* The volume "d" is down, "e" is empty, and "o" has other content. "u" has an unsealed fragment,
 * which lacks the manifest that describes its object. The other volumes have intact files. */
FAKE(enum status, volume_file_head, struct http_fetcher *fetcher UNUSED,
     const struct volume_file *file, bool promptly UNUSED, struct volume_copy *copy, char *why)
{
    char letter = file->address[0];
    *copy = (struct volume_copy){
        .exists = !has("de", letter), .is_unsealed = letter == 'u', .md5 = MD5};
    if (letter == 'o' || label_is_fragment(file->label))
        copy->md5[0] = '0';
    *why = 0;
    return letter == 'd' ? ST_UNAVAILABLE : ST_OK;
}

struct object_row {
    const char *name, *volumes; /* `volumes` has a letter for each replica or fragment. */
    uint64_t corrupt, missing;  /* In these masks, 1 is the first volume, and 2 the second. */
    bool is_coded, is_acknowledged, has_local_file;
    bool is_lost; /* Giving up "g" would lose the object, and must be refused. */
};

static void add_object(struct ldb_batch *batch, const char *name, const struct object_row *row)
{
    SCOPED_RECORD object = {.state = KEY_LIVE, .generation = 5, .md5 = MD5};
    SCOPED_BUF value = BUF_INIT, work = BUF_INIT, work_name = BUF_INIT, path = BUF_INIT;
    const struct manifest manifest = {
        .code = {2, 1}, .size = 10, .md5 = MD5, .fragments = {MD5, MD5, MD5}};
    struct key key;
    ck_row(!row->is_coded || !record_set_manifest(&object, &manifest));
    for (size_t i = 0; row->volumes[i]; i++) {
        char location[] = "?:3001";
        const struct label fragment = {manifest.code, (uint8_t)(i + 1)};
        location[0] = row->volumes[i];
        ck_row(!record_add_file(
            &object, (struct object_file){location, row->is_coded ? fragment : REPLICA_LABEL}));
    }
    object.bad.corrupt = row->corrupt;
    object.bad.missing = row->missing;
    object.suspect = row->corrupt || row->missing;
    object.loss_acknowledged = row->is_acknowledged;
    ck_row(!key_from_bytes(&key, name, strlen(name)) && record_encode(&object, &key, &value));
    ldb_batch_put(batch, key.bytes, key.len, value.data, value.len);
    buf_addf(&work_name, INDEX_WORK "%s", name);
    if (record_encode_work(&object, &work))
        ldb_batch_put(batch, work_name.data, work_name.len, work.data, work.len);
    buf_adds(&path, "volume");
    ck_row(!name_path(&path, &key, object.generation, object.naming, REPLICA_LABEL));
    if (row->has_local_file)
        put_file(buf_text(&path), "x");
}

/* The row's object lies between two that are safe. */
static void write_index(const struct object_row *row)
{
    const struct object_row safe = {"a safe object", .volumes = "gb"};
    SCOPED_BUF path = BUF_INIT;
    struct ldb *db;
    struct ldb_batch *batch = ldb_batch_new();
    char *error = NULL;
    add_object(batch, "/a", &safe);
    add_object(batch, "/k", row);
    add_object(batch, "/z", &safe);
    buf_addf(&path, "%s/index", home->path);
    ck_row(!ldb_open(&db, buf_text(&path), &(struct ldb_options){.create = true}, &error));
    ck_row(!ldb_write(db, batch, false, &error));
    ldb_batch_free(batch);
    ldb_close(db);
}

/* The volume "r" has been removed, and "l" is lost. */
static void prepare_giving_up(const char *roster)
{
    prepare(roster);
    add_volumes(&record.volumes, "rlgbcdeou", "lg");
    record.volumes.items[0].removed = true;
    self.given_up = &leaving;
    self.given_up_count = 1;
}

START_TEST(a_disk_is_given_up_only_if_its_objects_stay_readable)
{
    static const struct object_row rows[] = {
        {"the only replica", "g", .is_lost = true},
        {"an object on other disks", .volumes = "e"},
        {"a replica on another machine", .volumes = "gb"},
        {"a local replica", "ga", .has_local_file = true},
        {"a local replica has vanished", "ga", .is_lost = true},
        {"a remote replica has vanished", "eg", .is_lost = true},
        {"a corrupt replica", "bg", .corrupt = 1, .is_lost = true},
        {"the corrupt replica leaves", "bg", .corrupt = 2},
        {"other content", "go", .is_lost = true},
        {"a volume is down", "gd", .is_lost = true},
        {"a third volume is up", .volumes = "gdb"},
        {"a lost volume", "gl", .is_lost = true},
        {"a removed volume", "gr", .is_lost = true},
        {"an unknown volume", "gx", .is_lost = true},
        {"an acknowledged loss", "g", .missing = 1, .is_acknowledged = true},
        /* The code is 2+1, so an object needs two fragments. */
        {"enough fragments", "gbc", .is_coded = true},
        {"too few fragments", "gbe", .is_coded = true, .is_lost = true},
        {"an unsealed fragment", "gbu", .is_coded = true, .is_lost = true},
    };

    FOR_EACH (row, rows) {
        prepare_giving_up("single a - ab");
        write_index(row);
        ck_row(giving_up_check(&self) == !row->is_lost);
    }

    /* No disk is given up without an index that can be read. */
    prepare_giving_up("single a - ab");
    ck_assert_msg(!giving_up_check(&self), "a disk was given up without an index");
    put_file("index/CURRENT", "corrupt");
    ck_assert_msg(!giving_up_check(&self), "a disk was given up with an unreadable index");
}
END_TEST

START_TEST(a_machine_without_a_master_needs_the_count_of_another)
{
    static const struct {
        const char *name, *counts;
        bool gives_up;
    } rows[] = {
        {"no last replica", "{\"keys\":9,\"last_readable\":0,\"last_unreadable\":0}", true},
        {"a readable one", "{\"keys\":9,\"last_readable\":1,\"last_unreadable\":0}", false},
        {"an unreadable one", "{\"keys\":9,\"last_readable\":0,\"last_unreadable\":1}", false},
        {"an older master", "{\"keys\":9}", false},
        {"an empty response", "", false},
    };

    FOR_EACH (row, rows) {
        prepare_giving_up("single b - ab");
        respond("GET", 200, row->counts);

        ck_row(giving_up_check(&self) == row->gives_up);
        /* The count must treat both lost volumes, "l" and "g", as leaving. */
        ck_row(has_sent("volume=g%3A3001&leaving=l%3A3001%2Cg%3A3001 "));
        master_client_close(&self);
    }
}
END_TEST

/* --- The banner --- */

START_TEST(the_banner_names_the_size_above_which_objects_are_coded)
{
    static const struct {
        const char *name, *given, *expected;
    } rows[] = {{"the default", NULL, "Objects above 1 MiB are converted"},
                {"a setting", "4KiB", "Objects above 4KiB are converted"}};
    const struct store_status status = {.has_erasure = true,
                                        .erasure = {.code = "2+1", .waiting = "", .warning = ""}};

    FOR_EACH (row, rows) {
        prepare("single a - a");
        if (row->given)
            ck_assert(given_set(&options.given, "erasure-above", row->given));

        banner_print(&self, &status, true);
        ck_row(strstr(buf_text(&done.said), row->expected));

        given_free(options.given);
        options.given = NULL;
    }
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {a_token_replaces_only_the_lost_sole_master_of_its_store,
                                  a_machine_joins_only_its_store_and_hides_no_unmounted_disk,
                                  a_disk_is_given_up_only_if_its_objects_stay_readable,
                                  a_machine_without_a_master_needs_the_count_of_another,
                                  the_banner_names_the_size_above_which_objects_are_coded,
                                  NULL};
    return run_tests("start", tests);
}
