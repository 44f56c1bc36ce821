/* Turns the collation of a mirror into lines, one batch of keys after the other. */
#include <ctype.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/xattr.h>

#include "common/base/json.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "common/encryption/cipher_label.h"
#include "common/format/iso_time.h"
#include "common/format/objects/meta.h"
#include "common/format/objects/stored_headers.h"
#include "tools/larder/offsite/file_batch.h"
#include "tools/larder/offsite/mirror/sources.h"
#include "tools/larder/offsite/shown_name.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define REPLACEMENT "\uFFFD" /* rclone's JSON has this in place of a byte that is not UTF-8. */

struct description {
    struct mirror *mirror;
    struct list_writer *writer;
    struct file_batch batch;
    uint64_t untyped; /* The files that have no metadata. */
};

/* One key of the collation. */
struct object {
    const char *key;
    struct mirror_file file;
    struct json *facts; /* What `rclone lsjson` says, or NULL. */
    struct buf name;    /* As the medium spells it. */
};

/* --- Examining a key --- */

static void free_object(struct object *object)
{
    json_free(object->facts);
    buf_free(&object->name);
}

#define SCOPED_OBJECT __attribute__((cleanup(free_object))) struct object

static void take_object(const struct mirror *mirror, size_t *position, struct object *object)
{
    const struct collated_key known = collation_take(&mirror->collation, position);
    const char *listed = known.texts[COLLATION_LIST], *facts = known.texts[COLLATION_FILES];
    struct mirror_file *file = &object->file;
    object->key = known.key;

    const char *spelt = NULL;
    if (listed && mirror->list.text == OLD_LIST_VALID)
        spelt = old_entry_parse(&file->listed, listed);
    if (facts) {
        object->facts = json_parse(facts, strlen(facts), NULL);
        spelt = string_member(object->facts, "Path");
    }

    if (spelt && offsite_path_is_local(mirror->target->path.data))
        old_name_decode(&object->name, spelt);
    else if (spelt)
        buf_adds(&object->name, spelt);

    file->is_changing = known.texts[COLLATION_CHANGES] != NULL;
    file->is_present = facts != NULL;
    file->size = json_unsigned(object->facts, "Size");
    file->ends_with_write = facts && mirror->has_original_times &&
                            mirror_ends_with_write(mirror, buf_text(&object->name));
    file->is_suspect = mirror->purpose == MIRROR_TO_CONVERT &&
                       (file->ends_with_write || known.texts[COLLATION_FINDINGS]);
}

/* Returns the MD5 by which to judge a file without reading it, or NULL. */
static const char *known_md5(const struct mirror *mirror, const struct object *object)
{
    if (mirror->purpose == MIRROR_TO_CHECK)
        return OLD_NO_MD5;

    /* A remote only repeats the MD5 that it has stored, which cannot clear a suspicion. */
    const char *md5 = string_member(json_member(object->facts, "Hashes"), "md5");
    bool is_doubted = object->file.is_suspect || object->file.listed.state == OLD_CORRUPT;
    bool is_valid = strlen(md5) == MD5_HEX && strspn(md5, "0123456789abcdef") == MD5_HEX;
    return is_valid && !is_doubted ? md5 : NULL;
}

/* --- Times and headers --- */

/* Returns whether the list describes the file's object, and not an earlier one. */
static bool is_listed_object(const struct object *object, enum mirror_verdict verdict)
{
    const struct old_entry *listed = &object->file.listed;
    bool is_current = listed->state == OLD_HELD && !object->file.is_changing;
    return listed->time_ms && (verdict != MIRROR_UNCHECKED || is_current);
}

/* Sets the time. A file has its object's metadata "mtime" as its time, if there was any, so that
 * is added unless the list shows that there was none. */
static void add_time(struct line *line, struct buf *headers, const struct object *object,
                     enum mirror_verdict verdict)
{
    const char *text = string_member(object->facts, "ModTime");
    uint64_t file_ms = 0;
    bool has_file_time = iso_time_parse(text, &file_ms);
    bool has_listed_time = is_listed_object(object, verdict);
    line->version.time_ms =
        has_listed_time ? object->file.listed.time_ms : MIN(file_ms, loop_wall_ms());

    bool is_stored_time = has_listed_time && file_ms / 1000 == line->version.time_ms / 1000;
    if (!has_file_time || is_stored_time)
        return;

