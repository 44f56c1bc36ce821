/* File names: a key and a generation survive the trip to a name and back, and so does a name. */
#include "common/format/objects/name.h"

#include <string.h>

#include "common/base/alloc.h"
#include "common/base/buf.h"
#include "common/format/objects/download_name.h"
#include "common/format/objects/version.h"
#include "tests/fuzz/fuzz.h"

static bool same_key(const struct key *a, const struct key *b)
{
    return a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0;
}

/* Returns whether a file system could have the path. */
static bool can_exist(const char *path)
{
    for (size_t len; *path; path += len) {
        path += strspn(path, "/");
        len = strcspn(path, "/");
        if (len > 255)
            return false;
    }
    return true;
}

/* Checks that the path of a version is parsed as exactly that version. */
static void check_path(const struct key *key, uint64_t generation, enum naming naming,
                       struct label label)
{
    struct buf path = {};
    struct key again;
    uint64_t parsed;
    enum naming as;
    struct label found;
    struct version_id id = version_key_object(&again, key);
    if (id.kind != VERSION_NONE && id.kind != VERSION_SIDECAR)
        return; /* The files of a version key are named after its object's key. */
    check(name_path(&path, key, generation, naming, label) == ST_OK, "every key has a path");
    check(naming == NAMING_MKV || can_exist(buf_text(&path)), "no component is too long");
    if (can_exist(buf_text(&path)) && !strstr(buf_text(&path), "//")) {
        check(name_parse(buf_text(&path), path.len, &again, &parsed, &as, &found) == ST_OK,
              "a path is a name");
        check(same_key(key, &again) && parsed == generation, "a name tells its key");
        check(as == naming || (generation == 0 && name_is_same_in_both(key)), "and its naming");
        check(label_equal(label, found), "and its label");
    }
    buf_free(&path);
}

/* A version ID or a history key that is accepted has no other spelling. */
static void check_version(const struct key *key)
{
    struct key again;
    char text[VERSION_ID_TEXT];
    struct version_id id = version_key_object(&again, key);
    if (id.kind != VERSION_NONE)
        check(!version_key(&again, &again, id) && same_key(key, &again),
              "a history key is rebuilt");
    if (version_id_parse(&id, key->bytes + 1))
        check(strcmp(version_id_text(id, text), key->bytes + 1) == 0, "a version ID is rebuilt");
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t len)
{
    struct key key;
    uint64_t generation = 0;
    enum naming naming;
    struct label label = {{8, 4}, 12};
    if (len < 8)
        return 0;
    memcpy(&generation, bytes, 8);
    generation &= UINT64_MAX >> (generation & 63);
    if (key_from_bytes(&key, bytes + 8, len - 8) == ST_OK) {
        check_path(&key, 0, NAMING_LARDER, REPLICA_LABEL);
        check_path(&key, generation, NAMING_LARDER, REPLICA_LABEL);
        check_path(&key, generation, NAMING_LARDER, label);
        check_path(&key, 0, NAMING_MKV, REPLICA_LABEL);
        for (naming = NAMING_VERSION; generation && naming <= NAMING_NULL_MARKER; naming++)
            check_path(&key, generation, naming, REPLICA_LABEL);
        check_version(&key);
    }
    char *copy = xmalloc(len);
    memcpy(copy, bytes, len);
    if (name_parse(copy, len, &key, &generation, &naming, &label) == ST_OK)
        check_path(&key, generation, naming, label);
    char header[DOWNLOAD_NAME_HEADER];
    if (download_name_header(header, copy, len))
        check(!strpbrk(header + strlen(DOWNLOAD_NAME_PREFIX), "\r\n\"';, /"),
              "a download's name is encoded");
    free(copy);
    return 0;
}
