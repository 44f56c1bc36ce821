/*
 * Implements `larder backup`, which saves a checkpoint (a snapshot of the index) from a running
 * master, and `larder restore`, which creates an index from such a backup.
 *
 * A backup has three steps:
 *
 * 1. backup_open() creates FILE.part, or reads the one that an interrupted run left.
 * 2. backup_fetch() downloads the rest of the checkpoint. Each block is verified before it is
 *    written.
 * 3. backup_finish() syncs FILE.part and renames it to FILE.
 *
 * If the backup stops before the rename, FILE is unchanged. Standard output, and anything else that
 * is not a regular file, is written directly. A direct backup can resume after a broken connection,
 * but it cannot start over.
 *
 * The backup of a store with shards starts with a line that lists the shards. The checkpoints of
 * the shards follow in the same order.
 *
 * A restore loads the entries into a new index (newindex.h), which replaces DIR only when it is
 * complete. Without --db, machine/new_index.h decides where that index goes.
 */
#include "tools/larder/commands/maintenance/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/files/durable.h"
#include "common/base/options/options.h"
#include "common/checkpoint/checkpoint.h"
#include "common/checkpoint/checkpoint_fetch.h"
#include "common/checkpoint/checkpoint_load.h"
#include "common/format/index_keys.h"
#include "common/format/network/scheme.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/info.h"
#include "tools/larder/commands/machine/new_index.h"
#include "tools/larder/recovery/newindex.h"
#include "tools/larder/recovery/topology.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"

#define SHARDS_MAGIC "LARDERSH"
#define NO_OBJECTS                                                                                 \
    "This backup has only the index, and no objects. 'larder offsite' backs those up."

/* The state of a backup or a restore. */
struct backup {
    const char *file; /* The name of the backup file, as shown in messages. */
    int fd;
    struct checkpoint_reader *reader;
    struct progress *progress;
    uint64_t keys; /* The number of keys so far, not counting the index's metadata entries. */
    bool reported; /* Whether an error has already been printed. */

    char *part; /* The path of FILE.part, or NULL if the output is written directly. */
    /* Set while an existing FILE.part is read, so that its blocks are not written again. */
    bool replaying;
    struct topology topology; /* Its `map` is NULL if the store has no shards. */
    /* The number of bytes and keys that precede the current shard's checkpoint. */
    uint64_t bytes_before, keys_before;

    struct newindex *index; /* The index that a restore creates, or NULL if it only checks. */
    char store[IDENTITY_SIZE + 1]; /* The ID of the store from which the backup comes. */
    uint64_t size;                 /* The size of the file to restore, or 0 if it is not known. */
    unsigned shard;                /* The shard to restore, or 0 if the backup has no shards. */
    size_t skip;  /* The number of checkpoints that remain to be skipped before that of `shard`. */
    uint64_t fed; /* The number of bytes given to the reader since the current checkpoint began. */
};

/* Prints "could not DOING FILE" with the text of errno, and returns errno as a status. */
static enum status fail_io(struct backup *backup, const char *doing, const char *file)
{
    enum status st = status_of_errno(errno);
    output_error("could not %s %s: %s", doing, file, strerror(errno));
    backup->reported = true;
    return st;
}

/* Counts an entry if it is a key. Keys start with '/', unlike the index's metadata entries. */
static void count_key(struct backup *backup, const char *key)
{
    if (key[0] != '/')
        return;

    backup->keys++;
    if (backup->keys % 1000 == 0)
        progress_add(backup->progress, 1000);
}

/* Returns whether a restore has reached the end of a shard's checkpoint. */
static bool shard_is_read(const struct backup *backup)
{
    return backup->shard && checkpoint_reader_complete(backup->reader);
}

/*
 * Passes a chunk of the file to the checkpoint reader.
 *
 * A chunk may contain the end of one shard's checkpoint and the start of the next. The reader
 * rejects the bytes that follow the end of a checkpoint. If the shard to restore comes later in the
 * file, this function resets the reader and passes it those bytes again.
 */
