/*
 * Reads a page of versions and delete markers from one snapshot of the index.
 *
 * The listing is sorted by "position", which is the object's key, \x01, the inverted generation as
 * 16 hex digits, and a letter for the naming. A folder's position is its name. A key's versions
 * thus come newest first, and shards can merge their pages like any other rows.
 *
 * Two ranges of the index supply the versions: the objects' own keys, and the version keys
 * (version.h). Without its prefix, a version key is its position. The exceptions are a current
 * version and a null version, whose keys have no generation, and so sort before their positions.
 * Each record therefore waits in a short list until both cursors have passed its position.
 */
#include <string.h>

#include "common/base/text.h"
#include "master/index/index_cursor.h"
#include "master/objects/catalog_scan.h"

enum { SEPARATOR = 1, DIGITS = VERSION_TAIL - 1, SUFFIX = 1 + VERSION_TAIL };

/* The last letter of a position is one of these, or 'n' for a null delete marker. */
static const char letters[] = {
    [VERSION_NULL] = '0', [VERSION_OBJECT] = 'v', [VERSION_MARKER] = 'd'};

/* One of the two ranges of the index. */
struct range {
    const char *prefix; /* The text that precedes the object's key. */
    struct index_cursor keys, metas;
    bool has_key; /* `keys` is at an entry, so the range has not ended. */
};

/* A version or a folder that has been read, but is not on the page yet. */
struct row {
    struct catalog_entry entry;
    size_t len; /* The length of `position`. That of the key alone is `entry.len`. */
    char position[KEY_CAPACITY + SUFFIX];
};

struct scan {
    struct catalog *page;
    struct index *index;
    struct index_snapshot *snapshot;
    struct buf waiting; /* An unsorted array of struct row. */
    struct buf scratch;
    struct buf last_key, last_folder; /* The key and the folder that were passed most recently. */
    enum status st;
};

/* --- Positions --- */

static void write_suffix(char *to, const struct catalog_entry *entry)
{
    *to++ = SEPARATOR;
    for (int shift = 4 * (DIGITS - 1); shift >= 0; shift -= 4)
        *to++ = "0123456789abcdef"[~entry->generation >> shift & 15];
    *to = letters[entry->version.kind];
    if (entry->version.kind == VERSION_NULL && entry->marker)
        *to = 'n';
}

void catalog_add_suffix(struct buf *position, const struct catalog_entry *entry)
{
    write_suffix(buf_extend(position, SUFFIX), entry);
}

void catalog_start_after(struct catalog *page, uint64_t generation)
{
    const struct catalog_entry last = {.generation = generation, .version.kind = VERSION_OBJECT};
    catalog_add_suffix(&page->start, &last); /* 'v' is the highest letter. */
    buf_addc(&page->start, SEPARATOR);
}

struct catalog_entry *catalog_add_version(struct catalog *page, const char *position, size_t len,
                                          bool folder)
{
    if (folder || len < SUFFIX || page->count == page->limit)
        return catalog_add_entry(page, position, len, folder);

    struct catalog_entry *entry = catalog_add_entry(page, position, len - SUFFIX, false);
    uint64_t inverted = 0;
    char letter = position[len - 1];
    for (size_t i = len - VERSION_TAIL; i < len - 1; i++)
        inverted = inverted << 4 | ((unsigned)hex_value(position[i]) & 15);
    entry->generation = ~inverted;
    entry->marker = letter == 'd' || letter == 'n';

    enum naming naming = NAMING_LARDER;
    if (letter == 'v')
        naming = NAMING_VERSION;
    else if (letter == 'd')
        naming = NAMING_MARKER;
    entry->version = version_id_of(entry->generation, naming);
    return entry;
}

/* --- Reading records --- */

/* Opens the range at `start`, for the keys that begin with the first `len` bytes of `prefix`.
 * `start` may be NULL. `expected` is for index_cursor_expect(), or 0. */
static void range_begin(struct scan *scan, struct range *range, const char *prefix, size_t len,
                        const struct buf *start, size_t expected)
{
    struct buf *text = &scan->scratch;
    SCOPED_BUF from = {};
    size_t skip = strlen(INDEX_META);
    buf_adds(&from, range->prefix);
    buf_add(&from, start ? buf_text(start) : "", start ? start->len : 0);

    buf_truncate(text, 0);
    buf_adds(text, INDEX_META);
    buf_adds(text, range->prefix);
    buf_add(text, prefix, len);

    index_cursor_begin(&range->keys, scan->index, text->data + skip, text->len - skip, &from);
    index_cursor_begin(&range->metas, scan->index, text->data, text->len, NULL);
    range->keys.snapshot = range->metas.snapshot = scan->snapshot;
    if (expected) {
        index_cursor_expect(&range->keys, expected);
        index_cursor_expect(&range->metas, expected);
    }
    range->has_key = index_cursor_next(&range->keys);
}

