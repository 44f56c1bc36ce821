/*
 * Tests the removal of garbage and tombstones, with volumes that are offline or refuse.
 *
 * A purge deletes the files that a key's work entry lists as "garbage GENERATION NAMING VOLUME".
 * A generation is the number of a version, and a naming is a scheme for file names. "due TIME"
 * delays the files after it, and the fake clock shows 1700000000. "tombstone N" records that the
 * generations up to N are deleted. While garbage remains, some volumes keep a tombstone file, so
 * that a rebuild of the index does not revive the key. A "holder" has that file, and a "maybe" may
 * have it.
 *
 * A careful purge is the janitor's, and any other is for a client's DELETE. A volume has settled
 * once it has been up for a few seconds. The trace shows each batch of requests as
 * "ask:DELETE(VOLUME@GENERATION[HEADER],...)", even if it is empty. volumes_answer() gives a status
 * for each request, or "-" for a timeout. The volumes "v1:1" to "v6:1" are fake_volumes[V1] to
 * fake_volumes[V6], and are up and settled at first.
 */
#include "common/format/objects/record.h"
#include "master/replicas/purge.h"
#include "tests/flow/fakes/fake_fanout.h"
#include "tests/flow/fakes/fake_index.h"
#include "tests/flow/fakes/fake_loop.h"
#include "tests/flow/fakes/fake_master.h"
#include "tests/flow/fakes/fake_volumes.h"
#include "tests/unit/rows.h"

enum { V1, V2, V3, V4, V5, V6 };

enum purge_kind { FOR_CLIENT, CAREFUL };

static struct record rec;
static unsigned purges_ended;

static void setup(void)
{
    master_is_new();
    volumes_are(6);
    memset(&questions, 0, sizeof questions);
    index_holds("", "");
    record_init(&rec);
    purges_ended = 0;
}

static void teardown(void)
{
    ck_assert(!questions.pending);
    ck_assert_ptr_null(fake_index.pending);
    record_free(&rec);
}

static void count_end(void *arg)
{
    ck_assert_ptr_eq(arg, &rec);
    purges_ended++;
}

/* Sets the record from its work entry, whose lines end with ';' here. */
static void record_is(const char *work)
{
    char text[1024];
    (void)snprintf(text, sizeof text, "%s", work);
    for (char *at = text; *at; at++)
        *at = *at == ';' ? '\n' : *at;
    record_free(&rec);
    ck_assert_int_eq(record_decode(&rec, NULL, 0, text, strlen(text)), ST_OK);
}

static void start_purge(enum purge_kind kind)
{
    bool careful = kind == CAREFUL;
    purges_ended = 0;
    ck_assert_int_eq(purge_start(&fake_worker, "test", &fake_key, &rec, careful, count_end, &rec),
                     ST_OK);
    ck_assert_uint_eq(purges_ended, 0);
}

/* A purge starts its batch of deletions even if it has no file to delete. */
static void complete_empty_batch(void)
{
    volumes_answer("");
}

TEST(garbage_that_is_gone_leaves_the_list)
{
    record_is("W1;garbage 1 larder v1:1;garbage 2 mkv v1:1;garbage 1 larder v2:1;"
              "garbage 1 larder v3:1;garbage 1 larder v4:1;");

    start_purge(FOR_CLIENT);
    ck_trace("ask:DELETE(v1:1@1,v1:1@2mkv,v2:1@1,v3:1@1,v4:1@1) ");
    volumes_answer("204 404 500 - 200");

    ck_assert_uint_eq(purges_ended, 1);
    ck_assert_uint_eq(rec.garbage.count, 2); /* One volume refused, and one did not respond. */
    ck_assert_str_eq(rec.garbage.list[0].location, "v2:1");
    ck_assert_str_eq(rec.garbage.list[1].location, "v3:1");
}

static const enum purge_kind both_kinds[] = {FOR_CLIENT, CAREFUL};