static enum status feed_reader(struct backup *backup, const char *chunk, size_t len)
{
    enum status st = checkpoint_reader_feed(backup->reader, chunk, len);
    backup->fed += len;
    while (shard_is_read(backup) && backup->skip) {
        backup->skip--;
        backup->fed -= checkpoint_reader_offset(backup->reader);
        checkpoint_reader_reset(backup->reader);
        st = checkpoint_reader_feed(backup->reader, chunk + len - backup->fed, backup->fed);
    }
    return shard_is_read(backup) ? ST_OK : st;
}

/*
 * Passes the rest of the file to the reader, and stops early once the chosen shard has been read.
 * ST_OK does not mean that the checkpoint is complete; checkpoint_reader_complete() reports that.
 *
 * Returns ST_CLOSED if a signal arrives. The loop checks for a signal before it examines the result
 * of read(). If the input is a pipe, the same signal may have killed the program that writes to it,
 * which would look like the end of the file.
 */
static enum status read_file(struct backup *backup)
{
    enum { CHUNK_BYTES = 256 * 1024 };
    char *chunk = xmalloc(CHUNK_BYTES);
    enum status st = ST_OK;
    while (!st && !shard_is_read(backup)) {
        ssize_t n = read(backup->fd, chunk, CHUNK_BYTES);
        if (interrupt_seen())
            st = ST_CLOSED;
        else if (n > 0)
            st = feed_reader(backup, chunk, (size_t)n);
        else if (n == 0)
            break;
        else if (errno != EINTR)
            st = fail_io(backup, "read", backup->part ? backup->part : backup->file);
    }
    free(chunk);
    return st;
}

/* Appends the time at which the checkpoint was made, or nothing if the time cannot be formatted. */
static void add_time(struct buf *out, const struct backup *backup)
{
    char when[32];
    time_t seconds = (time_t)(checkpoint_reader_header(backup->reader)->made_ms / 1000);
    struct tm parts;
    if (gmtime_r(&seconds, &parts) && strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &parts))
        buf_adds(out, when);
}

static void backup_init(struct backup *backup, const struct checkpoint_sink *sink,
                        const char *doing)
{
    interrupt_watch();
    backup->reader = checkpoint_reader_new(sink, backup);
    backup->progress = progress_new(doing, "keys", 0);
}

static void backup_release(struct backup *backup)
{
    if (backup->fd > STDERR_FILENO)
        (void)close(backup->fd);
    checkpoint_reader_free(backup->reader);
    topology_free(&backup->topology);
    free(backup->part);
}

/* --- Backup: writing the blocks --- */

static enum status count_entry(void *arg, const char *key, size_t, const char *, size_t)
{
    count_key(arg, key);
    return ST_OK;
}

static enum status write_block(void *arg, const char *bytes, size_t len)
{
    struct backup *backup = arg;
    while (len && !backup->replaying) {
        ssize_t n = write(backup->fd, bytes, len);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return fail_io(backup, "write to", backup->part ? backup->part : backup->file);
        bytes += n;
        len -= (size_t)n;
    }
    return ST_OK;
}

static const struct checkpoint_sink file_sink = {NULL, count_entry, write_block};

/* --- Backup: opening the output --- */

/* Truncates FILE.part to `size` bytes, and continues writing at that offset. */
static enum status truncate_to(struct backup *backup, uint64_t size)
{
    if (ftruncate(backup->fd, (off_t)size) != 0 || lseek(backup->fd, (off_t)size, SEEK_SET) < 0)
        return fail_io(backup, "truncate", backup->part);
    return ST_OK;
}

/* Discards what has been written of the current checkpoint, because the master no longer has the
 * snapshot or the content of FILE.part cannot be used. Returns ST_GONE if the output is written
 * directly, because another program may already have read it. */
static enum status start_over(void *arg)
{
    struct backup *backup = arg;
    backup->keys = backup->keys_before;
    checkpoint_reader_reset(backup->reader);
    if (backup->part)
        return truncate_to(backup, backup->bytes_before);

    output_error("the master no longer has this snapshot, and the output to %s cannot be "
                 "rewritten; run the backup again",
                 backup->file);
    backup->reported = true;
    return ST_GONE;
}

