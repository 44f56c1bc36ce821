/*
 * Implements `larder verify`, which compares the index with the volumes while clients keep using
 * the store.
 *
 * 1. verify_begin() gets the list of volumes from the master, and probes each volume.
 * 2. walk_run() stores the files of all volumes in a scratch database.
 * 3. verify_compare() compares each record with the files of its key. A key with any difference
 *    becomes a suspect. With --deep, the replicas of all other keys are read too, which may add
 *    suspects.
 * 4. verify_suspects() waits briefly and checks each suspect again. Problems that remain are
 *    printed and reported to the master.
 * 5. uncertain_find() names the quarantined files that a recovery may have forgotten.
 * 6. With --old-disk, old_disks_compare() looks up those disks' files in the scratch database.
 *
 * The second check keeps an object that is written, moved or deleted during the run from being
 * mistaken for a problem.
 *
 * If --repair is given and the index was restored from a backup, reconcile_run() replaces steps 3
 * to 5. With --missing-files, step 4 prints only the paths that unreadable objects need.
 *
 * A `home` is the key under which one version is examined (recovery/history.h).
 */
#include "tools/larder/commands/maintenance/verify.h"

#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/lock.h"
#include "common/base/options/options.h"
#include "common/format/objects/key.h"
#include "common/format/objects/version.h"
#include "common/protocol/reports/store_status.h"
#include "common/protocol/routes.h"
#include "common/protocol/volume_list.h"
#include "tools/larder/api/client.h"
#include "tools/larder/api/volume_choice.h"
#include "tools/larder/api/wait.h"
#include "tools/larder/recovery/examine.h"
#include "tools/larder/recovery/inventory.h"
#include "tools/larder/recovery/merge.h"
#include "tools/larder/recovery/missing_volumes.h"
#include "tools/larder/recovery/old_disk.h"
#include "tools/larder/recovery/reconcile.h"
#include "tools/larder/recovery/scan.h"
#include "tools/larder/recovery/topology.h"
#include "tools/larder/recovery/uncertain.h"
#include "tools/larder/recovery/walk.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/workers.h"

struct verify {
    char *master;
    char *scratch;
    struct option_list without; /* The volumes and disks to skip. */
    verify_visit *visit;        /* If it is set, it replaces the output of --missing-files. */
    void *visit_arg;
    bool has_old_disks;
    struct old_disks old_disks;
    unsigned long long rate;
    unsigned threads;
    unsigned settle_ms;
    bool deep, masters;
    bool json, missing_files;
    bool repair;
    bool adopt; /* Whether to reconcile the index even if it is not marked as restored. */
    /* Set when the output of findings starts, after which the totals must be printed. */
    bool has_results;

    struct client *client;    /* The main thread's client. Each checker has its own. */
    struct topology topology; /* The store's shards. They are fetched only with --repair. */
    struct inventory *inventory;
    struct scan *scan;
    struct walk_result found;
    struct reconciler *reconciler; /* The reconciliation in progress, or NULL if none is needed. */
    struct throttle *throttle;
    struct progress *progress;
    uint64_t keys;               /* See counts_as_key(). */
    uint64_t without_attributes; /* The number of replicas that lack their attributes. */
    bool has_bare_fragments;     /* Whether one of those files belongs to a coded object. */

    struct workers *workers;  /* The threads that read replicas in the first check, with --deep. */
    struct findings findings; /* The main thread's findings for the current key. */

    atomic_int failed; /* The first failure of any thread. */
    /* These count keys: the suspects, those that could not be examined, the repaired ones, those
     * whose loss was acknowledged, and those that cannot be read. */
    _Atomic uint64_t suspects, unchecked, repaired, acknowledged, unreadable;
    _Atomic uint64_t reports_accepted, reports_failed; /* See send_findings(). */

    pthread_mutex_t lock; /* Protects the output and the members below. */
    uint64_t problems;    /* The total number of problems. One key may have several. */
    uint64_t by_problem[PROBLEM_COUNT];
    uint64_t uncertain; /* How many of the unknown files are in a quarantine. */
};

#define VERIFY_DEFAULTS .threads = 16, .settle_ms = 2000, .lock = PTHREAD_MUTEX_INITIALIZER

/* The state of one worker thread. */
struct checker {
    struct verify *verify;
    struct examiner *examiner;
    struct findings findings;
};

/* --- Output --- */

/* Appends a finding as a JSON object. The key is percent-encoded, because it may contain any
 * bytes. */
static void add_json(struct buf *out, const struct key *key, const struct finding *finding)
{
    char version[VERSION_ID_TEXT], label[LABEL_TEXT];
    SCOPED_BUF name = {};
    history_name(&name, key, version);

    json_begin(out);
    json_put_text(out, "key", buf_text(&name));
    if (version[0])
        json_put_text(out, "version", version);
    json_put_text(out, "problem", problem_name(finding->problem));
    json_put_text(out, "volume", finding->location);
    if (label_is_fragment(finding->label))
        json_put_text(out, "label", label_text(finding->label, label));
    json_put_uint(out, "generation", finding->generation);
    json_put_text(out, "detail", finding->detail);
    json_close_object(out);
}