/* Garbage that is not due yet stays, because readers were redirected to it a moment ago. */
LOOP_TEST(only_garbage_that_is_due_is_removed, ROW_COUNT(both_kinds))
{
    record_is("W1;garbage 1 larder v1:1;due 1699999999;garbage 2 larder v1:1;due 1700000000;"
              "garbage 3 larder v1:1;due 1700000001;garbage 4 larder v1:1;");

    start_purge(both_kinds[_i]);
    ck_trace("ask:DELETE(v1:1@1,v1:1@2,v1:1@3) ");
    volumes_answer("204 204 204");

    ck_assert_uint_eq(rec.garbage.count, 1);
    ck_assert_uint_eq(rec.garbage.list[0].generation, 4);
}

enum { MANY_FILES = 70, CAREFUL_FILES_MAX = 64 };

static void record_has_many_garbage_files(void)
{
    record_is("W1;garbage 1 larder v1:1;");
    for (unsigned generation = 2; generation <= MANY_FILES; generation++)
        record_add_garbage(&rec, generation, NAMING_LARDER, replica_at("v1:1"));
}

/* A key that is overwritten all the time must not occupy the volumes, or block its writers, for
 * long. */
TEST(a_careful_purge_removes_at_most_64_files)
{
    record_has_many_garbage_files();

    start_purge(CAREFUL);
    ck_assert_uint_eq(questions.items, CAREFUL_FILES_MAX);
    volumes_all_answer("204");

    ck_assert_uint_eq(rec.garbage.count, MANY_FILES - CAREFUL_FILES_MAX);
}

TEST(a_purge_for_a_client_removes_all_files)
{
    record_has_many_garbage_files();

    start_purge(FOR_CLIENT);
    ck_assert_uint_eq(questions.items, MANY_FILES);
    volumes_all_answer("204");

    ck_assert_uint_eq(rec.garbage.count, 0);
}

TEST(volumes_that_cannot_delete_are_not_asked)
{
    record_is("W1;garbage 1 larder v1:1;garbage 1 larder v2:1;garbage 1 larder v3:1;"
              "garbage 1 larder v4:1;");
    fake_volumes[V1].state = VOLUME_DOWN;
    fake_volumes[V2].state = VOLUME_READ_ONLY;
    fake_volumes[V3].state = VOLUME_FULL; /* A full volume still accepts deletions. */
    fake_volumes[V4].settled = false;

    /* A careful purge asks only a volume that is writable or full, and has settled. */
    start_purge(CAREFUL);
    ck_trace("ask:DELETE(v3:1@1) ");
    volumes_answer("204");

    ck_assert_uint_eq(rec.garbage.count, 3);

    start_purge(FOR_CLIENT); /* A client's DELETE does not wait for the volume to settle. */
    ck_trace("ask:DELETE(v4:1@1) ");
    volumes_answer("204");

    ck_assert_uint_eq(rec.garbage.count, 2);
}

/* An abandoned upload may still complete on a volume that has just resumed, so the 404 from v1 does
 * not count. */
TEST(a_404_from_an_unsettled_volume_keeps_the_garbage)
{
    record_is("W1;tombstone 1;garbage 1 larder v1:1;garbage 1 larder v2:1;garbage 1 larder v3:1;");
    fake_volumes[V1].settled = false;
    fake_volumes[V2].settled = false;

    start_purge(FOR_CLIENT);
    volumes_answer("404 204 404");

    ck_assert_uint_eq(rec.garbage.count, 1);
    ck_assert_str_eq(rec.garbage.list[0].location, "v1:1");

    /* Since garbage remains, the tombstone stays, and is sent to volumes. */
    index_commits();
    volumes_all_answer("204");
    ck_assert_uint_eq(purges_ended, 1);
    ck_assert(rec.has_tombstone);
}

TEST(a_tombstone_ends_with_the_last_garbage_file)
{
    record_is("W1;tombstone 7;garbage 7 larder v1:1;");

    start_purge(FOR_CLIENT);
    ck_trace("ask:DELETE(v1:1@7) ");
    volumes_answer("404");

    ck_assert(!rec.has_tombstone);
    ck_assert_uint_eq(purges_ended, 1);
}

