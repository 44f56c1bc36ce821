/*
 * This file chooses the requests that read and update the shard files on a WebDAV volume. A round
 * has these steps:
 *
 * 1. If there is a new list to write, PLAIN_REMOVE deletes the owner files of shards that have
 *    left, and PLAIN_WRITE_LIST writes the list.
 * 2. PLAIN_LIST reads the list.
 * 3. PLAIN_OWNER reads the owner files of other shards. Shard 1 reads none, any other shard reads
 *    that of shard 1, and an index without shards reads those of all other listed shards.
 */
#include "master/volumes/owners/webdav_shards.h"

#include <stdio.h>
#include <string.h>

#include "common/base/loop.h"
#include "common/base/table.h"

/* The maximum number of owner files that are deleted when a store stops having shards. If there are
 * more former shards, the files of the most recent ones are deleted. Those shards have the highest
 * names, because names are numbers that are assigned in increasing order. */
enum { NAMES_MAX = 4096 };

void webdav_shards_free(struct webdav_shards *shards)
{
    sharing_free(&shards->found);
    buf_free(&shards->new_list);
}

/* Returns the lowest shard name in the list that is greater than `after`, or 0 if there is none. */
static unsigned next_listed(const struct buf *text, unsigned after)
{
    struct owner_list list;
    unsigned next = 0;
    (void)owner_parse_list(&list, buf_text(text));
    for (size_t i = 0; i < list.count; i++)
        if (list.shards[i].name > after && (!next || list.shards[i].name < next))
            next = list.shards[i].name;
    return next;
}

/*
 * Advances to the next owner file to delete, or to PLAIN_WRITE_LIST if there is none.
 *
 * - If the store still has shards, the files to delete are those of the shards that are in the old
 *   list but have left.
 * - If the store no longer has shards, they are the files of all former shards other than shard 1,
 *   even those that the old list omits. A shard may have written its file once more after it left,
 *   and that file would mislead any later shard that got the same name.
 */
static void remove_next(struct webdav_shards *shards)
{
    struct owner_list list;
    (void)owner_parse_list(&list, buf_text(&shards->new_list));
    if (list.number) {
        do
            shards->current = next_listed(&shards->found.list, shards->current);
        while (shards->current && !owner_has_left(&list, shards->current));
    } else if (shards->current < list.last_name) {
        shards->current = list.last_name - shards->current > NAMES_MAX
                              ? list.last_name - NAMES_MAX + 1
                              : shards->current + 1;
    } else {
        shards->current = 0;
    }

    shards->step = shards->current ? WEBDAV_REMOVE : WEBDAV_WRITE_LIST;
}

/* A new list is written only if the old one was read recently. Otherwise a master that was paused
 * could overwrite a later list. */
void webdav_shards_begin(struct webdav_shards *shards, unsigned self)
{
    shards->self = self;
    shards->current = 1;
    shards->step = WEBDAV_LIST;

    if (shards->new_list.len && loop_now_ms() - shards->read_ms < WEBDAV_INACTIVE_MS)
        remove_next(shards);
}

const char *webdav_shards_request(const struct webdav_shards *shards, char file[OWNER_FILE_SIZE])
{
    if (shards->step == WEBDAV_REMOVE || shards->step == WEBDAV_OWNER)
        owner_file(shards->current, file);
    else
        (void)snprintf(file, OWNER_FILE_SIZE, OWNER_LIST_FILE);

    if (shards->step == WEBDAV_REMOVE)
        return "DELETE";
    if (shards->step == WEBDAV_WRITE_LIST)
        return "PUT";
    return "GET";
}

void webdav_shards_advance(struct webdav_shards *shards, const char *text)
{
    struct sharing *found = &shards->found;
    switch (shards->step) {
    case WEBDAV_REMOVE:
        remove_next(shards);
        return;
    case WEBDAV_WRITE_LIST:
        shards->step = WEBDAV_LIST;
        return;
    case WEBDAV_LIST:
        webdav_shards_free(shards);
        buf_adds(&found->list, text);
        shards->read_ms = loop_now_ms();
        shards->hash = 0;

        /* Choose the first owner file to read, or 0 for none; see step 3 above. `self > 1` yields
         * the name of shard 1. */
        shards->current = shards->self ? shards->self > 1 : next_listed(&found->list, 1);
        break;
    default:
        sharing_add_other(found, text, true);
        shards->hash = hash_bytes(shards->hash, text, strlen(text));
        shards->current = shards->self ? 0 : next_listed(&found->list, shards->current);
    }

    shards->step = shards->current ? WEBDAV_OWNER : WEBDAV_DONE;

    /* The other owners count as active while their files keep changing from round to round. */
    if (!shards->current && shards->hash != shards->hash_before) {
        shards->hash_before = shards->hash;
        shards->changed_ms = loop_now_ms();
    }
}

const struct owner *webdav_shards_first(const struct webdav_shards *shards)
{
    return shards->found.other_count ? &shards->found.others->owner : NULL;
}

/* For a shard N other than 1, the file `owner.N` counts only if the file `owner` names the same
 * store. Otherwise the line from `owner` is reported instead, or no owner if that file is
 * missing. */
void webdav_shards_report(const struct webdav_shards *shards, struct volume_report *report)
{
    const struct sharing *found = &shards->found;
    const struct owner *first = webdav_shards_first(shards);
    struct sharing *sharing = report->sharing;
    bool heard = loop_now_ms() - shards->changed_ms < WEBDAV_INACTIVE_MS;

    buf_adds(&sharing->list, buf_text(&found->list));
    for (size_t i = 0; !shards->self && i < found->other_count; i++) {
        SCOPED_BUF line = {};
        owner_write(&found->others[i].owner, &line);
        sharing_add_other(sharing, buf_text(&line), heard);
    }

    if (shards->self > 1 && !first)
        *report->owners = (struct disk_owner){.active = false};
    else if (shards->self > 1 && strcmp(first->store, report->owners->owner.store) != 0)
        *report->owners =
            (struct disk_owner){.owner = *first, .active = heard, .other_shard = true};
}
