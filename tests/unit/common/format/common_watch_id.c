/*
 * The ID of a watch is read as it was written, and no other text is accepted.
 *
 * A watch streams changes to a client, which resumes it with the ID. For example, "1.120-3.55"
 * means that the client has seen shard 1 up to change 120, and shard 3 up to change 55. If the
 * highest shard, `last`, has left the store, it has no position, and the ID ends like "4.left".
 */
#include <stdlib.h>

#include "common/base/buf.h"
#include "common/format/watch_id.h"
#include "tests/unit/suite.h"

START_TEST(what_was_written_is_read)
{
    unsigned seed = 35;
    struct buf text = BUF_INIT;

    for (size_t round = 0; round < 1000; round++) {
        struct watch_id id = {.count = round % (SHARDS_MAX + 1)}, back;
        for (size_t i = 0; i < id.count; i++) {
            id.last += 1 + (unsigned)rand_r(&seed) % 100000;
            id.positions[i] = (struct watch_position){id.last, UINT64_MAX >> rand_r(&seed) % 64};
        }
        id.last += !id.count || rand_r(&seed) % 2;

        buf_clear(&text);
        watch_id_write(&id, &text);
        bool same =
            watch_id_parse(&back, text.data) && back.last == id.last && back.count == id.count;
        for (size_t i = 0; same && i < id.count; i++)
            same = back.positions[i].shard == id.positions[i].shard &&
                   back.positions[i].seen == id.positions[i].seen;
        ck_assert(same && text.len < WATCH_ID_TEXT);

        /* One more position is accepted only if it fits, and the last shard has a position. */
        buf_addf(&text, "-%u.0", id.last + 1);
        ck_assert(watch_id_parse(&back, text.data) ==
                  (id.count < SHARDS_MAX && watch_id_find(&id, id.last)));

        /* A space anywhere is refused. */
        text.data[(size_t)rand_r(&seed) % text.len] = ' ';
        ck_assert(!watch_id_parse(&back, text.data));
    }

    buf_free(&text);
}
END_TEST

START_TEST(malformed_ids_are_refused)
{
    static const char *const texts[] = {
        "",
        "-1",
        "1.",           /* no change number */
        "0.1",          /* shards count from 1 */
        "1.1-",         /* a trailing dash */
        "1.1-2",        /* a shard without a position */
        "1.1-1.2",      /* a repeated shard */
        "1.+1",         /* a sign */
        "4294967297.1", /* shard 1 if cut to 32 bits */
    };
    struct watch_id id;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        ck_assert_msg(!watch_id_parse(&id, texts[i]), "%s", texts[i]);
}
END_TEST

int main(void)
{
    const TTest *const tests[] = {what_was_written_is_read, malformed_ids_are_refused, NULL};
    Suite *suite = suite_create("watch_id");
    suite_case(suite, "watch_id", tests);
    return suite_run(suite);
}