/* Appends a finding as a line of text. The problem comes first, so that the lines are easy to sort
 * and search. */
static void add_line(struct buf *out, const struct key *key, const struct finding *finding,
                     const char *loss)
{
    char version[VERSION_ID_TEXT], label[LABEL_TEXT];
    buf_addf(out, "%-9s ", problem_name(finding->problem));
    history_name(out, key, version);

    if (finding->location[0])
        buf_addf(out, " on %s", finding->location);
    if (version[0])
        buf_addf(out, ", version %s", version);
    else if (finding->generation)
        buf_addf(out, ", generation %" PRIu64, finding->generation);
    if (label_is_fragment(finding->label))
        buf_addf(out, ", fragment %s", label_text(finding->label, label));

    buf_addf(out, ": %s", finding->detail);
    if (finding->problem == PROBLEM_EXTRA || finding->problem == PROBLEM_UNKNOWN) {
        SCOPED_BUF path = {};
        if (name_path(&path, key, finding->generation, finding->naming, finding->label) == ST_OK)
            buf_addf(out, ", in %s", buf_text(&path) + 1);
    } else {
        buf_adds(out, loss);
    }
    buf_addc(out, '\n');
}

/* Returns a remark if the version cannot be read from the volumes, not even with their extra files.
 * Otherwise it returns "". */
static const char *describe_loss(const struct verify *verify, const struct findings *findings)
{
    for (size_t i = 0; i < findings->count; i++)
        if (findings->list[i].problem == PROBLEM_EXTRA &&
            findings->list[i].generation == findings->generation)
            return "";
    if (!findings->unreadable || inventory_has_exclusions(verify->inventory))
        return "";
    return findings->has_fragments ? "; too few intact fragments" : "; no intact replica";
}

/* Prints all findings of one key together. They are printed immediately, so that an interrupted run
 * still shows what it found. output_flush() detects write errors at the end. */
static void report_key(struct verify *verify, const struct key *key,
                       const struct findings *findings)
{
    SCOPED_BUF text = {};

    SCOPED_LOCK(&verify->lock);
    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->list[i];
        if (verify->json) {
            buf_adds(&text, verify->problems ? ",\n" : "\n");
            add_json(&text, key, finding);
        } else {
            add_line(&text, key, finding, describe_loss(verify, findings));
        }
        verify->problems++;
        verify->by_problem[finding->problem]++;
    }

    output_bytes(buf_text(&text), text.len);
}

static void report_unknown(void *arg, const struct key *home, struct finding *finding)
{
    report_key(arg, home, &(struct findings){.list = finding, .count = 1});
}

static void report_uncertain(void *arg, const struct key *home, const struct scan_file *file)
{
    struct verify *verify = arg;
    struct finding finding = {.problem = PROBLEM_UNKNOWN,
                              .generation = file->generation,
                              .naming = file->naming,
                              .label = file->label,
                              .detail = "deleted or lost; a corrupt file was quarantined"};
    (void)snprintf(finding.location, sizeof finding.location, "%s", file->location);
    verify->uncertain++;
    report_unknown(verify, home, &finding);
}

/* Prints the paths that a replica and the lacking fragments of the version have on any disk. */
static enum status report_paths(struct verify *verify, const struct key *key,
                                const struct findings *findings)
{
    SCOPED_BUF path = {};
    struct label_set lacking = findings->lacking;
    struct label label = REPLICA_LABEL;
    enum status st;

    SCOPED_LOCK(&verify->lock);
    do {
        buf_clear(&path);
        st = name_path(&path, key, findings->generation, findings->naming, label);
        if (!st)
            say("%s\n", buf_text(&path) + 1);
    } while (!st && label_set_take(&lacking, &label));
    verify->problems++;
    return st;
}

/* Prints the total of --missing-files. It goes to standard error, apart from the paths. */
static void finish_paths(const struct verify *verify, bool complete)
{
    SCOPED_BUF text = {};
    progress_counts(&text, "# key~ that cannot be read", &verify->problems);
    output_error("%s%s%s", buf_text(&text), complete ? "" : " (the check is not complete)",
                 verify->problems ? "; see larder-recovery(7), 'Recover objects from an old disk'"
                                  : "");
}

/* Ends the JSON document with the totals. `ok` gives scripts a single member to test. */
static void finish_json(const struct verify *verify, bool complete)
{
    SCOPED_BUF out = {};

    json_close_array(&out);
    json_break(&out);
    json_open_object(&out, "problems");
    for (int i = 0; i < PROBLEM_COUNT; i++)
        json_put_uint(&out, problem_name((enum problem)i), verify->by_problem[i]);
    json_close_object(&out);
    json_break(&out);

    json_put_uint(&out, "keys", verify->keys);
    json_put_uint(&out, "files", verify->found.files);
    json_put_uint(&out, "bytes", verify->found.bytes);
    json_put_uint(&out, "strays", verify->found.strays);
    json_put_uint(&out, "without_attributes", verify->without_attributes);
    json_put_uint(&out, "unchecked", verify->unchecked);
    json_put_uint(&out, "repaired", verify->repaired);
    if (verify->acknowledged)
        json_put_uint(&out, "acknowledged", verify->acknowledged);
    json_put_bool(&out, "deep", verify->deep);
    json_put_bool(&out, "complete", complete);
    json_put_bool(&out, "ok", complete && verify->problems == 0);

    json_close_object(&out);
    json_break(&out);

    say("%s", buf_text(&out));
}

