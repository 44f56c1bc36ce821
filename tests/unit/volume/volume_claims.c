/*
 * Tests the ownership of disks, with the claims and changes of two masters on a real directory.
 *
 * An epoch is one run of a master. It has an ID, and the sequence number of its index's last
 * change. A master claims a disk for its epoch, and other epochs then cannot change the disk. A
 * claim must name the owner that its sender last saw, and fails while another owner is active,
 * which means that it was seen within the last second.
 *
 * Subvolume 0 is the volume's own directory, 1 is the disk sv00, and 2 is sv01. The helpers use
 * sv00. `all` holds the open subvolumes, and write_file() writes a file without their knowledge.
 */
#include "volume/disk/owner.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>

#include "common/base/loop.h"
#include "tests/unit/volume/volume_dir.h"

#define STORE "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define OTHER "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

enum { SOON_MS = 30000 };

static const struct epoch nobody; /* No epoch, or no owner. */
static const struct epoch first = {"11111111111111111111111111111111", 5};
static const struct epoch second = {"22222222222222222222222222222222", 9};
static char why[OWNERS_WHY];

static void volume_starts(void)
{
    dir_open();
}

static void volume_stops(void)
{
    owners_save(all);
    dir_close();
}

/* Starts with an sv00 that has no objects and no owner. A disk gets its identity file with its
 * first write, so this stores one object, and removes the file while the volume is stopped. */
static void begin(void)
{
    dir_make();
    write_file("sv00/x", "");
    dir_open();
    ck_assert_int_eq(put("x", "x"), ST_OK);
    dir_close();
    char path[80];
    (void)snprintf(path, sizeof path, "%s/sv00/x", dir);
    ck_assert_int_eq(unlink(path), 0);
    volume_starts();
}

static void end(void)
{
    volume_stops();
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
    const struct owner_claim one = claim_for(epoch, last_seen);
    return owners_claim(all, 1, &one, why);
}

/* Claims the disk as soon as its previous owner is no longer active. */
static void claim_soon(const struct epoch *epoch, const struct epoch *last_seen)
{
    uint64_t until = loop_now_ms() + SOON_MS;
    enum status st;
    while ((st = claim(epoch, last_seen)) == ST_CONFLICT && loop_now_ms() < until)
        (void)usleep(20000);
    ck_assert_msg(st == ST_OK, "%s: %s", status_text(st), why);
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
    bool heard;
    (void)owners_report(all, subvolume, 1, &owner, &heard);
    return owner;
}

/* Returns the owner that is stored on the disk. */
static struct owner owner_on_disk(const char *subvolume)
{
    char path[96], text[512] = "";
    struct owner owner;
    (void)snprintf(path, sizeof path, "%s/%s/.larder/owner", dir, subvolume);
    FILE *file = fopen(path, "r");
    if (file) {
        text[fread(text, 1, sizeof text - 1, file)] = '\0';
        (void)fclose(file);
        ck_assert_msg(owner_parse(&owner, text), "%s", text);
    } else {
        memset(&owner, 0, sizeof owner);
    }
    return owner;
}

START_TEST(only_its_owner_changes_a_disk)
{
    ck_assert_int_eq(put_by("early", &first), ST_NOT_LEADER); /* It must claim the disk first. */
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_str_eq(owner_on_disk("sv00").epoch.id, first.id);
    ck_assert_int_eq(put_by("a", &first), ST_OK);
    ck_assert_int_eq(put_by("b", &second), ST_NOT_LEADER);
    ck_assert_int_eq(delete_by("a", &second), ST_NOT_LEADER);
    ck_assert(exists("sv00/a") && !exists("sv00/b") && !exists("sv00/early"));

    /* The check at the arrival of a request refuses only another epoch. */
    ck_assert(owners_note_request(all, 1, &first));
    ck_assert(!owners_note_request(all, 1, &second));
    ck_assert(owners_note_request(all, 1, &nobody));
    ck_assert_int_eq(delete_by("a", &first), ST_OK);
}
END_TEST

