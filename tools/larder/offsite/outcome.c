/* Collects the messages of an attempt to copy, and saves them whenever its outcome changes. */
#include "tools/larder/offsite/outcome.h"

#include <fcntl.h>
#include <pthread.h>
#include <string.h>

#include "common/base/json.h"
#include "common/base/json_writer.h"
#include "common/base/lock.h"
#include "common/base/log_observer.h"
#include "common/base/loop.h"
#include "common/base/text.h"
#include "tools/larder/offsite/config.h"
#include "tools/larder/terminal/output.h"
#include "tools/larder/terminal/output_observer.h"

enum {
    HEAD_BYTES = 1024, /* The first messages stay. After them, only errors are recorded. */
    RECORD_BYTES = 6 * 1024,
    RCLONE_LINES = 3,    /* rclone repeats each error, which would bury larder's advice. */
    FLOOD_SAVE_MS = 1000 /* Once messages are being dropped, the file changes at most this often. */
};

static const char *const state_names[] = {"none", "awaited", "complete", "failed"};

static struct {
    pthread_mutex_t lock; /* The watch's thread prints errors too. */
    bool once;
    uint64_t saved_ms;
    struct offsite_outcome saved;
    struct buf results, messages; /* Those since the last complete round. */
    unsigned rclone_lines;        /* The number of those messages that come from rclone. */
} attempt = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* --- The file --- */

void offsite_outcome_load(struct offsite_outcome *outcome)
{
    SCOPED_BUF path = {}, text = {};
    if (durable_read(AT_FDCWD, offsite_config_path(OFFSITE_OUTCOME_FILE, &path), &text))
        return;

    SCOPED_JSON *json = json_parse_names(buf_text(&text), text.len, NULL);
    for (unsigned state = OUTCOME_NONE; state <= OUTCOME_FAILED; state++)
        if (!strcmp(string_member(json, "state"), state_names[state]))
            outcome->state = state;
    outcome->time_ms = json_unsigned(json, "time_ms");
    buf_adds(&outcome->results, string_member(json, "results"));
    buf_adds(&outcome->messages, string_member(json, "messages"));
    outcome->is_pending = json_bool(json_member(json, "pending"), false);
    outcome->copied = json_unsigned(json, "copied");
}

void offsite_outcome_free(struct offsite_outcome *outcome)
{
    buf_free(&outcome->results);
    buf_free(&outcome->messages);
    *outcome = (struct offsite_outcome){};
}

enum outcome_state offsite_outcome_state(void)
{
    struct offsite_outcome outcome = {};
    offsite_outcome_load(&outcome);
    enum outcome_state state = outcome.state;
    offsite_outcome_free(&outcome);
    return state;
}

void offsite_outcome_print_messages(const struct offsite_outcome *outcome)
{
    (void)output_flush();
    for (const char *at = buf_text(&outcome->messages), *end; (end = strchr(at, '\n'));
         at = end + 1)
        output_error("%.*s", (int)(end - at), at);
}

static void save(const struct offsite_outcome *outcome)
{
    SCOPED_BUF text = {};
    json_begin(&text);
    json_put_text(&text, "state", state_names[outcome->state]);
    json_put_uint(&text, "time_ms", outcome->time_ms);
    json_put_text(&text, "results", buf_text(&outcome->results));
    json_put_text(&text, "messages", buf_text(&outcome->messages));
    json_put_bool(&text, "pending", outcome->is_pending);
    json_put_uint(&text, "copied", outcome->copied);
    json_close_object(&text);
    buf_addc(&text, '\n');
    offsite_config_write_record(OFFSITE_OUTCOME_FILE, &text);
}

void offsite_outcome_await(void)
{
    save(&(struct offsite_outcome){.state = OUTCOME_AWAITED, .time_ms = loop_wall_ms()});
}

void offsite_outcome_fail(const char *message)
{
    struct offsite_outcome outcome = {.state = OUTCOME_FAILED, .time_ms = loop_wall_ms()};
    buf_addf(&outcome.messages, "%s\n", message);
    save(&outcome);
    offsite_outcome_free(&outcome);
}

