/*
 * Tests the ownership of disks, with the claims and changes of two masters on a real directory.
 *
 * An epoch is one run of a master. It has an ID, and the sequence number of its index's last
 * change. A master claims a disk for its epoch, and other epochs then cannot change the disk. A
 * claim must name the owner that its sender last saw, and fails while another owner is active,
 * which means that it was seen within the last second.
 *
 * The fixture opens a volume without a server in `dir`. Its disk sv00 has no objects and no owner,
 * and the helpers use that disk. `all` holds the open subvolumes, and write_file() writes a file
 * without their knowledge. A claim that is refused leaves its reason in `why`.
 */
#include "volume/disk/owner.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>

#include "common/base/loop.h"
#include "tests/unit/volume/volume_dir.h"

#define STORE       "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define OTHER_STORE "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

enum { PATIENCE_MS = 30000, ACTIVE_MS = 1000, NOBODY_ID = 65534 };
enum { WHOLE_VOLUME = 0, SV00 = 1, SV01 = 2 }; /* The numbers of the subvolumes. */

static const struct epoch nobody; /* No epoch, or no owner. */
static const struct epoch first = {.id = "11111111111111111111111111111111", .number = 5};
static const struct epoch second = {.id = "22222222222222222222222222222222", .number = 9};
static char why[OWNERS_WHY];

static void save_owners_and_close(void)
{
    owners_save(all);
    dir_close();
}

/* Starts with an sv00 that has no objects and no owner. A disk gets its identity file with its
 * first write, so this stores one object, and removes the file while the volume is stopped. */
static void start_with_empty_sv00(void)
{
    dir_make();
    write_file("sv00/x", "");
    dir_open();
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    char path[80];
    (void)snprintf(path, sizeof path, "%s/sv00/x", dir);
    ck_assert_int_eq(unlink(path), 0);
    dir_open();
}

static void stop_and_remove(void)
{
    save_owners_and_close();
    dir_remove();
}

static struct owner_claim claim_for(const struct epoch *epoch, const struct epoch *last_seen)
{
    struct owner_claim claim = {
        .owner = {.epoch = *epoch, .location = "v1:1/sv00", .master = "m1:1"},
        .epoch = *epoch,
        .expected = *last_seen};
    memcpy(claim.owner.store, STORE, sizeof claim.owner.store);
    return claim;
}

static enum status claim(const struct epoch *epoch, const struct epoch *last_seen)
{
    const struct owner_claim request = claim_for(epoch, last_seen);
    return owners_claim(all, SV00, &request, why);
}

static void claim_when_owner_is_inactive(const struct epoch *epoch, const struct epoch *last_seen)
{
    uint64_t until = loop_now_ms() + PATIENCE_MS;
    enum status status = claim(epoch, last_seen);
    while (status == ST_CONFLICT && loop_now_ms() < until) {
        (void)usleep(20000);
        status = claim(epoch, last_seen);
    }
    ck_assert_msg(status == ST_OK, "%s: %s", status_text(status), why);
}

static struct store_op op_by(const char *file, const struct epoch *by)
{
    struct store_op where = at(file);
    where.epoch = *by;
    return where;
}

static enum status put_by(const char *file, const struct epoch *by)
{
    const struct store_op where = op_by(file, by);
    return put_at(&where, "text", NULL);
}

static enum status delete_by(const char *file, const struct epoch *by)
{
    const struct store_op where = op_by(file, by);
    return store_delete(&where);
}

static struct owner owner_of(unsigned subvolume)
{
    struct owner owner;
    bool is_active;
    (void)owners_report(all, subvolume, /* shard */ 1, &owner, &is_active);
    return owner;
}

/* Returns the owner that is stored on the disk. Its fields are empty if the disk has none. */
static struct owner owner_on_disk(const char *subvolume)
{
    char path[96];
    (void)snprintf(path, sizeof path, "%s/%s/.larder/owner", dir, subvolume);
    struct owner owner = {};
    FILE *file = fopen(path, "r");
    if (!file)
        return owner;

    char text[512];
    size_t len = fread(text, 1, sizeof text - 1, file);
    text[len] = '\0';
    (void)fclose(file);
    ck_assert_msg(owner_parse(&owner, text), "%s", text);
    return owner;
}