/* Plain curl and minikeyvalue write without an epoch. */
START_TEST(a_request_without_an_epoch_cannot_change_an_owners_file)
{
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("owned", &first), ST_OK);
    ck_assert_int_eq(put_by("loose", &nobody), ST_OK);
    ck_assert_int_eq(put_by("loose", &nobody), ST_OK);
    ck_assert_int_eq(put_by("owned", &nobody), ST_FORBIDDEN);
    ck_assert_int_eq(delete_by("owned", &nobody), ST_FORBIDDEN);
    ck_assert_int_eq(delete_by("loose", &nobody), ST_OK);
    ck_assert(exists("sv00/owned"));

    /* After a release, the files of the former owner are no longer protected. */
    struct owner_claim gone = claim_for(&first, &nobody);
    ck_assert_int_eq(owners_release(all, &gone, why), ST_OK);
    const struct owner left = owner_on_disk("sv00");
    ck_assert(owner_has_released(&left));
    ck_assert_int_eq(put_by("late", &first), ST_NOT_LEADER); /* That epoch is over. */
    ck_assert_int_eq(delete_by("owned", &nobody), ST_OK);
}
END_TEST

START_TEST(an_active_owner_keeps_its_disk)
{
    struct epoch seen = first;
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);

    /* A claim fails if it is based on an outdated owner. */
    ck_assert_int_eq(claim(&second, &nobody), ST_CONFLICT);
    ck_assert_ptr_nonnull(strstr(why, "changed meanwhile"));

    /* It also fails while the owner keeps sending requests. */
    for (int i = 0; i < 3; i++) {
        seen.number++;
        ck_assert(owners_note_request(all, 1, &seen));
        ck_assert_int_eq(claim(&second, &seen), ST_CONFLICT);
        ck_assert_ptr_nonnull(strstr(why, "m1:1"));
    }

    /* Once the owner is inactive, the claim succeeds and the old owner is refused. */
    claim_soon(&second, &seen);
    ck_assert_int_eq(put_by("a", &first), ST_NOT_LEADER);
    ck_assert_int_eq(put_by("a", &second), ST_OK);
}
END_TEST

/* A claim is refused if its sender saw the owner before that owner's last change. */
START_TEST(a_claim_names_what_was_written_last)
{
    struct epoch later = first;
    later.number++;
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("a", &later), ST_OK);
    struct owner_claim gone = claim_for(&first, &nobody);
    /* After this, no claim has to wait. */
    ck_assert_int_eq(owners_release(all, &gone, why), ST_OK);
    ck_assert_int_eq(claim(&second, &first), ST_CONFLICT);
    ck_assert_int_eq(claim(&second, &later), ST_OK);
}
END_TEST

START_TEST(a_claim_for_an_empty_disk_fails_if_it_has_objects)
{
    struct owner_claim empty = claim_for(&first, &nobody);
    empty.only_if_empty = true;
    ck_assert_int_eq(put_by("aa/bb/loose", &nobody), ST_OK);
    ck_assert_int_eq(owners_claim(all, 1, &empty, why), ST_CONFLICT);
    ck_assert_ptr_nonnull(strstr(why, "holds objects"));
    ck_assert_str_eq(owner_on_disk("sv00").store, "");
    ck_assert_int_eq(delete_by("aa/bb/loose", &nobody), ST_OK);
    ck_assert_int_eq(owners_claim(all, 1, &empty, why), ST_OK);
}
END_TEST

/* Claims the whole volume, if it is empty, while the directory `locked` is unreadable. */
static enum status claim_with_unreadable(const char *locked)
{
    char path[128];
    uid_t user = geteuid();
    struct owner_claim empty = claim_for(&first, &nobody);
    empty.only_if_empty = true;
    (void)snprintf(path, sizeof path, "%s/%s", dir, locked);
    ck_assert_int_eq(mkdir(path, 0), 0);
    if (user == 0) { /* Root can read any directory, so act as the user "nobody". */
        char own[128];
        (void)snprintf(own, sizeof own, "%s/.larder", dir);
        ck_assert_int_eq(chown(dir, 65534, 65534), 0);
        ck_assert_int_eq(chown(own, 65534, 65534), 0);
        ck_assert_int_eq(seteuid(65534), 0);
    }
    enum status st = owners_claim(all, 0, &empty, why);
    ck_assert_int_eq(seteuid(user), 0);
    ck_assert_int_eq(rmdir(path), 0);
    return st;
}