static void range_end(struct scan *scan, struct range *range)
{
    enum status keys = index_cursor_end(&range->keys), metas = index_cursor_end(&range->metas);
    if (keys || metas)
        scan->st = keys ? keys : metas;
}

/* Appends a waiting row for a key or a folder. Returns NULL if the name is too long. */
static struct row *add_row(struct scan *scan, const char *key, size_t len, enum catalog_kind kind)
{
    if (len > KEY_CAPACITY)
        return NULL;

    struct row *row = (void *)buf_extend(&scan->waiting, sizeof *row);
    row->entry = (struct catalog_entry){.kind = kind, .len = len};
    row->len = len;
    memcpy(row->position, key, len);
    return row;
}

static void add_version(struct scan *scan, struct range *range, const struct version_parts *parts,
                        const struct record_view *view)
{
    struct row *row = add_row(scan, parts->key, parts->len, CATALOG_NAME);
    if (!row)
        return;

    struct catalog_entry *entry = &row->entry;
    entry->generation = view->generation;
    entry->version = version_id_of(view->generation, view->naming);
    entry->marker = naming_is_marker(view->naming);
    /* Only a current object or a delete marker can be the latest version. pass_row() clears the
     * flag unless the row is the first of its key. */
    entry->latest = entry->marker || !*range->prefix;
    write_suffix(row->position + row->len, entry);
    row->len += SUFFIX;

    if (entry->marker) /* If the index has no metadata, the generation tells the time. */
        catalog_describe(entry, &(struct meta){.time_ms = view->generation, .headers = ""}, "");
    if (!scan->page->names_only)
        catalog_read_metadata(&range->keys, &range->metas, &scan->scratch, view, entry);
}

/* Decodes the record at the cursor, and returns true if it belongs in the listing. */
static bool read_record(struct scan *scan, struct range *range, struct version_parts *parts,
                        struct record_view *view)
{
    struct index_cursor *cursor = &range->keys;

    /* The range with a prefix must supply only history keys, and the other range none. */
    if (version_key_split(cursor->key, cursor->key_len, parts) != (*range->prefix != 0) ||
        parts->id.kind == VERSION_SIDECAR || parts->len < scan->page->prefix.len)
        return false;

    scan->st = record_view_decode(view, cursor->value, cursor->value_len);
    return !scan->st && view->state == KEY_LIVE;
}

/* Adds the record at the cursor or its folder to the waiting rows, and advances the cursor. */
static void read_next(struct scan *scan, struct range *range)
{
    struct index_cursor *cursor = &range->keys;
    struct version_parts parts;
    struct record_view view;
    size_t skip = 0;
    if (!*range->prefix && key_is_internal(cursor->key, cursor->key_len)) {
        skip = strlen(KEY_INTERNAL);
    } else if (read_record(scan, range, &parts, &view)) {
        size_t folder = catalog_folder_length(scan->page, parts.key, parts.len);
        if (!folder) {
            add_version(scan, range, &parts, &view);
        } else {
            const struct row *row = add_row(scan, parts.key, folder, CATALOG_FOLDER);
            /* If a folder's name has \x01, the version keys of other objects may begin with it. */
            if (row && !memchr(parts.key, SEPARATOR, folder))
                skip = strlen(range->prefix) + folder;
        }
    }

    if (skip)
        range->has_key = catalog_skip_prefix(cursor, skip, &scan->scratch);
    else
        range->has_key = index_cursor_next(cursor);
}

/* For a page that starts among the versions of the key that consists of the first `len` bytes of
 * `start`, reads the records that the cursors will miss. Those are the current and the null
 * version, which may still belong on the page, and the newest other version, which shows that no
 * version on the page is the latest. */
static void read_earlier(struct scan *scan, size_t len, bool history)
{
    const struct buf *start = &scan->page->start;
    struct range range = {.prefix = history ? KEY_HISTORY : ""};
    struct index_cursor *cursor = &range.keys;
    size_t skip = strlen(range.prefix);

    /* In the history, the prefix includes the \x01 that follows the key. */
    range_begin(scan, &range, start->data, len + history, NULL, 1);

    while (range.has_key && !scan->st &&
           key_order(cursor->key + skip, cursor->key_len - skip, start->data, start->len) < 0) {
        struct version_parts parts;
        struct record_view view;
        bool found = read_record(scan, &range, &parts, &view) && parts.len == len;
        if (found)
            add_version(scan, &range, &parts, &view);

        bool reads_more = history && (!found || parts.id.kind == VERSION_NULL);
        if (!reads_more)
            break;
        range.has_key = index_cursor_next(cursor);
    }
    range_end(scan, &range);
}