/* Prints the line with the totals. Apart from keys, files and bytes, counts of 0 are omitted. */
static void finish_text(const struct verify *verify, bool complete)
{
    SCOPED_BUF text = {};

    if (verify->by_problem[PROBLEM_EXTRA])
        buf_adds(&text,
                 "Extra files can bring deleted keys back in a restore or rebuild, so run\n"
                 "'larder scrub --wait'. Any that remain may be an object's only copy. Before you\n"
                 "remove the files, not the keys, see larder-recovery(7), 'Extra files'. Their\n"
                 "paths are relative to their disk's directory, such as DIR/volume.\n");
    if (verify->uncertain)
        buf_adds(&text, "For the unknown objects in quarantine, see " UNCERTAIN_HELP ".\n");
    if (verify->by_problem[PROBLEM_UNKNOWN] > verify->uncertain && !verify->old_disks.hooks)
        buf_adds(&text,
                 "Unless you have deleted the unknown objects, recover them before you\n"
                 "erase the old disk; see larder-recovery(7), 'Before you erase an old disk'.\n");
    if (verify->without_attributes)
        progress_counts(&text,
                        "Extended attributes are missing from # replica~; 'larder scrub --wait' "
                        "restores them if the file system supports them.\n",
                        &verify->without_attributes);

    progress_counts(&text, "# key~, # file~, # byte~; ",
                    (uint64_t[]){verify->keys, verify->found.files, verify->found.bytes});
    buf_adds(&text, verify->deep && complete ? "every replica was read; " : "");
    if (verify->found.strays)
        progress_counts(&text, "# stray file~; ", (uint64_t[]){verify->found.strays});
    if (verify->found.unreadable)
        progress_counts(&text, "# file~ could not be read; ",
                        (uint64_t[]){verify->found.unreadable});
    if (verify->unchecked)
        progress_counts(&text, "# key~ could not be checked; ", (uint64_t[]){verify->unchecked});
    if (verify->repaired)
        progress_counts(&text, "# key~ repaired; ", (uint64_t[]){verify->repaired});
    if (verify->acknowledged)
        progress_counts(&text, "# lost object~ acknowledged; ", (uint64_t[]){verify->acknowledged});

    if (verify->problems == 0 && verify->has_bare_fragments)
        buf_adds(&text, "fragments lack their attributes, so a rebuild could lose their objects");
    else if (verify->problems == 0)
        buf_adds(&text, complete ? "all is well" : "no problems found so far");
    else
        progress_counts(&text, "# problem~:", &verify->problems);
    bool is_first = true;
    for (int i = 0; i < PROBLEM_COUNT; i++) {
        if (!verify->by_problem[i])
            continue;
        progress_counts(&text, is_first ? " # " : ", # ", &verify->by_problem[i]);
        buf_adds(&text, problem_name((enum problem)i));
        is_first = false;
    }

    say("%s%s\n", buf_text(&text), complete ? "" : " (the check is not complete)");
}

/* Warns if the master did not accept some findings. If the master accepted any, this function waits
 * until the replicas have been counted again, so that `larder status` shows the findings. */
static void finish_reports(struct verify *verify)
{
    enum { COUNT_MS = 30 * 1000 };
    if (verify->reports_failed)
        output_error(
            "the master did not accept all findings, so 'larder status' and 'larder repair' may "
            "miss bad replicas. To repair them, run 'larder verify%s --repair'",
            verify->deep ? " --deep" : "");
    if (verify->reports_accepted && !wait_for_count(verify->client, COUNT_MS) && !interrupt_seen())
        output_error("'larder status' will show the findings when the master has finished counting "
                     "the replicas");
}

/* --- Worker threads --- */

static void checker_end(void *state)
{
    struct checker *checker = state;
    examiner_free(checker->examiner);
    free(checker->findings.list);
    free(checker);
}

/* Creates the state of a worker thread. Each thread needs its own examiner. */
static void *checker_begin(void *arg)
{
    struct verify *verify = arg;
    const struct examine_options options = {verify->master, verify->inventory,
                                            verify->scan,   verify->throttle,
                                            verify->deep,   verify->missing_files};
    struct checker *checker = xmalloc(sizeof *checker);
    *checker = (struct checker){.verify = verify, .examiner = examiner_new(&options)};
    if (checker->examiner)
        return checker;
    free(checker);
    return NULL;
}

/* Records `st` if it is the first failure, and returns the first failure, or ST_OK if there has
 * been none. An interruption is recorded as ST_CLOSED. Threads call this with ST_OK before each key
 * to find out whether to stop. */
static enum status record_failure(struct verify *verify, enum status st)
{
    int none = ST_OK;
    (void)atomic_compare_exchange_strong(&verify->failed, &none,
                                         (int)(interrupt_seen() ? ST_CLOSED : st));
    return (enum status)verify->failed;
}

static enum status add_suspect(struct verify *verify, const struct key *key)
{
    verify->suspects++;
    return scan_add_suspect(verify->scan, key);
}

