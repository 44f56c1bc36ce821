/* Derives the store's key, and converts key rings to and from their two forms. */
#include "common/store_key/key_ring.h"

#include <string.h>

#include "common/access/secret.h"
#include "common/access/secret_cipher.h"
#include "common/base/buf.h"
#include "common/base/lock.h"
#include "common/base/text.h"

/* The purposes (secret.h) for which keys are derived from the cluster secret. */
#define KEY_PURPOSE  "larder store key"
#define WRAP_PURPOSE "larder key ring"

enum { ID_DIGITS = STORE_KEY_ID_TEXT - 1, KEY_DIGITS = 2 * CLIENT_KEY_SIZE };
static_assert((int)SECRET_DERIVED_SIZE == (int)CLIENT_KEY_SIZE);

struct key_ring *key_ring_of_process(void)
{
    static struct key_ring ring;
    return &ring;
}

const struct client_key *key_ring_find(const struct key_ring *ring,
                                       const unsigned char id[STORE_KEY_ID_SIZE])
{
    for (size_t i = 0, count = ring->count; i < count; i++)
        if (!memcmp(ring->keys[i].id, id, STORE_KEY_ID_SIZE))
            return &ring->keys[i];
    return NULL;
}

/* A key's ID follows from the key, so no other key can take its place. */
static const struct client_key *add_key(struct key_ring *ring, const void *bytes)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static const struct derivation of_id = {"larder key id 1", "id", 2, "", 0};
    struct client_key key = {.is_set = true, .is_of_store = true};
    memcpy(key.bytes, bytes, sizeof key.bytes);
    if (!client_key_derive(key.bytes, &of_id, key.id, sizeof key.id))
        return NULL;

    SCOPED_LOCK(&lock);
    const struct client_key *known = key_ring_find(ring, key.id);
    if (known || ring->count == KEY_RING_MAX)
        return known;

    ring->keys[ring->count] = key;
    return &ring->keys[ring->count++];
}

const struct client_key *key_ring_add_secret(struct key_ring *ring,
                                             const struct cluster_secret *secret)
{
    unsigned char bytes[SECRET_DERIVED_SIZE];
    return secret_derive_from(secret, KEY_PURPOSE, bytes) ? add_key(ring, bytes) : NULL;
}

const struct client_key *key_ring_add_previous_secret(struct key_ring *ring)
{
    unsigned char bytes[SECRET_DERIVED_SIZE];
    return secret_derive_previous(KEY_PURPOSE, bytes) ? add_key(ring, bytes) : NULL;
}

void key_ring_list_ids(const struct key_ring *ring, struct buf *out)
{
    for (size_t i = 0; i < ring->count; i++) {
        char id[STORE_KEY_ID_TEXT];
        hex_encode(id, ring->keys[i].id, STORE_KEY_ID_SIZE);
        buf_addf(out, "%s ", id);
    }
}

/* --- The plain form --- */

void key_ring_format(const struct key_ring *ring, struct buf *out)
{
    for (size_t i = 0; i < ring->count; i++) {
        char hex[KEY_DIGITS + 1];
        hex_encode(hex, ring->keys[i].bytes, CLIENT_KEY_SIZE);
        buf_addf(out, "%s\n", hex);
    }
}

bool key_ring_parse(struct key_ring *ring, const char *text)
{
    for (; *text; text += KEY_DIGITS + 1) {
        unsigned char bytes[CLIENT_KEY_SIZE];
        bool is_valid = strcspn(text, "\n") == KEY_DIGITS && text[KEY_DIGITS] &&
                        hex_decode(bytes, text, sizeof bytes);
        if (!is_valid || !add_key(ring, bytes))
            return false;
    }
    return true;
}

/* --- The wrapped form --- */

struct wrapped_key {
    const char *line;
    size_t len; /* The line's length, without its newline. */
    unsigned char id[STORE_KEY_ID_SIZE];
};

