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
 * contain a text, and the last match counts. `done` records what the code has done. `home` is the
 * machine's disk, and `options` has the command's options.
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
FAKE(int, network_check_port, const char *host, unsigned)
{
    return !strcmp(host, "f") ? 0 : EADDRNOTAVAIL;
}

FAKE(bool, network_accepts, const char *, unsigned)
{
    return true;
}

/* Adds a volume for each letter, and marks those in `lost` as lost. */
static void add_volumes(struct member_volumes *volumes, const char *letters, const char *lost)
{
    for (const char *letter = letters; *letter; letter++) {
        char name[] = "?:3001";
        name[0] = *letter;
        ck_assert(member_volumes_add(volumes, name, name, has(lost, *letter)));
    }
}

TEST(a_token_replaces_only_the_lost_sole_master_of_its_store)
{
    static const struct {
        const char *name;
        const char *roster;    /* The roster in the token. */
        const char *lost;      /* The volumes that the token marks as lost. */
        const char *announced; /* The roster that "b" has by now. */
        bool replaces;         /* The option --replace is given. */
        bool has_record;       /* The machine has joined a store before. */
        bool is_other_store;

        /* The expected results. */
        bool is_refused;
        bool takes_over; /* The machine becomes the sole master in place of "f". */
    } rows[] = {
        {.name = "the sole master is replaced",
         .roster = "single f - fbc",
         .replaces = true,
         .takes_over = true},
        {.name = "one other machine is left",
         .roster = "single f - fbc",
         .lost = "c",
         .replaces = true,
         .takes_over = true},
        {.name = "no other machine is left",
         .roster = "single f - fbc",
         .lost = "bc",
         .replaces = true,
         .is_refused = true},
        {.name = "without --replace", .roster = "single f - fbc"},
        {.name = "the master is elsewhere", .roster = "single b - fbc", .replaces = true},
        {.name = "the store has a cluster", .roster = "cluster f fbc fbc", .replaces = true},
        {.name = "a cluster has formed since",
         .roster = "single f - fbc",
         .announced = "cluster f fbc fbc",
         .replaces = true},
        {.name = "the machine has a record",
         .roster = "single f - fbc",
         .replaces = true,
         .has_record = true},
        {.name = "the record is another store's",
         .roster = "single f - fbc",
         .has_record = true,
         .is_other_store = true,
         .is_refused = true},
    };

    FOR_EACH (row, rows) {
        prepare(NULL);
        options.replace.count = row->replaces ? 1 : 0;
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
        ck_row(record.takes_over == row->takes_over);
        ck_row(record.needs_rebuild == row->takes_over);
        ck_row(record.joined == !row->takes_over);
        ck_row(home->replaces == row->takes_over);
        /* A token that is accepted supplies the cluster secret. */
        ck_row(record.secured == !row->is_refused);
        if (row->takes_over) {
            const struct member_volume *volumes = record.volumes.items;
            expect_roster(row->name, record.roster, "single a - abc");
            ck_row(!strcmp(record.host, "f"));
            ck_row(self.port == 3000);
            ck_row(record.volumes.count == 3);
            /* The volumes are those of "f", "b" and "c". The replaced volume counts as lost. */
            ck_row(volumes[0].lost);
            ck_row(!volumes[1].lost);
            ck_row(volumes[2].lost == has(row->lost, 'c'));
        }

        roster_free(announced);
        token_free(&self.token);
        master_client_close(&self);
    }
}

TEST(a_machine_joins_only_its_store_and_hides_no_unmounted_disk)
{
    static const struct {
        const char *name;
        unsigned peers; /* The number of machines in --machines. */
        unsigned replicas;
        bool is_other_store;
        bool is_known; /* The store already has a volume at the address of the empty directory. */
        bool replaces; /* The option --replace is given. */
        bool joins;    /* The expected result. */
    } rows[] = {
        {.name = "a new disk", .joins = true},
        {.name = "another store", .is_other_store = true},
        {.name = "an empty directory at a known address", .replicas = 2, .is_known = true},
        {.name = "--replace", .is_known = true, .replaces = true, .joins = true},
        {.name = "--machines", .peers = 2, .replicas = 2, .is_known = true, .joins = true},
        {.name = "--machines with one replica", .peers = 2, .replicas = 1, .is_known = true},
    };

    FOR_EACH (row, rows) {
        const char *address = row->is_known ? "a:3001" : "b:3001";
        prepare("single b - b");
        options.peers.count = row->peers;
        record.replicas = row->replicas;
        home->replaces = row->replaces;
        if (row->is_other_store)
            record.store[0] = '1';
        roster_format(record.roster, NULL, respond("/admin/machines", 200, ""));
        buf_addf(respond("/admin/volumes", 200, ""),
                 "{\"volumes\":[{\"name\":\"%s\",\"address\":\"%s\",\"zone\":\"z\"}]}", address,
                 address);

        ck_row(join_contact_master(&self) == row->joins);
        ck_row(home->replaces == (row->is_known && row->joins));
        master_client_close(&self);
    }
}