/* Examines a key and fills in `checker->findings`. Returns false, and counts the key as unchecked,
 * if that was not possible. */
static bool check_key(struct checker *checker, const struct key *key)
{
    struct verify *verify = checker->verify;
    enum status st = record_failure(verify, ST_OK);
    if (!st)
        st = examiner_run(checker->examiner, key, &checker->findings);
    if (st == ST_UNAVAILABLE)
        (void)record_failure(verify, st); /* All other keys would fail in the same way. */
    verify->unchecked += st != ST_OK;
    return !st;
}

/* Reads the replicas of a key for --deep, and makes the key a suspect if anything is wrong. Frees
 * `item`. */
static void check_first(void *state, void *item)
{
    struct checker *checker = state;
    bool checked = check_key(checker, item);
    if (checked && (checker->findings.count || checker->findings.differs_from_record))
        (void)record_failure(checker->verify, add_suspect(checker->verify, item));
    free(item);
}

/* Sends the checker's current findings to the master, and returns whether it accepted them. If
 * `required` is set, a failure is counted in `reports_failed`, and the first counted failure is
 * printed. After FAILURES_MAX counted failures, no more reports are sent. */
static bool send_findings(struct checker *checker, const struct key *key, bool required)
{
    enum { FAILURES_MAX = 10 };
    struct verify *verify = checker->verify;
    uint64_t failures = verify->reports_failed;
    bool accepted = false;
    if (failures < FAILURES_MAX)
        accepted =
            examiner_report(checker->examiner, key, &checker->findings, required && !failures);

    verify->reports_accepted += accepted;
    verify->reports_failed += !accepted && required;
    return accepted;
}

/* Reports the findings until the master's record agrees with the volumes. The key is checked again
 * after each report, because the master may have repaired or moved a replica in the meantime. */
static void update_record(struct checker *checker, const struct key *key)
{
    enum { TRIES = 3 };
    for (int i = 0; i < TRIES && checker->findings.differs_from_record; i++) {
        if (!send_findings(checker, key, true))
            return;
        if (examiner_run(checker->examiner, key, &checker->findings))
            return;
    }
}

/* Returns whether a repair may depend on work in the background. A volume may have to
 * quarantine a corrupt replica before a salvaged one can take its place. A pending MD5 must be
 * computed before a check can tell which replicas are corrupt. */
static bool awaits_background_work(const struct findings *findings)
{
    return findings->unreadable ? findings->bad.corrupt != 0 : findings->awaits_md5;
}

/*
 * Asks the master to repair a key, and returns true if the key has no problems afterwards. If all
 * replicas are corrupt, a repair restores at most one of them. The repair is therefore repeated
 * while it changes which replicas are bad, or while it awaits work in the background.
 *
 * Corrupt replicas are reported to the master first. The master does not read every replica during
 * a repair, so without the report it could treat a corrupt replica as intact. After a successful
 * repair, a second report makes the master count the replicas again.
 */
static bool repair_key(struct checker *checker, const struct key *key)
{
    enum { TRIES = 5, FIRST_PAUSE_MS = 500 };
    const struct findings *findings = &checker->findings;

    for (int i = 0; i < TRIES; i++) {
        const struct bad_replicas before = findings->bad;
        bool must_wait = awaits_background_work(findings);
        if (before.corrupt)
            (void)send_findings(checker, key, false);

        bool is_accepted = examiner_repair(checker->examiner, key, findings);
        if (must_wait)
            interrupt_sleep((unsigned long long)FIRST_PAUSE_MS << i);
        else if (!is_accepted)
            return false;

        if (!check_key(checker, key))
            return false;
        if (!findings->count) {
            (void)send_findings(checker, key, false);
            return true;
        }

        bool has_bad_replicas = findings->bad.missing || findings->bad.corrupt;
        bool has_other_bad_replicas =
            has_bad_replicas && !bad_replicas_equal(findings->bad, before);
        if (!must_wait && !has_other_bad_replicas)
            return false;
    }
    return false;
}

static bool has_problem(const struct findings *findings, enum problem problem)
{
    for (size_t i = 0; i < findings->count; i++)
        if (findings->list[i].problem == problem)
            return true;
    return false;
}

/* Removes the tombstones that another index has left, and updates the findings. Returns false if
 * the key could not be checked again. */
static bool drop_tombstones(struct checker *checker, const struct key *key)
{
    if (!examiner_drop_tombstones(checker->examiner, key, &checker->findings) ||
        !has_problem(&checker->findings, PROBLEM_TOMBSTONE))
        return true;

    SCOPED_BUF name = {};
    history_full_name(&name, key);
    output_error("%s: kept, although a volume had a deletion that this index never received. "
                 "That tombstone is now removed, so delete the object again if you had deleted it",
                 buf_text(&name));
    return check_key(checker, key);
}

/* Returns true if the key need not be reported. An acknowledged loss is no problem, unless a file
 * has appeared or an old disk is to be erased. */
static bool is_known_loss(const struct verify *verify, const struct findings *findings)
{
    return findings->is_acknowledged && !verify->has_old_disks &&
           !has_problem(findings, PROBLEM_EXTRA) && !has_problem(findings, PROBLEM_TOMBSTONE);
}

