/* Reads the name, the label and the bytes of an encrypted object from its files; see
 * ciphertext.h. */
#include "tools/larder/recovery/ciphertext.h"

#include <errno.h>
#include <sys/xattr.h>

#include "common/base/text.h"
#include "common/format/erasure/fragment.h"
#include "common/format/objects/lost_label.h"
#include "tools/larder/terminal/output.h"

/* Decodes a key from the NAME in a replica's path (name.h), which starts at `at`. The parts of a
 * long name are joined at "-/", and a suffix is ignored. Unlike name_parse(), this needs no
 * "aa/bb/", so a file may have been copied elsewhere. */
static bool decode_name(struct key *name, const char *at)
{
    char base64[BASE64_LENGTH(KEY_CAPACITY)] = "", bytes[KEY_CAPACITY];
    size_t len = 0;
    for (; *at && *at != '.' && len < sizeof base64; at++) {
        if (at[0] == '-' && at[1] == '/')
            at++;
        else
            base64[len++] = (char)(*at == '_' ? '/' : *at);
    }

    long decoded = base64_decode(bytes, sizeof bytes, base64, len);
    return decoded > 0 && !key_from_bytes(name, bytes, (size_t)decoded);
}

bool ciphertext_find_name(const char *path, struct key *name, bool (*fits)(void *), void *arg)
{
    /* Each suffix of the path is tried as an encoded file name, and then as the key itself. */
    for (const char *at = strchr(path, '/'); at; at = strchr(at + 1, '/')) {
        if (decode_name(name, at + 1) && fits(arg))
            return true;
        if (!key_from_bytes(name, at, strlen(at)) && fits(arg))
            return true;
    }
    return false;
}

bool ciphertext_open(struct ciphertext *input, char *const *paths, int count)
{
    struct label label = REPLICA_LABEL;
    *input = (struct ciphertext){.paths = paths, .count = count};

    /* If all the files are fragments, put them in the order of their numbers. Otherwise, the files
     * are read in the order in which they were given. */
    for (int i = 0; i < count; i++) {
        const char *dot = strrchr(paths[i], '.');
        if (!dot || !label_parse(dot + 1, strlen(dot + 1), &label) || !label_is_fragment(label))
            return true;
        if (input->fragments[label.number]) {
            output_error("fragment %d is given twice; name the files of only one version",
                         label.number);
            return false;
        }
        input->fragments[label.number] = paths[i];
    }

    /* Read only the data fragments, all of which must be present. */
    input->paths = input->fragments + 1;
    input->count = label.code.data;
    for (int number = 1; number <= input->count; number++)
        if (!input->fragments[number]) {
            output_error("fragment %d is missing. Name fragments 1 to %d, because only a running "
                         "store can use parity",
                         number, input->count);
            return false;
        }
    return true;
}

void ciphertext_close(struct ciphertext *input)
{
    if (input->file && input->file != stdin)
        (void)fclose(input->file);
    input->file = NULL;
}

size_t ciphertext_read(struct ciphertext *input, unsigned char *to, size_t len)
{
    size_t done = 0;
    while (done < len && !input->failed && (input->file || input->opened < input->count)) {
        if (!input->file) {
            const char *path = input->paths[input->opened++];
            input->file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rbe");
        }

        if (input->file)
            done += fread(to + done, 1, len - done, input->file);
        input->failed = !input->file || ferror(input->file);
        if (input->failed)
            output_file_error("could not read", input->paths[input->opened - 1], strerror(errno));
        if (done < len)
            ciphertext_close(input);
    }
    return done;
}

/* Reads an attribute into `input->fields`. Returns false if it is missing or empty. */
static bool read_attribute(struct ciphertext *input, const char *path, const char *name)
{
    ssize_t len = getxattr(path, name, input->fields, STORED_HEADERS_MAX);
    input->fields[len < 0 ? 0 : len] = 0;
    return len > 0;
}

const char *ciphertext_label(struct ciphertext *input)
{
    const char *label = NULL;
    size_t unused;
    for (int i = 0; i < input->count && !label; i++) {
        if (read_attribute(input, input->paths[i], "user.larder-encrypted"))
            label = input->fields; /* rclone stores the user metadata of an off-site copy there. */
        else if (read_attribute(input, input->paths[i], "user.larder.fields") &&
                 !lost_label_is_in(input->fields))
            label = stored_headers_find(input->fields, STORED_ENCRYPTED, &unused);
    }
    return label;
}
