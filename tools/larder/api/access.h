/* Asks a master what an access key can do, or what an edit would gain, and words the reports. */
#pragma once

#include "common/protocol/reports/access_report.h"

struct client;

#define PARTLY_MEANS                                                                               \
    "\"Partly\" means for some objects or settings, or under a policy's conditions."

/* Fills in a zeroed report with every bucket, and ANY_BUCKET last. On failure, it appends the
 * reason to `why`. In any case, the caller frees `report->memory`. */
[[nodiscard]] bool access_fetch(struct client *client, const char *name, bool retries,
                                struct access_report *report, struct buf *why);
/* Appends a sentence such as "The access key 'ann' works until 2030-01-31T00:00:00Z." */
void access_add_state(struct buf *out, const struct access_report *report);
/* Calls `add` with the label and the text of each fact that applies to the access key. */
void access_add_facts(struct buf *out, const struct access_report *report,
                      void (*add)(struct buf *out, const char *label, const char *text));
/* Returns whether a table should have a row for this bucket. It omits those in which nothing is
 * allowed, if that is also true for ANY_BUCKET. */
[[nodiscard]] bool access_is_shown(const struct access_report *report,
                                   const struct bucket_uses *uses);
const char *access_row_name(const struct access_report *report, const struct bucket_uses *uses);

/* What an edit would gain; see `preview` in struct accounts_call. */
struct preview {
    /* The caller chooses when the edit is withheld. An unknown effect counts as a dropped limit. */
    enum { WITHHOLD_NEVER, WITHHOLD_IF_LIMIT_DROPS, WITHHOLD_ALWAYS } withhold;
    /* If this function is set and returns true, the edit is applied although `withhold` matches. */
    bool (*is_accepted)(const struct preview *preview, const void *arg);
    const void *arg;
    bool was_withheld;
    bool has_failed; /* The master could not tell. */
    struct access_report report;
};

void preview_free(struct preview *preview);
#define SCOPED_PREVIEW __attribute__((cleanup(preview_free))) struct preview

/* Asks about the request with this body, and sets the results in `preview`. */
void preview_fetch(struct preview *preview, struct client *client, const char *body, bool is_group);
/* Appends a heading and a line for each gain, without a final newline, or nothing if there is
 * none. */
void preview_add_gains(struct buf *out, const struct preview *preview);
/* Appends why a change was withheld, and what to do. `who` names the access key that might have
 * lost its limits, as in "a member". */
void preview_explain_withheld(struct buf *out, const struct preview *preview, const char *who);