/* --- Giving up the disk "g" --- */

#define MD5 "336311a016184326ddbdd61edd4eeb52"

static struct disk leaving = {.name = "g:3001"};

/* The volume "d" is down, "e" is empty, and "o" has other content. "u" has an unsealed fragment,
 * which lacks the manifest that describes its object. The other volumes have intact files. */
FAKE(enum status, volume_file_head, struct http_fetcher *, const struct volume_file *file, bool,
     struct volume_copy *copy, char *why)
{
    char letter = file->address[0];
    *copy = (struct volume_copy){
        .exists = !has("de", letter), .is_unsealed = letter == 'u', .md5 = MD5};
    /* A fragment's MD5 also differs from that of its object. */
    if (letter == 'o' || label_is_fragment(file->label))
        copy->md5[0] = '0';
    *why = 0;
    return letter == 'd' ? ST_UNAVAILABLE : ST_OK;
}

/* These are the bits for an object's files in the masks `corrupt` and `missing`. */
enum { FIRST_FILE = 1 << 0, SECOND_FILE = 1 << 1 };

struct object_row {
    const char *name;
    const char *volumes; /* A letter for each replica or fragment. */
    uint64_t corrupt;
    uint64_t missing;
    bool is_coded;        /* The files are fragments of the erasure code 2+1. */
    bool is_acknowledged; /* The operator has acknowledged the object's loss. */
    bool has_local_file;  /* This machine's volume really has the replica. */
    bool is_lost;         /* Giving up "g" would lose the object, and must be refused. */
};

static void fill_record(struct record *object, const struct object_row *row)
{
    const struct manifest manifest = {
        .code = {2, 1}, .size = 10, .md5 = MD5, .fragments = {MD5, MD5, MD5}};
    if (row->is_coded)
        record_set_manifest(object, &manifest);

    for (size_t i = 0; row->volumes[i]; i++) {
        char location[] = "?:3001";
        location[0] = row->volumes[i];
        const struct label fragment = {.code = manifest.code, .number = (uint8_t)(i + 1)};
        const struct object_file file = {location, row->is_coded ? fragment : REPLICA_LABEL};
        ck_row(record_add_file(object, file) == ST_OK);
    }

    object->bad.corrupt = row->corrupt;
    object->bad.missing = row->missing;
    object->suspect = row->corrupt || row->missing;
    object->loss_acknowledged = row->is_acknowledged;
}

/* Adds the object's entries to the batch, and creates its local file if the row has one. */
static void add_object(struct ldb_batch *batch, const char *name, const struct object_row *row)
{
    SCOPED_RECORD object = {.state = KEY_LIVE, .generation = 5, .md5 = MD5};
    fill_record(&object, row);
    struct key key;
    ck_row(key_from_bytes(&key, name, strlen(name)) == ST_OK);

    SCOPED_BUF value = {};
    ck_row(record_encode(&object, &key, &value));
    ldb_batch_put(batch, key.bytes, key.len, value.data, value.len);

    /* The index keeps an object's pending work in a separate entry. */
    SCOPED_BUF work = {};
    if (record_encode_work(&object, &work)) {
        SCOPED_BUF work_name = {};
        buf_addf(&work_name, INDEX_WORK "%s", name);
        ldb_batch_put(batch, work_name.data, work_name.len, work.data, work.len);
    }

    if (row->has_local_file) {
        SCOPED_BUF path = {};
        buf_adds(&path, "volume");
        ck_row(name_path(&path, &key, object.generation, object.naming, REPLICA_LABEL) == ST_OK);
        put_file(buf_text(&path), "x");
    }
}

/* The row's object lies between two that are safe. */
static void write_index(const struct object_row *row)
{
    const struct object_row safe = {"a safe object", .volumes = "gb"};
    struct ldb_batch *batch = ldb_batch_new();
    add_object(batch, "/a", &safe);
    add_object(batch, "/k", row);
    add_object(batch, "/z", &safe);

    SCOPED_BUF path = {};
    buf_addf(&path, "%s/index", home->path);
    struct ldb *db;
    char *error = NULL;
    ck_row(!ldb_open(&db, buf_text(&path), &(struct ldb_options){.create = true}, &error));
    ck_row(!ldb_write(db, batch, false, &error));
    ldb_batch_free(batch);
    ldb_close(db);
}