TEST(a_tombstone_is_sent_to_volumes_while_garbage_remains)
{
    record_is("W1;tombstone 7;garbage 7 larder v1:1;garbage 7 larder v2:1;");
    fake_volumes[V2].state = VOLUME_DOWN;
    fake_volumes[V3].kind = VOLUME_WEBDAV;

    /* The file on v2 cannot be removed, so the tombstone goes to other larder volumes. */
    start_purge(FOR_CLIENT);
    volumes_answer("204");

    ck_assert_uint_eq(purges_ended, 0);
    ck_trace("ask:DELETE(v1:1@7) commit ");
    index_commits(); /* The volumes are recorded first, so that a crash cannot forget them. */
    ck_index("", "W1;tombstone 7;garbage 7 larder v2:1;maybe v1:1;maybe v4:1;maybe v5:1;");
    ck_trace("ask:DELETE(v1:1@0[Larder-Tombstone: 7],"
             "v4:1@0[Larder-Tombstone: 7],v5:1@0[Larder-Tombstone: 7]) ");

    /* Only a volume that responds with 204 counts as a holder. */
    volumes_answer("204 - 404");

    ck_assert_uint_eq(purges_ended, 1);
    ck_assert(rec.has_tombstone);
    ck_assert_uint_eq(rec.holder_count, 1); /* A 404 is no promise to keep the tombstone. */
    ck_assert_str_eq(rec.holders[0], "v1:1");
    ck_assert_uint_eq(rec.maybe_count, 2);

    start_purge(CAREFUL); /* A volume keeps the tombstone already, so it is not sent again. */
    ck_trace("ask:DELETE() ");
    complete_empty_batch();

    ck_assert_uint_eq(purges_ended, 1);
}

/* A crash could otherwise leave only generation 5, which a rebuild would make current again. */
LOOP_TEST(the_tombstone_precedes_the_removal_of_an_overwritten_version, ROW_COUNT(both_kinds))
{
    record_is("W1;tombstone 7;garbage 5 larder v1:1;garbage 7 larder v2:1;");

    start_purge(both_kinds[_i]);
    index_commits();
    ck_trace("commit ask:DELETE(v1:1@0[Larder-Tombstone: 7],"
             "v2:1@0[Larder-Tombstone: 7],v3:1@0[Larder-Tombstone: 7]) ");

    volumes_all_answer("204");
    ck_trace("ask:DELETE(v1:1@5,v2:1@7) ");

    volumes_all_answer("204");
    ck_trace("ask:DELETE(v1:1@0[Larder-Tombstone: drop],"
             "v2:1@0[Larder-Tombstone: drop],v3:1@0[Larder-Tombstone: drop]) ");

    volumes_all_answer("204");
    ck_assert_uint_eq(purges_ended, 1);
    ck_assert(!rec.has_tombstone);
}

TEST(an_overwritten_version_is_removed_at_once_if_a_volume_has_the_tombstone)
{
    record_is("W1;tombstone 7;garbage 5 larder v1:1;holder v2:1;");

    start_purge(CAREFUL);
    ck_trace("ask:DELETE(v1:1@5) ");
    volumes_answer("500");

    ck_assert_uint_eq(purges_ended, 1);
}

TEST(an_overwritten_version_is_removed_if_no_volume_has_space_for_the_tombstone)
{
    record_is("W1;tombstone 7;garbage 5 larder v1:1;garbage 7 larder v2:1;");

    start_purge(FOR_CLIENT);
    index_commits();
    volumes_all_answer("507");
    volumes_answer("204");
    volumes_answer("204");
    ck_assert_ptr_nonnull(strstr(trace, "ask:DELETE(v1:1@5) ask:DELETE(v2:1@7) "));
    volumes_all_answer("404"); /* No volume has a tombstone to drop. */

    ck_assert_uint_eq(purges_ended, 1);
    ck_assert_uint_eq(rec.garbage.count, 0);
}

TEST(an_overwritten_version_is_removed_if_the_index_is_full)
{
    record_is("W1;tombstone 7;garbage 5 larder v1:1;garbage 7 larder v2:1;");
    fake_index.fail_at = 1; /* The first commit fails. */
    fake_index.fail_with = ST_NO_SPACE;

    start_purge(FOR_CLIENT);
    index_commits();
    volumes_answer("204");
    ck_trace("commit ask:DELETE(v1:1@5) ask:DELETE(v2:1@7) ");
    volumes_answer("204");

    ck_assert_uint_eq(purges_ended, 1);
    ck_assert_uint_eq(rec.garbage.count, 0);
}

