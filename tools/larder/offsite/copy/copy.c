/* Lists TARGET, and moves lists between TARGET and temporary files. */
#include "tools/larder/offsite/copy/copy.h"

#include <sys/stat.h>

#include "common/base/loop.h"
#include "tools/larder/api/lineage.h"
#include "tools/larder/offsite/medium/scratch.h"
#include "tools/larder/offsite/target.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

enum { CHUNK_SIZE = 128 * 1024 };

/* --- Listing --- */

static void note_list(void *catalog, const char *name, uint64_t size)
{
    struct catalog_entry entry;
    if (!catalog_parse(&entry, name))
        return;

    entry.size = size;
    catalog_add(catalog, &entry);
}

bool copy_open(struct copy *copy, const struct offsite_target *target)
{
    copy->medium = medium_open(target);
    if (!copy->medium || !medium_list(copy->medium, CATALOG_FOLDER, note_list, &copy->catalog))
        return false;

    catalog_sort(&copy->catalog);
    return true;
}

struct listing {
    struct copy *copy;
    bool has_failed;
};

static void note_file(void *arg, const char *name, uint64_t size)
{
    struct listing *listing = arg;
    if (!listing->has_failed)
        listing->has_failed = !file_table_add(&listing->copy->files, name, size);
}

bool copy_list_files(struct copy *copy)
{
    struct listing listing = {.copy = copy};
    if (!medium_list(copy->medium, "", note_file, &listing) || listing.has_failed)
        return false;
    return file_table_flush(&copy->files);
}

void copy_close(struct copy *copy)
{
    medium_close(copy->medium);
    catalog_free(&copy->catalog);
    file_table_free(&copy->files);
    *copy = (struct copy){};
}

/* --- Reading --- */

static enum list_verdict download(struct copy *copy, const char *name, FILE *file)
{
    struct medium_reader *reader = medium_read_begin(copy->medium, name, false);
    char chunk[CHUNK_SIZE];
    for (size_t len; !ferror(file) && (len = medium_read(reader, chunk, sizeof chunk));)
        (void)fwrite(chunk, 1, len, file);

    enum status st = medium_read_end(reader);
    if (st == ST_NOT_FOUND)
        output_error("%s has just vanished from TARGET. Try again", name);
    if (st)
        return st == ST_CORRUPT ? LIST_IS_CORRUPT : LIST_HAS_FAILED;
    return scratch_flush(file) ? LIST_IS_VALID : LIST_HAS_FAILED;
}

enum list_verdict copy_open_list(struct copy *copy, struct catalog_entry *entry,
                                 struct list_reader *reader, struct list_head *head)
{
    if (entry->is_corrupt)
        return LIST_IS_CORRUPT;

    char name[CATALOG_NAME_SIZE];
    FILE *file = scratch_open();
    catalog_name(entry, name);
    enum list_verdict verdict = file ? download(copy, name, file) : LIST_HAS_FAILED;
    if (verdict == LIST_IS_VALID)
        verdict = list_open(reader, file, head);
    scratch_close(file);

    entry->is_checkpoint = verdict == LIST_IS_VALID && head->is_checkpoint;
    entry->is_corrupt = verdict == LIST_IS_CORRUPT;
    if (entry->is_corrupt) {
        SCOPED_BUF note = {};
        buf_addf(&note, "Skipping the list %s, because it is corrupt or unfinished.", name);
        output_note(buf_text(&note));
    }
    return verdict;
}

bool copy_read_last_head(struct copy *copy, const char *skipped_store, struct list_head *head)
{
    struct catalog_entry *night;
    for (uint32_t last = CATALOG_LATEST; (night = catalog_night_up_to(&copy->catalog, last));
         last = night->number - 1) {
        struct list_reader reader = {};
        enum list_verdict verdict = copy_open_list(copy, night, &reader, head);
        list_reader_free(&reader);
        if (verdict == LIST_HAS_FAILED)
            return false;

        bool is_skipped = skipped_store && !strcmp(lineage_store(head->lineage), skipped_store);
        if (verdict == LIST_IS_VALID && !is_skipped)
            return true;
        head_free(head);
    }
    return true;
}