/* Saves the attempt's state with its messages, unless neither has changed. */
static void set_state(enum outcome_state state)
{
    struct offsite_outcome *saved = &attempt.saved;
    bool is_same_state = saved->state == state && !saved->is_pending;
    if (is_same_state &&
        (state == OUTCOME_COMPLETE || buf_equal(&saved->messages, &attempt.messages)))
        return;

    offsite_outcome_free(saved);
    saved->state = state;
    saved->time_ms = loop_wall_ms();
    buf_adds(&saved->results, buf_text(&attempt.results));
    if (state == OUTCOME_FAILED || attempt.once)
        buf_adds(&saved->messages, buf_text(&attempt.messages));
    save(saved);
    attempt.saved_ms = loop_now_ms();
}

/* --- Messages --- */

/* Drops lines from the middle until the messages fit, and returns whether it has dropped any. The
 * first lines usually have the cause, and the last lines say what to do. */
static bool shorten(struct buf *messages)
{
    size_t len = messages->len;
    while (messages->len > RECORD_BYTES) {
        char *from = strchr(messages->data + HEAD_BYTES, '\n');
        const char *to = from ? strchr(from + 1, '\n') : NULL;
        if (!to)
            break;
        memmove(from, to, strlen(to) + 1);
        buf_truncate(messages, messages->len - (size_t)(to - from));
    }
    return messages->len < len;
}

static void add_message(const char *text, size_t len, bool is_error)
{
    SCOPED_BUF line = {};
    buf_addf(&line, "%.*s\n", (int)len, text);

    SCOPED_LOCK(&attempt.lock);
    bool fits = is_error || attempt.messages.len < HEAD_BYTES;
    bool is_from_rclone =
        text_after_prefix(text, "rclone: ") || text_after_prefix(text, "[rclone] ");
    bool is_repeated = strstr(buf_text(&attempt.messages), buf_text(&line)) ||
                       (is_from_rclone && attempt.rclone_lines == RCLONE_LINES);
    if (fits && !is_repeated) {
        buf_adds(&attempt.messages, buf_text(&line));
        attempt.rclone_lines += is_from_rclone;
    }

    bool is_flood = shorten(&attempt.messages);
    bool is_due = !is_flood || loop_now_ms() - attempt.saved_ms >= FLOOD_SAVE_MS;
    if (is_error && is_due && !attempt.once)
        set_state(OUTCOME_FAILED);
}

static void on_log(enum log_level level, const char *line, size_t len)
{
    /* Drop the line's time, so that a repeated message is recorded only once. */
    const char *space = memchr(line, ' ', len), *newline = line + len - 1;
    if (space && level >= LOG_WARN)
        add_message(space + 1, (size_t)(newline - space - 1), level == LOG_ERROR);
}

static void on_output(enum output_kind kind, const char *text)
{
    if (kind != OUTPUT_RESULT) {
        add_message(text, strlen(text), kind == OUTPUT_ERROR);
        return;
    }

    SCOPED_LOCK(&attempt.lock);
    if (attempt.results.len < RECORD_BYTES)
        buf_adds(&attempt.results, text);
}

/* --- The attempt --- */

void offsite_outcome_begin(bool once)
{
    attempt.once = once;
    offsite_outcome_load(&attempt.saved);
    attempt.saved.is_pending = true;
    save(&attempt.saved);

    log_observe(on_log);
    output_observe(on_output);
}

void offsite_outcome_note_progress(uint64_t copied)
{
    SCOPED_LOCK(&attempt.lock);
    if (attempt.saved.state == OUTCOME_AWAITED && attempt.saved.copied != copied) {
        attempt.saved.copied = copied;
        save(&attempt.saved);
    }
}

void offsite_outcome_note_round(void)
{
    if (attempt.once)
        return;

    SCOPED_LOCK(&attempt.lock);
    set_state(OUTCOME_COMPLETE);
    buf_clear(&attempt.results);
    buf_clear(&attempt.messages);
    attempt.rclone_lines = 0;
}

void offsite_outcome_forget_messages(void)
{
    SCOPED_LOCK(&attempt.lock);
    buf_clear(&attempt.messages);
    attempt.rclone_lines = 0;
}

void offsite_outcome_end(bool has_succeeded)
{
    log_observe(NULL);
    output_observe(NULL);

    /* A continuous copy also ends with success if it is stopped while it is incomplete. */
    if (!has_succeeded)
        set_state(OUTCOME_FAILED);
    else if (attempt.once)
        set_state(OUTCOME_COMPLETE);

    offsite_outcome_free(&attempt.saved);
    buf_free(&attempt.results);
    buf_free(&attempt.messages);
}