/* Reads the FILE.part that an interrupted run left, and drops its last block if that is incomplete.
 * Starts over if the file is corrupt. It also starts over if the file is complete, because the user
 * expects a current snapshot. */
static enum status resume_part(struct backup *backup)
{
    backup->replaying = true;
    enum status st = read_file(backup);
    backup->replaying = false;

    bool corrupt = st == ST_CORRUPT || st == ST_NOT_IMPLEMENTED;
    if (corrupt)
        output_error("%s is corrupt or is not a backup (%s); starting over", backup->part,
                     checkpoint_reader_error(backup->reader));
    bool has_nothing_to_resume = !st && (checkpoint_reader_complete(backup->reader) ||
                                         !checkpoint_reader_begun(backup->reader));
    if (corrupt || has_nothing_to_resume)
        return start_over(backup);

    if (st)
        return st;
    checkpoint_reader_drop_partial(backup->reader);
    return truncate_to(backup, checkpoint_reader_offset(backup->reader));
}

/* Opens the output. FILE.part is locked, so that two backups to the same FILE (started by cron, for
 * example) cannot overwrite each other's blocks. It is opened with O_NOFOLLOW because other users
 * may be able to create links in its directory. */
static enum status backup_open(struct backup *backup)
{
    struct stat file_stat;
    if (backup->fd >= 0) /* Standard output is already open. */
        return ST_OK;

    if (stat(backup->file, &file_stat) == 0 && !S_ISREG(file_stat.st_mode)) {
        backup->fd = open(backup->file, O_WRONLY | O_CLOEXEC);
        return backup->fd < 0 ? fail_io(backup, "open", backup->file) : ST_OK;
    }

    backup->part = xasprintf("%s.part", backup->file);
    backup->fd = open(backup->part, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0666);
    if (backup->fd < 0)
        return fail_io(backup, "write", backup->part);

    if (flock(backup->fd, LOCK_EX | LOCK_NB) == 0)
        return backup->topology.map ? start_over(backup) : resume_part(backup);
    if (errno != EWOULDBLOCK)
        return fail_io(backup, "lock", backup->part);
    output_error("%s is in use: another backup is writing it", backup->part);
    backup->reported = true;
    return ST_LOCKED;
}

/* --- Backup: fetching the checkpoints --- */

static bool is_stopped(void *)
{
    return interrupt_seen();
}

/* Downloads one checkpoint from the reader's current position, and resumes if the connection
 * breaks. checkpoint_fetch() calls start_over() if the master no longer has the snapshot. Prints an
 * error on failure, unless one has already been printed. */
static enum status backup_fetch(struct backup *backup, const char *const *masters)
{
    SCOPED_BUF why = {};
    const struct checkpoint_fetch fetch = {.masters = masters,
                                           .reader = backup->reader,
                                           .restart = start_over,
                                           .stopped = is_stopped,
                                           .local = backup->topology.map != NULL,
                                           .arg = backup};
    enum status st = checkpoint_fetch(&fetch, &why);
    if (st && !backup->reported && !interrupt_seen())
        output_error("could not back up: %s", why.len ? buf_text(&why) : status_text(st));
    backup->reported = backup->reported || st;
    return st;
}

/* Appends one shard's checkpoint. Fails if the shard's index is outdated, or if the checkpoint's
 * index ID differs from the one in `report`. */
static enum status fetch_shard(struct backup *backup, const struct shard_report *report)
{
    char url[SHARD_ADDRESS + 16];
    (void)snprintf(url, sizeof url, "%s%s", url_scheme(), report->address);
    backup->bytes_before += checkpoint_reader_offset(backup->reader);
    backup->keys_before = backup->keys;
    checkpoint_reader_reset(backup->reader);

    enum status st = backup_fetch(backup, (const char *const[]){url, NULL});
    if (st)
        return st;

    if (topology_is_current(report) &&
        !strcmp(checkpoint_reader_header(backup->reader)->store, report->id))
        return ST_OK;
    output_error(
        "could not back up: the index of shard %u is outdated; run 'larder verify --repair' first",
        report->map->self);
    return ST_SHARD_UNAVAILABLE;
}