/* An unreadable directory may hold objects, so the volume does not count as empty. The exception is
 * lost+found. */
START_TEST(lost_and_found_holds_no_objects)
{
    ck_assert_int_eq(claim_with_unreadable("sv01"), ST_CONFLICT);
    ck_assert_int_eq(claim_with_unreadable("sv00/aa"), ST_CONFLICT);
    ck_assert_int_eq(claim_with_unreadable("sv00/prefix"), ST_CONFLICT);
    ck_assert_int_eq(claim_with_unreadable("sv00/lost+found"), ST_OK);
}
END_TEST

START_TEST(a_linked_subvolume_must_be_mounted_and_empty)
{
    char link[128], target[128];
    struct owner_claim empty = claim_for(&first, &nobody);
    empty.only_if_empty = true;
    (void)snprintf(link, sizeof link, "%s/sv01", dir);
    (void)snprintf(target, sizeof target, "%s/.disk/x", dir);
    ck_assert_int_eq(symlink(".disk", link), 0);
    ck_assert_int_eq(owners_claim(all, 0, &empty, why), ST_CONFLICT); /* It is not mounted. */
    write_file(".disk/x", "");
    ck_assert_int_eq(owners_claim(all, 0, &empty, why), ST_CONFLICT);
    ck_assert_int_eq(unlink(target), 0);
    ck_assert_int_eq(owners_claim(all, 0, &empty, why), ST_OK);
}
END_TEST

/* --- Changes in progress --- */

static atomic_bool claimed;

static void *claims(void *arg UNUSED)
{
    enum status st = claim(&second, &first);
    atomic_store(&claimed, true);
    return st ? why : NULL;
}

START_TEST(a_claim_waits_for_changes)
{
    pthread_t thread;
    void *failed;
    char path[80];
    const struct store_op where = op_by("a", &first);

    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    (void)snprintf(path, sizeof path, "%s/sv00", dir);
    int root = open(path, O_RDONLY | O_DIRECTORY);
    ck_assert_int_eq(store_begin_change(&where, root), ST_OK);

    (void)usleep(1100000); /* The owner is now inactive, so only the change blocks the claim. */
    atomic_store(&claimed, false);
    ck_assert_int_eq(pthread_create(&thread, NULL, claims, NULL), 0);
    (void)usleep(200000);
    ck_assert(!atomic_load(&claimed));
    ck_assert_str_eq(owner_on_disk("sv00").epoch.id, first.id);

    /* The claim succeeds when the change ends, and the old owner can begin no other. */
    owners_end_change(subvolumes_find(all, 1));
    ck_assert_int_eq(pthread_join(thread, &failed), 0);
    ck_assert_msg(!failed, "%s", why);
    ck_assert_int_eq(store_begin_change(&where, root), ST_NOT_LEADER);
    (void)close(root);
}
END_TEST

/* --- Disks that come and go, and restarts --- */

START_TEST(a_restart_keeps_owner_and_number)
{
    struct epoch later = first;
    later.number = 77;
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("a", &later), ST_OK);

    uint64_t began;
    do { /* An owner counts as active for a second, so repeat a start that takes most of that. */
        volume_stops();
        began = loop_now_ms();
        volume_starts();
    } while (loop_now_ms() - began > 700);

    ck_assert_str_eq(owner_of(1).epoch.id, first.id);
    ck_assert_uint_eq(owner_of(1).epoch.number, 77);
    ck_assert_str_eq(owner_of(1).location, "v1:1/sv00");

    ck_assert_int_eq(claim(&second, &later), ST_CONFLICT); /* The owner may still be running. */
    ck_assert_int_eq(put_by("b", &later), ST_OK);
    claim_soon(&second, &later);
}
END_TEST