    /* rclone writes seconds with the shortest fraction, which can be finer than milliseconds. */
    const char *fraction = text + strcspn(text, ".");
    size_t len = strspn(fraction, ".0123456789");
    while (len && strchr(".0", fraction[len - 1]))
        len--;

    char seconds[48];
    (void)snprintf(seconds, sizeof seconds, "%" PRIu64 "%.*s", file_ms / 1000, (int)len, fraction);
    (void)stored_headers_add(headers, STORED_USER_PREFIX "mtime", seconds);
}

/* Replaces a value that rclone has mangled with that of the extended attribute. */
static bool repair_value(const struct mirror *mirror, const struct object *object,
                         const char *header, struct buf *lines)
{
    SCOPED_BUF path = {}, attribute = {};
    const char *word = text_after_prefix(header, STORED_USER_PREFIX);
    buf_addf(&attribute, "user.%s", word ? word : header);
    for (size_t i = 0; i < attribute.len; i++)
        attribute.data[i] = (char)tolower((unsigned char)attribute.data[i]);

    char value[STORED_HEADERS_MAX + 1] = "";
    const char *directory = mirror->target->path.data;
    offsite_target_join(directory, buf_text(&object->name), &path);
    if (!offsite_path_is_local(directory) ||
        getxattr(buf_text(&path), buf_text(&attribute), value, sizeof value - 1) < 0)
        return false;

    buf_addf(lines, "%s: %.*s\n", header, (int)strcspn(value, "\r\n"), value);
    return true;
}

static void repair_values(const struct mirror *mirror, const struct object *object,
                          struct buf *headers)
{
    if (!strstr(buf_text(headers), REPLACEMENT))
        return;

    SCOPED_BUF repaired = {};
    char *rest = headers->data;
    for (const char *name, *value; stored_headers_next(&rest, &name, &value);) {
        if (strstr(value, REPLACEMENT) && repair_value(mirror, object, name, &repaired))
            continue;

        SCOPED_BUF encoded = {};
        buf_addf(&repaired, "%s: %s\n", name, value);
        if (strstr(value, REPLACEMENT))
            say("rclone may have replaced bytes that are not UTF-8 in %s of %s.\n", name,
                shown_name(object->key, &encoded));
    }

    buf_assign(headers, &repaired);
}

/* Appends the headers, and returns the line's state. */
static enum version_headers add_headers(struct description *description, const struct key *key,
                                        const struct object *object, struct buf *headers)
{
    const struct mirror *mirror = description->mirror;
    const struct json *metadata = json_member(object->facts, "Metadata");
    if (!object->facts)
        return HEADERS_UNKNOWN;

    if (!json_member(metadata, "content-type")) {
        const char *guess = string_member(object->facts, "MimeType");
        meta_add_type(headers, text_is_printable_ascii(guess) ? guess : NULL);
        description->untyped++;
    }
    bool is_complete = mirror_add_headers(headers, key, metadata, &mirror->style);
    repair_values(mirror, object, headers);

    /* A file on a disk always has some metadata, unless rclone has failed to read it. */
    bool is_unread = !metadata && mirror->style.is_on_disk && !mirror->target->has_other_layer;
    return is_complete && !is_unread ? HEADERS_UNKNOWN : HEADERS_UNAVAILABLE;
}

/* --- Lines --- */

static void set_size(struct version_entry *version, const struct object *object,
                     enum mirror_verdict verdict, const char *headers)
{
    const struct mirror_file *file = &object->file;
    bool has_own_size = verdict == MIRROR_UNCHECKED || file->listed.state == OLD_UNLISTED;
    const struct meta meta = {.stored_size = has_own_size ? file->size : file->listed.size,
                              .headers = headers};

    version->size = meta_client_size(&meta);
    version->encrypted_size = meta_is_encrypted(&meta) ? meta.stored_size : 0;
}

/* Gives the line the tag that its object has in the store. A corrupt file gets another tag, so that
 * the job copies the object again. */
static bool set_tag(struct line *line, const struct key *key, const struct object *object,
                    enum mirror_verdict verdict)
{
    struct version_entry version = line->version;
    if (verdict == MIRROR_CORRUPT)
        version.md5 = OLD_NO_MD5;
    else if (is_listed_object(object, verdict))
        version.md5 = object->file.listed.md5;
    return tag_of_version(&line->tag, key, &version);
}

static void count_line(struct night_summary *summary, const struct line *line,
                       enum mirror_verdict verdict)
{
    summary->objects++;
    summary->bytes += line->version.size;
    summary->lacking += verdict >= MIRROR_NOT_COPIED || line->version.state != HEADERS_UNKNOWN;
}