/* Backs up all shards. A key may move to another shard during the backup. To make sure that it is
 * in at least one checkpoint, the shards that send keys are saved before the shards that receive
 * them. A leaving shard therefore goes first. A joining shard must go last, and is already last in
 * the list. Fails if another shard starts to join or leave during the backup. */
static enum status fetch_shards(struct backup *backup, struct client *client)
{
    SCOPED_BUF line = {};
    const struct shard_map *map = backup->topology.map;
    size_t first = map->leaves ? (size_t)(shard_map_find(map, map->leaves) - map->shards) : 0;

    /* The end of a move that is already in progress raises the map's version by one. */
    uint64_t last_version = map->number + shard_map_is_moving(map);

    buf_adds(&line, SHARDS_MAGIC);
    for (size_t i = 0; i < map->count; i++)
        buf_addf(&line, " %u", map->shards[(first + i) % map->count].name);
    buf_addc(&line, '\n');
    enum status st = write_block(backup, line.data, line.len);
    backup->bytes_before = line.len;

    for (size_t i = 0; i < map->count && !st; i++)
        st = fetch_shard(backup, &backup->topology.reports[(first + i) % map->count]);

    if (!st)
        st = topology_fetch(&backup->topology, client);
    if (st || backup->topology.map->number <= last_version)
        return st;
    output_error("could not back up: a shard started to join or leave; run the command again");
    return ST_SHARD_UNAVAILABLE;
}

/* Checks that an index without keys really belongs to an empty store. Otherwise, a master that was
 * started with the wrong --db could replace a good backup with an empty one. */
static enum status confirm_empty(const struct backup *backup, struct client *client)
{
    if (info_confirm_empty(client, "back up"))
        return ST_OK;
    if (backup->part)
        (void)unlink(backup->part);
    return ST_PEER;
}

/* Syncs the output, and renames FILE.part to FILE. It is not an error if the output, such as a pipe
 * or a terminal, does not support fsync(). */
static enum status backup_finish(struct backup *backup)
{
    if (fsync(backup->fd) != 0 && errno != EINVAL && errno != EROFS && errno != ENOTSUP)
        return fail_io(backup, "sync", backup->part ? backup->part : backup->file);
    if (!backup->part)
        return ST_OK;

    if (rename(backup->part, backup->file) != 0)
        return fail_io(backup, "rename the backup to", backup->file);
    enum status st = swap_sync_parent(backup->file);
    if (st)
        output_error("could not sync the directory of %s: %s", backup->file, status_text(st));
    backup->reported = true;
    return st;
}

static void report_backup(const struct backup *backup)
{
    SCOPED_BUF text = {};
    const struct shard_map *map = backup->topology.map;
    progress_counts(&text, map ? "# keys, # bytes, # shards as of " : "# keys, # bytes, as of ",
                    (uint64_t[]){backup->keys,
                                 backup->bytes_before + checkpoint_reader_offset(backup->reader),
                                 map ? map->count : 0});
    add_time(&text, backup);
    if (!map)
        buf_addf(&text, " at sequence %" PRIu64,
                 checkpoint_reader_header(backup->reader)->sequence);
    say("%s: %s\n" NO_OBJECTS "\n", backup->file, buf_text(&text));
}

/* Runs `larder backup`. `arg` points to the value of --master. */
static int back_up(void *arg, char *const *args, int)
{
    const char *file = args[0];
    SCOPED_CLIENT *client = client_new(*(char **)arg);
    if (!client)
        return EXIT_TROUBLE;

    bool is_stdout = strcmp(file, "-") == 0;
    struct backup backup = {.file = is_stdout ? "standard output" : file,
                            .fd = is_stdout ? STDOUT_FILENO : -1};

    backup_init(&backup, &file_sink, "backing up");
    enum status st = topology_require_all(&backup.topology, client, "back up");
    if (!st)
        st = backup_open(&backup);
    if (!st)
        st = backup.topology.map ? fetch_shards(&backup, client)
                                 : backup_fetch(&backup, client_masters(client));
    if (!st && !backup.keys && !backup.topology.map)
        st = confirm_empty(&backup, client);
    if (!st)
        st = backup_finish(&backup);
    progress_free(backup.progress);

    if (!st && backup.part)
        report_backup(&backup);
    else if (!st && isatty(STDERR_FILENO)) /* A nightly job stays silent. */
        output_note(NO_OBJECTS);
    else if (st && interrupt_seen() && backup.part && !backup.topology.map)
        output_error(
            "interrupted; %s is incomplete. Run the command again within two minutes to resume",
            backup.part);
    else if (st && interrupt_seen())
        output_error("interrupted; the output in %s is not a complete backup",
                     backup.part ? backup.part : backup.file);

    backup_release(&backup);
    return st ? EXIT_FAILED : EXIT_OK;
}

