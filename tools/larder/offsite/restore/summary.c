/* Has the words for each result of a restore. */
#include "tools/larder/offsite/restore/summary.h"

#include "tools/larder/offsite/shown_name.h"
#include "tools/larder/terminal/output.h"

static const struct {
    const char *label; /* It precedes the key. If it is NULL, the key is not named. */
    const char *total; /* See progress_counts(). */
} words[RESULTS] = {
    [RESULT_RESTORED] = {NULL, "Restored and verified # object~."},
    [RESULT_OLD_VERSION] = {NULL, "Restored # old version~."},
    [RESULT_MARKER] = {NULL, "Restored # delete marker~."},
    [RESULT_BUCKET] = {NULL, "Set up # bucket~."},
    [RESULT_IDENTICAL] = {NULL, "Found # identical object~ in place already."},
    [RESULT_KEPT] = {"kept, although it differs",
                     "Kept # differing object~, which may be newer than the copy. To replace an "
                     "object, restore it with --overwrite."},
    [RESULT_UNCHECKED] = {NULL, "Left # file~ unchecked, for which the copy has no checksum."},
    [RESULT_ENCRYPTED] = {"encrypted",
                          "Wrote # encrypted object~ as ciphertext; see 'larder decrypt --help'."},
    [RESULT_RENEWED] = {"restored with the present time",
                        "Gave the present time to # object~ that a lifecycle rule would otherwise "
                        "expire at once."},

    [RESULT_UNREADABLE] = {"unreadable",
                           "Could not read # existing object~. A disk may merely be offline, so "
                           "check 'larder status'. If an object is lost, restore it with "
                           "--overwrite."},
    [RESULT_NEVER_COPIED] = {"never copied",
                             "The job could not copy # object~, named above. Try another state "
                             "with --at."},
    [RESULT_MISSING] = {"missing in the copy",
                        "The copy lacks # file~, named above. Try another disk, or an earlier "
                        "state with --at."},
    [RESULT_CORRUPT] = {"corrupt in the copy",
                        "The copy has # corrupt or unreadable file~, named above. Try another "
                        "disk, or an earlier state with --at. To restore a file as it is, give "
                        "its name and --salvage."},
    [RESULT_TRUNCATED] = {"incomplete in the copy",
                          "An interrupted copy seems to have left # incomplete file~ in TARGET. "
                          "Such a file replaces the store's object only with --salvage."},
    [RESULT_NO_HEADERS] = {"without headers in the copy",
                           "The copy lacks the headers of # object~, which may include an "
                           "encryption label or tags. Try another state with --at. To restore an "
                           "object without them, give its name and --salvage."},
    [RESULT_NO_KEY] = {"encrypted with a missing key",
                       "Could not restore # object~ whose encryption key this store lacks. The "
                       "root password of the copied store opens that key; see "
                       "--root-password-file."},
    [RESULT_SALVAGED] = {"salvaged", "Salvaged # object~, whose bytes or headers may be wrong."},
    [RESULT_HIDDEN] = {"left deleted",
                       "Added a delete marker to # key~ whose current object is not restored, so "
                       "that clients do not get an old version instead."},
    [RESULT_GAP] = {"without some old versions",
                    "An earlier restore has left out old versions of # key~, which cannot be "
                    "inserted any more."},
    [RESULT_NO_HISTORY] = {"restored without its old versions",
                           "Restored # object~ without the saved old versions, which return only "
                           "into a missing or empty bucket with its settings."},
    [RESULT_NO_TIME] = {"restored without its time",
                        "The store has not kept the time of # object~. Check its clock, and that "
                        "all its servers are upgraded."},
    [RESULT_NO_TAGS] = {"restored without its tags", "Restored # object~ without the saved tags."},
    [RESULT_NO_LOCK] = {"restored without its lock",
                        "Restored # object~ without the saved lock, which returns only into a "
                        "missing or empty bucket with its settings."},
    [RESULT_NO_ACL] = {"restored without its ACL",
                       "Restored # object~ without the saved ACL, which returns only into a "
                       "missing or empty bucket with its settings."},
    [RESULT_FAILED] = {"not restored", "Could not restore # object~."},
    [RESULT_NO_SETTING] = {NULL, "Left out # setting~, which the errors above show."},
};

static void name_line(enum restore_result result, const struct key_lines *lines,
                      const struct line *line, const char *why)
{
    SCOPED_BUF details = {}, encoded = {};
    if (line != lines->lines)
        buf_addf(&details, " (version %s)", line->version.version);
    if (why)
        buf_addf(&details, ": %s", why);
    say("%s: %s%s\n", words[result].label, shown_name(lines->key.bytes, &encoded),
        buf_text(&details));
}

void summary_note(struct summary *summary, enum restore_result result,
                  const struct key_lines *lines, const struct line *line)
{
    summary->counts[result]++;
    if (words[result].label)
        name_line(result, lines, line, NULL);
}

void summary_fail(struct summary *summary, const struct key_lines *lines, const struct line *line,
                  const char *why)
{
    summary->counts[RESULT_FAILED]++;
    name_line(RESULT_FAILED, lines, line, why);
}

static bool has_fault(const struct summary *summary)
{
    for (unsigned result = RESULT_FIRST_FAULT; result < RESULTS; result++)
        if (summary->counts[result])
            return true;
    return false;
}

bool summary_print(const struct summary *summary)
{
    const uint64_t restored = summary->counts[RESULT_RESTORED];
    bool is_verified = !summary->counts[RESULT_UNCHECKED] && !summary->counts[RESULT_SALVAGED];
    progress_print(is_verified ? words[RESULT_RESTORED].total : "Restored # object~.", &restored);

    for (unsigned result = RESULT_RESTORED + 1; result < RESULTS; result++) {
        const uint64_t count = summary->counts[result];
        if (count)
            progress_print(words[result].total, &count);
    }
    return !has_fault(summary);
}

bool summary_end_dry_run(const struct summary *summary)
{
    say("Nothing was changed, because this is a dry run.\n");
    if (!has_fault(summary))
        return true;

    output_error("the restore would be incomplete, because of the faults that are named above");
    return false;
}