/* Checks a suspect for the second time, repairs it with --repair, and prints any problems that
 * remain. A failed repair counts as a problem, not as an incomplete check. Frees `item`. */
static void check_again(void *state, void *item)
{
    struct checker *checker = state;
    struct verify *verify = checker->verify;

    bool checked = check_key(checker, item);
    bool is_known = checked && is_known_loss(verify, &checker->findings);
    bool wrong = checked && checker->findings.count && !is_known;
    verify->acknowledged += is_known;
    verify->unreadable += checked && checker->findings.unreadable;

    /* The tombstone may be the last trace of an acknowledged deletion. Only the operator can tell,
     * so it counts as a problem even if it is removed. */
    bool disputed = wrong && has_problem(&checker->findings, PROBLEM_TOMBSTONE);
    if (disputed)
        report_key(verify, item, &checker->findings);

    /*
     * With --repair, first remove stray tombstones and superseded files, which may be all that is
     * wrong.
     */
    if (checked && verify->repair)
        checked = drop_tombstones(checker, item);
    if (checked && verify->repair && !disputed) {
        if (examiner_drop_superseded(checker->examiner, item, &checker->findings))
            checked = check_key(checker, item);
    }

    bool repaired = checked && wrong && verify->repair;
    if (repaired && checker->findings.count)
        repaired = repair_key(checker, item);
    verify->repaired += repaired && !disputed;

    if (wrong && !repaired && !disputed)
        report_key(verify, item, &checker->findings);
    if (checked)
        update_record(checker, item);

    progress_add(verify->progress, 1);
    free(item);
}

/* Replaces check_again() for --missing-files. */
static void check_readable(void *state, void *item)
{
    struct checker *checker = state;
    struct verify *verify = checker->verify;
    bool is_unreadable = check_key(checker, item) && checker->findings.unreadable;
    verify->unreadable += is_unreadable;

    if (is_unreadable && verify->visit)
        verify->visit(verify->visit_arg, examiner_client(checker->examiner), item,
                      &checker->findings);
    else if (is_unreadable)
        (void)record_failure(verify, report_paths(verify, item, &checker->findings));
    progress_add(verify->progress, 1);
    free(item);
}

/* --- The first check --- */

/*
 * Returns whether the key that was just compared needs the second check. With --repair, a key with
 * tombstones does, so that drop_tombstones() examines them.
 */
static bool is_suspect(const struct verify *verify, const struct scan_group *group)
{
    const struct findings *findings = &verify->findings;
    return findings->count || findings->differs_from_record ||
           (verify->missing_files && findings->unreadable) ||
           (verify->repair && group->tombstones.count);
}

/* Returns whether `larder status` counts this version as a key. It counts the current objects, but
 * not old versions, the store's own documents, unlinked objects or acknowledged losses. */
static bool counts_as_key(const struct key *home, struct version_records records)
{
    const struct record *record = history_find(home, records);
    const struct record *current =
        key_is_internal(home->bytes, home->len) ? records.alternate : records.home;
    return record && record == current && record->state == KEY_LIVE && !record->loss_acknowledged;
}

/* Compares a key's record with its scanned files. With --deep, a key without differences is handed
 * to a worker, which reads its replicas. */
static enum status compare_key(void *arg, struct version_records records, struct scan_group *group)
{
    struct verify *verify = arg;
    const struct record *visible = history_find(&group->key, records);
    examine_compare(verify->inventory, records, group, &verify->findings);

    enum status st = ST_OK;
    if (visible && verify->has_old_disks)
        st = scan_add_record(verify->scan, &group->key, visible);
    if (!st && is_suspect(verify, group))
        st = add_suspect(verify, &group->key);
    else if (!st && verify->deep && visible)
        workers_submit_copy(verify->workers, &group->key, sizeof group->key);

    verify->keys += counts_as_key(&group->key, records);
    verify->without_attributes += verify->findings.without_attributes;
    verify->has_bare_fragments |=
        verify->findings.without_attributes && verify->findings.has_fragments;
    progress_add(verify->progress, group->files.count);
    return st ? st : record_failure(verify, ST_OK);
}

/* Starts the threads that pass each key to `check`. Prints an error and returns NULL on failure. */
static struct workers *start_checkers(struct verify *verify, void (*check)(void *state, void *item))
{
    const struct workers_callbacks work = {checker_begin, check, checker_end, verify};
    struct workers *workers = workers_new(verify->threads, &work);
    if (!workers)
        output_error("could not start the threads or their connections; try fewer --threads");
    return workers;
}

/* Runs the first check on all keys. scan_flush() writes the buffered suspects to the scratch
 * database. The workers add suspects too, so they must finish before that call. */
static enum status verify_compare(struct verify *verify)
{
    verify->workers = verify->deep ? start_checkers(verify, check_first) : NULL;
    if (verify->deep && !verify->workers)
        return ST_IO;

    verify->progress =
        progress_new(verify->deep ? "reading" : "comparing", "files", verify->found.files + 1);

    enum status st = merge_run(verify->client, false, verify->scan, compare_key, verify);
    workers_finish(verify->workers);