/* --- Restore --- */

/* This function and the next ignore the checkpoints that precede the shard to restore. */
static enum status load_head(void *arg, const struct checkpoint_header *head)
{
    struct backup *backup = arg;
    if (backup->skip)
        return ST_OK;

    (void)snprintf(backup->store, sizeof backup->store, "%.*s", IDENTITY_SIZE, head->store);
    return backup->index ? checkpoint_load_sink.header(newindex_load(backup->index), head) : ST_OK;
}

static enum status load_entry(void *arg, const char *key, size_t key_len, const char *value,
                              size_t value_len)
{
    struct backup *backup = arg;
    if (backup->skip)
        return ST_OK;

    count_key(backup, key);
    if (key_len == strlen(INDEX_STORE) && !memcmp(key, INDEX_STORE, key_len) &&
        value_len == IDENTITY_SIZE)
        memcpy(backup->store, value, IDENTITY_SIZE);
    if (!backup->index)
        return ST_OK;
    return checkpoint_load_sink.entry(newindex_load(backup->index), key, key_len, value, value_len);
}

static enum status measure_block(void *arg, const char *, size_t len)
{
    const struct backup *backup = arg;
    if (backup->size)
        progress_advance(backup->progress, (double)len / (double)backup->size);
    return ST_OK;
}

static const struct checkpoint_sink index_sink = {load_head, load_entry, measure_block};

/* Prints why a restore failed. If `st` is ST_OK, the file ended too early. Prints nothing after an
 * interruption, or if the error has already been printed. */
static void explain_restore_error(const struct backup *backup, enum status st)
{
    SCOPED_BUF why = {};
    if (st == ST_CORRUPT || st == ST_NOT_IMPLEMENTED)
        output_error("%s is corrupt or is not a backup: %s. Nothing was restored", backup->file,
                     checkpoint_reader_error(backup->reader));
    else if (!st)
        output_error("%s is incomplete or is not a backup: it ends after %" PRIu64
                     " key%s. Nothing was restored",
                     backup->file, backup->keys, backup->keys == 1 ? "" : "s");
    else if (st != ST_CLOSED && !backup->reported && backup->index &&
             checkpoint_load_explain(newindex_load(backup->index), st, &why))
        output_error("%s", buf_text(&why));
}

/* Finds the shard to restore in `names`, such as " 1 2 3", and counts the checkpoints before it.
 * --shard is optional if there is only one name. */
static enum status choose_shard(struct backup *backup, const char *names)
{
    if (!backup->shard && strrchr(names, ' ') == names)
        backup->shard = (unsigned)strtoul(names, NULL, 10);

    for (const char *name = names; name && backup->shard; name = strchr(name + 1, ' ')) {
        if (strtoul(name, NULL, 10) == backup->shard)
            return ST_OK;
        backup->skip++;
    }

    output_error(
        "%s contains the shards%.*s; choose one with --shard. For a shard that is not in the "
        "backup, use "
        "'larder rebuild --join URL'",
        backup->file, (int)strspn(names, " 0123456789"), names);
    backup->reported = true;
    return ST_BAD_REQUEST;
}

/*
 * Reads the line that lists the shards, and chooses the shard to restore. It reads one byte at a
 * time, so that it does not consume the start of the first checkpoint.
 *
 * The backup of a store without shards has no such line. The bytes read so far then go to the
 * checkpoint reader, and --shard must be 1 or omitted.
 */