static void release(const struct epoch *epoch)
{
    const struct owner_claim request = claim_for(epoch, &nobody);
    ck_assert_int_eq(owners_release(all, &request, why), ST_OK);
}

/* Claims a subvolume for the first epoch, on the condition that it holds no objects. */
static enum status claim_if_empty(unsigned subvolume)
{
    struct owner_claim request = claim_for(&first, &nobody);
    request.only_if_empty = true;
    return owners_claim(all, subvolume, &request, why);
}

TEST(an_epoch_can_write_only_after_its_claim)
{
    ck_assert_int_eq(put_by("early", &first), ST_NOT_LEADER);

    ck_assert_int_eq(claim(&first, &nobody), ST_OK);

    ck_assert_str_eq(owner_on_disk("sv00").epoch.id, first.id);
    ck_assert_int_eq(put_by("a", &first), ST_OK);
    ck_assert(!exists("sv00/early"));
}

TEST(only_its_owner_changes_a_disk)
{
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("a", &first), ST_OK);

    ck_assert_int_eq(put_by("b", &second), ST_NOT_LEADER);
    ck_assert(!exists("sv00/b"));
    ck_assert_int_eq(delete_by("a", &second), ST_NOT_LEADER);
    ck_assert(exists("sv00/a"));

    /* The check at the arrival of a request refuses only another epoch. */
    ck_assert(owners_note_request(all, SV00, &first));
    ck_assert(!owners_note_request(all, SV00, &second));
    ck_assert(owners_note_request(all, SV00, &nobody));

    ck_assert_int_eq(delete_by("a", &first), ST_OK);
}

/* Plain curl and minikeyvalue write without an epoch. */
TEST(a_request_without_an_epoch_cannot_change_an_owners_file)
{
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("owned", &first), ST_OK);

    /* Such a request can create, overwrite and delete a file of its own, but not the owner's. */
    ck_assert_int_eq(put_by("loose", &nobody), ST_OK);
    ck_assert_int_eq(put_by("loose", &nobody), ST_OK);
    ck_assert_int_eq(put_by("owned", &nobody), ST_FORBIDDEN);
    ck_assert_int_eq(delete_by("owned", &nobody), ST_FORBIDDEN);
    ck_assert_int_eq(delete_by("loose", &nobody), ST_OK);
    ck_assert(exists("sv00/owned"));

    /* After a release, the files of the former owner are no longer protected. */
    release(&first);
    const struct owner left = owner_on_disk("sv00");
    ck_assert(owner_has_released(&left));
    ck_assert_int_eq(put_by("late", &first), ST_NOT_LEADER); /* That epoch is over. */
    ck_assert_int_eq(delete_by("owned", &nobody), ST_OK);
}

TEST(an_active_owner_keeps_its_disk)
{
    struct epoch seen = first;
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);

    /* A claim fails if it is based on an outdated owner. */
    ck_assert_int_eq(claim(&second, &nobody), ST_CONFLICT);
    ck_assert_ptr_nonnull(strstr(why, "changed meanwhile"));

    /* It also fails while the owner keeps sending requests. */
    for (int i = 0; i < 3; i++) {
        seen.number++;
        ck_assert(owners_note_request(all, SV00, &seen));
        ck_assert_int_eq(claim(&second, &seen), ST_CONFLICT);
        ck_assert_ptr_nonnull(strstr(why, "m1:1"));
    }

    /* Once the owner is inactive, the claim succeeds and the old owner is refused. */
    claim_when_owner_is_inactive(&second, &seen);
    ck_assert_int_eq(put_by("a", &first), ST_NOT_LEADER);
    ck_assert_int_eq(put_by("a", &second), ST_OK);
}

/* A claim is refused if its sender saw the owner before that owner's last change. */
TEST(a_claim_must_name_the_owners_last_change)
{
    struct epoch later = first;
    later.number++;
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("a", &later), ST_OK);
    release(&first); /* After this, no claim has to wait. */

    ck_assert_int_eq(claim(&second, &first), ST_CONFLICT);
    ck_assert_int_eq(claim(&second, &later), ST_OK);
}