    if (!st)
        st = record_failure(verify, ST_OK);
    if (!st)
        st = scan_flush(verify->scan);

    free(verify->findings.list);
    progress_free(verify->progress);
    return st;
}

/* --- The second check --- */

/* Checks all suspects again. It first pauses, so that the writes and deletions that were in
 * progress during the first check can finish. */
static enum status verify_suspects(struct verify *verify)
{
    struct scan_reader *reader = scan_reader_new(verify->scan);
    struct key key;
    enum status st = scan_next_suspect(reader, &key);
    if (!st) {
        verify->progress = progress_new("rechecking", "keys", verify->suspects);
        interrupt_sleep(verify->settle_ms);
        struct workers *workers =
            start_checkers(verify, verify->missing_files ? check_readable : check_again);
        st = workers ? record_failure(verify, ST_OK) : ST_IO;

        while (!st) {
            workers_submit_copy(workers, &key, sizeof key);
            st = record_failure(verify, ST_OK);
            if (!st)
                st = scan_next_suspect(reader, &key);
        }
        workers_finish(workers);
        progress_free(verify->progress);
    }

    scan_reader_free(reader);
    return st == ST_NOT_FOUND ? record_failure(verify, ST_OK) : st;
}

/* Runs both checks. If the first check cannot finish, its findings are not printed, because only
 * the second check can tell a real problem from the effect of a client's write. */
static enum status verify_keys(struct verify *verify)
{
    enum status st = verify_compare(verify);
    if (st)
        return st;

    /* If `larder recover` only wants the unknown files, the second check is not needed. */
    if (verify->old_disks.hooks && verify->old_disks.hooks->take)
        return old_disks_compare(&verify->old_disks, verify->client, verify->inventory,
                                 verify->scan);

    verify->has_results = !verify->visit;
    if (verify->json)
        say("{\"findings\":[");
    st = verify_suspects(verify);
    if (!st && !verify->missing_files)
        st = uncertain_find(verify->client, verify->inventory, report_uncertain, verify);
    if (!st && verify->has_old_disks)
        st = old_disks_compare(&verify->old_disks, verify->client, verify->inventory, verify->scan);
    return st;
}

/* --- The command --- */

/* Replaces the machines and directories in --without with their volumes. */
static enum status resolve_exclusions(struct verify *verify)
{
    bool only_addresses = true;
    for (size_t i = 0; i < verify->without.count; i++)
        only_addresses = only_addresses && volume_choice_is_address(verify->without.items[i]);
    if (only_addresses)
        return ST_OK;

    SCOPED_VOLUME_LIST volumes = {};
    enum status st = wait_fetch_volumes(verify->client, &volumes);
    if (!st && !volume_choice_resolve(&verify->without, &volumes))
        st = ST_BAD_REQUEST;
    return st;
}

/* Qualifies the advice to start an unreadable volume, if a takeover is unfinished. */
static void warn_of_snapshots(struct client *client)
{
    SCOPED_STATUS status = {};
    struct json *json = client_get_json(client, ROUTE_STATUS "?own", NULL);
    if (store_status_take(&status, json) && status.takeover)
        output_error("a takeover is unfinished, so do not start a machine that was restored from a "
                     "snapshot. Its old objects could replace newer ones. Skip it with --without");
}

/*
 * Probes the volumes and opens the scratch database. With --repair, it also starts a reconciliation
 * if the index was restored or --adopt is given. A reconciliation updates the index to match the
 * volumes.
 *
 * Starting a reconciliation stops all writes, which must happen before the volumes are scanned. It
 * is the last step here, so that a mistyped option or an offline volume cannot leave the store
 * read-only.
 */
static enum status verify_begin(struct verify *verify)
{
    size_t count;
    bool restored = false;

    enum status st = resolve_exclusions(verify);
    if (!st && verify->repair)
        st = reconcile_is_needed(verify->client, &verify->topology, &restored);
    restored = restored || verify->adopt;

    /* With shards, a reconciliation gets the volumes from the shard that knows them best. */
    if (!st && restored && verify->topology.map) {
        client_free(verify->client);
        verify->client = client_new(topology_best_source(&verify->topology)->address);
        st = verify->client ? ST_OK : ST_PEER;
    }

    if (!st && restored)
        st = members_update(verify->client, &verify->without);
    if (!st)
        st = inventory_fetch(&verify->inventory, verify->client, &verify->without);
    if (!st)
        st = inventory_probe(verify->inventory);
    if (!st && restored)
        st = inventory_confirm(verify->inventory, verify->client);
    else if (!st)
        st = members_find_given_up(verify->inventory);
    if (!st && restored)
        st = members_find_unverified(verify->inventory);
    if (st && restored && verify->client)
        warn_of_snapshots(verify->client);
    if (st)
        return st;

    const struct location *locations = inventory_locations(verify->inventory, &count);
    st = scan_open_temporary(&verify->scan, verify->scratch, locations, count);
    const struct reconcile_options options = {verify->client, verify->master, &verify->topology,
                                              verify->inventory, verify->adopt};
    if (!st && restored)
        st = reconcile_begin(&verify->reconciler, &options);
    return st;
}

