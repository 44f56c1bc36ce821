/* Compares what an object's replicas say about its metadata (meta_vote.h). */
#include "common/format/objects/meta_vote.h"

#include <string.h>

#include "common/base/planted.h"
#include "common/format/objects/lost_label.h"
#include "common/format/objects/properties.h"
#include "common/format/objects/tags.h"

#define LOST_TAGS_LINE PROPERTY_TAGS ": " TAGS_LOST "\n"

void meta_votes_add(struct meta_votes *votes, const struct meta *meta, bool has_attributes)
{
    struct object_lock lock;
    if (votes->count == RECORD_REPLICAS_MAX)
        return;

    bool is_intact = has_attributes && !lost_label_is_in(meta->headers) &&
                     object_lock_read(&lock, meta->headers);
    votes->list[votes->count++] = (struct meta_vote){.size = meta->stored_size,
                                                     .time_ms = meta->time_ms,
                                                     .headers = votes->text.len,
                                                     .has_attributes = is_intact};
    buf_add(&votes->text, meta->headers, strlen(meta->headers) + 1);
}

void meta_votes_free(struct meta_votes *votes)
{
    buf_free(&votes->text);
    votes->count = 0;
}

static bool has_line(const char *lines, const char *line, size_t len)
{
    for (const char *end; (end = strchr(lines, '\n')); lines = end + 1)
        if ((size_t)(end - lines) == len && memcmp(lines, line, len) == 0)
            return true;
    return false;
}

/* Returns whether `candidate` has the size of `voter`, and all its headers. */
static bool supports(const struct meta_votes *votes, const struct meta_vote *voter,
                     const struct meta_vote *candidate)
{
    const char *line = votes->text.data + voter->headers;
    const char *theirs = votes->text.data + candidate->headers;
    if (voter->size != candidate->size)
        return false;
    if (strcmp(line, theirs) == 0)
        return true;

    /*
     * A replica whose only header marks its tags as lost supports every replica that has headers.
     * It is a copy of a replica without attributes, and must not outvote an original that has
     * returned.
     */
    if (strcmp(line, LOST_TAGS_LINE) == 0)
        return *theirs != 0;

    for (const char *end; (end = strchr(line, '\n')); line = end + 1)
        if (!has_line(theirs, line, (size_t)(end - line)))
            return false;
    return true;
}

/* Returns a number that is highest for the winner. Intact attributes outweigh any amount of
 * support. The planted fault inverts that preference. */
static size_t rank(const struct meta_votes *votes, const struct meta_vote *candidate)
{
    bool is_preferred = candidate->has_attributes != planted("prefer-bare-replica");
    size_t support = is_preferred ? RECORD_REPLICAS_MAX : 0;
    for (size_t i = 0; i < votes->count; i++)
        support += supports(votes, &votes->list[i], candidate);
    return support;
}

/* Returns the object's time, which is the earliest among the replicas. If the winner has
 * attributes, a file without any is a copy and does not count, unless it has generation 0 and may
 * be minikeyvalue's. If only copies of a version are left, its generation tells the time. */
static uint64_t earliest_time(const struct meta_votes *votes, const struct meta_vote *winner,
                              const struct record *rec)
{
    uint64_t earliest = winner->time_ms;
    for (size_t i = 0; i < votes->count; i++) {
        const struct meta_vote *vote = &votes->list[i];
        bool counts = vote->has_attributes || !winner->has_attributes || rec->generation == 0;
        if (counts && vote->time_ms && (!earliest || vote->time_ms < earliest))
            earliest = vote->time_ms;
    }

    bool is_dated = !winner->has_attributes && !naming_is_null(rec->naming);
    return is_dated && rec->generation < earliest ? rec->generation : earliest;
}

enum status meta_votes_count(const struct meta_votes *votes, const struct record *rec,
                             struct buf *text, struct meta *meta, enum meta_verdict *verdict)
{
    const struct meta_vote *winner = votes->list;
    if (!votes->count)
        return ST_NOT_FOUND;

    size_t highest = rank(votes, winner);
    bool tied = false;
    for (const struct meta_vote *vote = winner + 1; vote < votes->list + votes->count; vote++) {
        size_t own = rank(votes, vote);
        if (own > highest)
            tied = false;
        else if (own == highest && !supports(votes, vote, winner))
            tied = true;

        /* Of two sizes with the same support, the smaller is probably that of a truncated file. */
        if (own > highest || (own == highest && vote->size > winner->size)) {
            highest = own;
            winner = vote;
        }
    }

    if (winner->has_attributes)
        *verdict = tied ? META_DISPUTED : META_CERTAIN;
    else
        *verdict = META_NO_ATTRIBUTES;

    buf_clear(text);
    buf_adds(text, votes->text.data + winner->headers);
    *meta = (struct meta){.stored_size = winner->size,
                          .time_ms = earliest_time(votes, winner, rec),
                          .headers = buf_text(text)};
    return ST_OK;
}

static void set_property(struct meta *meta, struct buf *text, const char *name, const char *value)
{
    SCOPED_BUF lines = {};
    properties_omit(&lines, meta->headers);
    properties_replace(&lines, meta->headers, name, value);
    buf_assign(text, &lines);
    meta->headers = buf_text(text);
}

void meta_add_hold(struct meta *meta, struct buf *text)
{
    set_property(meta, text, PROPERTY_LEGAL_HOLD, "ON");
}

void meta_mark_tags_lost(struct meta *meta, struct buf *text)
{
    set_property(meta, text, PROPERTY_TAGS, TAGS_LOST);
}