static enum status read_shard_names(struct backup *backup)
{
    char line[16 * SHARDS_MAX] = "";
    size_t len = 0, magic = strlen(SHARDS_MAGIC);
    while (len < sizeof line - 1 && !strncmp(line, SHARDS_MAGIC, len < magic ? len : magic)) {
        if (interrupt_seen() || read(backup->fd, line + len, 1) != 1)
            break;
        len++;
        if (line[len - 1] == '\n' && len > magic)
            return choose_shard(backup, line + magic);
    }

    enum status st = interrupt_seen() ? ST_CLOSED : choose_shard(backup, " 1");
    backup->shard = 0;
    return st ? st : feed_reader(backup, line, len);
}

/* Reads the backup into the new index. Fails unless the checkpoint is complete. */
static enum status load(struct backup *backup)
{
    struct stat file_stat;
    if (backup->fd < 0)
        backup->fd = open(backup->file, O_RDONLY | O_CLOEXEC);
    if (backup->fd < 0)
        return fail_io(backup, "open", backup->file);
    if (fstat(backup->fd, &file_stat) == 0 && S_ISREG(file_stat.st_mode))
        backup->size = (uint64_t)file_stat.st_size;

    enum status st = read_shard_names(backup);
    if (!st)
        st = read_file(backup);
    if (!st && checkpoint_reader_complete(backup->reader))
        return ST_OK;

    explain_restore_error(backup, st);
    return st ? st : ST_CORRUPT;
}

static void report_contents(const struct backup *backup, const char *name)
{
    SCOPED_BUF text = {};
    progress_counts(&text, "# keys, as of ", &backup->keys);
    add_time(&text, backup);
    say("The index in %s has %s.\n", name, buf_text(&text));
}

static void report_restore(const struct backup *backup, const char *db)
{
    report_contents(backup, db);
    if (backup->shard)
        say("Start the master of shard %u on it. Add --join URL if other shards have new "
            "addresses.\n"
            "It serves no keys until all shards are running and you have run 'larder verify "
            "--repair'.\n",
            backup->shard);
    else
        say("Start the master on it, and run 'larder verify --repair'. Until that finishes, the\n"
            "master refuses writes, and reads and listings may show the state of the backup.\n"
            "If shards were added after the backup, start the master with --join URL. It then\n"
            "serves no keys until the repair ends.\n");
}

/* Loads the backup, and puts the new index in place. The arguments are as in backup_restore(). */
static enum status restore(struct backup *backup, const char *store, const char *db)
{
    char *old = NULL;
    backup_init(backup, &index_sink, "restoring");
    enum status st = db ? newindex_restore(&backup->index, db) : ST_OK;
    if (!st)
        st = load(backup);
    progress_free(backup->progress);

    if (!st && *store && strcmp(store, backup->store) != 0) {
        output_error("%s is the backup of another store. Nothing was restored", backup->file);
        st = ST_CONFLICT;
    }
    if (!st && db)
        st = newindex_finish(backup->index, &old);

    if (st && interrupt_seen())
        output_error("interrupted; nothing was restored");
    newindex_free(backup->index);
    return st;
}

static const char *name_input(const char *file)
{
    return strcmp(file, "-") == 0 ? "standard input" : file;
}

bool backup_restore(int fd, const char *file, const char *store, const char *db)
{
    struct backup backup = {.file = name_input(file), .fd = fd};
    enum status st = restore(&backup, store, db);
    if (!st)
        report_contents(&backup, backup.file);

    backup.fd = -1; /* The caller closes it. */
    backup_release(&backup);
    return !st;
}

struct restore_options {
    char *db;
    unsigned shard;
    struct new_index_options server;
};