static int verify_masters(const struct verify *verify)
{
    const char *option = NULL;
    if (verify->repair)
        option = "--repair";
    else if (verify->json)
        option = "--json";
    else if (verify->deep)
        option = "--deep";
    if (!option)
        return masters_compare(verify->master);

    output_error("verify: %s cannot be used with --masters, which only compares the indexes and "
                 "prints text",
                 option);
    return EXIT_TROUBLE;
}

/* Checks the arguments, which only --old-disk allows, and turns on --deep for that option. A disk
 * may be erased only if all of the store's own files have been read. */
static bool take_old_disks(struct verify *verify, char *const *dirs, int count)
{
    if (!verify->has_old_disks)
        return arguments_check_count("larder verify", count, 0, 0);
    if (!count || verify->repair || verify->missing_files || verify->masters ||
        verify->without.count) {
        output_error("verify: --old-disk needs a directory, and cannot be used with --repair, "
                     "--missing-files, --masters or --without");
        return false;
    }

    verify->deep = true;
    verify->old_disks =
        (struct old_disks){dirs, (size_t)count, verify->scratch, report_unknown, verify, NULL};
    return true;
}

/* Compares the index with the volumes, and returns the exit status. */
static int verify_store(struct verify *verify)
{
    bool healthy = true;
    interrupt_watch();
    verify->client = client_new(verify->master);
    if (!verify->client)
        return EXIT_TROUBLE;

    verify->throttle = throttle_new(verify->rate);
    enum status st = verify_begin(verify);
    if (!st)
        st = walk_run(verify->inventory, verify->threads,
                      verify->reconciler || verify->has_old_disks, verify->scan, &verify->found);
    if (!st && verify->reconciler)
        st = reconcile_run(verify->reconciler, verify->scan, verify->found.files, &healthy);
    else if (!st)
        st = verify_keys(verify);

    if (interrupt_seen())
        output_error("interrupted; the check is not complete");
    if (st && verify->reconciler)
        output_error("writes stay refused until 'larder verify --repair' finishes; run it again");

    bool complete = !st && !verify->unchecked;
    bool readable = verify->reconciler || !verify->found.unreadable;
    if (verify->has_results && verify->missing_files)
        finish_paths(verify, complete && readable);
    else if (verify->has_results && verify->json)
        finish_json(verify, complete && readable);
    else if (verify->has_results)
        finish_text(verify, complete && readable);
    finish_reports(verify);
    healthy = healthy && !verify->problems && readable;

    scan_discard(verify->scan);
    walk_result_free(&verify->found);
    inventory_free(verify->inventory);
    throttle_free(verify->throttle);
    reconcile_end(verify->reconciler);
    topology_free(&verify->topology);
    client_free(verify->client);

    if (!output_flush() || !complete)
        return EXIT_TROUBLE;
    return healthy ? EXIT_OK : EXIT_FAILED;
}

/*
 * Runs verify_store() for `larder recover`. Fragments that lack their attributes count as one more
 * problem there.
 */
static struct verify_result run_plan(struct verify *verify, const struct verify_plan *plan)
{
    verify->master = plan->master;
    verify->scratch = plan->scratch;
    verify->without = plan->without;
    bool is_complete = verify_store(verify) != EXIT_TROUBLE;
    return (struct verify_result){
        .is_complete = is_complete && (verify->missing_files || !verify->found.unreadable),
        .unreadable = verify->unreadable,
        .problems = verify->problems + verify->has_bare_fragments,
        .unknown = verify->by_problem[PROBLEM_UNKNOWN] - verify->uncertain,
        .extra = verify->by_problem[PROBLEM_EXTRA]};
}

struct verify_result verify_unreadable(const struct verify_plan *plan, verify_visit *visit,
                                       void *arg)
{
    struct verify verify = {VERIFY_DEFAULTS, .missing_files = true, .visit = visit,
                            .visit_arg = arg};
    verify.settle_ms = 0; /* A write in progress never makes a version unreadable. */
    return run_plan(&verify, plan);
}

struct verify_result verify_listed(const struct verify_plan *plan)
{
    struct verify verify = {VERIFY_DEFAULTS};
    return run_plan(&verify, plan);
}

struct verify_result verify_old_disks(const struct verify_plan *plan, char *const *dirs, int count,
                                      const struct old_disk_hooks *hooks)
{
    struct verify verify = {VERIFY_DEFAULTS, .deep = !hooks->take, .has_old_disks = true};
    verify.old_disks =
        (struct old_disks){dirs, (size_t)count, plan->scratch, report_unknown, &verify, hooks};
    return run_plan(&verify, plan);
}

/* Runs the command and returns the exit status. */
static int verify_all(void *arg, char *const *dirs, int count)
{
    struct verify *verify = arg;
    if (verify->adopt && !verify->repair) {
        output_error("verify: --adopt requires --repair");
        return EXIT_TROUBLE;
    }
    if (verify->missing_files && (verify->repair || verify->json || verify->masters)) {
        output_error("verify: --missing-files only prints paths, so it cannot be used with "
                     "--repair, --json or --masters");
        return EXIT_TROUBLE;
    }

    if (!take_old_disks(verify, dirs, count))
        return EXIT_TROUBLE;
    if (verify->masters)
        return verify_masters(verify);
    return verify_store(verify);
}