TEST(a_second_attempt_to_send_the_tombstone_repeats_the_failed_commit)
{
    record_is("W1;tombstone 7;garbage 5 larder v1:1;garbage 7 larder v2:1;");
    fake_index.fail_at = 1; /* The first commit fails. */
    fake_index.fail_with = ST_NO_SPACE;

    start_purge(FOR_CLIENT);
    index_commits();
    volumes_answer("500");
    ck_trace("commit ask:DELETE(v1:1@5) commit ");

    index_commits();
    ck_index("", "W1;tombstone 7;garbage 5 larder v1:1;garbage 7 larder v2:1;"
                 "maybe v1:1;maybe v2:1;maybe v3:1;");
    volumes_all_answer("507");
}

/* In each case, v6 is down, and no volume has space for the tombstone. */
static const struct full_case {
    const char *name, *work;
    const char *erased; /* The files that are deleted nevertheless. */
    size_t left;
} full_cases[] = {
    {"one replica stays",
     "W1;tombstone 7;garbage 5 larder v6:1;garbage 7 larder v1:1;garbage 7 larder v2:1;",
     "ask:DELETE(v1:1@7) ", 2},
    {"the only replica stays", "W1;tombstone 7;garbage 5 larder v6:1;garbage 7 larder v1:1;",
     "ask:DELETE() ", 2},
    {"an unavailable replica does not count",
     "W1;tombstone 7;garbage 5 larder v6:1;garbage 7 larder v1:1;garbage 7 larder v6:1;",
     "ask:DELETE() ", 3},
    {"a later write that has failed does not count",
     "W1;tombstone 9;garbage 5 larder v6:1;garbage 9 larder v2:1;garbage 7 larder v1:1;",
     "ask:DELETE(v2:1@9) ", 2},
    {"a write after the deletion does not count",
     "W1;tombstone 7;garbage 5 larder v6:1;garbage 7 larder v1:1;garbage 9 larder v2:1;",
     "ask:DELETE(v2:1@9) ", 2},
    {"the versions in between go",
     "W1;tombstone 7;garbage 5 larder v6:1;garbage 6 larder v1:1;garbage 7 larder v1:1;",
     "ask:DELETE(v1:1@6) ", 2},
    {"enough fragments stay",
     "W2;tombstone 7;garbage 5 larder replica@v6:1;garbage 7 larder 1of2+1@v1:1;"
     "garbage 7 larder 2of2+1@v2:1;garbage 7 larder 3of2+1@v3:1;",
     "ask:DELETE(v1:1@7) ", 3},
};

LOOP_TEST(the_last_version_stays_readable_while_an_overwritten_one_could_return,
          ROW_COUNT(full_cases))
{
    const struct full_case *row = &full_cases[_i];
    record_is(row->work);
    fake_volumes[V6].state = VOLUME_DOWN;

    start_purge(FOR_CLIENT);
    index_commits();
    trace[0] = '\0';
    volumes_all_answer("507");
    ck_trace(row->erased);
    volumes_all_answer("204");
    volumes_all_answer("507"); /* The tombstone still does not fit. */

    ck_assert_uint_eq(purges_ended, 1);
    ck_row(rec.garbage.count == row->left);
}

LOOP_TEST(the_last_replica_goes_once_the_tombstone_fits_into_the_freed_space, ROW_COUNT(both_kinds))
{
    record_is("W1;tombstone 7;garbage 5 larder v6:1;garbage 7 larder v1:1;garbage 7 larder v2:1;");
    fake_volumes[V6].state = VOLUME_DOWN;

    start_purge(both_kinds[_i]);
    index_commits();
    volumes_all_answer("507");
    volumes_answer("204"); /* This frees space on v1. */
    trace[0] = '\0';
    volumes_answer("204 507 507");
    ck_trace("ask:DELETE(v2:1@7) ");
    volumes_answer("204");

    ck_assert_uint_eq(purges_ended, 1);
    ck_assert_uint_eq(rec.holder_count, 1);
    ck_assert_uint_eq(rec.garbage.count, 1);
}