/* Runs `larder restore`. */
static int restore_all(void *arg, char *const *args, int)
{
    struct restore_options *options = arg;
    const char *file = args[0], *db = options->db;
    if (db ? new_index_has_options(&options->server) : options->shard) {
        output_error("restore: %s",
                     db ? "--dry-run, --yes, --allow-loss and --take-over cannot be used with --db"
                        : "--shard requires --db DIR");
        return EXIT_TROUBLE;
    }

    struct stat file_stat;
    if (strcmp(file, "-") != 0 && stat(file, &file_stat) == 0 && S_ISDIR(file_stat.st_mode)) {
        output_file_error("cannot restore", file,
                          "it is a directory, and this command restores only an index, from a file "
                          "of 'larder backup'. To restore objects from an offsite copy, use "
                          "'larder offsite restore'");
        return EXIT_FAILED;
    }

    options->server.backup = file;
    if (!db)
        return new_index_run(&options->server);

    struct backup backup = {.file = name_input(file),
                            .fd = strcmp(file, "-") == 0 ? STDIN_FILENO : -1,
                            .shard = options->shard};
    enum status st = restore(&backup, "", db);
    if (!st)
        report_restore(&backup, db);
    backup_release(&backup);
    return st ? EXIT_FAILED : EXIT_OK;
}

/* --- The command lines --- */

int backup_run(int argc, char **argv)
{
    char *master = NULL;
    const struct option_spec options[] = {
        MASTER_OPTION(master),
    };
    const struct option_program program = {
        "larder backup", "FILE|-",
        "Saves a snapshot of a running master's index to FILE, or to standard output ('-').\n"
        "Clients can keep using the store. To recover, run 'larder restore'; see\n"
        "larder-recovery(7). The backup has no objects; 'larder offsite' backs those up.\n\n"
        "The backup is written to FILE.part, and renamed to FILE when it is complete and synced.\n"
        "An interrupted backup resumes if you run the command again within two minutes. If the\n"
        "store has shards, FILE contains all their indexes, and the backup always starts over.\n\n"
        "Exit status: 0 the backup is complete, 1 it failed, 2 usage error.\n\n"
        "Examples:\n"
        "  # Save the index to a file.\n"
        "  larder backup index.backup\n"
        "  # Compress the backup while it is written.\n"
        "  larder backup - | gzip >index.backup.gz",
        options, countof(options)};

    int result = arguments_run(&program, argc, argv, 1, 1, back_up, &master);
    return output_flush() ? result : EXIT_FAILED;
}

int restore_run(int argc, char **argv)
{
    struct restore_options given = {};
    const struct option_spec options[] = {
        NEW_INDEX_OPTIONS(given.server),
        {"db", 'd', OPTION_TEXT, &given.db, 0, 0, NULL, "DIR",
         "directory of a separate master's index"},
        {"shard", 0, OPTION_UNSIGNED, &given.shard, 1, INT32_MAX, NULL, "NAME",
         "with --db, number of the shard to restore (required if the backup has several)"},
    };
    const struct option_program program = {
        "larder restore", "[OPTION]... FILE|-",
        "Replaces a lost or corrupt index from a backup in FILE, or on standard input ('-'). Run\n"
        "it as root on the master's machine. It checks the backup and the disks, restarts the\n"
        "service with the restored index, and adds the later changes with 'larder verify\n"
        "--repair'. Until that finishes, writes are refused, and reads and listings may show the\n"
        "state of the backup. The old index is kept. If another machine has the current index,\n"
        "this machine fetches that instead. If the command is interrupted, run it again.\n\n"
        "For a stopped 'larder server' that you start yourself, add --store DIR. For a separate\n"
        "master, add --db DIR, which must be missing, empty, or an index without keys. In both\n"
        "cases, you then start the store and run 'larder verify --repair'.\n\n"
        "Exit status: 0 success, 1 it was refused, has failed or has found problems, 2 usage "
        "error.\n\n"
        "Examples:\n"
        "  # Restore a backup into a new directory, for a separate master.\n"
        "  larder restore index.backup --db new-index\n"
        "  # Replace the index of this machine's service.\n"
        "  larder restore /var/backups/larder/index\n"
        "  # Restore the index of shard 2 from the backup of a store with shards.\n"
        "  larder restore index.backup --db new-index --shard 2",
        options, countof(options)};

    int result = arguments_run(&program, argc, argv, 1, 1, restore_all, &given);
    return output_flush() ? result : EXIT_FAILED;
}
