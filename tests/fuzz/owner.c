/* The owner of a disk, or an epoch, means the same after it has been written again. */
#include "common/format/owner.h"

#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "tests/fuzz/fuzz.h"

static void check_owner(const char *text)
{
    struct owner owner, again;
    struct buf out = {};
    if (owner_parse(&owner, text)) {
        owner_write(&owner, &out);
        check(owner_parse(&again, buf_text(&out)), "an owner is read again");
        check(strcmp(owner.store, again.store) == 0 &&
                  strcmp(owner.epoch.id, again.epoch.id) == 0 &&
                  owner.epoch.number == again.epoch.number &&
                  strcmp(owner.location, again.location) == 0 &&
                  strcmp(owner.master, again.master) == 0,
              "and is the same");
    } else {
        check(!owner.store[0] && !owner.epoch.id[0], "who cannot be read is nobody");
    }
    buf_free(&out);
}

static void check_turn(const char *text)
{
    struct epoch turn, again;
    struct buf out = {};
    if (owner_parse_epoch(&turn, text)) {
        owner_write_epoch(&turn, &out);
        check(owner_parse_epoch(&again, buf_text(&out)), "a turn is read again");
        check(strcmp(turn.id, again.id) == 0 && turn.number == again.number, "and is the same");
    } else {
        check(!turn.id[0] && !turn.number, "what cannot be read is no turn");
    }
    buf_free(&out);
}

static void check_list(const char *text)
{
    struct owner_list list;
    struct buf out = {};
    if (owner_parse_list(&list, text)) {
        size_t count = list.count;
        owner_write_list(&list, &out);
        check(owner_parse_list(&list, buf_text(&out)) && list.count == count,
              "a list is read again");
    } else {
        check(!list.count && !owner_has_left(&list, 1), "without a list nobody has left");
    }
    buf_free(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    char *text = xmalloc(len + 1);
    memcpy(text, bytes, len);
    text[len] = '\0';
    check_owner(text);
    check_turn(text);
    check_list(text);
    (void)owner_shard_of_file(text);
    free(text);
    return 0;
}