/* Reads the next line that begins with an ID, and advances *at. Returns false at the end. */
static bool next_wrapped(const char **at, struct wrapped_key *key)
{
    while (**at) {
        *key = (struct wrapped_key){.line = *at, .len = strcspn(*at, "\n")};
        *at += key->len + ((*at)[key->len] == '\n');
        if (key->len > ID_DIGITS && key->line[ID_DIGITS] == ' ' &&
            hex_decode(key->id, key->line, STORE_KEY_ID_SIZE))
            return true;
    }
    return false;
}

static enum decrypted open_wrapped(const struct wrapped_key *key,
                                   const struct cluster_secret *secret, struct buf *bytes)
{
    enum decrypted result = secret_decrypt_with(
        secret, bytes, WRAP_PURPOSE, key->line + ID_DIGITS + 1, key->len - ID_DIGITS - 1);
    return bytes->len == CLIENT_KEY_SIZE ? result : DECRYPT_FAILED;
}

static bool has_id(const char *wrapped, const unsigned char id[STORE_KEY_ID_SIZE])
{
    for (struct wrapped_key key; next_wrapped(&wrapped, &key);)
        if (!memcmp(key.id, id, sizeof key.id))
            return true;
    return false;
}

size_t key_ring_unwrap(struct key_ring *ring, const char *wrapped,
                       const struct cluster_secret *secret)
{
    SCOPED_BUF bytes = {};
    size_t opened = 0;
    for (struct wrapped_key key; next_wrapped(&wrapped, &key);)
        if (open_wrapped(&key, secret, &bytes) && add_key(ring, bytes.data))
            opened++;
    return opened;
}

static bool add_wrapped(struct buf *out, const struct client_key *key,
                        const struct cluster_secret *secret)
{
    char id[STORE_KEY_ID_TEXT];
    const struct buf bytes = {.data = (char *)key->bytes, .len = sizeof key->bytes};
    hex_encode(id, key->id, sizeof key->id);

    buf_addf(out, "%s ", id);
    bool ok = secret_encrypt_with(secret, out, WRAP_PURPOSE, &bytes);
    buf_addc(out, '\n');
    return ok;
}

bool key_ring_wrap(const struct key_ring *ring, const char *earlier,
                   const struct cluster_secret *secret, struct buf *out)
{
    SCOPED_BUF lines = {}, bytes = {};
    for (struct wrapped_key key; next_wrapped(&earlier, &key);) {
        bool stays =
            !key_ring_find(ring, key.id) || open_wrapped(&key, secret, &bytes) == DECRYPTED;
        if (stays && !has_id(buf_text(&lines), key.id))
            buf_addf(&lines, "%.*s\n", (int)key.len, key.line);
    }

    for (size_t i = 0; i < ring->count; i++)
        if (!has_id(buf_text(&lines), ring->keys[i].id) &&
            !add_wrapped(&lines, &ring->keys[i], secret))
            return false;

    buf_adds(out, buf_text(&lines));
    return true;
}

bool key_ring_needs_saving(const struct key_ring *ring, const char *wrapped,
                           const struct cluster_secret *secret)
{
    SCOPED_BUF current = {};
    return key_ring_wrap(ring, wrapped, secret, &current) &&
           strcmp(buf_text(&current), wrapped) != 0;
}

bool key_ring_find_missing(const struct key_ring *ring, const char *wrapped,
                           char id[STORE_KEY_ID_TEXT])
{
    for (struct wrapped_key key; next_wrapped(&wrapped, &key);)
        if (!key_ring_find(ring, key.id)) {
            hex_encode(id, key.id, sizeof key.id);
            return true;
        }
    return false;
}

bool key_ring_includes(const char *wrapped, const char *other)
{
    for (struct wrapped_key key; next_wrapped(&other, &key);)
        if (!has_id(wrapped, key.id))
            return false;
    return true;
}