/* `md5` is as for mirror_judge(). */
static bool write_line(struct description *description, const struct object *object,
                       const char *md5)
{
    struct mirror *mirror = description->mirror;
    const enum mirror_verdict verdict = mirror_judge(&object->file, md5);
    if (verdict == MIRROR_IRRELEVANT)
        return true;

    struct line line = {.version = {.version = "null", .latest = true},
                        .file = verdict == MIRROR_NOT_COPIED ? "" : buf_text(&object->name),
                        .lacks = verdict == MIRROR_NOT_COPIED,
                        .unchecked = verdict == MIRROR_UNCHECKED};
    struct key_lines lines = {.lines = &line, .count = 1};
    if (key_from_bytes(&lines.key, object->key, strlen(object->key))) {
        SCOPED_BUF encoded = {};
        say("Skipping '%s' in TARGET, because no object can have that name.\n",
            shown_name(object->key + 1, &encoded));
        return true;
    }

    line.version.md5 = *object->file.listed.md5 ? object->file.listed.md5 : OLD_NO_MD5;
    if (line.unchecked && mirror->purpose != MIRROR_TO_CHECK)
        line.version.md5 = md5;

    SCOPED_BUF headers = {}, encoded_headers = {}, encoded_key = {};
    line.version.state = add_headers(description, &lines.key, object, &headers);
    add_time(&line, &headers, object, verdict);
    set_size(&line.version, object, verdict, buf_text(&headers));

    key_encode(&encoded_key, lines.key.bytes, lines.key.len);
    key_encode(&encoded_headers, buf_text(&headers), headers.len);
    line.version.key = buf_text(&encoded_key);
    line.version.headers = buf_text(&encoded_headers);
    if (!set_tag(&line, &lines.key, object, verdict)) {
        output_error("cannot read the copy, because OpenSSL provides no SHA-256");
        return false;
    }

    count_line(&mirror->summary, &line, verdict);
    return list_write_key(description->writer, &lines);
}

/* --- Batches --- */

/* Adds the files that must be read to the batch, and advances until that is full. */
static bool fill_batch(struct description *description, size_t *position)
{
    const struct mirror *mirror = description->mirror;
    while (*position < mirror->collation.count && !file_batch_is_full(&description->batch)) {
        if (interrupt_seen())
            return false;

        SCOPED_OBJECT object = {};
        take_object(mirror, position, &object);
        if (mirror_judge(&object.file, known_md5(mirror, &object)) == MIRROR_NEEDS_READING)
            file_batch_add(&description->batch, object.name.data, object.file.size);
    }
    return true;
}

/* Writes the lines of the keys for which the batch was read. */
static bool write_batch(struct description *description, size_t position, size_t end)
{
    const struct file_batch *batch = &description->batch;
    for (size_t next = 0; position < end;) {
        if (interrupt_seen())
            return false;

        SCOPED_OBJECT object = {};
        take_object(description->mirror, &position, &object);
        const char *md5 = known_md5(description->mirror, &object);
        const struct batched_file *read = next < batch->count ? &batch->files[next] : NULL;
        if (read && !strcmp(file_batch_name(batch, read), buf_text(&object.name))) {
            md5 = read->status ? "" : read->md5;
            next++;
        }

        /* Someone may have changed the file's times since the batch was filled. */
        if (!write_line(description, &object, md5 ? md5 : ""))
            return false;
    }
    return true;
}

bool mirror_describe(struct mirror *mirror, struct list_writer *writer)
{
    if (!mirror_list_files(mirror) || !collation_sort(&mirror->collation))
        return false;

    struct description description = {
        .mirror = mirror,
        .writer = writer,
        .batch = {.medium = mirror->medium, .progress = progress_new("reading", "files", 0)}};
    bool good = true;
    for (size_t start = 0, end = 0; good && start < mirror->collation.count; start = end) {
        good = fill_batch(&description, &end) && file_batch_read(&description.batch) &&
               write_batch(&description, start, end);
        file_batch_clear(&description.batch);
    }
    progress_free(description.batch.progress);

    if (good && description.untyped && mirror->purpose == MIRROR_TO_RESTORE)
        progress_print("TARGET lacks the headers and metadata of # file~, whose types are guessed "
                       "from their names. If TARGET was copied without its extended attributes, "
                       "restore from the original, or copy it with 'cp -a' or 'rsync -aX'.",
                       &description.untyped);
    return good;
}
