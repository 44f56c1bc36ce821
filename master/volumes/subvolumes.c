/*
 * This file checks --subvolumes against the index. The number is not stored anywhere, but can be
 * inferred from the replica locations (larder-files(5), 'Places'). Each location rules out the
 * numbers that would have put the replica on a different disk, and after a few keys only one is
 * left. If none is left, the number was changed in the past, and any number is accepted.
 *
 * This runs before any other thread uses the volume table, so the table is not locked.
 */
#include "master/volumes/subvolumes.h"

#include <stddef.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/format/objects/key.h"
#include "common/format/objects/record.h"
#include "common/format/placement/placement.h"
#include "master/index/index_cursor.h"
#include "master/volumes/volumes_state.h"

/* The given number is accepted once SAMPLE_KEYS keys agree with it. DEFAULT_SUBVOLUMES is the
 * default of larder and minikeyvalue. A message lists at most NUMBERS_SHOWN possible numbers. */
enum { SAMPLE_KEYS = 256, DEFAULT_SUBVOLUMES = 10, NUMBERS_SHOWN = 12 };

/* The values of --subvolumes that agree with all locations so far, and how many they are. */
struct numbers {
    bool possible[PLACEMENT_SUBVOLUMES_MAX + 1];
    unsigned left;
};

/* Rules out the numbers with which the key's replica on this volume would be on another disk. A
 * location on an unknown volume is ignored. */
static enum status rule_out(struct numbers *numbers, const struct volumes *volumes,
                            const struct key *key, const char *location)
{
    const char *disk;
    struct placement_best best = {.limit = 1};
    const struct volume *volume = volumes_by_location(volumes, location, &disk);
    if (!volume)
        return ST_OK;

    const struct placement_volume offered = {.name = volume->name, .len = volume->name_len};
    enum status st = placement_offer(&best, key, &offered);
    for (unsigned n = 1; n <= PLACEMENT_SUBVOLUMES_MAX && !st; n++)
        if (numbers->possible[n] && !placement_matches(&best, 0, n, location)) {
            numbers->possible[n] = false;
            numbers->left--;
        }
    return st;
}

/* An open multipart upload and its parts are placed by the key of the object that they will become,
 * so their locations say nothing about their own keys. */
static bool is_placed_by_another_key(const struct index_cursor *cursor)
{
    return text_begins_with(cursor->key, cursor->key_len, KEY_UPLOADS) ||
           text_begins_with(cursor->key, cursor->key_len, KEY_PARTS);
}

/* Rules out the numbers that conflict with one record. A corrupt record is skipped, because other
 * code reports it. */
static enum status check_record(struct numbers *numbers, const struct volumes *volumes,
                                const struct index_cursor *cursor)
{
    struct key key;
    struct record_view view;
    if (key_from_bytes(&key, cursor->key, cursor->key_len) ||
        record_view_decode(&view, cursor->value, cursor->value_len))
        return ST_OK;

    enum status st = ST_OK;
    for (size_t i = 0; i < view.location_count && !st; i++)
        st = rule_out(numbers, volumes, &key, view.locations[i]);
    return st;
}

/* Logs the number with which the store was made, or the candidates if it has too few objects. */
static void log_mismatch(const struct numbers *numbers, unsigned given)
{
    SCOPED_BUF list = {};
    unsigned shown = 0;
    for (unsigned n = 1; n <= PLACEMENT_SUBVOLUMES_MAX && shown < NUMBERS_SHOWN; n++)
        if (numbers->possible[n])
            buf_addf(&list, "%s%u", shown++ ? ", " : "", n);

    if (numbers->left == 1)
        log_event(LOG_ERROR, "master",
                  "event=other-subvolumes given=%u made-with=%s advice=\"this store was made with "
                  "--subvolumes %s: use that value, which cannot be changed\"",
                  given, buf_text(&list), buf_text(&list));
    else
        log_event(LOG_ERROR, "master",
                  "event=other-subvolumes given=%u advice=\"this store was made with another "
                  "--subvolumes, and its few objects fit these values: %s%s. Use the value of its "
                  "first start%s\"",
                  given, buf_text(&list), numbers->left > shown ? " and more" : "",
                  numbers->possible[DEFAULT_SUBVOLUMES] ? "; the default is --subvolumes 10" : "");
}

enum status subvolumes_check(struct index *index, struct volumes *volumes, unsigned subvolumes)
{
    struct numbers numbers = {.left = PLACEMENT_SUBVOLUMES_MAX};
    struct index_cursor cursor;
    enum status st = ST_OK;
    memset(numbers.possible, true, sizeof numbers.possible);

    index_cursor_begin(&cursor, index, "/", 1, NULL);
    for (unsigned keys = 0; !st && numbers.left && index_cursor_next(&cursor);) {
        if (keys >= SAMPLE_KEYS && numbers.possible[subvolumes])
            break;
        if (is_placed_by_another_key(&cursor))
            continue;

        st = check_record(&numbers, volumes, &cursor);
        keys++;
    }
    /* Other code reports the entries that cannot be read. */
    (void)index_cursor_end(&cursor);
    if (st)
        return st;

    if (!numbers.left || numbers.possible[subvolumes])
        return ST_OK;

    log_mismatch(&numbers, subvolumes);
    return ST_BAD_REQUEST;
}