TEST(a_claim_for_an_empty_disk_fails_if_it_has_objects)
{
    ck_assert_int_eq(put_by("aa/bb/loose", &nobody), ST_OK);
    ck_assert_int_eq(claim_if_empty(SV00), ST_CONFLICT);
    ck_assert_ptr_nonnull(strstr(why, "holds objects"));
    ck_assert_str_eq(owner_on_disk("sv00").store, "");

    ck_assert_int_eq(delete_by("aa/bb/loose", &nobody), ST_OK);
    ck_assert_int_eq(claim_if_empty(SV00), ST_OK);
}

/* Claims the whole volume, if it is empty, while the directory `locked` is unreadable. */
static enum status claim_with_unreadable(const char *locked)
{
    char path[128];
    uid_t user = geteuid();
    (void)snprintf(path, sizeof path, "%s/%s", dir, locked);
    ck_assert_int_eq(mkdir(path, 0), 0);
    if (user == 0) { /* Root can read any directory, so act as the user "nobody". */
        char own[128];
        (void)snprintf(own, sizeof own, "%s/.larder", dir);
        ck_assert_int_eq(chown(dir, NOBODY_ID, NOBODY_ID), 0);
        ck_assert_int_eq(chown(own, NOBODY_ID, NOBODY_ID), 0);
        ck_assert_int_eq(seteuid(NOBODY_ID), 0);
    }
    enum status status = claim_if_empty(WHOLE_VOLUME);
    ck_assert_int_eq(seteuid(user), 0);
    ck_assert_int_eq(rmdir(path), 0);
    return status;
}

/* An unreadable directory may hold objects, so the volume does not count as empty. The exception is
 * lost+found. */
TEST(an_unreadable_directory_keeps_a_volume_from_counting_as_empty)
{
    ck_assert_int_eq(claim_with_unreadable("sv01"), ST_CONFLICT);
    ck_assert_int_eq(claim_with_unreadable("sv00/aa"), ST_CONFLICT);
    ck_assert_int_eq(claim_with_unreadable("sv00/prefix"), ST_CONFLICT);
    ck_assert_int_eq(claim_with_unreadable("sv00/lost+found"), ST_OK);
}

TEST(a_linked_subvolume_must_be_mounted_and_empty)
{
    /* The link's target is missing, as it is if the disk is not mounted. */
    char link[128];
    (void)snprintf(link, sizeof link, "%s/sv01", dir);
    ck_assert_int_eq(symlink(".disk", link), 0);
    ck_assert_int_eq(claim_if_empty(WHOLE_VOLUME), ST_CONFLICT);

    /* The target appears, and holds a file. */
    write_file(".disk/x", "");
    ck_assert_int_eq(claim_if_empty(WHOLE_VOLUME), ST_CONFLICT);

    /* The target is empty. */
    char file[128];
    (void)snprintf(file, sizeof file, "%s/.disk/x", dir);
    ck_assert_int_eq(unlink(file), 0);
    ck_assert_int_eq(claim_if_empty(WHOLE_VOLUME), ST_OK);
}

/* --- Changes in progress --- */

static atomic_bool claim_has_returned;

/* Returns NULL if the claim succeeds. */
static void *claim_for_second_epoch(void *)
{
    enum status status = claim(&second, &first);
    atomic_store(&claim_has_returned, true);
    return status ? why : NULL;
}

TEST(a_claim_waits_for_changes)
{
    /* The owner begins a change. */
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    const struct store_op where = op_by("a", &first);
    char path[80];
    (void)snprintf(path, sizeof path, "%s/sv00", dir);
    int root = open(path, O_RDONLY | O_DIRECTORY);
    ck_assert_int_eq(store_begin_change(&where, root), ST_OK);

    /* The owner becomes inactive, so that only the change blocks the other epoch's claim. */
    (void)usleep((ACTIVE_MS + 100) * 1000);
    atomic_store(&claim_has_returned, false);
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, claim_for_second_epoch, NULL), 0);
    (void)usleep(200000);
    ck_assert(!atomic_load(&claim_has_returned));
    ck_assert_str_eq(owner_on_disk("sv00").epoch.id, first.id);

    /* The claim succeeds when the change ends, and the old owner can begin no other. */
    owners_end_change(subvolumes_find(all, SV00));
    void *failed;
    ck_assert_int_eq(pthread_join(thread, &failed), 0);
    ck_assert_msg(!failed, "%s", why);
    ck_assert_int_eq(store_begin_change(&where, root), ST_NOT_LEADER);
    (void)close(root);
}