/* The volume's owner also owns the subvolumes that a first object creates, but no others. */
START_TEST(a_new_subvolume_inherits_the_volumes_owner)
{
    struct owner_claim root = claim_for(&first, &nobody);
    struct store_op where = op_by("a", &second);
    memcpy(root.owner.location, "v1:1", sizeof "v1:1");
    ck_assert_int_eq(owners_claim(all, 0, &root, why), ST_OK);
    where.subvolume = 2;
    ck_assert_int_eq(put_at(&where, "text", NULL), ST_NOT_LEADER);
    where.epoch = first;
    ck_assert_int_eq(put_at(&where, "text", NULL), ST_OK);
    ck_assert_str_eq(owner_on_disk("sv01").epoch.id, first.id);
    ck_assert_str_eq(owner_on_disk("sv01").location, "v1:1/sv01");
}
END_TEST

static void move(const char *from, const char *to)
{
    char a[96], b[96];
    (void)snprintf(a, sizeof a, "%s/%s", dir, from);
    (void)snprintf(b, sizeof b, "%s/%s", dir, to);
    ck_assert_int_eq(rename(a, b), 0);
}

/* A copy of the disk, which has the same ID, is mounted in its place. The server must not apply the
 * first disk's owner to it. */
START_TEST(another_disk_has_its_own_owner)
{
    char id[IDENTITY_SIZE + 2] = "", path[96];
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(put_by("a", &first), ST_OK);

    (void)snprintf(path, sizeof path, "%s/sv00/.larder/id", dir);
    FILE *file = fopen(path, "r");
    ck_assert_ptr_nonnull(file);
    ck_assert_ptr_nonnull(fgets(id, sizeof id, file));
    (void)fclose(file);
    write_file("copy/.larder/id", id);
    /* The fields are the store, the epoch's ID and number, the disk's location, and the master. */
    write_file("copy/.larder/owner", OTHER " 22222222222222222222222222222222 9 v7:1/sv00 m7:1\n");

    /* The copy's own owner applies while the copy is mounted. */
    move("sv00", "away");
    move("copy", "sv00");
    ck_assert_int_eq(put_by("b", &first), ST_NOT_LEADER);
    ck_assert_str_eq(owner_of(1).store, OTHER);
    ck_assert(!exists("sv00/b"));

    /* The first disk has its owner again when it returns. */
    move("sv00", "copy");
    move("away", "sv00");
    subvolumes_check(all);
    ck_assert_str_eq(owner_of(1).store, STORE);
    ck_assert_int_eq(put_by("b", &first), ST_OK);
}
END_TEST

START_TEST(a_release_without_a_store_removes_the_owner)
{
    struct owner_claim none = {.epoch = first};
    ck_assert_int_eq(claim(&first, &nobody), ST_OK);
    ck_assert_int_eq(owners_release(all, &none, why), ST_OK);
    ck_assert_str_eq(owner_of(1).store, "");
    ck_assert(!exists("sv00/.larder/owner"));
    ck_assert_int_eq(claim(&second, &nobody), ST_OK);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {only_its_owner_changes_a_disk,
                                  a_request_without_an_epoch_cannot_change_an_owners_file,
                                  an_active_owner_keeps_its_disk,
                                  a_claim_names_what_was_written_last,
                                  a_claim_for_an_empty_disk_fails_if_it_has_objects,
                                  lost_and_found_holds_no_objects,
                                  a_linked_subvolume_must_be_mounted_and_empty,
                                  a_claim_waits_for_changes,
                                  a_restart_keeps_owner_and_number,
                                  a_new_subvolume_inherits_the_volumes_owner,
                                  another_disk_has_its_own_owner,
                                  a_release_without_a_store_removes_the_owner,
                                  NULL};
    Suite *suite = suite_create("volume_claims");
    tcase_add_checked_fixture(suite_case(suite, "owner", tests), begin, end);
    return suite_run(suite);
}