enum status copy_hash_file(struct medium *medium, const char *name, bool avoids_cache,
                           char md5[MD5_HEX + 1])
{
    struct md5 *digest = md5_new();
    if (!digest) {
        output_error("cannot verify the copy's files, because OpenSSL provides no MD5");
        return ST_INTERNAL;
    }

    struct medium_reader *reader = medium_read_begin(medium, name, avoids_cache);
    char chunk[CHUNK_SIZE];
    for (size_t len; !interrupt_seen() && (len = medium_read(reader, chunk, sizeof chunk));)
        md5_update(digest, chunk, len);

    enum status st = medium_read_end(reader);
    if (!st && interrupt_seen())
        st = ST_IO;
    if (!st)
        st = md5_finish_hex(digest, md5);
    md5_free(digest);
    return st;
}

/* --- Writing --- */

bool copy_check_writable(const struct copy *copy)
{
    return copy->guarded ? offsite_target_check_same(copy->guarded) : true;
}

bool copy_delete(struct copy *copy, const struct buf *names)
{
    if (!names->len)
        return true;
    return copy_check_writable(copy) ? medium_delete(copy->medium, names) : false;
}

/* A hold whose list is lost keeps its number, so that it never applies to a later list. */
uint32_t copy_next_number(const struct copy *copy)
{
    const struct catalog *catalog = &copy->catalog;
    return catalog->count ? catalog->entries[catalog->count - 1].number + 1 : 1;
}

static bool send_file(struct medium_writer *writer, FILE *file)
{
    char chunk[CHUNK_SIZE];
    if (fseek(file, 0, SEEK_SET))
        return scratch_fail();

    while (!feof(file) && !ferror(file))
        if (!medium_write(writer, chunk, fread(chunk, 1, sizeof chunk, file)))
            return false;
    return ferror(file) ? scratch_fail() : true;
}

/* Adds an entry to TARGET and to the catalog. `file` has its content, or is NULL. */
static bool add_entry(struct copy *copy, const struct catalog_entry *entry, FILE *file)
{
    if (!copy_check_writable(copy))
        return false;

    char name[CATALOG_NAME_SIZE];
    struct medium_writer *writer =
        medium_create(copy->medium, catalog_name(entry, name), entry->size, MEDIUM_ATOMIC);
    if (!writer)
        return false;
    if (file && !send_file(writer, file)) {
        medium_discard(writer);
        return false;
    }

    struct sent_file sent = {.name = name, .size = entry->size}, *files[] = {&sent};
    if (!medium_finish(writer) || !medium_confirm(copy->medium, files, 1))
        return false;
    if (!sent.has_arrived) {
        output_error("cannot save %s, because TARGET does not list it after the upload. Check "
                     "TARGET's free space, and the variables whose names begin with RCLONE_",
                     name);
        return false;
    }

    if (!medium_flush(copy->medium))
        return false;
    catalog_add(&copy->catalog, entry);
    return true;
}

static bool add_list_file(struct copy *copy, enum list_kind kind, FILE *file)
{
    struct stat facts;
    if (fstat(fileno(file), &facts))
        return scratch_fail();

    const struct catalog_entry entry = {.number = copy_next_number(copy),
                                        .kind = kind,
                                        .time_ms = loop_wall_ms() / 1000 * 1000,
                                        .size = (uint64_t)facts.st_size};
    return add_entry(copy, &entry, file);
}

bool copy_add_list(struct copy *copy, enum list_kind kind, struct list_writer *writer,
                   const struct list_head *head)
{
    const struct catalog_entry *last = catalog_list_up_to(&copy->catalog, CATALOG_LATEST);
    struct list_head linked = *head;
    linked.follows = last ? last->number : 0;

    FILE *file = list_finish(writer, &linked);
    bool is_added = file ? medium_flush(copy->medium) : false;
    if (is_added)
        is_added = add_list_file(copy, kind, file);
    scratch_close(file);
    return is_added;
}

bool copy_add_hold(struct copy *copy)
{
    const struct catalog *catalog = &copy->catalog;
    const struct catalog_entry *last =
        catalog->count ? &catalog->entries[catalog->count - 1] : NULL;
    if (!last || last->kind == LIST_HOLD)
        return true;
    return add_entry(copy, &(struct catalog_entry){.number = last->number, .kind = LIST_HOLD},
                     NULL);
}