/* --- Disks that come and go, and restarts --- */

TEST(a_restart_keeps_owner_and_number)
{
    struct epoch later = first;
    later.number = 77;
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("a", &later), ST_OK);

    uint64_t began;
    do { /* An owner counts as active for a second, so repeat a start that takes most of that. */
        save_owners_and_close();
        began = loop_now_ms();
        dir_open();
    } while (loop_now_ms() - began > ACTIVE_MS * 7 / 10);

    ck_assert_str_eq(owner_of(SV00).epoch.id, first.id);
    ck_assert_uint_eq(owner_of(SV00).epoch.number, 77);
    ck_assert_str_eq(owner_of(SV00).location, "v1:1/sv00");

    ck_assert_int_eq(claim(&second, &later), ST_CONFLICT); /* The owner may still be running. */
    ck_assert_int_eq(put_by("b", &later), ST_OK);
    claim_when_owner_is_inactive(&second, &later);
}

/* The volume's owner also owns the subvolumes that a first object creates, but no others. */
TEST(a_new_subvolume_inherits_the_volumes_owner)
{
    struct owner_claim request = claim_for(&first, &nobody);
    memcpy(request.owner.location, "v1:1", sizeof "v1:1");
    ck_assert_int_eq(owners_claim(all, WHOLE_VOLUME, &request, why), ST_OK);

    struct store_op by_other = op_by("a", &second);
    by_other.subvolume = SV01;
    ck_assert_int_eq(put_at(&by_other, "text", NULL), ST_NOT_LEADER);

    struct store_op by_owner = op_by("a", &first);
    by_owner.subvolume = SV01;
    ck_assert_int_eq(put_at(&by_owner, "text", NULL), ST_OK);
    ck_assert_str_eq(owner_on_disk("sv01").epoch.id, first.id);
    ck_assert_str_eq(owner_on_disk("sv01").location, "v1:1/sv01");
}

static void move(const char *from, const char *to)
{
    char from_path[96];
    char to_path[96];
    (void)snprintf(from_path, sizeof from_path, "%s/%s", dir, from);
    (void)snprintf(to_path, sizeof to_path, "%s/%s", dir, to);
    ck_assert_int_eq(rename(from_path, to_path), 0);
}

/* A copy of the disk, which has the same ID, is mounted in its place. The server must not apply the
 * first disk's owner to it. */
TEST(another_disk_has_its_own_owner)
{
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("a", &first), ST_OK);

    /* The copy gets the same ID, and an owner from another store. */
    char path[96];
    (void)snprintf(path, sizeof path, "%s/sv00/.larder/id", dir);
    FILE *file = fopen(path, "r");
    ck_assert_ptr_nonnull(file);
    char id[IDENTITY_SIZE + 2] = "";
    ck_assert_ptr_nonnull(fgets(id, sizeof id, file));
    (void)fclose(file);
    write_file("copy/.larder/id", id);
    /* The fields are the store, the epoch's ID and number, the disk's location, and the master. */
    write_file("copy/.larder/owner",
               OTHER_STORE " 22222222222222222222222222222222 9 v7:1/sv00 m7:1\n");

    /* The copy's own owner applies while the copy is mounted. */
    move("sv00", "away");
    move("copy", "sv00");
    ck_assert_int_eq(put_by("b", &first), ST_NOT_LEADER);
    ck_assert_str_eq(owner_of(SV00).store, OTHER_STORE);
    ck_assert(!exists("sv00/b"));

    /* The first disk has its owner again when it returns. */
    move("sv00", "copy");
    move("away", "sv00");
    subvolumes_check(all);
    ck_assert_str_eq(owner_of(SV00).store, STORE);
    ck_assert_int_eq(put_by("b", &first), ST_OK);
}

TEST(a_release_without_a_store_removes_the_owner)
{
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);

    const struct owner_claim without_store = {.epoch = first};
    ck_assert_int_eq(owners_release(all, &without_store, why), ST_OK);

    ck_assert_str_eq(owner_of(SV00).store, "");
    ck_assert(!exists("sv00/.larder/owner"));
    ck_assert_int_eq(claim(&second, &nobody), ST_OK);
}

int main(void)
{
    return run_tests_with_fixture(start_with_empty_sv00, stop_and_remove);
}
