/* Writes and reads the backup of a store's settings and access keys. Before its encryption, the
 * content is HEADING, a line of JSON, and the export, which need not be UTF-8. */
#include "common/protocol/store_backup.h"

#include <stdio.h>
#include <string.h>

#include "common/base/buf.h"
#include "common/base/json.h"
#include "common/base/text.h"
#include "common/format/password_cipher.h"

/* The root password also encrypts secrets.enc, and mc's messages, in the same format. The heading
 * keeps those from passing for a backup. */
#define HEADING "larder-store-backup 1\n"

static const char *const keys_names[] = {"unknown", "encrypted", "no-password", "short-password",
                                         NULL};

enum backup_keys store_backup_judge_password(const char *password)
{
    size_t characters = 0;
    for (size_t at = 0, len = strlen(password); at < len; characters++) {
        size_t size = text_utf8(password + at, len - at);
        at += size ? size : 1;
    }

    if (!characters)
        return BACKUP_KEYS_NO_PASSWORD;
    return characters < BACKUP_PASSWORD_MIN ? BACKUP_KEYS_SHORT_PASSWORD : BACKUP_KEYS_ENCRYPTED;
}

/* --- The settings --- */

struct backup_settings store_backup_settings(const struct roster *roster,
                                             struct wire_memory *memory)
{
    struct backup_settings settings;
    for (size_t i = 0; i < SHARED_SETTINGS; i++) {
        bool is_set = roster && i < ROSTER_OPTIONS && roster->options[i];
        settings.values[i] = is_set ? roster->options[i] : "";
    }

    if (roster && roster->fixed_replicas) {
        char number[16];
        (void)snprintf(number, sizeof number, "%u", roster->replicas);
        settings.values[SHARED_REPLICAS] = wire_copy(memory, number);
    }
    if (roster && roster->failover == FAILOVER_OFF)
        settings.values[SHARED_FAILOVER] = "false";
    return settings;
}

/* A secret has a name of its own kind, so that no reader can print it like an ordinary setting. */
static void wire_settings(struct wire *wire, struct backup_settings *settings)
{
    wire_open(wire, "settings");
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        char name[64];
        (void)snprintf(name, sizeof name, "%s%s", roster_option_is_secret(i) ? "secret-" : "",
                       roster_option_names[i]);
        wire_text_if_any(wire, name, &settings->values[i]);
    }
    wire_close(wire);
}

/* --- The response --- */

static void wire_backup(struct wire *wire, struct store_backup *backup)
{
    wire_settings(wire, &backup->settings);
    backup->keys = wire_choice(wire, "key_export", backup->keys, keys_names);
    wire_text_if_any(wire, "encrypted", &backup->encrypted);
    wire_text_if_any(wire, "key_ids", &backup->key_ids);
}

void store_backup_write(struct buf *out, const struct store_backup *backup)
{
    /* A URL may have a password or a token in its user or its query. */
    struct store_backup shown = *backup;
    for (enum roster_option i = 0; i < SHARED_SETTINGS; i++) {
        const char *value = shown.settings.values[i];
        if (strpbrk(value, "@?") || (*value && roster_option_is_secret(i)))
            shown.settings.values[i] = BACKUP_HIDDEN_VALUE;
    }

    struct wire wire = wire_writer(out);
    wire_backup(&wire, &shown);
    wire_end_line(&wire);
}

struct store_backup store_backup_read(const struct json *json)
{
    struct store_backup backup = {};
    struct wire_memory memory = {}; /* The message has no list, so nothing is allocated. */
    struct wire wire = wire_reader(json, &memory);
    wire_backup(&wire, &backup);
    return backup;
}

/* --- The content --- */

static void wire_content(struct wire *wire, struct backup_content *content)
{
    wire_text(wire, "store", &content->store);
    wire_uint(wire, "saved_ms", &content->time_ms);
    wire_settings(wire, &content->settings);
    wire_text_if_any(wire, "key_ring", &content->key_ring);
}

bool store_backup_encrypt(const struct backup_content *content, const char *password,
                          struct buf *encrypted)
{
    SCOPED_BUF text = {}, message = {};
    struct backup_content written = *content;
    buf_adds(&text, HEADING);
    struct wire wire = wire_writer(&text);
    wire_content(&wire, &written);
    wire_end_line(&wire);
    buf_adds(&text, content->export);

    if (!password_encrypt(password, &text, &message))
        return false;
    base64_add(encrypted, message.data, message.len);
    return true;
}

static bool decode(const char *encrypted, struct buf *message)
{
    size_t len = strlen(encrypted);
    long decoded = base64_decode(buf_extend(message, len), len, encrypted, len);
    if (decoded < 0)
        return false;

    buf_truncate(message, (size_t)decoded);
    return true;
}

bool store_backup_decrypt(const char *encrypted, const char *password,
                          struct backup_content *content, struct wire_memory *memory)
{
    SCOPED_BUF message = {}, text = {};
    if (!decode(encrypted, &message) || !password_decrypt(password, &message, &text))
        return false;

    const char *line = text_after_prefix(buf_text(&text), HEADING);
    const char *end = line ? strchr(line, '\n') : NULL;
    memory->json = end ? json_parse(line, (size_t)(end - line), NULL) : NULL;
    if (!memory->json)
        return false;

    struct wire wire = wire_reader(memory->json, memory);
    wire_content(&wire, content);
    content->export = wire_copy(memory, end + 1);
    return true;
}