/* minikeyvalue has stored generation 0 again, and has left the key's work as it was. */
TEST(a_tombstone_that_covers_the_current_version_is_never_sent)
{
    record_is("W1;tombstone 7;garbage 5 larder v1:1;garbage 7 larder v2:1;");
    rec.state = KEY_LIVE;
    ck_assert_int_eq(record_add_file(&rec, replica_at("v3:1")), ST_OK);

    start_purge(CAREFUL);
    volumes_answer("500 204");

    ck_trace("ask:DELETE(v1:1@5,v2:1@7) ");
    ck_assert_uint_eq(purges_ended, 1);
}

/* An abandoned write of the tombstone may still complete on v1. */
TEST(a_404_from_an_unsettled_volume_keeps_the_tombstone)
{
    record_is("W1;tombstone 7;maybe v1:1;maybe v2:1;");
    fake_volumes[V1].settled = false;

    start_purge(CAREFUL);
    complete_empty_batch();
    volumes_answer("404 404");

    ck_assert(rec.has_tombstone);
    ck_assert_uint_eq(rec.maybe_count, 1);
    ck_assert_str_eq(rec.maybes[0], "v1:1");
}

TEST(holders_drop_the_tombstone_after_the_last_garbage_file)
{
    record_is("W1;tombstone 7;garbage 7 larder v2:1;holder v1:1;holder v3:1;");
    fake_volumes[V3].state = VOLUME_DOWN;

    /* Once the last file is gone, the holders that are up drop the tombstone. */
    start_purge(CAREFUL);
    volumes_answer("204");
    ck_trace("ask:DELETE(v2:1@7) ask:DELETE(v1:1@0[Larder-Tombstone: drop]) ");
    volumes_answer("404"); /* A 404 counts as removed. */
    ck_assert_uint_eq(purges_ended, 1);
    ck_assert_uint_eq(rec.holder_count, 1);
    ck_assert(rec.has_tombstone); /* It stays while any volume keeps it. */

    /* The record loses the tombstone when the last holder has returned and dropped it. */
    fake_volumes[V3].state = VOLUME_UP;

    start_purge(CAREFUL);
    complete_empty_batch();
    ck_trace("ask:DELETE() ask:DELETE(v3:1@0[Larder-Tombstone: drop]) ");
    volumes_answer("204");

    ck_assert(!rec.has_tombstone);
}

/* After a crash, it is unknown which volumes have the tombstone, so all are told to drop it. */
TEST(a_tombstone_is_taken_off_volumes_that_may_have_it)
{
    record_is("W1;tombstone 7;garbage 7 larder v2:1;maybe v1:1;maybe v3:1;");
    fake_volumes[V3].state = VOLUME_DOWN;

    /* The record keeps the tombstone while v3, which may have it, is offline. */
    start_purge(CAREFUL);
    volumes_answer("204");
    ck_trace("ask:DELETE(v2:1@7) ask:DELETE(v1:1@0[Larder-Tombstone: drop]) ");
    volumes_answer("404");

    ck_assert_uint_eq(rec.maybe_count, 1);
    ck_assert(rec.has_tombstone);

    /* The tombstone goes once v3 has returned and dropped it. */
    fake_volumes[V3].state = VOLUME_UP;

    start_purge(CAREFUL);
    complete_empty_batch();
    ck_trace("ask:DELETE() ask:DELETE(v3:1@0[Larder-Tombstone: drop]) ");
    volumes_answer("204");

    ck_assert_uint_eq(rec.maybe_count, 0);
    ck_assert(!rec.has_tombstone);
}

/* The index already lists the volumes that may have the older tombstone, so sending them the newer
 * tombstone needs no commit. */
TEST(a_newer_tombstone_is_sent_again)
{
    record_is("W1;tombstone 9;garbage 9 larder v2:1;maybe v1:1;maybe v3:1;maybe v4:1;maybe v6:1;");
    fake_volumes[V2].state = VOLUME_DOWN;

    start_purge(CAREFUL);
    complete_empty_batch();
    ck_trace("ask:DELETE() ask:DELETE(v1:1@0[Larder-Tombstone: 9],"
             "v3:1@0[Larder-Tombstone: 9],v4:1@0[Larder-Tombstone: 9]) ");
    volumes_answer("204 204 204");

    ck_assert_uint_eq(rec.holder_count, 3);
    ck_assert_uint_eq(rec.maybe_count, 1); /* v6 must also be told to drop it in the end. */
    ck_assert_uint_eq(fake_index.commits, 0);
}