/* --- Filling the page --- */

/* Saves the bytes in `last`, and returns true if they differ from what it held. */
static bool remember(struct buf *last, const char *bytes, size_t len)
{
    if (last->len == len && !memcmp(buf_text(last), bytes, len))
        return false;
    buf_truncate(last, 0);
    buf_add(last, bytes, len);
    return true;
}

/* Adds a row to the page, unless it precedes the start or repeats a folder. Returns false if the
 * page is full. */
static bool pass_row(struct scan *scan, const struct row *row)
{
    struct catalog *page = scan->page;
    bool folder = row->entry.kind == CATALOG_FOLDER;
    bool first =
        remember(folder ? &scan->last_folder : &scan->last_key, row->position, row->entry.len);
    if ((folder && !first) ||
        key_order(row->position, row->len, buf_text(&page->start), page->start.len) < 0)
        return true;

    /* If the page is full, the row's complete position becomes the start of the next page. */
    size_t len = page->count == page->limit ? row->len : row->entry.len;
    struct catalog_entry *entry = catalog_add_entry(page, row->position, len, folder);
    if (entry) {
        *entry = row->entry;
        entry->latest = entry->latest && first;
    }
    return entry != NULL;
}

/* Returns whether the range may still supply a row that precedes `position`, which may be NULL. */
static bool may_precede(const struct range *range, const char *position, size_t len)
{
    size_t skip = strlen(range->prefix);
    return range->has_key &&
           (!position ||
            key_order(range->keys.key + skip, range->keys.key_len - skip, position, len) <= 0);
}

/* Reads one record or passes one row. Returns false at the end of the page. */
static bool step(struct scan *scan, struct range *current, struct range *history)
{
    struct row *rows = (void *)scan->waiting.data, *least = NULL;
    size_t count = scan->waiting.len / sizeof *rows;
    for (size_t i = 0; i < count; i++)
        if (!least || key_order(rows[i].position, rows[i].len, least->position, least->len) < 0)
            least = &rows[i];

    /* Read from the range whose next key comes first, unless the least row precedes that key. */
    const char *current_key = current->has_key ? current->keys.key : NULL;
    struct range *range =
        may_precede(history, current_key, current->keys.key_len) ? history : current;
    if (may_precede(range, least ? least->position : NULL, least ? least->len : 0)) {
        read_next(scan, range);
        return true;
    }

    if (!least)
        return false;
    if (!pass_row(scan, least))
        return false;

    /* Remove the row, by moving the last row into its place. */
    if (least != &rows[count - 1])
        *least = rows[count - 1];
    buf_truncate(&scan->waiting, (count - 1) * sizeof *rows);
    return true;
}

static void read_ranges(struct scan *scan)
{
    struct catalog *page = scan->page;
    const struct buf *prefix = &page->prefix, *start = &page->start;
    struct range current = {.prefix = ""}, history = {.prefix = KEY_HISTORY};

    /* Any \x01 in `start` may be the end of a key, because keys can contain that byte too. */
    bool in_prefix =
        start->len > prefix->len && !memcmp(start->data, buf_text(prefix), prefix->len);
    for (size_t len = prefix->len; in_prefix && len < start->len && len < KEY_CAPACITY && !scan->st;
         len++)
        if (start->data[len] == SEPARATOR && !key_is_internal(start->data, len) &&
            !catalog_folder_length(page, start->data, len)) {
            read_earlier(scan, len, false);
            read_earlier(scan, len, true);
        }

    range_begin(scan, &current, buf_text(prefix), prefix->len, start, 0);
    range_begin(scan, &history, buf_text(prefix), prefix->len, start, 0);
    for (bool more = true; more && !scan->st;)
        more = step(scan, &current, &history);
    range_end(scan, &current);
    range_end(scan, &history);
}

enum status catalog_scan_versions(struct catalog *page, struct index *index)
{
    struct scan scan = {.page = page, .index = index};
    uint64_t sequence;
    scan.st = index_snapshot_take(index, &scan.snapshot, &sequence);
    if (!scan.st)
        read_ranges(&scan);
    index_snapshot_free(scan.snapshot);

    buf_free(&scan.waiting);
    buf_free(&scan.scratch);
    buf_free(&scan.last_key);
    buf_free(&scan.last_folder);
    return scan.st == ST_GONE ? ST_BUSY : scan.st; /* The database was reopened. */
}
