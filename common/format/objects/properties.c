/* This file reads and writes the lines of an object's properties, and has the rules of locks. */
#include "common/format/objects/properties.h"

#include <inttypes.h>
#include <stdcountof.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/buf.h"
#include "common/base/text.h"
#include "common/format/objects/stored_headers.h"

static const char *const mode_names[] = {"", "GOVERNANCE", "COMPLIANCE"};

static const char *find_name(const char *name, size_t len)
{
    static const char *const names[] = {PROPERTY_TAGS, PROPERTY_RETENTION, PROPERTY_LEGAL_HOLD,
                                        PROPERTY_ACL};
    for (size_t i = 0; i < countof(names); i++)
        if (len == strlen(names[i]) && !strncasecmp(name, names[i], len))
            return names[i];
    return NULL;
}

const char *properties_name(const char *name)
{
    return find_name(name, strlen(name));
}

/* Appends the lines that are properties, or those that are not. The property `except` is never
 * appended. */
static void filter(struct buf *out, const char *lines, bool properties, const char *except)
{
    for (const char *end; (end = strchr(lines, '\n')); lines = end + 1) {
        const char *name = find_name(lines, strcspn(lines, ":\n"));
        bool is_wanted = !properties;
        if (name)
            is_wanted = properties && strcmp(name, except) != 0;
        if (is_wanted)
            buf_add(out, lines, (size_t)(end + 1 - lines));
    }
}

void properties_select(struct buf *out, const char *lines)
{
    filter(out, lines, true, "");
}

void properties_omit(struct buf *out, const char *lines)
{
    filter(out, lines, false, "");
}

void properties_replace(struct buf *out, const char *lines, const char *name, const char *value)
{
    filter(out, lines, true, name);
    if (value && *value)
        buf_addf(out, "%s: %s\n", name, value);
}

const char *retention_mode_name(enum retention_mode mode)
{
    return mode_names[mode];
}

static enum retention_mode find_mode(const char *name, size_t len)
{
    for (enum retention_mode mode = RETENTION_GOVERNANCE; mode <= RETENTION_COMPLIANCE; mode++)
        if (len == strlen(mode_names[mode]) && !memcmp(name, mode_names[mode], len))
            return mode;
    return RETENTION_NONE;
}

enum retention_mode retention_mode_of(const char *name)
{
    return find_mode(name, strlen(name));
}

const char *retention_encode(const struct retention *retention, char text[RETENTION_TEXT])
{
    text[0] = 0;
    if (retention->mode)
        (void)snprintf(text, RETENTION_TEXT, "%s %" PRIu64, mode_names[retention->mode],
                       retention->until_ms);
    return text;
}

bool retention_may_change(const struct retention *old, const struct retention *next,
                          uint64_t now_ms, bool bypass)
{
    if (!old->mode || old->until_ms <= now_ms || (old->mode == RETENTION_GOVERNANCE && bypass))
        return true;
    return next->mode == old->mode && next->until_ms >= old->until_ms;
}

bool object_lock_read(struct object_lock *lock, const char *lines)
{
    size_t len = 0;
    *lock = (struct object_lock){.hold = LEGAL_HOLD_UNSET};

    const char *text = stored_headers_find(lines, PROPERTY_LEGAL_HOLD, &len);
    if (text) {
        /*
         * The words are in the order of enum legal_hold, and an unknown one yields
         * LEGAL_HOLD_UNSET.
         */
        lock->hold = (enum legal_hold)(text_choice("OFF|ON", text, len) + 1);
        if (!lock->hold)
            return false;
    }

    text = stored_headers_find(lines, PROPERTY_RETENTION, &len);
    if (!text)
        return true;
    size_t word = strcspn(text, " \n");
    lock->retention.mode = find_mode(text, word);
    return lock->retention.mode && word < len &&
           decimal_parse_bytes(text + word + 1, len - word - 1, &lock->retention.until_ms);
}

const char *object_lock_refusal(const struct object_lock *lock, uint64_t now_ms, bool bypass)
{
    if (lock->hold == LEGAL_HOLD_ON)
        return "the version cannot be deleted, because it is under a legal hold. Turn the hold off "
               "first";

    /* A version may be deleted exactly if its retention may be removed. */
    if (retention_may_change(&lock->retention, &(struct retention){}, now_ms, bypass))
        return NULL;
    if (lock->retention.mode == RETENTION_COMPLIANCE)
        return "the version cannot be deleted, because it is locked in compliance mode. Wait until "
               "its retention period has ended";
    return "the version cannot be deleted, because it is locked in governance mode. Wait until its "
           "retention period has ended, or send x-amz-bypass-governance-retention to the S3 "
           "endpoint with an access key that has the admin permission";
}
