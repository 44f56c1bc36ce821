/*
 * Keeps a bucket's record in a list of numbers; see record.h. A list cannot be replaced, so records
 * alternate between two lists. The newest record therefore survives if the import is killed while
 * it saves another.
 */
#include "tools/larder/import/record.h"

#include <string.h>

#include "common/base/buf.h"
#include "tools/larder/terminal/output.h"

/* The positions in the list. The serial number rises each time that the record is saved. Each
 * setting has two numbers. */
enum { AT_SERIAL, AT_PAST, AT_OWN_OBJECTS, AT_SETTINGS, AT_HISTORY = 25 };

static_assert(AT_SETTINGS + 2 * RECORD_SETTINGS == AT_HISTORY, "a new setting needs a later place");

static void decode(struct import_record *record)
{
    const uint64_t *numbers = record->stored.numbers;
    record->past = (enum record_past)numbers[AT_PAST];
    record->has_own_objects = numbers[AT_OWN_OBJECTS];
    record->has_history = numbers[AT_HISTORY];

    for (size_t i = 0; i < RECORD_SETTINGS; i++) {
        record->settings[i].source = numbers[AT_SETTINGS + 2 * i];
        record->settings[i].larder = numbers[AT_SETTINGS + 2 * i + 1];
    }
}

static struct number_list encode(const struct import_record *record)
{
    struct number_list list = {.numbers = {[AT_SERIAL] = record->stored.numbers[AT_SERIAL],
                                           [AT_PAST] = record->past,
                                           [AT_OWN_OBJECTS] = record->has_own_objects},
                               .count = AT_SETTINGS};

    for (size_t i = 0; i < RECORD_SETTINGS; i++) {
        list.numbers[list.count++] = record->settings[i].source;
        list.numbers[list.count++] = record->settings[i].larder;
    }
    list.numbers[list.count++] = record->has_history;
    return list;
}

bool import_record_load(struct import_record *record, struct client *client, const char *bucket)
{
    SCOPED_BUF why = {};
    *record = (struct import_record){};

    for (uint64_t index = 0; index < RECORD_LISTS; index++) {
        struct number_list found;
        if (!number_list_read((struct list_place){client, bucket, index}, &found, &why)) {
            output_error("could not read the record of the imports into /%s/%s", bucket,
                         buf_text(&why));
            return false;
        }
        if (found.numbers[AT_SERIAL] > record->stored.numbers[AT_SERIAL])
            record->stored = found;
    }

    decode(record);
    return true;
}

bool import_record_save(struct import_record *record, struct client *client, const char *bucket)
{
    SCOPED_BUF why = {};
    struct number_list next = encode(record);
    if (!memcmp(next.numbers, record->stored.numbers, sizeof next.numbers))
        return true;

    next.numbers[AT_SERIAL]++;
    const struct list_place place = {client, bucket, next.numbers[AT_SERIAL] % RECORD_LISTS};
    if (!number_list_delete(place, &why) || !number_list_create(place, &next, &why)) {
        output_error("could not save the record of the imports into /%s/%s", bucket,
                     buf_text(&why));
        return false;
    }

    record->stored = next;
    return true;
}