static const char summary[] =
    "Compares a running master's index with the files on the volumes. Clients can keep using\n"
    "the store, because each problem is checked a second time before it is reported. Without\n"
    "--repair, no object or replica is changed. Missing and corrupt replicas are reported to\n"
    "the master, so that 'larder status' shows them and 'larder repair' replaces them.\n\n"
    "With --repair, restores full replication, and prints only the problems that remain.\n"
    "If the index was restored from a backup, --repair instead reconciles it with the volumes,\n"
    "which recovers all changes since the backup. Writes are refused until that finishes. Add\n"
    "--adopt to reconcile again, for example if a volume was missing. See larder-recovery(7).\n\n"
    "Prints PROBLEM KEY on VOLUME: DETAIL for each problem, and then the totals. KEY is\n"
    "percent-encoded, and PROBLEM is one of the following:\n"
    "  missing    a replica or fragment that the index lists does not exist\n"
    "  extra      the index does not refer to this file\n"
    "  size       a replica has the wrong size, or the replicas' sizes differ\n"
    "  md5        a replica's MD5 differs from the index (only --deep computes it)\n"
    "  few        the object is under-replicated\n"
    "  tombstone  a volume records an existing object as deleted\n"
    "  label      an encrypted object has lost its label, so clients cannot read it\n"
    "  unknown    only an --old-disk or a quarantine has the object, so it was deleted or lost\n\n"
    "With --missing-files, prints only the paths of the files that unreadable objects need,\n"
    "for 'rsync --files-from'. To bring those objects back, use 'larder recover'.\n\n"
    "With --json, prints one JSON document with the following members:\n"
    "  findings   a list with the key, problem, volume, generation and detail of each problem,\n"
    "             the version if the object has a version ID, and the label of a fragment\n"
    "  problems   the count for each PROBLEM\n"
    "  ok         true if the check is complete and found no problems\n"
    "It also has the counts keys, files, bytes, strays, unchecked and repaired, and the\n"
    "booleans deep and complete. A stray is a file whose name does not encode a key.\n"
    "Losses that 'larder lost' has acknowledged are no problems. 'acknowledged' counts them.\n\n"
    "Exit status: 0 no problems remain; 1 some do, or a volume cannot read some of its files;\n"
    "2 usage error, or the check is incomplete for another reason, such as an offline volume.\n\n"
    "Examples:\n"
    "  # Check that every replica exists and has the right size.\n"
    "  larder verify\n"
    "  # Also check the contents, and read at most 100 MiB per second.\n"
    "  larder verify --deep --rate 100M\n"
    "  # Repair the problems that the check finds.\n"
    "  larder verify --repair";

int verify_run(int argc, char **argv)
{
    struct verify verify = {VERIFY_DEFAULTS};
    const struct option_spec options[] = {
        MASTER_OPTION(verify.master),
        {"deep", 0, OPTION_FLAG, &verify.deep, 0, 0, NULL, NULL,
         "read every replica, and check its MD5"},
        {"masters", 0, OPTION_FLAG, &verify.masters, 0, 0, NULL, NULL,
         "compare the masters' indexes with each other, and not with the volumes"},
        {"repair", 0, OPTION_FLAG, &verify.repair, 0, 0, NULL, NULL,
         "repair the problems, or reconcile a restored index"},
        {"adopt", 0, OPTION_FLAG, &verify.adopt, 0, 0, NULL, NULL,
         "with --repair, reconcile the index as if it had just been restored"},
        {"missing-files", 0, OPTION_FLAG, &verify.missing_files, 0, 0, NULL, NULL,
         "print only the paths of the files that unreadable objects need"},
        {"old-disk", 0, OPTION_FLAG, &verify.has_old_disks, 0, 0, NULL, NULL,
         "check like --deep, and also list the objects that exist only in the directories DIR"},
        {"json", 'j', OPTION_FLAG, &verify.json, 0, 0, NULL, NULL,
         "print the result as one JSON document"},
        {"rate", 0, OPTION_SIZE, &verify.rate, 0, 0, NULL, "RATE",
         "with --deep, maximum bytes to read per second (default: no limit)"},
        {"without", 0, OPTION_LIST, &verify.without, 0, 0, NULL, "VOLUME,...",
         "volumes, machines, directories or disks (VOLUME/svXX) to skip"},
        {"threads", 't', OPTION_UNSIGNED, &verify.threads, 1, WALK_THREADS_MAX, NULL, "N",
         "requests to send at a time (default: 16)"},
        {"settle", 0, OPTION_DURATION, &verify.settle_ms, 0, 0, NULL, "TIME",
         "pause before problems are checked again (default: 2s)"},
        {"scratch", 0, OPTION_TEXT, &verify.scratch, 0, 0, NULL, "DIR",
         "directory for the scratch database (default: TMPDIR or /tmp)"},
    };

    const struct option_program program = {"larder verify", "[OPTION]... [--old-disk DIR...]",
                                           summary, options, countof(options)};
    return arguments_run(&program, argc, argv, 0, INT_MAX, verify_all, &verify);
}