/* Resets the machine, which is about to give up "g". The volume "r" has been removed, and "l" is
 * lost. The store does not know "x", and this machine's own volume is "a". */
static void prepare_giving_up(const char *roster)
{
    prepare(roster);
    add_volumes(&record.volumes, "rlgbcdeou", "lg");
    record.volumes.items[0].removed = true;
    self.given_up = &leaving;
    self.given_up_count = 1;
}

TEST(a_disk_is_given_up_only_if_its_objects_stay_readable)
{
    static const struct object_row rows[] = {
        {.name = "the only replica", .volumes = "g", .is_lost = true},
        {.name = "an object on other disks", .volumes = "e"},
        {.name = "a replica on another machine", .volumes = "gb"},
        {.name = "a local replica", .volumes = "ga", .has_local_file = true},
        {.name = "a local replica has vanished", .volumes = "ga", .is_lost = true},
        {.name = "a remote replica has vanished", .volumes = "eg", .is_lost = true},
        {.name = "a corrupt replica", .volumes = "bg", .corrupt = FIRST_FILE, .is_lost = true},
        {.name = "the corrupt replica leaves", .volumes = "bg", .corrupt = SECOND_FILE},
        {.name = "other content", .volumes = "go", .is_lost = true},
        {.name = "a volume is down", .volumes = "gd", .is_lost = true},
        {.name = "a third volume is up", .volumes = "gdb"},
        {.name = "a lost volume", .volumes = "gl", .is_lost = true},
        {.name = "a removed volume", .volumes = "gr", .is_lost = true},
        {.name = "an unknown volume", .volumes = "gx", .is_lost = true},
        {.name = "an acknowledged loss",
         .volumes = "g",
         .missing = FIRST_FILE,
         .is_acknowledged = true},
        /* The code is 2+1, so an object needs two fragments. */
        {.name = "enough fragments", .volumes = "gbc", .is_coded = true},
        {.name = "too few fragments", .volumes = "gbe", .is_coded = true, .is_lost = true},
        {.name = "an unsealed fragment", .volumes = "gbu", .is_coded = true, .is_lost = true},
    };

    FOR_EACH (row, rows) {
        prepare_giving_up("single a - ab");
        write_index(row);
        ck_row(giving_up_check(&self) == !row->is_lost);
    }
}

TEST(no_disk_is_given_up_without_an_index)
{
    prepare_giving_up("single a - ab");

    ck_assert(!giving_up_check(&self));
}

TEST(no_disk_is_given_up_with_an_unreadable_index)
{
    prepare_giving_up("single a - ab");
    put_file("index/CURRENT", "corrupt");

    ck_assert(!giving_up_check(&self));
}

/* The master of "b" counts the objects that depend on the leaving volumes. */
TEST(a_machine_without_a_master_needs_the_count_of_another)
{
    static const struct {
        const char *name;
        const char *counts; /* The master's response. */
        bool gives_up;
    } rows[] = {
        {.name = "no last replica",
         .counts = "{\"keys\":9,\"last_readable\":0,\"last_unreadable\":0}",
         .gives_up = true},
        {.name = "a readable one",
         .counts = "{\"keys\":9,\"last_readable\":1,\"last_unreadable\":0}",
         .gives_up = false},
        {.name = "an unreadable one",
         .counts = "{\"keys\":9,\"last_readable\":0,\"last_unreadable\":1}",
         .gives_up = false},
        {.name = "the master cannot count", .counts = "{\"keys\":9}", .gives_up = false},
        {.name = "an empty response", .counts = "", .gives_up = false},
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

/* --- The banner --- */

TEST(the_banner_names_the_size_above_which_objects_are_coded)
{
    static const struct {
        const char *name;
        const char *erasure_above; /* The option's value, or NULL. */
        const char *expected;
    } rows[] = {{.name = "the default",
                 .erasure_above = NULL,
                 .expected = "Objects above 1 MiB are converted"},
                {.name = "a setting",
                 .erasure_above = "4KiB",
                 .expected = "Objects above 4KiB are converted"}};
    const struct store_status status = {.has_erasure = true,
                                        .erasure = {.code = "2+1", .waiting = "", .warning = ""}};

    FOR_EACH (row, rows) {
        prepare("single a - a");
        if (row->erasure_above)
            given_set(&options.given, "erasure-above", row->erasure_above);

        const bool disks_up = true;
        banner_print(&self, &status, disks_up);
        ck_row(strstr(buf_text(&done.said), row->expected));

        given_free(options.given);
        options.given = NULL;
    }
}

int main(void)
{
    return run_tests_on_a_machine();
}