TEST(no_tombstone_is_sent_if_the_commit_fails)
{
    record_is("W1;tombstone 7;garbage 7 larder v2:1;");
    fake_volumes[V2].state = VOLUME_DOWN;
    fake_index.fail_at = 1; /* The first commit fails. */
    fake_index.fail_with = ST_NO_SPACE;

    start_purge(FOR_CLIENT);
    complete_empty_batch();
    index_commits();
    ck_trace("ask:DELETE() commit ");
    ck_assert_uint_eq(purges_ended, 1);
    ck_assert_uint_eq(rec.holder_count, 0);
    ck_assert(rec.has_tombstone);
}

/* The old versions of a live key are garbage, but need no tombstone. */
TEST(garbage_of_a_live_key_causes_no_tombstone)
{
    record_is("W1;garbage 7 larder v2:1;");
    fake_volumes[V2].state = VOLUME_DOWN;

    start_purge(CAREFUL);
    ck_trace("ask:DELETE() ");
    complete_empty_batch();

    ck_assert_uint_eq(purges_ended, 1);
    ck_assert_uint_eq(rec.garbage.count, 1);
}

TEST(only_removed_volumes_are_forgotten)
{
    record_is("W1;tombstone 7;garbage 7 larder v1:1;garbage 7 larder v2:1;"
              "holder v3:1;holder v4:1;maybe v5:1;maybe v6:1;");
    /* All volumes are lost, but only v1, v3 and v5 were removed from the store. */
    for (size_t i = 0; i < FAKE_VOLUMES; i++)
        fake_volumes[i] = (struct fake_volume){.state = VOLUME_LOST, .discounted = true};
    fake_volumes[V1].removed = true;
    fake_volumes[V3].removed = true;
    fake_volumes[V5].removed = true;

    start_purge(CAREFUL);
    complete_empty_batch();

    SCOPED_BUF work = {};
    ck_assert(record_encode_work(&rec, &work));
    ck_assert_str_eq(work.data,
                     "W1\ntombstone 7\ngarbage 7 larder v2:1\nholder v4:1\nmaybe v6:1\n");
}

TEST(a_tombstone_is_remembered_until_its_removal_is_confirmed)
{
    record_is("W1;tombstone 7;holder v1:1;holder v2:1;holder v3:1;maybe v4:1;maybe v5:1;");
    fake_volumes[V3].state = VOLUME_READ_ONLY;
    fake_volumes[V4].state = VOLUME_FULL;

    start_purge(CAREFUL);
    complete_empty_batch();

    /* The read-only v3 is not asked. Of v1, v2, v4 and v5, only v4 confirms the removal. */
    volumes_answer("- 409 204 500");

    ck_assert(rec.has_tombstone);
    ck_assert(rec.holder_count == 3);
    ck_assert(rec.maybe_count == 1);
    ck_assert_str_eq(rec.maybes[0], "v5:1");
}

TEST(a_full_disk_accepts_a_tombstone_but_an_unclaimed_disk_does_not)
{
    record_is("W1;tombstone 7;garbage 7 larder v1:1;");
    fake_volumes[V1].state = VOLUME_READ_ONLY; /* An unclaimed disk has this state. */
    fake_volumes[V2].state = VOLUME_FULL;

    start_purge(CAREFUL);
    complete_empty_batch();

    /* The commit is synced, and may use the index's reserve of space, because it protects data. */
    ck_assert(fake_index.pending->uses_reserve);
    ck_assert(!fake_index.pending->lazy);
    index_commits();
    ck_index("", "W1;tombstone 7;garbage 7 larder v1:1;maybe v2:1;maybe v3:1;maybe v4:1;");

    volumes_answer("204 500 409"); /* Only v2, the full disk, stores the tombstone. */
    ck_assert_uint_eq(rec.holder_count, 1);
}

int main(void)
{
    return run_tests_with_fixture(setup, teardown);
}
