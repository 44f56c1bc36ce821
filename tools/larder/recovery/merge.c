/*
 * Merges the records of an index with a scan of the volumes. Both are sorted by key, so only one
 * page of records and the files of one version are in memory at a time.
 *
 * The index sorts all history keys into one range, whereas the scan has them after their objects.
 * Their records are therefore first copied into the scan, which sorts them.
 *
 * The scan is made before the keys are listed, and clients may write in between. A key that appears
 * on only one side is therefore not proof of a problem.
 */
#include "tools/larder/recovery/merge.h"

#include "common/format/objects/version.h"
#include "tools/larder/api/info.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/terminal/interrupt.h"

struct merger {
    struct scan *scan;
    struct keylist *list;
    struct scan_reader *reader;
    merge_visit *visit;
    void *arg;
    struct info info;        /* The next record of the list. */
    struct scan_group group; /* The next group of the scan. */
    struct key object;       /* The key of the object to which `group` belongs. */
    bool list_ended, scan_ended;
};

static int compare_keys(const struct key *a, const struct key *b)
{
    return key_order(a->bytes, a->len, b->bytes, b->len);
}

static bool is_history(const struct key *key)
{
    struct version_parts parts;
    return version_key_split(key->bytes, key->len, &parts);
}

/* Reads the next record. If the index has lost its encryption label or key, the version becomes a
 * suspect here, because that loss need not show in the record or in the files. */
static enum status read_record(struct keylist *list, struct scan *scan, struct info *info)
{
    enum status st = keylist_next(list, info);
    if (st || (!info->has_lost_label && !info->lacks_key))
        return st;

    struct key object, space;
    const struct record *record = &info->record;
    (void)version_key_object(&object, &info->key);
    return scan_add_suspect(scan,
                            scan_home_key(&space, &object, record->generation, record->naming));
}

/* Copies records into the scan, and frees `list`. If `work` is set, it copies the records without
 * a version, which other listings omit. Otherwise it copies those of history keys. */
static enum status copy_records(struct keylist *list, struct scan *scan, bool work)
{
    SCOPED_INFO info = {};
    enum status st = ST_OK;
    if (!work)
        keylist_seek(list, KEY_HISTORY);

    while (!st) {
        if (interrupt_seen())
            st = ST_CLOSED;
        else
            st = read_record(list, scan, &info);
        if (st || (!work && !is_history(&info.key)))
            break;
        if (!work || !info_is_visible(&info.record))
            st = scan_add_record(scan, &info.key, &info.record);
    }

    keylist_free(list);
    return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Advances to the next record of the list. It skips the range of history keys, whose records are in
 * the scan already.
 */
static enum status next_record(struct merger *merger)
{
    enum status st = read_record(merger->list, merger->scan, &merger->info);
    if (!st && is_history(&merger->info.key)) {
        keylist_seek(merger->list, KEY_HISTORY "0"); /* '0' is the character after '/'. */
        st = read_record(merger->list, merger->scan, &merger->info);
    }
    merger->list_ended = st == ST_NOT_FOUND;
    return merger->list_ended ? ST_OK : st;
}

static enum status next_group(struct merger *merger)
{
    enum status st = scan_next(merger->reader, &merger->group);
    if (!st)
        (void)version_key_object(&merger->object, &merger->group.key);
    merger->scan_ended = st == ST_NOT_FOUND;
    return merger->scan_ended ? ST_OK : st;
}

static const struct record *if_present(const struct record *record)
{
    return record->state == KEY_ABSENT ? NULL : record;
}

/* Visits a version of which the scan has nothing. */
static enum status visit_unscanned(const struct merger *merger, const struct key *home,
                                   struct version_records records)
{
    struct scan_group empty = {.key = *home};
    return merger->visit(merger->arg, records, &empty);
}

/* Visits all versions of an object. `current` is the listed record of its key, or NULL. */
static enum status visit_object(struct merger *merger, const struct key *object,
                                const struct record *current)
{
    struct scan_group *group = &merger->group;
    enum status st = ST_OK;

    /* The group of the object's own key comes first. */
    if (!merger->scan_ended && compare_keys(&group->key, object) == 0) {
        const struct version_records records = {current ? current : if_present(&group->record),
                                                if_present(&group->null_record)};
        st = merger->visit(merger->arg, records, group);
        if (!st)
            st = next_group(merger);
    } else if (current) {
        st = visit_unscanned(merger, object, (struct version_records){current, NULL});
    }

    /* The current version must be visited even if all its files are gone. */
    struct key home;

    /* `unvisited` is set while the current version still awaits its visit under its version key. */
    bool unvisited = info_is_visible(current) && !naming_is_null(current->naming);
    if (!st && unvisited)
        st = version_key(&home, object, version_id_of(current->generation, current->naming));

    /*
     * Visit the object's other groups. If the current version has none, visit it at its place in
     * their order.
     */
    while (!st) {
        bool more = !merger->scan_ended && compare_keys(&merger->object, object) == 0;
        bool lacks_files = false;
        if (unvisited) {
            int order = more ? compare_keys(&home, &group->key) : -1;
            lacks_files = order < 0;
            unvisited = order > 0;
        }
        if (lacks_files)
            st = visit_unscanned(merger, &home, (struct version_records){NULL, current});
        if (st || !more)
            break;

        struct key alternate;
        const struct version_records records = {
            if_present(&group->record),
            history_alternate_key(&alternate, &group->key) ? current : NULL};
        st = merger->visit(merger->arg, records, group);
        if (!st)
            st = next_group(merger);
    }
    return st;
}

/* Visits the objects of the list and of the scan, always taking the lower key next. */
static enum status visit_all(struct merger *merger)
{
    enum status st = next_record(merger);
    if (!st)
        st = next_group(merger);
    while (!st && !(merger->list_ended && merger->scan_ended)) {
        bool listed = !merger->list_ended &&
                      (merger->scan_ended || compare_keys(&merger->info.key, &merger->object) <= 0);
        const struct key object = listed ? merger->info.key : merger->object;
        st = visit_object(merger, &object, listed ? &merger->info.record : NULL);
        if (!st && listed)
            st = next_record(merger);
    }
    return st;
}

static struct keylist *list_keys(struct client *client, bool restored)
{
    return restored ? keylist_new_restored(client, false) : keylist_new(client, "/", 1);
}

enum status merge_run(struct client *client, bool restored, struct scan *scan, merge_visit *visit,
                      void *arg)
{
    struct merger merger = {.scan = scan, .visit = visit, .arg = arg};

    /* Copy the records that the main listing does not supply in the scan's order. */
    scan_forget_records(scan);
    enum status st = copy_records(list_keys(client, restored), scan, false);
    if (!st && restored)
        st = copy_records(keylist_new_restored(client, true), scan, true);
    if (!st)
        st = scan_flush(scan);
    if (st)
        return st;

    info_init(&merger.info);
    merger.list = list_keys(client, restored);
    merger.reader = scan_reader_new(scan);
    st = visit_all(&merger);

    info_free(&merger.info);
    scan_group_free(&merger.group);
    scan_reader_free(merger.reader);
    keylist_free(merger.list);
    return st;
}
